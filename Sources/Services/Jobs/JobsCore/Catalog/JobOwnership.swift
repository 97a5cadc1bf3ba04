package import CoreTypes

/// The rules that decide which jobs a node manages.
///
/// The log records the manager of each job's newest run, and that node remains the manager even if the leader changes.
/// The leader takes over orphaned jobs (see ``ManagerWatch``).
package struct JobOwnership: Hashable, Sendable {
    private let node: ReplicaID
    package let isLeader: Bool

    /// The nodes that are up and replicate the log.
    private let managers: [ReplicaID]

    private let drained: Set<UInt32>

    package init(of node: ReplicaID, isLeader: Bool, managers: [ReplicaID], drained: Set<UInt32> = []) {
        self.drained = drained
        self.node = node
        self.isLeader = isLeader
        self.managers = managers
    }

    /// Returns whether this node should start a run of the given job, which it is not currently running.
    ///
    /// A restarted manager restarts its own jobs, because other nodes may not have noticed its restart.
    package func includes(_ job: JobCatalog.Job, _ watch: ManagerWatch, at now: Duration) -> Bool {
        guard !job.state.isTerminal else { return false }
        guard let manager = job.manager else {
            // If the run has only just started, wait for the node that started it to register as its manager.
            return self.isLeader && (job.state == .submitted || watch.isStill(job, at: now))
        }
        guard self.managers.contains(manager) else { return self.isLeader }
        // Only a stream can leave a drained manager without losing its work.
        let isLeaving =
            self.drained.contains(manager.node) && !self.drained.contains(self.node.node)
            && !job.checkpoints.isEmpty && job.handover == nil && !job.isCancelRequested
        return manager == self.node || self.isLeader && (isLeaving || watch.isSilent(job, at: now))
    }

    /// The nodes that should lead instead of this one, because it is drained and the leader manages new jobs.
    package var successors: [ReplicaID] {
        self.isLeader && self.drained.contains(self.node.node)
            ? self.managers.filter { !self.drained.contains($0.node) } : []
    }

    /// Returns the other nodes that manage the given jobs.
    ///
    /// The leader polls them to confirm that they are still running those jobs.
    package func others(managing jobs: [JobCatalog.Job]) -> [ReplicaID] {
        guard self.isLeader else { return [] }
        return Set(jobs.compactMap(\.manager)).filter { $0 != self.node && self.managers.contains($0) }.sorted()
    }

    /// Checks whether a run is still current, according to this node's copy of the log.
    ///
    /// - Parameters:
    ///   - epoch: The run's epoch, or nil if it has none yet.
    ///   - job: The job, or nil if it is no longer in the catalog.
    /// - Returns: False if the job has ended or a newer run has started.
    package static func counts(run epoch: UInt64?, of job: JobCatalog.Job?) -> Bool {
        guard let job, !job.state.isTerminal else { return false }
        return epoch.map { $0 >= job.epoch } ?? true
    }
}

/// The leader's liveness tracker for runs that other nodes manage.
///
/// A node can be up and yet have lost its log replica or its connection to the leader.
package struct ManagerWatch: Sendable {
    private struct Run {
        let epoch: UInt64
        let seenAt: Duration
        var confirmedAt: Duration
    }

    private var runs: [UInt64: Run] = [:]

    /// The grace period between a run's `begin` and `manage` log entries.
    ///
    /// It is well above the normal delay.
    private static let stillInterval = Duration.seconds(1)

    /// The timeout after which a job is taken away from an unresponsive manager.
    ///
    /// A manager that cannot reach a leader stops its runs much earlier.
    private let silenceLimit: Duration

    package init(timeoutScale: Int = 1) { self.silenceLimit = .seconds(10) * timeoutScale }

    /// Updates the tracked runs from the active jobs in the log.
    package mutating func note(_ jobs: [JobCatalog.Job], at now: Duration) {
        var runs: [UInt64: Run] = [:]
        for job in jobs {
            let known = self.runs[job.id].flatMap { $0.epoch == job.epoch ? $0 : nil }
            runs[job.id] = known ?? Run(epoch: job.epoch, seenAt: now, confirmedAt: now)
        }
        self.runs = runs
    }

    /// Records a node's confirmation that it manages the given jobs.
    package mutating func heard(of jobs: [UInt64], at now: Duration) {
        for job in jobs { self.runs[job]?.confirmedAt = now }
    }

    fileprivate func isStill(_ job: JobCatalog.Job, at now: Duration) -> Bool {
        self.runs[job.id].map { $0.epoch == job.epoch && now - $0.seenAt >= Self.stillInterval } ?? false
    }

    fileprivate func isSilent(_ job: JobCatalog.Job, at now: Duration) -> Bool {
        self.runs[job.id].map { $0.epoch == job.epoch && now - $0.confirmedAt >= self.silenceLimit } ?? false
    }
}

extension JobOwnership {
    /// Returns why `manager` restarts a job that `last` has managed.
    package static func reason(ofTakingOver last: ReplicaID?, by manager: ReplicaID, drained: Set<UInt32>) -> String {
        if last == JobCatalog.resumed { return "its replacement job did not start" }
        guard let last, last != JobCatalog.noManager else { return "the node that managed it was stopped" }
        if last.node != manager.node, drained.contains(last.node) { return NodeFault.drained(last).description }
        return "node \(last.node), which managed it, was \(last.node == manager.node ? "restarted" : "lost")"
    }
}
