internal import Compression
package import Engine
package import Environment
package import WireFormat

/// A writer that stores batches for many channels in one file, grouped by channel.
///
/// ## Order of calls
///
/// Call `append` any number of times, then `finish` once. If the writer is released before that, its file is removed.
@safe
package final class ShuffleFileWriter {
    private struct Waiting {
        let channel: Int
        let batch: RecordBatch
    }

    private let disk: any Disk
    private let path: String
    private let file: any DiskFile
    private var waiting: [Waiting] = []
    private var waitingBytes = 0
    private let bufferBytes: Int
    private let waitsForSpace: () -> Bool

    /// The compressor, or nil if rows are written uncompressed.
    private var compressor: ZstdBlockCompressor?
    private var blocks: [ShuffleFile.Block] = []
    private var offset: Int64 = 0
    private var frame = unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private var isFinished = false

    /// Creates a file, which must not exist yet.
    ///
    /// - Parameters:
    ///   - disk: The disk that holds the file.
    ///   - path: The temporary path of the file until it is finished.
    ///   - bufferBytes: The bytes to buffer before batches are written in channel order. A larger batch is written
    ///     immediately.
    ///   - compresses: Whether to spend processor time to save disk space.
    ///   - waitsForSpace: Called when the disk is full. It waits for a while and returns whether to retry.
    /// - Throws: An error if the file cannot be created.
    package init(
        disk: any Disk,
        path: String,
        bufferBytes: Int,
        compresses: Bool,
        waitsForSpace: @escaping () -> Bool = { false }
    ) throws(SpillError) {
        self.disk = disk
        self.path = path
        self.bufferBytes = bufferBytes
        self.waitsForSpace = waitsForSpace
        self.file = try Self.retry(waitsForSpace) { () throws(EnvironmentError) in try disk.createFile(path) }
        do throws(CompressionError) {
            self.compressor = compresses ? try ZstdBlockCompressor() : nil
        } catch {
            throw SpillError(.failed, "cannot compress the map output: \(error)")
        }
    }

    deinit {
        unsafe self.frame.deallocate()
        if !self.isFinished { try? self.disk.remove(self.path) }
    }

    /// Appends a batch and takes ownership of it.
    package func append(_ batch: RecordBatch, to channel: Int) throws(SpillError) {
        self.waiting.append(Waiting(channel: channel, batch: batch))
        self.waitingBytes += batch.count
        if self.waitingBytes >= self.bufferBytes { try self.write() }
    }

    private func write() throws(SpillError) {
        // The order within a channel is preserved.
        let order = self.waiting.indices.sorted { left, right in
            (self.waiting[left].channel, left) < (self.waiting[right].channel, right)
        }
        for index in order { try self.write(self.waiting[index].batch, to: self.waiting[index].channel) }
        self.waiting = []
        self.waitingBytes = 0
    }

    private func write(_ batch: RecordBatch, to channel: Int) throws(SpillError) {
        let rows = unsafe UnsafeRawBufferPointer(start: batch.base, count: batch.count)
        let start = self.offset
        var checksum: UInt32?
        if let length = try unsafe self.compress(rows) {
            try unsafe self.append(UnsafeRawBufferPointer(rebasing: self.frame[0..<length]))
        } else {
            checksum = unsafe CRC32.checksum(rows)
            try unsafe self.append(rows)
        }
        self.blocks.append(
            ShuffleFile.Block(
                channel: channel,
                form: batch.form,
                rowCount: batch.rowCount,
                contentBytes: batch.count,
                offset: start,
                storedBytes: Int(self.offset - start),
                checksum: checksum
            )
        )
    }

    /// Compresses rows and returns the length of the frame, or nil if compression is off.
    private func compress(_ rows: UnsafeRawBufferPointer) throws(SpillError) -> Int? {
        let bound = ZstdBlockCompressor.bound(rows.count)
        if self.compressor != nil, unsafe self.frame.count < bound {
            unsafe self.frame.deallocate()
            unsafe self.frame = .allocate(byteCount: bound, alignment: 64)
        }
        do throws(CompressionError) {
            return try unsafe self.compressor?.compress(rows, into: self.frame)
        } catch {
            throw SpillError(.failed, "cannot store \(rows.count) bytes of map output: \(error)")
        }
    }

    private func append(_ bytes: UnsafeRawBufferPointer) throws(SpillError) {
        // Write at an explicit offset, because a failed attempt may have written part of the data.
        try Self.retry(self.waitsForSpace) { () throws(EnvironmentError) in
            try unsafe self.file.write(bytes, at: self.offset)
        }
        self.offset += Int64(bytes.count)
    }

    private static func retry<Result>(
        _ waitsForSpace: () -> Bool,
        _ attempt: () throws(EnvironmentError) -> Result
    ) throws(SpillError) -> Result {
        while true {
            do throws(EnvironmentError) {
                return try attempt()
            } catch {
                guard error.reason == .noSpace, waitsForSpace() else { throw SpillError(error) }
            }
        }
    }

    /// Completes the file and renames it to `path`.
    ///
    /// Readers get `label` from ``ShuffleFile/label``.
    package func finish(label: [UInt8], as path: String) throws(SpillError) {
        try self.write()
        let index = ShuffleFile.index(self.blocks, label: label)
        let bytes = index + ShuffleFile.trailer(of: index)
        try unsafe bytes.withUnsafeBufferPointer { bytes throws(SpillError) in
            try unsafe self.append(UnsafeRawBufferPointer(bytes))
        }
        do throws(EnvironmentError) {
            try self.disk.rename(self.path, to: path)
        } catch {
            throw SpillError(error)
        }
        self.isFinished = true
    }
}
