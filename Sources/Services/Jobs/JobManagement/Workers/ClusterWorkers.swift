internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import JobExecution
internal import Platform
internal import SecureChannels
internal import Synchronization
internal import WorkerService

/// Worker processes over the nodes of a cluster: starts them elsewhere for the jobs that are managed here, and here for
/// managers elsewhere.
final class ClusterWorkers: Sendable {
    private struct State {
        var nodes: [WorkerNode] = []

        /// For how many workers there is room, as far as nodes have answered; nil: an older version, which knows no such number.
        var slots: [ReplicaID: Int?] = [:]

        /// Begins anywhere: other nodes remember numbers of this one's earlier lives.
        var lastNumber = SystemEntropy().next() >> 1

        /// Ordered by this node, by number.
        var ordered: [UInt64: OrderedWorker] = [:]

        /// From managers, not carried out yet.
        var orders: [(order: WorkerOrder, manager: ReplicaID)] = []

        /// Run here, by the node that ordered them and its number.
        var running: [RunningWorker: (worker: any LaunchedWorker, order: WorkerOrder)] = [:]

        /// How the last that ended here did: their orders may come again.
        var ended: [(worker: RunningWorker, end: ProcessEnd)] = []

        /// Whether this node ends.
        var isStopping = false
    }

    private struct OrderedWorker {
        /// Starts the process, and ends it once it is cancelled.
        var order: WorkerOrder

        /// Of the nodes that it may run on.
        var needs: NodeNeeds

        /// Nil until one is up that will do.
        var node: ReplicaID?
        let onEnd: @Sendable (ProcessEnd) -> Void

        /// Whether the node has said that it runs, as it is to.
        var isConfirmed = false
    }

    private static let endedLimit = 256

    private struct RunningWorker: Hashable {
        let manager: ReplicaID
        let number: UInt64
    }

    private let node: ClusterNode

    /// Of this node.
    let id: ReplicaID

    /// Below it each job has its state.
    private let stateDirectory: String

    /// Where workers find the managers of this node.
    let host: String
    let logs: WorkerLogs
    let placements = StreamPlacements()
    private let state: Mutex<State>

    /// Rings when a worker has ended.
    private let wakeup = Wakeup()

    init(node: ClusterNode, id: ReplicaID, host: String, stateDirectory: String, logs: WorkerLogs) {
        self.logs = logs
        self.stateDirectory = stateDirectory
        self.node = node
        self.id = id
        self.host = host
        self.state = Mutex(State())
    }

    /// Of this node as its credentials are now; nil where its cluster has none.
    var security: NodeTLS? {
        get throws(PeerRefusal) {
            let configuration = self.node.configuration
            return try NodeTLS.load(dataDirectory: configuration.directory, clock: configuration.clock)
        }
    }

    /// Those that are up, in ascending order.
    var nodes: [WorkerNode] { self.state.withLock { $0.nodes } }

    /// For how many workers each of them has room.
    var slots: [SlotQueue.Node] {
        self.state.withLock { state in
            state.nodes.map { node in
                let count = state.slots[node.id].map { $0 ?? ClusterConfiguration.slotStandardCount }
                return SlotQueue.Node(labels: node.labels, slots: count)
            }
        }
    }

    /// How many workers a job gets that wants so many; nodes that haven't said how many slots they have count as the others do.
    func count(wanted: Int, on needs: NodeNeeds) -> Int {
        let nodes = self.state.withLock { state in
            state.nodes.meeting(needs).map { node in
                let count = (state.slots[node.id] ?? nil) ?? ClusterConfiguration.slotStandardCount
                return SlotQueue.Node(labels: node.labels, slots: count)
            }
        }
        return SlotQueue.workerCount(wanted: wanted, labels: needs.labels, nodes: nodes)
    }

    var knowsAllSlots: Bool { self.state.withLock { state in state.nodes.allSatisfy { state.slots[$0.id] != nil } } }

    /// Whether workers on a node tell their spans: those of older versions don't.
    func knowsTraces(_ node: ReplicaID) -> Bool { self.state.withLock { $0.slots[node].flatMap(\.self) != nil } }

