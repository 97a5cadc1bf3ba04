/// A state machine that keeps the lag of an idle side of a join whose sides share one watermark.
///
/// As in `PortClock`, an idle side advances by the same amount as the side that is ahead, instead of jumping to it.
package struct JoinLag {
    private struct Side {
        var newest: Int64?
        var changedAt: Int64?
        var drift: Int64 = 0
    }

    private let idleAfter: Int64

    /// The event time that the join had reached in the restored checkpoint.
    private let restored: Int64
    private var sides = [Side(), Side()]

    package init(idleAfter: Int64, restored: Int64) {
        self.idleAfter = idleAfter
        self.restored = restored
    }

    /// Returns the event time that the join must not pass, given the newest time of each side in all subtasks.
    package mutating func ceiling(newest: [Int64?], now: Int64) -> Int64 {
        let before = self.sides.compactMap(\.newest).max()
        let hadTimes = self.sides.allSatisfy { $0.newest != nil }
        var ceiling = Int64.max
        for (index, time) in newest.enumerated() {
            var side = self.sides[index]
            if time != side.newest || side.changedAt == nil { side = Side(newest: time, changedAt: now) }
            let isIdle = now - (side.changedAt ?? now) >= self.idleAfter
            if isIdle, let before, hadTimes, let other = newest[1 - index] {
                side.drift += max(0, other - before)
            }
            ceiling = min(ceiling, time.map { max($0, self.restored) + side.drift } ?? (isIdle ? .max : .min))
            self.sides[index] = side
        }
        return ceiling
    }
}
