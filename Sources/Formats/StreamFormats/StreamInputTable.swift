package import Columns
package import ConnectorKit
internal import Expressions
package import SQLBinder
package import StreamQuery
internal import Synchronization
package import TableFormats
package import TableKit

/// A table that a streaming query reads.
package final class StreamInputTable: StreamTable, VersionedTable {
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
    /// How far an event time may be ahead of the clock in milliseconds, or nil for the default.
    package let futureLimit: Int64?
    /// The same input as a table for batch queries, or nil if only a stream can read it.
    package let stored: (any Table)?
    /// The table that batch queries read instead, if it has to reject the same records as a stream.
    private let checked: (any Table)?
    let layout: MessageLayout
    /// The ranges of a topic that batch queries read, or nil for any other table.
    private let listing: LogTable.Listing?

    /// The time zone of the statement, because records are decoded on other threads.
    private let time: TimeContext = .current

    private let hasSkippedTombstone = Atomic(false)

    /// The source of a table that has no connector.
    package let ownSource: (any Source)?

    /// The maximum size of one record in bytes.
    static let recordBytesLimit = 16 << 20

    init(
        _ summary: String,
        _ fields: [Field],
        _ streaming: StreamProperties,
        _ settings: ConnectorSettings,
        _ options: StreamOptions,
        layout: MessageLayout,
        stored: (any Table)?,
        checked: (any Table)? = nil,
        log: (any LogSource)? = nil
    ) {
        self.summary = summary
        self.fields = fields
        self.streaming = streaming
        self.sourceSettings = settings
        self.connector = options.connector
        self.onError = options.onError
        self.idleAfter = options.idleAfter
        self.futureLimit = options.futureLimit
        self.advancesWhenIdle = options.advancesWhenIdle
        self.layout = layout
        (self.stored, self.checked) = (stored, checked)
        self.listing = log.map { LogTable.Listing(layout.waiting($0)) }
        self.ownSource = nil
    }

    /// Creates the table of a materialized view, whose source only announces its checkpoints.
    package init(view streaming: StreamProperties, _ fields: [Field], source: any Source, _ formats: StreamFormats) {
        (self.summary, self.fields, self.streaming, self.ownSource) = (streaming.name, fields, streaming, source)
        self.sourceSettings = ConnectorSettings(name: "view", arguments: [], options: [:])
        self.connector = SQLConnector("view", among: [])
        (self.onError, self.idleAfter, self.futureLimit, self.advancesWhenIdle) = (.fail, nil, nil, false)
        let codec = TextCodec(format: TextFormat(catalog: formats.formats), name: "", summary: streaming.name)
        (self.layout, self.stored, self.checked, self.listing) = (MessageLayout([], values: codec), nil, nil, nil)
    }

    /// Creates a table with the rows of a database table, which a source other than its connector supplies.
    package init(capturing base: StreamInputTable, source: any Source) {
        var streaming = base.streaming
        (streaming.isView, streaming.changes) = (true, .retractions)
        (self.summary, self.fields, self.streaming, self.ownSource) = (base.summary, base.fields, streaming, source)
        (self.sourceSettings, self.connector, self.onError) = (base.sourceSettings, base.connector, base.onError)
        (self.idleAfter, self.futureLimit, self.advancesWhenIdle) = (nil, nil, false)
        (self.layout, self.stored, self.checked, self.listing) = (base.layout, nil, nil, nil)
    }

    package var isStandardInput: Bool { self.sourceSettings.name == StandardConnector.input }
    package var isOfFiles: Bool { self.connector.traits.resource == .files && !self.isStandardInput }

    /// The framing that splits the source's blocks of bytes into records.
    package var framing: Framing { .lines(lengthLimit: Self.recordBytesLimit) }

    /// Whether one reader must read all files in order, because later records change earlier ones.
    package var isOrdered: Bool { self.streaming.changes != .appends }

    /// Converts the milliseconds of an instant to an event time, which is a local time if its type has no zone.
    package func eventTime(ofInstant milliseconds: Int64) -> Int64 {
        let type: SQLType? = self.streaming.watermark.map { $0.expression?.type ?? self.fields[$0.field].type }
        return type == .timestamp ? self.time.local(milliseconds &* 1_000) / 1_000 : milliseconds
    }

    /// Returns the names of those of the given fields that can be read only from a record's value.
    package func expectedNames(of fields: [Int]) -> [String] {
        fields.filter { self.layout.valueColumns.contains($0) && !self.layout.keyColumns.contains($0) }
            .map { self.fields[$0].name }
    }

    /// Returns the placeholders that the given fields may contain, or nil if the table's format has none.
    package func unchangedValues(in fields: [Int]) -> UnchangedValues? {
        let marker = self.layout.values.unchangedMarker
        guard self.layout.envelope != nil || marker != nil else { return nil }
        return UnchangedValues(fields.map { self.fields[$0] }, of: self.streaming.name, marker: marker)
    }

    /// Creates the decoder of one subtask, or throws if the table's format cannot be read as a stream.
    package func makeDecoder(fields: [Int]) throws(QueryError) -> ChangeDecoder {
        let hasBatches = self.batchInput != nil || self.followsBatches
        return ChangeDecoder(hasBatches ? nil : try RecordDecoding(self, fields: fields), of: self, fields: fields)
    }

    /// Creates the source that supplies blocks to a decoder for the same fields.
    package func makeSource(
        _ call: ConnectorSettings,
        fields: [Int],
        connectors: any ConnectorResolver
    ) throws(ConnectorError) -> any Source {
        if let ownSource { return ownSource }
        if self.followsBatches {
            let columns = FollowedColumns(
                self.fields,
                read: fields,
                readsFolders: call.boolean("folders") == true,
                unitesByName: call.boolean("union-by-name") == true
            )
            return try connectors.makeSource(
                call.setting(FileDecoding.columnsOption, to: .list([.string(columns.text)]))
            )
        }
        guard let table = self.batchInput else {
            let schema = RowSchema(fields: self.fields, primaryKey: self.streaming.primaryKey)
            if let source = try self.connector.typed?.makeSource(call, reading: fields, of: schema) { return source }
            let source = try connectors.makeSource(call)
            return source.capabilities.log.map { self.layout.waiting($0) } ?? source
        }
        let source: TableBatchSource
        do { source = try TableBatchSource(table, fields: fields) } catch { throw ConnectorError(error) }
        guard !self.isOfFiles else { return source }
        let empty = BatchCodec.encode(
            ColumnBatch(fields.map { Column(self.fields[$0].type.storage, count: 0) }, count: 0)
        )
        return OnePassSource(
            source,
            emptyBlock: withExtendedLifetime(empty) { empty.bytes.array },
            positions: .rows,
            isStable: self.connector.typed?.snapshotOptions.isEmpty == false,
            hasNamedSplits: self.connector.typed?.hasNamedSplits(call) == true
        )
    }

    /// Whether the table follows typed files, so that each of its messages is a batch.
    private var followsBatches: Bool { self.isOfFiles && FormatCatalog.isFollowedInBatches(self.streaming.format) }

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

    /// The present contents of a topic as a table for batch queries, or nil for any other table.
    package var snapshot: (any Table)? { self.listing.map { LogTable(self, $0) } }
    package var versions: (any Table)? { self.listing.flatMap { VersionTable(LogTable(self, $0), of: self) } }

    /// Opens the table whose changes these are, or returns nil if the connector has no such table.
    package func openCurrentRows() throws(QueryError) -> (any Table)? {
        guard !self.streaming.isBounded, self.streaming.changes != .appends else { return nil }
        let schema = RowSchema(fields: self.fields, primaryKey: self.streaming.primaryKey)
        return try self.connector.typed?.open(self.sourceSettings, as: schema).table
    }

    package var skipsErrors: Bool { self.onError != .fail }
    package var statistics: TableStatistics { self.stored?.statistics ?? TableStatistics(rowCount: 1_000_000) }

    package func splits(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try self.batchTable().splits(for: request)
    }

    package func partitions(for request: ScanRequest) throws(QueryError) -> [TableSplit] {
        try (self.checked ?? self.stored)?.partitions(for: request) ?? []
    }

    package func makeReader(for request: ScanRequest) throws(QueryError) -> any TableReader {
        try self.batchTable().makeReader(for: request)
    }

    private func batchTable() throws(QueryError) -> any Table {
        if let stored = self.checked ?? self.stored ?? self.snapshot { return stored }
        let reason = self.streaming.isBounded ? "it contains updates and deletions" : "it is unbounded"
        let message = "a batch query cannot read '\(self.streaming.name)': \(reason)"
        throw QueryError("unsupported", message, help: "run the query with --mode stream, or as a materialized view")
    }
}

extension StreamInputTable: InferredTable {
    package var inference: InferenceNotes { (self.stored as? any InferredTable)?.inference ?? InferenceNotes() }
}

extension StreamInputTable: RejectingTable {
    package func makeRejectionReader() throws(QueryError) -> (any RejectionReader)? {
        try (self.batchTable() as? any RejectingTable)?.makeRejectionReader()
    }
}

extension StreamInputTable {
    /// Warns once for all decoders if messages that have produced no row include a tombstone.
    func reportTombstones(in block: MessageBlock, _ range: Range<Int>, _ decoded: DecodedMessages) {
        guard !self.hasSkippedTombstone.load(ordering: .relaxed),
            !decoded.tombstones.isEmpty || range.contains(where: { unsafe block[$0].value == nil }),
            !self.hasSkippedTombstone.exchange(true, ordering: .relaxed)
        else { return }
        self.layout.warn(
            "the query skips the tombstones (messages without a value) of '\(self.summary)', so results may keep "
                + "deleted keys; to apply deletions, give the table a PRIMARY KEY"
        )
    }
}
