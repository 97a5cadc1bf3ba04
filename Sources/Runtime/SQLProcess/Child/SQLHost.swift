internal import CatalogCore
internal import Credentials
internal import DataService
internal import Environment
internal import JobExecution
internal import JobManagement
internal import Locks
internal import Platform
package import ProgramRuntime
internal import QueryExecution
internal import SQLServer
internal import SecureChannels
internal import StreamingSQL
internal import ViewService

/// The SQL process of a node, which parses and runs the statements of all clients.
///
/// It inherits the node's guarded paths and allowed hosts through the environment.
package final class SQLHost: Sendable {
    package static let commandName = "sql-process"
    static let socketVariable = "WEIR_SQL_SOCKET"

    private static let nice: Int32 = 5
    private static let tickMilliseconds: Int64 = 500

    /// The number of attempts to bind the port, which the process of a killed node may still hold.
    private static let bindAttemptLimit = 30

    static let metrics: [(name: String, subject: String, value: @Sendable (SQLHost) -> Int)] = [
        ("sql_connections", "open PostgreSQL connections", { $0.server.counters.connections }),
        ("sql_running_queries", "running queries", { $0.server.counters.runningQueries }),
        ("sql_queued_queries", "queries that wait for admission", { $0.server.counters.queuedQueries }),
        ("sql_accepted_connections_total", "accepted connections", { $0.server.counters.acceptedConnections }),
        ("sql_refused_connections_total", "refused connections", { $0.server.counters.refusedConnections }),
        ("sql_failed_logins_total", "failed logins", { $0.server.counters.failedLogins }),
        ("sql_statements_total", "statements on the SQL port", { $0.server.counters.statements }),
        ("sql_failed_statements_total", "failed statements on the SQL port", { $0.server.counters.failedStatements }),
        ("sql_sent_rows_total", "rows sent on the SQL port", { $0.server.counters.rowsSent }),
        ("sql_requests_total", "SQL requests from HTTP clients and programs", { $0.calls.counts.all }),
        ("sql_failed_requests_total", "failed SQL requests", { $0.calls.counts.failed }),
    ]

    private let server: PostgresServer
    private let calls: CallServer
    private let logins: Mutex<LoginList?>

    /// The thread that derives login verifiers, which takes too long for the link's thread.
    private let loginThread: WorkThread

    /// Serves the parent node, and exits when the node closes the link or ends.
    package static func run(_ runtime: RuntimeConfiguration, log: @escaping @Sendable (String) -> Void) throws -> Never
    {
        let socket = try ParentSocket.connect(service: ProcessEnvironment.value(self.socketVariable) ?? "sql")
        ProcessRank.preferForOutOfMemoryKill()
        ProcessRank.takePriorityOfParent()
        ProcessRank.lowerPriority(by: self.nice)
        let link = ProcessLink()
        var host: SQLHost?
        link.run(on: socket) { topic, body, respond in
            if let host { return host.serve(topic, body, respond: respond) }
            guard let (setup, tokens) = SetupMessage.decode(body) else { return respond([]) }
            do {
                let made = try SQLHost(setup, tokens: tokens, runtime: runtime, link: link, log: log)
                try DetachedThread.start(name: "weir-tick") {
                    made.tick(link, certificate: setup.certificatePaths, log)
                }
                let port = try setup.host.map { try made.listen(on: $0, port: setup.port) }
                host = made
                respond(SetupReply(port: port ?? 0).encoded())
            } catch {
                respond(SetupReply(problem: "\(error)").encoded())
            }
        }
        host?.server.stop()
        ProcessRank.endNow(code: 0)
    }

    private init(
        _ setup: SetupMessage,
        tokens: [UInt8],
        runtime: RuntimeConfiguration,
        link: ProcessLink,
        log: @escaping @Sendable (String) -> Void
    ) throws {
        let memoryBytes = setup.memoryBytes ?? AvailableMemory.budgetBytes / 4
        let store = RelayedDataLog { link.send(.store, $0, receive: $1) }
        let catalog = ReplicatedCatalog(store)
        let views = try ViewReaders(
            catalog: catalog,
            toNode: { link.send(.views, $0, receive: $1) },
            memoryBytes: Int(memoryBytes / 2)
        )
        let nodes = JobsLink(send: { link.send(.views, $0, receive: $1) })
        let connectors = MapTables(runtime.readingFiles(through: nodes, for: .statement).connectors([:])) { store }
        let makeSession: CallSession.Factory = { isAdmin, parameters, observer in
            var options = QueryOptions()
            (options.parameters, options.streams) = (parameters, QueryStreams())
            options.memoryBytes = memoryBytes / 2 / Int64(QueryAdmission.runningLimit)
            let session = QuerySession(options: options, connectors: connectors, observer: observer)
            session.attach(catalog, views: views, isAdmin: isAdmin)
            return session
        }
        var configuration = PostgresServer.Configuration(node: setup.node) { makeSession($1 == .admin, [:], $2) }
        if let chain = setup.certificatePaths.first, let key = setup.certificatePaths.last {
            configuration.tls = try .server(chainPath: chain, keyPath: key)
        }
        if setup.host != nil, setup.hasTokens { configuration.logins = LoginList(tokens) }
        if configuration.logins?.isEmpty == true {
            log("warning: no token can log in on the SQL port; name one by adding '# NAME' to its line")
        }
        (configuration.log, configuration.localUsers) = (log, setup.localUsers)
        configuration.forwardCancel = {
            link.send(.cancel, CancelMessage(node: $0, processID: $1, secret: $2).encoded())
        }
        self.loginThread = try WorkThread(name: "weir-logins")
        self.logins = Mutex(configuration.logins)
        self.server = PostgresServer(configuration)
        self.calls = CallServer(admission: configuration.admission, makeSession: makeSession)
    }

    private func listen(on host: String, port: Int) throws(EnvironmentError) -> Int {
        var bound: SocketListener?
        for _ in 1..<Self.bindAttemptLimit where bound == nil {
            bound = try? SocketListener.bind(host: host, port: port)
            if bound == nil { Wakeup().wait(milliseconds: 100) }
        }
        let listener = if let bound { bound } else { try SocketListener.bind(host: host, port: port) }
        try self.server.start(on: listener)
        return listener.address.port
    }

    private func serve(_ topic: ProcessLink.Topic, _ body: [UInt8], respond: @escaping ProcessLink.Respond) {
        switch topic {
        case .call: if let (call, body) = SQLCall.decode(body) { return self.calls.start(call, body, respond: respond) }
        case .read: if let position = BodyPosition.decode(body)?.fields { return respond(self.calls.read(position)) }
        case .release: if let position = BodyPosition.decode(body)?.fields { self.calls.release(position.call) }
        case .cancel:
            guard let request = CancelMessage.decode(body)?.fields else { break }
            self.server.cancel(processID: request.processID, secret: request.secret)
        case .tokens:
            return self.loginThread.post {
                self.logins.withLock { logins in
                    logins = logins.map { LoginList(body, reusing: $0) }
                    if let logins { self.server.update(logins) }
                }
                respond([])
            }
        default: break
        }
        respond([])
    }

    private func tick(_ link: ProcessLink, certificate paths: [String], _ log: (String) -> Void) {
        var reload = TokenReload(contents: [])
        var reported = CountersMessage()
        let pause = Wakeup()
        while true {
            var counters = CountersMessage()
            for metric in Self.metrics { counters.values[metric.name] = metric.value(self) }
            if exchange(&reported, with: counters) != counters { link.send(.counters, counters.encoded()) }
            self.calls.expire()
            let contents = paths.flatMap { (try? WholeFile.read($0, byteLimit: TokenList.fileBytesLimit)) ?? [] }
            if reload.step(.contents(contents)) != nil {
                do { self.server.update(tls: try .server(chainPath: paths[0], keyPath: paths[1])) } catch {
                    log("warning: cannot reload the certificate of the SQL port, so the previous one stays: \(error)")
                }
            }
            pause.wait(milliseconds: Self.tickMilliseconds)
        }
    }
}
