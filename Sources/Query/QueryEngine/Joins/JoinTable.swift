package import Columns
package import QueryPlan

/// The hash table of a join, which holds the build rows and maps each distinct key to a chain of rows.
///
/// All rows in a chain have the same key, so following it needs no comparisons. The table is immutable, and threads may
/// share it.
package final class JoinTable: Sendable {
    /// The maximum memory per row for the index and the match flags.
    package static let indexBytesPerRow = 26

    /// The maximum number of rows, chosen so that slot numbers fit in 32 bits.
    package static let rowLimit = 1 << 30

    let rows: ColumnBatch

    /// The next row with the same key for each row, or nil if the keys are unique.
    let next: Buffer?

    /// The index for the join's bounds, or nil if the chains are searched instead.
    let ranges: RangeIndex?
    private let keys: [JoinStep.Key]
    private let index: JoinIndex
    private let reservation: Reservation?

    /// Returns the number of bytes needed to build a join table from the given rows.
    package static func byteCount(of rows: HeldRows) -> Int {
        rows.rowCount > self.rowLimit ? .max / 2 : rows.byteCount + rows.rowCount * self.indexBytesPerRow
    }

    static func byteCount(of rows: HeldRows, _ step: JoinStep) -> Int {
        self.byteCount(of: rows) + rows.rowCount * RangeIndex.bytesPerRow(step)
    }

    init(_ rows: ColumnBatch, keys: [JoinStep.Key]) {
        // If the build side has no NULL keys, a NULL probe key cannot match even under null-safe equality.
        self.keys = keys.map {
            JoinStep.Key(
                probe: $0.probe,
                build: $0.build,
                matchesNull: $0.matchesNull && rows.columns[$0.build].nulls != nil
            )
        }
        var chains = JoinChains(rowCount: rows.count)
        let columns = keys.map { rows.columns[$0.build] }
        self.index = JoinIndex(columns, matchesNull: self.keys.map(\.matchesNull), chains: &chains)
        self.rows = rows
        self.next = chains.next
        self.ranges = nil
        self.reservation = nil
    }

    init(
        _ rows: ColumnBatch,
        _ step: JoinStep,
        reservation: Reservation?,
        _ context: OperatorContext
    ) throws(QueryError) {
        let table = JoinTable(rows, keys: step.keys)
        var ranges: RangeIndex?
        if let links = table.next { ranges = try RangeIndex(rows, links: links, step, context) }
        (self.rows, self.next, self.keys, self.index) = (rows, table.next, table.keys, table.index)
        self.ranges = ranges
        self.reservation = reservation
    }

    package convenience init(_ rows: ColumnBatch, _ step: JoinStep) { self.init(rows, keys: step.keys) }

    convenience init(
        loading rows: HeldRows,
        _ step: JoinStep,
        reservation: Reservation?,
        _ context: OperatorContext
    ) throws(QueryError) {
        var builder = BatchBuilder(rows.storages, capacity: rows.rowCount)
        let cursor = rows.makeCursor()
        while let batch = try cursor.next() {
            try context.checkCancellation()
            builder.append(batch)
        }
        try self.init(builder.batch, step, reservation: reservation, context)
    }

    /// Looks up a batch, and pairs each matching probe row with the first build row in its chain.
    func find(_ batch: ColumnBatch) -> RowPairs {
        self.index.find(self.keys.map { batch.columns[$0.probe] }, count: batch.count)
    }
}

/// The links between build rows with equal keys, which are allocated when the first duplicate is found.
struct JoinChains {
    let rowCount: Int
    private(set) var next: Buffer?
    private var links: Cells<UInt32>?

    init(rowCount: Int) { self.rowCount = rowCount }

    /// Prepends a row to the chain that starts at `first`, which may be `Selection.noRow`.
    @inline(__always) mutating func link(_ row: Int, to first: UInt32) {
        if self.links == nil {
            guard first != Selection.noRow else { return }
            self.allocate()
        }
        self.links?[row] = first
    }

    @inline(never) private mutating func allocate() {
        self.next = Buffer(noRows: self.rowCount)
        self.links = self.next?.cells()
    }
}
