package import Columns

/// A snapshot of sorted rows, in which a key can be looked up without a job.
package protocol KeyedTable: Table {
    /// The positions of the columns by which the rows are sorted.
    var keyColumns: [Int] { get }

    /// Returns all columns of the rows whose key starts with `prefix`, or nil if there are more than `limit` of them.
    func rows(withKey prefix: [Scalar], limit: Int) -> ColumnBatch?

    /// Lists splits that include the rows of a page, and possibly others.
    func splits(for request: ScanRequest, page: PageRequest) throws(QueryError) -> [TableSplit]

    /// A function that returns the newest snapshot of the same definition, or nil if a statement must be bound again.
    ///
    /// It does not retain the rows, because cached plans keep it.
    var current: @Sendable () throws(QueryError) -> (any KeyedTable)? { get }
}
