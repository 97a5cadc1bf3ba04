package import Columns
package import ConnectorKit
internal import CoreTypes
package import SQLBinder
package import StreamQuery
internal import TableFormats
package import TableKit

/// The output of a streaming query: a sink, and the encoding of its records.
package struct StreamDestination: Sendable {
    /// The kinds of changes that a destination accepts.
    package enum Acceptance: Hashable, Sendable {
        case appends
        /// Upserts and deletions, keyed by the columns at these positions.
        case upserts([Int])
        /// A changelog of old and new rows, with the positions of the declared key columns, if any.
        case changes([Int]?)
        /// Any result, whether append-only or updating.
        case anything
    }

    /// The format in which changes are written.
    enum Encoding: Sendable {
        /// One record for each change.
        ///
        /// Without an envelope, a deletion is a tombstone if there is a key, and is otherwise marked in a column `op`.
        case records
        case mapEntries
        case nothing
        /// Batches of rows for the part files of a typed format.
        case parts(TypedParts)
        /// The records of the sink's own encoder, for a result that only appends and for one that updates.
        case native(appending: any RowStreamSink, updating: any RowStreamSink)
    }

    /// The name and options of the sink's connector.
    package let sinkSettings: ConnectorSettings
    package let connector: SQLConnector
    package let accepts: Acceptance
    /// The content type for the sink's writers.
    package let content: SinkContent
    let encoding: Encoding
    let fields: [Field]
    let primaryKey: [Int]
    let hasFoundKey: Bool
    let layout: MessageLayout
    let partitioning: Partitioning?

    /// Whether each change is a separate record, and the table has declined exactly-once delivery.
    package var writesRecordsAtLeastOnce: Bool {
        if case .records = self.encoding { self.sinkSettings.boolean("exactly-once") == false } else { false }
    }

    /// How often each row is written, if the user's code determines that.
    package var guarantee: String? { self.connector.typed?.guarantee(of: self.sinkSettings, isWritten: true) }

    /// Creates the sink for one run.
    ///
    /// `open` creates a sink of bytes from ``sinkSettings``.
    package func makeSink(
        isUpdated: Bool,
        _ open: (ConnectorSettings) throws(ConnectorError) -> any StreamSink
    ) throws(ConnectorError) -> any StreamSink {
        if let connector = self.connector.typed {
            let replacesRows: Bool = isUpdated || !self.hasFoundKey
            let schema = RowSchema(fields: self.fields, primaryKey: self.primaryKey, replacesRows: replacesRows)
            do { return try connector.makeStreamSink(self.sinkSettings, writing: schema) } catch {
                throw ConnectorError(error)
            }
        }
        let sink = try open(self.sinkSettings)
        guard case .parts(let parts) = self.encoding else { return sink }
        guard let encoded = sink.capabilities.variants.encoded else {
            throw self.sinkSettings.error("it cannot write files")
        }
        return encoded(parts)
    }

    /// Returns the integer or text column that has the name of a field from which a source computes its event time.
    package func sourceTimeColumn(from sources: [StreamInputTable]) -> Int? {
        let names = sources.compactMap { table in table.streaming.watermark.map { table.fields[$0.field].name } }
        return self.layout.fields.firstIndex { ($0.type.isInteger || $0.type == .text) && names.contains($0.name) }
    }

    /// Creates the encoder of one subtask, for a sink that takes records in the given form.
    ///
    /// `timeColumn` is the column that holds the event time, if the query has one.
    package func makeEncoder(
        mode: SinkMode,
        form: OutputForm,
        timeColumn: Int? = nil
    ) throws(QueryError) -> ChangeEncoder {
        try ChangeEncoder(self, mode: mode, form: form, timeColumn: timeColumn)
    }
}

