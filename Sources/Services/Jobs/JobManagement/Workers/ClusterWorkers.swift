internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import SecureChannels
internal import Telemetry
internal import WorkerService

/// One node's view of the cluster's worker processes.
///
/// It starts workers on any node for locally managed jobs, and starts workers on this node for remote managers.
final class ClusterWorkers: Sendable {
    private struct State {
        var nodes: [WorkerNode] = []
        var absentNodes: [WorkerNode] = []

        /// The slot count of each node that has replied.
        ///
        /// A nil value means that the node runs an older version without slots.
        var slots: [ReplicaID: Int?] = [:]

        /// The last command number that was used.
        ///
        /// It starts at a random value, because other nodes may still remember the numbers that this node used before
        /// it restarted.
        var lastNumber = SystemEntropy().next() >> 1

        /// The workers that this node has requested, by number.
        var ordered: [UInt64: CommandedWorker] = [:]

        /// The commands from managers that have not been executed yet.
        var commands: [(order: WorkerProcessCommand, manager: ReplicaID)] = []

        /// The workers that run on this node, keyed by the requesting node and its command number.
        var running: [RunningWorker: (worker: any LaunchedWorker, order: WorkerProcessCommand)] = [:]

        /// The exit statuses of the workers that most recently ended on this node.
        ///
        /// They are retained because a worker's command may be resent.
        var ended: [(worker: RunningWorker, end: ProcessEnd)] = []

        /// Whether this node is shutting down.
        var isStopping = false
    }

    private struct CommandedWorker {
        /// The command that starts the process or, after cancellation, terminates it.
        var order: WorkerProcessCommand

        /// The placement constraints for the worker.
        var needs: NodeNeeds

        /// The worker's node, or nil until a suitable node is up.
        var node: ReplicaID?
        let onEnd: @Sendable (ProcessEnd) -> Void

        /// Whether the node has confirmed that the worker is running as requested.
        var isConfirmed = false
        var hasStarted = false

        /// The fault because of which the worker is being stopped.
        var fault: NodeFault?
    }

    private static let endedLimit = 256
    private static let unknownEnd = ProcessEnd.other("was cancelled before it started")

    private struct RunningWorker: Hashable {
        let manager: ReplicaID
        let number: UInt64
    }

    let node: ClusterNode
    let traces: NodeTraces

    /// The ID of this node.
    let id: ReplicaID

    /// The directory that contains the state of each job.
    private let stateDirectory: String

    /// The host name or address that workers use to connect to the job managers on this node.
    let host: String
    let logs: WorkerLogs
    let placements = StreamPlacements()
    let versions = ClusterVersions()
    let commits: CheckpointCommits
    let monitor: NodeMonitor

    /// The epoch of the first run that this node has managed since it started.
    let firstEpoch = Mutex(UInt64.max)
    let memory: WorkerMemory
    private let shared: SharedWorkers
    private let state = Mutex(State())

    /// A signal that a worker has exited.
    private let wakeup = Wakeup()

    init(node: ClusterNode, id: ReplicaID, stateDirectory: String, logs: WorkerLogs, traces: NodeTraces) {
        self.traces = traces
        self.logs = logs
        self.monitor = NodeMonitor(node: node, id: id)
        self.commits = CheckpointCommits(node: node)
        self.memory = WorkerMemory(directory: node.configuration.directory) { node.note($0) }
        self.stateDirectory = stateDirectory
        self.node = node
        self.id = id
        self.host = node.configuration.listen.host
        self.shared = SharedWorkers(directory: node.configuration.directory, host: self.host, logs, self.memory)
    }

    /// The TLS configuration from this node's current credentials, or nil if the cluster has no credentials.
    var security: NodeTLS? {
        get throws(PeerRefusal) {
            let configuration = self.node.configuration
            return try NodeTLS.load(dataDirectory: configuration.directory, clock: configuration.clock)
        }
    }

