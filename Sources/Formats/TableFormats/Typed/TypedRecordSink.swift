internal import Columns
internal import ConnectorKit
internal import TableKit

/// A sink that converts the JSON lines of a FluentAI batch job to typed rows, and encodes them for another sink.
struct TypedRecordSink: ForwardingSink {
    private(set) var base: any Sink
    private let fields: [Field]
    private var schema: RecordSchema?
    private let makeEncoder: @Sendable (any Sink) throws(QueryError) -> any TableEncoder

    init(_ sink: any RowSink, fields: [Field]) {
        self.base = sink
        self.fields = fields
        self.makeEncoder = { _ throws(QueryError) in try sink.makeEncoder() }
    }

    /// Creates a sink that writes each part as one file, or as one file for each folder.
    init(_ files: any FileSink, parts: TypedParts, partitionedBy names: [String]?) throws(QueryError) {
        let partitioning = try names.map { names throws(QueryError) in
            try Partitioning(by: names, fields: parts.fields, encoders: parts.encoders)
        }
        self.base =
            partitioning.map { files.partitioned(suffix: parts.suffix, columns: $0.encodedColumns) }
            ?? files.namingParts(suffix: parts.suffix)
        self.fields = parts.fields
        self.schema = parts.schema
        self.makeEncoder = { sink throws(QueryError) in
            guard let partitioning else { return try parts.encoders(for: parts.fields)() }
            return partitioning.makeEncoder(ofRecordsFor: sink)
        }
    }

    func joined(by ticket: String) throws(ConnectorError) -> (any Sink)? {
        guard let sink = try self.base.joined(by: ticket) else { return nil }
        var joined = self
        joined.base = sink
        return joined
    }

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        let encoder: any TableEncoder
        do { encoder = try self.makeEncoder(self.base) } catch { throw ConnectorError(error) }
        let writer = try self.base.makeWriter(partition: partition, attempt: attempt, contentType: .bytes)
        return TypedRecordWriter(
            self.fields,
            summary: self.summary,
            schema: self.schema,
            encoder: encoder,
            writer: writer
        )
    }
}

/// A writer that passes JSON lines through ``RecordRows`` and an encoder.
final class TypedRecordWriter: SinkWriter {
    /// The number of bytes to buffer before lines are converted, because a stream may write one line at a time.
    private static let batchBytes = 32 << 10

    private let rows: RecordRows
    private let encoder: any TableEncoder
    private let writer: any SinkWriter
    private var waiting: [UInt8] = []

    init(_ fields: [Field], summary: String, schema: RecordSchema?, encoder: any TableEncoder, writer: any SinkWriter) {
        self.rows = RecordRows(fields, summary: summary, schema: schema)
        self.encoder = encoder
        self.writer = writer
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(ConnectorError) {
        unsafe self.waiting.append(contentsOf: bytes)
        if self.waiting.count >= Self.batchBytes { try self.encodeWaiting() }
    }

    private func encodeWaiting() throws(ConnectorError) {
        defer { self.waiting.removeAll(keepingCapacity: true) }
        do throws(QueryError) {
            try self.rows.convert(self.waiting) { batch throws(QueryError) in
                try self.encoder.encode(batch, to: self.writer.pass)
            }
        } catch {
            throw ConnectorError(error)
        }
    }

    func finish() throws(ConnectorError) -> SinkPart {
        try self.encodeWaiting()
        do { try self.encoder.finish(to: self.writer.pass) } catch { throw ConnectorError(error) }
        return try self.writer.finish()
    }

    func discard() { self.writer.discard() }
}
