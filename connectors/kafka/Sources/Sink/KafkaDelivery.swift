internal import CRdkafka
internal import ConnectorKit

/// An exactly-once writer that commits each checkpoint's output and a checkpoint marker in one Kafka transaction.
///
/// The marker is the checkpoint number, stored as a consumer group's committed offset for partition 0 of the topic.
/// Kafka commits it atomically with the records.
///
/// If another run has taken over the transactional ID, this writer does not reclaim it by itself.
///
/// Source: docs/decisions/0009-kafka-output-is-committed-together-with-a-checkpoint-marker.md
final class KafkaDelivery: CapableDelivery {
    /// librdkafka's default for `batch.size`, and the factor by which a batch shrinks after it was refused.
    private static let defaultBatchBytes = 1_000_000
    private static let batchDivisor = 4

    private let topic: String
    private let identity: DeliveryIdentity
    private let configuration: KafkaConfiguration
    private let interruption = Interruption()
    private let witness: OutputWitness
    private let available: AvailablePartitions
    private var session: DeliverySession?
    private var ownership = MarkerOwnership(writer: String(UInt64.random(in: 0...UInt64.max), radix: 36))

    /// The reports of the latest session, which outlive it.
    private var notices: ClientNotices?

    /// The error that ended this delivery, such as fencing; every later call fails with it.
    private var permanentError: ConnectorError?
    private var isFenced = false

    /// The reduced `batch.size`, or nil if the topic has not refused a batch as too large.
    private var batchBytes: Int?

    /// The partitions to which this delivery writes, or nil if it is the only writer.
    private var partitions: WriterPartitions?
    private var turn = 0

    /// The topic's number of partitions, which is lower than that of ``partitions`` if it has been created again.
    private var topicSize: Int?

    init(
        topic: String,
        _ identity: DeliveryIdentity,
        _ configuration: KafkaConfiguration,
        _ witness: OutputWitness,
        _ available: AvailablePartitions
    ) {
        (self.witness, self.available) = (witness, available)
        self.topic = topic
        self.identity = identity
        self.configuration = configuration
    }

    var deliveryCapabilities: DeliveryCapabilities {
        .init { ($0.peek, $0.confine, $0.reclaim) = (self.peek, self.confine, self.reclaim) }
    }

    private func reclaim() -> Bool {
        guard exchange(&self.isFenced, with: false) else { return false }
        self.permanentError = nil
        return true
    }

    private func confine(to partitions: WriterPartitions?) {
        // A producer refuses a partition that was added after it had read the topic's metadata.
        if let partitions, let known = self.partitions, partitions.partitionCount > known.partitionCount {
            self.session = nil
            self.topicSize = nil
        }
        self.partitions = partitions
    }

    private func makeSession() throws(ConnectorError) -> DeliverySession {
        try DeliverySession(
            topic: self.topic,
            self.identity,
            self.configuration,
            self.interruption,
            batchBytes: self.batchBytes
        )
    }

    func peek() throws(ConnectorError) -> Int64? { try self.makeSession().peekMarker()?.checkpoint }

    func open() throws(ConnectorError) -> Int64? {
        self.session = nil
        try self.interruption.check()
        if let error = self.permanentError { throw error }
        var session = try self.makeSession()
        // The first check avoids fencing a newer run that has taken over. The second detects a commit between the first
        // check and the fence.
        if self.ownership.isReopening { try self.checkOwnership(of: try session.peekMarker()) }
        try session.fence()
        let checkpoint = try session.readMarker()
        let marker = checkpoint.map { DeliveryMarker(checkpoint: $0, writer: session.markerWriter) }
        try self.checkOwnership(of: marker)
        self.ownership.didRead(marker)
        self.witness.start(self.configuration)
        session.notices.offsets = self.notices?.offsets ?? self.witness.offsets
        self.notices = session.notices
        self.session = consume session
        return checkpoint
    }

