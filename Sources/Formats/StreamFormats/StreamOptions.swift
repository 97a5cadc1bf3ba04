internal import Columns
package import ConnectorKit
internal import CoreTypes
internal import Expressions
internal import SQLBinder
internal import TableFormats
internal import TableKit

/// The policy for a record that cannot be decoded.
package enum MalformedPolicy: Hashable, Sendable {
    case fail
    case skip
    /// The record is skipped and written to this sink, together with the reason for rejecting it.
    case deadLetter(ConnectorSettings)
}

/// The options of a table, grouped into connector, format and stream options.
///
/// Both Weir's and Flink's option names are accepted.
struct StreamOptions {
    let connector: SQLConnector
    var table: TableOptions

    var traits: ConnectorTraits { self.connector.traits }
    var paths: [String] { self.table.arguments }
    /// The remaining format and connector options, keyed by Weir's option names.
    var rest: [String: TableOption] { self.table.rest }
    /// The name of the format, or nil if it must be detected.
    ///
    /// It does not include the name of Debezium's envelope.
    var format: String? { self.table.format }
    var messages = MessageSettings()
    var isDebezium: Bool { self.messages.envelope != nil }
    var hasMessages: Bool { self.traits.resource == .messages }
    /// Whether the format is one that the catalogue adds to topics.
    private(set) var hasAddedFormat = false
    /// Whether `on_error` overrides `ignore_errors`.
    private(set) var hasConflictingPolicies = false
    /// Whether a JSON sink writes a space between the date and the time.
    private(set) var writesSQLTimestamps = false
    private(set) var follows = false
    private var rotates: Bool?
    private(set) var onError = MalformedPolicy.fail
    private(set) var idleAfter: Int64?
    private(set) var advancesWhenIdle = false
    private(set) var futureLimit: Int64?

    static let timestampStandard = "json.timestamp-format.standard"

    /// The options of any table that a stream reads.
    private static let commonNames = [
        "on_error", "dead_letter_path", "idle_after", "advance_when_idle", "future_limit",
    ]

    /// The options that any connector ignores on one side, unless it declares them.
    private static let oneSided = (
        sources: ["from", "group", "pattern", "recursive", "per_node", "allow_partial"],
        sinks: ["exactly_once", "headers", "overwrite", "durable", "directories", "partition_by", "roll_after"]
    )

    /// The Flink option names that are aliases of Weir options.
    private static let synonyms = [
        "value.format": "format", "key.format": "key_format", "key.fields": "key_fields",
        "scan.watermark.idle-timeout": "idle_after", "csv.field-delimiter": "delim",
        "csv.null-literal": "nullstr", "json.ignore-parse-errors": "ignore_errors",
        "csv.ignore-parse-errors": "ignore_errors",
        "sink.rolling-policy.rollover-interval": "roll_after",
    ]

    /// The Flink options that are ignored, because Weir accepts every variant or chooses the setting itself.
    private static let ignored: Set = [
        "json.schema-include", "sink.transactional-id-prefix", "sink.parallelism",
        "scan.parallelism", "scan.topic-partition-discovery.interval", "sink.buffer-flush.max-rows",
        "sink.buffer-flush.interval", "key.json.ignore-parse-errors", "key.csv.ignore-parse-errors",
        "sink.rolling-policy.check-interval", "sink.shuffle-by-partition.enable",
        // These options only schedule the action of 'sink.partition-commit.policy.kind', which is refused.
        "sink.partition-commit.trigger", "sink.partition-commit.delay", "sink.partition-commit.watermark-time-zone",
        "partition.time-extractor.timestamp-pattern",
    ]

    /// The Flink options that Weir supports only with their default values.
    private static let defaults = [
        "json.fail-on-missing-field": "false", "key.json.fail-on-missing-field": "false",
        "key.json.timestamp-format.standard": "iso-8601",
    ]

    /// Returns Weir's name for an option, to which Flink may add the prefixes `value.` and `debezium-`.
    static func name(of written: String) -> String {
        let bare = String(written.trimmingPrefix("value.").trimmingPrefix("debezium-"))
        guard bare.hasPrefix("json.") || bare.hasPrefix("csv.") else { return Self.synonyms[written] ?? written }
        let isKnown = bare == Self.timestampStandard || Self.ignored.contains(bare) || Self.defaults[bare] != nil
        return Self.synonyms[bare] ?? (isKnown ? bare : written)
    }

