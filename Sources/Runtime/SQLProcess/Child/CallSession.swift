internal import Columns
internal import JobExecution
internal import Locks
internal import QueryExecution
internal import SQLBinder

/// The settings and temporary objects of an HTTP client.
///
/// SAFETY: ``CallServer`` passes a session to only one request at a time.
final class CallSession: @unchecked Sendable {
    typealias Factory = @Sendable (_ isAdmin: Bool, _ variables: [String: String], any RunObserver) -> QuerySession

    /// A collector of warnings.
    final class Notices: RunObserver {
        /// The number of warnings per request, beyond which further ones are dropped.
        private static let countLimit = 8

        private let messages = Mutex<[String]>([])

        func jobStarted(_ name: String, snapshot: @escaping @Sendable () -> JobSnapshot) {}
        func jobEnded(_ summary: JobSummary) {}
        func printLine(_ line: [UInt8]) {}

        func log(_ level: LogLevel, _ message: String) {
            self.messages.withLock {
                if level != .info, $0.count < Self.countLimit, !$0.contains(message) { $0.append(message) }
            }
        }

        func take() -> [String] { self.messages.withLock { exchange(&$0, with: []) } }
    }

    let queries: QuerySession
    let notices = Notices()
    var hasOnlyQueried = true
    private let owner: SQLCall

    init(for call: SQLCall, variables: [String: String]?, _ make: Factory) throws(SQLProblem) {
        self.owner = call
        self.queries = make(call.isAdmin, variables ?? [:], self.notices)
        self.queries.description.user = call.user
        self.queries.description.isSuperuser = call.isAdmin
        try self.apply([Dialect.setting: Dialect.postgres.rawValue])
    }

    func belongs(to call: SQLCall) -> Bool { call.user == self.owner.user && call.isAdmin == self.owner.isAdmin }

    func apply(_ settings: [String: String]) throws(SQLProblem) {
        for (name, value) in settings.sorted(by: { $0.key < $1.key }) {
            do { try self.queries.set(name.lowercased(), to: value) } catch { throw SQLProblem(error) }
        }
    }
}
