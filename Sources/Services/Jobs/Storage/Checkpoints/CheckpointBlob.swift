internal import Compression
package import Environment

/// The file format of a subtask's state.
///
/// The file consists of zstd frames. Each has a checksum of its content and one of its compressed bytes, so corruption
/// is detected
/// without decompressing.
///
/// | bytes | field                                                                    |
/// | ----: | ------------------------------------------------------------------------ |
/// |     8 | magic "WEIRBLB2"                                                         |
/// |  4, 4 | for each frame: length of the frame, length of its content, LE           |
/// |     4 | ``CRC32`` of these two and of the frame, LE                              |
/// |     – | the frame                                                                |
/// | 4, 4, 4 | 0, 0, 0: end marker                                                    |
/// |     8 | total length of the content, LE                                          |
enum CheckpointBlob {
    static let magic = Array("WEIRBLB2".utf8)

    /// The maximum content size of one frame.
    static let frameLimit = 1 << 20

    /// The size below which data waits to be compressed or written together with later data.
    static let bufferBytes = 16 << 10

    /// The size of the header that precedes each frame.
    static let headerBytes = 12

    fileprivate static func frame(_ content: ArraySlice<UInt8>, _ codec: inout ZstdBlockCompressor) throws -> [UInt8] {
        let start = Self.headerBytes
        var frame = [UInt8](repeating: 0, count: start + ZstdBlockCompressor.bound(content.count))
        let length = try unsafe frame.withUnsafeMutableBytes { storage in
            try unsafe content.withUnsafeBytes { bytes in
                try unsafe codec.compress(bytes, into: UnsafeMutableRawBufferPointer(rebasing: storage[start...]))
            }
        }
        frame.removeLast(frame.count - start - length)
        frame.replaceSubrange(0..<4, with: Self.bytes(of: UInt32(length)))
        frame.replaceSubrange(4..<8, with: Self.bytes(of: UInt32(content.count)))
        let checksum = Self.checksum(frame[..<8], frame[start...])
        frame.replaceSubrange(8..<start, with: Self.bytes(of: checksum))
        return frame
    }

    fileprivate static func checksum(_ lengths: ArraySlice<UInt8>, _ frame: ArraySlice<UInt8>) -> UInt32 {
        let former = unsafe lengths.withUnsafeBytes { unsafe CRC32.checksum($0) }
        return unsafe frame.withUnsafeBytes { unsafe CRC32.checksum($0, after: former) }
    }

    /// Returns the bytes that follow the last frame.
    static func end(byteCount: Int64) -> [UInt8] {
        Array(repeating: 0, count: Self.headerBytes) + Self.bytes(of: UInt64(byteCount))
    }

    static func bytes<Number: FixedWidthInteger>(of number: Number) -> [UInt8] {
        (0..<MemoryLayout<Number>.size).map { UInt8(truncatingIfNeeded: number >> Number($0 * 8)) }
    }

    fileprivate static func content(
        of frame: [UInt8],
        count: Int,
        _ codec: inout ZstdBlockDecompressor
    ) throws -> [UInt8] {
        let content = try unsafe [UInt8](unsafeUninitializedCapacity: count) { storage, found in
            let target = unsafe UnsafeMutableRawBufferPointer(
                rebasing: UnsafeMutableRawBufferPointer(storage)[..<count]
            )
            found = try unsafe frame.withUnsafeBytes { bytes in try unsafe codec.decompress(bytes, into: target) }
        }
        guard content.count == count else { throw CompressionError.corrupt(offset: 0, reason: "a frame is too short") }
        return content
    }
}

/// A writer that creates a blob incrementally.
package final class BlobWriter {
    private let file: any DiskFile
    private let path: String
    private var codec: ZstdBlockCompressor
    private var hash = SHA256()
    private var unwritten: [UInt8] = []
    package private(set) var byteCount: Int64 = 0

    /// The position in the file at which the next frame starts.
    private(set) var offset: Int64 = 0

    package init(path: String, on disk: any Disk) throws(CheckpointError) {
        self.path = path
        do {
            self.codec = try ZstdBlockCompressor()
            self.file = try disk.createFile(path)
            try self.write(CheckpointBlob.magic)
        } catch let error as EnvironmentError {
            throw .disk(error)
        } catch {
            throw .damaged(path, "\(error)")
        }
    }

    private func write(_ bytes: [UInt8], isLast: Bool = false) throws(EnvironmentError) {
        self.offset += Int64(bytes.count)
        if self.unwritten.isEmpty { self.unwritten = bytes } else { self.unwritten += bytes }
        guard isLast || self.unwritten.count >= CheckpointBlob.bufferBytes else { return }
        try self.file.append(self.unwritten)
        self.hash.update(exchange(&self.unwritten, with: []))
    }

    /// The hash of all bytes written so far.
    var contentHash: String { self.hash.finish() }

    package func append(_ piece: ArraySlice<UInt8>) throws(CheckpointError) {
        do {
            var start = piece.startIndex
            while start < piece.endIndex {
                let end = min(start + CheckpointBlob.frameLimit, piece.endIndex)
                try self.write(try CheckpointBlob.frame(piece[start..<end], &self.codec))
                start = end
            }
            self.byteCount += Int64(piece.count)
        } catch let error as EnvironmentError {
            throw .disk(error)
        } catch {
            throw .damaged(self.path, "\(error)")
        }
    }

    /// Completes the blob, makes it durable, and returns its size on disk.
    package func finish() throws(CheckpointError) -> Int64 {
        do {
            try self.write(CheckpointBlob.end(byteCount: self.byteCount), isLast: true)
            try self.file.synchronize()
            return try self.file.size
        } catch {
            throw .disk(error)
        }
    }
}

