internal import Engine
internal import JobPlan
internal import JobsCore
internal import Locks
internal import WorkerService

/// The order of exactly-once output across checkpoints.
extension StreamRunner {
    mutating func observeBacklog(_ now: Int64) {
        var output = CheckpointPostponement.Output()
        for pending in self.deliveries.orders.compactMap(\.pending) { output.add(pending) }
        self.postponement.observe(output, unreadTime: self.worker.unreadTime, now: now)
    }

    /// Returns whether the checkpoint that is due must wait until the sources have read their backlog.
    mutating func postponesCheckpoint(isStopping: Bool, _ now: Int64) -> Bool {
        let decision = self.postponement.decide(isStopping: isStopping, now: now)
        if decision == .startOutOfOrder {
            self.job.options.warn(
                "\(self.job.stream.name) cannot postpone its checkpoint until all splits have caught up, so its output "
                    + "may be out of order, and a job that reads it may drop records as late"
            )
        }
        if decision != .postpone { self.job.warnOfUnevenFiles(unreadTime: self.worker.unreadTime) }
        self.job.state.withLock { $0.isPostponing = decision == .postpone }
        return decision == .postpone
    }
}
