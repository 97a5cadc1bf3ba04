import ConnectorKit
import Locks
import Platform

/// A sink that writes to a model topic at least once or exactly once, and notices if the topic loses output.
final class TopicSink: Sink, ExactlyOnceSink, CapableSink {
    /// The size of a topic that the sink creates.
    private static let defaultPartitionCount = 2

    let topic: String
    let server: ModelServer<Broker>
    let wantsExactlyOnce: Bool?
    let wantsTimeOrder = true
    let recordForm = OutputForm.messages
    private let ends = Mutex<[Int64]>([])
    private let caller = Mutex<ConnectorCaller?>(nil)

    init(_ call: ConnectorSettings, _ server: ModelServer<Broker>) {
        (self.topic, self.server, self.wantsExactlyOnce) = (call.texts[0], server, call.boolean("exactly-once"))
    }

    var summary: String { "model topic \(self.topic)" }

    var sinkCapabilities: SinkCapabilities {
        .init {
            $0.probe = { timeout throws(ConnectorError) in
                _ = try BrokerClient(self.server).logs(of: self.topic, within: timeout)
            }
            $0.outputEnds = OutputEnds(current: { self.ends.withLock { $0 } }, restore: self.raiseEnds)
            $0.sharing = WriterSharing(join: { _, _ in
                self.startWitness()
                return true
            })
            $0.partitioning = OutputPartitioning(
                count: { () throws(ConnectorError) in try BrokerClient(self.server).logs(of: self.topic).count },
                assign: { records, first, count, partitions in
                    partitions = records.messages(from: first).map { Int32($0.partition(among: count) ?? -1) }
                }
            )
        }
    }

    func prepareStream() throws(ConnectorError) {
        try BrokerClient(self.server).call { $0.create(self.topic, partitions: Self.defaultPartitionCount) }
        self.startWitness()
    }

    func makeStreamWriter(subtask: Int, content: SinkContent, wake: @escaping @Sendable () -> Void) -> any StreamWriter
    {
        TopicWriter(self, wake: wake)
    }

    func makeDelivery(_ identity: DeliveryIdentity) -> any StreamDelivery { TopicDelivery(self, identity) }

    func prepare() throws(ConnectorError) { throw TopicConnector.directUse }
    func commit(_ parts: [SinkPart]) throws(ConnectorError) { throw TopicConnector.directUse }
    func abort() {}

    func makeWriter(partition: Int, attempt: Int, contentType: SinkContent) throws(ConnectorError) -> any SinkWriter {
        throw TopicConnector.directUse
    }

    /// Notes the topic's end offsets unless they are known, and reports later losses to the current caller.
    func startWitness() {
        guard let caller = ConnectorCaller.current, self.caller.withLock({ $0 == nil }) else { return }
        let logs = try? BrokerClient(self.server).logs(of: self.topic, within: .seconds(2))
        self.caller.withLock { $0 = ConnectorCaller(warn: caller.warn) { false } }
        self.raiseEnds(to: logs?.map(\.stableEnd) ?? [])
    }

    private func raiseEnds(to new: [Int64]) {
        self.ends.withLock { $0 = zip($0, new).map(max) + $0.dropFirst(new.count) + new.dropFirst($0.count) }
    }

    /// Sends one batch for each partition, and reports a loss if a message gets an offset that was used before.
    ///
    /// Messages without a key go to the partition `spare`.
    func produce(
        _ messages: [Broker.Message],
        among count: Int,
        spare: Int,
        send: (Broker.Batch) throws(ConnectorError) -> Int64
    ) throws(ConnectorError) {
        let groups = Dictionary(grouping: messages) { $0.partition(among: count) ?? spare }
        for (partition, group) in groups.sorted(by: { $0.key < $1.key }) {
            let known = self.ends.withLock { $0.dropFirst(partition).first ?? 0 }
            let offset = try send((partition, group))
            if offset < known {
                self.ends.withLock { $0 = [] }
                self.caller.withLock { $0 }?.reportLoss(
                    "the offsets of \(self.summary) have moved backwards, so it was recreated or truncated, and lacks "
                        + "earlier output; to write that output again, start the job without its checkpoints"
                )
            }
            self.raiseEnds(to: Array(repeating: 0, count: partition) + [offset + Int64(group.count)])
        }
    }
}

extension Broker.Message {
    fileprivate func partition(among count: Int) -> Int? { self.key?.reduce(0) { ($0 * 31 + Int($1)) % count } }
}

extension OutputBlock {
    /// Copies the records, with the current time in place of a timestamp that Kafka would not store.
    func messages(from first: Int) -> [Broker.Message] {
        let now = SystemWallClock().millisecondsSince1970
        return (first..<self.count).map { index in
            unsafe self.withRecord(index) { key, value, time in
                unsafe Broker.Message(
                    key: key.map { unsafe Array($0) },
                    value: value.map { unsafe Array($0) },
                    timestamp: time.flatMap { $0 > 0 && $0 <= now ? $0 : nil } ?? now,
                    isCorrection: unsafe self.withHeaders(index) {
                        unsafe !MessageHeaders.separatingPartition($0).headers.isEmpty
                    }
                )
            }
        }
    }
}
