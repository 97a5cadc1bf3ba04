internal import CoreTypes

/// Counts of the splits for which the external system has responded, and of those that have been read to the end at
/// least once.
struct SplitAdvances: Hashable, Sendable {
    var replyCount = 0
    var caughtUpCount = 0

    mutating func add(_ advance: SplitAdvance) {
        if advance != .unanswered { self.replyCount += 1 }
        if advance == .caughtUp { self.caughtUpCount += 1 }
    }

    static func + (left: Self, right: Self) -> Self {
        Self(
            replyCount: left.replyCount + right.replyCount,
            caughtUpCount: left.caughtUpCount + right.caughtUpCount
        )
    }
}