    /// The nodes that are up, in ascending order.
    var nodes: [WorkerNode] { self.state.withLock { $0.nodes } }

    /// The members that would run workers if they were up.
    var absentNodes: [WorkerNode] { self.state.withLock { $0.absentNodes } }

    /// The number of worker slots of each node that is up.
    var slots: [SlotQueue.Node] {
        self.state.withLock { state in
            state.nodes.map { node in
                let count = state.slots[node.id].map { $0 ?? ClusterConfiguration.slotStandardCount }
                return SlotQueue.Node(id: node.id, labels: node.labels, slots: count)
            }
        }
    }

    /// Returns how many workers a job is granted if it requests `wanted` workers.
    ///
    /// Nodes that have not reported their slot count are assumed to have the default.
    func count(wanted: Int, on needs: NodeNeeds) -> Int {
        let nodes = self.state.withLock { state in
            state.nodes.meeting(needs).map { node in
                let count = (state.slots[node.id] ?? nil) ?? ClusterConfiguration.slotStandardCount
                return SlotQueue.Node(id: node.id, labels: node.labels, slots: count)
            }
        }
        return SlotQueue.workerCount(wanted: wanted, labels: needs.labels, nodes: nodes)
    }

    var knowsAllSlots: Bool { self.state.withLock { state in state.nodes.allSatisfy { state.slots[$0.id] != nil } } }

    /// Returns whether a node's workers report trace spans.
    ///
    /// Workers that run older versions do not.
    func knowsTraces(_ node: ReplicaID) -> Bool { self.state.withLock { $0.slots[node].flatMap(\.self) != nil } }

    /// Requests the slot count of every node, since it may change when a node restarts.
    ///
    /// `onEvent` is called when a node reports a different count.
    func askForSlots(onEvent: @escaping @Sendable () -> Void) {
        self.node.post { self.versions.check(on: $0) { _ in } }
        for target in self.nodes.map(\.id) {
            self.node.post(.slots, to: target, milliseconds: Self.slotMilliseconds) { reply in
                guard let reply else { return }
                let count: Int? = if case .size(let size) = reply { Int(clamping: size) } else { nil }
                if self.state.withLock({ $0.slots.updateValue(count, forKey: target) }) != .some(count) { onEvent() }
            }
        }
    }

    private static let slotMilliseconds: Int64 = 1_000

    /// The number of worker processes on this node.
    var runningCount: Int { self.state.withLock { $0.running.count } }

    /// Updates the list of nodes that are up, and treats the workers on all other nodes as terminated.
    func present(_ members: [ClusterMember]) {
        self.monitor.present(members.workers.map(\.id))
        let silent = self.monitor.fitness.silent
        let nodes = members.workers.filter { !silent.contains($0.id) }
        let absent = members.workers(arePresent: false) + members.workers.filter { silent.contains($0.id) }
        let lost = self.state.withLock { state in
            (state.nodes, state.absentNodes) = (nodes, absent)
            let ids = nodes.map(\.id)
            let lost = state.ordered.filter { worker in worker.value.node.map { !ids.contains($0) } ?? false }
            for number in lost.keys { state.ordered[number] = nil }
            return lost.sorted { $0.key < $1.key }.map(\.value)
        }
        for worker in lost {
            let node = worker.node ?? self.id
            let cause = silent.contains(node) ? ", because \(NodeFault.silent(node, manager: self.id))" : ""
            worker.onEnd(.other("was lost with node \(node)\(cause)"))
        }
    }

    /// The nodes that have workers of this node's jobs.
    var busyNodes: [ReplicaID] { self.state.withLock { $0.ordered.values.compactMap(\.node) } }

