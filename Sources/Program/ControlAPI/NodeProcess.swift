internal import APIClient
package import ClusterService
internal import DataService
import Locks
import NIOCore
import NIOPosix
internal import NodeRuntime
import Platform
package import ProgramRuntime
import SQLProcess
import Telemetry

/// A synchronous wrapper that runs a node and its HTTP API.
///
/// ## Order of calls
/// Call `wait` once, from a thread that may block. `stop` may be called from any thread.
package final class NodeProcess: Sendable {
    private struct State {
        var task: Task<Void, Never>?

        /// The startup of a node that may wait indefinitely for its peers, and meanwhile responds to liveness checks.
        var startup: Task<Void, Never>?
        var problem: String?
        var isOver = false
        var isStopping = false

        /// Whether the services have started.
        var isServing = false
    }

    private let state = Mutex(State())
    private let server: ControlServer
    private let services: HostedServices
    private let wakeup = Wakeup()

    /// A wakeup that is signalled once, when the node has stopped.
    private let endSignal = Wakeup()

    /// The grace period for pending requests at shutdown.
    ///
    /// Most requests complete within this time. A client that is waiting for a job retries on another node.
    private static let graceMilliseconds: Int64 = 3_000

    /// Starts the node.
    ///
    /// `ready` is called with a status line once the node is ready.
    package init(
        configuration: ClusterConfiguration,
        runtime: RuntimeConfiguration,
        http: NodeAddress,
        access: ControlAccess,
        log: @escaping @Sendable (String) -> Void,
        ready: @escaping @Sendable (String) -> Void
    ) {
        let exporter = TraceExporter.start(variable: ProcessEnvironment.value, log: log)
        let traces = NodeTraces(entropy: SystemEntropy()) { exporter?.add($0) }
        let services = HostedServices(configuration: configuration, runtime: runtime, traces: traces, log: log)
        let node = services.node
        self.services = services
        if let tokens = access.tokens { services.sql.setTokens(tokens.firstContents) }
        self.server = ControlServer(
            services: services,
            runtime: runtime,
            address: http,
            access: access,
            traces: traces
        )
        let task = Task {
            await self.serve(http, access, ready)
            let startup = self.state.withLock { $0.startup }
            startup?.cancel()
            await startup?.value
            self.services.stop()
            await node.stop()
            await node.shutDown()
            exporter?.close()
            self.state.withLock { $0.isOver = true }
            self.wakeup.signal()
            self.endSignal.signal()
        }
        self.state.withLock { $0.task = task }
    }

    private func serve(
        _ http: NodeAddress,
        _ access: ControlAccess,
        _ ready: @escaping @Sendable (String) -> Void
    ) async {
        let node = self.services.node
        let start: @Sendable (NodeAddress) async -> Void = { address in
            do {
                try await node.start(httpAddress: address.description)
                await node.whenRemoved { self.stop() }
                try self.services.start(as: await node.id)
                self.state.withLock { $0.isServing = true }
                let scheme = access.certificate == nil ? "http" : "https"
                let sql = self.services.sql.address.map { " sql \($0)" } ?? ""
                ready("ready \(scheme)://\(address) node \(await node.id) at \(await node.address)\(sql)")
            } catch {
                if !Task.isCancelled, !self.state.withLock({ $0.isStopping }) { self.fail("\(error)") }
            }
        }
        do {
            guard node.configuration.secret != nil else { return try await self.server.run(onRunning: start) }
            try await self.server.run(
                hasStarted: { self.state.withLock { $0.isServing } },
                onRunning: { address in self.state.withLock { $0.startup = Task { await start(address) } } }
            )
        } catch is CancellationError {
            // Cancellation means that a stop was requested, so it is not an error.
        } catch let error as ControlAccessError {
            self.fail("\(error)")
        } catch {
            self.fail(
                "cannot serve HTTP on \(http): \(ConnectionFailure.reason(error)); choose another address with --http"
            )
        }
    }

    /// Returns whether no other process is listening on an address.
    package static func canListen(on address: NodeAddress) -> Bool {
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
        return (try? bootstrap.bind(host: address.host, port: address.port).wait().close().wait()) != nil
    }

    private func fail(_ problem: String) {
        let task = self.state.withLock { state in
            state.problem = state.problem ?? problem
            return state.task
        }
        task?.cancel()
    }

    /// Requests a stop.
    ///
    /// ``wait()`` performs the orderly shutdown.
    package func stop() {
        let task = self.state.withLock { state in
            state.isStopping = true
            // A node that is not serving yet needs no orderly shutdown.
            return state.isServing ? nil : state.task
        }
        task?.cancel()
        self.wakeup.signal()
    }

    /// Waits until the node has stopped.
    ///
    /// Returns the cause if the stop was not requested.
    package func wait() -> String? {
        while !self.state.withLock({ $0.isOver || $0.isStopping }) { self.wakeup.wait() }
        // The services stop first, so other nodes take over their work while this one still serves requests.
        self.services.stop()
        self.server.close()
        self.endSignal.wait(milliseconds: Self.graceMilliseconds)
        if !self.state.withLock({ $0.isOver }) {
            self.state.withLock { $0.task }?.cancel()
            self.server.abort()
            self.endSignal.wait()
        }
        return self.state.withLock { $0.problem }
    }
}
