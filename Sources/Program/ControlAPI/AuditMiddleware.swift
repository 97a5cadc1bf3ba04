import Credentials
import HTTPTypes
import Hummingbird
import Locks
import Platform

/// Middleware that logs rejected requests and changes to jobs and nodes, together with the client that sent each
/// request.
struct AuditMiddleware: RouterMiddleware {
    let log: AuditLog

    private static let dataPaths = [
        KeyValueRoutes.path, "/v1/maps/", "/v1/queues/", "/v1/transactions", "/v1/actors/", "/v1/snapshot",
        LogRoutes.path,
    ]

    func handle(
        _ request: Request,
        context: ControlContext,
        next: @concurrent (Request, ControlContext) async throws -> Response
    ) async throws -> Response {
        do {
            let response = try await next(request, context)
            let isRead = [.get, .head, .options].contains(request.method)
            // Writes to the store are too frequent to log.
            let isOfData = Self.dataPaths.contains { request.uri.path.hasPrefix($0) }
            if context.endpointPath?.hasPrefix(SQLRoutes.path) == true {
                self.noteStatements(request, context, status: response.status)
            } else if !isRead, !isOfData, response.status.kind == .successful {
                let place = response.headers[.location].map { ", \($0)" } ?? ""
                self.log.note(.change, "\(Self.text(request, context)): \(response.status.code)\(place)")
            }
            return response
        } catch let problem as Problem where [.unauthorized, .forbidden].contains(problem.status) {
            self.log.note(.refusal, "refused \(Self.text(request, context)): \(problem.status.code)")
            throw problem
        }
    }

    /// Logs only the names of commands, because the text of a statement may contain secrets.
    private func noteStatements(_ request: Request, _ context: ControlContext, status: HTTPResponse.Status) {
        let changes = context.caller.sqlChanges.withLock { $0 }
        guard status == .forbidden || !changes.isEmpty else { return }
        let line = (["\(Self.text(request, context)): \(status.code)"] + changes).joined(separator: ", ")
        if status == .forbidden { self.log.note(.refusal, "refused \(line)") } else { self.log.note(.change, line) }
    }

    private static func text(_ request: Request, _ context: ControlContext) -> String {
        let token = context.caller.grant.map { " with the token '\(AuditLog.plain($0.name))'" } ?? ""
        let target = AuditLog.plain(request.uri.path == SQLRoutes.path ? SQLRoutes.path : request.head.path ?? "")
        return "\(AuditLog.plain(request.method.rawValue)) \(target) from \(context.address)\(token)"
    }
}

/// A writer of audit entries to a node's log.
///
/// Each kind of entry is rate-limited separately.
final class AuditLog: Sendable {
    enum Kind {
        case change
        case refusal
    }

    private struct Budgets {
        var changes = LineBudget(count: 100, interval: .milliseconds(100))
        var refusals = LineBudget(count: 20, interval: .seconds(1))
    }

    private let budgets = Mutex(Budgets())
    private let clock = SystemMonotonicClock()
    private let log: @Sendable (String) -> Void

    private static let textLimit = 200

    init(_ log: @escaping @Sendable (String) -> Void) { self.log = log }

    func note(_ kind: Kind, _ line: String) {
        let now = self.clock.now
        let omitted = self.budgets.withLock { budgets in
            switch kind {
            case .change: budgets.changes.take(at: now)
            case .refusal: budgets.refusals.take(at: now)
            }
        }
        guard let omitted else { return }
        self.log(omitted == 0 ? line : "\(line) (\(omitted) earlier lines were suppressed)")
    }

    /// Prepares untrusted text for a log line by truncating it and escaping control and non-ASCII characters.
    static func plain(_ text: String) -> String {
        var plain = ""
        for scalar in text.unicodeScalars.prefix(self.textLimit) {
            let isPlain = (0x20..<0x7F).contains(scalar.value) && scalar != "\\"
            plain += isPlain ? String(scalar) : "\\u{\(String(scalar.value, radix: 16))}"
        }
        return text.unicodeScalars.count > self.textLimit ? plain + "…" : plain
    }
}

/// A token bucket for log lines.
///
/// It allows a burst of `count` lines, and then one line per `interval`.
struct LineBudget {
    private let count: Int
    private let interval: Duration
    private var left: Int
    private var filledAt: Duration?
    private var omittedCount = 0

    init(count: Int, interval: Duration) {
        self.count = count
        self.interval = interval
        self.left = count
    }

    /// Requests permission to write one line.
    ///
    /// - Returns: The number of lines suppressed before this one, or nil if this line is suppressed too.
    mutating func take(at now: Duration) -> Int? {
        let filledAt = self.filledAt ?? now
        let earned = Int((now - filledAt) / self.interval)
        self.filledAt = filledAt + self.interval * earned
        self.left = min(self.count, self.left + earned)
        guard self.left > 0 else {
            self.omittedCount += 1
            return nil
        }
        self.left -= 1
        defer { self.omittedCount = 0 }
        return self.omittedCount
    }
}