    private func checkOwnership(of marker: DeliveryMarker?) throws(ConnectorError) {
        guard let marker, !self.ownership.accepts(marker) else { return }
        let error = ConnectorError(
            .external,
            retry: .never,
            "cannot write to topic \(self.topic): another producer has committed the marker for checkpoint "
                + "\(marker.checkpoint); \(FailureKind.fenced.advice)"
        )
        self.permanentError = error
        throw error
    }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        precondition(checkpoint > 0, "checkpoints are numbered from 1")
        if self.session == nil { _ = try self.open() }
        let marker = self.session?.marker
        if let recorded, marker ?? 0 < recorded { return .markerMissing }
        if let marker, marker > checkpoint { return .markerAbove(marker) }
        if marker == checkpoint { return .wasDelivered }
        try self.commit(checkpoint, records)
        return .delivered
    }

    func renew() throws(ConnectorError) {
        if self.session == nil { _ = try self.open() }
        if let marker = self.session?.marker {
            return try self.commit(marker) { () throws(ConnectorError) -> OutputBlock? in nil }
        }
        // Begin and abort a transaction to keep the transactional ID from expiring. Opening a new session would also
        // work, but would fence any newer run.
        do {
            try self.session?.begin()
            try self.session?.mark(0)
            try self.session?.rollBack()
        } catch {
            throw self.endSession(after: error)
        }
    }

    /// Writes the records and the checkpoint marker in one transaction.
    private func commit(
        _ checkpoint: Int64,
        _ records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) {
        var isReading = false
        if self.partitions != nil, self.topicSize == nil { self.topicSize = try self.countPartitions() }
        do {
            try self.session?.begin()
            while true {
                isReading = true
                let block = try records()
                isReading = false
                guard let block else { break }
                try self.available.check(block, from: 0)
                self.turn += 1
                let size = self.topicSize ?? .max
                try self.session?.write(
                    block,
                    to: self.partitions.map { (min($0.partitionCount, size), $0.partition(inTurn: self.turn) % size) }
                )
            }
            try self.session?.flush()
            if let notices = self.notices { self.witness.check(notices) }
            try self.session?.mark(checkpoint, by: self.ownership.writer)
            self.ownership.willCommit(checkpoint)
            try self.session?.commit(checkpoint)
            self.ownership.didCommit(checkpoint)
        } catch {
            throw self.endSession(after: error, isFromKafka: !isReading)
        }
    }

    private func countPartitions() throws(ConnectorError) -> Int {
        max(try TopicDirectory(self.configuration).partitions(of: self.topic).count, 1)
    }

    /// Aborts and discards the session after an error.
    ///
    /// The next session reads the checkpoint marker to determine whether the transaction committed.
    private func endSession(after error: ConnectorError, isFromKafka: Bool = true) -> ConnectorError {
        let undelivered = self.session?.undelivered
        self.session?.abort()
        self.session = nil
        if isFromKafka, let undelivered, self.shrinkBatches(after: undelivered) {
            return ConnectorError(
                .external,
                retry: .after(.milliseconds(10)),
                "a batch was too large for topic \(self.topic)"
            )
        }
        if let size = self.topicSize.take(), isFromKafka, error.retry == .never,
            (try? self.countPartitions()) ?? size < size
        {
            return ConnectorError(
                .external,
                retry: .after(.milliseconds(10)),
                "topic \(self.topic) has lost partitions"
            )
        }
        if isFromKafka, error.retry == .never {
            self.permanentError = error
            self.isFenced = self.notices?.failure?.kind == .fenced
        }
        return error
    }

    /// Reduces the batch size if the topic refused a batch that may have held several records, and returns whether it
    /// did.
    ///
    /// Querying the topic's `max.message.bytes` instead would require another permission.
    private func shrinkBatches(after record: UndeliveredRecord) -> Bool {
        let configured = self.configuration.value(of: "batch.size").flatMap { Int($0) }
        let current = self.batchBytes ?? configured ?? Self.defaultBatchBytes
        guard record.failure.kind == .tooLarge, current > max(record.byteCount, Self.batchDivisor) else { return false }
        self.batchBytes = current / Self.batchDivisor
        return true
    }

    func interrupt() { self.interruption.raise() }

    func close() {
        self.session = nil
    }
}
