public import ConnectorKit

/// A sink that writes to a Kafka topic, with either at-least-once or exactly-once delivery.
///
/// Exactly-once output is committed one checkpoint at a time.
public struct KafkaSink: Sink, ExactlyOnceSink {
    let topic: String
    public let wantsExactlyOnce: Bool?
    let configuration: KafkaConfiguration
    private let witness: OutputWitness
    private let choosesPartitions: Bool
    private let available: AvailablePartitions

    init(topic: String, wantsExactlyOnce: Bool?, choosesPartitions: Bool, configuration: KafkaConfiguration) {
        self.choosesPartitions = choosesPartitions
        self.available = AvailablePartitions(topic: topic, configuration)
        (self.topic, self.wantsExactlyOnce, self.configuration) = (topic, wantsExactlyOnce, configuration)
        self.witness = OutputWitness(topic: topic)
    }

    public var summary: String { "Kafka topic \(self.topic)" }

    public var wantsTimeOrder: Bool { true }

    public var recordForm: OutputForm { .messages }

    /// Checks that the topic exists.
    ///
    /// A missing topic is created if the brokers create topics automatically.
    public func prepareStream() throws(ConnectorError) {
        let partitions = try TopicDirectory(self.configuration, createsTopics: true).partitions(of: self.topic)
        self.available.start(count: partitions.count)
        self.witness.start(self.configuration)
    }

    public func makeStreamWriter(
        subtask: Int,
        content: SinkContent,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> any StreamWriter {
        try KafkaWriter(topic: self.topic, self.configuration, self.witness, self.available, wake: wake)
    }

    public func makeDelivery(_ identity: DeliveryIdentity) throws(ConnectorError) -> any StreamDelivery {
        KafkaDelivery(topic: self.topic, identity, self.configuration, self.witness, self.available)
    }

    public func prepare() throws(ConnectorError) {
        throw self.refusal
    }

    public func makeWriter(
        partition: Int,
        attempt: Int,
        contentType: SinkContent
    ) throws(ConnectorError) -> any SinkWriter {
        throw self.refusal
    }

    public func commit(_ parts: [SinkPart]) throws(ConnectorError) {
        throw self.refusal
    }

    public func abort() {}

    private var refusal: ConnectorError {
        let message = "cannot write to \(self.summary) directly: a batch job must get its sink from the catalogue"
        return ConnectorError(.user, retry: .never, message)
    }
}

extension KafkaSink: CapableSink {
    package var sinkCapabilities: SinkCapabilities {
        let partitioner = KeyPartitioner(self.configuration)
        return .init {
            $0.probe = self.probe
            $0.outputEnds = self.witness.outputEnds
            let groups = WriterGroups(topic: self.topic, configuration: self.configuration)
            $0.writerMarkers = WriterMarkers(writer: groups.writer, record: groups.record)
            $0.sharing = WriterSharing(join: { _, _ in
                self.witness.start(self.configuration)
                return true
            })
            $0.partitioning = OutputPartitioning(
                count: { () throws(ConnectorError) in
                    try TopicDirectory(self.configuration).partitions(
                        of: self.topic,
                        waiting: TopicDirectory.propagationTimeout
                    ).count
                },
                assign: { partitioner.assign($0, from: $1, count: $2, to: &$3) }
            )
            $0.validate = self.available.check
            if self.choosesPartitions { $0.partitioning?.availableCount = self.available.count }
        }
    }

    package func probe(within timeout: Duration) throws(ConnectorError) {
        let directory = try TopicDirectory(self.configuration, timeout: timeout)
        // This request goes to the leader of every partition.
        _ = try directory.firstPositions(of: try directory.partitions(of: self.topic))
    }
}
