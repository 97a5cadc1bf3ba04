public import ConnectorKit
internal import CoreTypes

/// The connector for Kafka topics.
///
/// `kafka-topic` reads and writes them, and `kafka-stream` is an alias for it.
public struct KafkaConnector: ConnectorFactory {
    public let declarations = ["kafka-stream", "kafka-topic"].flatMap { [Self.source($0), Self.sink($0)] }
        .map(Self.addingTraits)

    private let defaults: KafkaDefaults

    /// Creates the connector.
    ///
    /// `defaults` holds the settings that apply if the program omits them: `kafka.brokers`, and librdkafka properties
    /// with the prefix `kafka.`. Names without that prefix are ignored.
    public init(defaults: [String: String]) {
        self.defaults = KafkaDefaults(defaults)
    }

    /// Whether a closed client still has threads, which may use libraries that `exit` would shut down.
    package static var hasBackgroundThreads: Bool { LeaderMonitor.isRunning || ClientShutdown.isRunning }

    private static func source(_ name: String) -> ConnectorDeclaration {
        ConnectorDeclaration(
            name,
            as: [.streamSource],
            arguments: ArgumentsDeclaration(
                "the name of a topic",
                count: 1...TopicSelection.nameLimit,
                check: TopicSelection.problem
            ),
            options: OptionDeclaration.readFormat(ofMessages: true) + KafkaConfiguration.options + [
                StartPosition.option, OptionDeclaration("group", .text("the name of a consumer group")),
                OptionDeclaration("pattern", .boolean),
            ],
            needs: [KafkaConfiguration.brokersNeed, StartPosition.groupNeed],
            givesTime: true
        )
    }

    private static func sink(_ name: String) -> ConnectorDeclaration {
        ConnectorDeclaration(
            name,
            as: [.streamSink],
            arguments: ArgumentsDeclaration("the name of a topic", count: 1...1) { text, _ in
                TopicSelection.problem(withName: text)
            },
            options: OptionDeclaration.writtenStreamFormat + KafkaConfiguration.options + [
                OptionDeclaration("exactly-once", .boolean),
                OptionDeclaration("keep-key", .boolean),
                OptionDeclaration("keep-headers", .either([.boolean, .texts("the name of a header")])),
                OptionDeclaration(
                    "headers",
                    .map(example: "{\"type\" \"payment\" \"tenant\" :tenant}", check: Self.headerProblem)
                ),
                OptionDeclaration("key", .refused("the grouping key becomes the record's key; remove the option")),
                OptionDeclaration(
                    "sorted",
                    .refused("a topic keeps records in the order in which they arrive; remove the option")
                ),
            ],
            needs: [KafkaConfiguration.brokersNeed]
        )
    }

    @Sendable private static func headerProblem(_ name: String, _ value: SettingValue) -> String? {
        switch value {
        case .string, .integer, .float, .boolean: name.isEmpty ? "a header needs a name" : nil
        default: "the header \(name) must be a string, a number, a boolean or a field such as :tenant"
        }
    }

    public func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? {
        guard try self.accepts(call, as: .streamSource) else { return nil }
        let configuration = try KafkaConfiguration(call, defaults: self.defaults)
        let isPattern = call.boolean("pattern") ?? false
        return KafkaSource(
            topics: isPattern ? try TopicSelection(patterns: call.texts) : try TopicSelection(names: call.texts, call),
            start: try StartPosition(call, group: configuration.group),
            configuration: configuration
        )
    }

    public func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        guard try self.accepts(call, as: .streamSink), let topic = call.texts.first else { return nil }
        return KafkaSink(
            topic: topic,
            wantsExactlyOnce: call.boolean("exactly-once"),
            configuration: try KafkaConfiguration(call, defaults: self.defaults)
        )
    }
}
