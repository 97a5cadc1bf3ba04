internal import CRdkafka
internal import ConnectorKit

/// A writer that delivers one subtask's records to Kafka at least once.
///
/// A broker restart can occasionally cause a fatal producer error in librdkafka. The writer then creates a new producer
/// and resends the unacknowledged records.
final class KafkaWriter: StreamWriter {
    /// The maximum number of consecutive producer failures without a successful delivery in between.
    private static let replacementLimit = 5

    private let topic: String
    private let configuration: KafkaConfiguration
    private let wake: @Sendable () -> Void
    private let witness: OutputWitness
    private let available: AvailablePartitions
    private var producer: TopicProducer?
    private var notices: ClientNotices

    /// The undelivered records from a failed producer.
    ///
    /// The first `resentCount` of them have been passed to the new producer.
    private var returned = OutputBlock()
    private var resentCount = 0
    private var replacementCount = 0

    init(
        topic: String,
        _ configuration: KafkaConfiguration,
        _ witness: OutputWitness,
        _ available: AvailablePartitions,
        wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) {
        (self.witness, self.available) = (witness, available)
        self.topic = topic
        self.configuration = configuration
        self.wake = wake
        let producer = try Self.makeProducer(topic, configuration, wake)
        producer.client.notices.offsets = witness.offsets
        self.notices = producer.client.notices
        self.producer = consume producer
    }

    private static func makeProducer(
        _ topic: String,
        _ configuration: KafkaConfiguration,
        _ wake: @escaping @Sendable () -> Void
    ) throws(ConnectorError) -> TopicProducer {
        let properties = configuration.properties(
            preset: ProducerProperties.preset,
            required: ProducerProperties.writer
        )
        return try TopicProducer(
            topic: topic,
            configuration,
            properties: properties,
            keepsUndelivered: true,
            wake: wake
        )
    }

    /// The `rd_kafka_t` of the current producer.
    var handle: OpaquePointer? { unsafe self.producer?.client.handle }

    var warning: String? {
        // Only a delivery clears the warning, so it may be outdated if no record is waiting.
        guard (self.producer?.pendingCount ?? 0) > 0 else { return nil }
        return self.notices.warning.map { "\(self.configuration): \(self.configuration.redacted($0.reason))" }
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        guard try self.serve() else { return 0 }
        try self.available.check(records, from: first)
        var index = first
        try self.accept(records, from: &index)
        return index - first
    }

    func flush() throws(ConnectorError) -> Bool {
        guard try self.serve(), (self.producer?.pendingCount ?? 0) == 0 else { return false }
        self.replacementCount = 0
        return true
    }

    func close() {
        self.producer = nil
    }

    /// Passes as many records to the producer as fit in its queue.
    private func accept(_ records: OutputBlock, from index: inout Int) throws(ConnectorError) {
        guard case .refused(let record) = self.producer?.accept(records, from: &index) else { return }
        // A producer that has failed fatally rejects all records, and the next call replaces it.
        if self.producer?.fatalFailure == nil { throw self.error(record.failure, record) }
    }

    /// Processes delivery reports and resends the records that a failed producer did not deliver.
    ///
    /// Returns whether the current producer has accepted all of those records.
    private func serve() throws(ConnectorError) -> Bool {
        self.producer?.client.serve()
        self.witness.check(self.notices)
        if self.notices.undelivered != nil || self.notices.failure != nil { try self.replaceProducer() }
        guard self.resentCount < self.returned.count else { return true }
        try self.accept(self.returned, from: &self.resentCount)
        guard self.resentCount == self.returned.count else { return false }
        self.returned.removeAll()
        self.resentCount = 0
        return true
    }

    /// Replaces a producer that has failed fatally.
    ///
    /// Throws if a working producer cannot deliver a record, or if a new producer would fail too.
    private func replaceProducer() throws(ConnectorError) {
        let undelivered = self.notices.undelivered
        guard let failure = self.producer?.fatalFailure else {
            guard let undelivered else { return }
            throw self.error(undelivered.failure, undelivered)
        }
        // A producer without a transactional ID cannot be fenced, so this error means that the brokers no longer have
        // its state.
        let isTransient = failure.kind.retry != .never || failure.kind == .fenced
        guard isTransient, self.replacementCount < Self.replacementLimit, self.producer?.purge() == true else {
            throw self.error(failure, undelivered)
        }
        self.replacementCount += 1
        let backlog = OutputBlock()
        for record in self.notices.takeReturned() { backlog.append(record) }
        for index in self.resentCount..<self.returned.count {
            unsafe self.returned.withRecord(index) { key, value, timestamp in
                unsafe backlog.append(key: key, value: value, timestamp: timestamp)
            }
            unsafe self.returned.withHeaders(index) { unsafe backlog.appendHeaders($0) }
        }
        self.returned = backlog
        self.resentCount = 0
        let producer = try Self.makeProducer(self.topic, self.configuration, self.wake)
        producer.client.notices.offsets = self.notices.offsets
        self.notices = producer.client.notices
        self.producer = consume producer
    }

    private func error(_ failure: KafkaFailure, _ record: UndeliveredRecord?) -> ConnectorError {
        let attempt = record.map { "write \($0.summary) to topic \(self.topic)" } ?? "write to topic \(self.topic)"
        return failure.error(attempt, self.configuration)
    }
}

extension OutputBlock {
    fileprivate func append(_ record: ReturnedRecord) {
        unsafe Self.withBytes(record.key) { key in
            unsafe Self.withBytes(record.value) { value in
                unsafe self.append(key: key, value: value, timestamp: record.timestamp)
            }
        }
        unsafe record.headers.withUnsafeBytes { unsafe self.appendHeaders($0) }
    }

    private static func withBytes(_ bytes: [UInt8]?, _ body: (UnsafeRawBufferPointer?) -> Void) {
        guard let bytes else {
            body(nil)
            return
        }
        unsafe bytes.withUnsafeBytes { unsafe body($0) }
    }
}
