package import Environment
package import JobsCore
internal import Locks
package import Platform
package import WorkerService

/// A launcher of worker processes for jobs, on this machine or on other nodes.
package protocol WorkerLauncher: Sendable {
    /// Starts a worker process, which connects to its job's manager.
    ///
    /// - Parameters:
    ///   - worker: The identifier that the process uses.
    ///   - manager: The address that the process connects to.
    ///   - onEnd: Called once, on any thread, with the exit status. By then the process has stopped writing.
    /// - Returns: The process.
    /// - Throws: An error if the process cannot be started, in which case `onEnd` is not called.
    func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker

    /// Retries the placement of workers that are waiting for a node.
    ///
    /// The launching thread calls this periodically.
    func retryPlacement()

    /// Returns a variant of this launcher that starts each worker beside its input.
    func following(_ placement: InputPlacement) -> any WorkerLauncher

    /// A variant of this launcher that calls `onEnd` even for workers that this process has stopped itself.
    var reportingAllExits: any WorkerLauncher { get }
}

extension WorkerLauncher {
    package func retryPlacement() {}
    package func following(_ placement: InputPlacement) -> any WorkerLauncher { self }
    package var reportingAllExits: any WorkerLauncher { self }
}

/// A handle to a launched worker process.
package protocol LaunchedWorker: Sendable {
    /// A human-readable description of where the process runs, such as a process ID or a node.
    var summary: String { get }

    /// The ID of the process, if it is a child of this one.
    var identifier: Int32? { get }

    /// Kills the process and returns immediately.
    func end()
}

extension LaunchedWorker {
    package var identifier: Int32? { nil }
}

/// The address of a job's manager, and the token with which its workers authenticate.
package struct ManagerAddress: Hashable, Sendable {
    package let host: String
    package let port: Int
    package let token: JobToken

    package init(host: String, port: Int, token: JobToken) {
        self.host = host
        self.port = port
        self.token = token
    }

    /// The environment variable that passes the token to a worker.
    ///
    /// Command-line arguments are not used, because any user on the machine can read them.
    package static let tokenVariable = "WEIR_WORKER_TOKEN"
}

/// A launcher that starts workers on this machine from this process's own executable.
package struct ChildWorkerLauncher: WorkerLauncher {
    /// The address at which the workers accept connections from other workers.
    private let host: String

    /// The state directory of workers that run whole programs, or nil for workers that run subtasks.
    private let stateDirectory: String?

    /// The directory in which workers that run subtasks store shuffle output, or nil if the job specifies it.
    private let outputDirectory: String?

    /// The data directory of the node whose credentials the workers use to connect, or nil if connections are not
    /// secured.
    private let credentials: String?

    /// The directory to which workers spill state that does not fit in memory.
    ///
    /// Leftovers are removed when a worker exits.
    private let scratchDirectory: String

    /// The callback that receives the workers' standard error output, or nil if they inherit this process's standard
    /// error.
    private let log: (@Sendable ([UInt8]) -> Void)?

    /// The worker's seat on the board through which its node divides its memory.
    package var memorySeat: Int?

    /// Whether the worker must write checkpoints that the previous release reads.
    package var isClusterMixed = false
    package var omitsSections = false
    package var omitsHistory: Bool = false

    package init(
        host: String = "127.0.0.1",
        credentials: String? = nil,
        stateDirectory: String? = nil,
        outputDirectory: String? = nil,
        scratchDirectory: String? = nil,
        log: (@Sendable ([UInt8]) -> Void)? = nil
    ) {
        self.log = log
        self.host = host
        self.credentials = credentials
        self.stateDirectory = stateDirectory
        self.outputDirectory = outputDirectory
        self.scratchDirectory = scratchDirectory ?? LocalScratchSpace.standardDirectory
    }

    package func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        let arguments: [String] = [
            "--manager", "\(manager.host):\(manager.port)", "--listen", self.host,
            "--place", String(worker.place), "--life", String(worker.incarnation),
        ]
        return try self.launch(arguments, variable: "\(ManagerAddress.tokenVariable)=\(manager.token.text)", onEnd)
    }

    /// Starts a process that runs the programs which it receives on the parent's socket with the given name.
    package func launchShared(
        socket: String,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        let variable: String = "\(TenantMessage.variable)=\(socket)"
        return try self.launch(["--shared", "--listen", self.host], variable: variable, isShared: true, onEnd)
    }

    private func launch(
        _ own: [String],
        variable: String,
        isShared: Bool = false,
        _ onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        var arguments: [String] = ["worker"] + own
        if let credentials { arguments += ["--credentials", credentials] }
        if self.isClusterMixed { arguments.append("--mixed-cluster") }
        if self.omitsSections { arguments.append("--without-sections") }
        if self.omitsHistory { arguments.append("--without-history") }
        if let memorySeat { arguments += ["--memory-seat", String(memorySeat)] }
        if let stateDirectory { arguments += ["--state", stateDirectory] }
        if let outputDirectory { arguments += ["--outputs", outputDirectory] }
        let process = try ChildProcess(
            ChildProcess.ownProgram,
            arguments: arguments,
            variable: variable,
            readsErrors: self.log != nil,
            hasIdleThreads: isShared
        )
        let scratchDirectory = self.scratchDirectory
        return try ChildWorker(process, log: self.log ?? { _ in }) { end in
            // Workers usually exit by being killed, so they cannot clean up after themselves.
            LocalScratchSpace().removeLeftovers(in: scratchDirectory)
            onEnd(end)
        }
    }
}

/// A child process, and the thread that reads its standard error and waits for it to exit.
private final class ChildWorker: LaunchedWorker {
    private let process: ChildProcess
    private let thread: Mutex<PinnedThreads?>

    init(
        _ process: ChildProcess,
        log: @escaping @Sendable ([UInt8]) -> Void,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) {
        self.process = process
        do {
            self.thread = Mutex(
                try PinnedThreads(count: 1, name: "weir-child", isPinned: false) { _ in
                    while let bytes = process.readErrors() { log(bytes) }
                    onEnd(process.wait())
                }
            )
        } catch {
            process.end()
            _ = process.wait()
            throw error
        }
    }

    var identifier: Int32? { self.process.identifier }

    var summary: String { "process \(self.process.identifier)" }

    func end() { self.process.end() }
}
