internal import Columns
internal import QueryEngine

/// An ordering of rows by some of their columns.
struct RowOrdering {
    private let types: [SQLType]

    /// The interval columns.
    ///
    /// They are compared through a normalised copy that is appended to each row.
    private let intervals: [Int]
    let schema: SortSchema
    private let positions: [Int]
    private let orders: [KeyOrder]

    /// Creates an ordering.
    ///
    /// If `breaksTies` is set, the remaining columns are used as ascending tie-breakers.
    init(_ keys: [(column: Int, order: KeyOrder)], breaksTies: Bool, of types: [SQLType]) {
        let others = types.indices.filter { column in breaksTies && !keys.contains { $0.column == column } }
        let all = keys + others.map { ($0, KeyOrder()) }
        let intervals = all.map(\.column).filter { types[$0] == .interval }
        (self.types, self.intervals) = (types, intervals)
        self.positions = all.map { key in intervals.firstIndex(of: key.column).map { types.count + $0 } ?? key.column }
        self.orders = all.map(\.order)
        let storages = types.map(\.storage) + intervals.map { _ in .int128 }
        self.schema = SortSchema(storages: storages, keys: self.positions, orders: self.orders)
    }

    /// Appends the normalised interval columns, so that the rows match ``schema``.
    func extended(_ rows: ColumnBatch) -> ColumnBatch {
        rows.adding(self.intervals.map { rows.columns[$0].asKey(of: .interval) })
    }

    /// Returns the row indexes in sorted order, for an in-memory batch of any size.
    func order(of rows: ColumnBatch) -> Selection {
        RadixSort.order(self.extended(rows).selecting(columns: self.positions).columns, self.orders, count: rows.count)
    }
}

/// A reader that removes rows from ``TimedRows`` once the watermark has passed them, and returns them sorted, one
/// bucket at a time.
///
/// Rows with the same timestamp are always in the same sorted run, and runs are returned in time order.
final class DueRows {
    private let rows: TimedRows
    private let ordering: RowOrdering
    private var sorting: (input: HeldRows.Cursor, sort: ExternalSort)?
    private var output: BatchSequence?

    /// The number of rows remaining in the current sorted run.
    private(set) var remainingCount = 0

    init(_ rows: TimedRows, _ ordering: RowOrdering) {
        self.rows = rows
        self.ordering = ordering
    }

    /// Returns the next rows up to the given time, or nil if there are none.
    ///
    /// An empty batch means that sorting is still in progress.
    func next(through time: Int64) throws(QueryError) -> ColumnBatch? {
        if let output = self.output, let batch = try output() {
            self.remainingCount -= batch.count
            if self.remainingCount == 0 { self.output = nil }
            return batch
        }
        if self.sorting == nil {
            guard let first = self.rows.firstTimes, first.lowerBound <= time else { return nil }
            let range = first.lowerBound...min(first.upperBound, time)
            let (due, context) = (try self.rows.rows(in: range), self.rows.context)
            try self.rows.remove(through: range.upperBound)
            let sort = ExternalSort(
                self.ordering.schema,
                allowanceBytes: context.memoryBytes / 4,
                expectedCount: due.rowCount,
                context: context.batch
            )
            (self.sorting, self.remainingCount) = ((due.makeCursor(), sort), due.rowCount)
        }
        for _ in 0..<Self.stepBatchCount {
            guard let (input, sort) = self.sorting else { break }
            guard let batch = try input.next() else {
                (self.sorting, self.output) = (nil, try sort.finish().read(Array(self.rows.types.indices)))
                return try self.next(through: time)
            }
            try sort.append(self.ordering.extended(batch))
        }
        return BatchBuilder(self.rows.storages).batch
    }

    /// The number of batches that one step adds to the sort.
    private static let stepBatchCount = 16
}

extension ColumnBatch {
    /// Returns the given columns, normalised for comparison.
    func keys(_ positions: [Int], of types: [SQLType]) -> ColumnBatch {
        ColumnBatch(positions.map { self.columns[$0].asKey(of: types[$0]) }, count: self.count)
    }
}
