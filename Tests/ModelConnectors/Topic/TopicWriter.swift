import ConnectorKit
import Environment
import Locks
import Platform

/// An idempotent producer that sends one subtask's records in the background.
final class TopicWriter: StreamWriter, Sendable {
    private struct State {
        /// The messages that have not been acknowledged.
        var queue: [Broker.Message] = []
        var failure: ConnectorError?
        var isClosed = false
    }

    private static let queueLimit = 4_096
    private static let timeout = Duration.seconds(300)

    private let client: BrokerClient
    private let state = Mutex(State())
    private let wakeup = Wakeup()

    init(_ sink: TopicSink, wake: @escaping @Sendable () -> Void) {
        self.client = BrokerClient(sink.server)
        do throws(EnvironmentError) {
            try DetachedThread.start(name: "model-writer") {
                do throws(ConnectorError) { try self.run(sink, wake) } catch {
                    self.state.withLock { $0.failure = error }
                    wake()
                }
            }
        } catch {
            preconditionFailure("cannot start a producer: \(error)")
        }
    }

    private func run(_ sink: TopicSink, _ wake: () -> Void) throws(ConnectorError) {
        var session = Broker.Session(id: "writer-\(SystemEntropy().next())", epoch: 0)
        while let messages = self.state.withLock({ $0.isClosed ? nil : $0.queue }) {
            guard !messages.isEmpty else {
                self.wakeup.wait()
                continue
            }
            let count = try self.client.logs(of: sink.topic, within: Self.timeout).count
            try sink.produce(messages, among: count, spare: session.sequence % count) { batch throws(ConnectorError) in
                session.sequence += 1
                return try self.client.call(within: Self.timeout) { [session] broker throws(ConnectorError) in
                    broker.fence(session)
                    return try broker.perform(.produce(batch, isTransactional: false), on: sink.topic, in: session)
                }
            }
            self.state.withLock { $0.queue.removeFirst(messages.count) }
            wake()
        }
    }

    var warning: String? {
        self.state.withLock { $0.queue.isEmpty } || self.client.server.isReachable ? nil : BrokerClient.outage
    }

    private func queuedCount() throws(ConnectorError) -> Int {
        let state = self.state.withLock { $0 }
        if let failure = state.failure { throw failure }
        return state.queue.count
    }

    func write(_ records: OutputBlock, from first: Int) throws(ConnectorError) -> Int {
        let messages = try records.messages(from: first).prefix(Self.queueLimit - self.queuedCount())
        self.state.withLock { $0.queue += messages }
        self.wakeup.signal()
        return messages.count
    }

    func flush() throws(ConnectorError) -> Bool { try self.queuedCount() == 0 }

    func close() {
        self.state.withLock { $0.isClosed = true }
        self.client.interrupt()
        self.wakeup.signal()
    }
}
