internal import Columns
internal import Compression

/// The pages of one column chunk, whose bodies are read and decompressed only on request.
struct PageStream {
    /// The maximum size of a page, beyond which the file is rejected.
    static let pageByteLimit = 1 << 30

    /// The maximum size of a page header, which may contain long statistics.
    private static let headerByteLimit = 16 << 20

    /// The number of bytes to read ahead for a page header.
    ///
    /// One such read may also cover several small pages.
    var windowBytes = 4 << 10

    /// The number of bytes by which early versions of parquet-mr may under-report the size of a dictionary-encoded
    /// chunk.
    private static let sizeToleranceBytes = 100

    private let file: any ByteRangeFile
    private let codec: BlockCodec?
    private let end: Int
    private var offset: Int
    private var window: Buffer?
    private var windowRange = 0..<0

    init(_ chunk: ColumnChunk, in file: any ByteRangeFile, dataEnd: Int) throws(QueryError) {
        guard !chunk.isEncrypted else { throw .encrypted }
        guard !chunk.isInOtherFile else {
            throw .unsupported(
                "the column is stored in another file",
                help: "read the data files instead of `_metadata`"
            )
        }
        guard chunk.offset >= FooterBytes.magic.count, chunk.offset <= dataEnd else {
            throw .damaged("the column chunk starts outside the file")
        }
        self.file = file
        self.offset = chunk.offset
        self.end = Int(Self.range(of: chunk, dataEnd: dataEnd).upperBound)
        self.codec =
            switch chunk.codec {
            case 0: nil
            case 1: .snappy
            case 2: .gzip
            case 4: .brotli
            case 5: .lz4
            case 6: .zstd
            case 7: .lz4Raw
            default:
                throw .unsupported(
                    "\(chunk.codec == 3 ? "LZO compression" : "the compression codec \(chunk.codec)") is not supported",
                    help: "write the file with zstd, Snappy, gzip, Brotli or LZ4"
                )
            }
    }

    /// Returns the bytes that the pages of a chunk may occupy.
    static func range(of chunk: ColumnChunk, dataEnd: Int) -> Range<Int64> {
        let start = min(max(chunk.offset, 0), dataEnd)
        return Int64(start)..<Int64(min(start + chunk.compressedBytes + self.sizeToleranceBytes, dataEnd))
    }

    /// Reads the next page header and skips the page's body.
    mutating func next() throws(QueryError) -> PageHeader {
        guard self.offset < self.end else { throw .damaged("the column chunk has fewer values than the footer states") }
        var wanted = self.windowBytes
        while true {
            if let window = self.window, self.windowRange.contains(self.offset) {
                var reader = ThriftReader(
                    window.prefix(self.windowRange.count).dropping(self.offset - self.windowRange.lowerBound)
                )
                var header = PageHeader(&reader)
                guard let failure = reader.failure else {
                    header.bodyOffset = self.offset + reader.offset
                    self.offset = header.bodyOffset + header.compressedBytes
                    guard self.offset <= self.end else { throw .damaged("a page extends beyond its column chunk") }
                    return header
                }
                guard reader.isTruncated, self.windowRange.upperBound < self.end, wanted <= Self.headerByteLimit else {
                    throw .damaged("the page header at byte \(self.offset) is invalid because \(failure)")
                }
            }
            let count = min(wanted, self.end - self.offset)
            self.windowRange = 0..<0
            try self.file.read(at: self.offset, count: count, into: Buffer.reusing(&self.window, byteCount: count))
            self.windowRange = self.offset..<self.offset + count
            wanted *= 8
        }
    }

    /// Reads, verifies and decompresses a page into the start of a buffer, which is kept in `slot` for reuse.
    func body(
        of header: PageHeader,
        reusing slot: inout Buffer?,
        workspace: Workspace
    ) throws(QueryError) -> (page: Buffer, bytes: Bytes) {
        guard max(header.compressedBytes, header.uncompressedBytes) <= Self.pageByteLimit else {
            throw .unsupported("a page is larger than 1 GiB", help: "write the file with smaller pages")
        }
        let levelBytes = header.repetitionBytes + header.definitionBytes
        guard let codec = self.codec, header.isCompressed, header.uncompressedBytes > levelBytes else {
            let page = try self.stored(header, reusing: &slot)
            return (page, page.prefix(min(header.compressedBytes, self.codec == nil ? .max : header.uncompressedBytes)))
        }
        let source = try self.stored(header, reusing: &workspace.compressed).prefix(header.compressedBytes)
        // The stated size is not trusted: the buffer starts at a plausible size, and grows only if the data fills it.
        let ratio = codec == .lz4 || codec == .lz4Raw ? 256 : 32
        var capacity = min(header.uncompressedBytes, max(source.count * ratio, 2 << 20))
        while true {
            let page = Buffer.reusing(&slot, byteCount: capacity)
            page.cells(UInt8.self).copy(source.slice(at: 0, count: levelBytes))
            let output = unsafe UnsafeMutableRawBufferPointer(
                start: page.base + levelBytes,
                count: capacity - levelBytes
            )
            let count: Int
            do {
                count = unsafe try workspace.decompressor.decompress(
                    codec,
                    source.dropping(levelBytes).pointer,
                    into: output
                )
            } catch .tooLarge where capacity < header.uncompressedBytes && codec != .snappy {
                capacity = min(capacity * 4, header.uncompressedBytes)
                continue
            } catch .outOfMemory {
                throw QueryError("parquet-memory", "there is not enough memory to decompress a page", cause: .transient)
            } catch {
                throw .damaged("the page at byte \(header.bodyOffset) cannot be decompressed")
            }
            guard levelBytes + count == header.uncompressedBytes else {
                throw .damaged("the page at byte \(header.bodyOffset) is shorter than its header states")
            }
            return (page, page.prefix(header.uncompressedBytes))
        }
    }

    /// Reads a page without decompressing it, and verifies its checksum.
    private func stored(_ header: PageHeader, reusing slot: inout Buffer?) throws(QueryError) -> Buffer {
        let (start, count) = (header.bodyOffset, header.compressedBytes)
        let buffer = Buffer.reusing(&slot, byteCount: count)
        if let window = self.window, start >= self.windowRange.lowerBound, start + count <= self.windowRange.upperBound
        {
            buffer.cells(UInt8.self).copy(window.bytes.slice(at: start - self.windowRange.lowerBound, count: count))
        } else {
            try self.file.read(at: start, count: count, into: buffer)
        }
        if let checksum = header.checksum, unsafe checksum != CRC32.checksum(buffer.prefix(count).pointer) {
            throw .damaged("the page at byte \(start) does not match its checksum")
        }
        return buffer
    }
}
