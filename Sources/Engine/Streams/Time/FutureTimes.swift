/// The event times ahead of the clock that have not advanced their splits, because a producer's clock may be fast.
///
/// Such times are discarded if a punctual record follows them. Otherwise, a source that has been seen to follow the
/// clock accepts them when the clock reaches them, and any other source accepts them as a replay.
///
/// Source: docs/decisions/0121-event-time-advances-only-on-evidence.md
package struct FutureTimes: Sendable {
    /// The consecutive future times of a split.
    struct Run {
        /// The split's event time before the run.
        var anchor: Int64
        var earliest = Int64.max
        var latest = Int64.min
        var count = 0
    }

    /// The length at which a run counts as a replay, although the source has not been read to its end.
    private static let replayCount = 1_000

    /// How far a source can be behind the clock in milliseconds, and still follow it.
    private static let delayLimit: Int64 = 900_000

    /// The lead in milliseconds from which a fast clock is reported.
    private static let reportedLead: Int64 = 60_000

    /// The number of ticks for which future times wait if they are in doubt, or have only just arrived.
    ///
    /// The first is shorter than the default idle period, during which a punctual split holds the watermark anyway.
    private static let doubtTicks = 80
    private static let arrivalTicks = 3

    /// The number of ticks with new punctual records that show a live source, even if it also has future times.
    private static let liveTicks = 3

    /// The latest time that is not in the future, or the maximum value if all times are accepted.
    package var present = Int64.max

    /// Whether this or another subtask has seen the source receive punctual records.
    package var isLive = false

    /// Whether the subtask's stored records ended near the present, which reveals nothing about other subtasks.
    private var endedAtPresent = false

    /// The newest punctual time at the moment when the subtask first caught up.
    private var storedEnd: Int64?
    private var runs: [Run] = []
    private var waitedTicks = 0
    private var punctual = (newest: Int64.min, tickCount: 0)

    /// Whether the future times arrived after the stored records had been read.
    private var hasArrivals = false

    private var followsClock: Bool { self.isLive || self.endedAtPresent }

    var needsSettling: Bool { self.present != .max && (!self.isLive || self.runs.contains { $0.count > 0 }) }

    private func isRecent(_ time: Int64) -> Bool { time <= self.present && time >= self.present - Self.delayLimit }

    mutating func addSplit(latest: Int64) {
        self.runs.append(Run(anchor: latest))
        if self.isRecent(latest) { self.endedAtPresent = true }
    }

    mutating func replaceSplit(_ split: Int, latest: Int64) { self.runs[split] = Run(anchor: latest) }

    /// Returns the latest time that immediately advances a split with the given event time.
    func limit(after latest: Int64) -> Int64 { latest > self.present && !self.isLive ? .max : self.present }

    /// Returns whether a split with the given event time has a recent last record.
    func isPunctual(_ split: Int, latest: Int64) -> Bool {
        self.isRecent(latest) && (self.runs[split].count == 0 || self.runs[split].anchor != latest)
    }

    func isReported(_ time: Int64) -> Bool { self.followsClock && time - Self.reportedLead > self.present }

    /// Records a future time, and returns the time to which its split advances, if any.
    mutating func note(_ time: Int64, in split: Int, latest: Int64) -> Int64? {
        var run = self.runs[split].anchor == latest ? self.runs[split] : Run(anchor: latest)
        (run.earliest, run.latest, run.count) = (min(run.earliest, time), max(run.latest, time), run.count + 1)
        self.runs[split] = run
        return !self.followsClock && run.count >= Self.replayCount ? run.latest : nil
    }

    /// Returns the new event times of the splits, all of which have been read to their ends.
    mutating func settle(_ times: [Int64], isInDoubt: Bool) -> [Int64] {
        for (split, time) in times.enumerated() where self.runs[split].anchor != time {
            self.runs[split] = Run(anchor: time)
        }
        let newest = times.max() ?? .min
        // One future time among punctual records that have just arrived is a fast clock and not a replay.
        if self.isRecent(newest), self.runs.reduce(0, { $0 + $1.count }) <= (self.storedEnd == nil ? 0 : 1) {
            self.endedAtPresent = true
            if newest > self.storedEnd ?? .max { self.isLive = true }
        }
        let punctual = times.indices.filter { self.isPunctual($0, latest: times[$0]) }.map { times[$0] }.max() ?? .min
        if punctual > self.punctual.newest { self.punctual = (punctual, self.punctual.tickCount + 1) }
        if self.punctual.tickCount >= Self.liveTicks { self.isLive = true }
        self.waitedTicks = self.runs.contains { $0.count > 0 } ? self.waitedTicks + 1 : 0
        let wait = isInDoubt ? Self.doubtTicks : self.hasArrivals ? Self.arrivalTicks : 0
        if self.waitedTicks == 0 { self.hasArrivals = true }
        self.storedEnd = self.storedEnd ?? newest
        let limit = self.followsClock || self.waitedTicks <= wait ? self.present : .max
        for (split, run) in self.runs.enumerated() where run.count > 0 && run.earliest <= limit {
            self.runs[split].anchor = max(run.anchor, min(run.latest, limit))
            if run.latest <= limit { self.runs[split] = Run(anchor: run.latest) }
        }
        return self.runs.map(\.anchor)
    }
}
