internal import Columns
internal import Compression
internal import ConnectorKit
internal import Parquet
internal import TableKit

/// The form in which rows reach the writer of data files, and in which checkpoints store them.
///
/// A frame is a batch in the encoding of ``BatchCodec``, after three little-endian 64-bit words: the batch's length, the
/// ID of its schema, and the CRC-32 of the table's UUID. The schema can therefore change while a frame is waiting.
enum RowFrame {
    static let headerBytes = 24

    static func checksum(of metadata: TableMetadata) -> Int {
        withExtendedLifetime(Buffer(copying: Array(metadata.uuid.lowercased().utf8))) {
            unsafe Int(CRC32.checksum($0.bytes.raw))
        }
    }
}

/// An encoder of rows as frames, which loads the table's schema when the first rows arrive.
final class FrameEncoder: TableEncoder, RowEncoder {
    /// The amount of text above which a batch is divided, because a record must fit in a message between processes.
    private static let textBytesLimit = 512 << 10

    private let target: SinkTarget
    private var converter: RowConverter?

    init(_ target: SinkTarget) { self.target = target }

    private func frames(
        of batch: ColumnBatch,
        _ body: (Bytes, _ rowCount: Int) throws(QueryError) -> Void
    ) throws(QueryError) {
        let (rows, metadata) = try explaining(self.target.action) { () throws(QueryError) in
            let converter =
                if let known = self.converter { known } else {
                    try RowConverter(self.target.fields, to: self.target.table().metadata)
                }
            self.converter = converter
            return (try converter.convert(batch), converter.metadata)
        }
        var start = 0
        while start < rows.count {
            var part = rows[start..<min(rows.count, start + ColumnBatch.rowLimit)]
            while part.count > 1, part.columns.reduce(0, { $0 + $1.outOfLineByteCount }) > Self.textBytesLimit {
                part = part[0..<part.count / 2]
            }
            let encoded = BatchCodec.encode(part)
            let frame = Buffer(byteCount: RowFrame.headerBytes + encoded.byteCount)
            defer { extendLifetime((encoded, frame)) }
            let header = frame.cells(Int.self)
            (header[0], header[1], header[2]) = (encoded.byteCount, metadata.schema.id, RowFrame.checksum(of: metadata))
            unsafe (frame.base + RowFrame.headerBytes).copyMemory(from: encoded.base, byteCount: encoded.byteCount)
            try body(frame.bytes, part.count)
            start += part.count
        }
    }

    func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try self.frames(of: batch) { frame, _ throws(QueryError) in try output(frame) }
    }

    func finish(to output: (Bytes) throws(QueryError) -> Void) {}

    func encode(_ changes: ChangeBatch, to block: OutputBlock) throws(QueryError) {
        func append(_ frame: Bytes, rowCount: Int) {
            // The empty records make the sink's count of records equal to the number of rows.
            unsafe block.append(
                values: frame.raw,
                counts: [frame.count] + repeatElement(0, count: rowCount - 1),
                timestamp: .min
            )
        }
        guard let weights = changes.weights?.int64s else { return try self.frames(of: changes.rows, append) }
        guard (0..<changes.count).allSatisfy({ weights[$0] > 0 }) else {
            throw .unsupported("deleting rows from an Iceberg table")
        }
        let copies = (0..<changes.count).flatMap { repeatElement($0, count: Int(weights[$0])) }
        try self.frames(of: changes.rows.gathered(Selection(copies)), append)
    }
}

/// A writer that turns frames into data files and manifests, which no reader sees until they are committed.
///
/// Isolation: one thread at a time.
final class FrameWriter {
    /// The columns of a schema's frames, and their conversion if files of that schema no longer fit the table.
    private typealias Layout = (storages: [Storage], change: SchemaChange?)

    private let table: LoadedTable
    private let fields: [Field]
    private let checksum: Int
    private var pending = TextWriter()
    private var writers: [Int: DataWriter] = [:]
    private var layouts: [Int: Layout] = [:]
    private var staged: StagedFiles

