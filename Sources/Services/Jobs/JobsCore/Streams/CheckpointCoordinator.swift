/// A pure state machine that decides when a stream takes checkpoints and tracks which of them exist.
///
/// Times are in milliseconds of a monotonic clock.
///
/// ## Order of calls
/// Inputs may be passed in any order. `acknowledged`, `stored` and `storeFailed` are ignored for an abandoned
/// checkpoint.
///
/// Source: Carbone et al., "Lightweight asynchronous snapshots for distributed dataflows", 2015.
package struct CheckpointCoordinator: Sendable {
    package struct Configuration: Hashable, Sendable {
        /// The time from the start of one checkpoint to the start of the next, or nil to take checkpoints only on
        /// request.
        package var interval: Int64? = 10_000

        /// The time after which an incomplete checkpoint is abandoned.
        package var timeout: Int64 = 600_000

        /// The timeout after which an incomplete checkpoint becomes unaligned.
        ///
        /// Its barriers then overtake the records in flight between subtasks, and those records are stored in the
        /// checkpoint. With the maximum value, checkpoints always stay aligned.
        package var alignmentTimeout: Int64 = 10_000

        /// The minimum time from the end of one checkpoint to the start of the next, so that a job with slow
        /// checkpoints still makes progress.
        package var minimumPause: Int64 = 0

        /// The number of complete checkpoints to retain, at least 1.
        package var retainedCount = 3

        package init() {}
    }

    package enum Input: Hashable, Sendable {
        case tick(now: Int64)
        /// An immediate checkpoint is requested, either as a savepoint or as the last checkpoint before the stream
        /// ends.
        case requested(now: Int64)
        /// Messages are waiting for a checkpoint, which may start before the interval has passed.
        case outputWaiting(now: Int64)
        /// The stream must stop after a final checkpoint.
        case stopRequested(now: Int64)
        /// A subtask has reported its snapshot for the checkpoint.
        case acknowledged(Int64, subtask: Int)
        /// The checkpoint has been completely written to disk.
        case stored(Int64, now: Int64)
        case storeFailed(Int64, now: Int64)
    }

    package enum Effect: Hashable, Sendable {
        /// Instruct every source subtask to start the checkpoint.
        case trigger(Int64)
        /// Instruct every source subtask to start the final checkpoint and then stop reading.
        case triggerLast(Int64)
        /// Instruct every subtask to switch to an unaligned checkpoint, whose barriers overtake in-flight records.
        case unalign(Int64)
        /// Write the checkpoint, because all subtasks have reported their snapshots.
        case store(Int64)
        /// Deliver the output of the checkpoint, which is now complete.
        case complete(Int64)
        /// Discard the subtask snapshots collected for the checkpoint.
        case abandon(Int64, AbandonReason)
        /// Remove the checkpoint, since enough newer ones exist.
        case remove(Int64)
        /// Stop all source subtasks, because the final checkpoint is complete.
        ///
        /// Emitted once.
        case stop
        /// Stop as if the stream had crashed, because the final checkpoint cannot be written.
        ///
        /// The stream later resumes from the latest checkpoint. Emitted once.
        case failStop
    }

    package enum AbandonReason: String, Hashable, Sendable {
        case timeout
        case storeFailed = "store-failed"
    }

    private struct Pending {
        let number: Int64
        let startedAt: Int64
        var missing: Set<Int>
        var isStoring = false

        /// Whether the checkpoint must stay aligned.
        ///
        /// An explicitly requested checkpoint stays aligned, because it may be restored with a different parallelism.
        let staysAligned: Bool
        var isUnaligned = false
    }

    private let configuration: Configuration
    private let subtaskCount: Int
    private var nextNumber: Int64
    private var pending: Pending?
    private var retained: [Int64]
    private var lastStart: Int64?
    private var lastEnd: Int64?
    private var isRequested = false
    private var stopping = Stopping.no

    /// The time of the first failure to write the final checkpoint.
    private var stopFailsSince: Int64?

    /// The timeout, in milliseconds, for retrying the final checkpoint.
    ///
    /// It is shorter than the time that service managers allow before they kill a process.
    package static let stopTimeout: Int64 = 10_000

    private enum Stopping {
        case no
        /// The stream stops after a final checkpoint, whose number is nil until it starts.
        ///
        /// If that checkpoint is abandoned, another is taken.
        case afterCheckpoint(Int64?)
        case stopped
    }

    /// Creates a coordinator for a stream with `subtaskCount` subtasks.
    ///
    /// `retained` lists the existing complete checkpoints, oldest first. `lastNumber` is the highest number ever used,
    /// including by abandoned checkpoints.
    package init(configuration: Configuration, subtaskCount: Int, retained: [Int64] = [], lastNumber: Int64 = 0) {
        precondition(
            subtaskCount >= 1 && configuration.retainedCount >= 1,
            "the subtask count and the retained count must be positive"
        )
        self.configuration = configuration
        self.subtaskCount = subtaskCount
        self.retained = retained
        self.nextNumber = max(lastNumber, retained.last ?? 0) + 1
    }

    /// The number of the checkpoint that is being taken.
    package var pendingNumber: Int64? { self.pending?.number }

    /// The number of the next checkpoint.
    package var upcomingNumber: Int64 { self.nextNumber }

    /// The number of the newest complete checkpoint.
    package var newest: Int64? { self.retained.last }

    /// The number of the oldest checkpoint from which the stream can resume.
    package var oldest: Int64? { self.retained.first }

    /// Returns whether the given checkpoint is the final one before a stop, and therefore a savepoint.
    package func isLast(_ number: Int64) -> Bool {
        if case .afterCheckpoint(number) = self.stopping { return true }
        return false
    }

    /// Marks all numbers up to and including `number` as used.
    package mutating func skipNumbers(through number: Int64) { self.nextNumber = max(self.nextNumber, number + 1) }

    /// Allocates a number for the checkpoint at the end of the input, which is written without a barrier.
    package mutating func takeNumber() -> Int64 {
        defer { self.nextNumber += 1 }
        return self.nextNumber
    }

    /// Records that the checkpoint at the end of the input is complete and its output delivered, and returns the
    /// checkpoints to remove.
    package mutating func ended(_ number: Int64) -> [Int64] { self.retain(number) }

    package mutating func step(_ input: Input) -> [Effect] {
        switch input {
        case .tick(let now): return self.tick(now)
        case .requested(let now):
            self.isRequested = true
            return self.tick(now)
        case .outputWaiting(let now):
            guard self.pending == nil, case .no = self.stopping, self.hasPaused(now) else { return [] }
            return [.trigger(self.begin(now))]
        case .stopRequested(let now):
            if case .no = self.stopping { self.stopping = .afterCheckpoint(nil) }
            return self.tick(now)
        case .acknowledged(let number, let subtask):
            guard self.pending?.number == number, self.pending?.isStoring == false else { return [] }
            self.pending?.missing.remove(subtask)
            guard self.pending?.missing.isEmpty == true else { return [] }
            self.pending?.isStoring = true
            return [.store(number)]
        case .stored(let number, let now): return self.complete(number, now)
        case .storeFailed(let number, let now): return self.abandon(number, .storeFailed, now)
        }
    }

    private mutating func tick(_ now: Int64) -> [Effect] {
        if let pending = self.pending {
            // Never abandon a checkpoint that is being written, because the coordinator must always know what is on
            // disk.
            guard !pending.isStoring else { return [] }
            if now - pending.startedAt >= self.configuration.timeout {
                return self.abandon(pending.number, .timeout, now)
            }
            return self.unalign(pending, now)
        }
        if self.lastStart == nil { self.lastStart = now }
        switch self.stopping {
        case .no:
            guard self.isRequested || self.isDue(now) else { return [] }
            return [.trigger(self.begin(now))]
        case .afterCheckpoint:
            // A checkpoint that was in progress when the stop was requested cannot be the final one, because records
            // were read after it.
            let number = self.begin(now)
            self.stopping = .afterCheckpoint(number)
            return [.triggerLast(number)]
        case .stopped: return []
        }
    }

    private mutating func begin(_ now: Int64) -> Int64 {
        let number = self.nextNumber
        self.nextNumber += 1
        let isLast = if case .no = self.stopping { false } else { true }
        self.pending = Pending(
            number: number,
            startedAt: now,
            missing: Set(0..<self.subtaskCount),
            staysAligned: self.isRequested || isLast
        )
        self.isRequested = false
        self.lastStart = now
        return number
    }

    private mutating func unalign(_ pending: Pending, _ now: Int64) -> [Effect] {
        guard now - pending.startedAt >= self.configuration.alignmentTimeout, !pending.isUnaligned,
            !pending.staysAligned
        else { return [] }
        self.pending?.isUnaligned = true
        return [.unalign(pending.number)]
    }

    /// Returns whether the interval since the last checkpoint has passed.
    private func isDue(_ now: Int64) -> Bool {
        guard let interval = self.configuration.interval, let lastStart = self.lastStart else { return false }
        return now - lastStart >= interval && self.hasPaused(now)
    }

    private func hasPaused(_ now: Int64) -> Bool {
        self.lastEnd.map { now - $0 >= self.configuration.minimumPause } ?? true
    }

    private mutating func complete(_ number: Int64, _ now: Int64) -> [Effect] {
        // Ignore a report about a checkpoint for which `store` was never emitted.
        guard self.pending?.number == number, self.pending?.isStoring == true else { return [] }
        self.pending = nil
        self.lastEnd = now
        var effects: [Effect] = [.complete(number)]
        effects += self.retain(number).map { .remove($0) }
        if self.isLast(number) {
            self.stopping = .stopped
            effects.append(.stop)
        }
        return effects
    }

    /// Adds a checkpoint to the retained ones, and returns the checkpoints that now exceed the retention limit, oldest
    /// first.
    private mutating func retain(_ number: Int64) -> [Int64] {
        self.retained.append(number)
        let surplus = max(0, self.retained.count - self.configuration.retainedCount)
        defer { self.retained.removeFirst(surplus) }
        return Array(self.retained.prefix(surplus))
    }

    private mutating func abandon(_ number: Int64, _ reason: AbandonReason, _ now: Int64) -> [Effect] {
        guard self.pending?.number == number else { return [] }
        self.pending = nil
        self.lastEnd = now
        guard self.isLast(number), reason == .storeFailed else { return [.abandon(number, reason)] }
        let since = self.stopFailsSince ?? now
        self.stopFailsSince = since
        guard now - since >= Self.stopTimeout else { return [.abandon(number, reason)] }
        self.stopping = .stopped
        return [.abandon(number, reason), .failStop]
    }
}
