internal import ConnectorKit
internal import Glibc
internal import Platform

/// The policy for calls that block their job: they wait for an unavailable server, and warn that they do.
struct Outage: Sendable {
    static let option = OptionDeclaration("timeout", .duration)

    private static let defaultTimeout = Duration.seconds(15 * 60)
    private static let pauseLimit = Duration.seconds(2)
    private static let pollMicroseconds: UInt32 = 50_000

    /// The silence after which the user is warned, or after which a call that cannot be cancelled fails.
    static let silenceLimit = Duration.seconds(30)

    private let server: PostgresServer
    private let timeout: Duration

    init(_ server: PostgresServer, _ call: ConnectorSettings) {
        self.server = server
        self.timeout = call.duration("timeout") ?? Self.defaultTimeout
    }

    static func warn(_ text: String) {
        if let warn = ConnectorCaller.current?.warn { warn(text) } else { self.log(text) }
    }

    static func log(_ text: String) {
        // A node copies its workers' standard error to its own log.
        ProcessOutput.writeErrors(Array("warning: \(text)\n".utf8))
    }

    /// Opens a connection whose waits end if the calling job is cancelled.
    func connect() throws(PostgresError) -> PostgresConnection {
        var hasWarned = false
        return try PostgresConnection(self.server) { waited throws(PostgresError) in
            let caller = ConnectorCaller.current
            if caller?.isCancelled() == true { throw .interrupted }
            guard waited >= Self.silenceLimit else { return hasWarned = false }
            guard let caller, caller.outageLimit == nil else { throw .disconnected("the server does not respond") }
            guard !exchange(&hasWarned, with: true) else { return }
            Self.warn("waiting for PostgreSQL at \(self.server): a statement is slow, or is waiting for a lock")
        }
    }

    /// Repeats `body` after transient errors, until the timeout has passed since the first one.
    ///
    /// A call outside a job, such as that of `weir check`, is not repeated.
    func waiting<Value>(_ body: () throws(PostgresError) -> Value) throws(PostgresError) -> Value {
        var (pause, reported) = (Duration.milliseconds(100), Set<String>())
        var deadline: ContinuousClock.Instant?
        while true {
            do { return try body() } catch {
                let end = deadline ?? .now + min(self.timeout, ConnectorCaller.current?.outageLimit ?? self.timeout)
                guard error.isTransient, let caller = ConnectorCaller.current, .now < end else { throw error }
                if reported.insert(error.code).inserted {
                    Self.warn("waiting for PostgreSQL at \(self.server): \(error.message)")
                }
                RetryBoard.current.report("waiting for PostgreSQL at \(self.server): \(error.message)", adding: 1)
                defer { RetryBoard.current.report(nil, adding: -1) }
                let next = ContinuousClock.now + pause
                while .now < next, !caller.isCancelled() {
                    usleep(Self.pollMicroseconds)  // tidy:allow a caller has no signal for its cancellation
                }
                if caller.isCancelled() { throw .interrupted }
                (pause, deadline) = (min(pause * 2, Self.pauseLimit), end)
            }
        }
    }

    /// Runs `body` like ``waiting(_:)``, with a new connection for each attempt.
    func connected<Value>(_ body: (PostgresConnection) throws(PostgresError) -> Value) throws(PostgresError) -> Value {
        try self.waiting { () throws(PostgresError) in try body(self.connect()) }
    }
}
