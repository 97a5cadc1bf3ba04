import ArgumentParser
import ConnectorCatalog
import JobsCore
import JobExecution
import Platform
import ProgramRuntime
import SecureChannels
import WorkerService

/// The command `weir worker`, which runs subtasks of one job.
///
/// The job's coordinator process starts it.
struct WorkerCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "worker",
        abstract: "Run a share of a job for the process that coordinates it.",
        shouldDisplay: false
    )

    @Option(help: "Where the job's manager takes connections.", transform: HostAddress.parse)
    var manager: HostAddress

    @Option(
        help: "What the workers of the job know: 32 hexadecimal digits. (default: the variable WEIR_WORKER_TOKEN)",
        transform: Self.token
    )
    var token: JobToken?

    @Option(help: "The address of this machine at which it takes connections of other workers.")
    var listen = "127.0.0.1"

    @Option(help: "The worker's place among those of the job, from 0.")
    var place: Int

    @Option(help: "Which worker in this place it is, from 1.")
    var life = 1

    @Option(help: ArgumentHelp("The data of the node that it works for, with its certificate.", valueName: "dir"))
    var credentials: String?

    @Option(help: ArgumentHelp("Run a whole program, and keep there what it remembers.", valueName: "dir"))
    var state: String?

    @Option(help: ArgumentHelp("Where it stores what it makes for other workers.", valueName: "dir"))
    var outputs: String?

    func validate() throws {
        guard self.place >= 0, self.life >= 1 else { throw ValidationError("a place is from 0, a life from 1") }
        guard self.token != nil || Self.inheritedToken != nil else { throw ValidationError("there is no token") }
    }

    private static func token(_ text: String) throws -> JobToken {
        guard let token = JobToken(text) else { throw ValidationError("a token has 32 hexadecimal digits") }
        return token
    }

    private static var inheritedToken: JobToken? {
        ProcessEnvironment.value(ManagerAddress.tokenVariable).flatMap { JobToken($0) }
    }

    func perform(_ console: Console) -> CommandStatus {
        guard let token = self.token ?? Self.inheritedToken else { return .refused }
        ProcessRank.giveWayInMemory()
        ProcessRank.takePriorityOfParent()
        let security: NodeTLS?
        do {
            security = try self.credentials.flatMap { directory throws(PeerRefusal) in
                try NodeTLS.load(dataDirectory: directory, clock: SystemWallClock())
            }
        } catch {
            console.note("error: \(error)")
            return .failed
        }
        if let state { return self.runProgram(token, keeping: state, security, console) }
        let session = WorkerSession(
            identity: WorkerID(place: self.place, life: self.life),
            token: token,
            manager: (self.manager.host, self.manager.port),
            host: self.listen,
            security: security,
            // Exit immediately: the remaining work is obsolete and must not overlap with that of the next worker.
            onEnd: { ProcessRank.endNow(code: 0) }
        )
        do {
            let end = try session.run { description throws(WorkerRefusal) in
                var description = description
                if let outputs { description.outputDirectory = outputs }
                return try WorkerProgram(
                    connectors: ConnectorCatalog(defaults: ConnectorDefaults.values(description.parameters)),
                    checking: ConnectorCheck(ConnectorCatalog.standard.declarations),
                    nodeDirectory: self.credentials,
                    parameters: description.parameters
                ).prepare(description)
            }
            console.note("worker \(self.place): \(end)")
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}

extension WorkerCommand {
    /// Runs a whole streaming program.
    private func runProgram(
        _ token: JobToken,
        keeping state: String,
        _ security: NodeTLS?,
        _ console: Console
    ) -> CommandStatus {
        // A worker's standard output is not read, so send what streams print to the node's log.
        ProcessRank.sendOutputToErrors()
        let session = ProgramSession(
            stateDirectory: state,
            nodeDirectory: self.credentials,
            host: self.listen,
            runtime: NodeCommand.runtime,
            echo: { console.note($0) }
        ) { reason in
            console.note("a worker ends: \(reason)")
            ProcessRank.endNow(code: 0)
        }
        session.run(
            manager: (self.manager.host, self.manager.port),
            token: token,
            life: self.life,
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
            throw ValidationError("an address is written HOST:PORT, as in 127.0.0.1:7000")
        }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        guard !host.isEmpty else { throw ValidationError("an address is written HOST:PORT, as in 127.0.0.1:7000") }
        return HostAddress(host: String(host), port: Int(port))
    }
}
