internal import ClusterCore
package import CoreTypes

/// A pure state machine that decides which jobs a node starts and stops.
///
/// ``JobOwnership`` decides which node manages a job, and ``SlotQueue`` decides when there is capacity for it.
package struct JobScheduler: Sendable {
    /// A run on this node.
    package struct Run: Hashable, Sendable {
        /// The epoch of the run, or nil until its start has been recorded in the log.
        let epoch: UInt64?

        /// The number of workers, or nil until it has been decided.
        let workerCount: Int?

        package init(epoch: UInt64?, workerCount: Int?) {
            self.epoch = epoch
            self.workerCount = workerCount
        }
    }

    /// The jobs that a node must start, cancel or abandon now.
    package struct Decision: Hashable, Sendable {
        package fileprivate(set) var beginning: [JobCatalog.Job] = []

        /// The jobs that must stop because they were cancelled or are being replaced.
        package fileprivate(set) var cancelled: [UInt64] = []

        /// The jobs whose local run has been superseded.
        ///
        /// These runs end without reporting a result.
        package fileprivate(set) var abandoned: [UInt64] = []
    }

    private struct KnownJobs {
        let catalog: JobCatalog
        let ownership: JobOwnership

        var open: [JobCatalog.Job] { self.catalog.jobs.filter { !$0.state.isTerminal } }
    }

    /// The minimum interval between two runs of a job, which prevents a job that ends immediately from flooding the
    /// log.
    private static let runInterval = Duration.seconds(1)

    /// The catalog and the ownership rules, or nil while this node has no leader or does not replicate the log.
    private var known: KnownJobs?
    private var isStopped = false

    /// The liveness of the runs on other nodes, tracked while this node is the leader.
    private var watch: ManagerWatch

    /// The start time of each job's last run.
    private var startedAt: [UInt64: Duration] = [:]

    /// The cached workload kind of each active job, so that no program is analysed twice.
    private var contents: [UInt64: SlotQueue.Content] = [:]

    /// A human-readable reason why each waiting job has not started.
    package private(set) var waiting: [UInt64: String] = [:]

    /// The memory that the nodes have reported, and the part of it that new jobs have reserved.
    package var memory = MemoryAdmission()

    /// The nodes whose memory is of no use to a job that can run elsewhere.
    package var avoided: [ReplicaID: NodeFault] = [:]

    /// Whether a job is waiting until the nodes report more memory.
    package private(set) var awaitsMemory = false

    /// The jobs whose on-disk state the nodes were last instructed to retain.
    private var retention: (jobs: [UInt64], newest: UInt64, nodes: [ReplicaID])?

    package init(timeoutScale: Int = 1) { self.watch = ManagerWatch(timeoutScale: timeoutScale) }

    // MARK: Inputs

    /// Records a change of the catalog or of the leader.
    package mutating func follow(_ catalog: JobCatalog, _ ownership: JobOwnership) {
        self.known = KnownJobs(catalog: catalog, ownership: ownership)
    }

    /// Records that there is no leader.
    ///
    /// All runs are treated as invalid until a leader is elected.
    package mutating func loseLeader() { self.known = nil }

    /// Records that the node is shutting down.
    ///
    /// All runs are treated as invalid from then on.
    package mutating func stop() { self.isStopped = true }

    package mutating func note(_ content: SlotQueue.Content, of job: UInt64) { self.contents[job] = content }

    /// Records another node's confirmation that it manages the given jobs.
    package mutating func heard(of jobs: [UInt64], at now: Duration) { self.watch.heard(of: jobs, at: now) }

    // MARK: Queries

    /// Whether a job awaits admission although no node has reported its memory, as after an election.
    package var lacksMemoryReports: Bool {
        self.memory.capacities.isEmpty && self.known?.open.contains { $0.state != .running } == true
    }

    package var hasJobs: Bool { self.known != nil }

    /// The catalog if this node is the leader, otherwise nil.
    package var ledCatalog: JobCatalog? { self.known.flatMap { $0.ownership.isLeader ? $0.catalog : nil } }

    package var successors: [ReplicaID] { self.known?.ownership.successors ?? [] }

    package var catalog: JobCatalog? { self.known?.catalog }

    /// The jobs whose programs have not been analysed yet.
    package var unreadJobs: [JobCatalog.Job] { (self.known?.open ?? []).filter { self.contents[$0.id] == nil } }

    package var streams: [JobCatalog.Job] { (self.known?.open ?? []).filter { self.contents[$0.id] == .streams } }

    /// The other nodes that must be polled for the jobs they manage.
    package var otherManagers: [ReplicaID] { self.known.map { $0.ownership.others(managing: $0.open) } ?? [] }

    // MARK: Deciding

    /// Decides which runs this node starts and stops next.
    ///
    /// `runs` holds its current runs by job, and `nodes` lists the nodes that are up.
    package mutating func decide(_ runs: [UInt64: Run], nodes: [SlotQueue.Node], at now: Duration) -> Decision {
        let known = self.isStopped ? nil : self.known
        let (held, stopping) = (known?.catalog.heldJobs ?? [:], known?.catalog.stoppingJobs ?? [])
        var open = (known?.open ?? []).filter { held[$0.id] == nil }
        for (place, job) in open.enumerated() where stopping.contains(job.id) {
            // A run with a different epoch may start after a rollback, and cancelling it would end the job permanently.
            if runs[job.id].map({ $0.epoch == job.epoch }) ?? true { open[place].isCancelRequested = true }
        }
        var decision = Decision()
        decision.cancelled = open.filter { $0.isCancelRequested && runs[$0.id] != nil }.map(\.id)
        decision.abandoned = runs.filter { !JobOwnership.counts(run: $0.value.epoch, of: known?.catalog[$0.key]) }
            .map(\.key).sorted()
        self.watch.note(open, at: now)
        // Only the leader polls the managers, so their silence counts from this node's election.
        if known?.ownership.isLeader != true { self.watch.heard(of: open.map(\.id), at: now) }
        self.startedAt = self.startedAt.filter { now - $0.value < Self.runInterval }
        let own = open.filter { runs[$0.id] == nil && known?.ownership.includes($0, self.watch, at: now) == true }
        let ids = Set(own.map(\.id))
        let verdict = SlotQueue.admitted(
            own,
            running: open.filter { !ids.contains($0.id) },
            workerCounts: runs.compactMapValues(\.workerCount),
            contents: self.contents,
            nodes: nodes
        )
        self.waiting = verdict.waiting.merging(held) { $1 }
        let due = verdict.beginning.filter { self.startedAt[$0.id] == nil }
        let running = open.filter { !ids.contains($0.id) && ($0.state == .running || runs[$0.id] != nil) }
        self.memory.note(running: running.map(\.id), own: Set(runs.keys), at: now)
        let admitted: Set<UInt64> =
            due.isEmpty
            ? [] : self.memory.admit(self.needs(of: due, nodes), running: self.needs(of: running, nodes), at: now)
        decision.beginning = due.filter { admitted.contains($0.id) }
        self.awaitsMemory = admitted.count < due.count
        for job in due where !admitted.contains(job.id) { self.waiting[job.id] = MemoryAdmission.reason }
        for job in decision.beginning { self.startedAt[job.id] = now }
        self.contents = self.contents.filter { self.known?.catalog[$0.key]?.state.isTerminal == false }
        return decision
    }

    private func needs(of jobs: [JobCatalog.Job], _ nodes: [SlotQueue.Node]) -> [MemoryAdmission.Need] {
        // The later job of a view refreshes or replaces it, after which only one of the two remains.
        let views = Dictionary(grouping: (self.catalog?.jobs ?? []).filter(\.program.holdsView), by: \.program.viewName)
        let successors = Set(views.values.flatMap { $0.dropFirst().map(\.id) })
        return jobs.map { job in
            let content: SlotQueue.Content = self.contents[job.id] ?? .batchJobs
            let eligible: [ReplicaID] = nodes.filter { $0.labels.contains(job.program.labels) }.map(\.id)
            let demand = SlotQueue.Demand(of: job, content, nodeCount: eligible.count)
            // A program that has not been read yet may be a stream, which must not start without room as a batch job can.
            return MemoryAdmission.Need(
                job: job.id,
                kind: self.contents[job.id] == .batchJobs
                    ? .batch : successors.contains(job.id) ? .replacement : .lasting,
                workers: SlotQueue.workerCount(wanted: demand.slots, labels: job.program.labels, nodes: nodes),
                waits: demand.waits,
                nodes: eligible.sparing(self.avoided)
            )
        }
    }
}

extension JobScheduler {
    /// Returns the jobs whose state the nodes must retain, if this node is the leader and has to instruct them again.
    package mutating func newRetention(on nodes: [ReplicaID]) -> (jobs: [UInt64], newest: UInt64)? {
        guard let catalog = self.ledCatalog, let newest = catalog.jobs.last?.id else { return nil }
        let next = (jobs: catalog.jobsWithState, newest: newest, nodes: nodes)
        if let retention, retention == next { return nil }
        self.retention = next
        return (next.jobs, newest)
    }
}
