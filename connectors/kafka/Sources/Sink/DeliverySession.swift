internal import CRdkafka
internal import ConnectorKit

/// A producer session that writes each checkpoint's output in a Kafka transaction, under one transactional ID.
///
/// ## Order of calls
/// Call `fence` and `readMarker`, and then repeat `begin`, `write`…, `flush`, `mark`, `commit` any number of times.
/// After an error, only `abort` may be called.
struct DeliverySession: ~Copyable {
    /// The timeout for reaching the coordinator and for cleaning up the transactions of fenced producers.
    static let openTimeout = Duration.seconds(60)

    /// The timeout for aborting a transaction.
    ///
    /// If it expires, the next session's `fence` aborts the transaction.
    static let abortTimeout = Duration.seconds(10)

    /// The delay between retries, which also applies while waiting for space in the producer's queue.
    private static let retryMilliseconds: Int32 = 100

    /// The timeout for aborting a transaction after the delivery was interrupted.
    private static let interruptedTimeout = Duration.seconds(1)

    /// The timeout for the delivery report that explains a failed transaction.
    private static let causeTimeout = Duration.seconds(2)

    /// The timeout of a single resumable librdkafka call.
    ///
    /// It is short so that the operation can be interrupted.
    private static let callMilliseconds: Int32 = 5_000

    private let topic: String
    private let identity: DeliveryIdentity
    private let configuration: KafkaConfiguration
    private let partitioner: KeyPartitioner
    private var producer: TopicProducer
    private let markerReader: KafkaClient
    private let interruption: Interruption
    private let transactionTimeout: Duration

    /// The deadline of the current transaction, or nil before the first one.
    private var transactionLimit: TimeLimit?
    private(set) var marker: Int64?

    /// The ID of the run that committed the checkpoint marker found by ``readMarker()``.
    private(set) var markerWriter = ""

    init(
        topic: String,
        _ identity: DeliveryIdentity,
        _ configuration: KafkaConfiguration,
        _ interruption: Interruption = Interruption(),
        batchBytes: Int? = nil
    ) throws(ConnectorError) {
        var required = ProducerProperties.delivery(identity.transactionalID, configuration)
        required["batch.size"] = batchBytes.map { String($0) }
        let producer = try TopicProducer(
            topic: topic,
            configuration,
            properties: configuration.properties(preset: ProducerProperties.deliveryPreset, required: required)
        )
        // Only a committed marker is valid, regardless of the isolation level that the program sets for its own topics.
        let markerReader = try Self.makeMarkerReader(identity, configuration, isolation: "read_committed")
        self.interruption = interruption
        self.transactionTimeout = .milliseconds(ProducerProperties.transactionMilliseconds(configuration))
        self.topic = topic
        self.identity = identity
        self.configuration = configuration
        self.partitioner = KeyPartitioner(configuration)
        self.producer = consume producer
        self.markerReader = consume markerReader
    }

    var notices: ClientNotices { self.producer.client.notices }

    /// The first record that the producer accepted but could not deliver.
    var undelivered: UndeliveredRecord? { self.producer.client.notices.undelivered }

    private static func makeMarkerReader(
        _ identity: DeliveryIdentity,
        _ configuration: KafkaConfiguration,
        isolation: String
    ) throws(ConnectorError) -> KafkaClient {
        var required = ConsumerProperties.reader(group: identity.markerGroup)
        required["isolation.level"] = isolation
        return try KafkaClient(
            .consumer,
            configuration,
            properties: configuration.properties(preset: ConsumerProperties.preset, required: required)
        )
    }

    /// Fences all earlier producers with this transactional ID, and ends their open transactions.
    mutating func fence(within timeout: Duration = openTimeout) throws(ConnectorError) {
        let limit = TimeLimit(timeout)
        try unsafe self.perform("take over the transactions of \(self.identity.transactionalID)", limit) {
            milliseconds in
            unsafe rd_kafka_init_transactions(self.producer.client.handle, milliseconds)
        }
    }

    /// Returns the number of the last delivered checkpoint, or nil if Kafka has no checkpoint marker.
    mutating func readMarker() throws(ConnectorError) -> Int64? {
        let found = try self.fetchMarker(with: self.markerReader)
        (self.marker, self.markerWriter) = (found?.checkpoint, found?.writer ?? "")
        return self.marker
    }

    /// Returns the last committed checkpoint marker, without fencing other producers or waiting for an open
    /// transaction.
    func peekMarker() throws(ConnectorError) -> DeliveryMarker? {
        let reader = try Self.makeMarkerReader(self.identity, self.configuration, isolation: "read_uncommitted")
        return try self.fetchMarker(with: reader)
    }