    /// Stops those workers of a batch job that are on faulty nodes and can run elsewhere.
    func evict(_ token: JobToken, from avoided: [ReplicaID: NodeFault]) {
        let (nodes, own) = self.state.withLock { ($0.nodes, $0.ordered.filter { $1.order.token == token.text }) }
        for (number, worker) in own.sorted(by: { $0.key < $1.key }) where !worker.order.isEnd {
            guard let node = worker.node, let fault = avoided[node], fault != .drained(node),
                nodes.meeting(worker.needs).contains(where: { avoided[$0.id] == nil })
            else { continue }
            self.state.withLock { $0.ordered[number]?.fault = fault }
            self.end(number, on: node)
        }
    }

    // MARK: Locally managed jobs

    /// Returns the nodes of a job's workers by worker index, or an empty array if any worker has no node yet.
    func nodes(of job: UInt64) -> [ReplicaID] {
        let own = self.state.withLock { $0.ordered.values.filter { $0.order.job == job && !$0.order.isEnd } }
        // Several jobs of a program may run concurrently, so use the newest worker for each index.
        let nodes = Dictionary(own.sorted { $0.order.number < $1.order.number }.map { ($0.order.place, $0.node) }) {
            $1
        }
        let known = (0..<nodes.count).compactMap { nodes[$0] ?? nil }
        return known.count == nodes.count ? known : []
    }

    /// Returns a description of the kind of node that one of the job's workers is waiting for, or nil if all workers
    /// have a node.
    func want(of job: UInt64) -> String? {
        self.state.withLock { state in
            state.ordered.values.first { $0.order.job == job && $0.node == nil }?.needs.summary
        }
    }

    /// Returns whether any worker of the job with the given token is waiting for a node.
    ///
    /// Each job of a program has its own token.
    func hasWaiting(_ token: JobToken) -> Bool {
        self.state.withLock { $0.ordered.values.contains { $0.node == nil && $0.order.token == token.text } }
    }

    /// Allows the workers that are waiting for a node to run on `nodes` as well.
    func widen(_ token: JobToken, by nodes: Set<ReplicaID>) {
        self.state.withLock { state in
            for (number, worker) in state.ordered where worker.order.token == token.text && worker.node == nil {
                state.ordered[number]?.needs.seeing?.formUnion(nodes)
            }
        }
        self.resendCommands()
    }