extension StreamFormats {
    /// Returns the destination for rows with the given fields, without opening or modifying it.
    package func destination(
        _ reference: TableReference,
        fields: [Field],
        primaryKey: [Int]
    ) throws(QueryError) -> StreamDestination {
        var reference = reference
        if reference.paths == ["-"] || reference.paths == ["/dev/stdout"] {
            (reference.connector, reference.paths) = (StandardConnector.output, [])
        }
        if self.formats.connector(of: reference).traits.resource == .nothing { reference.paths = [] }
        var options = try self.options(of: reference)
        try Self.checkWritable(reference, options, primaryKey: primaryKey)
        let format = options.format ?? "json"
        let isTyped = FormatCatalog.isTyped(format) && !options.hasMessages
        let formatOptions = options.traits.hasTypedRows ? [:] : try options.takeOptions(ofFormat: format)
        var text = TextFormat(catalog: self.formats, given: isTyped ? [:] : formatOptions)
        text.isOfFiles = options.traits.resource == .files
        reference.primaryKey = primaryKey
        var layout = try self.layout(writing: fields, to: reference, as: isTyped ? "json" : format, text, options)
        var encoding = StreamDestination.Encoding.records
        var accepts: StreamDestination.Acceptance =
            options.traits.hasUpserts && !primaryKey.isEmpty ? .upserts(primaryKey) : .appends
        let partitioning = try self.partitioning(options, fields: fields)
        let stored = partitioning?.stored ?? layout.valueColumns
        layout.valueColumns = stored
        var added = partitioning.map { ["sql:folders": SettingValue.list($0.folderKeys.map { .string($0) })] } ?? [:]
        switch options.traits.resource {
        case .files where isTyped:
            try self.formats.checkColumns(stored.map { fields[$0] }, appendedTo: reference, format: format)
            encoding = .parts(try TypedParts(format: format, fields: stored.map { fields[$0] }, options: formatOptions))
        case .files: added["compression"] = formatOptions["compression"]?.value.setting(by: nil)
        case .entries: encoding = .mapEntries
        case .console: accepts = .anything
        case .nothing: (accepts, encoding) = (.anything, .nothing)
        case .messages, .other: break
        }
        if case .records = encoding, options.isDebezium { accepts = .changes(primaryKey.isEmpty ? nil : primaryKey) }
        let taken =
            options.traits.resource == .files
            ? ["partition_by"] + TableReference.updateOptions.filter { $0 != "append" } : []
        let settings = options.call(as: .streamSink, without: taken, adding: added)
        let schema = RowSchema(fields: fields, primaryKey: primaryKey, replacesRows: !reference.hasFoundKey)
        encoding = try self.checkSink(settings, options, schema) ?? encoding
        return StreamDestination(
            sinkSettings: settings,
            connector: options.connector,
            accepts: accepts,
            content: isTyped || options.traits.hasTypedRows || !(layout.values is TextCodec)
                ? .bytes : format == "json" ? .json : .csv,
            encoding: encoding,
            fields: fields,
            primaryKey: primaryKey,
            hasFoundKey: reference.hasFoundKey,
            layout: layout,
            partitioning: partitioning
        )
    }

    private func layout(
        writing fields: [Field],
        to reference: TableReference,
        as format: String,
        _ text: TextFormat,
        _ options: StreamOptions
    ) throws(QueryError) -> MessageLayout {
        var options = options
        // Existing topics of Debezium's JSON have JSON keys, and another key would move a row to another partition.
        let keepsJSON = options.isDebezium && format == "json" && options.messages.keyFields.isEmpty
        if options.messages.keyFormat == "raw", keepsJSON || options.traits.resource == .entries {
            options.messages.keyFormat = nil
        }
        let summary = options.paths.first ?? options.connector.name
        var layout = try self.layout(fields, format: format, text: text, options, summary: summary)
        let metadata = try Self.metadata(of: reference, hasMessages: options.hasMessages)
        try layout.assign(primaryKey: reference.primaryKey, metadata: metadata, options.messages)
        layout.spacedColumns = try Self.spacedColumns(of: fields, options)
        try layout.checkWritable()
        return layout
    }