    private func fetchMarker(with reader: borrowing KafkaClient) throws(ConnectorError) -> DeliveryMarker? {
        let limit = TimeLimit(Self.openTimeout)
        let attempt = "read the checkpoint marker of \(self.identity.markerGroup)"
        while true {
            try self.interruption.check()
            let list = self.markerList(Int64(RD_KAFKA_OFFSET_INVALID))
            let milliseconds = limit.milliseconds(atMost: Self.callMilliseconds)
            let code = unsafe list.withPointer { unsafe rd_kafka_committed(reader.handle, $0, milliseconds) }
            let overall = code == RD_KAFKA_RESP_ERR_NO_ERROR ? nil : KafkaFailure(code)
            guard let failure = overall ?? list.firstFailure else {
                let offset = list.offset(at: 0)
                return offset < 0 ? nil : DeliveryMarker(checkpoint: offset, writer: list.metadata(at: 0))
            }
            reader.serve(milliseconds: Self.retryMilliseconds)
            let cause = reader.notices.groupDenial ?? failure
            guard Self.isTransient(cause), !limit.isOver else {
                throw self.error(cause.kind == .unreachable ? reader.notices.warning ?? cause : cause, attempt)
            }
        }
    }

    mutating func begin() throws(ConnectorError) {
        let limit = TimeLimit(self.transactionTimeout)
        self.transactionLimit = limit
        try unsafe self.perform("begin a transaction", limit) { _ in
            unsafe rd_kafka_begin_transaction(self.producer.client.handle)
        }
    }

    /// Writes records, waiting if the producer's queue is full.
    ///
    /// `partitions` has the topic's number of partitions, and the one for records without a key.
    mutating func write(_ records: OutputBlock, to partitions: (count: Int, spare: Int)? = nil) throws(ConnectorError) {
        var (index, chosen) = (0, [Int32]())
        if let partitions {
            self.partitioner.assign(records, from: 0, count: partitions.count, to: &chosen)
            for index in chosen.indices where chosen[index] < 0 { chosen[index] = Int32(partitions.spare) }
        }
        while true {
            switch self.producer.accept(records, from: &index, partitions: chosen) {
            case .accepted:
                self.producer.client.serve()
                try self.checkReports()
                return
            case .refused(let record):
                if record.failure.code == RD_KAFKA_RESP_ERR__STATE.rawValue {
                    self.waitForCause()
                    try self.checkReports()
                }
                throw self.error(record.failure, "write \(record.summary)")
            case .full:
                try self.waitForReports()
            }
        }
    }

    /// Waits until all records are acknowledged.
    ///
    /// A commit also waits, but a separate flush ensures that the brokers hold the whole checkpoint before its marker
    /// is sent.
    mutating func flush() throws(ConnectorError) {
        // Unlike a poll, a flush sends the last batches without waiting for `linger.ms`.
        _ = unsafe rd_kafka_flush(self.producer.client.handle, Self.retryMilliseconds)
        try self.checkReports()
        while self.producer.pendingCount > 0 { try self.waitForReports() }
    }

    private func waitForReports() throws(ConnectorError) {
        self.producer.client.serve(milliseconds: Self.retryMilliseconds)
        try self.checkReports()
        try self.interruption.check()
        guard let limit = self.transactionLimit, limit.isOver else { return }
        throw self.error(KafkaFailure(RD_KAFKA_RESP_ERR__TIMED_OUT), "write a checkpoint's records")
    }

    /// Adds the checkpoint marker, which records the checkpoint's number, to the current transaction.
    mutating func mark(_ checkpoint: Int64, by writer: String = "") throws(ConnectorError) {
        try self.send(marker: checkpoint, by: writer, "write the marker for checkpoint \(checkpoint)")
    }

    private func send(marker checkpoint: Int64, by writer: String = "", _ attempt: String) throws(ConnectorError) {
        let list = self.markerList(checkpoint, metadata: writer)
        guard let group = unsafe rd_kafka_consumer_group_metadata(self.markerReader.handle) else {
            preconditionFailure("a consumer must have group metadata")
        }
        defer { unsafe rd_kafka_consumer_group_metadata_destroy(group) }
        // Use all the remaining time in one call, because the library abandons the transaction if this call times out.
        let limit = self.transactionLimit ?? TimeLimit(self.transactionTimeout)
        try unsafe self.perform(attempt, limit, callMilliseconds: .max) { milliseconds in
            unsafe list.withPointer { list in
                let handle = unsafe self.producer.client.handle
                return unsafe rd_kafka_send_offsets_to_transaction(handle, list, group, milliseconds)
            }
        }
    }

