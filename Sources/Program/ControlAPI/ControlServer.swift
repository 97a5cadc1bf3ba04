package import ClusterService
import DataService
import EventualService
import HTTPTypes
import Hummingbird
import HummingbirdCore
internal import JobManagement
import JobsCore
import Logging
import NIOCore
package import NodeRuntime
import Platform
package import ProgramRuntime
import SQLProcess
package import Telemetry

/// The HTTP API of a node.
///
/// | Route | Implementation |
/// | --- | --- |
/// | `/v1/raft/GROUP/KEY` | ``KeyValueRoutes`` |
/// | `/v1/maps/NAME/KEY`, `/v1/queues/NAME`, `/v1/transactions` | ``MapRoutes``, ``QueueRoutes``, ``TransactionRoutes`` |
/// | `/v1/actors/TYPE/KEY`, `/v1/dead-letters` | ``ActorRoutes``, ``DeadLetterRoutes`` |
/// | `/v1/data`, `/v1/snapshot` | ``DataRoutes`` |
/// | `/v1/sql` | ``SQLRoutes`` |
/// | `/v1/backups` | ``BackupService`` |
/// | `/v1/jobs`, `/v1/eval` | ``JobRoutes`` |
/// | `/v1/nodes`, `/healthz`, `/readyz`, `/metrics`, `/openapi.json` | ``NodeRoutes`` |
/// | `/v1/jobs/ID/program`, `/v1/jobs/ID/history`, `/v1/load` | ``MetricRoutes`` |
/// | `/` | ``DashboardRoutes`` |
///
/// `openapi.json` describes all routes, and `ControlAPITests` compares it with the server.
///
/// Errors are problem documents (RFC 9457).
package struct ControlServer: Sendable {
    private let node: ClusterNode
    private let data: ClusterDataLog
    private let eventual: EventualNodeService
    private let sql: SQLNodeService
    private let services: HostedServices
    private let runtime: RuntimeConfiguration
    private let address: NodeAddress
    private let access: ControlAccess
    private let traces: NodeTraces
    private let connections = OpenConnections()

    /// The value of the `Server` response header.
    static let name = "weir"

    package init(
        services: HostedServices,
        runtime: RuntimeConfiguration,
        address: NodeAddress,
        access: ControlAccess = ControlAccess(),
        traces: NodeTraces
    ) {
        self.traces = traces
        self.access = access
        self.services = services
        self.node = services.node
        self.data = services.data
        self.eventual = services.eventual
        self.sql = services.sql
        self.runtime = runtime
        self.address = address
    }

    /// Stops accepting connections.
    ///
    /// ``run(hasStarted:onRunning:)`` returns once all pending requests have completed.
    package func close() { self.connections.close() }

    /// Closes all connections immediately.
    package func abort() { self.connections.abort() }

    private var external: ExternalSpaces { ExternalSpaces(node: self.node, eventual: self.eventual) }

    private func addRoutes(of data: DataAccess, to router: Router<ControlContext>) {
        MapRoutes(data: data).add(to: router)
        QueueRoutes(data: data).add(to: router)
        TransactionRoutes(data: data).add(to: router)
        ActorRoutes(data: data, recorder: self.traces.recorder).add(to: router)
        DeadLetterRoutes(data: data).add(to: router)
        LogRoutes(data: data).add(to: router)
        EventualRoutes(service: self.eventual).add(to: router)
        DataRoutes(data: data, external: self.external).add(to: router)
        SQLRoutes(service: self.sql).add(to: router)
    }

    /// Serves until the server is closed or the task is cancelled.
    ///
    /// `onRunning` receives the listening address, and no request is served until it returns. While `hasStarted`
    /// returns false, only the liveness check succeeds.
    package func run(
        hasStarted: (@Sendable () -> Bool)? = nil,
        onRunning: @escaping @Sendable (NodeAddress) async -> Void
    ) async throws {
        let router = Router(context: ControlContext.self, options: .autoGenerateHeadEndpoints)
        router.add(middleware: ProblemMiddleware())
        router.add(middleware: AuditMiddleware(log: AuditLog(self.access.log)))
        let hosts = [self.address.host] + self.access.hosts
        let origins = OriginMiddleware(hosts: hosts, isOpen: self.access.tokens == nil)
        router.add(middleware: origins)
        if self.access.localUsers != nil { router.add(middleware: LocalUserMiddleware()) }
        let jobs = JobsClient(self.node)
        let access = self.access.tokens.map { tokens in
            AccessMiddleware(tokens: tokens) { try await jobs.job($0).map { String($0.program.programName) } }
        }
        access?.add(to: router)
        if let hasStarted { router.add(middleware: StartupMiddleware(node: self.node, hasStarted: hasStarted)) }
        let maps = KnownMaps()
        KeyValueRoutes(node: self.node, maps: maps).add(to: router)
        let data = DataAccess(node: self.node, log: self.data, groups: maps)
        self.addRoutes(of: data, to: router)
        JobRoutes(self.services, runtime: self.runtime, recorder: self.traces.recorder).add(
            to: router
        )
        MetricRoutes(node: self.node, runtime: self.runtime).add(to: router)
        let backups = BackupService(data: data, external: self.external, runtime: self.runtime)
        defer { backups?.stop() }
        BackupService.addRoutes(of: backups, to: router)
        NodeRoutes(node: self.node, backups: backups, sql: self.sql).add(to: router)
        DashboardRoutes().add(to: router)
        router.refuseOtherMethods()
        let (address, connections) = (self.address, self.connections)
        let keys = KeyService(node: self.node, data: self.data, maps: maps, origins: origins, access: access)
        do {
            async let _ = self.access.tokens?.follow(log: self.access.log) { self.sql.setTokens($0) }
            try await self.serve(router, keys: keys) { channel in
                connections.listen(on: channel)
                await onRunning(NodeAddress(host: address.host, port: channel.localAddress?.port ?? address.port))
                if let backups { await self.node.attach(backups, observing: nil, receiving: nil) }
            }
        } catch {
            // An error is expected if the server was closed on purpose.
            guard connections.isClosing else {
                connections.abort()
                throw error
            }
        }
        if !connections.isClosing { connections.abort() }
        await connections.waitForEnd()
    }

    private func serve(
        _ router: Router<ControlContext>,
        keys: KeyService,
        onRunning: @escaping @Sendable (any Channel) async -> Void
    ) async throws {
        let makeChannel = try self.access.makeServer(self.connections, keys: keys)
        let logger = Logger(label: "weir") { _ in SwiftLogNoOpLogHandler() }
        guard OperatingSystem.simulated == nil else {
            return try await SimulatedServer.run(
                router.buildResponder(),
                on: self.address,
                logger: logger,
                makeChannel: makeChannel,
                onRunning: onRunning
            )
        }
        try await Application(
            router: router,
            server: HTTPServerBuilder { makeChannel($0) },
            configuration: .init(address: .hostname(self.address.host, port: self.address.port), serverName: Self.name),
            onServerRunning: { await onRunning($0) },
            eventLoopGroupProvider: .singleton,
            logger: logger
        ).run()
    }
}

extension Router {
    private static var methods: [HTTPRequest.Method] { [.get, .post, .put, .delete, .patch, .options] }

    /// Makes each registered path respond to unsupported methods with 405 and a list of the allowed methods.
    fileprivate func refuseOtherMethods() {
        for (_, routes) in Dictionary(grouping: self.routes, by: { "\($0.path)" }) {
            let known = routes.map(\.method)
            // A path that allows GET also allows HEAD.
            let names = (known + (known.contains(.get) ? [.head] : [])).map(\.rawValue).sorted()
            let allowed = names.joined(separator: ", ")
            for method in Self.methods where !known.contains(method) {
                self.on(routes[0].path, method: method) { request, _ -> Response in
                    throw Problem(
                        .methodNotAllowed,
                        "cannot \(request.method) \(request.uri.path): the allowed methods are \(allowed)",
                        headers: [.allow: allowed]
                    )
                }
            }
        }
    }
}
