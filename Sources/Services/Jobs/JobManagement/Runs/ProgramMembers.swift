internal import ClusterService
internal import CoreTypes
internal import JobExecution
internal import JobsCore
private import Locks
internal import Platform
internal import WorkerService

/// The additional workers that the process of a program with streams has requested.
///
/// Isolation: any thread.
final class ProgramMembers: Sendable {
    /// Where the program runs, and where its workers may run.
    struct Layout {
        var home: ReplicaID?
        var needs: NodeNeeds

        /// The number of workers of each stream, and the shares by which they return to their files.
        var workerCount = 1
        var shares: [CheckpointShare] = []
        var avoided: [ReplicaID: NodeFault] = [:]
    }

    private struct State {
        var layout: Layout
        var running: [UInt64: any LaunchedWorker] = [:]

        /// The nodes of the streams' workers that have not exited.
        var nodes: [UInt64: ReplicaID] = [:]
        var losses = MemberLosses()

        /// The attempts of this process that may have workers.
        var admitted: [JobToken] = []

        /// The requests of restarted streams, which wait for the supervisor.
        var held: [(token: JobToken, number: UInt64, grant: @Sendable () -> Void)] = []

        /// The number of dismissals, by which the exits of an earlier process's workers are recognised.
        var generation = 0

        /// The placement of each batch job, or nil if the program runs a release that lists only its own node's files.
        var readers: [(token: JobToken, placement: InputPlacement?)] = []
    }

    private let job: UInt64
    private let workers: ClusterWorkers
    private let state: Mutex<State>

    /// The number of batch jobs whose nodes are remembered; the program repeats them before each request.
    private static let readersLimit = 256

    private static let orderlyEnds: [ProcessEnd] = [.unneeded, .other("ended with exit code 0")]

    init(of job: UInt64, _ workers: ClusterWorkers, needs: NodeNeeds) {
        (self.job, self.workers) = (job, workers)
        self.state = Mutex(State(layout: Layout(needs: needs)))
    }

    var needs: NodeNeeds { self.state.withLock { $0.layout.needs } }

    func update(_ change: (inout Layout) -> Void) { self.state.withLock { change(&$0.layout) } }

    /// Chooses the number of workers, and returns the description from which the first one runs the program.
    func describe(_ program: JobSubmission, isDelegated: Bool) -> ProgramDescription {
        let workerCount = self.workers.count(wanted: program.settings.workerCount ?? 1, on: self.needs)
        self.update { $0.workerCount = workerCount }
        var description = ProgramDescription()
        (description.sourceName, description.source) = (program.name, program.source)
        (description.parameters, description.settings) = (program.runParameters, program.settings)
        (description.savepoint, description.optionValues) = (program.savepoint, program.optionValues)
        description.settings.workerCount = workerCount
        description.machineCount = min(workerCount, self.workers.nodes.meeting(self.needs).machineCount)
        description.job = isDelegated ? StreamRequest.jobName : program.job
        return description
    }

    /// Returns the command that gives the program's batch jobs the workers that they would have without its streams.
    func batchCapacity(of program: JobSubmission) -> [ProgramCommand] {
        guard !self.workers.versions.isMixed, !program.isView else { return [] }
        let needs = NodeNeeds(labels: program.labels)
        let nodes = self.workers.nodes.meeting(needs)
        let count = self.workers.count(wanted: program.settings.workerCount ?? max(nodes.count, 1), on: needs)
        return [.batchCapacity(workerCount: count, machineCount: max(min(count, nodes.machineCount), 1))]
    }

    /// Records where the workers of a batch job must run.
    func noteReading(_ token: JobToken, _ placement: InputPlacement?) {
        self.state.withLock { state in
            guard !state.readers.contains(where: { $0.token == token }) else { return }
            state.readers = state.readers.suffix(Self.readersLimit - 1) + [(token, placement)]
        }
    }

    /// Records the nodes to avoid, and returns those on which a stream has workers that could run elsewhere.
    func avoid(_ avoided: [ReplicaID: NodeFault]) -> [ReplicaID] {
        let (nodes, batches) = self.state.withLock { state in
            state.layout.avoided = avoided
            return (Array(state.nodes.values), state.readers.map(\.token))
        }
        guard !avoided.isEmpty else { return [] }
        for token in batches { self.workers.evict(token, from: avoided) }
        return self.workers.nodes.meeting(self.needs).contains { avoided[$0.id] == nil } ? nodes : []
    }

