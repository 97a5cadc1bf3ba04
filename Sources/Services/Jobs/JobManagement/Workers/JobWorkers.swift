internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobExecution
internal import JobsCore
internal import Locks
internal import Platform
internal import WorkerService

/// A launcher for the workers that run the subtasks of one job.
final class JobWorkers: WorkerLauncher {
    private struct State {
        /// The nodes on which all of the job's files have appeared since the listing.
        var readers: Set<ReplicaID> = []

        /// The schedule of the queries while a worker is waiting for a node.
        var surveys = Recurrence(every: .seconds(5))

        /// The token by which the job identifies its workers, or nil before the first launch.
        var token: JobToken?
    }

    private let job: UInt64
    private let needs: NodeNeeds
    private let workers: ClusterWorkers

    /// Returns the external systems that the nodes of the workers must reach.
    private let addresses: @Sendable () -> [String]

    /// The preferred node of each worker.
    private let before: [ReplicaID]
    private let placement: InputPlacement?
    private let state = Mutex(State())

    init(
        of job: UInt64,
        on needs: NodeNeeds,
        before: [ReplicaID],
        placement: InputPlacement? = nil,
        _ workers: ClusterWorkers,
        _ addresses: @escaping @Sendable () -> [String]
    ) {
        self.addresses = addresses
        self.job = job
        self.needs = needs
        self.before = before
        self.placement = placement
        self.workers = workers
    }

    func following(_ placement: InputPlacement) -> any WorkerLauncher {
        JobWorkers(
            of: self.job,
            on: self.needs,
            before: placement.nodes,
            placement: placement,
            self.workers,
            self.addresses
        )
    }

    func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        var needs = self.needs
        self.state.withLock { state in
            state.token = manager.token
            needs.seeing = self.placement?.allowed[worker.place].union(state.readers)
        }
        let nodes = self.workers.nodes.meeting(needs).map(\.id).sparing(self.avoided)
        let target = worker.node(among: nodes, before: self.before)
        return self.workers.launch(worker, of: self.job, on: needs, at: target, manager: manager, onEnd: onEnd)
    }

    private var avoided: [ReplicaID: NodeFault] {
        let nodes = self.workers.nodes.meeting(self.needs).map(\.id)
        return self.workers.monitor.fitness.avoided(among: nodes, addresses: self.addresses())
    }

    /// Queries the nodes again if a worker is still unplaced.
    ///
    /// Nodes may have joined, or may be able to see more files than before.
    func retryPlacement() {
        guard let token = self.state.withLock({ $0.token }) else { return }
        self.workers.evict(token, from: self.avoided)
        guard let placement, self.workers.hasWaiting(token),
            self.state.withLock({ $0.surveys.isDue(at: SystemMonotonicClock().now) })
        else { return }
        let readers = placement.findReaders(self.workers.nodes.meeting(self.needs).map(\.id))
        self.state.withLock { $0.readers = readers }
        self.workers.widen(token, by: readers)
    }
}