    /// Starts a worker on the given node, or else on any suitable one.
    ///
    /// The worker runs an entire streaming program if `isProgram` is true. For `onEnd`, see
    /// ``WorkerLauncher/launch(_:manager:onEnd:)``.
    func launch(
        _ worker: WorkerID,
        of job: UInt64,
        on needs: NodeNeeds = NodeNeeds(),
        at target: ReplicaID?,
        isProgram: Bool = false,
        mayShare: Bool = false,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> any LaunchedWorker {
        let target = target ?? (needs.isEmpty ? self.id : nil)
        let number = self.state.withLock { state in
            state.lastNumber += 1
            var order = WorkerProcessCommand(number: state.lastNumber)
            order.place = worker.place
            order.incarnation = worker.incarnation
            order.host = manager.host
            order.port = manager.port
            order.token = manager.token.text
            order.job = job
            (order.isProgram, order.mayShare) = (isProgram, mayShare)
            state.ordered[order.number] = CommandedWorker(order: order, needs: needs, node: target, onEnd: onEnd)
            return order.number
        }
        self.resendCommands(only: number)
        return RemoteWorker(workers: self, target: target, needs: needs, number: number)
    }

    /// Assigns nodes to unplaced workers and resends unconfirmed commands.
    ///
    /// A node may miss a command while it is starting.
    func resendCommands(only number: UInt64? = nil) {
        let commands = self.state.withLock { state in
            for (number, worker) in state.ordered where worker.node == nil {
                // After the removal of the nodes that had its files, the worker starts elsewhere and reports their loss.
                let isHopeless = (state.nodes + state.absentNodes).meeting(worker.needs).isEmpty
                let nodes = state.nodes.meeting(isHopeless ? NodeNeeds(labels: worker.needs.labels) : worker.needs)
                guard !nodes.isEmpty else { continue }
                state.ordered[number]?.node = nodes[worker.order.place % nodes.count].id
            }
            return state.ordered.filter { !$0.value.isConfirmed && (number ?? $0.key) == $0.key }
        }
        for (_, worker) in commands.sorted(by: { $0.key < $1.key }) {
            guard let target = worker.node else { continue }
            self.node.post { $0.notify(.order(worker.order), to: target) }
        }
    }

    /// Kills a worker.
    ///
    /// `target` is the node that was chosen when the worker was requested.
    func end(_ number: UInt64, on target: ReplicaID?) {
        let (isOrdered, unplaced) = self.state.withLock { state -> (Bool, CommandedWorker?) in
            guard let worker = state.ordered[number] else { return (false, nil) }
            guard worker.node != nil else { return (true, state.ordered.removeValue(forKey: number)) }
            state.ordered[number]?.order.isEnd = true
            state.ordered[number]?.isConfirmed = false
            return (true, nil)
        }
        if let unplaced {
            self.node.post { _ in
                unplaced.onEnd(.other("was never started: it was waiting for \(unplaced.needs.summary)"))
            }
        } else if isOrdered {
            self.resendCommands(only: number)
        } else if let target {
            // The worker was presumed lost with its node, but that node may still be running.
            var order = WorkerProcessCommand(number: number)
            order.isEnd = true
            self.node.post { [order] in $0.notify(.order(order), to: target) }
        }
    }

    func heard(of number: UInt64, end: ProcessEnd?) {
        let ended = self.state.withLock { state -> CommandedWorker? in
            guard end == nil else { return state.ordered.removeValue(forKey: number) }
            if state.ordered[number]?.order.isEnd == false { state.ordered[number]?.isConfirmed = true }
            state.ordered[number]?.hasStarted = true
            return nil
        }
        guard let end, let ended else { return }
        if let fault = ended.fault { return ended.onEnd(.other("was stopped, because \(fault)")) }
        // Only a node that has restarted forgets a worker.
        ended.onEnd(ended.hasStarted && end == Self.unknownEnd ? .stoppedWithNode : end)
    }

    // MARK: Remotely managed jobs

    /// Enqueues a command without blocking.
    func add(_ order: WorkerProcessCommand, from manager: ReplicaID) {
        self.state.withLock { $0.commands.append((order, manager)) }
    }

    /// Executes the queued commands, which start and terminate processes.
    func executeCommands() {
        let commands = self.state.withLock { exchange(&$0.commands, with: []) }
        for (order, manager) in commands { self.carryOut(order, for: manager) }
    }

    private func carryOut(_ order: WorkerProcessCommand, for manager: ReplicaID) {
        let worker = RunningWorker(manager: manager, number: order.number)
        let notify: @Sendable (ProcessEnd?) -> Void = { end in
            self.node.post { $0.notify(.event(of: order.number, end: end), to: manager) }
        }
        let known = self.state.withLock { state in
            (isRunning: state.running[worker] != nil, end: state.ended.last { $0.worker == worker }?.end)
        }
        guard !order.isEnd else { return self.end(worker, notify) }
        guard !known.isRunning, known.end == nil else { return notify(known.end) }
        guard let token = JobToken(order.token) else { return }
        let folder = "\(self.stateDirectory)/\(StateKeeper.folder(of: order.job))"
        let name = Self.name(of: order)
        let finish: @Sendable (ProcessEnd) -> Void = { end in
            let end = self.state.withLock { $0.isStopping } ? .stoppedWithNode : end
            self.logs.note("\(name), \(end.text)", of: order.job)
            self.noteEnd(of: worker, end)
            notify(end)
        }
        let shares: Bool = order.mayShare && self.versions.hasHistory && SharedWorkers.isSmall(folder)
        do {
            // Hold the lock until the process is registered, so that an immediate exit is handled after the
            // registration.
            try self.state.withLock { state throws(EnvironmentError) in
                let tenant = shares ? self.shared.add(order, token: token, stateDirectory: folder, onEnd: finish) : nil
                let process = if let tenant { tenant } else { try self.start(order, token, in: folder, onEnd: finish) }
                self.logs.note("\(name), started as \(process.summary)", of: order.job)
                state.running[worker] = (process, order)
            }
            notify(nil)
        } catch {
            finish(.other("could not be started: \(error)"))
        }
    }

    /// Starts a process for one worker.
    private func start(
        _ order: WorkerProcessCommand,
        _ token: JobToken,
        in folder: String,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        var launcher = ChildWorkerLauncher(
            host: self.host,
            credentials: self.node.configuration.directory,
            stateDirectory: order.isProgram ? folder : nil,
            outputDirectory: order.isProgram ? nil : "\(folder)/shuffle",
            log: { self.logs.append($0, of: order.job) }
        )
        let seat = self.memory.add(workerOf: [order.job])
        (launcher.memorySeat, launcher.isClusterMixed) = (seat?.seat, order.isClusterMixed)
        (launcher.omitsSections, launcher.omitsHistory) = (!self.versions.hasSections, !self.versions.hasHistory)
        let address = ManagerAddress(host: order.host, port: order.port, token: token)
        do {
            let id = WorkerID(place: order.place, incarnation: order.incarnation)
            let process = try launcher.launch(id, manager: address) { end in
                if let seat { self.memory.remove(seat.number) }
                onEnd(end)
            }
            if let seat { self.memory.note(process: process.identifier, of: seat.number) }
            return process
        } catch {
            if let seat { self.memory.remove(seat.number) }
            throw error
        }
    }

    /// Terminates a worker.
    ///
    /// The manager resends the command until it receives a reply, so only the first command signals the process.
    private func end(_ worker: RunningWorker, _ notify: (ProcessEnd?) -> Void) {
        let (running, knownEnd) = self.state.withLock { state in
            defer { state.running[worker]?.order.isEnd = true }
            return (state.running[worker], state.ended.last { $0.worker == worker }?.end)
        }
        if let running {
            if !running.order.isEnd { running.worker.end() }
        } else {
            // Record the cancellation, because the start command may still arrive.
            let end = knownEnd ?? Self.unknownEnd
            if knownEnd == nil { self.noteEnd(of: worker, end) }
            notify(end)
        }
    }

    private static func name(of order: WorkerProcessCommand) -> String {
        "worker \(order.place), incarnation \(order.incarnation)"
    }

    private func noteEnd(of worker: RunningWorker, _ end: ProcessEnd) {
        self.state.withLock { state in
            state.running[worker] = nil
            if state.ended.count == Self.endedLimit { state.ended.removeFirst() }
            state.ended.append((worker, end))
        }
        self.wakeup.signal()
    }

    /// Terminates the workers on this node, and waits until they have exited and their files are removed.
    func endAll() {
        let running = self.state.withLock { state in
            state.isStopping = true
            return state.running.values.map(\.worker)
        }
        for worker in running { worker.end() }
        for _ in 0..<Self.endPollCount where self.runningCount > 0 {
            self.wakeup.wait(milliseconds: Self.endPollMilliseconds)
        }
    }

    /// The maximum number of polls while waiting for workers to exit, which amounts to five seconds.
    ///
    /// This bounds the wait for a worker that hangs in disk I/O.
    private static let endPollCount = 50
    private static let endPollMilliseconds: Int64 = 100

    /// Terminates any local process that is still running the job's program from an earlier run.
    ///
    /// Returns true if there is no such process.
    func endProgram(_ job: UInt64) -> Bool {
        let workers = self.state.withLock { $0.running.values.filter { $0.order.isProgram && $0.order.job == job } }
        for (worker, _) in workers { worker.end() }
        return workers.isEmpty
    }
}