/// A reader that reads a blob sequentially, one frame at a time.
final class BlobFrames {
    let file: any DiskFile
    private let path: String
    private var offset: Int64 = 0
    private var codec: ZstdBlockDecompressor
    private var byteCount: Int64 = 0

    init(_ path: String, on disk: any Disk) throws(CheckpointError) {
        self.path = path
        do {
            self.file = try disk.openFile(path)
            self.codec = try ZstdBlockDecompressor()
        } catch {
            throw Self.failure(error, path)
        }
        do {
            guard try self.bytes(8) == CheckpointBlob.magic else {
                throw CheckpointError.damaged(path, "it does not start with a valid header")
            }
        } catch {
            throw Self.failure(error, path)
        }
    }

    /// Continues with the frame that starts at a position in the file.
    func seek(to offset: Int64) { self.offset = offset }

    /// Returns the content of the next frame, or nil after the last frame.
    func next() throws(CheckpointError) -> [UInt8]? {
        do {
            guard let (frame, count) = try self.nextFrame() else { return nil }
            return try CheckpointBlob.content(of: frame, count: count, &self.codec)
        } catch {
            throw Self.failure(error, self.path)
        }
    }

    /// Verifies the checksum of the next frame and skips it.
    ///
    /// Returns false after the last frame.
    func skip() throws(CheckpointError) -> Bool {
        do {
            return try self.nextFrame() != nil
        } catch {
            throw Self.failure(error, self.path)
        }
    }

    private func nextFrame() throws -> (frame: [UInt8], contentCount: Int)? {
        let header = try self.bytes(CheckpointBlob.headerBytes)
        let length = Int(Self.number(header[..<4]))
        let contentLength = Int(Self.number(header[4..<8]))
        if header.allSatisfy({ $0 == 0 }) { return nil }
        guard contentLength <= CheckpointBlob.frameLimit,
            length <= ZstdBlockCompressor.bound(CheckpointBlob.frameLimit)
        else {
            throw CheckpointError.damaged(self.path, "a frame exceeds the maximum length")
        }
        let frame = try self.bytes(length)
        guard UInt64(CheckpointBlob.checksum(header[..<8], frame[...])) == Self.number(header[8...]) else {
            throw CheckpointError.damaged(self.path, "the checksum of a frame does not match")
        }
        self.byteCount += Int64(contentLength)
        return (frame, contentLength)
    }

    /// Checks that the file ends here and that the content has the expected length.
    func end(byteCount: Int64) throws(CheckpointError) {
        do {
            guard Self.number(try self.bytes(8)[...]) == UInt64(self.byteCount), self.byteCount == byteCount else {
                throw CheckpointError.damaged(self.path, "its content does not have the expected length")
            }
            guard try self.file.size == self.offset else {
                throw CheckpointError.damaged(self.path, "it has unexpected data after its end marker")
            }
        } catch {
            throw Self.failure(error, self.path)
        }
    }

    private static func failure(_ error: any Error, _ path: String) -> CheckpointError {
        switch error {
        case let error as CheckpointError: error
        case let error as EnvironmentError: .disk(error)
        default: .damaged(path, "\(error)")
        }
    }

    private func bytes(_ count: Int) throws -> [UInt8] {
        let file = self.file
        let offset = self.offset
        let bytes = try unsafe [UInt8](unsafeUninitializedCapacity: count) { storage, found in
            let target = unsafe UnsafeMutableRawBufferPointer(
                rebasing: UnsafeMutableRawBufferPointer(storage)[..<count]
            )
            found = try unsafe file.read(at: offset, into: target)
        }
        guard bytes.count == count else { throw CheckpointError.damaged(self.path, "it is truncated") }
        self.offset += Int64(count)
        return bytes
    }

    /// Decodes a little-endian number.
    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt64 {
        bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
