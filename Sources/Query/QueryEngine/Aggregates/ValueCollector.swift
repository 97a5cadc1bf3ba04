package import Columns
internal import Expressions

/// A collector for the input values of a holistic aggregate, which sorts them by group and can spill to disk.
final class ValueCollector {
    /// The size limit for the concatenated values in one result batch.
    private static let resultBytesLimit = 1 << 20

    private let state: AggregateState
    private let sort: ExternalSort
    private let context: OperatorContext
    private var sorted: SortedRows?

    /// The input so far, for as long as it fits in memory and suits ``GroupedWords``.
    private var held: [(values: Column, groups: Selection?)]?
    private var freeBytes: Int
    private var words: GroupedWords?

    /// The number of values in each group.
    private var counts = GrowingCells<Int>()
    private var textBytes = 0
    private var valueCount = 0

    init(_ state: AggregateState, allowanceBytes: Int, _ context: OperatorContext) {
        var schema = SortSchema(storages: [.int64] + state.types.map(\.storage), keys: [0], orders: [KeyOrder()])
        if case .sortedValues(let isDescending) = state.kind {
            self.held = state.types[0].storage.width == 8 ? [] : nil
            schema.keys.append(1)
            schema.orders.append(KeyOrder(isDescending: isDescending))
        } else if !state.order.isEmpty {
            schema.keys.append(schema.storages.count - 1)
            schema.orders.append(KeyOrder())
        }
        self.state = state
        self.freeBytes = allowanceBytes
        self.sort = ExternalSort(schema, allowanceBytes: allowanceBytes, context: context)
        self.context = context
    }

    var byteCount: Int { self.counts.buffer.byteCount }

    func add(_ states: [Column], to groups: Selection?, groupCount: Int) throws(QueryError) {
        self.counts.resize(groupCount)
        var (states, groups) = (states, groups)
        if states[0].nulls != nil {
            let present = Selection(whereNotNull: states[0])
            (states, groups) = (states.map { $0.gathered(present) }, groups?.selecting(present))
        }
        let (count, counts) = (states[0].count, self.counts.cells)
        guard count > 0 else { return }
        states[0].nulls = nil
        if let numbers = groups?.rows {
            for row in 0..<count { counts[Int(numbers[row])] &+= 1 }
        } else {
            counts[0] += count
        }
        self.valueCount += count
        self.textBytes += states[0].outOfLineByteCount + count * TextView.inlineLimit
        self.freeBytes -= states[0].byteCount + 12 * count + 4 * Buffer.padding
        if self.held != nil, self.freeBytes >= 0, GroupedWords.accepts(states[0]) {
            self.held?.append((states[0], groups))
            return
        }
        var parts = Array((self.held.take() ?? []).reversed())
        while let part = parts.popLast() { try self.append([part.values], part.groups) }
        try self.append(states, groups)
    }

    private func append(_ states: [Column], _ groups: Selection?) throws(QueryError) {
        let (count, numbers) = (states[0].count, groups?.rows)
        let keys = Column.computed(.int64, count: count) { Int64(numbers?[$0] ?? 0) }
        try self.sort.append(ColumnBatch([keys] + states, count: count))
    }

    /// Returns as many leading groups as fit within the result size limit, and always at least one.
    func fittingPrefix(of groups: Range<Int>) -> Range<Int> {
        guard case .pieces = self.state.kind, self.valueCount > 0 else { return groups }
        var remaining = Self.resultBytesLimit / (self.textBytes / self.valueCount) + 1
        let counts = self.counts.cells
        for group in groups {
            remaining -= counts[group]
            if remaining <= 0 { return groups.lowerBound..<group + 1 }
        }
        return groups
    }

    /// Finishes the input and returns a reader that computes the given aggregate over the collected values.
    func makeReader(for call: AggregateCall) throws(QueryError) -> HolisticReader {
        let sorted = if let sorted = self.sorted { sorted } else { try self.sort.finish() }
        self.sorted = sorted
        let storages = self.state.types.prefix(self.state.arguments.count).map(\.storage)
        if let parts = self.held.take() {
            let order = KeyOrder(isDescending: self.state.kind == .sortedValues(isDescending: true))
            self.words = GroupedWords(parts, storages[0], order, counts: self.counts)
        }
        return try HolisticReader(call, sorted, storages, words: self.words, counts: self.counts, self.context)
    }
}

/// A reader that computes a holistic aggregate, such as a median, from each group's sorted values.
final class HolisticReader {
    private let call: AggregateCall
    private let counts: GrowingCells<Int>
    private let values: RowCursor
    private let quantile: Quantile?
    private let context: OperatorContext

