package import ConnectorKit
package import Environment

/// A writer for the records that a sink's subtask produced in one epoch.
///
/// The records are stored as a blob of ``RecordEntries`` until they are delivered.
package final class RecordFileWriter {
    private let writer: BlobWriter
    private var buffer: [UInt8] = []

    private static let bufferLimit = 1 << 20

    package init(path: String, on disk: any Disk) throws(CheckpointError) {
        self.writer = try BlobWriter(path: path, on: disk)
    }

    /// Appends the records starting at index `first`.
    package func append(_ records: OutputBlock, from first: Int) throws(CheckpointError) {
        for index in first..<records.count {
            RecordEntries.append(index, of: records, to: &self.buffer)
            if self.buffer.count >= Self.bufferLimit { try self.flush() }
        }
    }

    private func flush() throws(CheckpointError) {
        try self.writer.append(self.buffer[...])
        self.buffer.removeAll(keepingCapacity: true)
    }

    /// Completes the file and makes it durable.
    package func finish() throws(CheckpointError) {
        try self.flush()
        _ = try self.writer.finish()
    }
}

/// A reader that returns the records of an epoch in blocks.
package struct RecordFileReader {
    private let path: String
    private var entries: RecordEntries.Reader

    private static let recordsPerBlock = 4_096

    package init(path: String, on disk: any Disk) throws(CheckpointError) {
        self.path = path
        self.entries = RecordEntries.Reader(try CheckpointBlob.read(path, on: disk))
    }

    /// Replaces the block's content with the next records.
    ///
    /// The block is left empty if there are no more records.
    package mutating func read(into block: OutputBlock) throws(CheckpointError) {
        block.removeAll()
        do {
            while block.count < Self.recordsPerBlock, try self.entries.next(into: block) {}
        } catch {
            throw .damaged(self.path, "a record is truncated")
        }
    }
}
