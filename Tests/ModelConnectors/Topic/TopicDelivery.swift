import ConnectorKit
import Platform

/// A transactional producer that commits each checkpoint's output with a marker, in the steps of `KafkaDelivery`.
final class TopicDelivery: CapableDelivery {
    private static let openTimeout = Duration.seconds(60)
    private static let transactionTimeout = Duration.seconds(300)

    private let sink: TopicSink
    private let identity: DeliveryIdentity
    private let client: BrokerClient
    private let writer = SystemEntropy().next()
    private var session: Broker.Session?
    private var marker: Broker.Marker?
    private var hasOpened = false

    /// The error that ended this delivery, which does not reclaim a lost identity by itself.
    private var permanentError: ConnectorError?
    private var isFenced = false
    private var partitions: WriterPartitions?
    private var turn = 0

    init(_ sink: TopicSink, _ identity: DeliveryIdentity) {
        (self.sink, self.identity, self.client) = (sink, identity, BrokerClient(sink.server))
    }

    var deliveryCapabilities: DeliveryCapabilities {
        .init { ($0.peek, $0.confine, $0.reclaim) = (self.peek, self.confine, self.reclaim) }
    }

    private func reclaim() -> Bool {
        guard exchange(&self.isFenced, with: false) else { return false }
        self.permanentError = nil
        return true
    }

    private func peek() throws(ConnectorError) -> Int64? { try self.readMarker()?.checkpoint }

    private func confine(to partitions: WriterPartitions?) {
        if partitions?.partitionCount ?? 0 > self.partitions?.partitionCount ?? .max { self.session = nil }
        self.partitions = partitions
    }

    private func readMarker() throws(ConnectorError) -> Broker.Marker? {
        let (topic, group) = (self.sink.topic, self.identity.markerGroup)
        return try self.client.call(within: Self.openTimeout) { $0.markers[topic]?[group] }
    }

    /// Reads the marker, and throws if another delivery has committed since this one was first opened.
    private func readOwnMarker() throws(ConnectorError) -> Broker.Marker? {
        let found = try self.readMarker()
        guard self.hasOpened, let found, found != self.marker, found.writer != self.writer else { return found }
        let error = Broker.fenced(self.sink.topic)
        self.permanentError = error
        throw error
    }

    func open() throws(ConnectorError) -> Int64? {
        self.session = nil
        if let error = self.permanentError { throw error }
        if self.hasOpened { _ = try self.readOwnMarker() }
        let session = Broker.Session(id: self.identity.transactionalID, epoch: SystemEntropy().next())
        try self.client.call(within: Self.openTimeout) { $0.fence(session) }
        self.marker = try self.readOwnMarker()
        self.sink.startWitness()
        (self.session, self.hasOpened) = (session, true)
        return self.marker?.checkpoint
    }

    func deliver(
        checkpoint: Int64,
        recorded: Int64?,
        records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) -> DeliveryOutcome {
        precondition(checkpoint > 0, "checkpoints are numbered from 1")
        if self.session == nil { _ = try self.open() }
        let last = self.marker?.checkpoint ?? 0
        if last < recorded ?? 0 { return .markerMissing }
        if last >= checkpoint { return last == checkpoint ? .wasDelivered : .markerAbove(last) }
        try self.transact(checkpoint, records)
        return .delivered
    }

    func renew() throws(ConnectorError) {
        if self.session == nil { _ = try self.open() }
        try self.transact(self.marker?.checkpoint) { nil }
    }

    /// Writes the records and the marker in one transaction, which is aborted if there is no checkpoint.
    private func transact(
        _ checkpoint: Int64?,
        _ records: () throws(ConnectorError) -> OutputBlock?
    ) throws(ConnectorError) {
        do throws(ConnectorError) {
            while let block = try records() { try self.write(block) }
            let marker = Broker.Marker(checkpoint: checkpoint ?? 0, writer: self.writer)
            try self.send(.mark(marker, group: self.identity.markerGroup))
            try self.send(.end(commits: checkpoint != nil))
            if checkpoint != nil { self.marker = marker }
        } catch {
            self.abort()
            throw error
        }
    }

    private func write(_ block: OutputBlock) throws(ConnectorError) {
        self.turn += 1
        let size = try self.client.logs(of: self.sink.topic, within: Self.transactionTimeout).count
        let count = min(self.partitions?.partitionCount ?? size, size)
        let spare = (self.partitions?.partition(inTurn: self.turn) ?? self.turn) % size
        try self.sink.produce(block.messages(from: 0), among: count, spare: spare) { batch throws(ConnectorError) in
            try self.send(.produce(batch, isTransactional: true))
        }
    }

    @discardableResult
    private func send(_ request: Broker.Request) throws(ConnectorError) -> Int64 {
        self.session?.sequence += 1
        guard let session else { preconditionFailure("a transaction needs a session") }
        // Half of the lost responses end the transaction, so that an unknown outcome does not need a long outage.
        let retries = { !self.sink.server.isReachable || SystemEntropy().next() % 2 == 0 }
        do throws(ConnectorError) {
            return try self.client.call(within: Self.transactionTimeout, retries: retries) {
                [topic = self.sink.topic] broker throws(ConnectorError) in
                try broker.perform(request, on: topic, in: session)
            }
        } catch {
            if error.retry == .never { self.permanentError = error }
            self.isFenced =
                self.sink.server.current.producers[session.id]?.epochs.last != session.epoch && error.retry == .never
            throw error
        }
    }

    /// Ends the session, and tries to abort its transaction even after an interruption.
    private func abort() {
        self.session?.sequence += 1
        guard let session = self.session.take() else { return }
        _ = try? BrokerClient(self.sink.server).call(within: .seconds(1)) { [topic = self.sink.topic] in
            try? $0.perform(.end(commits: false), on: topic, in: session)
        }
    }

    func interrupt() { self.client.interrupt() }
    func close() { self.session = nil }
}
