internal import ClusterService
internal import CoreTypes
internal import Environment
internal import JobsCore
internal import JobExecution
internal import Platform
internal import Synchronization
internal import WorkerService

/// Starts the workers that run subtasks of one job.
final class JobWorkers: WorkerLauncher {
    typealias Look = @Sendable (_ nodes: [ReplicaID]) -> FileLocality

    private struct State {
        let needs: NodeNeeds

        /// Where the job's files are; nil: everywhere.
        var input: UnitedFiles?
        var plan: SitePlan?

        /// Asks nodes whether they see all of them.
        var look: Look?

        /// Of nodes that came later, or had no answer before.
        var locality = FileLocality([:])
        var asked: Set<ReplicaID> = []
        var lookedAt: Duration?

        /// By which the job knows its workers; nil before there are any.
        var token: JobToken?
    }

    private let job: UInt64
    private let workers: ClusterWorkers
    private let before: [ReplicaID]
    private let workerCount: Int

    /// Those that read.
    private let readerCount: Int
    private let state: Mutex<State>
    private let clock = SystemMonotonicClock()

    /// - Parameters:
    ///   - job: Whose they are.
    ///   - needs: The nodes that they may run on.
    ///   - count: How many there are.
    ///   - readerCount: How many of them read.
    ///   - before: Where those of its last run were, by their places.
    ///   - workers: All of this node.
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

    /// The nodes that they may run on.
    var candidates: [ReplicaID] { self.workers.nodes.meeting(self.state.withLock { $0.needs }).map(\.id) }

    /// What keeps them from running on any node, for people; nil where nothing does.
    var want: String? { self.state.withLock { $0.needs.isEmpty ? nil : $0.needs.summary } }

    /// The one that manages the job.
    var ownNode: ReplicaID { self.workers.id }

    /// Runs workers only where they have something to read.
    ///
    /// `look` asks nodes that come later whether they see all of it.
    ///
    /// - Returns: What is missing, where they can't see all of it.
    func keep(to input: UnitedFiles, _ look: @escaping Look) -> Shortage? {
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
            (state.input, state.plan, state.look) = (input, plan, look)
            state.asked = input.sites.reduce(into: []) { $0.formUnion($1) }
        }
        return nil
    }

    /// Too few readers.
    struct Shortage {
        let neededCount: Int

        /// Whether there are too few workers, too.
        let isOfWorkers: Bool
    }

    /// The places of the workers that can read a split; nil: all.
    func places(of split: SplitID) -> Set<Int>? {
        self.state.withLock { state in
            guard let input = state.input, let plan = state.plan else { return nil }
            return plan.places[input.site(of: split.rawValue)]
        }
    }

    /// The nodes that see the file of a split; nil until the input is listed.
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

    /// From one question to the next while a worker waits.
    private static let lookInterval = Duration.seconds(5)

    /// Asks nodes again where a worker waits for one: some may have come, or see now what they didn't.
    func lookAgain() {
        let now = self.clock.now
        let isDue = self.state.withLock { state in
            guard state.plan != nil, state.lookedAt.map({ now - $0 >= Self.lookInterval }) ?? true else { return false }
            state.lookedAt = now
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
        let (look, asked) = self.state.withLock { ($0.look, $0.asked) }
        let new = self.candidates.filter { !asked.contains($0) }
        guard let look, !new.isEmpty else { return }
        let found = look(new)
        self.state.withLock { state in
            state.locality.add(found)
            state.asked.formUnion(new.filter { found.knows($0) })
        }
    }
}
