private import CPlatform
internal import Compression
internal import ConnectorKit
internal import CoreTypes
private import Glibc

/// An open handle to a followed (tailed) file that is shared between threads.
///
/// The file is closed when the last reference is released.
final class SharedFile: Sendable {
    let file: OpenFile

    /// Opens a file, or returns nil if its path now refers to another file.
    init?(_ expected: DiskFile) throws(SystemFailure) {
        do throws(SystemFailure) {
            let file = try OpenFile(reading: expected.path)
            guard DiskFile(path: expected.path, status: try file.status())?.id == expected.id else { return nil }
            self.file = file
        } catch {
            guard error.isAbsence else { throw error }
            return nil
        }
    }

    /// The inode generation number, which changes when the inode is reused, or 0 if it is unknown.
    var generation: UInt64 { weir_inode_generation(self.file.descriptor) }

    /// Reads from `offset` until the buffer is full or the file ends, and returns the number of bytes read.
    func fill(_ buffer: UnsafeMutableRawBufferPointer, at offset: Int64) throws(SystemFailure) -> Int {
        var filled = 0
        while filled < buffer.count {
            let rest = unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled...])
            let count = try unsafe self.file.read(at: offset + Int64(filled), into: rest)
            if count == 0 { break }
            filled += count
        }
        return filled
    }

    /// Returns the offset of the first byte at or after `offset` that is not in a hole of a sparse file.
    func nextData(from offset: Int64) -> Int64? {
        let found = lseek(self.file.descriptor, off_t(offset), Self.seekData)
        return found >= 0 ? Int64(found) : errno == ENXIO ? nil : offset
    }

    /// Linux's SEEK_DATA, which the Glibc module does not export.
    private static let seekData: Int32 = 3
}

extension DiskFile {
    init?(path: String, status: FileStatus) {
        guard status.kind == .file else { return nil }
        let stamp = FileStamp(size: status.size, modified: status.modifiedNanoseconds)
        self.init(path: path, device: status.identity?.device ?? 0, inode: status.identity?.number ?? 0, stamp: stamp)
    }

    init(path: String, device: UInt64, inode: UInt64, stamp: FileStamp) {
        // On a file system without inode numbers, the path has to identify the file.
        let inode = inode == 0 ? ByteDigest(of: path.utf8, at: 0).hash : inode
        self.init(path: path, id: FileID(device: device, inode: inode), stamp: stamp)
    }
}

/// A reader that decompresses a possibly growing file and converts its content to UTF-8.
final class ContentReader {
    let kind: ContentKind
    let shared: SharedFile
    private let path: String
    private(set) var position: Int64 = 0

    /// The decoder and its buffer, or nil if the file needs neither decompression nor character set conversion.
    private var decoded: (reader: any SourceReader, block: SourceBlock)?
    private var blockOffset = 0

    /// The error to report if the file is in an unsupported binary format and is read as lines.
    let formatError: ConnectorError?

    /// The block size for reading the first bytes of a file.
    ///
    /// It is small, so that the start of a compressed file can be read while the rest is still being written.
    static let headBlockBytes = ByteDigest.headLimit
    static let blockBytes = 64 << 10

    init(_ shared: SharedFile, path: String, encoding: TextEncoding?, blockBytes: Int) throws(ConnectorError) {
        self.shared = shared
        self.path = path
        var content: FileContent
        do throws(SystemFailure) {
            content = try SplitOpening.content(of: shared.file, encoding: encoding)
            if !content.isPlain, encoding?.isPlain != false, try Self.beginsWithHole(shared) { content = .plain }
        } catch {
            throw error.error("read '\(path)'")
        }
        switch content {
        case .plain: (self.kind, self.formatError) = (.plain, nil)
        case .foreign(let format): (self.kind, self.formatError) = (.plain, format.error(path, in: nil))
        case .encoded: (self.kind, self.formatError) = (.encoded, nil)
        case .compressed: (self.kind, self.formatError) = (.compressed, nil)
        }
        guard self.kind != .plain else { return }
        let duplicate: OpenFile
        do throws(SystemFailure) {
            duplicate = try OpenFile(duplicating: shared.file, path: path)
        } catch {
            throw error.error("read '\(path)'")
        }
        let split = Split(id: SplitID(rawValue: 0), resource: path, start: 0, end: nil, weightBytes: 0)
        let opening = SplitOpening(split: split, framing: .stream, encoding: encoding, mayGrow: true)
        let block = SourceBlock(capacity: blockBytes)
        block.keepsHoles = true
        self.decoded = (try opening.makeReader(duplicate, nil, content), block)
    }

