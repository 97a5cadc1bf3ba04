internal import Columns
internal import ConnectorKit
internal import FluentSyntax
internal import QueryExecution
internal import SQLBinder
internal import SQLSyntax
internal import TableFormats
internal import TableKit
internal import TestFiles

/// The substitutes for the tables of a SQL file in a test, which refers to them by their SQL names.
struct TestTables: Sendable {
    /// The options that apply whatever the connector and the format are.
    private static let generalOptions: Set = [
        "on_error", "dead_letter_path", "ignore_errors", "idle_after", "advance_when_idle", "future_limit",
        "scan.watermark.idle-timeout", "columns", "types",
    ]

    /// The beginnings of the options with which a table finds its topic.
    private static let connectionOptions = ["connector", "topic", "pattern", "brokers", "group", "properties", "from"]
    private static let textFormats = ["json", "csv", "tsv", "raw", "debezium-json"]

    let connectors: TestConnectors
    let expected: Set<String>

    /// Returns the statements, followed by one for each view that the test expects, which writes the view's changes.
    func extended(_ source: SourceFile) -> SourceFile {
        var names: [String: String] = [:]
        for statement in (try? SQLParser.statements(source.bytes)) ?? [] {
            guard case .createView(let creation, _, _) = statement.asPlainView.kind else { continue }
            let parts = [creation.name.schema, creation.name.text].compactMap(\.self)
            names[self.name(of: parts.joined(separator: "."))] = parts.map(\.asQuotedName).joined(separator: ".")
        }
        var text = ""
        for (name, view) in names.sorted(by: { $0.key < $1.key }) {
            self.connectors.records.noteSink(name)
            guard self.expected.contains(name) else { continue }
            self.connectors.records.setMeaning(of: name, to: .changes)
            text +=
                "\n;COPY (SELECT * FROM \(view)) TO \(name.asQuotedText) (CONNECTOR 'kafka', FORMAT 'debezium-json')"
        }
        return SourceFile(name: source.name, bytes: source.bytes + text.utf8)
    }

    /// Returns the name that the test uses for a table or a view, which may have another case and omit the schema.
    private func name(of declared: String) -> String {
        let whole = declared.lowercased()
        let used = (self.expected.sorted() + self.connectors.inputs.names).map { ($0, $0.lowercased()) }
        return (used.first { $1 == whole } ?? used.first { whole.hasSuffix("." + $1) })?.0 ?? whole
    }

    func substitute(for table: DeclaredTable) throws(QueryError) -> TableSubstitute? {
        let (name, reference, inputs) = (self.name(of: table.name), table.reference, self.connectors.inputs)
        let traits = SQLConnector(reference.connector, among: self.connectors.factories).traits
        let isFollowed = reference.isEnabled("follow") || reference.options["source.monitor-interval"] != nil
        let isBounded = !traits.isUnbounded && !isFollowed && (traits.resource != .other || traits.hasTypedRows)
        let isLocal =
            [.console, .nothing].contains(traits.resource)
            || traits.resource == .files && reference.connector != "map"
                && !reference.paths.contains { $0.contains("://") }
        self.connectors.records.noteSource(name, isStreamed: false)
        self.connectors.records.noteSink(name)
        guard isBounded || reference.connector == "map" else {
            return self.topic(name, for: table, traits, isBounded: false)
        }
        let isJSON = inputs.rows(of: name).first?.first { $0 > 0x20 } ?? UInt8(ascii: "{") == UInt8(ascii: "{")
        do {
            let path = try inputs.file(for: name, suffix: isJSON ? ".jsonl" : ".csv", in: self.connectors.folder)
            if let path, !self.expected.contains(name) { return table.reading(path) }
        } catch {
            throw QueryError(error)
        }
        if !isLocal, !inputs.names.contains(name) { self.connectors.records.requireInput(for: name) }
        return isLocal && !self.expected.contains(name) ? nil : self.topic(name, for: table, traits, isBounded: true)
    }

    private func topic(
        _ name: String,
        for table: DeclaredTable,
        _ traits: ConnectorTraits,
        isBounded: Bool
    )
        -> TableSubstitute
    {
        let reference = table.reference
        let format = reference.format ?? reference.options["value.format"]?.text?.lowercased() ?? "json"
        let keyFormat = (reference.options["key_format"] ?? reference.options["key.format"])?.text?.lowercased()
        let isDebezium = format.hasPrefix("debezium")
        let hasUpserts = table.hasPrimaryKey && (traits.hasUpserts || reference.connector == "map")
        self.connectors.records.setMeaning(of: name, to: isDebezium ? .changes : hasUpserts ? .upserts : .appends)
        var added = ["connector = 'kafka'", "topic = " + name.asQuotedText]
        if traits.resource == .messages, Self.textFormats.contains(format), ["raw", "json", nil].contains(keyFormat) {
            return TableSubstitute(adding: added) { option in !Self.connectionOptions.contains(where: option.hasPrefix)
            }
        }
        added.append("format = " + (isDebezium ? "debezium-json" : "json").asQuotedText)
        return TableSubstitute(
            adding: added + (isBounded ? ["until = 'latest'"] : []),
            keeping: Self.generalOptions.contains
        )
    }
}
