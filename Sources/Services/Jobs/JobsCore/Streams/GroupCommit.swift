/// A pure state machine that collects the checkpoints of a node into groups, which share one write to the log.
///
/// Each stream waits for its commit, so a group has at most one checkpoint of each. Times are monotonic milliseconds.
package struct GroupCommit<Proposal: Sendable>: Sendable {
    /// The longest time between two groups while checkpoints are waiting.
    package static var spacingLimit: Int64 { 50 }

    private var waiting: [Proposal] = []
    private var takenAt: Int64?

    package init() {}

    /// Adds a proposal, and returns the delay until ``take(now:)`` is due, or nil if that call is already scheduled.
    ///
    /// Groups are one millisecond apart for each other job, because the work that follows a commit grows with the jobs.
    package mutating func add(_ proposal: Proposal, jobCount: Int, now: Int64) -> Int64? {
        self.waiting.append(proposal)
        guard self.waiting.count == 1 else { return nil }
        let spacing = min(Int64(jobCount - 1), Self.spacingLimit)
        return self.takenAt.map { max(0, $0 + spacing - now) } ?? 0
    }

    package mutating func take(now: Int64) -> [Proposal] {
        self.takenAt = now
        return exchange(&self.waiting, with: [])
    }
}