    /// Waits until all records are acknowledged and the transaction is committed.
    mutating func commit(_ checkpoint: Int64) throws(ConnectorError) {
        let limit = self.transactionLimit ?? TimeLimit(self.transactionTimeout)
        try unsafe self.perform("commit checkpoint \(checkpoint)", limit) { milliseconds in
            unsafe rd_kafka_commit_transaction(self.producer.client.handle, milliseconds)
        }
        self.marker = checkpoint
    }

    /// Aborts the transaction and keeps the session usable.
    mutating func rollBack() throws(ConnectorError) {
        let limit = self.transactionLimit ?? TimeLimit(self.transactionTimeout)
        try unsafe self.perform("abort a transaction", limit) { milliseconds in
            unsafe rd_kafka_abort_transaction(self.producer.client.handle, milliseconds)
        }
    }

    /// Aborts the transaction if the brokers are reachable, so that readers do not have to wait for its timeout.
    mutating func abort() {
        let timeout = self.interruption.isRaised ? Self.interruptedTimeout : Self.abortTimeout
        let milliseconds = TimeLimit(timeout).milliseconds()
        let error = unsafe rd_kafka_abort_transaction(self.producer.client.handle, milliseconds)
        // The session ends whether or not the abort succeeded.
        _ = unsafe KafkaFailure(consuming: error)
    }

    // MARK: - Calls

    private func markerList(_ offset: Int64, metadata: String = "") -> TopicPartitionList {
        var list = TopicPartitionList(capacity: 1)
        list.append(TopicPartition(topic: self.topic, partition: 0), offset: offset, metadata: metadata)
        return list
    }

    /// Retries a librdkafka call until it succeeds, fails permanently or reaches the deadline.
    ///
    /// Retrying a call that timed out resumes the same operation.
    private func perform(
        _ attempt: String,
        _ limit: TimeLimit,
        callMilliseconds: Int32 = callMilliseconds,
        _ call: (_ milliseconds: Int32) -> OpaquePointer?
    ) throws(ConnectorError) {
        while true {
            try self.interruption.check()
            let error = unsafe call(limit.milliseconds(atMost: callMilliseconds))
            guard let error = unsafe error else { return }
            let isRetriable = unsafe rd_kafka_error_is_retriable(error) != 0
            let failure = unsafe KafkaFailure(consuming: error)
            self.producer.client.serve()
            guard let failure else { return }
            guard isRetriable, !limit.isOver else { throw self.error(failure, attempt) }
            self.producer.client.serve(milliseconds: Self.retryMilliseconds)
        }
    }

    /// Waits for the report of the record that failed the transaction, which can arrive after its consequences.
    private func waitForCause() {
        let limit = TimeLimit(Self.causeTimeout)
        while self.undelivered?.failure.kind ?? .dropped == .dropped, self.producer.pendingCount > 0, !limit.isOver {
            self.producer.client.serve(milliseconds: Self.retryMilliseconds)
        }
    }

    private func checkReports() throws(ConnectorError) {
        if self.undelivered != nil { self.waitForCause() }
        let notices = self.producer.client.notices
        if let record = notices.undelivered {
            // A record is dropped if the transaction can no longer commit. The next request reports the cause.
            if notices.failure == nil, record.failure.kind == .dropped {
                try self.send(marker: self.marker ?? 0, "write \(record.summary)")
            }
            throw self.error(notices.failure ?? record.failure, "write \(record.summary)")
        }
        if let failure = notices.failure { throw self.error(failure, "write") }
    }

    private static let lateness =
        "the transaction was open for longer than transaction.timeout.ms, for example because the machine was "
        + "suspended: run the job again"

    private static func isTransient(_ failure: KafkaFailure) -> Bool {
        failure.kind == .unreachable || failure.kind == .unsettled
    }

    private func error(_ failure: KafkaFailure, _ attempt: String) -> ConnectorError {
        let notices = self.producer.client.notices
        // Report the root cause: the connection error rather than a timeout, and the reason for a purge rather than the
        // purge itself.
        let cause = notices.failure ?? (failure.kind == .unreachable ? notices.warning ?? failure : failure)
        if cause.kind == .fenced { notices.fail(cause) }
        // Brokers report the same fencing error for a timed-out transaction as for a producer that was replaced.
        let isLate = cause.kind == .fenced && self.transactionLimit?.isOver == true
        var advice = isLate ? "\(Self.lateness), or \(FailureKind.fenced.advice)" : nil
        if cause.kind == .groupNotAuthorized {
            advice = "grant this user permission to read the consumer group \(self.identity.markerGroup)"
        }
        return cause.error("\(attempt) for topic \(self.topic)", self.configuration, advice: advice)
    }
}
