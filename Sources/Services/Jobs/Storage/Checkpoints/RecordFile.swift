package import ConnectorKit
package import Environment

/// A writer for the records that a sink's subtask produced in one epoch.
///
/// The records are stored as a blob of ``RecordEntries`` until they are delivered.
package final class RecordFileWriter {
    private let writer: BlobWriter
    private var buffer: [UInt8] = []

    /// The size of a frame, which is small because a merge holds one frame of each file in memory.
    private static let bufferLimit = 128 << 10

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

/// A reader that returns the records of several files in blocks, and holds one frame in memory.
package struct RecordFileReader {
    private let disk: any Disk
    private var paths: ArraySlice<String>
    private var frames: BlobFrames?
    private var byteCount: Int64 = 0
    private var entries = RecordEntries.Reader([])

    private static let recordsPerBlock = 4_096

    package init(paths: [String], on disk: any Disk) {
        self.paths = paths[...]
        self.disk = disk
    }

    /// Replaces the block's content with the next records, up to the first one that reaches `bytesLimit`.
    ///
    /// The block is left empty if there are no more records.
    package mutating func read(into block: OutputBlock, bytesLimit: Int = 4 << 20) throws(CheckpointError) {
        block.removeAll()
        while block.count < Self.recordsPerBlock, block.byteCount < bytesLimit {
            let hasRecord = try? self.entries.next(into: block)
            if hasRecord == true { continue }
            guard let path = self.paths.first else { return }
            if self.frames == nil { self.frames = try BlobFrames(path, on: self.disk) }
            if let frame = try self.frames?.next() {
                self.byteCount += Int64(frame.count)
                self.entries.extend(frame)
                continue
            }
            guard hasRecord != nil else { throw .damaged(path, "a record is truncated") }
            try self.frames?.end(byteCount: self.byteCount)
            (self.frames, self.byteCount, self.paths) = (nil, 0, self.paths.dropFirst())
            if block.count > 0 { return }
        }
    }
}
