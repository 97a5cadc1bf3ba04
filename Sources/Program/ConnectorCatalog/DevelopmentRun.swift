package import ConnectorKit
internal import KafkaConnector
internal import Locks
internal import Platform

/// An embedded Kafka broker that exists for the duration of one run, and whose topics can be filled in advance.
///
/// Isolation: one thread.
package final class DevelopmentRun {
    private let broker: DevelopmentBroker
    private var contents: [String: TopicContents] = [:]
    private static let timeoutMilliseconds: Int64 = 60_000
    private static let samplingTimeout = Duration.seconds(5)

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

    /// The topics to which the jobs of this process write.
    private static let written = Mutex<Set<String>>([])

    static func noteWritten(_ topics: [String]) { Self.written.withLock { $0.formUnion(topics) } }

    package var writtenTopics: [String] { Self.written.withLock { $0.sorted() } }

    /// Returns the number of messages that a topic holds, and at most `limit` of them.
    package func sample(of topic: String, limit: Int) throws(ConnectorError) -> (count: Int, messages: [[UInt8]]) {
        let options: [String: SettingValue] = [CorrectionHeader.option: .boolean(true)]
        let call = ConnectorSettings(name: "kafka-topic", arguments: [.string(topic)], options: options)
        guard let log = try KafkaConnector(defaults: self.defaults).makeSource(call)?.capabilities.log else {
            return (0, [])
        }
        let ranges = try log.ranges(isWhole: true) { _ in }
        let (count, wakeup) = (ranges.reduce(0) { $0 + $1.offsets.count }, Wakeup())
        guard count > 0 else { return (0, []) }
        let reader = try log.makeLogReader { wakeup.signal() }
        defer { reader.close() }
        try reader.add(ranges.map { StreamSplit(name: $0.name, position: $0.offsets.lowerBound) })
        let (block, deadline) = (MessageBlock(capacity: limit), ContinuousClock.Instant.current + Self.samplingTimeout)
        var messages: [[UInt8]] = []
        while messages.count < min(count, limit), .current < deadline {
            try reader.poll(into: block)
            if block.count == 0 { wakeup.wait(milliseconds: 20) }
            for index in 0..<block.count {
                var line: [UInt8] = []
                if let key = unsafe block[index].key { line = unsafe Array(key) + [UInt8(ascii: "\t")] }
                if let value = unsafe block[index].value { line += unsafe Array(value) } else { line += "null".utf8 }
                messages.append(line)
            }
        }
        return (count, Array(messages.prefix(limit)))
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