    /// Asks the nodes for how many workers each has room: one that was started again may have changed its mind.
    ///
    /// `onNews` is called when one says another number than before.
    func askForSlots(onNews: @escaping @Sendable () -> Void) {
        for target in self.nodes.map(\.id) {
            self.node.post { node in
                node.ask(NodeQuestion.slots.bytes, of: target, .jobs, milliseconds: Self.slotMilliseconds) { result in
                    guard let bytes = try? result.get() else { return }
                    var count: Int?
                    if case .size(let size) = try? NodeReply(bytes) { count = Int(clamping: size) }
                    let isNew = self.state.withLock { state in
                        defer { state.slots[target] = .some(count) }
                        return state.slots[target] != .some(count)
                    }
                    if isNew { onNews() }
                }
            }
        }
    }

    private static let slotMilliseconds: Int64 = 1_000

    /// Processes on this node.
    var runningCount: Int { self.state.withLock { $0.running.count } }

    /// Workers on nodes that are gone have ended, as far as anybody can tell.
    func present(_ nodes: [WorkerNode]) {
        let lost = self.state.withLock { state in
            state.nodes = nodes
            let ids = nodes.map(\.id)
            let lost = state.ordered.filter { worker in worker.value.node.map { !ids.contains($0) } ?? false }
            for number in lost.keys { state.ordered[number] = nil }
            return lost.sorted { $0.key < $1.key }.map(\.value)
        }
        for worker in lost { worker.onEnd(.other("was lost with node \(worker.node ?? self.id)")) }
    }

    // MARK: For jobs that are managed here

