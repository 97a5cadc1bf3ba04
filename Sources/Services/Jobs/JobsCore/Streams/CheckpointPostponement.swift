/// A state machine that postpones a checkpoint whose output would overtake older input that has not been read yet.
///
/// Only the output within one checkpoint can be sorted. All times are in milliseconds.
///
/// Source: docs/decisions/0160-exactly-once-output-is-ordered-by-event-time.md
package struct CheckpointPostponement: Sendable {
    /// The output that the next checkpoint would deliver.
    package struct Output: Sendable {
        package var newest: Int64
        package var byteCount: Int

        package init(newest: Int64 = .min, byteCount: Int = 0) {
            self.newest = newest
            self.byteCount = byteCount
        }

        package mutating func add(_ other: Self) {
            self = Self(newest: max(self.newest, other.newest), byteCount: self.byteCount + other.byteCount)
        }
    }

    package enum Decision: Hashable, Sendable {
        case start
        case postpone
        /// Start the checkpoint and warn, because a limit has been reached.
        case startOutOfOrder
    }

    /// The disorder that is not corrected, which is a quarter of the default watermark delay.
    package static let disorderLimit: Int64 = 500

    /// The limits of a postponement, which keep the checkpoint's transaction within its timeout.
    private static let intervalLimit: Int64 = 30
    private static let timeLimit: Int64 = 120_000
    private static let stopLimit: Int64 = 5_000
    private static let bytesLimit = 2 << 30

    /// How long the output must not be ahead before a backlog that exceeded a limit counts as read.
    private static let recoveryTime: Int64 = 5_000

    private let limit: Int64
    private var isAhead = false
    private var isFull = false
    private var aheadAt: Int64 = 0
    private var postponedAt: Int64?
    private var stoppingAt: Int64?

    /// Whether the current backlog has exceeded a limit, so that further waiting cannot restore the order.
    private var isExhausted = false

    package init(interval: Int64?) {
        self.limit = min(min(interval ?? .max, Self.timeLimit) * Self.intervalLimit, Self.timeLimit)
    }

    /// Records the pending output and the lowest event time of the splits that have unread records.
    package mutating func observe(_ output: Output, unreadTime: Int64, now: Int64) {
        self.isAhead = output.newest != .min && output.newest - Self.disorderLimit > unreadTime
        self.isFull = output.byteCount >= Self.bytesLimit
        if self.isAhead { self.aheadAt = now }
        if now - self.aheadAt >= Self.recoveryTime { self.isExhausted = false }
    }

    /// Decides whether a checkpoint that is due starts now.
    package mutating func decide(isStopping: Bool, now: Int64) -> Decision {
        let since = self.postponedAt.take() ?? now
        guard self.isAhead, !self.isExhausted else { return .start }
        if isStopping, self.stoppingAt == nil { self.stoppingAt = now }
        self.isExhausted = self.isFull || now - since >= self.limit || now - (self.stoppingAt ?? now) >= Self.stopLimit
        guard !self.isExhausted else { return .startOutOfOrder }
        self.postponedAt = since
        return .postpone
    }
}
