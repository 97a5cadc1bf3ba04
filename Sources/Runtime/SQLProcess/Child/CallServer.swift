internal import Columns
internal import CoreTypes
internal import Environment
internal import Locks
internal import Platform
internal import QueryExecution
internal import SQLServer
internal import WireFormat

/// The part of a SQL process that serves HTTP requests, each on its own thread, and keeps their sessions.
final class CallServer: Sendable {
    private struct Session {
        let session: CallSession
        var usedAt = ContinuousClock.Instant.current
        var running: CallRun?
    }

    private struct State {
        var running: [Int: CallRun] = [:]
        var unread: [Int: (body: ResponseSpool, usedAt: ContinuousClock.Instant)] = [:]
        var sessions: [String: Session] = [:]

        /// Sessions that have run only queries, which are reused for their cached plans.
        var spare: [CallSession] = []
        var counts = (all: 0, failed: 0)
    }

    /// The number of concurrent requests, and of sessions, beyond which further ones are refused.
    private static let countLimit = 256
    private static let spareLimit = 16
    private static let sessionIdleLimit = Duration.seconds(3_600)
    private static let responseIdleLimit = Duration.seconds(600)

    private let admission: QueryAdmission
    private let makeSession: CallSession.Factory
    private let state = Mutex(State())

    init(admission: QueryAdmission, makeSession: @escaping CallSession.Factory) {
        (self.admission, self.makeSession) = (admission, makeSession)
    }

    var counts: (all: Int, failed: Int) { self.state.withLock { $0.counts } }

    func start(_ call: SQLCall, _ body: [UInt8], respond: @escaping ProcessLink.Respond) {
        let run = CallRun(call, admission: self.admission)
        let count = self.state.withLock { state in
            state.running[call.number] = run
            return state.running.count + state.unread.count
        }
        let serve: @Sendable () -> Void = {
            do throws(SQLProblem) {
                try self.serve(call, body, in: run)
                respond(self.finish(call, run, problem: run.body.failure.map { SQLProblem($0) }))
            } catch {
                respond(self.finish(call, run, problem: error))
            }
        }
        if count > Self.countLimit || (try? DetachedThread.start(name: "weir-call", body: serve)) == nil {
            respond(self.finish(call, run, problem: Self.excess(of: "requests")))
        }
    }

    private static func excess(of subject: String) -> SQLProblem {
        let message = "this node has reached its limit of \(self.countLimit) SQL \(subject)"
        return SQLProblem(QueryError("limit-exceeded", message, help: "retry later"), sqlState: "53300")
    }

    private func finish(_ call: SQLCall, _ run: CallRun, problem: SQLProblem?) -> [UInt8] {
        var (reply, part) = problem?.response ?? (run.reply, run.body.part(from: 0))
        (reply.notices, reply.changes) = (run.reply.notices, run.reply.changes)
        let isPartial = part.count < reply.byteCount
        self.state.withLock { state in
            state.counts = (state.counts.all + 1, state.counts.failed + (problem == nil ? 0 : 1))
            state.running[call.number] = nil
            if isPartial, !run.isAbandoned { state.unread[call.number] = (run.body, .current) }
        }
        return reply.encoded(with: part)
    }

    func read(_ position: BodyPosition) -> [UInt8] {
        let body = self.state.withLock { state in
            state.unread[position.call]?.usedAt = .current
            return state.unread[position.call]?.body
        }
        return body?.part(from: position.offset) ?? []
    }

    func release(_ number: Int) {
        self.state.withLock { $0.running[number] }?.abandon()
        _ = self.state.withLock { $0.unread.removeValue(forKey: number) }
    }

    /// Cancels the requests whose timeout has passed, and frees idle sessions and responses.
    func expire() {
        let now = ContinuousClock.Instant.current
        let runs = self.state.withLock { state in
            state.unread = state.unread.filter { now - $1.usedAt < Self.responseIdleLimit }
            state.sessions = state.sessions.filter { $1.running != nil || now - $1.usedAt < Self.sessionIdleLimit }
            return Array(state.running.values)
        }
        for run in runs where run.isOverdue { run.cancellation.cancel() }
    }

    private func serve(_ call: SQLCall, _ body: [UInt8], in run: CallRun) throws(SQLProblem) {
        switch call.operation {
        case .execute: try self.execute(try SQLRequest.parse(body, format: call.format), for: call, in: run)
        case .listCatalog: try run.listCatalog(in: CallSession(for: call, variables: nil, self.makeSession))
        case .openSession:
            let request = try SQLRequest.parse(body, format: nil)
            let session = try CallSession(for: call, variables: request.variables, self.makeSession)
            try session.apply(request.settings ?? [:])
            let id = (0..<2).map { _ in SystemEntropy().next().hexadecimal(digitCount: 16) }.joined()
            try self.state.withLock { state throws(SQLProblem) in
                guard state.sessions.count < Self.countLimit else { throw Self.excess(of: "sessions") }
                state.sessions[id] = Session(session: session)
            }
            run.body.append(text: JSONValue(["id": .string(id)]).text + "\n")
        case .cancelSession, .closeSession:
            let found = try self.state.withLock { state throws(SQLProblem) in
                let found = try Self.session(call.session ?? "", of: call, in: state)
                if call.operation == .closeSession { state.sessions[call.session ?? ""] = nil }
                return found
            }
            found.running?.cancellation.cancel()
            run.body.append(text: "{}\n")
        }
    }

    private static func session(_ id: String, of call: SQLCall, in state: State) throws(SQLProblem) -> Session {
        if let found = state.sessions[id], found.session.belongs(to: call) { return found }
        let help = "a session ends after an hour without use, or with the node's SQL process"
        throw SQLProblem(QueryError("unknown-session", "this node has no such session", help: help), sqlState: "08003")
    }

    private func execute(_ request: SQLRequest, for call: SQLCall, in run: CallRun) throws(SQLProblem) {
        guard let id = request.session else {
            let isPlain = request.variables == nil && request.settings == nil
            let spare = self.state.withLock { state in
                state.spare.lastIndex { isPlain && $0.belongs(to: call) }.map { state.spare.remove(at: $0) }
            }
            let session =
                if let spare { spare } else {
                    try CallSession(for: call, variables: request.variables, self.makeSession)
                }
            try run.execute(request, in: session)
            guard isPlain, session.hasOnlyQueried else { return }
            return self.state.withLock { $0.spare = $0.spare.suffix(Self.spareLimit - 1) + [session] }
        }
        let session = try self.state.withLock { state throws(SQLProblem) in
            let found = try Self.session(id, of: call, in: state)
            guard found.running == nil else {
                throw SQLProblem(
                    QueryError("session-busy", "the session is serving another request"),
                    sqlState: "55006"
                )
            }
            state.sessions[id]?.running = run
            return found.session
        }
        defer { self.state.withLock { if $0.sessions[id] != nil { $0.sessions[id] = Session(session: session) } } }
        try run.execute(request, in: session)
    }
}
