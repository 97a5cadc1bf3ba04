/// The default Kafka settings, which apply if the program omits them.
///
/// They come from the command line, the environment or a file.
struct KafkaDefaults: Sendable {
    static let prefix = "kafka."

    let brokers: String?
    let group: String?
    let developmentBroker: String?

    /// The librdkafka properties, without the prefix.
    let properties: [String: String]

    init(_ defaults: [String: String]) {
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
    }
}

/// Descriptions and reflection that hide secret values.
extension KafkaDefaults: CustomStringConvertible, CustomReflectable {
    var description: String { "Kafka defaults" }

    var customMirror: Mirror { Mirror(self, children: []) }
}
