/// The replicated record of a cluster's scheduled backups.
package struct BackupStatus: Codable, Hashable, Sendable {
    /// The random name of the folder that holds this cluster's backups.
    ///
    /// It is not part of a backup, so a new cluster never owns the folder of a lost one.
    package let series: String

    /// The number of the latest attempt.
    package var attempt = 0

    /// The process that is running the latest attempt, or nil if that attempt has ended.
    package var owner: String?

    /// The number of the latest attempt that has ended.
    package var endedAttempt = 0

    /// Whether a user has requested an attempt that has not started yet.
    package var isRequested = false
    package var intervalMilliseconds: Int64 = 0

    /// The URL of the newest complete backup.
    package var newest: String?

    /// The start of the newest complete backup, in milliseconds since 1970.
    package var newestAt: Int64?

    /// The reason why the attempt that ended last has failed.
    package var problem: String?
    package var failures = 0

    package init(series: String) { self.series = series }
}

/// The state machine with which one node decides when it takes a backup.
///
/// The nodes share a ``BackupStatus``, which they change by compare-and-set, and a lease that expires by the store's
/// clock. A node acts only on what it reads back, so a write may be lost or have an unknown outcome.
package struct BackupSchedule: Sendable {
    package enum Outcome: Hashable, Sendable {
        case complete(url: String, startedAt: Int64)
        /// The cluster has never had anything to back up.
        case empty
        /// The bucket has a backup with this later number, because the nodes' disks were restored to an older state.
        case behind(Int)
        case failed(String)
    }

    package enum Input: Sendable {
        /// The shared state was read, at the given time of a monotonic clock.
        case read(BackupStatus?, isLeased: Bool, now: Int64)
        case ended(Outcome)
    }

    package enum Effect: Hashable, Sendable {
        /// Replaces the status and the lease, unless the status has changed since it was read.
        case write(BackupStatus, leaseMilliseconds: Int64)
        case start(BackupStatus)
        /// Stops the attempt, because another node has taken over.
        case cancel
    }

    /// The time after which another node repeats the attempt of a node that has stopped responding.
    package static let leaseMilliseconds: Int64 = 15_000

    /// The maximum delay after an attempt that produced no backup.
    package static let retryMilliseconds: Int64 = 60_000
    private static let problemLengthLimit = 2_000

    private let name: String
    private let intervalMilliseconds: Int64
    private var running: (startedAt: Int64, renewedAt: Int64, outcome: Outcome?)?

    /// Creates the schedule of a process, whose `name` must be random.
    package init(name: String, intervalMilliseconds: Int64) {
        self.name = name
        self.intervalMilliseconds = intervalMilliseconds
    }

    package mutating func step(_ input: Input) -> Effect? {
        switch input {
        case .ended(let outcome):
            self.running?.outcome = outcome
            return nil
        case .read(let stored, let isLeased, let now):
            let status = stored ?? BackupStatus(series: self.name)
            if status.owner == self.name { return self.advance(status, now) }
            if let running, running.outcome == nil { return .cancel }
            self.running = nil
            let isEarly = status.isRequested || self.intervalMilliseconds < status.intervalMilliseconds
            return !isLeased || status.owner == nil && isEarly ? self.claim(status) : nil
        }
    }

    private func claim(_ status: BackupStatus) -> Effect {
        var next = status
        if status.owner != nil { Self.record(.failed("the node that was writing it stopped responding"), in: &next) }
        next.attempt += 1
        (next.owner, next.isRequested, next.intervalMilliseconds) = (self.name, false, self.intervalMilliseconds)
        return .write(next, leaseMilliseconds: Self.leaseMilliseconds)
    }

    private mutating func advance(_ status: BackupStatus, _ now: Int64) -> Effect? {
        guard let running else {
            self.running = (now, now, nil)
            return .start(status)
        }
        guard let outcome = running.outcome else {
            guard now - running.renewedAt >= Self.leaseMilliseconds / 5 else { return nil }
            self.running?.renewedAt = now
            return .write(status, leaseMilliseconds: Self.leaseMilliseconds)
        }
        var next = status
        Self.record(outcome, in: &next)
        var pause = min(self.intervalMilliseconds, Self.retryMilliseconds)
        if case .complete = outcome { pause = max(self.intervalMilliseconds - (now - running.startedAt), 1) }
        return .write(next, leaseMilliseconds: pause)
    }

    private static func record(_ outcome: Outcome, in status: inout BackupStatus) {
        (status.owner, status.problem, status.endedAttempt) = (nil, nil, status.attempt)
        switch outcome {
        case .complete(let url, let startedAt): (status.newest, status.newestAt) = (url, startedAt)
        case .empty: break
        case .behind(let number): (status.attempt, status.endedAttempt, status.isRequested) = (number, 0, true)
        case .failed(let reason):
            status.problem = String(reason.prefix(self.problemLengthLimit))
            status.failures += 1
        }
    }
}
