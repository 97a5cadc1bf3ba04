internal import Columns
internal import ConnectorKit
internal import SQLBinder
internal import TableFormats
internal import TableKit

/// The assignment of a table's columns to the value, the key and the metadata of a message, with their formats.
struct MessageLayout: Sendable {
    var fields: [Field]
    let values: any MessageCodec
    var valueColumns: [Int]
    var envelope: DebeziumEnvelope?
    var keys: (any MessageCodec)?
    var keyColumns: [Int] = []

    /// The key columns if a message replaces or deletes the row of its key, and otherwise empty.
    var primaryKey: [Int] = []
    var metadata: [Int: MessageMetadata] = [:]

    /// The positions of the timestamps that are written with a space between the date and the time.
    var spacedColumns: [Int] = []

    /// The columns whose types the user has not declared.
    var inferredNames: Set<String> = []
    var warn: @Sendable (String) -> Void = { _ in }

    init(_ fields: [Field], values: any MessageCodec) {
        self.fields = fields
        self.values = values
        self.valueColumns = Array(fields.indices)
    }

    /// The fields that are written to the value of a message.
    var writtenFields: [Field] {
        self.valueColumns.map { self.spacedColumns.contains($0) ? Field(self.fields[$0].name, .text) : self.fields[$0] }
    }

    /// Whether a tombstone is a row whose raw value is NULL, because another column has its key.
    var hasTombstoneRows: Bool {
        self.values is RawCodec && self.primaryKey.isEmpty
            && (self.metadata.values.contains(.key) || self.keyColumns.contains { !self.valueColumns.contains($0) })
    }

    /// Assigns the columns that are not only in the value.
    mutating func assign(
        primaryKey: [Int],
        metadata: [Int: MessageMetadata],
        _ options: MessageSettings
    ) throws(QueryError) {
        let names = self.fields.map(\.name)
        let named = try options.keyFields.map { name throws(QueryError) -> Int in
            let found = names.firstIndex(of: name) ?? names.firstIndex { $0.lowercased() == name.lowercased() }
            if let found { return found }
            let help = NearestName.of(name, among: names).map { "did you mean '\($0)'?" } ?? ""
            throw QueryError("unknown-column", "key_fields names '\(name)', which is not a column", help: help)
        }
        guard Set(named).count == named.count, named.isEmpty || primaryKey.isEmpty || Set(named) == Set(primaryKey)
        else {
            throw QueryError("option-value", "key_fields must name each column once, and must match any primary key")
        }
        (self.primaryKey, self.keyColumns, self.metadata) = (primaryKey, named.isEmpty ? primaryKey : named, metadata)
        guard !self.keyColumns.contains(where: { metadata[$0] != nil }) else {
            throw QueryError("unsupported", "a metadata column cannot be part of a primary key or of key_fields")
        }
        guard !options.omitsKey || !self.keyColumns.isEmpty && options.envelope == nil else {
            let message =
                "'value.fields-include' = 'EXCEPT_KEY' requires a Kafka table with a primary key or key_fields, and "
                + "without Debezium's envelope"
            throw QueryError("option-value", message)
        }
        let omitted = options.omitsKey ? self.keyColumns : []
        self.valueColumns = self.fields.indices.filter { metadata[$0] == nil && !omitted.contains($0) }
    }

    /// Returns a source that waits for the formats, if they may need that.
    func waiting(_ log: any LogSource) -> any LogSource {
        let keys = self.keyColumns.isEmpty ? nil : self.keys
        guard self.values.mayWait || keys?.mayWait == true else { return log }
        return DecodedLog(base: log, values: self.values, keys: keys)
    }

    func checkWritable() throws(QueryError) {
        var written: Set<MessageMetadata> = self.keyColumns.isEmpty ? [] : [.key]
        for (index, metadata) in self.metadata.sorted(by: { $0.key < $1.key }) {
            guard !metadata.isWritable || !written.insert(metadata).inserted else { continue }
            let reason = metadata.isWritable ? "another column sets the same part of the message" : "it is read-only"
            let message = "cannot write the metadata column '\(self.fields[index].name)': \(reason)"
            throw QueryError("unsupported", message, help: "declare it as VIRTUAL")
        }
        if !self.primaryKey.isEmpty, let index = self.metadata.first(where: { $0.value == .partition })?.key {
            let message: String =
                "cannot write the metadata column '\(self.fields[index].name)' of a table with a primary key: a row "
                + "that moves to another partition would remain in the old one"
            throw QueryError("unsupported", message, help: "declare it as VIRTUAL")
        }
        guard !self.valueColumns.isEmpty || self.values is TextCodec else {
            throw QueryError("unsupported", "cannot write messages whose value has no column")
        }
        let fields = self.writtenFields
        try self.values.checkWritable(self.envelope == nil ? fields : DebeziumEnvelope.fields(around: fields))
        if !self.keyColumns.isEmpty { try self.keys?.checkWritable(self.keyColumns.map { self.fields[$0] }) }
    }
}