    /// Passes the loss of a worker to `decide`, and then starts the new workers unless they have been dismissed.
    func settleLoss(at now: Int64, _ decide: (StreamSupervisor.Input) -> Void) {
        let timeout = self.workers.monitor.timeouts.verdict
        guard let loss = self.state.withLock({ $0.held.isEmpty ? nil : $0.losses.verdict(at: now, timeout: timeout) })
        else { return }
        decide(loss)
        let held = self.state.withLock { state in
            state.admitted += state.held.map(\.token)
            return exchange(&state.held, with: [])
        }
        for request in held { request.grant() }
    }

    func request(
        _ number: UInt64,
        _ worker: WorkerID,
        _ manager: ManagerAddress,
        _ reply: @escaping @Sendable (ProgramCommand) -> Void
    ) {
        let generation = self.state.withLock { state -> Int? in
            guard !state.admitted.contains(manager.token) else { return state.generation }
            // A batch job keeps its token when it replaces a worker, but a restarted stream has a new one.
            if worker.incarnation > 1 {
                state.held.append((manager.token, number, { self.request(number, worker, manager, reply) }))
                return nil
            }
            state.admitted = state.admitted.suffix(Self.readersLimit - 1) + [manager.token]
            return state.generation
        }
        var (layout, reader) = self.state.withLock { ($0.layout, $0.readers.first { $0.token == manager.token }) }
        guard let generation, let home = layout.home else { return }
        let (place, isBatch) = (worker.place, reader != nil)
        if isBatch {
            layout.needs.seeing = reader?.placement == nil ? [home] : reader?.placement?.allowed.dropFirst(place).first
        }
        let candidates = self.workers.nodes.meeting(layout.needs).map(\.id).sparing(layout.avoided)
        let planned = reader?.placement?.nodes.dropFirst(place).first
        // A stream has fewer workers than it was granted if its parallelism is lower.
        let count =
            layout.shares.count > place && !isBatch ? min(layout.shares.count, layout.workerCount) : layout.workerCount
        let nodes = MemberPlacement.nodes(
            count: max(count, place + 1),
            home: home,
            candidates: candidates,
            shares: isBatch ? [] : layout.shares
        )
        // The first worker of a stream is the program's own process, but that of a batch job goes where its files are.
        let usual: ReplicaID? =
            nodes.isEmpty ? nil : candidates.contains(nodes[place]) ? nodes[place] : candidates.first
        if !isBatch { self.state.withLock { $0.nodes[number] = usual } }
        let launched = self.workers.launch(
            worker,
            of: self.job,
            on: layout.needs,
            at: candidates.first { $0 == planned } ?? usual,
            manager: manager
        ) { end in
            self.noteEnd(of: number, place: place, generation: generation, end)
            reply(.workerEnded(number, how: end.text))
        }
        self.state.withLock { $0.running[number] = launched }
    }

    private func noteEnd(of number: UInt64, place: Int, generation: Int, _ end: ProcessEnd) {
        let (present, now) = (self.workers.nodes.map(\.id), Int64(SystemMonotonicClock().now / .milliseconds(1)))
        let reason = Self.orderlyEnds.contains(end) ? nil : "its worker \(place) \(end.text)"
        self.state.withLock { state in
            guard state.generation == generation else { return }
            state.running[number] = nil
            guard let node = state.nodes.removeValue(forKey: number) else { return }
            state.losses.end(
                number,
                reason: reason,
                isNodeLost: end == .stoppedWithNode || !present.contains(node),
                at: now
            )
        }
    }

    func release(_ number: UInt64) {
        let worker = self.state.withLock { state in
            state.held.removeAll { $0.number == number }
            if state.nodes[number] != nil { state.losses.release(number) }
            return state.running.removeValue(forKey: number)
        }
        worker?.end()
    }

    /// Terminates all workers, because the process that requested them has exited.
    func dismissAll() {
        let running = self.state.withLock { state in
            defer { state = State(layout: state.layout, generation: state.generation + 1) }
            state.layout.home = nil
            return state.running.values.map { $0 }
        }
        for worker in running { worker.end() }
    }
}
