package import Columns
package import ConnectorKit
package import SQLBinder
package import StreamQuery
internal import TableFormats
package import TableKit

/// A table that a streaming query reads.
package final class StreamInputTable: StreamTable {
    package let summary: String
    package let fields: [Field]
    package let streaming: StreamProperties
    /// The name and options of the connector that provides the records.
    package let sourceSettings: ConnectorSettings
    package let connector: SQLConnector
    package let onError: MalformedPolicy
    /// The time in milliseconds after which an idle split no longer holds back the watermark, or nil for the default.
    package let idleAfter: Int64?
    /// Whether event time follows the clock while all splits are idle.
    package let advancesWhenIdle: Bool
    /// The same input as a table for batch queries, or nil if only a stream can read it.
    package let stored: (any Table)?
    let layout: RecordLayout

    /// The maximum size of one record in bytes.
    static let recordBytesLimit = 16 << 20

    init(
        _ summary: String,
        _ fields: [Field],
        _ streaming: StreamProperties,
        _ settings: ConnectorSettings,
        _ options: StreamOptions,
        layout: RecordLayout,
        stored: (any Table)?
    ) {
        self.summary = summary
        self.fields = fields
        self.streaming = streaming
        self.sourceSettings = settings
        self.connector = options.connector
        self.onError = options.onError
        self.idleAfter = options.idleAfter
        self.advancesWhenIdle = options.advancesWhenIdle
        self.layout = layout
        self.stored = stored
    }

    package var isStandardInput: Bool { self.sourceSettings.name == StandardConnector.input }
    package var isOfFiles: Bool { self.connector.traits.resource == .files && !self.isStandardInput }

    /// The framing that splits the source's blocks of bytes into records.
    package var framing: Framing { .lines(lengthLimit: Self.recordBytesLimit) }

    /// Whether one reader must read all files in order, because later records change earlier ones.
    package var isOrdered: Bool { self.streaming.changes != .appends }

    /// Returns the names of those of the given fields that can be read only from a record's value.
    package func expectedNames(of fields: [Int]) -> [String] {
        let keys = self.layout.keys == nil ? [] : self.streaming.primaryKey
        return fields.filter { self.layout.places[$0] != nil && !keys.contains($0) }.map { self.fields[$0].name }
    }

    /// Returns the placeholders that the given fields may contain, or nil if the table's format has none.
    package func unchangedValues(in fields: [Int]) -> UnchangedValues? {
        self.layout.envelope == nil ? nil : UnchangedValues(fields.map { self.fields[$0] }, of: self.streaming.name)
    }

    /// Creates the decoder of one subtask, or throws if the table's format cannot be read as a stream.
    package func makeDecoder(fields: [Int]) throws(QueryError) -> ChangeDecoder {
        ChangeDecoder(self.batchInput == nil ? try RecordDecoding(self, fields: fields) : nil, of: self, fields: fields)
    }

    /// Creates the source that supplies blocks to a decoder for the same fields.
    package func makeSource(
        _ call: ConnectorSettings,
        fields: [Int],
        connectors: any ConnectorResolver
    ) throws(ConnectorError) -> any Source {
        guard let table = self.batchInput else {
            let schema = RowSchema(fields: self.fields, primaryKey: self.streaming.primaryKey)
            if let source = try self.connector.typed?.makeSource(call, reading: fields, of: schema) { return source }
            return try connectors.makeSource(call)
        }
        let source: TableBatchSource
        do { source = try TableBatchSource(table, fields: fields) } catch { throw ConnectorError(error) }
        guard !self.isOfFiles else { return source }
        let empty = BatchCodec.encode(
            ColumnBatch(fields.map { Column(self.fields[$0].type.storage, count: 0) }, count: 0)
        )
        return OnePassSource(source, emptyBlock: withExtendedLifetime(empty) { empty.bytes.array })
    }

    /// The batch table to read from if the files cannot be decoded line by line, or nil otherwise.
    ///
    /// It is used only if malformed records are errors, because its readers cannot report the records that they skip.
    private var batchInput: (any Table)? {
        if self.connector.traits.hasTypedRows { return self.stored }
        guard let stored = self.stored, self.isOfFiles, self.onError == .fail else {
            return nil
        }
        return TextRecordDecoder(stored, fields: [], checksAllFields: false) == nil ? stored : nil
    }

    package var statistics: TableStatistics { self.stored?.statistics ?? TableStatistics(rowCount: 1_000_000) }

    package func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.batchTable().splits(for: request)
    }

    package func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        try self.batchTable().makeReader(for: request)
    }

    private func batchTable() throws(QueryError) -> any Table {
        if let stored = self.stored { return stored }
        let reason = self.streaming.isBounded ? "it contains updates and deletions" : "it is unbounded"
        let message = "a batch query cannot read '\(self.streaming.name)': \(reason)"
        throw QueryError("unsupported", message, help: "run the query with --mode stream")
    }
}

