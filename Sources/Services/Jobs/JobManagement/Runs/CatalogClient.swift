package import ClusterService
internal import CoreTypes
internal import JobsCore
internal import Platform

/// Changes what the ``JobCatalog`` says of one job, for threads that may wait.
package struct CatalogClient {
    let node: ClusterNode
    let job: UInt64

    /// Each takes as long as a call may wait for a leader.
    private static let tries = 3

    package init(node: ClusterNode, job: UInt64) {
        self.node = node
        self.job = job
    }

    /// Whether the job has ended; nil if the catalog cannot be read or does not have the job.
    package var hasEnded: Bool? { self.read()?.state.isTerminal }

    /// Requests cancellation once, without a retry.
    package func cancel() { _ = self.command(.cancel(self.job)) { false } }

    /// Has a command applied; `isWanted` is asked before it is tried again.
    ///
    /// - Returns: The number that it answers; nil where it was refused, or nobody could be asked: then another node leads, or soon
    ///   will.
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

    /// Begins a run of the job that `manager` drives; one that nobody wants any more is ended instead.
    ///
    /// - Returns: The epoch of the run; nil where there is none.
    func begin(_ job: JobCatalog.Job, by manager: ReplicaID, whileWanted isWanted: () -> Bool) -> UInt64? {
        guard !job.isCancelRequested else {
            // Whoever ran it is gone: what is left of that run can't commit anything once this is in the log.
            _ = self.command(.end(job.id, epoch: job.epoch, .cancelled, detail: ""), whileWanted: isWanted)
            return nil
        }
        // A node that was started again, or cut off, may know less than others do.
        guard let known = self.read(), known.epoch == job.epoch,
            let epoch = self.command(.begin(job.id), whileWanted: isWanted)
        else { return nil }
        // Where nobody hears it, the next leader begins the job anew.
        _ = self.command(.manage(job.id, epoch: epoch, manager), whileWanted: isWanted)
        if job.runCount > 0 {
            self.note(.move, because: Self.reason(ofTakingOver: known.manager, by: manager), on: manager, epoch)
        }
        return epoch
    }

    /// Whether the job is replacing another one that has not ended yet.
    package var isReplacing: Bool { self.read()?.handover != nil }

    /// Ends the job, or suspends it if it is being replaced.
    ///
    /// If no leader answers, the job gets another run, which ends at once.
    func end(_ ending: RunEnding, epoch: UInt64, whileWanted isWanted: () -> Bool) {
        _ = self.command(.end(self.job, epoch: epoch, ending.state, detail: ending.detail), whileWanted: isWanted)
    }

    private static func reason(ofTakingOver last: ReplicaID?, by manager: ReplicaID) -> String {
        if last == JobCatalog.resumed { return "the job that was to replace it did not start" }
        guard let last, last != JobCatalog.nobody else { return "the node that managed it was stopped" }
        return "node \(last.node), which managed it, was \(last.node == manager.node ? "started again" : "lost")"
    }

    /// Has the log remember why the job begins again, and returns at once: it is for people.
    func note(_ cause: JobRestart.Cause, because reason: String, on node: ReplicaID, _ epoch: UInt64) {
        let restart = JobRestart(cause, because: reason, on: node, at: SystemWallClock().millisecondsSince1970)
        let command = JobCommand.restart(self.job, epoch: epoch, restart)
        self.node.post { node in node.call(.command(command.encoded), group: JobCatalog.group) { _ in } }
    }

    /// The job as the newest entries of the log have it; nil where nobody could be asked.
    func read() -> JobCatalog.Job? {
        for _ in 0..<Self.tries {
            guard
                let answer = try? self.node.callAndWait(
                    .query(JobCatalog.query(self.job)),
                    group: JobCatalog.group
                )
            else { continue }
            return JobCatalog.jobs(from: answer)?.first
        }
        return nil
    }
}

extension JobCatalog.Job.State {
    /// How a job ended.
    init(_ state: JobState) {
        switch state {
        case .finished: self = .finished
        case .cancelled: self = .cancelled
        default: self = .failed
        }
    }
}
