internal import CRdkafka
internal import ConnectorKit

/// A client for blocking queries about a cluster's topics.
///
/// All of its queries share one deadline.
struct TopicDirectory: ~Copyable {
    /// The timeout for fetching topic metadata and offsets.
    static let timeout = Duration.seconds(30)

    /// The maximum number of partitions of one source.
    static let partitionLimit = 100_000

    /// The number of topics above which one request for all topics replaces a request for each.
    private static let singleRequestLimit = 4

    /// The timeout for a broker to automatically create a missing topic.
    private static let creationTimeout = Duration.seconds(5)

    /// The time that a broker is given to learn of a topic whose creation has been acknowledged.
    static let propagationTimeout = Duration.seconds(2)

    /// The longest wait for a missing topic, which ends before `weir submit` stops waiting.
    private static let arrivalTimeout = Duration.seconds(15)

    /// The delay between attempts, and the timeout of the first attempt.
    private static let retryMilliseconds: Int32 = 100
    private static let firstTryMilliseconds: Int32 = 2_000

    private let client: KafkaClient
    private let configuration: KafkaConfiguration
    private var limit: TimeLimit
    private let createsTopics: Bool
    private let group: String?
    private let notify: @Sendable (String) -> Void

    /// Creates the client, which connects in the background.
    ///
    /// If `createsTopics` is true, querying a missing topic triggers automatic topic creation, as writing to it would.
    /// `notify` is called with the reason whenever a request is retried.
    init(
        _ configuration: KafkaConfiguration,
        group: String? = nil,
        createsTopics: Bool = false,
        seesUncommitted: Bool = false,
        timeout: Duration = timeout,
        notify: @escaping @Sendable (String) -> Void = { _ in }
    ) throws(ConnectorError) {
        var observer = ConsumerProperties.observer(group: group ?? configuration.group)
        if seesUncommitted { observer["isolation.level"] = "read_uncommitted" }
        // Use the producer properties, so that conflicting settings are detected here.
        let properties =
            createsTopics
            ? configuration.properties(preset: ProducerProperties.preset, required: ProducerProperties.writer)
            : configuration.properties(preset: ConsumerProperties.preset, required: observer)
        self.client = try KafkaClient(createsTopics ? .producer : .observer, configuration, properties: properties)
        self.configuration = configuration
        self.limit = TimeLimit(timeout)
        (self.createsTopics, self.group) = (createsTopics, group ?? configuration.group)
        self.notify = notify
    }

    /// Gives the following queries a new deadline, and discards the events that have accumulated.
    mutating func renewDeadline() {
        self.limit = TimeLimit(self.limit.duration)
        self.client.serve()
    }

    /// Returns the sorted names of all topics.
    func topicNames() throws(ConnectorError) -> [String] {
        try self.metadata(of: nil, "list the topics").map(\.name).sorted()
    }

    /// Returns the partitions of a topic in order, and throws if the topic does not exist within `timeout`.
    func partitions(of topic: String, waiting timeout: Duration = .zero) throws(ConnectorError) -> [TopicPartition] {
        let attempt = "list the partitions of topic \(topic)"
        let timeout = min(timeout, Self.arrivalTimeout)
        let creation = TimeLimit(self.createsTopics ? Self.creationTimeout : timeout)
        var silence = timeout > Self.propagationTimeout ? TimeLimit(Self.propagationTimeout) : nil
        while true {
            let found = try self.metadata(of: topic, attempt).first { $0.name == topic }
            let failure = found?.failure ?? (found == nil ? KafkaFailure(RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC) : nil)
            guard let failure else {
                let count = found?.partitionCount ?? 0
                return (0..<count).map { TopicPartition(topic: topic, partition: Int32($0)) }
            }
            let isTransient = failure.kind == .unsettled || failure.kind == .unknownTopic && !creation.isOver
            // A request near the deadline would time out, and hide that the topic is missing.
            let margin = failure.kind == .unknownTopic ? Self.firstTryMilliseconds / 2 : 0
            guard isTransient, self.limit.milliseconds() > margin else {
                throw self.error(failure, attempt)
            }
            if failure.kind == .unknownTopic, !self.createsTopics {
                ConnectorCaller.current?.noteMissingInput?(topic)
            }
            if failure.kind == .unknownTopic, silence?.isOver == true {
                silence = nil
                let text = "topic \(topic) does not exist in \(self.configuration)"
                self.notify(text)
                ConnectorCaller.current?.warn?(
                    "\(text); the stream waits up to \(timeout.components.seconds) seconds for it"
                )
            }
            self.client.serve(milliseconds: Self.retryMilliseconds)
        }
    }

