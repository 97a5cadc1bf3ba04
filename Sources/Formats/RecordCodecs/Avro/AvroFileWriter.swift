package import Columns
internal import Compression
internal import WireFormat

/// The compression of the blocks of a container file, under its name in the header.
package enum AvroCodec: String, Sendable, CaseIterable {
    case null, deflate, snappy, zstandard, bzip2, xz

    var methods: (write: BlockCompressor.Method, read: BlockCodec)? {
        switch self {
        case .null: nil
        case .deflate: (.deflate(level: 3), .deflate)
        case .snappy: (.snappy, .snappy)
        case .zstandard: (.zstd(level: 3), .zstd)
        case .bzip2: (.bzip2, .bzip2)
        case .xz: (.xz, .xz)
        }
    }
}

/// A writer of one Avro container file.
package final class AvroFileWriter: TableEncoder {
    /// The uncompressed size at which a block is closed.
    private static let blockBytes = 128 << 10

    private let encoder: AvroEncoder
    private let codec: AvroCodec
    private let compressor: BlockCompressor?
    private let marker = Buffer(copying: (0..<AvroFileReader.markerBytes).map { _ in UInt8.random(in: 0...255) })
    private var block = TextWriter()
    private var recordCount = 0

    /// The bytes that have not been passed to the output yet.
    private var pending = TextWriter()

    /// Creates a writer, which adds `metadata` to the header.
    ///
    /// An entry `avro.schema` replaces the text of the schema, and must describe the same encoding.
    package init(
        _ schema: AvroSchema,
        fields: [Field],
        codec: AvroCodec,
        metadata: [String: String] = [:]
    ) throws(QueryError) {
        self.encoder = try AvroEncoder(schema, fields: fields)
        self.codec = codec
        self.compressor = codec.methods.map { BlockCompressor($0.write) }
        let entries = metadata.merging(["avro.schema": schema.document.text, "avro.codec": codec.rawValue]) {
            given,
            _ in given
        }
        for byte in AvroFileReader.magic { self.pending.append(byte: byte) }
        self.pending.append(zigzag: entries.count)
        for (key, value) in entries.sorted(by: <) {
            self.pending.append(counted: key.utf8)
            self.pending.append(counted: value.utf8)
        }
        self.pending.append(byte: 0)
        self.pending.append(self.marker.bytes)
    }

    package func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let records = try self.encoder.encode(batch)
        defer { extendLifetime(records) }
        for row in 0..<batch.count {
            self.block.append(records.texts.bytes(at: row))
            self.recordCount += 1
            if max(self.block.count, self.recordCount) >= Self.blockBytes { try self.finish(to: output) }
        }
    }

    /// Ends the current block, after which the file is complete.
    package func finish(to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        if self.recordCount > 0 {
            let data = try self.compressedBlock()
            self.pending.append(zigzag: self.recordCount)
            self.pending.append(zigzag: data.count)
            withExtendedLifetime(data) { self.pending.append(data.bytes) }
            self.pending.append(self.marker.bytes)
        }
        if self.pending.count > 0 { try output(self.pending.bytes) }
        (self.pending.count, self.block.count, self.recordCount) = (0, 0, 0)
    }

    private func compressedBlock() throws(QueryError) -> TextWriter {
        guard let compressor = self.compressor else { return self.block }
        var result = TextWriter()
        _ = result.reserve(compressor.bound(self.block.count))
        let space = unsafe UnsafeMutableRawBufferPointer(start: result.cells.base, count: result.cells.count)
        do { result.count = unsafe try compressor.compress(self.block.bytes.rawBuffer, into: space) } catch {
            throw QueryError("compression", "cannot compress an Avro block: \(error)", cause: .permanent)
        }
        if self.codec == .snappy {
            result.append(word: unsafe UInt64(CRC32.checksum(self.block.bytes.rawBuffer).byteSwapped), count: 4)
        }
        return result
    }
}
