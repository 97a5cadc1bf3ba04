/// A state machine that decides how soon a stream may take a checkpoint before its interval has passed.
///
/// All times are in milliseconds.
///
/// Source: docs/decisions/0178-workers-write-their-own-state-and-output.md
package struct CheckpointPace: Sendable {
    private static let shortestInterval: Int64 = 100

    /// The factor by which the time that a checkpoint takes beyond the shortest interval lengthens that interval.
    private static let durationFactor: Int64 = 4

    /// The rate at which early checkpoints may write state.
    private static let bytesPerMillisecond: Int64 = 2 << 10

    /// The number of unread records from which throughput matters more than latency.
    package static let backlogLimit: Int64 = 10_000

    /// The start of the last checkpoint, or nil if only a regular checkpoint may follow it.
    private var startedAt: Int64? = 0

    /// The intervals that the last two checkpoints have justified, so that a single slow one has no effect.
    private var costs: (last: Int64, previous: Int64) = (0, 0)

    package init() {}

    /// Records a complete checkpoint; `hasBulkOutput` is whether it has published files or rows of a table.
    package mutating func noteStored(startedAt: Int64, now: Int64, byteCount: Int64, hasBulkOutput: Bool) {
        let delay = Self.shortestInterval + Self.durationFactor * (now - startedAt - Self.shortestInterval)
        self.costs = (max(delay, byteCount / Self.bytesPerMillisecond), self.costs.last)
        self.startedAt = hasBulkOutput ? nil : startedAt
    }

    /// Allows only a regular checkpoint next, because one has failed or a reader needs the newest one to last.
    package mutating func hold() { self.startedAt = nil }

    /// Returns the earliest start of the next checkpoint, given the interval that the job's manager demands.
    package func earliestStart(leastInterval: Int64) -> Int64? {
        self.startedAt.map { $0 + max(Self.shortestInterval, leastInterval, min(self.costs.last, self.costs.previous)) }
    }
}

/// The streams of a node that commit checkpoints more often than an idle stream does.
package struct BusyStreams: Sendable {
    private struct Stream: Hashable {
        let job: UInt64
        let name: String
    }

    private static let spanMilliseconds: Int64 = 6_000

    /// The interval for each pair of busy streams, and its limit, at which a stream still counts as busy.
    private static let stepMilliseconds: Int64 = 50
    private static let intervalLimit: Int64 = 4_000

    /// The intervals that readers have requested for the next checkpoints of jobs.
    private var holds: [UInt64: (interval: Int64, moment: Int64)] = [:]
    private var commits: [Stream: (moment: Int64, isBusy: Bool)] = [:]

    package init() {}

    /// Makes the next checkpoint of each of a job's busy streams last for `interval`.
    package mutating func hold(job: UInt64, interval: Int64, now: Int64) {
        self.holds = self.holds.filter { now - $0.value.moment < Self.spanMilliseconds }
        self.holds[job] = (interval, now)
    }

    /// Records a commit, and returns the least interval until the stream's next early checkpoint.
    package mutating func noteCommit(job: UInt64, stream: String, now: Int64) -> Int64 {
        self.commits = self.commits.filter { now - $0.value.moment < Self.spanMilliseconds }
        let key = Stream(job: job, name: stream)
        let held = self.holds[job].flatMap { $0.moment >= self.commits[key]?.moment ?? .max ? $0.interval : nil } ?? 0
        self.commits[key] = (now, self.commits[key] != nil)
        let count = Int64(self.commits.count { $0.value.isBusy || $0.key == key })
        return max(held, min(count * count * Self.stepMilliseconds, Self.intervalLimit))
    }
}

/// The choice of the checkpoints that are traced, because frequent ones would displace all other spans of their job.
package struct CheckpointSampler: Sendable {
    private static let burstLimit: Int64 = 20
    private static let periodMilliseconds: Int64 = 2_000

    private var fullAt: Int64 = .min

    package init() {}

    package mutating func admits(now: Int64) -> Bool {
        guard self.fullAt < now + Self.burstLimit * Self.periodMilliseconds else { return false }
        self.fullAt = max(self.fullAt, now) + Self.periodMilliseconds
        return true
    }
}
