package import Counters
package import RowState
internal import StreamQuery
package import Columns

/// The instance of a ``StreamOperation`` in one subtask.
///
/// ## Order of calls
/// After each `take`, `advance`, `flush` or `expire`, call `next` until it returns nil. The caller may pause between
/// those calls, so a slow consumer never makes output accumulate. `freeze` follows a completed `flush`. `restore` and
/// `finishRestoring` precede all other calls.
///
/// Isolation: one thread.
package protocol StreamOperator: AnyObject {
    /// Accepts between 1 and `ColumnBatch.rowLimit` rows for one of the operator's inputs.
    func take(_ batch: ChangeBatch, input: Int) throws(QueryError)
    /// Accepts the combined watermark of all inputs, in milliseconds.
    ///
    /// The watermark never decreases, and is `.max` when all inputs have ended.
    func advance(to watermark: Int64) throws(QueryError)
    /// Asks the operator to emit all changes that it has buffered for consolidation.
    ///
    /// It is called before each barrier and at the end of the input, and once a second if there are no checkpoints.
    func flush() throws(QueryError)
    /// Sets the wall-clock time in milliseconds, which is used for state expiry.
    ///
    /// It must be called before the first `take`, because each state change is stamped with the most recently set time.
    func expire(now: Int64) throws(QueryError)
    /// Performs a bounded amount of work and returns a possibly empty batch, or nil if there is no more work.
    func next() throws(QueryError) -> ChangeBatch?
    /// The output watermark, which is valid after `next` has returned nil.
    var watermark: Int64 { get }

    /// Returns the earliest event time, in milliseconds, of a row that is held back for lack of a match.
    func earliestOutput() throws(QueryError) -> Int64

    /// Takes a snapshot of the state for a checkpoint, and returns its pieces in restore order.
    func freeze(_ checkpoint: Int64) throws(QueryError) -> [RowStatePiece]
    /// Releases a checkpoint's state snapshot once it is no longer being read.
    func settle(_ checkpoint: Int64, isStored: Bool)
    /// Restores this subtask's keys from a checkpoint chunk, regardless of which subtask wrote it.
    func restore(_ chunk: [UInt8], piece: String) throws(QueryError)
    /// Completes a restore.
    ///
    /// Later checkpoints may refer to the stored `pieces`; the list is empty after rescaling.
    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError)

    var metrics: OperatorMetrics { get }
}

/// The cumulative counters and the current state size of a ``StreamOperator``.
package struct OperatorMetrics: Hashable, Sendable {
    package var lateCount = 0
    package var counts = QueryCounts()
    /// The number of window results emitted.
    package var firingCount = 0
    package var sessionCount = 0
    /// The number of records that pre-aggregated input rows represented in addition to one record per row.
    package var mergedCount = 0
    package var duplicateCount = 0
    /// The number of rows that a join discarded because they had no match.
    package var unmatchedCount = 0
    package var keyCount = 0
    package var memoryBytes = 0
    package var diskBytes: Int64 = 0

    package init() {}
}

extension StreamOperator {
    package func earliestOutput() -> Int64 { .max }
}
