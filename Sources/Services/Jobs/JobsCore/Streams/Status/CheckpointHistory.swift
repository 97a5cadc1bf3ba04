/// The outcomes of the checkpoints of one run of a stream, from which its status describes them.
///
/// Times are milliseconds since the run started.
package struct CheckpointHistory: Sendable {
    /// The checkpoint from which this run resumed, whose time is in milliseconds since 1970.
    package var restored: (number: Int64, counts: StreamTotals.Table, createdAt: Int64, isReady: Bool)?
    package private(set) var newest: (number: Int64, milliseconds: Int64, bytes: Int64, endedAt: Int64)?
    package private(set) var completedCount: Int64 = 0
    package private(set) var abandonedCount: Int64 = 0

    /// The reason why the last abandoned checkpoint failed, which `problem` has only until another one completes.
    package private(set) var lastProblem: String?
    package private(set) var problem: String?

    /// The time at which the current delivery of a checkpoint's output started.
    package var deliveringSince: Int64?

    /// The number of records that the newest checkpoint keeps for a later one to deliver.
    private var keptCount: Int64 = 0

    package init() {}

    package mutating func noteStored(_ number: Int64, since start: Int64, bytes: Int64, keptCount: Int64, now: Int64) {
        (self.newest, self.keptCount, self.problem) = ((number, now - start, bytes, now), keptCount, nil)
        self.completedCount += 1
    }

    /// Records a failure, and returns whether it is the first since a checkpoint completed.
    @discardableResult
    package mutating func noteFailure(_ problem: String) -> Bool {
        self.lastProblem = problem
        return exchange(&self.problem, with: problem) == nil
    }

    package mutating func noteAbandoned(_ number: Int64, _ reason: CheckpointCoordinator.AbandonReason) {
        self.abandonedCount += 1
        if reason == .timeout {
            self.noteFailure("checkpoint \(number) did not complete in time (--checkpoint-timeout)")
        }
    }

    /// The failure of a stopping stream whose final checkpoint keeps failing.
    package var stopFailure: String {
        "the final checkpoint did not complete within \(CheckpointCoordinator.stopTimeout / 1_000) s: "
            + "\(self.problem ?? "it cannot be written"); --resume will reprocess the input after the newest complete "
            + "checkpoint"
    }

    /// The note about kept output for a running stream.
    package var keptWarning: HealthWarning? {
        let text = "some output is kept until all splits have caught up with it, so that it stays in order"
        return self.keptCount > 0 ? HealthWarning(.slow, .note, text) : nil
    }

    /// The note about kept output for a stream that has ended.
    package var keptSummary: String? {
        guard self.keptCount > 0 else { return nil }
        return "the checkpoint keeps \(self.keptCount) records that are ahead of unread input, and a resumed run "
            + "delivers them"
    }

    /// Adds the checkpoints to a status; `wall` is the present in milliseconds since 1970.
    package func describe(
        in status: inout StreamStatus,
        view: ViewSchedule?,
        freshness: Int64?,
        now: Int64,
        wall: Int64
    ) {
        (status.checkpoint, status.checkpointProblem) = (self.newest?.number, self.problem)
        let checkpointAt = self.newest?.endedAt ?? self.restored.map { min(0, now - (wall - $0.createdAt)) } ?? 0
        status.checkpointAge = now - checkpointAt
        if view?.isReady ?? self.restored?.isReady == true { status.freshness = freshness }
        if let view {
            // An idle view takes no checkpoints, because its last one stays current.
            status.checkpointInterval = view.interval
            if self.newest != nil { status.checkpointAge = now - max(checkpointAt, view.confirmedAt) }
        }
        (status.checkpointMilliseconds, status.checkpointBytes) = (self.newest?.milliseconds, self.newest?.bytes)
        status.delivering = self.deliveringSince.map { now - $0 }
    }
}