    /// A checksum of the frames that does not depend on their order, or nil if the caller needs none.
    private(set) var digest: UInt64?

    init(_ table: LoadedTable, fields: [Field], attempt: CommitAttempt = CommitAttempt(), hasDigest: Bool = false) {
        (self.table, self.checksum, self.digest) = (table, RowFrame.checksum(of: table.metadata), hasDigest ? 0 : nil)
        self.fields = fields
        self.staged = StagedFiles(tableUUID: table.metadata.uuid, schema: table.metadata.schema, attempt: attempt)
    }

    /// Consumes bytes, which need not end with a frame.
    func write(_ bytes: Bytes) throws(QueryError) {
        let earlier = self.pending.count
        if earlier > 0 { self.pending.append(bytes) }
        var rest = earlier > 0 ? self.pending.bytes : bytes
        while rest.count >= RowFrame.headerBytes, rest.word(at: 0) <= rest.count - RowFrame.headerBytes {
            let end = RowFrame.headerBytes + Int(rest.word(at: 0))
            try self.write(frame: rest[0..<end])
            rest = rest[end..<rest.count]
        }
        guard !self.pending.isTooLong else { throw Self.truncated }
        guard earlier == 0 || rest.count < self.pending.count else { return }
        var remainder = TextWriter()
        remainder.append(rest)
        self.pending = remainder
    }

    private static let truncated = QueryError("damaged-rows", "the buffered rows are damaged", cause: .permanent)

    private func write(frame: Bytes) throws(QueryError) {
        guard frame.word(at: 16) == self.checksum else { throw .tableReplaced }
        var id = Int(truncatingIfNeeded: frame.word(at: 8))
        let (storages, change) = try self.layout(of: id)
        var rows = try BatchCodec.decode(frame[RowFrame.headerBytes..<frame.count], as: storages)
        if let change {
            (rows, id) = (try change.convert(rows, to: self.table.metadata), self.table.metadata.schema.id)
        }
        let writer =
            if let known = self.writers[id] { known } else {
                try DataWriter(self.table, schemaID: id, attempt: self.staged.attempt)
            }
        self.writers[id] = writer
        self.digest = self.digest.map {
            unsafe $0 &+ RowHashes.mix(UInt64(frame.count) << 32, UInt64(CRC32.checksum(frame.raw)))
        }
        try writer.write(rows)
    }

    private func layout(of schemaID: Int) throws(QueryError) -> Layout {
        if let known = self.layouts[schemaID] { return known }
        let (old, new) = (try self.table.metadata.schema(schemaID), self.table.metadata.schema)
        let change = old.id == new.id ? nil : SchemaChange(from: old, to: new, writing: self.fields)
        let layout: Layout = (old.columns.map(\.type.storage), change?.conflict == nil ? nil : change)
        self.layouts[schemaID] = layout
        return layout
    }

    func finish() throws(QueryError) -> StagedFiles {
        guard self.pending.count == 0 else { throw Self.truncated }
        for writer in self.writers.values {
            self.staged.manifests += try writer.finish()
            self.staged.byteCount += writer.byteCount
        }
        self.writers = [:]
        return self.staged
    }

    /// Aborts the uploads of a writer that has not finished.
    func discard() { for writer in exchange(&self.writers, with: [:]).values { writer.discard() } }
}

extension UnsafeRawBufferPointer {
    var view: Bytes { unsafe self.baseAddress.map { unsafe Bytes($0, count: self.count) } ?? Bytes("") }
}

extension OutputBlock {
    /// Calls `body` with the frames in the records from `first` on.
    func withFrames(from first: Int = 0, _ body: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        try unsafe self.withBytes(from: first) { bytes in
            Result { () throws(QueryError) in unsafe try body(bytes.view) }
        }.get()
    }
}