    /// Validates the options by creating the sink, which opens nothing, and returns the sink's own encoding, if any.
    private func checkSink(
        _ call: ConnectorSettings,
        _ options: StreamOptions,
        _ schema: RowSchema
    ) throws(QueryError) -> StreamDestination.Encoding? {
        if let connector = options.connector.typed {
            let sink: any RowStreamSink = try connector.makeStreamSink(call, writing: schema)
            guard !schema.replacesRows else { return .native(appending: sink, updating: sink) }
            let keyed = RowSchema(fields: schema.fields, primaryKey: schema.primaryKey)
            return .native(appending: sink, updating: try connector.makeStreamSink(call, writing: keyed))
        }
        do { _ = try self.connectors.makeStreamSink(call) } catch { throw QueryError(error) }
        return nil
    }

    private func partitioning(_ options: StreamOptions, fields: [Field]) throws(QueryError) -> Partitioning? {
        guard options.traits.resource == .files, let option = options.rest["partition_by"] else { return nil }
        guard !options.isDebezium, options.rest["directories"] == nil else {
            let other = options.isDebezium ? "the format 'debezium-json'" : "the option directories"
            throw QueryError("unsupported", "partitioned output cannot have \(other)", help: "remove one of them")
        }
        return try self.formats.partitioning(by: option, fields: fields, format: options.format ?? "json")
    }

    private static func spacedColumns(of fields: [Field], _ options: StreamOptions) throws(QueryError) -> [Int] {
        guard options.writesSQLTimestamps else { return [] }
        if let field = fields.first(where: { $0.type == .timestamptz }) {
            throw QueryError(
                "unsupported",
                "cannot write the TIMESTAMPTZ column '\(field.name)' with '\(StreamOptions.timestampStandard)' = 'SQL'",
                help: "use 'ISO-8601', or declare the column as TIMESTAMP"
            )
        }
        return fields.indices.filter { fields[$0].type == .timestamp }
    }

    private static func checkWritable(
        _ reference: TableReference,
        _ options: StreamOptions,
        primaryKey: [Int]
    ) throws(QueryError) {
        if let format = options.format, FormatCatalog.isTyped(format), options.traits.resource != .files,
            !options.hasAddedFormat
        {
            let help = "use format = 'json' or 'csv'"
            throw QueryError("unsupported", "a stream can write \(format.capitalisedName) only to files", help: help)
        }
        if options.traits.resource == .files,
            let name = TableReference.updateOptions.first(where: { $0 != "append" && reference.isEnabled($0) })
        {
            let help = "remove it, or set append to add to the existing files"
            throw QueryError("unsupported", "the option \(name) applies only to batch queries", help: help)
        }
        guard !reference.isEnabled("append") || !reference.isEnabled("overwrite") else {
            throw QueryError(
                "option-value",
                "the options append and overwrite cannot be combined",
                help: "remove overwrite"
            )
        }
        guard reference.metadata.isEmpty || options.hasMessages else {
            let help = "declare a second table without the metadata columns, and write to that table"
            throw QueryError("unsupported", "cannot write a table that has metadata columns", help: help)
        }
        if options.traits.resource == .entries, primaryKey.isEmpty || options.paths.count != 1 {
            let help = "declare a PRIMARY KEY, and set the option 'name'"
            throw QueryError(
                "missing-option",
                "a table with connector = 'map' needs a primary key and the name of the map",
                help: help
            )
        }
        let path = options.paths.first?.lowercased() ?? ""
        guard options.traits.resource == .files,
            (["json", "jsonl", "csv", "tsv"] + FormatCatalog.typedFormats.map(\.name)).contains(where: {
                path.hasSuffix(".\($0)")
            })
        else { return }
        let message =
            "a stream cannot write the single file '\(options.paths[0])', because it adds a file at each checkpoint"
        throw QueryError("unsupported", message, help: "set the path to a directory, and set the option 'format'")
    }
}