    /// Starts a worker for subtasks of a job; `onEnd` is as ``WorkerLauncher/launch(_:manager:onEnd:)`` says.
    ///
    /// `before` says where those of its last run were, by their places.
    func launch(
        _ worker: WorkerID,
        of job: UInt64,
        on needs: NodeNeeds,
        before: [ReplicaID],
        manager: ManagerAddress,
        _ onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> any LaunchedWorker {
        let target =
            worker.node(among: self.nodes.meeting(needs).map(\.id), before: before)
            ?? (needs.isEmpty ? self.id : nil)
        return self.order(worker, of: job, on: target, needs, manager, onEnd)
    }

    /// Starts a worker for subtasks of a stream whose program runs on `home`: on another node where there is one.
    func launchMember(
        _ worker: WorkerID,
        of job: UInt64,
        on needs: NodeNeeds,
        besides home: ReplicaID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> any LaunchedWorker {
        let place = self.nodes.meeting(needs).firstIndex { $0.id == home } ?? 0
        let target = self.place(place + worker.place, meeting: needs)
        return self.order(worker, of: job, on: target, needs, manager, onEnd)
    }

    /// One of the nodes that will do, in turn; nil where there is none.
    private func place(_ number: Int, meeting needs: NodeNeeds) -> ReplicaID? {
        let nodes = self.nodes.meeting(needs)
        guard nodes.isEmpty else { return nodes[number % nodes.count].id }
        return needs.isEmpty ? self.id : nil
    }

    /// On which nodes the workers of a job are, by their places; empty where one has none yet.
    func nodes(of job: UInt64) -> [ReplicaID] {
        let own = self.state.withLock { $0.ordered.values.filter { $0.order.job == job && !$0.order.isEnd } }
        // Several jobs of a program may run at once: the newest says it.
        let nodes = Dictionary(own.sorted { $0.order.number < $1.order.number }.map { ($0.order.place, $0.node) }) {
            $1
        }
        let known = (0..<nodes.count).compactMap { nodes[$0] ?? nil }
        return known.count == nodes.count ? known : []
    }

    /// What a worker of a job waits for; nil where all have a node.
    func want(of job: UInt64) -> String? {
        self.state.withLock { state in
            state.ordered.values.first { $0.order.job == job && $0.node == nil }?.needs.summary
        }
    }

    /// Whether a worker waits for a node; a token tells the jobs of a program apart.
    func hasWaiting(_ token: JobToken) -> Bool {
        self.state.withLock { $0.ordered.values.contains { $0.node == nil && $0.order.token == token.text } }
    }

    /// Workers that wait for a node may run on these too.
    func widen(_ token: JobToken, by nodes: Set<ReplicaID>) {
        self.state.withLock { state in
            for (number, worker) in state.ordered where worker.order.token == token.text && worker.node == nil {
                state.ordered[number]?.needs.seeing?.formUnion(nodes)
            }
        }
        self.repeatOrders()
    }

    /// Starts the worker that runs all of a program with streams; `onEnd` is as ``WorkerLauncher/launch(_:manager:onEnd:)`` says.
    func launchProgram(
        _ job: UInt64,
        life: Int,
        on target: ReplicaID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> any LaunchedWorker {
        self.order(
            WorkerID(place: 0, life: life),
            of: job,
            on: target,
            NodeNeeds(),
            isProgram: true,
            manager,
            onEnd
        )
    }

    private func order(
        _ worker: WorkerID,
        of job: UInt64,
        on target: ReplicaID?,
        _ needs: NodeNeeds,
        isProgram: Bool = false,
        _ manager: ManagerAddress,
        _ onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) -> any LaunchedWorker {
        let number = self.state.withLock { state in
            state.lastNumber += 1
            var order = WorkerOrder(number: state.lastNumber)
            order.place = worker.place
            order.life = worker.life
            order.host = manager.host
            order.port = manager.port
            order.token = manager.token.text
            order.job = job
            order.isProgram = isProgram
            state.ordered[order.number] = OrderedWorker(order: order, needs: needs, node: target, onEnd: onEnd)
            return order.number
        }
        self.repeatOrders(only: number)
        return RemoteWorker(workers: self, target: target, needs: needs, number: number)
    }

    /// Sends the orders again that nobody has confirmed, as a node may have been starting, and those that had no node and find one.
    func repeatOrders(only number: UInt64? = nil) {
        let orders = self.state.withLock { state in
            for (number, worker) in state.ordered where worker.node == nil {
                let nodes = state.nodes.meeting(worker.needs)
                guard !nodes.isEmpty else { continue }
                state.ordered[number]?.node = nodes[worker.order.place % nodes.count].id
            }
            return state.ordered.filter { !$0.value.isConfirmed && (number ?? $0.key) == $0.key }
        }
        for (_, worker) in orders.sorted(by: { $0.key < $1.key }) {
            guard let target = worker.node else { continue }
            self.node.post { $0.tell(.order(worker.order), to: target) }
        }
    }

    /// Ends a worker by force; `target` is where it was to run when it was ordered.
    fileprivate func end(_ number: UInt64, on target: ReplicaID?) {
        let (isOrdered, unplaced) = self.state.withLock { state -> (Bool, OrderedWorker?) in
            guard let worker = state.ordered[number] else { return (false, nil) }
            guard worker.node != nil else { return (true, state.ordered.removeValue(forKey: number)) }
            state.ordered[number]?.order.isEnd = true
            state.ordered[number]?.isConfirmed = false
            return (true, nil)
        }
        if let unplaced {
            self.node.post { _ in unplaced.onEnd(.other("was never started: it waited for \(unplaced.needs.summary)")) }
        } else if isOrdered {
            self.repeatOrders(only: number)
        } else if let target {
            // It was given up with its node, which may run on.
            var order = WorkerOrder(number: number)
            order.isEnd = true
            self.node.post { [order] in $0.tell(.order(order), to: target) }
        }
    }

    func heard(of number: UInt64, end: ProcessEnd?) {
        let ended = self.state.withLock { state -> OrderedWorker? in
            guard end == nil else { return state.ordered.removeValue(forKey: number) }
            if state.ordered[number]?.order.isEnd == false { state.ordered[number]?.isConfirmed = true }
            return nil
        }
        if let end { ended?.onEnd(end) }
    }

    // MARK: For managers elsewhere

    /// Takes an order without doing anything that takes time.
    func add(_ order: WorkerOrder, from manager: ReplicaID) {
        self.state.withLock { $0.orders.append((order, manager)) }
    }

    /// Starts and ends processes.
    func carryOutOrders() {
        let orders = self.state.withLock { state in
            defer { state.orders = [] }
            return state.orders
        }
        for (order, manager) in orders { self.carryOut(order, for: manager) }
    }

    private func carryOut(_ order: WorkerOrder, for manager: ReplicaID) {
        let worker = RunningWorker(manager: manager, number: order.number)
        let tell: @Sendable (ProcessEnd?) -> Void = { end in
            self.node.post { $0.tell(.news(of: order.number, end: end), to: manager) }
        }
        let known = self.state.withLock { state in
            (isRunning: state.running[worker] != nil, end: state.ended.last { $0.worker == worker }?.end)
        }
        guard !order.isEnd else { return self.end(worker, tell) }
        guard !known.isRunning, known.end == nil else { return tell(known.end) }
        guard let token = JobToken(order.token) else { return }
        let address = ManagerAddress(host: order.host, port: order.port, token: token)
        let id = WorkerID(place: order.place, life: order.life)
        let folder = "\(self.stateDirectory)/\(StateKeeper.folder(of: order.job))"
        let name = Self.name(of: order)
        let launcher = ChildWorkerLauncher(
            host: self.host,
            credentials: self.node.configuration.directory,
            stateDirectory: order.isProgram ? folder : nil,
            outputDirectory: order.isProgram ? nil : "\(folder)/shuffle",
            log: { self.logs.append($0, of: order.job) }
        )
        do {
            // Held until it is noted: one that ends at once is taken out after it was put in.
            try self.state.withLock { state throws(EnvironmentError) in
                let process = try launcher.launch(id, manager: address) { end in
                    let end = self.state.withLock { $0.isStopping } ? .stoppedWithNode : end
                    self.logs.note("\(name), \(end.text)", of: order.job)
                    self.noteEnd(of: worker, end)
                    tell(end)
                }
                self.logs.note("\(name), begins as \(process.summary)", of: order.job)
                state.running[worker] = (process, order)
            }
            tell(nil)
        } catch {
            let end = ProcessEnd.other("couldn't be started: \(error)")
            self.noteEnd(of: worker, end)
            tell(end)
        }
    }

    /// Orders come as often as it takes to be heard: only the first says it to the worker.
    private func end(_ worker: RunningWorker, _ tell: (ProcessEnd?) -> Void) {
        let (running, knownEnd) = self.state.withLock { state in
            defer { state.running[worker]?.order.isEnd = true }
            return (state.running[worker], state.ended.last { $0.worker == worker }?.end)
        }
        if let running {
            if !running.order.isEnd { running.worker.end() }
        } else {
            // The order to start it may still come.
            let end = knownEnd ?? .other("was ended before it began")
            if knownEnd == nil { self.noteEnd(of: worker, end) }
            tell(end)
        }
    }

    private static func name(of order: WorkerOrder) -> String { "worker \(order.place), life \(order.life)" }

    private func noteEnd(of worker: RunningWorker, _ end: ProcessEnd) {
        self.state.withLock { state in
            state.running[worker] = nil
            if state.ended.count == Self.endedLimit { state.ended.removeFirst() }
            state.ended.append((worker, end))
        }
        self.wakeup.signal()
    }

    /// Ends the workers that run here, and waits until they are gone with what they kept on disk.
    func endAll() {
        let running = self.state.withLock { state in
            state.isStopping = true
            return state.running.values.map(\.worker)
        }
        for worker in running { worker.end() }
        for _ in 0..<Self.endLooks where self.runningCount > 0 {
            self.wakeup.wait(milliseconds: Self.endLookMilliseconds)
        }
    }

    /// Five seconds in all: one that hangs in a disk isn't waited for.
    private static let endLooks = 50
    private static let endLookMilliseconds: Int64 = 100

    /// Ends whatever runs the program of a job here for an earlier run.
    ///
    /// - Returns: True when nothing of it is left.
    func endProgram(_ job: UInt64) -> Bool {
        let workers = self.state.withLock { $0.running.values.filter { $0.order.isProgram && $0.order.job == job } }
        for (worker, _) in workers { worker.end() }
        return workers.isEmpty
    }
}

/// A worker process on some node.
private struct RemoteWorker: LaunchedWorker {
    let workers: ClusterWorkers

    /// Nil where it waits for a node.
    let target: ReplicaID?
    let needs: NodeNeeds
    let number: UInt64

    var summary: String {
        self.target.map { "a process on node \($0)" } ?? "a process that waits for \(self.needs.summary)"
    }

    func end() { self.workers.end(self.number, on: self.target) }
}
