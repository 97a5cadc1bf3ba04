package import Columns
package import ConnectorKit
internal import CoreTypes
package import SQLBinder
internal import StreamQuery
package import TableFormats
internal import TableKit

/// The entry point for reading and writing tables as streams.
package struct StreamFormats: Sendable {
    let formats: FormatCatalog
    package let connectors: any ConnectorResolver

    package init(formats: FormatCatalog, connectors: any ConnectorResolver) {
        self.formats = formats
        self.connectors = connectors
    }

    func options(of reference: TableReference) throws(QueryError) -> StreamOptions {
        let options = try StreamOptions(reference, among: self.connectors.listed)
        if options.messages.keyFormat != nil, ![.messages, .entries].contains(options.traits.resource) {
            self.formats.warn("the option key_format has no effect, because only messages and entries have keys")
        }
        if options.hasConflictingPolicies {
            self.formats.warn("the option ignore_errors has no effect, because on_error is 'fail'")
        }
        return options
    }

    /// Returns whether a table can be read only as a stream, because it is unbounded or consists of messages.
    package func isStreamOnly(_ reference: TableReference) throws(QueryError) -> Bool {
        let options = try self.options(of: reference)
        return options.traits.resource == .messages || options.isDebezium || options.isUnbounded
    }

    /// Returns whether a table can be written only by a streaming query.
    package func needsStreamToWrite(_ reference: TableReference) throws(QueryError) -> Bool {
        let options = try self.options(of: reference)
        guard !options.hasMessages else { return false }
        return options.isDebezium
            || (options.connector.supports(.streamSink) && !options.connector.supports(.batchSink)
                && options.traits.resource != .entries)
    }

    /// Returns the reference without its stream-only options, for use in a batch query.
    package func batchReference(_ reference: TableReference) throws(QueryError) -> TableReference {
        Self.batchReference(reference, try self.options(of: reference))
    }

    /// Returns whether a table consists of files and has no option that only streams use.
    package static func isPlainFiles(_ reference: TableReference) -> Bool {
        guard let options = try? StreamOptions(reference, among: []) else { return false }
        return options.traits.resource == .files && Self.batchReference(reference, options) == reference
    }

    private static func batchReference(_ reference: TableReference, _ options: StreamOptions) -> TableReference {
        var plain = reference
        (plain.format, plain.paths) = (options.format, options.paths)
        plain.options = options.rest.filter { $0.key != "roll_after" }
        if options.onError != .fail, !options.traits.hasTypedRows {
            plain.options["on_error"] = TableOption(.text("skip"))
        }
        return plain
    }

    /// Returns the columns and primary key that a table's connector provides, or nil if its declaration is final.
    ///
    /// Only the process that manages a job calls this method, and it sends the results to its workers.
    package func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? {
        guard let connector = self.formats.connector(of: reference).typed else {
            return isWritten ? nil : try self.topicSchema(of: reference)
        }
        let call = try self.options(of: reference).checkedCall(as: isWritten ? .streamSink : .batchSource)
        let declared = reference.fields.map { RowSchema(fields: $0, primaryKey: reference.primaryKey) }
        var schema = try connector.schema(of: call, declared: declared, isWritten: isWritten)
        schema.hasDefaults = connector.hasDefaults
        return schema
    }

    /// Removes the resources that a table's source has reserved in its system for an owner.
    package func release(_ reference: TableReference, owner: String) throws {
        guard let connector = self.formats.connector(of: reference).typed, try self.isStreamOnly(reference) else {
            return
        }
        let source = try connector.makeSource(try self.options(of: reference).checkedCall(as: .batchSource))
        try source?.capabilities.release?(owner)
    }

    /// Opens a table for streaming.
    ///
    /// `open` opens the same input as a batch table, and is called only if the table supports batch reads.
    package func table(
        _ reference: TableReference,
        opening open: (TableReference) throws(QueryError) -> any Table
    ) throws(QueryError) -> StreamInputTable {
        var options = try self.options(of: reference)
        guard options.connector.declarations.isEmpty || options.connector.declaration(as: .streamSource) != nil else {
            throw QueryError(
                "unsupported",
                "cannot read '\(reference.tableName ?? "")': its connector supports only writing"
            )
        }
        guard try self.isStreamOnly(reference) else {
            _ = try Self.metadata(of: reference, hasMessages: false)
            return try self.boundedTable(reference, &options, stored: try open(self.batchReference(reference)))
        }
        guard let fields = reference.fields else {
            let message = "cannot read '\(options.paths.first ?? "")': its columns are not declared"
            throw QueryError("missing-option", message, help: "list them in CREATE TABLE")
        }
        guard !options.traits.hasTypedRows else { return try self.changeTable(reference, options, fields: fields) }
        // The records so far are also a batch table if the connector can list them.
        let isListed = options.isOfOtherMessages && options.connector.supports(.batchSource) && !options.isDebezium
        let stored = isListed && reference.metadata.isEmpty ? try? open(self.batchReference(reference)) : nil
        let table = try self.recordTable(reference, &options, fields: fields, stored: stored)
        // Creating a decoder validates the options of the format.
        _ = try table.makeDecoder(fields: [])
        return table
    }

    private func recordTable(
        _ reference: TableReference,
        _ options: inout StreamOptions,
        fields: [Field],
        stored: (any Table)?
    ) throws(QueryError) -> StreamInputTable {
        let format = options.format ?? Self.format(ofPath: options.follows ? options.paths.first : nil)
        if FormatCatalog.isFollowedInBatches(format), options.follows, options.traits.resource == .files {
            return try self.followedTypedTable(reference, options, format: format, fields: fields)
        }
        guard !FormatCatalog.isTyped(format) || options.hasAddedFormat else {
            let message = "cannot read '\(options.paths.first ?? "")' as an unbounded \(format.capitalisedName) stream"
            throw QueryError(
                "unsupported",
                message,
                help: "\(format.capitalisedName) can be read only from files"
                    + (FormatCatalog.isFollowedInBatches(format) ? "" : " that are not followed")
            )
        }
        let formatOptions = try options.takeOptions(ofFormat: format)
        let hasHeader =
            formatOptions["header"]?.text.flatMap { StreamOptions.flags[$0.lowercased()] } ?? options.follows
        let settings = Self.sourceSettings(options, format: format, formatOptions, hasHeader: hasHeader)
        let source: any Source
        do { source = try self.connectors.makeSource(settings) } catch { throw QueryError(error) }
        var streaming = StreamProperties(name: reference.tableName ?? source.summary, isBounded: !options.isUnbounded)
        (streaming.primaryKey, streaming.watermark) = (reference.primaryKey, reference.watermark)
        let dialect: [String] = format == "csv" ? formatOptions.map { "\($0.key) \($0.value.text ?? "")" } : []
        streaming.format = ([format] + dialect.sorted()).joined(separator: " ")
        if !reference.primaryKey.isEmpty, options.isDebezium || options.traits.hasUpserts {
            streaming.changes = .upserts
        } else if options.isDebezium {
            streaming.changes = .retractions
        }
        var text = TextFormat(catalog: self.formats, given: formatOptions, hasHeader: hasHeader)
        text.isOfFiles = options.traits.resource == .files
        if reference.hasInferredFields, !options.isDebezium {
            let declared = reference.fieldTypes.map { $0.name.lowercased() }
            text.inferredNames = Set(fields.map(\.name).filter { !declared.contains($0.lowercased()) })
        }
        var layout = try self.layout(fields, format: format, text: text, options, summary: source.summary)
        layout.inferredNames = text.inferredNames
        let key = streaming.changes == .upserts ? reference.primaryKey : []
        let metadata = try Self.metadata(of: reference, hasMessages: options.hasMessages || options.isOfOtherMessages)
        try layout.assign(primaryKey: key, metadata: metadata, options.messages)
        // A primary key in a JSON value takes precedence, even if the table says that values omit it.
        if !key.isEmpty, format == "json" { layout.valueColumns = fields.indices.filter { metadata[$0] == nil } }
        let log = source.capabilities.log
        return StreamInputTable(
            source.summary,
            fields,
            streaming,
            settings,
            options,
            layout: layout,
            stored: stored,
            log: log
        )
    }

    private func followedTypedTable(
        _ reference: TableReference,
        _ options: StreamOptions,
        format: String,
        fields: [Field]
    ) throws(QueryError) -> StreamInputTable {
        guard options.onError == .fail || options.onError == .skip else {
            let message = "cannot follow '\(options.paths.first ?? "")': typed rows cannot be dead letters"
            throw QueryError("unsupported", message, help: "set on_error = 'skip'")
        }
        _ = try Self.metadata(of: reference, hasMessages: false)
        var options = options
        _ = try options.takeOptions(ofFormat: format)
        let added = options.followSettings.merging(["format": .string(format), "folders": .boolean(true)]) { $1 }
        let settings = options.call(as: .streamSource, adding: added)
        let summary: String
        do { summary = try self.connectors.makeSource(settings).summary } catch { throw QueryError(error) }
        var streaming = StreamProperties(name: reference.tableName ?? summary, isBounded: false)
        (streaming.primaryKey, streaming.watermark) = (reference.primaryKey, reference.watermark)
        streaming.format = format
        let codec = TextCodec(format: TextFormat(catalog: self.formats), name: format, summary: summary)
        let layout = MessageLayout(fields, values: codec)
        return StreamInputTable(summary, fields, streaming, settings, options, layout: layout, stored: nil)
    }

    /// Opens the changes of a table that has typed rows.
    private func changeTable(
        _ reference: TableReference,
        _ options: StreamOptions,
        fields: [Field]
    ) throws(QueryError) -> StreamInputTable {
        let settings = try options.checkedCall(as: .streamSource)
        let summary = ([options.connector.name] + options.paths).joined(separator: " ")
        var streaming = StreamProperties(name: reference.tableName ?? summary, isBounded: false)
        (streaming.primaryKey, streaming.watermark) = (reference.primaryKey, reference.watermark)
        streaming.guarantee = options.connector.typed?.guarantee(of: settings, isWritten: false)
        if options.traits.hasUpserts {
            // A followed table without a key only grows, whereas a log of changes also retracts rows.
            let keyless: StreamProperties.Changes = options.traits.isUnbounded ? .retractions : .appends
            streaming.changes = reference.primaryKey.isEmpty ? keyless : .upserts
        }
        _ = try Self.metadata(of: reference, hasMessages: false)
        let format = options.connector.typed?.nativeFormat(settings) ?? TextFormat(catalog: self.formats)
        var context = MessageContext(formatName: format.names.first ?? "", settings: settings, summary: summary)
        context.warn = self.formats.warn
        var layout = MessageLayout(fields, values: try format.makeCodec(context))
        if streaming.changes == .upserts { layout.primaryKey = reference.primaryKey }
        return StreamInputTable(summary, fields, streaming, settings, options, layout: layout, stored: nil)
    }

    private func boundedTable(
        _ reference: TableReference,
        _ options: inout StreamOptions,
        stored: any Table
    ) throws(QueryError) -> StreamInputTable {
        var streaming = StreamProperties(name: reference.tableName ?? stored.summary, isBounded: true)
        (streaming.primaryKey, streaming.watermark) = (reference.primaryKey, reference.watermark)
        let settings: ConnectorSettings
        if let files = FormatCatalog.filesCall(of: reference) {
            settings = files
        } else if options.traits.resource == .files {
            settings = ConnectorSettings(name: StandardConnector.input, arguments: [], options: [:])
        } else {
            let format = options.format ?? "json"
            if !options.traits.hasTypedRows { _ = try? options.takeOptions(ofFormat: format) }
            settings = options.call(as: .streamSource, adding: options.formatSetting(format))
        }
        let codec = TextCodec(
            format: TextFormat(catalog: self.formats),
            name: "",
            summary: stored.summary,
            stored: stored
        )
        let layout = MessageLayout(stored.fields, values: codec)
        return StreamInputTable(
            stored.summary,
            stored.fields,
            streaming,
            settings,
            options,
            layout: layout,
            stored: stored,
            checked: try self.timedFixture(reference, stored: stored)
        )
    }

    static func format(ofPath path: String?) -> String {
        (["csv", "tsv"] + FormatCatalog.typedFormats.map(\.name)).first {
            path?.lowercased().hasSuffix(".\($0)") == true
        } ?? "json"
    }

    private static func sourceSettings(
        _ options: StreamOptions,
        format: String,
        _ formatOptions: [String: TableOption],
        hasHeader: Bool
    ) -> ConnectorSettings {
        guard options.traits.resource == .files else {
            return options.call(
                as: options.hasMessages ? .batchSource : .streamSource,
                adding: options.isOfOtherMessages ? options.formatSetting(format) : [:]
            )
        }
        var added: [String: SettingValue] = ["format": .string(format == "json" ? "json" : "csv")]
        added["encoding"] = formatOptions["encoding"]?.text.map { .string($0) }
        added.merge(options.followSettings) { $1 }
        if options.follows { added["folders"] = .boolean(!options.isDebezium) }
        if format != "json" {
            let given = ["delim", "sep", "delimiter", "separator"].lazy.compactMap { formatOptions[$0]?.text }.first
            added["separator"] = .string(given == "\\t" ? "\t" : given ?? (format == "tsv" ? "\t" : ","))
            added["header"] = .boolean(hasHeader)
            added["quote"] = .boolean(formatOptions["quote"]?.text != "")
        }
        return options.call(as: .streamSource, adding: added)
    }
}

extension StreamOptions {
    /// Whether the records come from a connector that uses only the public API.
    fileprivate var isOfOtherMessages: Bool { self.traits.resource == .other && !self.traits.hasTypedRows }

    /// Returns the option `format` for a source that declares it.
    fileprivate func formatSetting(_ format: String) -> [String: SettingValue] {
        self.connector.declares("format", as: .streamSource) ? ["format": .string(format)] : [:]
    }
}
