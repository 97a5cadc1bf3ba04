import JobManagement
import StreamingSQL
import ArgumentParser
import ConnectorCatalog
import ConnectorKit
import JobsCore
import JobExecution
import Platform
import ProgramRuntime
import QueryExecution
import SecureChannels
import WorkerService

/// The command `weir worker`, which runs subtasks of one job.
///
/// The job's coordinator process starts it.
struct WorkerCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "worker",
        _superCommandName: "weir",
        abstract: "Run part of a job for the process that coordinates it.",
        shouldDisplay: false
    )

    @Option(help: "The address on which the job's manager listens.", transform: HostAddress.parse)
    var manager: HostAddress?

    @Option(
        help:
            "The secret shared by the job's workers: 32 hexadecimal digits. (default: the variable WEIR_WORKER_TOKEN)",
        transform: Self.token
    )
    var token: JobToken?

    @Option(help: "The local address on which to accept connections from other workers.")
    var listen = "127.0.0.1"

    @Option(help: "The index of the worker within the job, starting at 0.")
    var place: Int?

    @Option(name: .customLong("life"), help: "The incarnation number of this worker, starting at 1.")
    var incarnation = 1

    @Option(
        help: ArgumentHelp(
            "The data directory of the worker's node, which contains the node's certificate.",
            valueName: "dir"
        )
    )
    var credentials: String?

    @Option(help: ArgumentHelp("Run a whole program and store its state in this directory.", valueName: "dir"))
    var state: String?

    @Option(help: ArgumentHelp("The directory in which to store output for other workers.", valueName: "dir"))
    var outputs: String?

    @Option(help: "The position at which the worker's node publishes the worker's share of its memory.")
    var memorySeat: Int?

    @Flag(help: "Write checkpoints that releases without shares can read.")
    var mixedCluster = false

    @Flag(help: "Write checkpoints and messages that 0.5.0 can read.")
    var withoutSections = false

    @Flag(help: "Write checkpoints and messages that 0.6.0 can read.")
    var withoutHistory: Bool = false

    @Flag(help: "Run the small views that the parent node sends.")
    var shared: Bool = false

    /// The nice value relative to the worker's node, whose heartbeats must not wait for busy workers.
    private static let nice: Int32 = 5

    func validate() throws {
        guard !self.shared else { return }
        guard self.manager != nil, let place else { throw ValidationError("--manager and --place are required") }
        guard place >= 0, self.incarnation >= 1 else {
            throw ValidationError("--place must be at least 0, and --life at least 1")
        }
        guard self.token != nil || Self.inheritedToken != nil else {
            throw ValidationError("no token was given; pass --token or set WEIR_WORKER_TOKEN")
        }
    }

    private static func token(_ text: String) throws -> JobToken {
        guard let token = JobToken(text) else { throw ValidationError("the token must have 32 hexadecimal digits") }
        return token
    }

    private static var inheritedToken: JobToken? {
        ProcessEnvironment.value(ManagerAddress.tokenVariable).flatMap { JobToken($0) }
    }

    func perform(_ console: Console) -> CommandStatus {
        ProcessRank.preferForOutOfMemoryKill()
        ProcessRank.takePriorityOfParent()
        if self.credentials != nil {
            ProcessRank.lowerPriority(by: Self.nice)
            FailureTimeouts.isLeased = true
        }
        if self.mixedCluster { CheckpointFormats.restrict() }
        if self.withoutSections { CheckpointFormats.omitSections() }
        if self.withoutHistory { CheckpointFormats.omitHistory() }
        if let memorySeat, let credentials { MemoryBoard.follow(seat: memorySeat, in: credentials) }
        if self.shared, let credentials { return self.runViews(of: credentials, console) }
        guard let token = self.token ?? Self.inheritedToken, let manager, let place else { return .refused }
        let security: NodeTLS?
        do {
            security = try self.credentials.flatMap { directory throws(PeerRefusal) in
                try NodeTLS.load(dataDirectory: directory, clock: SystemWallClock())
            }
        } catch {
            console.note("error: \(error)")
            return .failed
        }
        if let state { return self.runProgram(manager, token, keeping: state, security, console) }
        let session = WorkerSession(
            identity: WorkerID(place: place, incarnation: self.incarnation),
            token: token,
            manager: (manager.host, manager.port),
            host: self.listen,
            security: security,
            disks: self.credentials.map { NodeDisks(nodeDirectory: $0) },
            // Exit immediately: the remaining work is obsolete and must not overlap with that of the next worker.
            onEnd: { ProcessRank.endNow(code: 0) }
        )
        do {
            let end = try session.run { description throws(WorkerRefusal) in
                var description = description
                if let outputs { description.outputDirectory = outputs }
                let files = self.credentials.map { ClusterFiles(nodeDirectory: $0, parameters: description.parameters) }
                let connectors = FileClusterScope.run(in: files) {
                    ConnectorCatalog(defaults: ConnectorDefaults.values(description.parameters))
                }
                // SQL queries and dataflows both have a plan, but only a program's job has option values.
                if !description.plan.isEmpty, description.optionValues.isEmpty {
                    let tables = MapTables(connectors, nodeDirectory: self.credentials)
                    return try WorkerQuery.prepare(description, tables, streams: QueryStreams())
                }
                return try WorkerProgram(
                    connectors: connectors,
                    checking: ConnectorCheck(ConnectorCatalog.standard.declarations),
                    nodeDirectory: self.credentials,
                    parameters: description.parameters
                ).prepare(description)
            }
            console.note("worker \(place): \(end)")
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}

extension WorkerCommand {
    /// Prepares the process for whole programs, and returns their configuration.
    private func prepareForPrograms() -> RuntimeConfiguration {
        // Nothing reads a worker's standard output, so redirect anything that streams print to the node's log.
        ProcessRank.sendOutputToErrors()
        var runtime = NodeCommand.runtime
        runtime.backups = BackupOptions.inherited
        return runtime
    }

    private func runViews(of directory: String, _ console: Console) -> CommandStatus {
        do {
            try SharedWorkerHost(nodeDirectory: directory, host: self.listen, runtime: self.prepareForPrograms()).run()
        } catch {
            console.note("error: \(error)")
            return .failed
        }
        ProcessRank.endNow(code: 0)
    }

    /// Runs a whole streaming program.
    private func runProgram(
        _ manager: HostAddress,
        _ token: JobToken,
        keeping state: String,
        _ security: NodeTLS?,
        _ console: Console
    ) -> CommandStatus {
        let session = ProgramSession(
            stateDirectory: state,
            nodeDirectory: self.credentials,
            host: self.listen,
            runtime: self.prepareForPrograms(),
            echo: { console.note($0) }
        ) { reason in
            console.note("a worker is exiting: \(reason)")
            ProcessRank.endNow(code: 0)
        }
        session.run(
            manager: (manager.host, manager.port),
            token: token,
            incarnation: self.incarnation,
            security: security
        )
        return .done
    }
}

/// An address of the form `HOST:PORT`.
///
/// A host that contains colons is written in brackets.
struct HostAddress: Hashable, Sendable {
    let host: String
    let port: Int

    static func parse(_ text: String) throws -> HostAddress {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[text.index(after: colon)...]), port > 0 else {
            throw ValidationError("an address must have the form HOST:PORT, as in 127.0.0.1:7000")
        }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty else {
            throw ValidationError("an address must have the form HOST:PORT, as in 127.0.0.1:7000")
        }
        return HostAddress(host: String(host), port: Int(port))
    }
}
