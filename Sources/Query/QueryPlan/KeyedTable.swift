package import Columns

/// A snapshot of sorted rows, in which a key can be looked up without a job.
package protocol KeyedTable: Table {
    /// The positions of the columns by which the rows are sorted.
    var keyColumns: [Int] { get }

    /// Returns all columns of the rows whose key starts with `prefix`, or nil if there are more than `limit` of them.
    func rows(withKey prefix: [Scalar], limit: Int) -> ColumnBatch?

    /// Returns the newest snapshot of the same definition, or nil if the statement must be bound again.
    func current() throws(QueryError) -> (any KeyedTable)?
}
