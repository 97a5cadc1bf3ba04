/// The assumed ordering of event times in a stream's input, which determines when a window closes.
package enum TimeOrder: Hashable, Sendable {
    /// Records are out of order by at most the given number of milliseconds.
    ///
    /// Records that exceed this bound are late.
    case bounded(Int64)

    /// Times are assumed to be roughly ascending.
    ///
    /// If a record is late, the stream restarts with ``unknown`` order.
    case assumed

    /// Records may arrive in any order, so no window closes until all input has been read.
    case unknown
}

/// The observed out-of-orderness of records within their splits, used if no bound is configured.
///
/// The watermark lags by a multiple of the observed delay, so that slightly out-of-order records do not force a
/// restart.
struct ObservedDisorder: Sendable {
    private static let margin: Int64 = 4

    /// The largest observed delay that the current out-of-orderness bound already covers.
    ///
    /// It is unlimited if the bound is configured explicitly.
    private(set) var covered: Int64

    /// The number of milliseconds by which the watermark lags.
    private(set) var bound: Int64

    init(_ order: TimeOrder) {
        switch order {
        case .bounded(let bound):
            precondition(bound >= 0, "the bound must not be negative")
            // Clamp the bound, because a value beyond the range of valid times has no further effect.
            self.bound = min(bound, SliceGrid.timeLimit)
            self.covered = .max
        case .assumed: (self.bound, self.covered) = (0, 0)
        case .unknown: (self.bound, self.covered) = (0, .max)
        }
    }

    /// Updates the bound for a record that arrived out of order by the given number of milliseconds.
    @inline(__always)
    mutating func note(_ behind: Int64) {
        guard behind > self.covered else { return }
        self.covered = behind
        self.bound = min(behind * Self.margin, SliceGrid.timeLimit)
    }
}