    /// Returns the number of partitions of each selected topic.
    func partitionCounts(of selection: TopicSelection) throws(ConnectorError) -> [String: Int] {
        var counts: [String: Int] = [:]
        if case .names(let names) = selection, names.count <= Self.singleRequestLimit {
            for name in names { counts[name] = try self.partitions(of: name).count }
            return counts
        }
        for topic in try self.metadata(of: nil, "list the topics") where try selection.selects(topic.name) {
            if topic.failure?.kind != .unknownTopic { counts[topic.name] = topic.partitionCount }
        }
        return counts
    }

    /// Returns whether consumers have joined a group, which Weir never does, or false if the brokers do not report it.
    func hasSubscribers(group: String) -> Bool {
        var list: UnsafePointer<rd_kafka_group_list>?
        _ = unsafe rd_kafka_list_groups(self.client.handle, group, &list, Self.firstTryMilliseconds)
        guard let list = unsafe list else { return false }
        defer { unsafe rd_kafka_group_list_destroy(list) }
        return (0..<Int(unsafe list.pointee.group_cnt)).contains { index in
            let found = unsafe list.pointee.groups[index]
            // librdkafka describes only the groups that ListGroups has returned. DescribeGroups denies that such a group
            // exists if its consumers use the protocol of Kafka 4.
            let state = unsafe found.state.map { unsafe String(cString: $0) }
            if unsafe state == "Dead" || found.err == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND { return true }
            // A group keeps its protocol type after its last member has left.
            return unsafe found.member_cnt > 0 || (found.protocol_type?.pointee ?? 0) != 0
        }
    }

    /// Returns the offset of the first record of each partition.
    func firstPositions(of partitions: [TopicPartition]) throws(ConnectorError) -> [Int64] {
        try self.edges(of: partitions, Int64(RD_KAFKA_OFFSET_BEGINNING), "find the first records")
    }

    /// Returns the offset after the last record of each partition.
    func endPositions(of partitions: [TopicPartition]) throws(ConnectorError) -> [Int64] {
        try self.edges(of: partitions, Int64(RD_KAFKA_OFFSET_END), "find the last records")
    }

    /// Returns, for each partition, the first offset whose timestamp is at or after `time`, or nil if there is none
    /// yet.
    func positions(of partitions: [TopicPartition], at time: Int64) throws(ConnectorError) -> [Int64?] {
        let attempt = "find the records at time \(time)"
        return try self.positions(of: partitions, at: time, attempt)
    }

    /// Returns the group's committed offset for each partition, or nil if it has none.
    func committedPositions(of partitions: [TopicPartition]) throws(ConnectorError) -> [Int64?] {
        let attempt = "read the offsets of group \(self.group ?? "")"
        let nowhere = Int64(RD_KAFKA_OFFSET_INVALID)
        return try unsafe self.positions(of: partitions, asking: nowhere, attempt) { list, milliseconds in
            guard self.client.notices.groupDenial == nil else { return RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED }
            return unsafe rd_kafka_committed(self.client.handle, list, milliseconds)
        }
    }

    /// Sets the group's offset for a partition.
    func commit(_ offset: Int64, for partition: TopicPartition) throws(ConnectorError) {
        try self.ask("set the offset of group \(self.group ?? "")", silence: "its coordinator is not responding") { _ in
            var list = TopicPartitionList(capacity: 1)
            list.append(partition, offset: offset)
            let isAsynchronous: Int32 = 0
            let code = unsafe list.withPointer { unsafe rd_kafka_commit(self.client.handle, $0, isAsynchronous) }
            return code == RD_KAFKA_RESP_ERR_NO_ERROR ? list.firstFailure : KafkaFailure(code)
        }
    }

    // MARK: - Queries

    private struct Topic {
        let name: String
        let failure: KafkaFailure?
        let partitionCount: Int
    }

    private func metadata(of topic: String?, _ attempt: String) throws(ConnectorError) -> [Topic] {
        let native = unsafe topic.flatMap { unsafe rd_kafka_topic_new(self.client.handle, $0, nil) }
        defer { unsafe native.map { unsafe rd_kafka_topic_destroy($0) } }
        var topics: [Topic] = []
        try self.ask(attempt, silence: "no broker is responding") { milliseconds in
            var reply: UnsafePointer<rd_kafka_metadata>?
            let all: Int32 = topic == nil ? 1 : 0
            let code = unsafe rd_kafka_metadata(self.client.handle, all, native, &reply, milliseconds)
            guard code == RD_KAFKA_RESP_ERR_NO_ERROR, let reply = unsafe reply else { return KafkaFailure(code) }
            defer { unsafe rd_kafka_metadata_destroy(reply) }
            topics = (0..<Int(unsafe reply.pointee.topic_cnt)).map { index in
                let topic = unsafe reply.pointee.topics[index]
                let failed = unsafe topic.err != RD_KAFKA_RESP_ERR_NO_ERROR
                return unsafe Topic(
                    name: String(cString: topic.topic),
                    failure: failed ? KafkaFailure(topic.err) : nil,
                    partitionCount: Int(topic.partition_cnt)
                )
            }
            return nil
        }
        return topics
    }

