/// A state machine that measures for how long each split is known to have had no records.
///
/// A silence ends at the time of the latest evidence, not at the present. It therefore does not grow while the source
/// is unreachable, or while backpressure keeps the reader from being polled. Times are milliseconds of a monotonic clock.
///
/// Source: docs/decisions/0121-event-time-advances-only-on-evidence.md
struct IdleDetector {
    /// The longest interval between two ticks that does not count as an outage.
    ///
    /// A longer one means that the machine was suspended, possibly together with the producers.
    static let suspensionLimit: Int64 = 5_000

    /// Whether ticks follow real time, and not the clock of a test, which may leap.
    var detectsSuspension = true

    /// The start of each split's silence, or nil if the split has had records since it was last examined.
    private var silentSince: [Int64?] = []
    private var recordAt: Int64?
    private var now: Int64 = 0
    private var polledAt: Int64 = 0
    private var confirmedAt: Int64 = 0

    /// The latest time at which the source was unavailable.
    ///
    /// No silence starts earlier, because producers must also recover from the outage.
    private var outageAt: Int64 = 0

    mutating func addSplit() { self.silentSince.append(nil) }

    mutating func keepSplits(_ indices: [Int]) { self.silentSince = indices.map { self.silentSince[$0] } }

    mutating func notePoll() { self.polledAt = self.now }

    mutating func noteRecord(in split: Int) { (self.silentSince[split], self.recordAt) = (nil, nil) }

    mutating func tick(_ now: Int64) {
        if self.detectsSuspension, now - self.now > Self.suspensionLimit { self.outageAt = now }
        (self.now, self.recordAt) = (now, self.recordAt ?? now)
    }

    /// Records how long ago the source confirmed the ends of its splits, or an outage if `age` is nil.
    mutating func confirm(age: Int64?) {
        guard let age else { return self.outageAt = self.now }
        self.confirmedAt = max(self.confirmedAt, min(self.polledAt, self.now - age))
    }

    /// Returns the length of a split's silence, given whether it has been read to its confirmed end.
    mutating func silence(of split: Int, isAtEnd: Bool) -> Int64 {
        let since = isAtEnd ? self.silentSince[split] ?? self.now : self.now
        self.silentSince[split] = since
        return max(0, self.confirmedAt - max(since, self.outageAt))
    }

    /// The time from the last record of any split to the latest evidence.
    var quietMilliseconds: Int64 { max(0, self.confirmedAt - (self.recordAt ?? self.now)) }
}
