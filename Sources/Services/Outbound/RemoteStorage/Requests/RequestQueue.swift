internal import ConnectorKit
internal import Environment
internal import HTTPCalls
internal import HTTPCore
internal import Locks
internal import ObjectStorage
internal import Platform

extension OutboundClient.Configuration {
    /// Returns a configuration with the proxies and certificate authorities that AWS tools would use.
    static func fromEnvironment(_ policy: HostPolicy) -> Self {
        var configuration = Self(policy: policy)
        configuration.proxies = ProxyRules(variable: ProcessEnvironment.value)
        if ProcessEnvironment.value("SSL_CERT_FILE") == nil {
            configuration.authoritiesPath = ProcessEnvironment.value("AWS_CA_BUNDLE")
        }
        return configuration
    }
}

/// The requests to one bucket or server, which wait for a place in its ``RequestWindow``.
///
/// Isolation: any thread.
final class RequestQueue: Sendable {
    private typealias Start = @Sendable () -> Void

    private struct State {
        var window: RequestWindow
        var activeCount = 0

        /// The waiting requests, of which the last of `front` is next; their callers bound their number.
        var front: [Start] = []
        var back: [Start] = []
        var nextWarning = Int64.min
        var hasResponded = false
    }

    /// The maximum number of event loops for transfers, of which there is one for every two cores.
    private static let loopLimit = 8
    private static let warningIntervalMilliseconds: Int64 = 60_000
    private static let unrestricted = RequestQueue.makeClients(.unrestricted)
    private static let restricted: [OutboundClient] = {
        var policy = OutboundClient.processPolicy ?? .closed
        policy.refusesSpecialAddresses = true
        return RequestQueue.makeClients(policy)
    }()

    static var now: Int64 { Int64(SystemMonotonicClock().now / .milliseconds(1)) }

    let policy: RetryPolicy
    private let isRestricted: Bool
    private let boards: [RetryBoard]
    private let state: Mutex<State>

    init(_ policy: RetryPolicy, isRestricted: Bool, board: RetryBoard) {
        (self.policy, self.isRestricted, self.boards) = (policy, isRestricted, [RetryBoard(), board])
        self.state = Mutex(State(window: RequestWindow(maximum: policy.concurrency)))
    }

    private static func makeClients(_ policy: HostPolicy) -> [OutboundClient] {
        var configuration = OutboundClient.Configuration.fromEnvironment(policy)
        configuration.isForBulkTransfers = true
        return (0..<min((Processors.count + 1) / 2, self.loopLimit)).map { _ in OutboundClient(configuration) }
    }

    var problem: String? { self.boards[0].problem }
    var hasResponded: Bool { self.state.withLock { $0.hasResponded } }

    func start<Value>(_ operation: RemoteOperation<Value>) -> Pending<Value> {
        let clients = self.isRestricted ? Self.restricted : Self.unrestricted
        return RetriedCall(operation, queue: self, client: clients[Int.random(in: clients.indices)]).start()
    }

    /// Calls `start` when the request may be sent, after which the caller must call ``leave(status:)``.
    func enter(isRetry: Bool, _ start: @escaping @Sendable () -> Void) {
        self.update { if isRetry { $0.front.append(start) } else { $0.back.append(start) } }
    }

    /// Frees a place; `status` is nil if there was no response.
    func leave(status: Int?) {
        self.update { state in
            state.activeCount -= 1
            guard let status else { return }
            state.hasResponded = true
            if status == 429 || status == 503 {
                state.window.recordThrottling(atMilliseconds: Self.now)
            } else if status < 500 {
                state.window.recordSuccess()
            }
        }
    }

    private func update(_ change: (inout State) -> Void) {
        let admitted = self.state.withLock { state in
            change(&state)
            var admitted: [Start] = []
            while state.activeCount < state.window.size {
                if state.front.isEmpty { (state.front, state.back) = (state.back.reversed(), []) }
                guard let next = state.front.popLast() else { break }
                state.activeCount += 1
                admitted.append(next)
            }
            return admitted
        }
        for start in admitted { start() }
    }

    func report(_ reason: String?, adding count: Int) {
        for board in self.boards { board.report(reason, adding: count) }
    }

    /// Shows a warning, unless another one was shown recently.
    func warn(_ text: String, to caller: ConnectorCaller?) {
        let isDue = self.state.withLock { state in
            guard Self.now >= state.nextWarning else { return false }
            state.nextWarning = Self.now + Self.warningIntervalMilliseconds
            return true
        }
        guard isDue else { return }
        // A warning can block on a full pipe or on a lock of its job, which an event loop must not do.
        try? DetachedThread.start(name: "weir-warning") {
            if let warn = caller?.warn {
                warn(text)
            } else {
                ProcessOutput.writeErrors(Array("warning: \(text)\n".utf8))
            }
        }
    }
}
