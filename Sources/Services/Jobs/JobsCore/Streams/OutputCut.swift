/// What the sources and operators knew at a barrier about the records that follow it.
package struct InputFrontier: Hashable, Sendable {
    /// The lowest event time that a split with unread records has reached, or the maximum value if there is none.
    package var unreadTime: Int64

    /// The milliseconds since the other splits were last known to have no unread records.
    package var age: Int64

    package init(unreadTime: Int64 = .max, age: Int64 = 0) {
        self.unreadTime = unreadTime
        self.age = age
    }

    /// Creates the frontier of an operator that may still emit a record with the given time.
    ///
    /// That time is exact, so later output may precede the record by the whole of the promised disorder.
    package init(earliestOutput: Int64) {
        let slack: Int64 = OutputCut.promisedDisorder - OutputCut.disorderLimit
        self.init(unreadTime: min(earliestOutput, .max - slack) + slack)
    }

    package static func + (left: Self, right: Self) -> Self {
        Self(unreadTime: min(left.unreadTime, right.unreadTime), age: max(left.age, right.age))
    }
}

/// A state machine that chooses the event time up to which a checkpoint delivers a sink's output.
///
/// The checkpoint keeps the newer records, because unread input may precede them. All times are in milliseconds.
///
/// Source: docs/decisions/0160-exactly-once-output-is-ordered-by-event-time.md
package struct OutputCut: Sendable {
    package enum Decision: Hashable, Sendable {
        case deliverAll
        case deliver(through: Int64)
        /// Deliver all output and warn, because a limit has been reached.
        case deliverOutOfOrder
    }

    /// The disorder that is not corrected, which is a quarter of the default watermark delay.
    package static let disorderLimit: Int64 = 500

    /// The watermark delay with which another job can read the output.
    static let promisedDisorder: Int64 = 2_000

    /// How long the confirmed end of a split stays valid, which is less than the default watermark delay.
    private static let evidenceLifetime: Int64 = 1_200

    /// How long output waits while nothing is delivered, and how much of it may wait.
    private static let stallLimit: Int64 = 120_000
    private static let bytesLimit: Int64 = 2 << 30
    private static let historyLimit: Int = 1_024

    /// The newest event time of the output at earlier moments, oldest first.
    private var history: [(moment: Int64, newest: Int64)] = []

    /// The moment since which output has been kept and none has been delivered.
    private var stalledAt: Int64?

    /// Whether the current backlog has exceeded a limit, so that keeping more output cannot restore the order.
    private var isExhausted: Bool = false

    private let stallLimit: Int64

    /// Creates the state for a stream whose joins output unmatched rows up to `unmatchedDelay` after their time.
    package init(unmatchedDelay: Int64 = 0) { self.stallLimit = Self.stallLimit + unmatchedDelay }

    package var newest: Int64 { self.history.last?.newest ?? .min }

    /// Records that output with the given event time has been written.
    package mutating func noteOutput(newest: Int64, now: Int64) {
        guard newest > self.newest else { return }
        if self.history.count == Self.historyLimit { self.history.removeFirst(Self.historyLimit / 4) }
        self.history.append((now, newest))
    }

    package mutating func noteDelivery() { self.stalledAt = nil }

    /// Decides about a checkpoint whose output has been noted.
    ///
    /// Every source sent its barrier at some moment in `barriers`. `keptBytes` is what the previous checkpoint keeps.
    package mutating func decide(_ input: InputFrontier, barriers: ClosedRange<Int64>, keptBytes: Int64) -> Decision {
        var cut = min(input.unreadTime, .max - Self.disorderLimit) + Self.disorderLimit
        let validUntil = barriers.lowerBound - input.age + Self.evidenceLifetime
        // A source has stalled, so only the output that existed before its last evidence cannot overtake its input.
        if validUntil < barriers.upperBound {
            cut = min(cut, self.history.last { $0.moment <= validUntil }?.newest ?? .min)
        }
        guard self.newest > cut else {
            (self.stalledAt, self.isExhausted) = (nil, false)
            return .deliverAll
        }
        guard !self.isExhausted else { return .deliverAll }
        let since = keptBytes > 0 ? self.stalledAt ?? barriers.upperBound : barriers.upperBound
        self.stalledAt = since
        self.isExhausted = keptBytes >= Self.bytesLimit || barriers.upperBound - since >= self.stallLimit
        return self.isExhausted ? .deliverOutOfOrder : .deliver(through: cut)
    }
}
