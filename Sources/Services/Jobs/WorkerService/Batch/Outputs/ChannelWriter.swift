internal import Engine
package import JobsCore
package import WireFormat

/// A writer for the rows that a ``StageTask`` emits to downstream stages, used if intermediate data is stored in files.
///
/// Isolation: the task's thread.
package final class ChannelWriter {
    /// The number of channels that a stage may use.
    package static let channelLimit = 1 << 20

    private let store: OutputStore
    private let isCancelled: @Sendable () -> Bool
    private var writer: OutputWriter?

    /// The size of the largest batch that other workers accept.
    package let batchBytesLimit: Int

    init(_ store: OutputStore, batchBytesLimit: Int, isCancelled: @escaping @Sendable () -> Bool) {
        self.store = store
        self.batchBytesLimit = batchBytesLimit
        self.isCancelled = isCancelled
    }

    /// Appends a batch to a channel of the current output, and takes ownership of it.
    package func append(_ batch: RecordBatch, to channel: Int) throws(JobFailure) {
        precondition((0..<Self.channelLimit).contains(channel), "a channel number is within the limit")
        guard batch.rowCount > 0 else { return }
        guard batch.count <= self.batchBytesLimit else {
            throw JobFailure(
                .userError,
                message: "cannot send \(batch.count) bytes of rows to another process at once: the limit is "
                    + "\(self.batchBytesLimit) bytes; use smaller values, or run the job in one process"
            )
        }
        do throws(SpillError) {
            try self.openWriter().append(batch, to: channel)
        } catch {
            throw JobFailure(.permanent, message: error.message)
        }
    }

    private func openWriter() throws(SpillError) -> OutputWriter {
        if let writer { return writer }
        let writer = try self.store.makeWriter(isCancelled: self.isCancelled)
        self.writer = writer
        return writer
    }

    /// Whether rows have been appended since the last output was finished.
    var hasRows: Bool { self.writer != nil }

    /// Finishes the current output, and labels it with the result of `describe`.
    func finish(_ describe: (ShuffleOutput.ID) -> StoredOutput) throws(JobFailure) -> StoredOutput {
        do throws(SpillError) {
            let writer = try self.openWriter()
            let stored = describe(writer.id)
            try writer.finish(stored)
            self.writer = nil
            return stored
        } catch {
            throw JobFailure(.permanent, message: error.message)
        }
    }

    /// Removes the file of the current output.
    func discard() { self.writer = nil }
}
