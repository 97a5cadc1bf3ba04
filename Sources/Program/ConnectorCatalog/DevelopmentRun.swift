package import ConnectorKit
internal import KafkaConnector

/// An embedded Kafka broker that exists for the duration of one run, and provides writers to populate its topics.
///
/// Isolation: one thread.
package final class DevelopmentRun {
    private let broker: DevelopmentBroker
    private let catalog: ConnectorCatalog

    /// The default connector settings, which direct programs to this broker even if they specify another.
    package let defaults: [String: String]

    /// Starts a broker with the given topics.
    ///
    /// Other topics are created on first use.
    package init(topics: [String]) throws(ConnectorError) {
        let broker = try DevelopmentBroker(topics: topics)
        self.broker = broker
        // Shorten the fetch wait, because by default the broker delays an empty response by half a second.
        self.defaults = [
            "kafka.brokers": broker.brokers, "kafka.fetch.wait.max.ms": "10", DevelopmentBroker.setting: broker.brokers,
        ]
        self.catalog = ConnectorCatalog(defaults: ["kafka.brokers": broker.brokers])
    }

    package var brokers: String { self.broker.brokers }

    /// The maximum number of bytes that can be loaded into a topic.
    package static var topicBytesLimit: Int64 { DevelopmentBroker.topicBytesLimit }

    /// Creates a writer for the given topic.
    ///
    /// `wake` is called when a writer that was full may be able to accept records again.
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
