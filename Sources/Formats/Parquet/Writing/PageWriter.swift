internal import Columns
internal import Compression

/// A page writer, shared by all columns of a file.
final class PageWriter {
    /// The identifier of the codec in the footer.
    let codec: Int

    /// The uncompressed contents of the next page.
    var body = ByteSink()
    private let compressor: BlockCompressor?
    private var compressed: Buffer?

    init(_ options: ParquetEncoder.Options) {
        let (codec, method): (Int, BlockCompressor.Method?) =
            switch options.compression {
            case .none: (0, nil)
            case .snappy: (1, .snappy)
            case .gzip: (2, .gzip(level: options.compressionLevel ?? 6))
            case .zstd: (6, .zstd(level: options.compressionLevel ?? 1))
            }
        self.codec = codec
        self.compressor = method.map(BlockCompressor.init)
    }

    /// Compresses and clears ``body``, and returns the page with its header, together with its uncompressed size.
    func finish(
        _ kind: PageHeader.Kind,
        entryCount: Int,
        encoding: Encoding
    ) throws(QueryError) -> (page: Buffer, uncompressedBytes: Int) {
        defer { self.body.count = 0 }
        let bytes = try self.compress(self.body.bytes)
        guard max(bytes.count, self.body.count) <= PageStream.pageByteLimit else {
            throw QueryError(
                "unrepresentable-value",
                "a value does not fit in a page of 1 GiB",
                help: "split the value into smaller values"
            )
        }
        var header = ThriftWriter()
        header.structure { header in
            header.int32(1, kind.rawValue)
            header.int32(2, self.body.count)
            header.int32(3, bytes.count)
            unsafe header.int32(4, Int(Int32(bitPattern: CRC32.checksum(bytes.pointer))))
            header.structure(kind == .data ? 5 : 7) { details in
                details.int32(1, entryCount)
                details.int32(2, encoding.rawValue)
                guard kind == .data else { return }
                details.int32(3, Encoding.rle.rawValue)
                details.int32(4, Encoding.rle.rawValue)
            }
        }
        let page = Buffer(byteCount: header.output.count + bytes.count)
        withExtendedLifetime(header) { page.cells(UInt8.self).copy(header.output.bytes) }
        page.cells(UInt8.self).dropping(header.output.count).copy(bytes)
        return (page, header.output.count + self.body.count)
    }

    private func compress(_ bytes: Bytes) throws(QueryError) -> Bytes {
        guard let compressor = self.compressor else { return bytes }
        let buffer = Buffer.reusing(&self.compressed, byteCount: compressor.bound(bytes.count))
        let output = unsafe UnsafeMutableRawBufferPointer(start: buffer.base, count: buffer.byteCount)
        do {
            return unsafe buffer.prefix(try compressor.compress(bytes.pointer, into: output))
        } catch {
            throw QueryError("compression", "a page cannot be compressed: \(error)", cause: .transient)
        }
    }
}