/// A Kafka message property that can be exposed as a `METADATA` column.
enum MessageMetadata: String, CaseIterable, Sendable {
    case timestamp
    case offset
    case key

    /// The column types that are allowed for this property.
    var types: [SQLType] {
        switch self {
        case .timestamp: [.timestamptz, .timestamp]
        case .offset: [.bigint]
        case .key: [.text, .bytea]
        }
    }
}

/// A mapping from a table's fields to the parts of a message from which they are read.
struct RecordLayout: Sendable {
    /// A table with the fields that are stored in the value of a message.
    let values: any Table
    /// The index of each field in ``values``, or nil for a metadata field.
    let places: [Int?]
    var metadata: [Int: MessageMetadata] = [:]
    /// A table with the fields of the primary key, if the records are upserts.
    var keys: (any Table)?
    /// A table with the Debezium envelope's fields, if the records use that format.
    var envelope: (any Table)?
    var hasRawKey = false
    /// The declared unit of Debezium time values in nanoseconds, if any.
    var timeUnit: Int64?
    /// Whether each CSV message starts with a header line.
    var hasHeader = false

    init(values: any Table) {
        self.values = values
        self.places = Array(values.fields.indices)
    }

    init(
        _ reference: TableReference,
        fields: [Field],
        options: StreamOptions,
        makeTable: (_ fields: [Field], _ isOfValues: Bool) throws(QueryError) -> any Table
    ) throws(QueryError) {
        let stored = fields.indices.filter { reference.metadata[$0] == nil }
        self.values = try makeTable(stored.map { fields[$0] }, true)
        self.places = fields.indices.map { stored.firstIndex(of: $0) }
        self.metadata = reference.metadata.compactMapValues { MessageMetadata(rawValue: $0.lowercased()) }
        (self.hasRawKey, self.timeUnit) = (options.hasRawKey, options.timeUnit)
        if options.isDebezium { self.envelope = try makeTable(DebeziumEnvelopes.fields, false) }
        guard !reference.primaryKey.isEmpty, options.isDebezium || options.traits.hasUpserts else { return }
        guard !reference.primaryKey.contains(where: { reference.metadata[$0] != nil }) else {
            throw QueryError("unsupported", "a metadata column cannot be part of a primary key")
        }
        try options.checkRawKey(columnCount: reference.primaryKey.count)
        self.keys = try makeTable(reference.primaryKey.map { fields[$0] }, false)
    }
}

extension StreamOptions {
    func checkRawKey(columnCount: Int) throws(QueryError) {
        guard self.hasRawKey, columnCount > 1 else { return }
        let message = "key_format = 'raw' requires a primary key of one column"
        throw QueryError("option-value", message, help: "use key_format = 'json'")
    }
}

extension StreamInputTable: InferredTable {
    package var inference: InferenceNotes { (self.stored as? any InferredTable)?.inference ?? InferenceNotes() }
}
