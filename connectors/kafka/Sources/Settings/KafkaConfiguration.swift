internal import CRdkafka
internal import ConnectorKit
internal import Platform

/// The settings for connecting to Kafka brokers.
///
/// They are validated when the program is checked, so any later rejection comes from the brokers.
struct KafkaConfiguration: Sendable {
    /// The options that sources and sinks share.
    static let options = [
        OptionDeclaration("brokers", .texts("a string of the form \"host:port,host:port\"")),
        OptionDeclaration(
            "properties",
            .map(example: "{\"compression.type\" \"zstd\"}") { name, value in
                let called = "\"\(name)\" in :properties"
                guard let text = Self.text(value) else { return "\(called) must be a string, a number, true or false" }
                return Self.problem(name, text, called: called)
            }
        ),
    ]

    static let brokersDefaults: [String] = ["kafka.brokers", "kafka.bootstrap.servers"]

    /// The validation rule that requires brokers to be specified, either in the program or as a default at run time.
    static let brokersNeed = SettingNeed(
        "brokers",
        defaults: Self.brokersDefaults,
        predicate: "has no brokers specified",
        help: "set :brokers \"host:port\", or run with -D kafka.brokers=host:port; only 'weir run' has --dev-broker"
    )

    /// The bootstrap brokers, as `host:port,host:port`.
    let brokers: String

    /// The consumer group to which offsets are committed, or nil if there is none.
    let group: String?
    private(set) var isReadOnly = false

    /// Whether a source passes on the messages that have a ``CorrectionHeader``, instead of failing.
    private(set) var readsCorrections = false

    /// The librdkafka properties from the program or the defaults.
    private let properties: [String: String]

    /// The warning that the clients of a source log if they are not allowed to commit to its consumer group.
    let warnings = SourceWarnings()

    init(brokers: String, group: String? = nil, properties: [String: String] = [:]) {
        self.brokers = brokers
        self.group = group
        self.properties = KafkaProperty.withoutTopicPrefixes(properties)
    }

    /// Creates the configuration from a connector's settings and the defaults.
    ///
    /// Throws if no brokers are specified, or if a default is unknown, not allowed or invalid.
    init(_ call: ConnectorSettings, defaults: KafkaDefaults) throws(ConnectorError) {
        self.brokers = try Self.brokers(call, defaults)
        self.group = call.text("group") ?? defaults.group
        self.isReadOnly = defaults.isReadOnly
        self.readsCorrections = call.boolean(CorrectionHeader.option) == true
        var properties: [String: String] = [:]
        for (name, value) in defaults.properties.sorted(by: { $0.key < $1.key }) {
            let called = "the default \(KafkaDefaults.prefix)\(name)"
            if let problem = Self.problem(name, value, called: called) { throw call.error(problem) }
            properties[name] = value
        }
        let isWithheld = !defaults.lendsPassword(to: self.brokers)
        if isWithheld { properties["sasl.password"] = nil }
        if case .map(let values) = call.options["properties"] {
            for (name, value) in values { properties[name] = Self.text(value) }
        }
        if defaults.developmentBroker != nil {
            // The development broker has neither TLS nor authentication.
            properties = properties.filter { name, _ in !["security.", "sasl.", "ssl."].contains { name.hasPrefix($0) }
            }
        }
        let mechanism = properties["sasl.mechanism"] ?? properties["sasl.mechanisms"] ?? ""
        if isWithheld, properties["sasl.password"] == nil, mechanism == "PLAIN" || mechanism.hasPrefix("SCRAM"),
            properties["security.protocol"]?.lowercased().hasPrefix("sasl") == true
        {
            throw call.error(
                "the node's password is only for the brokers in its WEIR_KAFKA_BROKERS, not for \(self.brokers); "
                    + "add -D kafka.sasl.password@FILE"
            )
        }
        self.properties = KafkaProperty.withoutTopicPrefixes(properties)
    }

    /// Returns the value of a property, if it was set.
    func value(of property: String) -> String? {
        self.properties[property]
    }

    /// Returns the properties to set.
    ///
    /// The user's properties override `preset`, and `required` overrides both.
    func properties(preset: [String: String], required: [String: String]) -> [(name: String, value: String)] {
        var all = preset
        all.merge(self.properties) { $1 }
        all.merge(required) { $1 }
        all["bootstrap.servers"] = self.brokers
        for broker in self.brokers.split(whereSeparator: { ", ".contains($0) }) {
            let address = broker.split(separator: "/").last ?? broker
            ExternalAddresses.note(address.contains(":") ? String(address) : "\(address):9092")
        }
        return all.sorted { $0.key < $1.key }.map { (name: $0.key, value: $0.value) }
    }

    /// Returns `text` with all secret property values redacted.
    ///
    /// A value that is also a word of the visible settings remains, because redacting that word would reveal it.
    func redacted(_ text: String) -> String {
        var text = text
        let visible = self.properties.flatMap { KafkaProperty.isSecret($0) ? [$0] : [$0, $1] } + [self.brokers]
        let words = Set(visible + visible.flatMap { $0.split { !$0.isLetter && !$0.isNumber }.map { String($0) } })
        for (name, value) in self.properties.sorted(by: { $0.key < $1.key })
        where KafkaProperty.isSecret(name) && !value.isEmpty && !words.contains(value) {
            text = text.replacing(value, with: KafkaProperty.redacted)
        }
        return text
    }

    // MARK: - Reading a call

    private static func brokers(
        _ call: ConnectorSettings,
        _ defaults: KafkaDefaults
    ) throws(ConnectorError) -> String {
        let brokers = defaults.developmentBroker ?? call.texts("brokers")?.joined(separator: ",") ?? defaults.brokers
        guard let brokers, brokers.contains(where: { $0 != "," && $0 != " " }) else {
            let advice = "set :brokers \"host:port\", or run with -D kafka.brokers=host:port"
            throw call.error("no brokers are specified; \(advice)")
        }
        return brokers
    }

    private static func text(_ value: SettingValue) -> String? {
        switch value {
        case .string(let text): text
        case .integer(let number): String(number)
        case .float(let number): String(number)
        case .boolean(let isTrue): isTrue ? "true" : "false"
        case .nil, .list, .map, .call, .other: nil
        }
    }

    /// Validates a property with librdkafka.
    ///
    /// Returns an error message, or nil if the property is valid.
    private static func problem(_ name: String, _ value: String, called: String) -> String? {
        if let reason = KafkaProperty.refusal(of: name) { return "\(called) cannot be set: \(reason)" }
        switch NativeConfiguration.verdict(on: name, value) {
        case .accepted:
            return KafkaProperty.refusal(of: name, value: value).map { "\(called) cannot be set: \($0)" }
        case .unknown:
            let known = NativeConfiguration.propertyNames.filter { KafkaProperty.refusal(of: $0) == nil }
            let nearest = NearestName.of(name, among: known).map { "; did you mean \"\($0)\"?" } ?? ""
            return "\(called) is not a librdkafka property\(nearest)"
        case .invalid(let reason):
            // The library may quote the value.
            return "\(called): \(KafkaProperty.isSecret(name) ? "its value is invalid" : reason)"
        }
    }
}

/// Descriptions and reflection that hide secret values.
extension KafkaConfiguration: CustomStringConvertible, CustomReflectable {
    var description: String { "Kafka at \(self.brokers)" }

    var customMirror: Mirror { Mirror(self, children: ["brokers": self.brokers, "group": self.group as Any]) }
}