    /// Returns the start or end offsets of the given partitions.
    ///
    /// The Kafka protocol uses special timestamps to denote the start and end of a log, so one request per broker is
    /// enough.
    private func edges(
        of partitions: [TopicPartition],
        _ edge: Int64,
        _ attempt: String
    ) throws(ConnectorError) -> [Int64] {
        let positions = try self.positions(of: partitions, at: edge, attempt).compactMap { $0 }
        guard positions.count == partitions.count else {
            throw self.error(KafkaFailure(RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION), attempt)
        }
        return positions
    }

    private func positions(
        of partitions: [TopicPartition],
        at time: Int64,
        _ attempt: String
    ) throws(ConnectorError) -> [Int64?] {
        try unsafe self.positions(of: partitions, asking: time, attempt) { list, milliseconds in
            unsafe rd_kafka_offsets_for_times(self.client.handle, list, milliseconds)
        }
    }

    private func positions(
        of partitions: [TopicPartition],
        asking offset: Int64,
        _ attempt: String,
        _ call: (UnsafeMutablePointer<rd_kafka_topic_partition_list_t>, Int32) -> rd_kafka_resp_err_t
    ) throws(ConnectorError) -> [Int64?] {
        var positions: [Int64?] = []
        // Any broker can answer a request for metadata, but this request needs specific ones.
        try self.ask(attempt, silence: "at least one broker is not responding") { milliseconds in
            var list = TopicPartitionList(capacity: partitions.count)
            for partition in partitions { list.append(partition, offset: offset) }
            let code = unsafe list.withPointer { unsafe call($0, milliseconds) }
            // If no partition has a leader, the call reports unknown partitions, and each partition carries the actual
            // cause.
            let overall = code == RD_KAFKA_RESP_ERR_NO_ERROR ? nil : KafkaFailure(code)
            if let overall, overall.kind != .unknownTopic { return overall }
            if let failure = list.firstFailure ?? overall { return failure }
            // A negative offset is a sentinel, not a position.
            positions = (0..<list.count).map { list.offset(at: $0) }.map { $0 < 0 ? nil : $0 }
            return nil
        }
        return positions
    }

    /// Retries a request until it succeeds, fails permanently or times out.
    private func ask(
        _ attempt: String,
        silence: String,
        _ request: (_ milliseconds: Int32) -> KafkaFailure?
    ) throws(ConnectorError) {
        var tryMilliseconds = Self.firstTryMilliseconds
        var tryCount = 0
        while true {
            guard let failure = request(self.limit.milliseconds(atMost: tryMilliseconds)) else { return }
            self.client.serve()
            // The library retries a login with a wrong password indefinitely.
            if let warning = self.client.notices.warning, warning.kind == .notAuthenticated {
                throw self.error(warning, attempt)
            }
            let isTransient = failure.kind == .unreachable || failure.kind == .unsettled
            guard isTransient, !self.limit.isOver else { throw self.error(failure, attempt) }
            tryCount += 1
            self.reportRetry(tryCount, failure, silence: silence)
            self.client.serve(milliseconds: Self.retryMilliseconds)
            tryMilliseconds = 2 * min(tryMilliseconds, .max / 2)
        }
    }

    private func error(_ failure: KafkaFailure, _ attempt: String) -> ConnectorError {
        self.cause(of: failure).error("\(attempt) of \(self.configuration)", self.configuration)
    }

    /// Returns the underlying cause of a failure.
    ///
    /// For a timeout, this is the last connection error, which is more informative.
    private func cause(of failure: KafkaFailure) -> KafkaFailure {
        failure.kind == .unreachable ? self.client.notices.warning ?? failure : failure
    }

    private func reportRetry(_ count: Int, _ failure: KafkaFailure, silence: String) {
        let reason = self.configuration.redacted(self.cause(of: failure).reason)
        let what = failure.kind == .unreachable ? silence : "the brokers are not ready"
        self.notify("\(what) (\(self.configuration), tried \(count == 1 ? "once" : "\(count) times")): \(reason)")
    }
}