    /// The unsorted values, which replace the sorted ones if they exist.
    private let words: GroupedWords?

    /// For `mode`, a flag for each value that differs from the one before it.
    private var changes: RowCursor?

    /// The position of the next group's first value.
    private var position = 0

    init(
        _ call: AggregateCall,
        _ sorted: SortedRows,
        _ storages: [Storage],
        words: GroupedWords?,
        counts: GrowingCells<Int>,
        _ context: OperatorContext
    ) throws(QueryError) {
        self.call = call
        self.quantile = try Quantile(call)
        self.counts = counts
        self.words = words
        self.context = context
        self.values = RowCursor(storages, context, try sorted.read(Array(1...storages.count)))
        if call.function == "mode" {
            let batches = try sorted.read([1])
            var detector = KeyChanges()
            self.changes = RowCursor([.byte], context) { () throws(QueryError) in
                guard let batch = try batches() else { return nil }
                let keys = ColumnBatch([batch.columns[0].asKey(of: call.arguments[0].type)], count: batch.count)
                return ColumnBatch([detector.next(keys)], count: batch.count)
            }
        }
    }

    /// Returns the results for the next range of groups, which must directly follow the previous range.
    func results(of groups: Range<Int>) throws(QueryError) -> Column {
        let counts = self.counts.cells
        let spans = groups.map { group in
            self.position += counts[group]
            return self.position - counts[group]..<self.position
        }
        if let words = self.words { return try words.results(of: spans, self.quantile, self.context) }
        if let changes = self.changes { return try self.values.gather(Self.mostFrequent(spans, changes)).columns[0] }
        guard let quantile = self.quantile else { return try self.concatenations(spans) }
        var positions: [Int] = []
        for span in spans {
            let places = quantile.places(among: span.count)
            positions.append(span.isEmpty ? -1 : span.lowerBound + places.lower)
            positions.append(span.isEmpty ? -1 : span.lowerBound + places.upper)
        }
        return quantile.results(pairs: try self.values.gather(positions).columns[0], counts: spans.map(\.count))
    }

    private static func mostFrequent(_ spans: [Range<Int>], _ changes: RowCursor) throws(QueryError) -> [Int] {
        var positions: [Int] = []
        for span in spans {
            var (best, bestLength, start) = (-1, 0, span.lowerBound)
            try changes.read(span) { batch, rows, base in
                let flags = batch.columns[0].flags
                for row in rows {
                    if flags[row] == 1 { start = base + row }
                    if base + row - start >= bestLength { (best, bestLength) = (start, base + row - start + 1) }
                }
            }
            positions.append(best)
        }
        return positions
    }

    private func concatenations(_ spans: [Range<Int>]) throws(QueryError) -> Column {
        var (result, arena, text) = (Column(.bytes, count: spans.count), TextArena(), GrowingCells<UInt8>())
        let isJSON = self.call.function == "json_agg"
        let punctuation = Buffer(copying: Array("[,]".utf8))
        defer { extendLifetime(punctuation) }
        func append(_ bytes: Bytes) {
            text.reserve(text.count + bytes.count)
            unsafe (text.buffer.base + text.count).copyMemory(from: bytes.base, byteCount: bytes.count)
            text.count += bytes.count
        }
        for (group, span) in spans.enumerated() {
            text.count = 0
            if isJSON { append(punctuation.bytes[0..<1]) }
            try self.values.read(span) { batch, rows, base throws(QueryError) in
                let (values, separators) = (batch.columns[0].texts, batch.columns[batch.columns.count - 1].texts)
                for row in rows {
                    if base + row > span.lowerBound {
                        append(isJSON ? punctuation.bytes[1..<2] : separators.bytes(at: row))
                    }
                    append(values.bytes(at: row))
                    guard text.count < TextView.lengthLimit else { throw self.tooLong }
                }
            }
            if isJSON { append(punctuation.bytes[2..<3]) }
            result.texts[group] = arena.store(text.buffer.bytes[0..<text.count])
        }
        result.owners = arena.blocks
        result.setNulls(Column.flagBuffer(count: spans.count) { spans[$0].isEmpty })
        return result
    }

    private var tooLong: QueryError {
        QueryError(
            "overflow",
            "cannot compute \(self.call.function): the result is longer than \(TextView.lengthLimit >> 30) GiB",
            help: "aggregate fewer rows in each group",
            at: self.call.arguments[0].range
        )
    }
}

extension Selection {
    /// Creates a selection of the rows in which a column is not NULL.
    package init(whereNotNull column: Column) {
        let nulls = column.nullFlags
        self.init(whereTrue: .computed(.byte, count: column.count) { (nulls?[$0] ?? 0) ^ 1 })
    }
}
