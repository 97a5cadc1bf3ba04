package import CoreTypes

/// Decides which runs of jobs a node begins and ends: what it knows goes in, decisions come out.
///
/// ``JobOwnership`` says who drives a job, ``SlotQueue`` when there is room for it.
package struct JobScheduler: Sendable {
    /// A run on this node.
    package struct Run: Hashable, Sendable {
        /// Nil until the log has its beginning.
        let epoch: UInt64?

        /// Nil until it knows how many it gets.
        let workerCount: Int?

        package init(epoch: UInt64?, workerCount: Int?) {
            self.epoch = epoch
            self.workerCount = workerCount
        }
    }

    /// What a node does now, by jobs.
    package struct Decision: Hashable, Sendable {
        package fileprivate(set) var beginning: [JobCatalog.Job] = []

        /// They must stop, because they were cancelled or are being replaced.
        package fileprivate(set) var cancelled: [UInt64] = []

        /// Another run counts, or none: they end without a word.
        package fileprivate(set) var abandoned: [UInt64] = []
    }

    private struct KnownJobs {
        let catalog: JobCatalog
        let ownership: JobOwnership

        var open: [JobCatalog.Job] { self.catalog.jobs.filter { !$0.state.isTerminal } }
    }

    /// From the beginning of one run of a job to that of the next: one that ends at once mustn't fill the log.
    private static let runInterval = Duration.seconds(1)

    /// Nil while this node knows of no leader, or has no part of the log.
    private var known: KnownJobs?
    private var isStopped = false

    /// Of the runs elsewhere, while this node leads.
    private var watch = ManagerWatch()

    /// When the last run of each job was begun.
    private var begunAt: [UInt64: Duration] = [:]

    /// Of the jobs that haven't ended: nobody reads a program twice for that.
    private var contents: [UInt64: SlotQueue.Content] = [:]

    /// Why jobs haven't begun, for people.
    package private(set) var waiting: [UInt64: String] = [:]

    package init() {}

    // MARK: What it knows

    /// The log says something else, or another node leads.
    package mutating func follow(_ catalog: JobCatalog, _ ownership: JobOwnership) {
        self.known = KnownJobs(catalog: catalog, ownership: ownership)
    }

    /// Nobody leads: until somebody does, no run counts.
    package mutating func loseLeader() { self.known = nil }

    /// The node ends: from here on no run counts.
    package mutating func stop() { self.isStopped = true }

    package mutating func note(_ content: SlotQueue.Content, of job: UInt64) { self.contents[job] = content }

    /// Another node says that it drives these jobs.
    package mutating func heard(of jobs: [UInt64], at now: Duration) { self.watch.heard(of: jobs, at: now) }

    // MARK: What it asks for

    package var hasJobs: Bool { self.known != nil }

    /// All jobs, where this node leads them.
    package var ledCatalog: JobCatalog? { self.known.flatMap { $0.ownership.isLeader ? $0.catalog : nil } }

    /// Jobs of which nobody has said yet what they consist of.
    package var unreadJobs: [JobCatalog.Job] { (self.known?.open ?? []).filter { self.contents[$0.id] == nil } }

    package var streams: [JobCatalog.Job] { (self.known?.open ?? []).filter { self.contents[$0.id] == .streams } }

    /// Whom to ask which jobs they drive.
    package var otherManagers: [ReplicaID] { self.known.map { $0.ownership.others(managing: $0.open) } ?? [] }

    // MARK: Deciding

    /// `runs`: Those of this node, by their jobs; `nodes`: those that are up.
    package mutating func decide(_ runs: [UInt64: Run], nodes: [SlotQueue.Node], at now: Duration) -> Decision {
        let known = self.isStopped ? nil : self.known
        let (held, stopping) = (known?.catalog.heldJobs ?? [:], known?.catalog.stoppingJobs ?? [])
        var open = (known?.open ?? []).filter { held[$0.id] == nil }
        for (place, job) in open.enumerated() where stopping.contains(job.id) {
            // A run without this epoch may begin after a rollback, and then its end would be final.
            if runs[job.id].map({ $0.epoch == job.epoch }) ?? true { open[place].isCancelRequested = true }
        }
        var decision = Decision()
        decision.cancelled = open.filter { $0.isCancelRequested && runs[$0.id] != nil }.map(\.id)
        decision.abandoned = runs.filter { !JobOwnership.counts(run: $0.value.epoch, of: known?.catalog[$0.key]) }
            .map(\.key).sorted()
        self.watch.note(open, at: now)
        self.begunAt = self.begunAt.filter { now - $0.value < Self.runInterval }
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
        decision.beginning = verdict.beginning.filter { self.begunAt[$0.id] == nil }
        for job in decision.beginning { self.begunAt[job.id] = now }
        self.contents = self.contents.filter { self.known?.catalog[$0.key]?.state.isTerminal == false }
        return decision
    }
}
