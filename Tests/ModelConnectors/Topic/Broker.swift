import ConnectorKit
import CoreTypes

/// A model of a Kafka cluster, with the operations of its operator and of other clients.
package struct Broker: ModelState {
    package struct Message: Codable, Hashable, Sendable {
        package var key: [UInt8]?

        /// The value, or nil for a tombstone.
        package var value: [UInt8]?
        package var timestamp: Int64
        /// Whether the message has a header, which in the model is always that of a correction.
        var isCorrection = false

        package var keyText: String? { self.key.map { String(decoding: $0, as: UTF8.self) } }
        package var text: String? { self.value.map { String(decoding: $0, as: UTF8.self) } }
    }

    /// The log of one partition.
    struct Log: Codable {
        /// The message at each offset, which is nil if it was aborted or the offset holds the end of a transaction.
        var entries: [Message?] = []

        /// The first offset that retention has kept.
        var start: Int64 = 0

        /// The offsets that each open transaction has written.
        var uncommitted: [String: [Int64]] = [:]

        var end: Int64 { Int64(self.entries.count) }

        /// The offset before which no transaction is open.
        var stableEnd: Int64 { self.uncommitted.values.compactMap(\.first).min() ?? self.end }

        /// Returns the first visible message at or after an offset whose timestamp is at least `time`.
        func first(from offset: Int64, time: Int64 = .min) -> (offset: Int64, message: Message)? {
            for offset in stride(from: offset, to: self.stableEnd, by: 1) {
                if let message = self.entries[Int(offset)], message.timestamp >= time { return (offset, message) }
            }
            return nil
        }

        /// Throws if the log evidently lacks the last record that was read from a split.
        func verify(_ split: StreamSplit) throws(ConnectorError) {
            guard let time = split.recordTime, split.position > self.start else { return }
            if split.position <= self.end, self.entries[Int(split.position) - 1]?.timestamp ?? time == time { return }
            let message =
                "cannot read \(split.name) at position \(split.position): the preceding record differs from the last "
                + "record that was read, which means that the topic was recreated or truncated; start the job without "
                + "its checkpoints, with :from 'earliest or 'latest"
            throw ConnectorError(.external, retry: .never, message).with(.lostInput)
        }
    }

    package static var system: ModelSystem { .broker }

    var topics: [String: [Log]] = [:]
    var producers: [String: Producer] = [:]

    /// The committed markers by topic and group.
    var markers: [String: [String: Marker]] = [:]

    /// The published positions by topic, group and partition.
    var positions: [String: [String: [Int: Int64]]] = [:]

    package init() {}

    /// Creates a topic unless it exists.
    package mutating func create(_ topic: String, partitions: Int) {
        if self.topics[topic] == nil { self.topics[topic] = Array(repeating: Log(), count: partitions) }
    }

    package mutating func append(_ topic: String, partition: Int, key: String? = nil, value: String?, timestamp: Int64)
    {
        precondition(self.topics[topic] != nil, "the topic must be created first")
        let message = Message(
            key: key.map { Array($0.utf8) },
            value: value.map { Array($0.utf8) },
            timestamp: timestamp
        )
        self.topics[topic]?[partition].entries.append(message)
    }

    package mutating func addPartition(_ topic: String) { self.topics[topic]?.append(Log()) }

    /// Deletes the messages before an offset, but stops at an open transaction.
    package mutating func expire(_ topic: String, partition: Int, before offset: Int64 = .max) {
        guard let log = self.topics[topic]?[partition] else { return }
        self.topics[topic]?[partition].start = max(log.start, min(offset, log.stableEnd))
    }

    /// Replaces a topic with an empty one, which also deletes its markers and published positions.
    package mutating func recreate(_ topic: String, partitions: Int? = nil) {
        let old = self.topics.removeValue(forKey: topic)
        (self.markers[topic], self.positions[topic]) = (nil, nil)
        self.create(topic, partitions: partitions ?? old?.count ?? 1)
    }

    /// Returns the messages of each partition that have become visible, including those that have expired since.
    package func committed(_ topic: String) -> [[Message]] {
        self.topics[topic, default: []].map { $0.entries.prefix(Int($0.stableEnd)).compactMap(\.self) }
    }

    /// Returns the position of each partition that readers have published; those without a group share the empty name.
    package func published(_ topic: String, group: String = "") -> [Int: Int64] { self.positions[topic]?[group] ?? [:] }

    func logs(of topic: String) throws(ConnectorError) -> [Log] {
        guard let logs = self.topics[topic] else { throw Self.unknown(topic) }
        return logs
    }

    func log(of split: StreamSplit) throws(ConnectorError) -> Log {
        let (topic, number) = split.topicPartition
        guard let logs = self.topics[topic], logs.indices.contains(number) else { throw Self.unknown(split.name) }
        return logs[number]
    }

    private static func unknown(_ name: String) -> ConnectorError {
        let message = "cannot use \(name): unknown topic or partition; check the name, or create the topic"
        return ConnectorError(.user, retry: .never, message)
    }
}

extension StreamSplit {
    /// The parts of a name such as `clicks/3`.
    var topicPartition: (topic: String, number: Int) {
        let topic = self.name.prefix { $0 != "/" }
        return (String(topic), Int(self.name.dropFirst(topic.count + 1)) ?? -1)
    }
}
