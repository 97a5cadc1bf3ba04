internal import JobPlan
internal import WireFormat

/// A combiner that reduces the number of pairs before the shuffle.
///
/// Every added pair is eventually sent to the shuffle, either combined or unchanged, as a row in the `.value` format.
protocol PairCombiner: AnyObject {
    /// Adds all pairs of a buffer, and sends any that no longer fit in memory to the shuffle.
    func add(_ pairs: borrowing PairBuffer, into rows: inout RowOutput) throws(EngineError)

    /// Sends all remaining pairs to the shuffle.
    func finish(into rows: inout RowOutput) throws(EngineError)
}

extension CombineStep {
    func makePairCombiner() -> any PairCombiner {
        switch self.method {
        case .aggregate(let kind): AggregateCombiner(kind, tableBytes: self.tableBytes)
        case .function: BufferedCombiner(GroupCombiner(self), tableBytes: self.tableBytes)
        }
    }
}

/// A combiner that computes sums, minimums or maximums in aggregation tables as pairs arrive.
///
/// Numbers and strings have separate tables. Values of other types are sent to the shuffle unchanged.
final class AggregateCombiner: PairCombiner {
    private let kind: AggregateKind
    private var numbers: CombineTable
    private var texts: CombineTable?

    init(_ kind: AggregateKind, tableBytes: Int) {
        self.kind = kind
        // Only minimum and maximum need the second table.
        let bytesLimit = kind == .sum ? tableBytes : tableBytes / 2
        self.numbers = CombineTable(kind, bytesLimit: bytesLimit)
        self.texts = kind == .sum ? nil : CombineTable(kind, bytesLimit: bytesLimit)
    }

    func add(_ pairs: borrowing PairBuffer, into rows: inout RowOutput) {
        var start = 0
        while start < pairs.count {
            let type = self.type(of: pairs, start)
            var end = start + 1
            while end < pairs.count, self.type(of: pairs, end) == type { end += 1 }
            switch type {
            case .number: self.numbers.add(pairs, start..<end, into: &rows)
            case .text: self.texts?.add(pairs, start..<end, into: &rows)
            case .other: rows.ship(pairs, start..<end)
            }
            start = end
        }
    }

    @inline(__always)
    private func type(of pairs: borrowing PairBuffer, _ index: Int) -> CombinableType {
        let value = unsafe pairs.values[index]
        let hasText: Bool = value.has(.longInteger) || value.has(.string)
        return CombinableType(hasText ? pairs.inlineText(value) : value, under: self.kind)
    }

    func finish(into rows: inout RowOutput) {
        self.numbers.drain(into: &rows)
        self.texts?.drain(into: &rows)
    }
}

/// A table of aggregates over values of one type.
///
/// The aggregates are sent to the shuffle as ordinary values.
private struct CombineTable: ~Copyable {
    private let kind: AggregateKind
    private let bytesLimit: Int
    private var aggregation: Aggregation
    private var standIns = EncodedValues()
    private var addedCount = 0

    /// The number of upcoming pairs that will bypass the table, because pre-aggregation has been ineffective.
    private var bypassCount = 0

    /// The number of distinct keys above which pre-aggregation is bypassed if it is proving ineffective.
    private static let bypassKeyCount = 1 << 16

    init(_ kind: AggregateKind, bytesLimit: Int) {
        self.kind = kind
        self.bytesLimit = bytesLimit
        self.aggregation = Aggregation(columns: Aggregation.columns(for: [kind]))
    }

    mutating func add(_ pairs: borrowing PairBuffer, _ range: Range<Int>, into rows: inout RowOutput) {
        if self.bypassCount > 0 {
            self.bypassCount -= range.count
            return rows.ship(pairs, range)
        }
        self.aggregation.add(pairs, range)
        self.addedCount += range.count
        guard self.aggregation.isAboutToGrow || self.aggregation.bytes > self.bytesLimit else { return }
        let keyCount = self.aggregation.keyCount
        let isUseless = keyCount >= Self.bypassKeyCount && self.addedCount < keyCount * 3 / 2
        guard isUseless || self.aggregation.bytesAtNextGrowth > self.bytesLimit else { return }
        if isUseless { self.bypassCount = 16 * keyCount }
        self.drain(into: &rows)
    }

    mutating func drain(into rows: inout RowOutput) {
        let form = self.aggregation.form
        self.aggregation.forEachRow { row in
            self.standIns.removeAll()
            self.aggregation.state(of: row, form: form).appendStandIns(for: self.kind, to: &self.standIns)
            for index in 0..<self.standIns.count { rows.ship(self.standIns[index], of: row) }
        }
        self.aggregation.removeAll()
        self.addedCount = 0
    }
}

/// A combiner that collects the values of each key and calls a function to combine them when its memory is full.
///
/// Memory: the collected values and, while they are being combined, the results. Together they stay within `tableBytes`
/// or 1 MiB, whichever is larger, unless a single value exceeds that.
final class BufferedCombiner: PairCombiner {
    private var table = GroupTable()
    private var combiner: GroupCombiner
    private let bytesLimit: Int

    /// The table size at which values are combined.
    ///
    /// It grows if there are many keys.
    private var combineBytes: Int
    private let combineBytesLimit: Int
    private var valueCount = 0
    private var encoding = ByteBuffer()

