internal import Columns
package import Credentials
package import Environment
package import JobExecution
internal import Locks
package import Platform
internal import PostgresProtocol
package import QueryExecution
package import SecureChannels

/// The metrics of a ``PostgresServer``, of which the first three are gauges.
package struct ServerCounters: Hashable, Sendable {
    package var connections = 0
    package var runningQueries = 0
    package var queuedQueries = 0
    package var acceptedConnections = 0
    package var refusedConnections = 0
    package var failedLogins = 0
    package var statements = 0
    package var failedStatements = 0
    package var rowsSent = 0

    package init() {}
}

/// A server for PostgreSQL's clients, with one thread for each connection and one that accepts and supervises them.
package final class PostgresServer: Sendable {
    package typealias SessionFactory =
        @Sendable (_ user: String, _ role: TokenGrant.Role, any RunObserver) -> QuerySession

    package struct Configuration: Sendable {
        let node: Int32
        let makeSession: SessionFactory

        /// The certificate, which makes TLS mandatory.
        package var tls: TLSContext?

        /// The users; without a list, every client is `admin`.
        package var logins: LoginList?

        /// The only users of the machine who may connect, or nil if the user of a connection does not matter.
        package var localUsers: LocalUsers?
        package var admission = QueryAdmission()

        /// Passes an unauthenticated cancel request to the node whose ID has these low 16 bits.
        package var forwardCancel: @Sendable (_ node: Int, _ processID: Int32, _ secret: Int32) -> Void = { _, _, _ in }
        package var log: @Sendable (String) -> Void = { _ in }

        package init(node: Int, makeSession: @escaping SessionFactory) {
            (self.node, self.makeSession) = (Int32(node & 0xFFFF), makeSession)
        }
    }

    private struct State {
        var logins: LoginList?
        var tls: TLSContext?

        /// All connections by process ID, and the tokens of those that have logged in.
        var connections: [Int32: ConnectionControl] = [:]
        var sessions: [Int32: LoginList.Login?] = [:]
        var sequence: Int32 = 0
        var counters = ServerCounters()
        var nextLogTime: Int64 = 0
        var isStopped = false
    }

    private static let sessionsLimit = 256

    /// The number of sessions that only administrators may use.
    private static let reservedSessions = 8

    /// The limit on all connections, which leaves room for logins and cancel requests if all sessions are in use.
    private static let connectionsLimit = 512

    /// The low bits of a process ID, which identify a connection within its node.
    private static let sequenceBits: Int32 = 15
    private static let supervisionMilliseconds: Int32 = 100
    private static let logIntervalMilliseconds: Int64 = 10_000
    private static let revoked = QueryError.fatal(.invalidAuthorisation, "the token has been revoked or changed")
    private static let full = QueryError.fatal(
        .tooManyConnections,
        "too many connections: a node accepts at most \(PostgresServer.sessionsLimit), of which "
            + "\(PostgresServer.reservedSessions) are reserved for administrators",
        help: "close some of them, or use another node"
    )

    let configuration: Configuration
    private let state: Mutex<State>
    private let connectionEnded = Wakeup()

    package init(_ configuration: Configuration) {
        self.configuration = configuration
        self.state = Mutex(State(logins: configuration.logins, tls: configuration.tls))
    }

    package var counters: ServerCounters {
        var (counters, sessions) = self.state.withLock { ($0.counters, $0.sessions.count) }
        counters.connections = sessions
        (counters.runningQueries, counters.queuedQueries) = self.configuration.admission.counts
        return counters
    }

    /// Starts the thread that accepts connections.
    package func start(on listener: SocketListener) throws(EnvironmentError) {
        try DetachedThread.start(name: "weir-accept") {
            var nextSupervision: Int64 = 0
            while self.state.withLock({ !$0.isStopped }) {
                do throws(EnvironmentError) {
                    if let socket = try listener.accept(waitingMilliseconds: Self.supervisionMilliseconds) {
                        self.serve(socket)
                    }
                } catch {
                    // The connection stays pending while there is no free file descriptor.
                    self.warn("\(error)")
                    Wakeup().wait(milliseconds: Int64(Self.supervisionMilliseconds))
                }
                guard ConnectionControl.now >= nextSupervision else { continue }
                nextSupervision = ConnectionControl.now + Int64(Self.supervisionMilliseconds / 2)
                for control in self.connections { control.supervise() }
            }
        }
    }

    /// Ends all connections, and waits briefly for their clients to be notified.
    package func stop() {
        self.state.withLock { $0.isStopped = true }
        for control in self.connections { control.terminate(.fatal(.shutdown, "the node is shutting down")) }
        let deadline = ConnectionControl.now + ConnectionControl.closingMilliseconds
        while !self.connections.isEmpty, case let rest = deadline - ConnectionControl.now, rest > 0 {
            self.connectionEnded.wait(milliseconds: rest)
        }
        for control in self.connections { control.socket.close() }
    }

    /// Replaces the users, and ends the connections whose token is gone or has another name or role.
    package func update(_ logins: LoginList) {
        let revoked = self.state.withLock { state in
            state.logins = logins
            return state.sessions.filter { $0.value.map(logins.contains) != true }.compactMap {
                state.connections[$0.key]
            }
        }
        for control in revoked { control.terminate(Self.revoked) }
    }

    /// Replaces the certificate for new connections.
    package func update(tls: TLSContext) { self.state.withLock { $0.tls = tls } }

    /// Cancels the running statement of one of this node's connections, if the secret is right.
    package func cancel(processID: Int32, secret: Int32) {
        if let control = self.state.withLock({ $0.connections[processID] }), control.secret == secret {
            control.cancel()
        }
    }

    private var connections: [ConnectionControl] { self.state.withLock { Array($0.connections.values) } }

    private func serve(_ socket: StreamSocket) {
        let (control, hasCapacity) = self.state.withLock { state in
            let first = self.configuration.node << Self.sequenceBits
            repeat {
                state.sequence = state.sequence % ((1 << Self.sequenceBits) - 1) + 1
            } while state.connections[first + state.sequence] != nil
            let control = ConnectionControl(socket, processID: first + state.sequence)
            state.connections[control.processID] = control
            return (control, state.connections.count <= Self.connectionsLimit)
        }
        let run: @Sendable () -> Void = {
            ClientConnection(self, control).run()
            self.remove(control)
        }
        if hasCapacity, (try? DetachedThread.start(name: "weir-client", body: run)) != nil { return }
        self.state.withLock { $0.counters.refusedConnections += 1 }
        // The error fits into the new socket's buffer, so sending it does not block.
        ClientConnection(self, control).refuse(Self.full)
        self.remove(control)
    }

    private func remove(_ control: ConnectionControl) {
        self.state.withLock { state in
            state.sessions.removeValue(forKey: control.processID)
            state.connections[control.processID] = nil
        }
        control.socket.close()
        self.connectionEnded.signal()
    }

    /// Logs a warning unless one was logged recently, because any client can cause them.
    private func warn(_ message: String) {
        let isDue = self.state.withLock { state in
            guard ConnectionControl.now >= state.nextLogTime else { return false }
            state.nextLogTime = ConnectionControl.now + Self.logIntervalMilliseconds
            return true
        }
        if isDue { self.configuration.log("warning: \(message)") }
    }

    // MARK: The threads of connections

    var credentials: (LoginList?, TLSContext?) { self.state.withLock { ($0.logins, $0.tls) } }

    func admit(_ control: ConnectionControl, login: LoginList.Login?) throws(QueryError) {
        if let reason = self.configuration.localUsers?.refusal(of: control.socket) {
            self.state.withLock { $0.counters.refusedConnections += 1 }
            throw .fatal(.invalidAuthorisation, reason)
        }
        try self.state.withLock { state throws(QueryError) in
            // The tokens may have changed during the login.
            if let logins = state.logins, login.map(logins.contains) != true { throw Self.revoked }
            let reserved = login?.grant.role ?? .admin == .admin ? 0 : Self.reservedSessions
            guard state.sessions.count < Self.sessionsLimit - reserved else {
                state.counters.refusedConnections += 1
                throw Self.full
            }
            state.sessions.updateValue(login, forKey: control.processID)
            state.counters.acceptedConnections += 1
        }
    }

    /// Delivers a cancel request, which a load balancer may have sent to any node.
    func route(processID: Int32, secret: Int32) {
        let node = processID >> Self.sequenceBits
        if node == self.configuration.node { return self.cancel(processID: processID, secret: secret) }
        if node >= 0 { self.configuration.forwardCancel(Int(node), processID, secret) }
    }

    func record(_ counts: (statements: Int, errors: Int, rows: Int)) {
        self.state.withLock { state in
            state.counters.statements += counts.statements
            state.counters.failedStatements += counts.errors
            state.counters.rowsSent += counts.rows
        }
    }

    func recordFailedLogin(_ control: ConnectionControl) {
        self.state.withLock { $0.counters.failedLogins += 1 }
        // The user's name is omitted, because it may be a misplaced token.
        self.warn("a SQL login from \(control.socket.peer) has an unknown user or a wrong password")
    }
}
