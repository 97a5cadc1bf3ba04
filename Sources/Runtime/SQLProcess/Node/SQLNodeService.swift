package import ClusterCore
package import ClusterService
package import CoreTypes
package import DataService
internal import Environment
internal import Locks
internal import Platform
package import ProgramRuntime
package import ViewService

extension ServiceKind {
    package static let sql = ServiceKind(name: "sql", machine: NoGroup.self)
}

/// The supervisor of a node's SQL process.
///
/// A process with a SQL port starts with the node and is restarted. Otherwise, each request starts it if necessary.
///
/// Isolation: any thread.
package final class SQLNodeService: NodeService {
    private struct State {
        var host: (id: ReplicaID, views: ViewNodeService)?
        var link: ProcessLink?
        var process: ChildProcess?
        var isStopped = false
        var port = 0
        var tokens: [UInt8]?

        /// The outcome of the latest start, or nil before the first start has ended.
        var setup: SetupReply?
        var counters = CountersMessage()
        var exitCount = 0
        var pauseMilliseconds: Int64 = 0
    }

    private static let startMilliseconds: Int64 = 60_000

    /// The time that a stopping process has to notify its clients before it is killed.
    private static let stopMilliseconds: Int64 = 1_500

    /// The pause before a restart, which doubles while the process fails to start.
    private static let pauseMilliseconds: ClosedRange<Int64> = 50...5_000

    private let node: ClusterNode
    private let data: any DataLog
    private let settings: SQLSettings?
    private let state = Mutex(State())
    private let started = Wakeup()

    /// Creates the service, which refuses all requests if `settings` is nil.
    package init(node: ClusterNode, data: any DataLog, settings: SQLSettings?) {
        (self.node, self.data, self.settings) = (node, data, settings)
    }

    /// The address at which PostgreSQL clients connect, if any.
    package var address: NodeAddress? {
        self.settings?.address.map { NodeAddress(host: $0.host, port: self.state.withLock { $0.port }) }
    }

    /// Starts the service, and waits until the SQL port accepts connections if there is one.
    package func start(as id: ReplicaID, views: ViewNodeService) throws(ClusterError) {
        self.state.withLock { ($0.host, $0.port) = ((id, views), self.settings?.address?.port ?? 0) }
        self.node.post { $0.attach(self, observing: nil, receiving: .sql) }
        guard let address = self.settings?.address else { return }
        if self.link() != nil { self.started.wait(milliseconds: Self.startMilliseconds) }
        let setup = self.state.withLock { $0.setup } ?? SetupReply(problem: "the SQL process did not start")
        guard let problem = setup.problem else { return }
        self.stop()
        throw .node("cannot serve SQL on \(address): \(problem); check the option --sql")
    }

    /// Sets the contents of the token file that the node has applied.
    package func setTokens(_ contents: [UInt8]) {
        self.state.withLock { state in
            state.tokens = contents
            state.link?.send(.tokens, contents)
        }
    }

    package func stop() {
        let link = self.state.withLock { state in
            state.isStopped = true
            return state.link
        }
        link?.close()
        let pause = Wakeup()
        for _ in 0..<Self.stopMilliseconds / 10 where self.state.withLock({ $0.process != nil }) {
            pause.wait(milliseconds: 10)
        }
        self.state.withLock { $0.process }?.end()
    }

    // MARK: Supervision

    /// Returns the link to the process, and starts the process in the background if it is not running.
    func link() -> ProcessLink? {
        self.state.withLock { state in
            guard let settings, let host = state.host, !state.isStopped else { return nil }
            if let link = state.link { return link }
            let (link, pause) = (ProcessLink(), state.pauseMilliseconds)
            let thread: Void? = try? DetachedThread.start(name: "weir-sql") { self.supervise(link, after: pause) }
            guard thread != nil else { return nil }
            let setup = SetupMessage(
                node: Int(host.id.node),
                host: settings.address?.host,
                port: state.port,
                memoryBytes: settings.memoryBytes,
                certificatePaths: settings.certificate.map { [$0.chain, $0.key] } ?? [],
                hasTokens: state.tokens != nil,
                localUsers: settings.localUsers
            )
            link.send(.setup, setup.encoded(with: state.tokens ?? [])) { self.finishSetup($0, of: link) }
            state.link = link
            return link
        }
    }

    private func finishSetup(_ response: [UInt8]?, of link: ProcessLink) {
        let reply = SetupReply.decode(response)?.fields ?? SetupReply(problem: "the SQL process ended while starting")
        let isReported = self.state.withLock { state in
            if reply.problem == nil { (state.port, state.pauseMilliseconds) = (reply.port, 0) }
            return exchange(&state.setup, with: reply) == nil && self.settings?.address != nil || state.isStopped
        }
        self.started.signal()
        guard let problem = reply.problem, response != nil else { return }
        if !isReported { self.node.note("warning: cannot serve SQL: \(problem)") }
        link.close()
    }

    private func supervise(_ link: ProcessLink, after pause: Int64) {
        Wakeup().wait(milliseconds: pause)
        guard !self.state.withLock({ $0.isStopped }) else { return }
        let ending: String
        do { ending = try self.runProcess(link).text } catch { ending = "did not start: \(error)" }
        let isStopped = self.state.withLock { state in
            (state.link, state.process, state.counters) = (nil, nil, CountersMessage())
            state.exitCount += 1
            let range = Self.pauseMilliseconds
            state.pauseMilliseconds = min(max(2 * state.pauseMilliseconds, range.lowerBound), range.upperBound)
            return state.isStopped
        }
        link.close()
        if !isStopped { self.node.note("warning: the SQL process \(ending), so its connections were closed") }
    }

    package func ticked(_ node: isolated ClusterNode) {
        if self.settings?.address != nil { _ = self.link() }
    }

    private func runProcess(_ link: ProcessLink) throws(EnvironmentError) -> ProcessEnd {
        // The name is random, so that another user cannot take it first.
        let name = "sql-\(String(SystemEntropy().next(), radix: 16))"
        let listener = try ParentSocket(service: name)
        defer { listener.close() }
        try DetachedThread.start(name: "weir-link") {
            if let socket = listener.accept() { link.run(on: socket) { self.serve($0, $1, respond: $2) } }
        }
        let variable = "\(SQLHost.socketVariable)=\(name)"
        let process = try ChildProcess(
            ChildProcess.ownProgram,
            arguments: [SQLHost.commandName],
            variable: variable,
            readsErrors: true
        )
        self.state.withLock { $0.process = process }
        while let bytes = process.readErrors() { ProcessOutput.writeErrors(bytes) }
        return process.wait()
    }

    // MARK: Messages

    private func serve(_ topic: ProcessLink.Topic, _ body: [UInt8], respond: @escaping ProcessLink.Respond) {
        switch topic {
        case .store: RelayedDataLog.serve(body, from: self.data, respond: respond)
        case .views: self.state.withLock { $0.host }?.views.serve(body, respond: respond)
        case .cancel:
            let target = CancelMessage.decode(body)?.fields.node
            self.node.post { node in
                // A process ID has space for only the low 16 bits of the node's number.
                for member in node.members where Int(member.id.node & 0xFFFF) == target {
                    node.notify(body, to: member.id, of: .sql)
                }
                respond([])
            }
        case .counters:
            if let counters = CountersMessage.decode(body)?.fields { self.state.withLock { $0.counters = counters } }
            respond([])
        default: respond([])
        }
    }

    package func received(_ message: [UInt8], from node: ReplicaID) {
        self.state.withLock { $0.link }?.send(.cancel, message)
    }

    package func count(into metrics: inout NodeMetrics) {
        let state = self.state.withLock { $0 }
        metrics.add(
            "sql_process_up",
            "Whether the SQL process is running.",
            .gauge,
            [("", state.process == nil ? 0 : 1)]
        )
        metrics.add(
            "sql_process_exits_total",
            "The number of exits of the SQL process.",
            .counter,
            [("", state.exitCount)]
        )
        for (name, subject, _) in SQLHost.metrics {
            guard let value = state.counters.values[name] else { continue }
            metrics.add(name, "The number of \(subject).", name.hasSuffix("_total") ? .counter : .gauge, [("", value)])
        }
    }
}
