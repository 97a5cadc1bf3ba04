package import CoreTypes

/// Counts of the splits for which the external system has responded, and of those that have been read to the end at
/// least once.
package struct SplitAdvances: Hashable, Sendable {
    package var replyCount = 0
    package var caughtUpCount = 0

    package init(replyCount: Int = 0, caughtUpCount: Int = 0) {
        (self.replyCount, self.caughtUpCount) = (replyCount, caughtUpCount)
    }

    /// Returns the progress of the slowest of `splitCount` assigned splits.
    package func slowest(of splitCount: Int) -> SplitAdvance {
        if self.replyCount < splitCount { return .unanswered }
        return self.caughtUpCount < splitCount ? .reading : .caughtUp
    }

    package mutating func add(_ advance: SplitAdvance) {
        if advance != .unanswered { self.replyCount += 1 }
        if advance == .caughtUp { self.caughtUpCount += 1 }
    }

    package static func + (left: Self, right: Self) -> Self {
        Self(
            replyCount: left.replyCount + right.replyCount,
            caughtUpCount: left.caughtUpCount + right.caughtUpCount
        )
    }
}
