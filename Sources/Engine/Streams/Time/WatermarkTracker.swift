/// How far event time has come in the splits that one subtask reads.
///
/// A watermark of `w` says that no record with a time of `w` or less is expected any more. A split's is its largest time so
/// far, less the bound by which its records may be out of order, less one; the subtask's is the smallest of its splits,
/// those left out that are read to their end or idle, and where these are all, the greatest. It never falls.
package struct WatermarkTracker: Sendable {
    /// Nothing is known yet.
    package static let none = Int64.min

    /// Nothing will come any more.
    package static let end = Int64.max

    private enum Phase {
        case active
        case idle
        case finished
    }

    private struct SplitClock {
        var latest = WatermarkTracker.none
        var phase = Phase.active

        /// What takes part in the search for the slowest.
        var activeTime: Int64 { self.phase == .active ? self.latest : TournamentTree.absent }
    }

    private let order: TimeOrder
    private var disorder: ObservedDisorder
    private var splits: [SplitClock] = []

    /// Of the active splits; one may have a later time since: records come in runs of the same split.
    private var times = TournamentTree()
    private var changedSplit: Int?
    private var activeCount = 0
    private var finishedCount = 0

    /// The watermark that was answered last.
    package private(set) var current = Self.none

    package init(_ order: TimeOrder) {
        self.order = order
        self.disorder = ObservedDisorder(order)
    }

    /// `bound`: milliseconds by which a record may come behind a later one, not negative.
    package init(outOfOrdernessBound bound: Int64) { self.init(.bounded(bound)) }

    /// What is odd about the times that were observed.
    package internal(set) var findings = TimeFindings()

    /// A record behind this time doesn't move time: the clock of whoever sent it is wrong.
    var horizon = Int64.max

    /// The first record that was late, where none may be: the stream has to begin again.
    package private(set) var firstLate: TimedPlace?

    /// Takes a record that may be late.
    mutating func noteLate(_ time: Int64, at place: RecordPlace) {
        guard self.order == .assumed, self.firstLate == nil else { return }
        self.firstLate = TimedPlace(place: place, time: time)
    }

    /// Milliseconds by which records may come behind later ones, as far as is known.
    var bound: Int64 { self.disorder.bound }

    package var splitCount: Int { self.splits.count }

    /// Adds a split and returns its number.
    ///
    /// `latest`: the largest time seen in it, as a checkpoint has it, or the one that its first record is known to have;
    /// ``none`` holds the watermark back until a record comes.
    package mutating func addSplit(latest: Int64 = Self.none) -> Int {
        self.findings.noteUnit(of: latest)
        let latest = latest > self.horizon ? Self.none : latest
        self.splits.append(SplitClock(latest: latest))
        self.times.append(latest)
        self.activeCount += 1
        return self.splits.count - 1
    }

    /// The largest time seen in a split.
    package func latest(of split: Int) -> Int64 { self.splits[split].latest }

    /// Takes the largest time of some records of a split, which is active from then on.
    ///
    /// - Returns: Whether ``findings`` are to get the place of the record.
    @discardableResult
    package mutating func observe(_ time: Int64, in split: Int) -> Bool {
        if self.splits[split].phase == .idle { self.set(.active, of: split) }
        let latest = self.splits[split].latest
        guard time > latest else {
            self.disorder.note(latest - time)
            return false
        }
        guard time <= self.horizon else { return self.findings.noteFuture(time) }
        self.splits[split].latest = time
        if self.changedSplit != split {
            self.settleTimes()
            self.changedSplit = split
        }
        // Also the first of a split.
        guard UInt64(bitPattern: time &- latest) > self.findings.greatestLeap else { return false }
        return self.findings.noteLeap(from: latest, to: time)
    }

    /// Begins a run of records of a split; nil where that isn't active.
    ///
    /// Until ``end(_:of:)``, nothing else is asked.
    func run(of split: Int) -> ClockRun? {
        guard self.splits[split].phase == .active else { return nil }
        return ClockRun(
            latest: self.splits[split].latest,
            horizon: self.horizon,
            greatestLeap: self.findings.greatestLeap,
            greatestDelay: self.disorder.covered
        )
    }

    /// Takes what a run has observed.
    mutating func end(_ run: ClockRun, of split: Int) {
        guard run.latest > self.splits[split].latest else { return }
        self.splits[split].latest = run.latest
        guard self.changedSplit != split else { return }
        self.settleTimes()
        self.changedSplit = split
    }

    private mutating func settleTimes() {
        guard let changedSplit else { return }
        self.times[changedSplit] = self.splits[changedSplit].activeTime
        self.changedSplit = nil
    }

    private mutating func set(_ phase: Phase, of split: Int) {
        let old = self.splits[split].phase
        guard phase != old else { return }
        self.splits[split].phase = phase
        self.activeCount += (phase == .active ? 1 : 0) - (old == .active ? 1 : 0)
        self.finishedCount += (phase == .finished ? 1 : 0) - (old == .finished ? 1 : 0)
        self.times[split] = self.splits[split].activeTime
    }

    /// A split was read to its end.
    package mutating func finish(_ split: Int) { self.set(.finished, of: split) }

    /// A split is silent at its end: it doesn't hold time back until a record comes.
    package mutating func setIdle(_ split: Int) {
        if self.splits[split].phase == .active { self.set(.idle, of: split) }
    }

    /// Whether a split holds time back.
    package func isActive(_ split: Int) -> Bool { self.splits[split].phase == .active }

    package var idleCount: Int { self.splits.count { $0.phase == .idle } }

    /// The least time of the active splits that have shown any; nil: there is none.
    package var leastActive: Int64? {
        self.splits.lazy.filter { $0.phase == .active && $0.latest != Self.none }.map(\.latest).min()
    }

    package func isIdle(_ split: Int) -> Bool { self.splits[split].phase == .idle }

    /// Whether no split holds time back: all are idle or read to their end, or there is none.
    package var isWhollyIdle: Bool { self.activeCount == 0 }

    /// The watermark of a split as such.
    package func watermark(of split: Int) -> Int64 {
        let latest = self.splits[split].latest
        return latest == Self.none ? Self.none : latest - self.disorder.bound - 1
    }

    /// The split that holds the watermark back, if one does.
    package var slowest: Int? {
        self.splits.indices
            .filter { self.splits[$0].phase == .active }
            .min { self.splits[$0].latest < self.splits[$1].latest }
    }

    /// The watermark now: ``end`` when every split is finished and `isComplete` says that no other will be added.
    package mutating func advance(isComplete: Bool) -> Int64 {
        self.settleTimes()
        if isComplete, self.finishedCount == self.splits.count {
            self.current = Self.end
        } else if self.order != .unknown {
            // Where all are read to their end, others may come that go on from there.
            let isSilent = self.activeCount == 0 && self.finishedCount < self.splits.count
            let reached = self.activeCount > 0 ? self.times.smallest : isSilent ? self.newest : Self.none
            if reached != Self.none { self.current = max(self.current, reached - self.disorder.bound - 1) }
        }
        return self.current
    }

    /// The largest time of all splits: how far time is where all are silent, since no other record is there to wait for.
    private var newest: Int64 { self.splits.lazy.map(\.latest).max() ?? Self.none }
}

/// The clock of a split while records come that ask for nothing but to be counted.
struct ClockRun {
    private(set) var latest: Int64
    private let horizon: Int64
    private let greatestLeap: UInt64
    private let greatestDelay: Int64

    init(latest: Int64, horizon: Int64, greatestLeap: UInt64, greatestDelay: Int64) {
        self.latest = latest
        self.horizon = horizon
        self.greatestLeap = greatestLeap
        self.greatestDelay = greatestDelay
    }

    /// - Returns: False, and nothing is taken, where ``WatermarkTracker/observe(_:in:)`` has more to do than to remember the
    ///   latest time.
    @inline(__always)
    mutating func observe(_ time: Int64) -> Bool {
        guard time > self.latest else { return self.latest &- time <= self.greatestDelay }
        // Also the first of a split.
        guard time <= self.horizon, UInt64(bitPattern: time &- self.latest) <= self.greatestLeap else { return false }
        self.latest = time
        return true
    }
}
