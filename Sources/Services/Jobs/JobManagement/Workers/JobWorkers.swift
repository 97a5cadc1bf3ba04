internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import JobExecution
internal import Platform
internal import Synchronization
internal import WorkerService

/// A launcher for the workers that run the subtasks of one job.
final class JobWorkers: WorkerLauncher {
    typealias Survey = @Sendable (_ nodes: [ReplicaID]) -> FileLocality

    private struct State {
        let needs: NodeNeeds

        /// The locations of the job's files, or nil if every node has them.
        var input: UnitedFiles?
        var plan: SitePlan?

        /// A function that asks nodes whether they see all of the files.
        var survey: Survey?

        /// The visibility of the files on nodes that joined later or did not reply earlier.
        var locality = FileLocality([:])
        var asked: Set<ReplicaID> = []
        var surveyedAt: Duration?

        /// The token by which the job identifies its workers, or nil before the first launch.
        var token: JobToken?
    }

    private let job: UInt64
    private let workers: ClusterWorkers
    private let before: [ReplicaID]
    private let workerCount: Int

    /// The number of workers that read input.
    private let readerCount: Int
    private let state: Mutex<State>
    private let clock = SystemMonotonicClock()

    /// Creates a launcher.
    ///
    /// - Parameters:
    ///   - job: The job that the workers belong to.
    ///   - needs: The requirements for the nodes on which the workers may run.
    ///   - count: The number of workers.
    ///   - readerCount: The number of workers that read input.
    ///   - before: The nodes of the previous run's workers, by worker index.
    ///   - workers: This node's view of all workers in the cluster.
    init(
        of job: UInt64,
        on needs: NodeNeeds,
        count: Int,
        readerCount: Int,
        before: [ReplicaID],
        _ workers: ClusterWorkers
    ) {
        self.workerCount = count
        self.readerCount = min(count, readerCount)
        self.job = job
        self.before = before
        self.workers = workers
        self.state = Mutex(State(needs: needs))
    }

    /// The nodes on which the workers may run.
    var candidates: [ReplicaID] { self.workers.nodes.meeting(self.state.withLock { $0.needs }).map(\.id) }

    /// A human-readable description of the workers' node requirements, or nil if there are none.
    var want: String? { self.state.withLock { $0.needs.isEmpty ? nil : $0.needs.summary } }

    /// The node that manages the job.
    var ownNode: ReplicaID { self.workers.id }

    /// Restricts the workers to nodes that have input to read.
    ///
    /// `survey` asks nodes that join later whether they can see all of the input. Returns the shortfall if there are
    /// too few workers to cover all of the input, or nil if there are enough.
    func keep(to input: UnitedFiles, _ survey: @escaping Survey) -> Shortage? {
        guard !input.sites.isEmpty else { return nil }
        let plan = SitePlan(
            input.sites,
            workerCount: self.workerCount,
            readerCount: self.readerCount,
            before: self.before
        )
        guard plan.neededCount <= self.readerCount else {
            return Shortage(neededCount: plan.neededCount, isOfWorkers: self.readerCount == self.workerCount)
        }
        self.state.withLock { state in
            (state.input, state.plan, state.survey) = (input, plan, survey)
            state.asked = input.sites.reduce(into: []) { $0.formUnion($1) }
        }
        return nil
    }

    /// A shortfall in the number of workers needed to read all of the input.
    struct Shortage {
        let neededCount: Int

        /// Whether the total number of workers is also too small.
        let isOfWorkers: Bool
    }

    /// Returns the indexes of the workers that can read a split, or nil if all of them can.
    func places(of split: SplitID) -> Set<Int>? {
        self.state.withLock { state in
            guard let input = state.input, let plan = state.plan else { return nil }
            return plan.places[input.site(of: split.rawValue)]
        }
    }

    /// Returns the nodes that can access a split's file, or nil if the input has not been listed yet.
    func nodes(seeing split: SplitID) -> Set<ReplicaID>? {
        self.state.withLock { $0.input.map { $0.sites[$0.site(of: split.rawValue)] } }
    }

    func launch(
        _ worker: WorkerID,
        manager: ManagerAddress,
        onEnd: @escaping @Sendable (ProcessEnd) -> Void
    ) throws(EnvironmentError) -> any LaunchedWorker {
        self.state.withLock { $0.token = manager.token }
        self.askNewNodes()
        var (needs, plan, locality) = self.state.withLock { ($0.needs, $0.plan, $0.locality) }
        if let plan { needs.seeing = plan.allowed[worker.place].union(locality.seeing.keys) }
        let before = plan?.nodes ?? self.before
        return self.workers.launch(worker, of: self.job, on: needs, before: before, manager: manager, onEnd)
    }

    /// The interval between queries while a worker is waiting for a node.
    private static let surveyInterval = Duration.seconds(5)

    /// Queries the nodes again if a worker is still unplaced.
    ///
    /// Nodes may have joined, or may be able to see more files than before.
    func retryPlacement() {
        let now = self.clock.now
        let isDue = self.state.withLock { state in
            guard state.plan != nil, state.surveyedAt.map({ now - $0 >= Self.surveyInterval }) ?? true else {
                return false
            }
            state.surveyedAt = now
            return true
        }
        guard isDue, let token = self.state.withLock({ $0.token }), self.workers.hasWaiting(token) else { return }
        self.state.withLock { state in
            state.asked = []
            state.locality = FileLocality([:])
        }
        self.askNewNodes()
        self.workers.widen(token, by: Set(self.state.withLock { $0.locality.seeing.keys }))
    }

    private func askNewNodes() {
        let (survey, asked) = self.state.withLock { ($0.survey, $0.asked) }
        let new = self.candidates.filter { !asked.contains($0) }
        guard let survey, !new.isEmpty else { return }
        let found = survey(new)
        self.state.withLock { state in
            state.locality.add(found)
            state.asked.formUnion(new.filter { found.knows($0) })
        }
    }
}
