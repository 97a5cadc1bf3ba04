package import ConnectorKit
package import Environment
internal import JobsCore
internal import WireFormat

/// The name of a file of pending output whose records are divided among several writers; it is also the file's token.
///
/// The name has the form `CHECKPOINT-SUBTASK.TAG.WORKER.BYTES.INDEX.PARTITIONS.WRITERS.MASK.out`.
package struct DividedFileName: Hashable, Sendable {
    /// The maximum number of writers, each of which has one bit of ``mask``.
    package static let writerLimit = 64

    /// The name that the file would have if it were not divided.
    package var stem: String

    /// A text that is unique to the process that wrote the file, and that process's index among the workers.
    package var tag: String
    package var worker: Int

    /// The uncompressed size of the file, and the position of its index.
    package var byteCount: Int64 = 0
    var indexOffset: Int64 = 0

    /// The number of partitions by which the records were divided, or 0 if the file has only one section.
    package var partitionCount: Int
    package var writerCount: Int

    /// The writers that have records in the file.
    var mask: UInt64 = 0

    package init(stem: String, tag: String, worker: Int, partitionCount: Int, writerCount: Int) {
        (self.stem, self.tag, self.worker) = (stem, tag, worker)
        (self.partitionCount, self.writerCount) = (partitionCount, writerCount)
    }

    package init?(_ text: String) {
        let fields = text.split(separator: ".").map(String.init)
        guard fields.count == 9, fields[8] == "out", !text.utf8.contains(UInt8(ascii: "/")),
            let worker = Int(fields[2]), (0..<StreamCheckpoint.sharesLimit).contains(worker),
            let byteCount = Int64(fields[3]), let offset = Int64(fields[4]), byteCount >= 0, offset >= 0,
            let partitionCount = Int32(fields[5]), partitionCount >= 0, let writerCount = Int(fields[6]),
            (1...Self.writerLimit).contains(writerCount), let mask = UInt64(fields[7], radix: 16)
        else { return nil }
        self.init(
            stem: fields[0],
            tag: fields[1],
            worker: worker,
            partitionCount: Int(partitionCount),
            writerCount: writerCount
        )
        (self.byteCount, self.indexOffset, self.mask) = (byteCount, offset, mask)
    }

    package var text: String {
        "\(self.stem).\(self.tag).\(self.worker).\(self.byteCount).\(self.indexOffset).\(self.partitionCount)."
            + "\(self.writerCount).\(String(self.mask, radix: 16)).out"
    }

    /// The writers that deliver the file, which is the worker that wrote it if the sink has no partitions.
    package var writers: [Int] {
        self.partitionCount == 0 ? [self.worker] : (0..<self.writerCount).filter { self.mask >> UInt64($0) & 1 == 1 }
    }
}

/// A run of frames in a divided file that belongs to one writer.
private struct Extent {
    let writer: Int
    let offset: Int64
    var count: Int64
    var contentCount: Int64
}

