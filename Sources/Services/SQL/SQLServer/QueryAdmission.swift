internal import Columns
internal import Locks
internal import Platform
package import QueryExecution
package import SQLBinder

/// The clients of a node, and the queue that limits how many of their queries run at the same time.
///
/// Each waiting query blocks a thread, so the limits on connections also bound the queue.
package final class QueryAdmission: ServerClients {
    /// A connection or an HTTP request, which is listed until ``QueryAdmission/remove(_:)`` is called.
    package final class Client: Sendable {
        fileprivate struct State {
            var activity: ClientActivity
            var text: [UInt8]?
        }

        fileprivate let state: Mutex<State>
        fileprivate let processID: Int32
        fileprivate let user: String
        fileprivate let isAdmin: Bool
        fileprivate let interrupt: @Sendable (_ terminates: Bool) -> Void

        /// Creates a client whose current statement `interrupt` stops.
        package init(processID: Int32, user: String, isAdmin: Bool, interrupt: @escaping @Sendable (Bool) -> Void) {
            (self.processID, self.user, self.isAdmin, self.interrupt) = (processID, user, isAdmin, interrupt)
            var activity = ClientActivity(processID: processID, user: user)
            activity.startedAt = Self.now
            self.state = Mutex(State(activity: activity))
        }

        private static var now: Int64 { SystemWallClock().millisecondsSince1970 * 1_000 }

        /// Records the start of a statement, which also starts a transaction unless one is in progress.
        package func begin(_ text: [UInt8], isInTransaction: Bool = false) {
            let now = Self.now
            self.state.withLock { state in
                (state.text, state.activity.isActive) = (text, true)
                (state.activity.queryStartedAt, state.activity.stateChangedAt) = (now, now)
                if !isInTransaction { state.activity.transactionStartedAt = now }
            }
        }

        func becomeActive() { self.state.withLock { $0.activity.isActive = true } }

        func becomeIdle(isInTransaction: Bool, hasFailed: Bool) {
            let now = Self.now
            self.state.withLock { state in
                (state.activity.isActive, state.activity.hasFailedTransaction) = (false, hasFailed)
                state.activity.stateChangedAt = now
                state.activity.transactionStartedAt = isInTransaction ? state.activity.transactionStartedAt ?? now : nil
            }
        }

        /// Records the client's address, which has the form `HOST:PORT`.
        func setPeer(_ peer: String) {
            guard let colon = peer.lastIndex(of: ":") else { return }
            self.state.withLock {
                ($0.activity.host, $0.activity.port) = (String(peer[..<colon]), Int(peer[colon...].dropFirst()))
            }
        }

        func setApplication(_ name: String?) { self.state.withLock { $0.activity.application = name } }
    }

    /// The place of one execution of a statement.
    private final class Place: StatementAdmission {
        let admission: QueryAdmission
        let request: AdmissionQueue.Request
        let number = Atomic(0)

        init(_ admission: QueryAdmission, _ request: AdmissionQueue.Request) {
            (self.admission, self.request) = (admission, request)
        }

        func enter(_ cancellation: QueryCancellation) throws(QueryError) {
            self.number.store(try self.admission.enter(self.request, cancellation), ordering: .releasing)
        }

        func leave() { self.admission.leave(self.number.load(ordering: .acquiring)) }
    }

    private struct State {
        var clients: [Int32: Client] = [:]
        var queue = AdmissionQueue()
        var queries: [Int: (wakeup: Wakeup, cancellation: QueryCancellation)] = [:]
        var lastNumber = 0
    }

    package static let runningLimit = AdmissionQueue.limits.node
    private static let waitSecondsLimit: Int64 = 30
    private static let cancellationPollMilliseconds: Int64 = 100

    private let state = Mutex(State())

    package init() {}

    var counts: (running: Int, queued: Int) { self.state.withLock { ($0.queue.running.count, $0.queue.waiting.count) } }

    package func add(_ client: Client) { self.state.withLock { $0.clients[client.processID] = client } }

    package func remove(_ client: Client) {
        self.state.withLock { if $0.clients[client.processID] === client { $0.clients[client.processID] = nil } }
    }

    /// Returns the admission for one execution of a client's statement, or for its preparation if it is nil.
    package func place(for statement: PreparedStatement?, of client: Client) -> any StatementAdmission {
        let request = AdmissionQueue.Request(
            client: client.processID,
            user: client.user,
            isAdmin: client.isAdmin,
            isAdministrative: statement?.isAdministrative ?? false,
            controlsClients: statement?.controlsClients ?? false
        )
        return Place(self, request)
    }

    /// Waits until a query may run, and returns the number with which it must leave.
    private func enter(_ request: AdmissionQueue.Request, _ cancellation: QueryCancellation) throws(QueryError) -> Int {
        let wakeup = Wakeup()
        let deadline = SystemMonotonicClock().milliseconds + Self.waitSecondsLimit * 1_000
        let number = self.state.withLock { state in
            state.lastNumber += 1
            state.queries[state.lastNumber] = (wakeup, cancellation)
            _ = state.queue.add(request, number: state.lastNumber)
            return state.lastNumber
        }
        while !cancellation.isCancelled, SystemMonotonicClock().milliseconds < deadline {
            if self.state.withLock({ $0.queue.running.contains { $0.number == number } }) { return number }
            wakeup.wait(milliseconds: Self.cancellationPollMilliseconds)
        }
        let obstacle = self.state.withLock { $0.queue.obstacle(to: request) } ?? "others were running"
        self.leave(number)
        guard !cancellation.isCancelled else { throw .cancelled }
        throw QueryError(
            "insufficient-resources",
            "the query did not start within \(Self.waitSecondsLimit) s, because \(obstacle)",
            help: "try again later, or use another node; pg_stat_activity lists the running queries",
            cause: .transient
        )
    }

    private func leave(_ number: Int) {
        self.state.withLock { state in
            state.queries[number] = nil
            for started in state.queue.remove(number) { state.queries[started]?.wakeup.signal() }
        }
    }

    package var activities: [ClientActivity] {
        let (clients, queue) = self.state.withLock { (Array($0.clients.values), $0.queue) }
        return clients.sorted { $0.processID < $1.processID }.map { client in
            var (activity, text) = client.state.withLock { ($0.activity, $0.text) }
            activity.query = text.take().map(PreparedStatement.excerpt)
            activity.isQueued = queue.waiting.contains { $0.request.client == client.processID }
            // The query of a cursor runs while its connection waits for the client.
            if queue.running.contains(where: { $0.request.client == client.processID }) { activity.isActive = true }
            return activity
        }
    }

    package func cancel(processID: Int32, terminates: Bool) -> Bool {
        let (client, running) = self.state.withLock { state in
            let numbers = state.queue.running.filter { $0.request.client == processID }.map(\.number)
            return (state.clients[processID], numbers.compactMap { state.queries[$0]?.cancellation })
        }
        client?.interrupt(terminates)
        for cancellation in running { cancellation.cancel() }
        return client != nil
    }
}
