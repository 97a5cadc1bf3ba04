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

    /// The number of values in each group.
    private var counts = GrowingCells<Int>()
    private var textBytes = 0
    private var valueCount = 0

    init(_ state: AggregateState, allowanceBytes: Int, _ context: OperatorContext) {
        var schema = SortSchema(storages: [.int64] + state.types.map(\.storage), keys: [0], orders: [KeyOrder()])
        if case .sortedValues(let isDescending) = state.kind {
            schema.keys.append(1)
            schema.orders.append(KeyOrder(isDescending: isDescending))
        } else if !state.order.isEmpty {
            schema.keys.append(schema.storages.count - 1)
            schema.orders.append(KeyOrder())
        }
        self.state = state
        self.sort = ExternalSort(schema, allowanceBytes: allowanceBytes, context: context)
        self.context = context
    }

    var byteCount: Int { self.counts.buffer.byteCount }

    func add(_ states: [Column], to groups: Selection?, groupCount: Int) throws(QueryError) {
        self.counts.resize(groupCount)
        let (count, numbers) = (states[0].count, groups?.rows)
        var batch = ColumnBatch([.computed(.int64, count: count) { Int64(numbers?[$0] ?? 0) }] + states, count: count)
        if states[0].nulls != nil { batch = batch.gathered(Selection(whereNotNull: states[0])) }
        guard batch.count > 0 else { return }
        batch.columns[1].nulls = nil
        let (keys, counts) = (batch.columns[0].int64s, self.counts.cells)
        for row in 0..<batch.count { counts[Int(keys[row])] &+= 1 }
        self.valueCount += batch.count
        self.textBytes += batch.columns[1].outOfLineByteCount + batch.count * TextView.inlineLimit
        try self.sort.append(batch)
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
        return try HolisticReader(call, sorted, storages, counts: self.counts, self.context)
    }
}

/// A reader that computes a holistic aggregate, such as a median, from each group's sorted values.
final class HolisticReader {
    private let call: AggregateCall
    private let counts: GrowingCells<Int>
    private let values: RowCursor
    private let quantile: Quantile?

    /// For `mode`, a flag for each value that differs from the one before it.
    private var changes: RowCursor?

    /// The position of the next group's first value.
    private var position = 0

    init(
        _ call: AggregateCall,
        _ sorted: SortedRows,
        _ storages: [Storage],
        counts: GrowingCells<Int>,
        _ context: OperatorContext
    ) throws(QueryError) {
        self.call = call
        self.quantile = try Quantile(call)
        self.counts = counts
        self.values = RowCursor(storages, context, try sorted.read(Array(1...storages.count)))
        if call.function == "mode" {
            let batches = try sorted.read([1])
            var detector = KeyChanges()
            self.changes = RowCursor([.byte], context) { () throws(QueryError) in
                try batches().map { ColumnBatch([detector.next($0)], count: $0.count) }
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