/// A writer for the records that a subtask produced in one epoch, divided among the writers of its sink.
///
/// The file is a blob in which each frame has the ``RecordEntries`` of one writer. Its last frames list where those are.
package final class DividedRecordWriter {
    private let writer: BlobWriter
    private var buffers: [[UInt8]]
    private var extents: [Extent] = []

    /// The size of a frame, which is small because one frame of each writer is held in memory.
    private static let bufferLimit = 64 << 10

    package init(path: String, on disk: any Disk, writerCount: Int) throws(CheckpointError) {
        self.writer = try BlobWriter(path: path, on: disk)
        self.buffers = Array(repeating: [], count: writerCount)
    }

    /// Appends the records starting at index `first`; `writer` returns the writer of the record with an index.
    package func append(_ records: OutputBlock, from first: Int, writer: (Int) -> Int) throws(CheckpointError) {
        var buffers = exchange(&self.buffers, with: [])
        defer { self.buffers = buffers }
        for index in first..<records.count {
            let section = writer(index)
            RecordEntries.append(index, of: records, to: &buffers[section])
            if buffers[section].count >= Self.bufferLimit { try self.flush(&buffers[section], of: section) }
        }
    }

    private func flush(_ buffer: inout [UInt8], of section: Int) throws(CheckpointError) {
        guard !buffer.isEmpty else { return }
        if self.extents.last?.writer != section {
            self.extents.append(Extent(writer: section, offset: self.writer.offset, count: 0, contentCount: 0))
        }
        try self.writer.append(buffer[...])
        let last = self.extents.count - 1
        self.extents[last].count = self.writer.offset - self.extents[last].offset
        self.extents[last].contentCount += Int64(buffer.count)
        buffer.removeAll(keepingCapacity: true)
    }

    /// Completes the file, makes it durable, and adds what a reader needs to its name.
    package func finish(_ name: inout DividedFileName) throws(CheckpointError) {
        for (section, var buffer) in exchange(&self.buffers, with: []).enumerated() {
            try self.flush(&buffer, of: section)
        }
        var index = MessageWriter()
        index.write(self.extents) { extent, index in
            for number in [Int64(extent.writer), extent.offset, extent.count, extent.contentCount] {
                index.write(number)
            }
        }
        name.indexOffset = self.writer.offset
        try self.writer.append(index.bytes[...])
        _ = try self.writer.finish()
        name.byteCount = self.writer.byteCount
        name.mask = self.extents.reduce(0) { $0 | 1 << UInt64($1.writer) }
    }
}

extension DividedFileName {
    private static let copyBytes: Int64 = 4 << 20

    /// Copies the records of one writer, or of all, to an ordinary record file, from the first source that has an intact copy.
    package func extract(
        writer: Int?,
        from sources: [ShareDirectory],
        to target: String,
        on disk: any Disk
    ) throws(CheckpointError) {
        try sources.first(self.text) { source throws(CheckpointError) in
            let path = "\(source.path)/\(self.text)"
            let frames = try BlobFrames(path, on: source.disk)
            let extents = try self.index(in: frames, path).filter {
                self.partitionCount == 0 || $0.writer == writer ?? $0.writer
            }
            let byteCount = extents.reduce(0) { $0 &+ $1.contentCount }
            do throws(EnvironmentError) {
                let copy = try disk.createFile(replacing: target)
                try copy.append(CheckpointBlob.magic)
                for extent in extents { try Self.copy(extent, of: frames.file, to: copy) }
                try copy.append(CheckpointBlob.end(byteCount: byteCount))
            } catch {
                throw .disk(error)
            }
            do throws(CheckpointError) { try StateBlobReader(target, byteCount: byteCount, on: disk).check() } catch {
                guard case .damaged(_, let reason) = error else { throw error }
                throw .damaged(path, reason)
            }
        }
    }

    private static func copy(_ extent: Extent, of file: any DiskFile, to copy: any DiskFile) throws(EnvironmentError) {
        for start in stride(from: 0, to: min(extent.count, try file.size), by: Int(Self.copyBytes)) {
            try copy.append(
                file.read(at: extent.offset &+ start, count: Int(min(Self.copyBytes, extent.count - start)))
            )
        }
    }

    private func index(in frames: BlobFrames, _ path: String) throws(CheckpointError) -> [Extent] {
        frames.seek(to: self.indexOffset)
        var bytes: [UInt8] = []
        while let frame = try frames.next() { bytes += frame }
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            let extents = try reader.readArray { reader throws(MessageError) in
                Extent(
                    writer: try reader.readCount(limit: Self.writerLimit),
                    offset: Int64(try reader.readCount()),
                    count: Int64(try reader.readCount()),
                    contentCount: Int64(try reader.readCount())
                )
            }
            try reader.end()
            // An index that lacks some frames would silently drop their records.
            if extents.reduce(Int64(bytes.count), { $0 &+ $1.contentCount }) == self.byteCount { return extents }
        } catch {}
        throw .damaged(path, "its index is invalid")
    }
}
