internal import Columns
internal import Compression

/// A compression codec that is applied to a whole text file.
enum FileCompression: String, Sendable {
    case gzip
    case zstd

    var suffix: String { self == .gzip ? ".gz" : ".zst" }
}

/// An encoder that compresses another encoder's output as consecutive gzip members or zstd frames.
final class CompressingEncoder: TableEncoder {
    /// The amount of uncompressed text in each gzip member or zstd frame.
    private static let frameBytes = 1 << 20

    private let encoder: any TableEncoder
    private let compressor: BlockCompressor
    private var pending: [UInt8] = []

    init(_ encoder: any TableEncoder, compression: FileCompression) {
        self.encoder = encoder
        self.compressor = BlockCompressor(compression == .gzip ? .gzip(level: 4) : .zstd(level: 3))
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.encoder.encode(batch) { bytes throws(QueryError) in try self.append(bytes, to: output) }
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.encoder.finish { bytes throws(QueryError) in try self.append(bytes, to: output) }
        try self.flush(to: output)
    }

    private func append(_ bytes: Bytes, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        for start in stride(from: 0, to: bytes.count, by: Self.frameBytes) {
            if self.pending.count >= Self.frameBytes { try self.flush(to: output) }
            let count = min(Self.frameBytes, bytes.count - start)
            unsafe self.pending.append(contentsOf: UnsafeRawBufferPointer(start: bytes.base + start, count: count))
        }
    }

    private func flush(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let (text, frame) = (
            Buffer(copying: self.pending), Buffer(byteCount: self.compressor.bound(self.pending.count))
        )
        defer { withExtendedLifetime((text, frame)) {} }
        self.pending.removeAll(keepingCapacity: true)
        let count: Int
        do {
            count = unsafe try self.compressor.compress(
                UnsafeRawBufferPointer(start: text.base, count: text.byteCount),
                into: UnsafeMutableRawBufferPointer(start: frame.base, count: frame.byteCount)
            )
        } catch {
            throw QueryError("compression", "cannot compress the output: \(error)", cause: .permanent)
        }
        try output(frame.bytes[0..<count])
    }
}
