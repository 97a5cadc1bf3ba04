extension KafkaConnector {
    /// The setting that limits the default password to the brokers in its value.
    package static let passwordBrokersSetting = "weir.kafka-password-brokers"
}

/// The default Kafka settings, which apply if the program omits them.
///
/// They come from the command line, the environment or a file.
struct KafkaDefaults: Sendable {
    static let prefix = "kafka."

    let brokers: String?
    let group: String?
    let developmentBroker: String?

    /// The only brokers that may receive the default password, or nil if all may.
    let passwordBrokers: String?

    /// The librdkafka properties, without the prefix.
    let properties: [String: String]

    /// Whether the offsets of consumer groups must stay as they are, because the run is a test against real brokers.
    let isReadOnly: Bool

    init(_ defaults: [String: String], isReadOnly: Bool = false) {
        var named: [String: String] = [:]
        for (name, value) in defaults where name.hasPrefix(Self.prefix) {
            named[String(name.dropFirst(Self.prefix.count))] = value
        }
        // Unlike in a program, librdkafka's own property names are unambiguous here, so they are accepted.
        let servers = named.removeValue(forKey: "bootstrap.servers")
        self.brokers = named.removeValue(forKey: "brokers") ?? servers
        self.group = named.removeValue(forKey: "group.id")
        self.properties = named
        self.developmentBroker = defaults[DevelopmentBroker.setting]
        self.passwordBrokers = defaults[KafkaConnector.passwordBrokersSetting]
        self.isReadOnly = isReadOnly && self.developmentBroker == nil
    }

    /// Returns whether the default password may be sent to all of the given bootstrap brokers.
    func lendsPassword(to brokers: String) -> Bool {
        func addresses(_ list: String) -> Set<String> {
            Set(list.lowercased().split { ", ".contains($0) }.map { $0.contains(":") ? String($0) : "\($0):9092" })
        }
        return self.passwordBrokers.map { addresses(brokers).isSubset(of: addresses($0)) } ?? true
    }
}

/// Descriptions and reflection that hide secret values.
extension KafkaDefaults: CustomStringConvertible, CustomReflectable {
    var description: String { "Kafka defaults" }

    var customMirror: Mirror { Mirror(self, children: []) }
}
