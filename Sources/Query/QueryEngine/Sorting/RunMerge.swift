internal import Columns

/// A k-way merge of sorted runs using a loser tree.
///
/// Ties are resolved in favour of the earlier run.
final class RunMerge {
    /// The read position within a run's current record.
    @safe private struct Head: BitwiseCopyable {
        /// The encoded keys of the record.
        var views: UnsafeMutableRawPointer
        var row: Int

        /// The number of rows in the record, which is 0 at the end of the run.
        var count: Int

        /// The first 16 bytes of the current key, which decide most comparisons.
        var prefix = UInt128.max

        @inline(__always) var key: Bytes { unsafe Cells<TextView>(self.views, count: self.count).bytes(at: self.row) }

        @inline(__always) mutating func loadPrefix() {
            let bytes = self.key
            let words = UInt128(bytes.word(at: 0).bigEndian) << 64 | UInt128(bytes.word(at: 8).bigEndian)
            self.prefix =
                bytes.count >= 16 ? words : words & ~(UInt128.max &>> UInt128(truncatingIfNeeded: 8 &* bytes.count))
        }
    }

    private let schema: SortSchema
    private let columns: [Int]
    private let runs: [any BatchRun]
    private var readers: [any BatchRunReader] = []
    private var records: [(rows: ColumnBatch, keys: Column)]
    private let heads: Buffer

    /// The loser tree: the overall winner, followed by the loser at each internal node.
    private let tree: Buffer
    private let noNulls = Buffer(byteCount: ColumnBatch.rowLimit, isZeroed: true)

    init(_ runs: [any BatchRun], _ schema: SortSchema, columns: [Int]) throws(QueryError) {
        self.schema = schema
        self.columns = columns
        self.runs = runs
        let empty = BatchBuilder(schema.storages).batch
        self.records = Array(repeating: (empty, Column(.bytes, count: 0)), count: runs.count)
        self.heads = Buffer(byteCount: runs.count * MemoryLayout<Head>.stride)
        self.tree = Buffer(byteCount: runs.count * 8)
        for (index, run) in runs.enumerated() {
            self.readers.append(try run.makeReader())
            try self.advance(index)
        }
        self.tree.cells(Int.self)[0] = self.winner(below: 1)
    }

    /// Returns the next rows, or nil at the end.
    func next(atMost limit: Int) throws(QueryError) -> ColumnBatch? {
        let (heads, tree) = (self.heads.cells(Head.self), self.tree.cells(Int.self))
        var winner = tree[0]
        guard limit > 0, heads[winner].count > 0 else { return nil }
        var (sources, selection) = (Selection(capacity: limit), Selection(capacity: limit))
        let (runs, rows) = (sources.rows, selection.rows)
        var count = 0
        while count < limit {
            runs[count] = UInt32(truncatingIfNeeded: winner)
            rows[count] = UInt32(truncatingIfNeeded: heads[winner].row)
            count &+= 1
            heads[winner].row &+= 1
            guard heads[winner].row < heads[winner].count else { break }
            heads[winner].loadPrefix()
            winner = Self.replay(winner, heads, tree)
        }
        (sources.count, selection.count) = (count, count)
        let batch = ColumnBatch(self.columns.map { self.gather($0, sources, selection) }, count: count)
        if heads[winner].row == heads[winner].count {
            try self.advance(winner)
            winner = Self.replay(winner, heads, tree)
        }
        tree[0] = winner
        return batch
    }

    private func advance(_ run: Int) throws(QueryError) {
        guard let bytes = try self.readers[run].next() else {
            self.heads.cells(Head.self)[run] = unsafe Head(views: self.records[run].keys.values.base, row: 0, count: 0)
            return
        }
        let rows = try BatchCodec.decode(bytes, as: self.schema.storages)
        self.records[run] = (rows, self.schema.encodedKeys(of: rows))
        var head = unsafe Head(views: self.records[run].keys.values.base, row: 0, count: rows.count)
        head.loadPrefix()
        self.heads.cells(Head.self)[run] = head
    }

    /// Fills a subtree and returns its winner.
    ///
    /// Leaf numbers start at the number of runs.
    private func winner(below node: Int) -> Int {
        guard node < self.runs.count else { return node - self.runs.count }
        let (left, right) = (self.winner(below: 2 * node), self.winner(below: 2 * node + 1))
        let isLeftFirst = Self.precedes(left, right, self.heads.cells())
        self.tree.cells(Int.self)[node] = isLeftFirst ? right : left
        return isLeftFirst ? left : right
    }

    private static func replay(_ run: Int, _ heads: Cells<Head>, _ tree: Cells<Int>) -> Int {
        var (winner, node) = (run, (run &+ tree.count) >> 1)
        while node > 0 {
            let other = tree[node]
            let isOtherFirst = self.precedes(other, winner, heads)
            tree[node] = isOtherFirst ? winner : other
            winner = isOtherFirst ? other : winner
            node >>= 1
        }
        return winner
    }

    @inline(__always) private static func precedes(_ left: Int, _ right: Int, _ heads: Cells<Head>) -> Bool {
        guard heads[left].prefix == heads[right].prefix else { return heads[left].prefix < heads[right].prefix }
        // Only an exhausted run can have the maximum prefix, because every real key starts with a marker byte.
        guard heads[left].count > 0 else { return false }
        let order = heads[left].key.compare(heads[right].key)
        return order == 0 ? left < right : order < 0
    }

    private func gather(_ position: Int, _ runs: Selection, _ rows: Selection) -> Column {
        let columns = self.records.map { $0.rows.columns[position] }
        var result = Column(self.schema.storages[position], count: rows.count)
        let values = columns.map(\.values)
        switch result.storage.width {
        case 1: Self.gather(values, runs, rows, into: result.values.cells(UInt8.self))
        case 8: Self.gather(values, runs, rows, into: result.values.cells(UInt64.self))
        default: Self.gather(values, runs, rows, into: result.values.cells(TextView.self))
        }
        result.owners = columns.flatMap(\.owners)
        if columns.contains(where: { $0.nulls != nil }) {
            let nulls = Buffer(byteCount: rows.count)
            Self.gather(columns.map { $0.nulls ?? self.noNulls }, runs, rows, into: nulls.cells(UInt8.self))
            result.nulls = nulls
        }
        return result
    }

    private static func gather<Element>(_ buffers: [Buffer], _ runs: Selection, _ rows: Selection, into: Cells<Element>)
    {
        let (sources, run, row) = (buffers.map { $0.cells(Element.self) }, runs.rows, rows.rows)
        for index in 0..<rows.count { into[index] = sources[Int(run[index])][Int(row[index])] }
    }
}
