package import Columns
internal import Compression

/// A reader of one Avro container file, or of the blocks in a range of it.
///
/// Isolation: one thread.
package final class AvroFileReader {
    /// A function that fills a buffer with the bytes at an offset of the file.
    package typealias Read = (Int, Buffer) throws(QueryError) -> Void

    package static let magic: [UInt8] = [0x4F, 0x62, 0x6A, 1]
    static let markerBytes = 16

    /// The maximum size of a block, before and after decompression, beyond which the file is refused.
    private static let blockBytesLimit = 512 << 20
    private static let headerBytesLimit = 4 * AvroSchema.bytesLimit

    /// The size at which a batch is closed even if it has fewer than the maximum number of rows.
    private static let batchBytes = 4 << 20
    private static let truncated = QueryError.malformed("the file is truncated")

    /// The entries of the header, such as `avro.schema`.
    package private(set) var metadata: [String: [UInt8]] = [:]

    /// The offset of the next block.
    package private(set) var offset = 0

    private let byteCount: Int
    private let read: Read
    private var codec = AvroCodec.null
    private var marker = (UInt64(0), UInt64(0))
    private var headerBytes = 0
    private var end = Int.max
    private var window = (start: 0, buffer: Buffer(byteCount: 0))
    private var windowBytes = 16 << 10
    private let decompressor = BlockDecompressor()
    private var scratch = Buffer(byteCount: 0)
    private var block: (offset: Int, buffer: Buffer, cursor: BinaryCursor, remaining: Int)?
    private var batch: (decoder: AvroDecoder, scanned: [Column], count: Int)?

    /// The first row and the offset of each block in the current batch.
    private var starts: [(row: Int, offset: Int)] = []

    /// Opens a file and reads its header.
    package init(byteCount: Int, read: @escaping Read) throws(QueryError) {
        (self.byteCount, self.read) = (byteCount, read)
        guard try self.bytes(at: 0, count: 4).array == Self.magic else {
            throw .malformed("it is not an Avro container file")
        }
        while try !self.readHeader(self.bytes(at: 0, count: self.windowBytes)) {
            guard self.windowBytes < min(byteCount, Self.headerBytesLimit) else {
                throw .malformed("the header is truncated or damaged")
            }
            self.windowBytes *= 2
        }
        let name = self.metadata["avro.codec"].map { String(decoding: $0, as: UTF8.self) } ?? "null"
        guard let codec = AvroCodec(rawValue: name) else {
            let help = "the codecs are " + AvroCodec.allCases.map(\.rawValue).joined(separator: ", ")
            throw QueryError("unsupported", "the codec '\(name.prefix(40))' is not supported", help: help)
        }
        (self.codec, self.windowBytes) = (codec, 256 << 10)
    }

    private func readHeader(_ bytes: Bytes) -> Bool {
        var cursor = BinaryCursor(bytes)
        cursor.skip(Self.magic.count)
        self.metadata = [:]
        while case var count = cursor.blockCount(), count > 0 {
            while count > 0, cursor.isValid {
                let key = cursor.counted().string
                self.metadata[key] = cursor.counted().array
                count -= 1
            }
        }
        self.marker = (cursor.word(8), cursor.word(8))
        (self.headerBytes, self.offset) = (cursor.offset, cursor.offset)
        return cursor.isValid
    }

    /// The text of the writer's schema.
    package var schemaText: [UInt8] { self.metadata["avro.schema"] ?? [] }

    package func schema() throws(QueryError) -> AvroSchema {
        do { return try AvroSchema(parsing: self.schemaText) } catch {
            throw error.prefixed(with: "its schema is invalid")
        }
    }

    /// Estimates the number of records from the first block.
    package func estimatedRecordCount() throws(QueryError) -> Double {
        var cursor = BinaryCursor(try self.bytes(at: self.headerBytes, count: 20))
        let (count, size) = (Double(max(cursor.count(), 1)), Double(max(cursor.count(), 0)))
        return (count * Double(self.byteCount - self.headerBytes) / (size + Double(cursor.offset + Self.markerBytes)))
            .rounded()
    }

    /// Returns bytes of the file, which are fewer at its end, and which ``window`` owns.
    private func bytes(at offset: Int, count: Int) throws(QueryError) -> Bytes {
        let count = min(count, self.byteCount - offset)
        if offset < self.window.start || offset + count > self.window.start + self.window.buffer.byteCount {
            // Columns may still refer to the previous buffer.
            let buffer = Buffer(byteCount: min(max(count + 20, self.windowBytes), self.byteCount - offset))
            try self.read(offset, buffer)
            self.window = (offset, buffer)
        }
        return self.window.buffer.bytes[offset - self.window.start..<offset - self.window.start + count]
    }

    /// Restricts the reader to the blocks that follow a sync marker whose first byte is in a range.
    package func select(_ range: Range<Int>) throws(QueryError) {
        (self.block, self.end, self.offset) = (nil, range.upperBound, self.byteCount)
        var start = max(range.lowerBound, self.headerBytes - Self.markerBytes)
        while start < range.upperBound, start <= self.byteCount - Self.markerBytes {
            let (bytes, marker) = (try self.bytes(at: start, count: 4 << 10), self.marker)
            let places = 0...bytes.count - Self.markerBytes
            if let found = places.first(where: { bytes.word(at: $0) == marker.0 && bytes.word(at: $0 + 8) == marker.1 })
            {
                self.offset = start + found + Self.markerBytes
                return
            }
            start += places.count
        }
    }

    /// Scans the next batch and returns its row count, or 0 at the end.
    package func advance(with decoder: AvroDecoder) throws(QueryError) -> Int {
        var (scan, owners, size) = (decoder.makeScan(), [Buffer](), 0)
        self.starts = []
        while scan.count < ColumnBatch.rowLimit, size < Self.batchBytes {
            let offset = self.block?.offset ?? self.offset
            do throws(QueryError) {
                if self.block == nil { try self.readBlock() }
                guard var block = self.block.take() else { break }
                let (count, start) = (min(block.remaining, ColumnBatch.rowLimit - scan.count), block.cursor.offset)
                if count > 0 { self.starts.append((scan.count, offset)) }
                scan.append(count, from: &block.cursor)
                if count > 0, owners.last !== block.buffer { owners.append(block.buffer) }
                size += block.cursor.offset - start
                block.remaining -= count
                if block.remaining > 0 { self.block = block } else { try block.cursor.finish() }
                try block.cursor.check()
            } catch {
                throw error.code == "invalid-record"
                    ? error.prefixed(with: "the block at byte \(offset) is invalid") : error
            }
        }
        self.batch = (decoder, scan.finish(owners: owners), scan.count)
        return scan.count
    }

    /// Converts the given rows, or all rows, of one column of the current batch.
    package func column(_ position: Int, rows: Selection? = nil) throws(QueryError) -> Column {
        guard let batch = self.batch else { preconditionFailure("a column can be read only after advance") }
        return try batch.decoder.column(position, of: batch.scanned, count: batch.count, rows: rows)
    }

    /// Returns the offset of the block that contains a row of the current batch.
    package func blockOffset(ofRow row: Int) -> Int? { self.starts.last { $0.row <= row }?.offset }

    private func readBlock() throws(QueryError) {
        guard self.offset < self.byteCount, self.offset - Self.markerBytes < self.end else { return }
        var head = BinaryCursor(try self.bytes(at: self.offset, count: 20))
        let (count, size, start) = (head.count(), head.count(), self.offset + head.offset)
        guard head.isValid, size <= self.byteCount - start - Self.markerBytes else { throw Self.truncated }
        guard count >= 0, size >= 0 else { throw .malformed("its size is negative") }
        guard size <= Self.blockBytesLimit else { throw Self.tooLarge }
        let stored = try self.bytes(at: start, count: size + Self.markerBytes)
        guard (stored.word(at: size), stored.word(at: size + 8)) == self.marker else {
            throw .malformed("it does not end with the sync marker")
        }
        let plain = try self.decompress(stored[0..<size])
        let data = plain?.bytes ?? stored[0..<size]
        guard count <= max(data.count, AvroLayout.emptyValueLimit) else {
            throw .malformed("it has more records than bytes")
        }
        self.block = (self.offset, plain ?? self.window.buffer, BinaryCursor(data), count)
        self.offset = start + stored.count
    }

    private static let tooLarge = QueryError.malformed("it is larger than \(AvroFileReader.blockBytesLimit >> 20) MiB")

    private func decompress(_ stored: Bytes) throws(QueryError) -> Buffer? {
        guard let method = self.codec.methods?.read, stored.count > 0 else { return nil }
        let data = stored[0..<max(stored.count - (self.codec == .snappy ? 4 : 0), 0)]
        // The file does not store the uncompressed size, so the buffer grows until the block fits.
        var capacity = min(max(4 * data.count, 256 << 10), Self.blockBytesLimit)
        while true {
            if capacity > self.scratch.byteCount { self.scratch = Buffer(byteCount: capacity) }
            let space = unsafe UnsafeMutableRawBufferPointer(start: self.scratch.base, count: self.scratch.byteCount)
            let plain: Buffer
            do {
                plain = Buffer(byteCount: unsafe try self.decompressor.decompress(method, data.rawBuffer, into: space))
            } catch {
                guard case .tooLarge = error else { throw .malformed("it cannot be decompressed with \(self.codec)") }
                guard self.scratch.byteCount < Self.blockBytesLimit else { throw Self.tooLarge }
                capacity = min(4 * self.scratch.byteCount, Self.blockBytesLimit)
                continue
            }
            unsafe plain.base.copyMemory(from: self.scratch.base, byteCount: plain.byteCount)
            guard self.codec == .snappy else { return plain }
            let expected = UInt32(truncatingIfNeeded: stored.word(at: data.count)).byteSwapped
            guard unsafe CRC32.checksum(plain.bytes.rawBuffer) == expected else {
                throw .malformed("it does not match its checksum")
            }
            return plain
        }
    }
}
