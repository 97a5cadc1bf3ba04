package import RowState
package import StreamQuery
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
    /// Requests the output of all changes that the operator has buffered in order to combine them.
    ///
    /// It is called before each barrier and at the end of the input, and once a second if there are no checkpoints.
    func flush() throws(QueryError)
    /// Accepts the wall-clock time in milliseconds, from which the expiry of state is measured.
    ///
    /// It is called before the first `take`, because a change is stamped with the latest time that was passed.
    func expire(now: Int64) throws(QueryError)
    /// Performs a bounded amount of work and returns its output, which may have no rows, or returns nil if none is left.
    func next() throws(QueryError) -> ChangeBatch?
    /// The watermark of the output, which is valid when `next` has returned nil.
    var watermark: Int64 { get }

    /// Returns the pieces of the state, in the order in which they are restored.
    func freeze(_ checkpoint: Int64) throws(QueryError) -> [RowStatePiece]
    /// Releases the pieces of a checkpoint, which are no longer being read.
    func settle(_ checkpoint: Int64, isStored: Bool)
    /// Restores from a chunk the keys that this subtask owns, regardless of which subtask wrote the chunk.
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
    /// The number of retractions that were dropped because their row was not stored.
    package var unknownRetractionCount = 0
    package var expiredKeyCount = 0
    /// The number of window results.
    package var firingCount = 0
    package var keyCount = 0
    package var memoryBytes = 0
    package var diskBytes: Int64 = 0

    package init() {}
}