    /// The number of upcoming pairs that will be sent unchanged, because combining has been ineffective.
    private var bypassCount = 0

    /// The initial table size at which values are combined, which is about the size of an L2 cache.
    private static let combineBytesInitial = 2 << 20

    /// The minimum table size at which values are combined.
    ///
    /// An empty table already uses more than half of this size.
    private static let combineBytesMinimum = 512 << 10

    init(_ combiner: consuming GroupCombiner, tableBytes: Int) {
        self.combiner = combiner
        self.combineBytesLimit = max(tableBytes / 2, Self.combineBytesMinimum)
        self.bytesLimit = self.combineBytesLimit * 2
        self.combineBytes = min(Self.combineBytesInitial, self.combineBytesLimit)
    }

    func add(_ pairs: borrowing PairBuffer, into rows: inout RowOutput) throws(EngineError) {
        if self.bypassCount > 0 {
            self.bypassCount -= pairs.count
            return rows.ship(pairs, 0..<pairs.count)
        }
        for index in 0..<pairs.count {
            let key = unsafe pairs.keys[index]
            let longKey = unsafe key.isLong ? UnsafeRawPointer(pairs.longKey(index).start) : nil
            unsafe self.table.append(pairs.encodedValue(index, &self.encoding), to: key, longKey: longKey)
        }
        self.valueCount += pairs.count
        if self.table.bytes > self.combineBytes || self.table.isAboutToGrow(beyond: self.bytesLimit) {
            try self.relieve(into: &rows)
        }
    }

    func finish(into rows: inout RowOutput) throws(EngineError) {
        try self.combineAll(into: &rows)
        self.shipAll(into: &rows)
    }

    /// Combines the values in the table, and flushes them all to the shuffle if that did not free enough memory.
    private func relieve(into rows: inout RowOutput) throws(EngineError) {
        let before = self.valueCount
        try self.combineAll(into: &rows)
        if self.combineBytes < self.combineBytesLimit, self.table.bytes > self.combineBytes / 2 {
            self.combineBytes = min(self.combineBytes * 2, self.combineBytesLimit)
        }
        let isFull = self.table.bytes > self.combineBytes / 4 * 3
        guard isFull || self.table.isAboutToGrow(beyond: self.bytesLimit) else { return }
        if self.valueCount > before / 3 * 2 { self.bypassCount = 8 * before }
        self.shipAll(into: &rows)
    }

    /// Combines the values of each key into one value.
    ///
    /// If the combine function fails for a key, that key's values are sent unchanged.
    private func combineAll(into rows: inout RowOutput) throws(EngineError) {
        var combined = GroupTable()
        var count = 0
        try Aggregation.forEachRow(short: self.table.short, long: self.table.long) { (row) throws(EngineError) in
            var values = GroupTable.firstValue(of: row)
            if try self.combiner.combine(values, of: row) {
                for index in 0..<self.combiner.results.count {
                    unsafe combined.append(self.combiner.results[index], to: row.key, longKey: row.longKey)
                    count += 1
                }
            } else if values.hasSeveral {
                while let value = values.next() { rows.ship(value, of: row) }
            } else if let value = values.next() {
                unsafe combined.append(value, to: row.key, longKey: row.longKey)
                count += 1
            }
        }
        self.table = combined
        self.valueCount = count
    }

    private func shipAll(into rows: inout RowOutput) {
        Aggregation.forEachRow(short: self.table.short, long: self.table.long) { row in
            var values = GroupTable.firstValue(of: row)
            while let value = values.next() { rows.ship(value, of: row) }
        }
        self.table.removeAll()
        self.valueCount = 0
    }
}

extension RowOutput {
    /// Adds a row with an encoded value.
    mutating func ship(_ value: Bytes, of row: KeyedRow) {
        let target = unsafe self.append(
            row.key,
            hash: row.key.hash,
            longKey: row.longKey,
            payloadBytes: value.count,
            form: .value
        )
        unsafe target.copyMemory(from: value.start, byteCount: value.count)
    }

    /// Adds a row for each pair in `range`.
    mutating func ship(_ pairs: borrowing PairBuffer, _ range: Range<Int>) {
        var encoding = ByteBuffer()
        for index in range {
            let key = unsafe pairs.keys[index]
            if let batch = pairs.largeBatch(index) {
                self.append(batch, hash: key.hash)
                continue
            }
            let bytes = pairs.encodedValue(index, &encoding)
            let longKey = unsafe key.isLong ? UnsafeRawPointer(pairs.longKey(index).start) : nil
            let target = unsafe self.append(
                key,
                hash: key.hash,
                longKey: longKey,
                payloadBytes: bytes.count,
                form: .value
            )
            unsafe target.copyMemory(from: bytes.start, byteCount: bytes.count)
        }
    }
}

extension PairBuffer {
    /// Returns the encoding of a pair's value, which is stored in this buffer or in `scratch`.
    func encodedValue(_ index: Int, _ scratch: inout ByteBuffer) -> Bytes {
        let value = unsafe self.values[index]
        guard value.isScalar else { return self.encoding(of: value) }
        scratch.removeAll()
        // A scalar is always encodable.
        try? ValueCodec.encode(value, into: &scratch)
        return scratch.bytes
    }
}
