package import ConnectorKit
internal import KafkaConnector
internal import Platform

/// An embedded Kafka broker that exists for the duration of one run, and whose topics can be filled in advance.
///
/// Isolation: one thread.
package final class DevelopmentRun {
    private let broker: DevelopmentBroker
    private var contents: [String: TopicContents] = [:]
    private static let timeoutMilliseconds: Int64 = 60_000

    /// The default connector settings, which direct programs to this broker even if they specify another.
    package let defaults: [String: String]

    /// Starts a broker with the given topics, each of which has one partition so that it keeps its order.
    ///
    /// Other topics are created on first use.
    package init(topics: [String]) throws(ConnectorError) {
        let broker = try DevelopmentBroker(topics: topics, partitionCount: 1)
        self.broker = broker
        // Shorten the fetch wait, because by default the broker delays an empty response by half a second.
        self.defaults = [
            "kafka.brokers": broker.brokers, "kafka.fetch.wait.max.ms": "10", DevelopmentBroker.setting: broker.brokers,
        ]
    }

    package var brokers: String { self.broker.brokers }

    /// The maximum number of bytes that can be loaded into a topic.
    package static var topicBytesLimit: Int64 { DevelopmentBroker.topicBytesLimit }

    /// Adds records to those that ``load()`` writes to a topic, and returns false if they no longer fit.
    package func add(_ block: OutputBlock, to topic: String) -> Bool {
        self.contents[topic, default: TopicContents()].append(block)
        return self.contents[topic]?.byteCount ?? 0 <= TopicContents.bytesLimit
    }

    /// Writes the added records to their topics.
    package func load() throws(ConnectorError) {
        for (topic, contents) in exchange(&self.contents, with: [:])
        where contents.count > 0 && !self.send(contents, to: topic) {
            throw ConnectorError(
                .internal,
                retry: .never,
                "cannot fill topic \(topic): the broker did not accept the records"
            )
        }
    }

    private func send(_ contents: TopicContents, to topic: String) -> Bool {
        guard let port = self.brokers.split(separator: ":").last.flatMap({ UInt16($0) }),
            let socket = try? StreamSocket.connect(loopbackPort: port),
            unsafe contents.request(topic: topic).withUnsafeBytes({ unsafe socket.send(all: $0) })
        else { return false }
        socket.setReadTimeout(Self.timeoutMilliseconds)
        var (response, count) = ([UInt8](repeating: 0, count: TopicContents.responseBytes(topic: topic)), 0)
        while count < response.count {
            let received = unsafe response[count...].withUnsafeMutableBytes { unsafe socket.receive(into: $0) }
            guard received > 0 else { return false }
            count += received
        }
        return response.suffix(2) == [0, 0]
    }
}
