public import ConnectorKit
internal import CoreTypes
package import TableKit

/// The connector for Kafka topics.
///
/// `kafka-topic` reads and writes them, and `kafka-stream` is an alias for it.
public struct KafkaConnector: ConnectorFactory {
    public let declarations: [ConnectorDeclaration]

    private let defaults: KafkaDefaults

    /// Creates the connector.
    ///
    /// `defaults` holds the settings that apply if the program omits them: `kafka.brokers`, and librdkafka properties
    /// with the prefix `kafka.`. Names without that prefix are ignored.
    public init(defaults: [String: String]) { self.init(defaults: defaults, formats: []) }

    /// Creates the connector with the formats that the catalogue adds.
    package init(defaults: [String: String], formats: [any MessageFormat], isReadOnly: Bool = false) {
        let added = Set(formats.flatMap(\.names)).subtracting(OptionDeclaration.formats).sorted()
        let names = OptionDeclaration.formats + ["raw"] + added
        let keyFormat = OptionDeclaration("key-format", .word(["raw", "json", "int32", "int64"] + added))
        let options = KafkaConfiguration.options + formats.declaredOptions + (formats.isEmpty ? [] : [keyFormat])
        let values = formats.isEmpty ? [] : OptionDeclaration.typedValues + OptionDeclaration.binaryValues
        let read = OptionDeclaration.readFormat(names, ofMessages: true) + options + values
        let written = options + [OptionDeclaration("format", .format(names))]
        self.defaults = KafkaDefaults(defaults, isReadOnly: isReadOnly)
        var declarations: [ConnectorDeclaration] = []
        for name in ["kafka-stream", "kafka-topic"] {
            declarations += [ConnectorRole.streamSource, .batchSource].map { Self.source(name, as: $0, options: read) }
            declarations += [ConnectorRole.streamSink, .batchSink].map { Self.sink(name, as: $0, options: written) }
        }
        self.declarations = declarations.map(Self.addingTraits)
    }

    /// Whether a closed client still has threads, which may use libraries that `exit` would shut down.
    package static var hasBackgroundThreads: Bool { LeaderMonitor.isRunning || ClientShutdown.isRunning }

    private static func source(
        _ name: String,
        as role: ConnectorRole,
        options: [OptionDeclaration]
    ) -> ConnectorDeclaration {
        ConnectorDeclaration(
            name,
            as: [role],
            arguments: ArgumentsDeclaration(
                "the name of a topic",
                count: 1...TopicSelection.nameLimit,
                check: TopicSelection.problem
            ),
            options: options + [
                OptionDeclaration(
                    "until",
                    role == .batchSource ? StartPosition.endRule : .refused(StartPosition.endRefusal)
                ),
                StartPosition.option, OptionDeclaration("group", .text("the name of a consumer group")),
                OptionDeclaration("pattern", .boolean), OptionDeclaration("tombstones", .boolean),
                OptionDeclaration(CorrectionHeader.option, .boolean),
            ],
            needs: [KafkaConfiguration.brokersNeed, StartPosition.groupNeed],
            givesTime: true
        )
    }

    private static func sink(
        _ name: String,
        as role: ConnectorRole,
        options: [OptionDeclaration]
    ) -> ConnectorDeclaration {
        let streamed =
            OptionDeclaration.writtenStreamFormat.filter { $0.name != "format" } + [
                OptionDeclaration("keep-headers", .either([.boolean, .texts("the name of a header")]))
            ]
        let own = role == .streamSink ? streamed : [OptionDeclaration("timestamp", .text("a field such as :time"))]
        return ConnectorDeclaration(
            name,
            as: [role],
            arguments: ArgumentsDeclaration("the name of a topic", count: 1...1) { text, _ in
                TopicSelection.problem(withName: text)
            },
            options: options + own + [
                OptionDeclaration("exactly-once", .boolean), OptionDeclaration("keep-key", .boolean),
                OptionDeclaration("partition-by", .text("a field such as :partition")),
                OptionDeclaration("tombstones", .boolean),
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
        guard try self.accepts(call, as: .batchSource) else { return nil }
        let configuration = try KafkaConfiguration(call, defaults: self.defaults)
        let isPattern = call.boolean("pattern") ?? false
        var source = KafkaSource(
            topics: isPattern ? try TopicSelection(patterns: call.texts) : try TopicSelection(names: call.texts, call),
            start: try StartPosition(call, group: configuration.group),
            configuration: configuration
        )
        source.scan = try StartPosition.scan(call)
        source.hasEnd = call.options["until"] ?? .nil != .nil
        return source
    }

    public func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? {
        let role: ConnectorRole = call.options["timestamp"] == nil ? .streamSink : .batchSink
        guard try self.accepts(call, as: role), let topic = call.texts.first else { return nil }
        return KafkaSink(
            topic: topic,
            wantsExactlyOnce: call.boolean("exactly-once"),
            choosesPartitions: call.text("partition-by") != nil,
            configuration: try KafkaConfiguration(call, defaults: self.defaults)
        )
    }
}