/// The options of a table that determine its ``MessageLayout``.
struct MessageSettings: Hashable {
    private(set) var envelope: DebeziumEnvelope?
    var keyFormat: String?
    private(set) var keyFields: [String] = []

    /// Whether the key columns are only in the key of a message, and not in its value.
    private(set) var omitsKey = false

    /// The options of the formats that the catalogue adds.
    private(set) var formatOptions: [String: SettingValue] = [:]

    func keepingFormatOptions(where isKept: (String) -> Bool) -> Self {
        var copy = self
        copy.formatOptions = self.formatOptions.filter { isKept($0.key) }
        return copy
    }

    /// Removes these options from a table, and the name of the envelope from its format.
    ///
    /// `formats` is nil unless the table is a topic.
    mutating func take(from table: inout TableOptions, formats: [any MessageFormat]?) throws(QueryError) {
        let written = table.format ?? "json"
        if written.hasPrefix("debezium-") || written.hasPrefix("debezium_"),
            case let name = String(written.dropFirst("debezium-".count)),
            name == "json" || formats?.contains(where: { $0.names.contains(name) }) == true
        {
            table.format = name
            let unit: Int64? = try table.take("time_unit", among: ["ms": 1_000_000, "us": 1_000, "ns": 1])
            self.envelope = DebeziumEnvelope(timeUnit: unit)
        }
        self.omitsKey = try table.take("value.fields-include", among: ["all": false, "except_key": true]) ?? false
        guard let declared = formats?.declaredOptions else {
            guard !self.omitsKey else {
                throw QueryError("option-value", "'value.fields-include' = 'EXCEPT_KEY' requires a Kafka table")
            }
            return self.keyFormat = try table.take("key_format", among: ["json": "json", "raw": "raw"])
        }
        self.keyFormat = try table.takeText("key_format")?.lowercased()
        if case .list(let names)? = table.rest["key_fields"]?.value {
            (self.keyFields, table.rest["key_fields"]) = (names.map { TableOption($0).text ?? "" }, nil)
        } else if let names = try table.takeText("key_fields") {
            self.keyFields = names.split { $0 == ";" || $0 == "," }.map { String($0.drop { $0 == " " }) }
        }
        var given: [String: TableOption] = [:]
        for (name, option) in table.rest {
            let own = self.name(ofOption: name, format: written)
            guard declared.contains(where: { $0.name == own }) else { continue }
            table.rest[name] = nil
            guard given.updateValue(option, forKey: own) != nil else { continue }
            let message = "the option \(name) is another name for an option that is already set"
            throw QueryError("option-value", message, help: "remove one of them", at: option.range)
        }
        self.formatOptions = declared.settings(from: given)
    }

    /// Returns the name under which a format declares an option, which Flink prefixes with the name of the format.
    private func name(ofOption name: String, format: String) -> String {
        let prefixes = [("\(format).", ""), ("value.\(format).", ""), ("key.\(self.keyFormat ?? "json").", "key-")]
        guard let (prefix, part) = prefixes.first(where: { name.hasPrefix($0.0) }) else {
            return name.replacing("_", with: "-")
        }
        let rest = String(name.dropFirst(prefix.count))
        return part + (rest == "url" || rest == "schema-registry.url" ? "registry" : rest)
    }
}

extension StreamFormats {
    /// Returns a layout with the formats of a table, in which the value still has all columns.
    func layout(
        _ fields: [Field],
        format: String,
        text: TextFormat,
        _ options: StreamOptions,
        summary: String
    ) throws(QueryError) -> MessageLayout {
        let call = ConnectorSettings(
            name: options.connector.declarations.first?.name ?? "",
            arguments: options.paths.map { .string($0) },
            options: options.messages.formatOptions
        )
        let codecs = try MessageCatalog(added: self.connectors.messageFormats, text: text)
            .codecs(value: format, key: options.messages.keyFormat, call, summary: summary)
        var layout = MessageLayout(fields, values: codecs.values)
        (layout.keys, layout.envelope, layout.warn) = (codecs.keys, options.messages.envelope, self.formats.warn)
        return layout
    }

    static func metadata(of reference: TableReference, hasMessages: Bool) throws(QueryError) -> [Int: MessageMetadata] {
        var metadata: [Int: MessageMetadata] = [:]
        for (index, key) in reference.metadata.sorted(by: { $0.key < $1.key }) {
            guard let field = reference.fields?[index] else { continue }
            metadata[index] = try MessageMetadata(key, of: field, hasMessages: hasMessages)
        }
        return metadata
    }
}
