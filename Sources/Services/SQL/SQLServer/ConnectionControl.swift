internal import Columns
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import PostgresProtocol
internal import QueryExecution

/// The part of a connection that other threads use: its deadlines, its cancellation and its notices.
final class ConnectionControl: Sendable {
    private struct State {
        /// Whether the connection's thread is answering messages rather than waiting for them.
        var isBusy = false
        var cancellation: QueryCancellation?

        /// Whether the running statement continues without its client, as the creation of a view does.
        var outlivesClient = false
        var isCancelRequested = false
        var statementDeadline: Int64?
        var idleDeadline: (time: Int64, error: QueryError)?

        /// The reason for which the connection must end, and the time at which its socket is closed regardless.
        var termination: (time: Int64, error: QueryError)?
        var notices: [(isWarning: Bool, message: String)] = []

        var isOverdue: Bool { self.statementDeadline.map { $0 <= ConnectionControl.now } ?? false }
    }

    let socket: StreamSocket
    let processID: Int32
    let secret = Int32(truncatingIfNeeded: SystemEntropy().next())
    private let state = Mutex(State())

    /// The maximum number of unsent notices, beyond which they are dropped.
    private static let noticesLimit = 100

    /// The time that a client has to read the reason for the end of its connection.
    static let closingMilliseconds: Int64 = 1_000
    static let disconnected = QueryError.fatal(.connectionFailure, "the client has closed the connection")
    static var now: Int64 { SystemMonotonicClock().milliseconds }

    init(_ socket: StreamSocket, processID: Int32) { (self.socket, self.processID) = (socket, processID) }

    // MARK: The connection's thread

    /// Records that the connection waits for its client, at most for the given time.
    func becomeIdle(limit: (milliseconds: Int, error: QueryError)?) {
        self.state.withLock { state in
            (state.isBusy, state.isCancelRequested) = (false, false)
            (state.cancellation, state.statementDeadline) = (nil, nil)
            state.idleDeadline = limit.map { (Self.now + Int64($0.milliseconds), $0.error) }
        }
    }

    func becomeBusy() { self.state.withLock { ($0.isBusy, $0.idleDeadline) = (true, nil) } }

    func startTimer(milliseconds: Int) {
        let deadline = milliseconds > 0 ? Self.now + Int64(milliseconds) : nil
        self.state.withLock { ($0.cancellation, $0.statementDeadline) = (nil, deadline) }
    }

    /// Throws the reason for which the current statement must stop, if there is one.
    func check() throws(QueryError) {
        try self.state.withLock { state throws(QueryError) in
            if let termination = state.termination { throw termination.error }
            guard state.isCancelRequested || state.isOverdue else { return }
            // Some drivers recognise these messages.
            let reason = state.isCancelRequested ? "user request" : "statement timeout"
            state.isCancelRequested = false
            throw QueryError(state: .cancelled, "canceling statement due to \(reason)")
        }
    }

    /// Runs a call of the query engine that other threads can interrupt.
    func run<Value>(
        _ cancellation: QueryCancellation,
        outlivesClient: Bool = false,
        _ body: () throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        self.state.withLock { ($0.cancellation, $0.outlivesClient) = (cancellation, outlivesClient) }
        try self.check()
        do { return try body() } catch {
            if error.cause == .cancelled { try self.check() }
            throw error
        }
    }

    func takeNotices() -> [(isWarning: Bool, message: String)] {
        self.state.withLock { exchange(&$0.notices, with: []) }
    }

    // MARK: Other threads

    func cancel() {
        let cancellation = self.state.withLock { state in
            state.isCancelRequested = state.isBusy
            return state.cancellation
        }
        cancellation?.cancel()
    }

    func terminate(_ error: QueryError) {
        let cancellation = self.state.withLock { state in
            state.termination = state.termination ?? (Self.now + Self.closingMilliseconds, error)
            return state.outlivesClient ? nil : state.cancellation
        }
        cancellation?.cancel()
        self.socket.stopReading()
    }

    /// Enforces the deadlines, and detects a client that has left while its statement runs.
    func supervise() {
        let (state, isOverdue, now) = self.state.withLock { ($0, $0.isOverdue, Self.now) }
        if isOverdue { state.cancellation?.cancel() }
        if let termination = state.termination {
            if termination.time <= now { self.socket.close() }
        } else if let deadline = state.idleDeadline, deadline.time <= now {
            self.terminate(deadline.error)
        } else if state.isBusy, self.socket.hasPeerClosed {
            self.terminate(Self.disconnected)
        }
    }
}

extension ConnectionControl: RunObserver {
    func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
    func jobEnded(_ summary: JobSummary) {}
    func printLine(_ line: [UInt8]) { self.log(.info, String(decoding: line, as: UTF8.self)) }

    func log(_ level: LogLevel, _ message: String) {
        self.state.withLock { state in
            // A statement is bound once to describe it and once to run it.
            guard state.notices.count < Self.noticesLimit, !state.notices.contains(where: { $0.message == message })
            else { return }
            state.notices.append((level != .info, message))
        }
        // A task inherits the value, but runs on another thread.
        guard unsafe withUnsafeCurrentTask(body: { unsafe $0 == nil }) else { return }
        if let waiting = WaitingClient.current.get(), waiting.control === self { try? waiting.core.sendNotices() }
    }
}

// SAFETY: the value is bound on the connection's thread, and only the synchronous calls of that thread read it.
/// The client for which this thread is working, so that it receives the progress of a long statement immediately.
struct WaitingClient: @unchecked Sendable {
    static let current = TaskLocal<WaitingClient?>(wrappedValue: nil)

    let control: ConnectionControl
    let core: ConnectionCore
}
