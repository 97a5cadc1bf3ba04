import ConnectorKit
import Locks
import Platform

/// A connection that repeats unanswered requests, as librdkafka does.
final class BrokerClient: Sendable {
    static let outage = "the model broker did not respond"

    let server: ModelServer<Broker>
    private let isInterrupted = Mutex(false)
    private let wakeup = Wakeup()

    init(_ server: ModelServer<Broker>) { self.server = server }

    func interrupt() {
        self.isInterrupted.withLock { $0 = true }
        self.wakeup.signal()
    }

    /// Sends a request until it is answered, the time is over, or `retries` returns false.
    func call<Value: Sendable>(
        within timeout: Duration = .seconds(30),
        retries: () -> Bool = { true },
        _ request: @escaping @Sendable (inout Broker) throws(ConnectorError) -> Value
    ) throws(ConnectorError) -> Value {
        let deadline = SystemMonotonicClock().now + timeout
        var pause: Int64 = 100
        while !self.isInterrupted.withLock({ $0 }) {
            let response = try? self.server.call { broker in
                Result { () throws(ConnectorError) in try request(&broker) }
            }
            if let response { return try response.get() }
            guard SystemMonotonicClock().now < deadline, retries() else {
                throw ConnectorError(.external, retry: .after(.seconds(5)), Self.outage)
            }
            self.wakeup.wait(milliseconds: pause)
            pause = min(2 * pause, 1_000)
        }
        throw ConnectorError(.external, retry: .never, "the delivery was cancelled because the job has ended")
    }

    func logs(of topic: String, within timeout: Duration = .seconds(30)) throws(ConnectorError) -> [Broker.Log] {
        try self.call(within: timeout) { broker throws(ConnectorError) in try broker.logs(of: topic) }
    }
}
