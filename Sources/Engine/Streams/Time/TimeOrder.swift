/// What is known of the order of times in what a stream reads, and with it when a window is over.
package enum TimeOrder: Hashable, Sendable {
    /// A record comes at most so many milliseconds behind a later one; what comes later than that is late.
    case bounded(Int64)

    /// Times are taken to rise, about, until a record is late: then the stream begins again, in ``unknown`` order.
    case assumed

    /// Any record may come until everything is read, and no window is over before.
    case unknown
}

/// How far records came behind later ones of their split, where nobody has said how far they may.
///
/// The watermark stays behind by a multiple of what was seen: records that are out of order by a little are no reason to
/// begin again.
struct ObservedDisorder: Sendable {
    private static let margin: Int64 = 4

    /// What the bound covers; everything where the bound is given.
    private(set) var covered: Int64

    /// Milliseconds that the watermark stays behind.
    private(set) var bound: Int64

    init(_ order: TimeOrder) {
        switch order {
        case .bounded(let bound):
            precondition(bound >= 0, "a bound isn't negative")
            // More than all of time is no more.
            self.bound = min(bound, SliceGrid.timeLimit)
            self.covered = .max
        case .assumed: (self.bound, self.covered) = (0, 0)
        case .unknown: (self.bound, self.covered) = (0, .max)
        }
    }

    /// A record came so far behind a later one.
    @inline(__always)
    mutating func note(_ behind: Int64) {
        guard behind > self.covered else { return }
        self.covered = behind
        self.bound = min(behind * Self.margin, SliceGrid.timeLimit)
    }
}
