package import ClusterService
internal import CoreTypes
package import JobsCore
internal import Locks
internal import Platform

/// A blocking client that updates one job's entry in the ``JobCatalog``.
package struct CatalogClient {
    let node: ClusterNode
    let job: UInt64

    /// The maximum number of attempts.
    ///
    /// Each attempt may block until the wait for a leader times out.
    private static let tries = 3

    package init(node: ClusterNode, job: UInt64) {
        self.node = node
        self.job = job
    }

    /// Whether the job has ended, or nil if the catalog cannot be read or does not have the job.
    package var hasEnded: Bool? { self.read()?.state.isTerminal }

    /// Requests cancellation once, without a retry.
    package func cancel() { _ = self.command(.cancel(self.job)) { false } }

    /// Applies a command, calling `isWanted` before each retry.
    ///
    /// - Returns: The command's result, or nil if it was rejected or no leader could be reached, in which case another
    ///   node is or will soon be the leader.
    func command(_ command: JobCommand, whileWanted isWanted: () -> Bool) -> UInt64? {
        for _ in 0..<Self.tries {
            do {
                let result = try self.node.callAndWait(.command(command.encoded), group: JobCatalog.group)
                guard case .done(let number) = JobOutcome(result) else { return nil }
                return number
            } catch {
                guard isWanted() else { return nil }
            }
        }
        return nil
    }

    /// Starts a run of the job on this node, or ends the job if its cancellation was requested.
    ///
    /// - Returns: The epoch of the run, or nil if no run was started.
    func begin(_ job: JobCatalog.Job, by workers: ClusterWorkers, whileWanted isWanted: () -> Bool) -> UInt64? {
        guard !job.isCancelRequested else {
            // The previous manager has failed. Once this command is in the log, any surviving workers of its run are
            // fenced off and cannot commit.
            _ = self.command(.end(job.id, epoch: job.epoch, .cancelled, detail: ""), whileWanted: isWanted)
            return nil
        }
        // A node that was restarted or partitioned may have an outdated catalog.
        guard let known = self.read(), known.epoch == job.epoch,
            known.manager != JobCatalog.unfitManager || workers.monitor.report.isLeader,
            let epoch = self.command(.begin(job.id), whileWanted: isWanted)
        else { return nil }
        let manager = workers.id
        let isOwn = workers.firstEpoch.withLock { first in
            first = min(first, epoch)
            return known.manager == manager && first <= known.epoch
        }
        assert(epoch > job.epoch, "a new run fences off the earlier ones")
        // If this command is lost, the next leader restarts the job.
        _ = self.command(.manage(job.id, epoch: epoch, manager), whileWanted: isWanted)
        if job.runCount > 0, job.state != .submitted, known.manager != JobCatalog.unfitManager {
            let reason =
                isOwn
                ? "node \(manager.node), which manages it, lost contact with the cluster's leader"
                : JobOwnership.reason(
                    ofTakingOver: known.manager,
                    by: manager,
                    drained: workers.monitor.fitness.drained
                )
            self.note(.move, because: reason, on: manager, epoch)
        }
        if job.runCount == 0 { workers.monitor.check() }
        return self.inheritBatchLedger(known, epoch: epoch, whileWanted: isWanted) ? epoch : nil
    }

    /// Copies the records of the batch jobs of a job's predecessors, and returns false if that failed.
    private func inheritBatchLedger(_ job: JobCatalog.Job, epoch: UInt64, whileWanted isWanted: () -> Bool) -> Bool {
        guard job.program.predecessor != 0, !job.checkpoints.contains(where: { $0.job == job.id }) else { return true }
        guard let reply = try? self.node.callAndWait(.query([]), group: JobCatalog.group),
            let jobs = JobCatalog.jobs(from: reply)
        else { return false }
        return BatchLedger.inherited(by: job, among: jobs).allSatisfy { line in
            self.command(.commit(job.id, epoch: epoch, outputs: [line]), whileWanted: isWanted) != nil
        }
    }

    /// Whether the job is replacing another one that has not ended yet.
    package var isReplacing: Bool { self.read()?.handover != nil }

    /// Ends the job, or suspends it if it is being replaced.
    ///
    /// If no leader responds, the job is restarted, and the new run ends immediately.
    func end(_ ending: RunEnding, epoch: UInt64, whileWanted isWanted: () -> Bool) {
        _ = self.command(.end(self.job, epoch: epoch, ending.state, detail: ending.detail), whileWanted: isWanted)
    }

    /// Records the reason for a restart in the log.
    ///
    /// The call does not wait, because the reason is only informational. `done` is called when the write has ended.
    func note(
        _ cause: JobRestart.Cause,
        because reason: String,
        fault: JobFault = .interrupted,
        on node: ReplicaID,
        _ epoch: UInt64,
        done: @escaping @Sendable () -> Void = {}
    ) {
        let restart = JobRestart(cause, because: reason, on: node, at: SystemWallClock().millisecondsSince1970)
        self.node.post { [job] node in
            var restart = restart
            if node.version(of: .jobs) >= JobCatalog.sectionsVersion { restart.recordedFault = fault }
            let command = JobCommand.restart(job, epoch: epoch, restart)
            node.call(.command(command.encoded), group: JobCatalog.group) { _ in done() }
        }
    }

    /// Returns the job's current catalog entry, or nil if no leader could be reached.
    func read() -> JobCatalog.Job? { self.jobs(matching: JobCatalog.query(self.job))?.first }

    /// Returns all jobs without their source text, or nil if the catalog cannot be read.
    package func readAll() -> [JobCatalog.Job]? { self.jobs(matching: []) }

    private func jobs(matching query: [UInt8]) -> [JobCatalog.Job]? {
        for _ in 0..<Self.tries {
            guard let reply = try? self.node.callAndWait(.query(query), group: JobCatalog.group) else { continue }
            return JobCatalog.jobs(from: reply)
        }
        return nil
    }
}

extension JobCatalog.Job.State {
    /// Creates the catalog state that corresponds to a job's final state.
    init(_ state: JobState) {
        switch state {
        case .finished: self = .finished
        case .cancelled: self = .cancelled
        default: self = .failed
        }
    }
}
