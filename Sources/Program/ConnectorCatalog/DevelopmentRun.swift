package import ConnectorKit
internal import KafkaConnector

/// A development broker that lasts for one run, with writers to fill its topics.
///
/// Isolation: one thread.
package final class DevelopmentRun {
    private let broker: DevelopmentBroker
    private let catalog: ConnectorCatalog

    /// The settings that make programs use this broker unless they specify their own.
    package let defaults: [String: String]

    /// Starts a broker with the given topics.
    ///
    /// Other topics are created on first use.
    package init(topics: [String]) throws(ConnectorError) {
        let broker = try DevelopmentBroker(topics: topics)
        self.broker = broker
        // Without the second setting, the broker delays an empty fetch response by half a second.
        self.defaults = ["kafka.brokers": broker.brokers, "kafka.fetch.wait.max.ms": "10"]
        self.catalog = ConnectorCatalog(defaults: ["kafka.brokers": broker.brokers])
    }

    package var brokers: String { self.broker.brokers }

    /// The maximum number of bytes that a topic can be filled with.
    package static var topicBytesLimit: Int64 { DevelopmentBroker.topicBytesLimit }

    /// Creates a writer for a topic.
    ///
    /// `wake` is called when a full writer may have capacity again.
    package func makeWriter(
        topic: String,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        let call = ConnectorSettings(name: "kafka-topic", arguments: [.string(topic)], options: [:])
        let sink = try self.catalog.makeStreamSink(call)
        try sink.prepareStream()
        return try sink.makeStreamWriter(subtask: 0, content: .json, wake: wake)
    }
}
