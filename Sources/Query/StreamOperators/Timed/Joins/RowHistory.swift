package import Columns
package import RowState

/// The rows that have expired from an interval join, which are read only for a late row.
///
/// Times are in microseconds. Isolation: one thread.
package protocol RowHistory: AnyObject {
    /// Whether the restored checkpoint had these rows.
    var isRestored: Bool { get }

    func append(_ row: ExpiredRow, of key: RowKey, time: Int64) throws(QueryError)

    /// Starts a search, which ends with any call other than ``next()``.
    func find(_ key: RowKey, times: ClosedRange<Int64>)

    /// Returns the next row of the search, which is valid until the next call.
    func next() throws(QueryError) -> ExpiredRow?

    /// Records that the rows with the given times may be missing.
    func forget(_ times: ClosedRange<Int64>)
    func hasForgotten(_ times: ClosedRange<Int64>) -> Bool
}

package struct ExpiredRow {
    package let side: UInt8
    package let isMatched: Bool
    package let bytes: Bytes

    package init(side: UInt8, isMatched: Bool, bytes: Bytes) {
        (self.side, self.isMatched, self.bytes) = (side, isMatched, bytes)
    }
}
