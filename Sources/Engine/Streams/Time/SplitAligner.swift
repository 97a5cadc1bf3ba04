/// Watermark alignment, which pauses splits whose event time is too far ahead of the others.
///
/// Records from such a split would have to be buffered until the other splits catch up. A split is paused when its
/// newest record is more than the limit ahead of the slowest active split. It resumes when its lead falls to half the
/// limit, so that it does not toggle on every record. The slowest split is never paused. Splits that are idle, finished
/// or have no event time yet are never paused and never cause other splits to pause.
package struct SplitAligner: Sendable {
    /// An instruction to pause or resume a split.
    package struct Change: Hashable, Sendable {
        package let split: Int
        package let waits: Bool
    }

    private let limit: Int64
    private var waits: [Bool] = []

    /// Creates an aligner with a non-negative limit in milliseconds.
    package init(limit: Int64) {
        precondition(limit >= 0, "the limit must not be negative")
        // Clamp the limit, because a value beyond the range of valid times has no further effect.
        self.limit = min(limit, SliceGrid.timeLimit)
    }

    /// The paused splits.
    package var waitingSplits: [Int] { self.waits.indices.filter { self.waits[$0] } }

    /// Determines which splits to pause or resume.
    ///
    /// `least` is the minimum time across the splits of all subtasks, or ``WatermarkTracker/end`` if none is active.
    package mutating func update(_ clock: WatermarkTracker, least: Int64) -> [Change] {
        while self.waits.count < clock.splitCount { self.waits.append(false) }
        let least = min(least, clock.leastActive ?? WatermarkTracker.end)
        var changes: [Change] = []
        for split in self.waits.indices {
            let waits = clock.isActive(split) && self.isAhead(clock.latest(of: split), of: least, self.waits[split])
            guard waits != self.waits[split] else { continue }
            self.waits[split] = waits
            changes.append(Change(split: split, waits: waits))
        }
        return changes
    }

    private func isAhead(_ latest: Int64, of least: Int64, _ waits: Bool) -> Bool {
        guard latest != WatermarkTracker.none, least != WatermarkTracker.end else { return false }
        return latest - least > (waits ? self.limit / 2 : self.limit)
    }
}