    init(_ reference: TableReference, among factories: [any ConnectorFactory]) throws(QueryError) {
        let connector = SQLConnector(reference.connector, among: factories)
        self.connector = connector
        self.table = TableOptions(
            connector: connector.name,
            arguments: reference.paths,
            hasPrimaryKey: !reference.primaryKey.isEmpty
        )
        for (name, option) in reference.options {
            let own = connector.traits.aliases[name] ?? Self.name(of: name)
            guard !Self.ignored.contains(own), own != Fixture.changesOption, own != Fixture.timedOption else {
                continue
            }
            if let value = Self.defaults[own] {
                guard option.text?.lowercased() == value else { throw option.invalid(name, expected: "'\(value)'") }
            } else if self.table.rest.updateValue(option, forKey: own) != nil {
                let message = "the option \(name) is another name for an option that is already set"
                throw QueryError("option-value", message, help: "remove one of them", at: option.range)
            }
        }
        self.table.format = try self.table.takeText("format")?.lowercased() ?? reference.format
        try (connector.factory as? any OptionTranslator)?.translate(&self.table)
        if let name = self.traits.argumentOption, let argument = try self.table.takeText(name) {
            self.table.arguments.append(argument)
        }
        if self.hasMessages { self.resolveLocalTimes() }
        let formats = self.hasMessages ? factories.messageFormats : nil
        try self.messages.take(from: &self.table, formats: formats)
        self.hasAddedFormat = formats?.flatMap(\.names).contains(self.format ?? "") == true
        self.writesSQLTimestamps =
            try self.table.take(Self.timestampStandard, among: ["sql": true, "iso-8601": false]) ?? false
        try self.takeTimeOptions()
        try self.takePolicy()
        guard self.traits.resource == .files else {
            try self.checkNames(among: factories)
            return
        }
        if self.rest["sink.partition-commit.policy.kind"] != nil {
            let help = "remove 'sink.partition-commit.policy.kind'; files become visible at each checkpoint"
            throw QueryError("unsupported", "Weir does not mark partitions as complete", help: help)
        }
        let isMonitored = try self.table.takeDuration("source.monitor-interval") != nil
        self.follows = try self.table.take("follow", among: Self.flags) ?? isMonitored
        self.rotates = try self.table.take("rotates", among: Self.flags)
        guard self.follows || self.rotates == nil else {
            throw QueryError(
                "option-value",
                "the option rotates applies only to followed files",
                help: "add follow = true"
            )
        }
        // The connector knows this option only by its other name.
        if self.follows, let option = self.table.rest.removeValue(forKey: "hive_partitioning") {
            self.table.rest["folders"] = option
        }
    }

    /// Converts the times that bound a topic from the session's time zone to UTC, which connectors assume.
    private mutating func resolveLocalTimes() {
        for name in ["from", "until"] where TimeContext.current.zone != nil {
            guard let text = self.rest[name]?.text, text.first?.isNumber == true, Int64(text) == nil,
                let time = try? Expression.makeCast(.literal(.text(text), .text), to: .timestamptz).folded()
                    .literalValue
            else { continue }
            self.table.rest[name]?.value = .text(TextConversion.text(of: time, .timestamptz))
        }
    }

    static let flags = TableOptions.flags

    /// The options with which the files connector follows the table, if it does.
    var followSettings: [String: SettingValue] {
        guard self.follows else { return [:] }
        return ["follow": true, "rotates": self.rotates].compactMapValues { $0.map(SettingValue.boolean) }
    }

    /// Whether the source never ends.
    var isUnbounded: Bool {
        if let decided = self.table.isUnbounded { return decided }
        if self.follows || self.traits.isUnbounded { return true }
        guard self.traits.resource == .other, !self.traits.hasTypedRows, self.connector.supports(.streamSource) else {
            return false
        }
        // A connector from another package has no traits. Creating its source opens nothing.
        var copy = self
        _ = try? copy.takeOptions(ofFormat: self.format ?? "json")
        let source = try? self.connector.factory?.makeSource(copy.call(as: .streamSource))
        return (source as? any StreamSource)?.isBounded == false
    }

    /// Throws if the connector, the format or an option is unknown, or if the connector's argument is missing.
    private func checkNames(among factories: [any ConnectorFactory]) throws(QueryError) {
        guard let declaration = self.connector.declarations.first else {
            guard !factories.isEmpty else { return }
            let names = SQLConnector.names(among: factories)
            let nearest = NearestName.of(self.connector.name, among: names).map { "did you mean '\($0)'? " } ?? ""
            let help = nearest + "the connectors are " + names.map { "'\($0)'" }.joined(separator: ", ")
            throw QueryError("connector", "there is no connector '\(self.connector.name)'", help: help)
        }
        guard self.traits.argumentOption != nil || self.traits.hasTypedRows else { return }
        let declared = self.connector.declarations.flatMap(\.optionNames).map { $0.replacing("-", with: "_") }
        let own = (self.connector.factory as? any OptionTranslator)?.tableOptions ?? declared
        let added = (self.hasMessages ? factories.messageFormats : []).flatMap(\.options).map {
            $0.name.replacing("-", with: "_")
        }
        let known = Set(own + added + Self.commonNames + [self.traits.argumentOption].compactMap(\.self)).sorted()
        let formatNames = try self.formatOptionNames()
        for (name, option) in self.rest.sorted(by: { $0.key < $1.key }) where !formatNames.contains(name) {
            guard !known.contains(String(name.prefix { $0 != "." }).replacing("-", with: "_")) else { continue }
            let nearest = NearestName.of(name, among: known).map { "did you mean \($0)? " } ?? ""
            let help =
                nearest + "the options are \(known.joined(separator: ", "))"
                + (formatNames.isEmpty ? "" : ", plus the format's options")
            let message = "the connector '\(self.connector.name)' has no option '\(name)'"
            throw QueryError("unknown-option", message, help: help, at: option.range)
        }
        if let name = self.traits.argumentOption, self.paths.count < declaration.arguments.count.lowerBound {
            throw QueryError("missing-option", "the table has no \(name)", help: "set the option '\(name)'")
        }
    }

