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
    let connectors: any ConnectorResolver

    package init(formats: FormatCatalog, connectors: any ConnectorResolver) {
        self.formats = formats
        self.connectors = connectors
    }

    func options(of reference: TableReference) throws(QueryError) -> StreamOptions {
        try StreamOptions(reference, among: self.connectors.listed)
    }

    /// Returns whether a table can be read only as a stream, because it is unbounded or consists of messages.
    package func isStreamOnly(_ reference: TableReference) throws(QueryError) -> Bool {
        let options = try self.options(of: reference)
        return options.traits.resource == .messages || options.isDebezium || options.isUnbounded
    }

    /// Returns whether a table can be written only by a streaming query.
    package func needsStreamToWrite(_ reference: TableReference) throws(QueryError) -> Bool {
        let options = try self.options(of: reference)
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
        guard let connector = self.formats.connector(of: reference).typed else { return nil }
        let call = try self.options(of: reference).checkedCall(as: isWritten ? .streamSink : .batchSource)
        let declared = reference.fields.map { RowSchema(fields: $0, primaryKey: reference.primaryKey) }
        var schema = try connector.schema(of: call, declared: declared, isWritten: isWritten)
        schema.hasDefaults = true
        return schema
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
            try Self.checkMetadata(of: reference, hasMessages: false)
            return try self.boundedTable(reference, &options, stored: try open(self.batchReference(reference)))
        }
        guard let fields = reference.fields else {
            let message = "cannot read '\(options.paths.first ?? "")' as a stream: its columns are not declared"
            throw QueryError("missing-option", message, help: "list them in CREATE TABLE")
        }
        try Self.checkMetadata(
            of: reference,
            hasMessages: options.traits.resource == .messages || options.isOfOtherMessages
        )
        guard !options.traits.hasTypedRows else { return try self.changeTable(reference, options, fields: fields) }
        // The records so far are also a batch table if the connector can list them.
        let isListed = options.isOfOtherMessages && options.connector.supports(.batchSource) && !options.isDebezium
        let stored = isListed && reference.metadata.isEmpty ? try? open(self.batchReference(reference)) : nil
        return try self.recordTable(reference, &options, fields: fields, stored: stored)
    }

    private func recordTable(
        _ reference: TableReference,
        _ options: inout StreamOptions,
        fields: [Field],
        stored: (any Table)?
    ) throws(QueryError) -> StreamInputTable {
        let isBounded = !options.isUnbounded
        let format = options.format ?? Self.format(ofPath: options.follows ? options.paths.first : nil)
        guard !FormatCatalog.isTyped(format) else {
            let message = "cannot read '\(options.paths.first ?? "")' as an unbounded \(format.capitalisedName) stream"
            throw QueryError(
                "unsupported",
                message,
                help: "\(format.capitalisedName) can be read only from files that are not followed"
            )
        }
        let formatOptions = try options.takeOptions(ofFormat: format)
        let hasHeader =
            formatOptions["header"]?.text.flatMap { StreamOptions.flags[$0.lowercased()] } ?? options.follows
        let settings = Self.sourceSettings(options, format: format, formatOptions, hasHeader: hasHeader)
        let source: any Source
        do {
            source = try self.connectors.makeSource(settings)
        } catch {
            throw QueryError(error)
        }
        var streaming = StreamProperties(
            name: reference.tableName ?? source.summary,
            isBounded: isBounded
        )
        (streaming.primaryKey, streaming.watermark) = (reference.primaryKey, reference.watermark)
        if !reference.primaryKey.isEmpty, options.isDebezium || options.traits.hasUpserts {
            streaming.changes = .upserts
        } else if options.isDebezium {
            streaming.changes = .retractions
        }
        var layout = try RecordLayout(reference, fields: fields, options: options) {
            fields,
            isOfValues throws(QueryError) in
            try self.formats.recordTable(
                format: isOfValues ? format : "json",
                fields: fields,
                options: isOfValues ? formatOptions : formatOptions.filter { $0.key.contains("format") },
                summary: source.summary
            )
        }
        layout.hasHeader = hasHeader && format != "json"
        return StreamInputTable(source.summary, fields, streaming, settings, options, layout: layout, stored: stored)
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
        if options.traits.hasUpserts { streaming.changes = reference.primaryKey.isEmpty ? .retractions : .upserts }
        let values = try self.formats.recordTable(format: "json", fields: fields, options: [:], summary: summary)
        return StreamInputTable(
            summary,
            fields,
            streaming,
            settings,
            options,
            layout: RecordLayout(values: values),
            stored: nil
        )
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
        let layout = RecordLayout(values: stored)
        return StreamInputTable(
            stored.summary,
            stored.fields,
            streaming,
            settings,
            options,
            layout: layout,
            stored: stored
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
                as: .streamSource,
                adding: options.isOfOtherMessages ? options.formatSetting(format) : [:]
            )
        }
        var added: [String: SettingValue] = ["format": .string(format == "json" ? "json" : "csv")]
        added["encoding"] = formatOptions["encoding"]?.text.map { .string($0) }
        if options.follows { added["follow"] = .boolean(true) }
        if format != "json" {
            let given = ["delim", "sep", "delimiter", "separator"].lazy.compactMap { formatOptions[$0]?.text }.first
            added["separator"] = .string(given == "\\t" ? "\t" : given ?? (format == "tsv" ? "\t" : ","))
            added["header"] = .boolean(hasHeader)
            added["quote"] = .boolean(formatOptions["quote"]?.text != "")
        }
        return options.call(as: .streamSource, adding: added)
    }

    private static func checkMetadata(of reference: TableReference, hasMessages: Bool) throws(QueryError) {
        for (index, key) in reference.metadata.sorted(by: { $0.key < $1.key }) {
            guard let field = reference.fields?[index] else { continue }
            guard hasMessages, let metadata = MessageMetadata(rawValue: key.lowercased()) else {
                let known = MessageMetadata.allCases.map { "'\($0.rawValue)'" }.joined(separator: ", ")
                let message =
                    "the column '\(field.name)' refers to the metadata '\(key)', which the table does not have"
                throw QueryError("unknown-metadata", message, help: "only Kafka tables have metadata: \(known)")
            }
            guard metadata.types.contains(field.type) else {
                let message = "the column '\(field.name)' cannot hold the metadata '\(key)'"
                throw QueryError("type-mismatch", message, help: "declare it as \(metadata.types[0])")
            }
        }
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
