internal import CRdkafka
internal import ConnectorKit

/// A check, independent of the reader, that Kafka logs still contain the last record read from them.
///
/// Without it, a reader could unknowingly continue reading a topic that was deleted, recreated and refilled. Offsets,
/// log ends and epochs can look the same in the new topic, but the record before the read position differs. A topic is
/// recreated as a whole, so only one partition per topic is checked: the one with the newest record, which is retained
/// longest.
final class LogWitness: StreamWitness {
    /// The timeout for a broker response.
    ///
    /// `pauseMilliseconds` is the timeout of a single librdkafka call.
    private static let timeout = Duration.seconds(2)
    private static let pauseMilliseconds: Int32 = 50

    /// The time in which the monitor notices a deleted topic, even while it rests.
    private static let deletionTimeout = Duration.seconds(6)

    private let configuration: KafkaConfiguration
    private let landmarks: LogLandmarks
    private let monitor: LeaderMonitor

    /// The Kafka client.
    ///
    /// It is created on first use and then reused, because authentication takes longer than a check.
    private var client: KafkaClient?

    /// The partitions of the last check, which are drained later so that its checkpoint does not wait for that.
    private var unassignment: KafkaClient.Unassignment?

    init(_ configuration: KafkaConfiguration, _ landmarks: LogLandmarks, _ monitor: LeaderMonitor) {
        self.monitor = monitor
        self.configuration = configuration
        self.landmarks = landmarks
    }

    deinit { self.close() }

    func check(_ splits: [StreamSplit]) throws(ConnectorError) -> Bool {
        let deleted = self.monitor.report.deletedTopics
        var logs: [TopicPartition: PartitionProgress] = [:]
        for split in self.landmarks.all.merging(Self.newest(splits), uniquingKeysWith: { $1 }).values {
            guard let partition = TopicPartition(name: split.name), !deleted.contains(partition.topic) else { continue }
            logs[partition] = PartitionProgress(partition, next: split.position, recordTime: split.recordTime)
        }
        guard !logs.isEmpty else { return true }
        let isNew = self.client == nil
        guard self.connect() else { return false }
        let partitions = Array(logs.keys)
        self.drain()
        defer { self.unassignment = self.client?.startLeaving(partitions) }
        guard self.assign(Array(logs.values)) else { return false }
        if isNew { self.client?.requestLeaders() }
        let (limit, shortness) = (TimeLimit(Self.timeout), TimeLimit(PartitionProgress.shortnessTimeout))
        while logs.values.contains(where: \.isInDoubt) {
            let short = logs.values.first(where: \.isShort)
            if let short, shortness.isOver || self.isDeleted(short.partition) { return try self.refuse(short) }
            if short == nil, limit.isOver { return false }
            guard let event = self.nextEvent(), var log = logs[event.partition] else { continue }
            let outcome = event.apply(to: &log)
            logs[event.partition] = log
            if outcome == .foreign { return try self.refuse(log) }
            guard outcome == .restart, log.isInDoubt else { continue }
            self.client?.leave([event.partition])
            guard self.assign([log]) else { return false }
        }
        return true
    }

    private func isDeleted(_ partition: TopicPartition) -> Bool {
        self.monitor.report.deletedTopics.contains(partition.topic)
    }

    /// Throws for a log that lacks its record, or returns false if a topic of a pattern has just been deleted.
    private func refuse(_ log: PartitionProgress) throws(ConnectorError) -> Bool {
        let limit = TimeLimit(self.monitor.topics.isPattern ? Self.deletionTimeout : .zero)
        while !self.isDeleted(log.partition) {
            guard !limit.isOver else { throw log.foreignLog }
            _ = self.nextEvent()
        }
        return false
    }

    func close() {
        self.drain()
        self.client = nil
    }

    private func drain() {
        self.client?.finishLeaving(self.unassignment)
        self.unassignment = nil
    }

    /// Returns, for each topic, the split whose last record is the newest.
    private static func newest(_ splits: [StreamSplit]) -> [String: StreamSplit] {
        var newest: [String: StreamSplit] = [:]
        for split in splits where split.position > 0 {
            guard let time = split.recordTime, let partition = TopicPartition(name: split.name) else { continue }
            if time > newest[partition.topic]?.recordTime ?? .min { newest[partition.topic] = split }
        }
        return newest
    }

    // MARK: - Reading

    /// The result of reading a partition at an offset: a record, the end of the log, or an out-of-range error.
    private struct Event {
        enum Kind {
            case record(time: Int64?)
            case end
            case outOfRange
        }

        let partition: TopicPartition
        let position: Int64
        let kind: Kind

        func apply(to log: inout PartitionProgress) -> PartitionProgress.Outcome {
            switch self.kind {
            case .record(let time): log.take(position: self.position, time: time)
            case .end: log.reachEnd(at: self.position)
            case .outOfRange: log.handleOutOfRange()
            }
        }
    }

    /// Creates the Kafka client if necessary, and returns whether it is available.
    ///
    /// Failures are not reported here, because the readers report their cause.
    private func connect() -> Bool {
        guard self.client == nil else { return true }
        let properties = self.configuration.properties(
            preset: ConsumerProperties.preset,
            required: ConsumerProperties.witness(group: self.configuration.group)
        )
        guard let client = try? KafkaClient(.consumer, self.configuration, properties: properties) else { return false }
        self.client = consume client
        return true
    }

    private func assign(_ logs: [PartitionProgress]) -> Bool {
        guard let handle = unsafe self.client?.handle else { return false }
        var list = TopicPartitionList(capacity: logs.count)
        for log in logs { list.append(log.partition, offset: log.start ?? Int64(RD_KAFKA_OFFSET_BEGINNING)) }
        let error = unsafe list.withPointer { unsafe rd_kafka_incremental_assign(handle, $0) }
        return unsafe KafkaFailure(consuming: error) == nil
    }

    /// Waits briefly for the next event, and returns nil if no event about a partition's log arrives.
    private func nextEvent() -> Event? {
        guard let queue = unsafe self.client?.queue,
            let message = unsafe rd_kafka_consume_queue(queue, Self.pauseMilliseconds)
        else { return nil }
        defer { unsafe rd_kafka_message_destroy(message) }
        guard let name = unsafe message.pointee.rkt.flatMap({ unsafe rd_kafka_topic_name($0) }) else { return nil }
        let partition = unsafe TopicPartition(topic: String(cString: name), partition: message.pointee.partition)
        let kind: Event.Kind
        switch unsafe message.pointee.err {
        case RD_KAFKA_RESP_ERR_NO_ERROR:
            kind = .record(time: unsafe KafkaReader.time(of: message))
        case RD_KAFKA_RESP_ERR__PARTITION_EOF: kind = .end
        case let code:
            guard KafkaFailure(code).kind == .positionOutOfRange else { return nil }
            kind = .outOfRange
        }
        return unsafe Event(partition: partition, position: message.pointee.offset, kind: kind)
    }
}
