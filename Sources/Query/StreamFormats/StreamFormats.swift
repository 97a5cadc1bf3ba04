package import Columns
package import ConnectorKit
package import SQLBinder
internal import StreamQuery
package import TableFormats

/// The entry point for reading and writing tables as streams.
package struct StreamFormats: Sendable {
    let formats: FormatCatalog
    let connectors: any ConnectorResolver

    package init(formats: FormatCatalog, connectors: any ConnectorResolver) {
        self.formats = formats
        self.connectors = connectors
    }

    /// Returns whether a table can be read only as a stream, because it is unbounded or is a changelog.
    package static func isStreamOnly(_ reference: TableReference) throws(QueryError) -> Bool {
        let options = try StreamOptions(reference)
        return options.connector == .kafka || options.follows || options.isDebezium
    }

    /// Returns whether a table can be written only by a streaming query.
    package static func needsStreamToWrite(_ reference: TableReference) throws(QueryError) -> Bool {
        let options = try StreamOptions(reference)
        return options.connector == .kafka || options.connector == .discard || options.isDebezium
    }

    /// Returns the reference without its stream-only options, for use in a batch query.
    package static func batchReference(_ reference: TableReference) throws(QueryError) -> TableReference {
        let options = try StreamOptions(reference)
        var plain = reference
        plain.format = options.format
        plain.options = options.rest.filter { $0.key != "roll_after" }
        if options.connector == .standardOutput { plain.connector = "stdout" }
        if options.connector == .map { (plain.connector, plain.paths) = ("distributed-map", options.paths) }
        if options.onError != .fail { plain.options["on_error"] = TableOption(.text("skip")) }
        return plain
    }

    /// Opens a table for streaming.
    ///
    /// `open` opens the same input as a batch table, and is called only if the table supports batch reads.
    package func table(
        _ reference: TableReference,
        opening open: (TableReference) throws(QueryError) -> any Table
    ) throws(QueryError) -> StreamInputTable {
        var options = try StreamOptions(reference)
        guard ![.standardOutput, .discard].contains(options.connector) else {
            throw QueryError(
                "unsupported",
                "cannot read '\(reference.tableName ?? "")': its connector supports only writing"
            )
        }
        guard try Self.isStreamOnly(reference) else {
            try Self.checkMetadata(of: reference, isKafka: false)
            return try self.boundedTable(reference, &options, stored: try open(Self.batchReference(reference)))
        }
        guard let fields = reference.fields else {
            let message = "cannot read '\(options.paths.first ?? "")' as a stream: its columns are not declared"
            throw QueryError("missing-option", message, help: "list them in CREATE TABLE")
        }
        try Self.checkMetadata(of: reference, isKafka: options.connector == .kafka)
        let format = options.format ?? Self.format(ofPath: options.follows ? options.paths.first : nil)
        guard format != "parquet" else {
            let message = "cannot read '\(options.paths.first ?? "")' as an unbounded Parquet stream"
            throw QueryError("unsupported", message, help: "Parquet can be read only from files that are not followed")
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
            isBounded: options.connector != .kafka && !options.follows
        )
        (streaming.primaryKey, streaming.watermark) = (reference.primaryKey, reference.watermark)
        if !reference.primaryKey.isEmpty, options.isDebezium || options.connector == .kafka {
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
        return StreamInputTable(source.summary, fields, streaming, settings, options, layout: layout, stored: nil)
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
        } else {
            let format = options.format ?? "json"
            _ = try? options.takeOptions(ofFormat: format)
            let name = options.connector == .files ? "stdin" : reference.connector ?? ""
            let call = options.call(name, without: [], adding: ["format": .string(format)])
            settings = ConnectorSettings(
                name: name,
                arguments: name == "stdin" ? [] : call.arguments,
                options: call.options
            )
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
        ["csv", "tsv", "parquet"].first { path?.lowercased().hasSuffix(".\($0)") == true } ?? "json"
    }

    private static func sourceSettings(
        _ options: StreamOptions,
        format: String,
        _ formatOptions: [String: TableOption],
        hasHeader: Bool
    ) -> ConnectorSettings {
        let sinkOnly = ["exactly_once", "headers", "overwrite", "durable", "directories", "partition_by", "roll_after"]
        guard options.connector != .kafka else { return options.call("kafka-topic", without: sinkOnly, adding: [:]) }
        var added: [String: SettingValue] = ["format": .string(format == "json" ? "json" : "csv")]
        added["encoding"] = formatOptions["encoding"]?.text.map { .string($0) }
        if options.follows { added["follow"] = .boolean(true) }
        if format != "json" {
            let given = ["delim", "sep", "delimiter", "separator"].lazy.compactMap { formatOptions[$0]?.text }.first
            added["separator"] = .string(given == "\\t" ? "\t" : given ?? (format == "tsv" ? "\t" : ","))
            added["header"] = .boolean(hasHeader)
            added["quote"] = .boolean(formatOptions["quote"]?.text != "")
        }
        return options.call("distributed-files", without: sinkOnly, adding: added)
    }

    private static func checkMetadata(of reference: TableReference, isKafka: Bool) throws(QueryError) {
        for (index, key) in reference.metadata.sorted(by: { $0.key < $1.key }) {
            guard let field = reference.fields?[index] else { continue }
            guard isKafka, let metadata = MessageMetadata(rawValue: key.lowercased()) else {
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