    private func formatOptionNames() throws(QueryError) -> Set<String> {
        if self.traits.hasTypedRows {
            guard self.format != nil else { return [] }
            let message = "the connector '\(self.connector.name)' has no option 'format'"
            throw QueryError("unknown-option", message, help: "remove it")
        }
        return try self.optionNames(ofFormat: self.format ?? "json")
    }

    /// Returns the options of a file format, which a topic accepts only for the formats of text.
    private func optionNames(ofFormat format: String) throws(QueryError) -> Set<String> {
        self.hasMessages && !TextFormat.names.contains(format) ? [] : try FormatCatalog.optionNames(ofFormat: format)
    }

    private mutating func takeTimeOptions() throws(QueryError) {
        self.futureLimit = try self.table.takeDuration("future_limit")
        let range = self.rest["advance_when_idle"]?.range
        self.advancesWhenIdle = try self.table.take("advance_when_idle", among: Self.flags) ?? false
        guard self.rest["idle_after"]?.text?.lowercased() == "never" else {
            return self.idleAfter = try self.table.takeDuration("idle_after")
        }
        (self.table.rest["idle_after"], self.idleAfter) = (nil, .max)
        guard self.advancesWhenIdle else { return }
        let message = "advance_when_idle has no effect with idle_after = 'never'"
        throw QueryError("option-value", message, help: "remove one of the options", at: range)
    }

    private mutating func takePolicy() throws(QueryError) {
        let skips = try self.table.take("ignore_errors", among: Self.flags) ?? false
        let range = self.rest["on_error"]?.range
        let policy = try self.table.take(
            "on_error",
            among: ["fail": "fail", "skip": "skip", "dead_letter": "dead_letter"]
        )
        self.hasConflictingPolicies = skips && policy == "fail"
        let path = try self.table.takeText("dead_letter_path")
        guard (policy == "dead_letter") == (path != nil) || policy == nil else {
            let message = "on_error = 'dead_letter' and the option dead_letter_path must be set together"
            throw QueryError("option-value", message, at: range)
        }
        // A sink may apply the policy to the rows that its system refuses.
        if let policy, self.traits.hasTypedRows, self.connector.declares("on_error", as: .streamSink) {
            self.table.rest["on_error"] = TableOption(.text(policy))
        }
        if let path {
            self.onError = .deadLetter(
                ConnectorSettings(name: StandardConnector.fileSink, arguments: [.string(path)], options: [:])
            )
        } else if policy == "skip" || policy == nil && skips {
            self.onError = .skip
        }
    }

    /// Removes and returns the options that belong to the given format.
    mutating func takeOptions(ofFormat format: String) throws(QueryError) -> [String: TableOption] {
        let names = try self.optionNames(ofFormat: format)
        defer { self.table.rest = self.rest.filter { !names.contains($0.key) } }
        return self.rest.filter { names.contains($0.key) }
    }

    /// Returns the call for one role, built from the remaining options.
    func call(
        as role: ConnectorRole,
        without excluded: [String] = [],
        adding added: [String: SettingValue] = [:]
    ) -> ConnectorSettings {
        let unused = (role.isSource ? Self.oneSided.sinks : Self.oneSided.sources).filter {
            !self.connector.declares($0, as: role)
        }
        let options = self.rest.filter { !excluded.contains($0.key) && !unused.contains($0.key) }
        let call = self.connector.call(as: role, arguments: self.paths, options: options)
        return ConnectorSettings(
            name: call.name,
            arguments: call.arguments,
            options: added.merging(call.options) { $1 }
        )
    }

    func checkedCall(as role: ConnectorRole) throws(QueryError) -> ConnectorSettings {
        try self.connector.checkedCall(as: role, arguments: self.paths, options: self.rest)
    }
}
