internal import ActorService
package import ClusterCore
package import ClusterService
package import CoreTypes
internal import DataCore
package import DataService
internal import Engine
internal import Environment
package import EventualService
internal import JobManagement
package import JobsCore
internal import Locks
package import ProgramRuntime
internal import RaftKV
package import SQLProcess
package import ServingService
package import SimulationSwitch
package import Telemetry
internal import ViewService

/// A node together with its services, as run by `weir node` or by a program that joins a cluster.
///
/// ## Order of calls
/// Start ``node``, then call ``start(as:)``. Call ``stop()`` before the node is stopped.
package final class HostedServices: Sendable {
    /// An entry in the list of services.
    private struct Entry: Sendable {
        /// The kind of the service's Raft groups, or nil if it has none.
        let kind: ServiceKind?

        /// A function that starts the service on this node.
        ///
        /// It may use the services that were started earlier. It returns nil if the service consists only of a
        /// replicated state machine.
        let start: @Sendable (HostedServices, ReplicaID) throws -> (any NodeService)?
    }

    /// Every service of a node.
    ///
    /// The services start in this order and stop in the reverse order.
    private static let entries: [Entry] = [
        Entry(kind: .raftKV) { _, _ in nil },
        Entry(kind: .data) { host, _ in host.data },
        Entry(kind: .serving) { host, id in host.startServing(as: id) },
        Entry(kind: nil) { host, _ in try WorkerStoreService(node: host.node, data: host.data) },
        Entry(kind: .eventual) { host, id in
            try host.eventual.start(as: id)
            return host.eventual
        },
        Entry(kind: nil) { host, _ in try host.startActors() },
        Entry(kind: .jobs) { host, id in try host.startJobs(as: id) },
        Entry(kind: nil) { host, _ in
            try host.service(JobManager.self).map {
                try ViewNodeService(
                    node: host.node,
                    data: host.data,
                    catalog: ReplicatedCatalog(host.data),
                    jobs: $0,
                    connectors: host.runtime.connectors
                )
            }
        },
        Entry(kind: .sql) { host, id in
            if let views = host.service(ViewNodeService.self) {
                host.service(WorkerStoreService.self)?.use(views)
                try host.sql.start(as: id, views: views)
            }
            return host.sql
        },
    ]

    /// An older version of the jobs service, with which a simulated node makes its cluster write old formats, or zero.
    package static let simulatedJobsVersion: ProcessWord = ProcessWord()

    package static var kinds: [ServiceKind] {
        let version = Int(self.simulatedJobsVersion.load())
        return self.entries.compactMap(\.kind).map { kind in
            guard version > 0, kind.name == ServiceKind.jobs.name else { return kind }
            return ServiceKind(name: kind.name, version: version, machine: kind.machine, ownGroup: kind.ownGroup)
        }
    }

    package let node: ClusterNode

    /// The replicated log of the transactional store.
    ///
    /// It is created before the node starts, because the HTTP server's initialiser needs it.
    package let data: ClusterDataLog
    package let eventual: EventualNodeService
    package let sql: SQLNodeService
    private let runtime: RuntimeConfiguration
    private let traces: NodeTraces
    private let echo: (@Sendable (String) -> Void)?
    private let logs = WorkerLogs()
    private let running = Mutex<[any NodeService]>([])

    /// Whether the services have been stopped; a service starts under this lock, because it needs the earlier ones.
    private let isStopped = Mutex(false)

    /// Creates the node.
    ///
    /// `log` receives the node's own messages, and `echo` receives a copy of everything that actors print on this node.
    package init(
        configuration: ClusterConfiguration,
        runtime: RuntimeConfiguration,
        traces: NodeTraces,
        log: @escaping @Sendable (String) -> Void,
        echo: (@Sendable (String) -> Void)? = nil
    ) {
        self.node = ClusterNode(configuration: configuration, services: Self.kinds, log: log)
        self.data = ClusterDataLog(self.node)
        self.eventual = EventualNodeService(self.node)
        self.sql = SQLNodeService(node: self.node, data: self.data, settings: runtime.sql)
        self.runtime = runtime
        self.traces = traces
        self.echo = echo
    }

    /// Starts all services.
    ///
    /// If one fails to start, those that have already started are stopped. After ``stop()``, no more services start.
    package func start(as id: ReplicaID) throws(ClusterError) {
        self.traces.recorder.settle(at: "node \(id)")
        do {
            for entry in Self.entries {
                try self.isStopped.withLock { isStopped in
                    guard !isStopped else { throw ClusterError.node("the node was stopped while it was starting") }
                    if let service = try entry.start(self, id) { self.running.withLock { $0.append(service) } }
                }
            }
        } catch {
            self.stop()
            throw error as? ClusterError ?? .node("\(error)")
        }
    }

    /// Stops every service.
    ///
    /// A second caller waits until the first has finished.
    package func stop() {
        self.isStopped.withLock { $0 = true }
        self.running.withLock { running in
            while let service = running.popLast() { service.stop() }
        }
    }

    private func service<Service: NodeService>(_ type: Service.Type) -> Service? {
        self.running.withLock { $0.compactMap { $0 as? Service }.first }
    }

    /// Returns the warnings about views that belong to the health of their jobs, and may block on other nodes.
    package func viewWarnings(of jobs: [JobCatalog.Job]) -> [UInt64: [HealthWarning]] {
        self.service(ViewNodeService.self)?.warnings(of: jobs) ?? [:]
    }

    /// The node service that hosts the services defined by programs, or nil until it has started.
    package var serving: ServingNodeService? { self.service(ServingNodeService.self) }

    private func startServing(as id: ReplicaID) -> ServingNodeService {
        ServingNodeService(
            node: self.node,
            id: id,
            allowsInsecure: self.runtime.allowsInsecureServices,
            jobName: { JobName.text(of: $0) },
            builtins: ExternalBuiltins(node: self.node, query: self.sql.query).perform
        )
    }

    private func startActors() throws -> ActorNodeService {
        guard let serving = self.serving else {
            preconditionFailure("the serving service must start before the actor service")
        }
        return try ActorNodeService(
            node: self.node,
            data: self.data,
            eventual: self.eventual.store,
            recorder: self.traces.recorder,
            tasks: serving.host,
            compile: { [checking = self.runtime.checking] in
                try $0.compiled(checking: checking, timeZones: ProgramTimeZones.load)
            },
            output: { [logs = self.logs, echo = self.echo] line, job in
                logs.append(line, of: job)
                echo?(String(decoding: line.text, as: UTF8.self))
            }
        )
    }

    private func startJobs(as id: ReplicaID) throws -> JobManager {
        let actors = self.service(ActorNodeService.self)
        return try JobManager(
            node: self.node,
            id: id,
            runner: NodeProgramRunner(
                node: self.node,
                data: self.data,
                eventual: self.eventual.store,
                runtime: self.runtime,
                serving: self.serving,
                sql: self.sql
            ),
            logs: self.logs,
            traces: self.traces,
            openJobsChanged: { actors?.follow($0) }
        )
    }
}

extension WorkerLogs {
    fileprivate func append(_ line: ActorStep.Line, of job: UInt64) {
        let level: [UInt8] =
            switch line.kind {
            case .printed: []
            case .info: Array("info: ".utf8)
            case .warning: Array("warning: ".utf8)
            case .error: Array("error: ".utf8)
            }
        self.note(level + line.text + [UInt8(ascii: "\n")], of: job)
    }
}
