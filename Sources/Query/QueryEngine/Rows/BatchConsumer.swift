package import Columns

/// An operator that receives batches, and usually passes its results to another consumer.
///
/// Isolation: one thread.
package protocol BatchConsumer: AnyObject {
    /// Processes a batch of 1 to `ColumnBatch.rowLimit` rows.
    func consume(_ batch: ColumnBatch) throws(QueryError)

    /// Emits all output for the batches received so far, and then flushes the next consumer.
    ///
    /// More batches may follow, and their results must not depend on the earlier ones, except in a limit.
    func flush() throws(QueryError)

    /// Whether further input would be ignored, because a limit has been reached.
    var isSatisfied: Bool { get }
}

extension BatchConsumer {
    /// Consumes a batch of any size by splitting it into batches within the row limit.
    package func consume(all batch: ColumnBatch) throws(QueryError) {
        for start in stride(from: 0, to: batch.count, by: ColumnBatch.rowLimit) where !self.isSatisfied {
            try self.consume(batch[start..<min(start + ColumnBatch.rowLimit, batch.count)])
        }
    }
}
