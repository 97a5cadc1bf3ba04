import ConnectorKit

/// The requests of idempotent and transactional producers.
extension Broker {
    /// The last delivered checkpoint, and the delivery that committed it.
    struct Marker: Codable, Equatable {
        let checkpoint: Int64
        let writer: UInt64
    }

    struct Producer: Codable {
        /// The random name of the session of each epoch, by which a repeated request to fence is recognised.
        var epochs: [UInt64] = []

        /// The number and the response of the last request in the current epoch.
        var sequence = 0
        var offset: Int64 = 0
        var isOpen = false

        /// The markers of the open transaction by topic and group.
        var markers: [String: [String: Marker]] = [:]
    }

    struct Session {
        let id: String
        let epoch: UInt64
        var sequence = 0
    }

    typealias Batch = (partition: Int, messages: [Message])

    enum Request {
        case produce(Batch, isTransactional: Bool)
        case mark(Marker, group: String)
        case end(commits: Bool)
    }

    /// The sorted IDs of the open transactions.
    package var openTransactions: [String] { self.producers.filter(\.value.isOpen).keys.sorted() }

    /// Aborts an open transaction and fences its producer, as Kafka does after five minutes.
    package mutating func timeOut(transaction id: String) {
        guard let producer = self.producers[id], producer.isOpen else { return }
        self.fence(Session(id: id, epoch: UInt64(producer.epochs.count)))
    }

    /// Fences the transactional producers, as the delayed requests of their predecessors would.
    package mutating func fenceLate() {
        for (id, producer) in self.producers.sorted(by: { $0.key < $1.key }) where id.hasPrefix("weir-") {
            self.fence(Session(id: id, epoch: UInt64(producer.epochs.count)))
        }
    }

    /// Hides the later records of a partition behind an open transaction of another client while `isBlocked` is true.
    package mutating func block(_ topic: String, partition: Int, by id: String, _ isBlocked: Bool) {
        guard let end = self.topics[topic]?[partition].end else { return }
        self.topics[topic]?[partition].entries.append(nil)
        self.topics[topic]?[partition].uncommitted[id] = isBlocked ? [end] : nil
    }

    mutating func fence(_ session: Session) {
        let epochs = self.producers[session.id]?.epochs ?? []
        guard !epochs.contains(session.epoch) else { return }
        self.end(session.id, commits: false)
        self.producers[session.id] = Producer(epochs: epochs + [session.epoch])
    }

    /// Performs a request unless it is a duplicate or has been overtaken, and returns the offset of its first message.
    mutating func perform(_ request: Request, on topic: String, in session: Session) throws(ConnectorError) -> Int64 {
        let id = session.id
        guard let producer = self.producers[id], producer.epochs.last == session.epoch else { throw Self.fenced(topic) }
        guard session.sequence > producer.sequence else { return producer.offset }
        var offset: Int64 = 0
        switch request {
        case .produce(let (partition, messages), let isTransactional):
            guard try partition < self.logs(of: topic).count else {
                throw ConnectorError(.external, retry: .after(.milliseconds(10)), "topic \(topic) has lost partitions")
            }
            offset = try self.logs(of: topic)[partition].end
            self.topics[topic]?[partition].entries += messages.map(Optional.some)
            if isTransactional {
                self.topics[topic]?[partition].uncommitted[id, default: []] += offset..<offset + Int64(messages.count)
            }
            self.producers[id]?.isOpen = isTransactional
        case .mark(let marker, let group):
            self.producers[id]?.markers[topic] = [group: marker]
            self.producers[id]?.isOpen = true
        case .end(let commits): self.end(id, commits: commits)
        }
        self.producers[id]?.sequence = session.sequence
        self.producers[id]?.offset = offset
        return offset
    }

    private mutating func end(_ id: String, commits: Bool) {
        guard let producer = self.producers[id], producer.isOpen else { return }
        for (topic, count) in self.topics.mapValues(\.count) {
            for partition in 0..<count {
                guard let offsets = self.topics[topic]?[partition].uncommitted.removeValue(forKey: id) else { continue }
                for offset in offsets where !commits { self.topics[topic]?[partition].entries[Int(offset)] = nil }
                self.topics[topic]?[partition].entries.append(nil)
            }
        }
        if commits { self.markers.merge(producer.markers) { $0.merging($1) { $1 } } }
        self.producers[id] = Producer(epochs: producer.epochs)
    }

    static func fenced(_ topic: String) -> ConnectorError {
        let message = "cannot write to topic \(topic): another run of the same job has taken over; stop one of them"
        return ConnectorError(.external, retry: .never, message)
    }
}
