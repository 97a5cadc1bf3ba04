package import Columns
package import ConnectorKit
internal import TableKit

/// The encoding of part files in a typed format, such as Parquet.
package struct TypedParts: PartEncoding {
    let fields: [Field]
    var schema: RecordSchema?
    private let format: any TableFormat
    private let options: FormatOptions

    /// The sink's name for error messages if the records are JSON lines from a FluentAI job, or nil if they are
    /// batches.
    private let recordSink: String?

    package var suffix: String { "." + self.format.extensions[0] }

    /// Creates an encoding for the records that ``append(_:to:)`` produces, or for those of `recordSink`.
    package init(
        format name: String,
        fields: [Field],
        options: [String: TableOption],
        recordSink: String? = nil
    ) throws(QueryError) {
        self.format = try FormatCatalog.format(named: name)
        self.fields = fields
        self.options = try FormatOptions(
            options,
            known: self.format.writeOptions,
            ignoring: self.format.readOptions,
            for: "writing \(name)"
        )
        self.recordSink = recordSink
        _ = try self.encoders(for: fields)
    }

    func encoders(for fields: [Field]) throws(QueryError) -> @Sendable () throws(QueryError) -> any TableEncoder {
        try self.format.encoders(for: fields, options: self.options)
    }

    /// Appends a length-prefixed batch as one record, followed by empty records so that the record count equals the row
    /// count.
    package static func append(_ batch: ColumnBatch, to block: OutputBlock) {
        let encoded = BatchCodec.encode(batch)
        let record = Buffer(byteCount: 8 + encoded.byteCount)
        defer { extendLifetime((encoded, record)) }
        record.cells(Int64.self)[0] = Int64(encoded.byteCount)
        unsafe (record.base + 8).copyMemory(from: encoded.base, byteCount: encoded.byteCount)
        unsafe block.append(
            values: UnsafeRawBufferPointer(start: record.base, count: record.byteCount),
            counts: [record.byteCount] + repeatElement(0, count: batch.count - 1),
            timestamp: .min
        )
    }

    package func makeWriter(to file: any SinkWriter) throws(ConnectorError) -> any SinkWriter {
        let encoder: any TableEncoder
        do { encoder = try self.encoders(for: self.fields)() } catch {
            throw ConnectorError(error)
        }
        return self.recordSink.map {
            TypedRecordWriter(self.fields, summary: $0, schema: self.schema, encoder: encoder, writer: file)
        }
            ?? BatchWriter(storages: self.fields.map(\.type.storage), encoder: encoder, file: file)
    }

    package func merge(_ paths: [String], of source: any FileSource, to file: any SinkWriter) throws(ConnectorError) {
        do throws(QueryError) {
            // Take the columns from the files, because an earlier run may have written different columns.
            let table = try self.format.open(paths, of: source, options: FormatOptions([:], known: [], for: "merging"))
            let request = ScanRequest(columns: Array(table.fields.indices))
            let reader = try table.makeReader(for: request)
            let encoder = try self.encoders(for: table.fields)()
            for split in try table.splits(for: request) {
                try reader.open(split)
                while case let count = try reader.advance(), count > 0 {
                    let columns = try request.columns.map { field throws(QueryError) in
                        try reader.column(field, rows: nil)
                    }
                    try encoder.encode(ColumnBatch(columns, count: count), to: file.pass)
                }
            }
            try encoder.finish(to: file.pass)
        } catch {
            throw ConnectorError(error)
        }
    }

    private final class BatchWriter: SinkWriter {
        private let storages: [Storage]
        private let encoder: any TableEncoder
        private let file: any SinkWriter

        init(storages: [Storage], encoder: any TableEncoder, file: any SinkWriter) {
            self.storages = storages
            self.encoder = encoder
            self.file = file
        }

        func write(_ records: UnsafeRawBufferPointer) throws(ConnectorError) {
            guard let base = records.baseAddress else { return }
            var rest = unsafe Bytes(base, count: records.count)
            while rest.count > 0 {
                guard rest.count >= 8, rest.word(at: 0) <= rest.count - 8 else {
                    throw ConnectorError(.internal, retry: .never, "cannot write a part file: a batch is truncated")
                }
                let end = 8 + Int(rest.word(at: 0))
                do throws(QueryError) {
                    try self.encoder.encode(BatchCodec.decode(rest[8..<end], as: self.storages), to: self.file.pass)
                } catch {
                    throw ConnectorError(error)
                }
                rest = rest[end..<rest.count]
            }
        }

        func finish() throws(ConnectorError) -> SinkPart {
            do { try self.encoder.finish(to: self.file.pass) } catch { throw ConnectorError(error) }
            return try self.file.finish()
        }

        func discard() { self.file.discard() }
    }
}

extension SinkWriter {
    /// Writes the output of an encoder.
    func pass(_ bytes: Bytes) throws(QueryError) {
        do {
            unsafe try self.write(UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
        } catch {
            throw QueryError("connector", error.message, cause: error.domain == .user ? .query : .permanent)
        }
    }
}