    deinit {
        self.decoded?.reader.close()
    }

    private static func beginsWithHole(_ shared: SharedFile) throws(SystemFailure) -> Bool {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: ZeroHole.leadingMinimum, alignment: 8)
        defer { unsafe buffer.deallocate() }
        let count = try unsafe shared.fill(buffer, at: 0)
        return unsafe count == buffer.count && buffer.allSatisfy { $0 == 0 }
    }

    /// Seeks to an offset in the content.
    ///
    /// In a compressed or converted file, only forward seeks are allowed, and seeking stops at the end of the content.
    func seek(to offset: Int64) throws(ConnectorError) {
        if self.kind == .plain { self.position = offset }
        while self.position < offset {
            let available = try unsafe self.availableBytes()
            guard unsafe !available.isEmpty else { return }
            self.advance(by: Int(min(Int64(available.count), offset - self.position)))
        }
    }

    /// Reads into `space` and returns the number of bytes read, which is 0 only at the end of the content.
    func read(into space: UnsafeMutableRawBufferPointer) throws(ConnectorError) -> Int {
        guard self.kind == .plain else {
            let bytes = try unsafe UnsafeRawBufferPointer(rebasing: self.availableBytes().prefix(space.count))
            unsafe space.copyMemory(from: bytes)
            self.advance(by: bytes.count)
            return bytes.count
        }
        do throws(SystemFailure) {
            let count = try unsafe self.shared.fill(space, at: self.position)
            self.position += Int64(count)
            return count
        } catch {
            throw error.error("read '\(self.path)' at byte \(self.position)")
        }
    }

    /// Reads `count` bytes, or fewer if the content ends or a compressed file is not yet completely written.
    func read(count: Int) throws(ConnectorError) -> [UInt8] {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 16)
        defer { unsafe buffer.deallocate() }
        var filled = 0
        while filled < count {
            do throws(ConnectorError) {
                let added = try unsafe self.read(into: UnsafeMutableRawBufferPointer(rebasing: buffer[filled...]))
                if added == 0 { break }
                filled += added
            } catch {
                guard error.isTruncation, filled >= ByteDigest.headLimit else { throw error }
                break
            }
        }
        return unsafe Array(buffer[..<filled])
    }

    /// Skips any zero bytes at the current position.
    func skipZeros() throws(ConnectorError) {
        while self.kind != .plain {
            let bytes = try unsafe self.availableBytes()
            let zeros = unsafe bytes.firstIndex { $0 != 0 }
            self.advance(by: zeros ?? bytes.count)
            if zeros != nil || bytes.count == 0 { return }
        }
        // Most files have no hole, so the first read is small.
        var count = ZeroHole.minimum
        while let start = self.shared.nextData(from: self.position) {
            self.position = start
            let bytes = try self.read(count: count)
            if let index = bytes.firstIndex(where: { $0 != 0 }) { self.position = start + Int64(index) }
            if bytes.isEmpty || self.position < start + Int64(bytes.count) { return }
            count = Self.blockBytes
        }
    }

    private func availableBytes() throws(ConnectorError) -> UnsafeRawBufferPointer {
        guard let (reader, block) = self.decoded else { return unsafe UnsafeRawBufferPointer(start: nil, count: 0) }
        if self.blockOffset >= block.count {
            self.blockOffset = 0
            _ = try reader.poll(into: block)
        }
        return unsafe UnsafeRawBufferPointer(
            start: block.base + self.blockOffset,
            count: block.count - self.blockOffset
        )
    }

    private func advance(by count: Int) {
        self.blockOffset += count
        self.position += Int64(count)
    }
}

extension ConnectorError {
    /// Whether the error was caused by a truncated compressed file, which is expected while the file is being written.
    var isTruncation: Bool { if case .truncated? = self.cause as? CompressionError { true } else { false } }
}
