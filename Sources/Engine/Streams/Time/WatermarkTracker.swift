/// The event time progress of the splits that one subtask reads.
///
/// A watermark of `w` means that no more records with a time of `w` or less are expected. A split's watermark is its
/// highest time so far, minus the out-of-orderness bound, minus one. The subtask's watermark is the minimum over its
/// active splits, or the maximum over all splits if none is active and at least one is idle. It never decreases.
package struct WatermarkTracker: Sendable {
    /// The initial watermark, before any time is known.
    package static let none = Int64.min

    /// The final watermark, after which no more records arrive.
    package static let end = Int64.max

    private enum Phase {
        case active
        case idle
        case finished
    }

    private struct SplitClock {
        var latest = WatermarkTracker.none
        var phase = Phase.active
        /// Whether the split has been idle, and ``WatermarkTracker/resume(_:)`` has not been called since.
        var isPaused = false

        /// The split's latest event time if it is active, and otherwise a placeholder that is excluded from the
        /// minimum.
        var activeTime: Int64 { self.phase == .active ? self.latest : TournamentTree.absent }
    }

    private let order: TimeOrder
    private var disorder: ObservedDisorder
    private var splits: [SplitClock] = []

    /// The latest event time of each active split.
    ///
    /// The entry for `changedSplit` is updated lazily, because consecutive records usually come from the same split.
    private var times = TournamentTree()
    private var changedSplit: Int?
    private var activeCount = 0
    private var finishedCount = 0

    /// The most recently computed watermark.
    package private(set) var current = Self.none

    package init(_ order: TimeOrder) {
        self.order = order
        self.disorder = ObservedDisorder(order)
    }

    /// Creates a tracker for records that are out of order by at most `bound` milliseconds, which must not be negative.
    package init(outOfOrdernessBound bound: Int64) { self.init(.bounded(bound)) }

    /// The anomalies in the observed times.
    package internal(set) var findings = TimeFindings()

    /// The latest acceptable timestamp.
    ///
    /// Records with later timestamps do not advance event time, because their producer's clock must be wrong.
    package var horizon = Int64.max

    package var future = FutureTimes()

    /// The event time beyond which the splits do not advance the watermark, because a side of a join is behind.
    package var ceiling = Int64.max

    /// Whether the watermark stays unchanged, however far the splits advance.
    package var isHeld = false

    /// Whether a split that does not exist yet holds back the watermark.
    package var expectsSplit = false

    /// The latest watermark behind which a record has arrived.
    package private(set) var violated = Self.none

    /// The first record that arrived late while ascending order was assumed.
    ///
    /// Such a record forces the stream to restart.
    package private(set) var firstLate: TimedPlace?

    /// Notes that a record may be late.
    ///
    /// Only the first such record is retained, and only if ascending order is assumed.
    mutating func noteLate(_ time: Int64, at place: @autoclosure () -> RecordPlace) {
        self.violated = self.current
        guard self.order == .assumed, self.firstLate == nil else { return }
        self.firstLate = TimedPlace(place: place(), time: time)
    }

    /// The current out-of-orderness bound in milliseconds.
    package var bound: Int64 { self.disorder.bound }

    package var splitCount: Int { self.splits.count }

    /// Adds a split and returns its index.
    ///
    /// `latest` is the split's highest time according to a checkpoint, or the known time of its first record. ``none``
    /// holds back the watermark until a record arrives.
    package mutating func addSplit(latest: Int64 = Self.none) -> Int {
        self.findings.noteUnit(of: latest)
        let latest = latest > self.horizon ? Self.none : latest
        self.splits.append(SplitClock(latest: latest))
        self.times.append(latest)
        self.future.addSplit(latest: latest)
        self.activeCount += 1
        return self.splits.count - 1
    }

    /// Gives the index of an idle split to a new one.
    package mutating func replaceSplit(_ split: Int, latest: Int64) {
        self.settleTimes()
        self.splits[split].latest = latest > self.horizon ? Self.none : latest
        self.future.replaceSplit(split, latest: self.splits[split].latest)
        self.setActive(split)
    }

    /// Returns the highest event time observed in the given split.
    package func latest(of split: Int) -> Int64 { self.splits[split].latest }

    /// Records an event time observed in the given split, and marks the split as active.
    ///
    /// - Returns: Whether the caller must report the record's location to ``findings``.
    @discardableResult
    package mutating func observe(_ time: Int64, in split: Int) -> Bool {
        if self.splits[split].phase == .idle { self.set(.active, of: split) }
        let latest = self.splits[split].latest
        guard time > latest else {
            if time <= self.current { self.violated = self.current }
            self.disorder.note(latest - time)
            return false
        }
        guard time <= self.horizon else { return self.findings.noteFuture(time) }
        if time <= self.future.limit(after: latest) {
            self.raise(split, to: time)
        } else if let replayed = self.future.note(time, in: split, latest: latest) {
            self.raise(split, to: replayed)
        } else if self.future.isReported(time) {
            return self.findings.noteFuture(time)
        }
        // This condition also holds for the first record of a split.
        guard UInt64(bitPattern: time &- latest) > self.findings.greatestLeap else { return false }
        return self.findings.noteLeap(from: latest, to: time)
    }

    /// Returns a lightweight event-time tracker for consecutive records from the given split, or nil if the split is
    /// not active.
    ///
    /// No other method may be called until ``end(_:of:)``.
    func run(of split: Int) -> ClockRun? {
        guard self.splits[split].phase == .active else { return nil }
        return ClockRun(
            latest: self.splits[split].latest,
            horizon: min(self.horizon, self.future.limit(after: self.splits[split].latest)),
            greatestLeap: self.findings.greatestLeap,
            greatestDelay: self.disorder.covered
        )
    }

    /// Updates the split with the event times observed by the given fast-path tracker.
    mutating func end(_ run: ClockRun, of split: Int) { self.raise(split, to: run.latest) }

    /// Whether the last record of any split is recent and not in the future.
    package var hasPunctualSplit: Bool {
        self.splits.indices.contains { self.future.isPunctual($0, latest: self.splits[$0].latest) }
    }

    /// Decides which future times advance their splits, when every split has been read to its end.
    ///
    /// It is called once per tick. `isInDoubt` is whether a split of any subtask may be punctual.
    package mutating func noteCaughtUp(isInDoubt: Bool = false) {
        guard self.future.needsSettling, !self.splits.isEmpty else { return }
        let times = self.splits.map(\.latest)
        for (split, time) in self.future.settle(times, isInDoubt: isInDoubt).enumerated() {
            self.raise(split, to: time)
        }
    }

    @inline(__always)
    private mutating func raise(_ split: Int, to time: Int64) {
        guard time > self.splits[split].latest else { return }
        self.splits[split].latest = time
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

    /// Marks a split as fully read.
    package mutating func finish(_ split: Int) { self.set(.finished, of: split) }

    /// Marks a split as idle, so that it does not hold back the watermark until its next record.
    package mutating func setIdle(_ split: Int) {
        guard self.splits[split].phase == .active else { return }
        self.set(.idle, of: split)
        self.pause(split)
    }

    /// Records that the watermark has advanced without a split.
    mutating func pause(_ split: Int) {
        if !exchange(&self.splits[split].isPaused, with: true) { self.pausedCount += 1 }
    }

    private(set) var pausedCount: Int = 0

    /// Returns whether a split has been idle since the last call.
    mutating func resume(_ split: Int) -> Bool {
        guard exchange(&self.splits[split].isPaused, with: false) else { return false }
        self.pausedCount -= 1
        return true
    }

    /// Makes an idle split hold back the watermark again, because it may have unread records.
    package mutating func setActive(_ split: Int) {
        if self.splits[split].phase == .idle { self.set(.active, of: split) }
    }

    /// Advances the watermark as if every split had reached the newest event time plus the given milliseconds.
    package mutating func passNewest(by milliseconds: Int64 = 0) {
        guard case let newest = self.newest, newest != Self.none else { return }
        // An observed bound depends on which splits the subtask has read.
        let bound = self.order == .assumed ? 0 : self.disorder.bound
        self.current = max(self.current, newest + milliseconds - bound - 1)
    }

    /// Advances the watermark regardless of the splits, unless the source has none.
    package mutating func raiseWatermark(to time: Int64) {
        if self.order != .unknown { self.current = max(self.current, time) }
    }

    /// Whether every split has been read to its end.
    package var isFinished: Bool { self.finishedCount == self.splits.count }

    /// Returns whether a split holds back the watermark.
    package func isActive(_ split: Int) -> Bool { self.splits[split].phase == .active }

    package var idleCount: Int { self.splits.count - self.activeCount - self.finishedCount }

    /// The lowest event time reached by any active split, or nil if no active split has an event time yet.
    package var leastActive: Int64? {
        self.splits.lazy.filter { $0.phase == .active && $0.latest != Self.none }.map(\.latest).min()
    }

    package func isIdle(_ split: Int) -> Bool { self.splits[split].phase == .idle }

    /// Whether no split holds back the watermark, because all are idle or finished or there are none.
    package var isFullyIdle: Bool { self.activeCount == 0 && !self.expectsSplit }

    /// Returns the watermark of a single split.
    package func watermark(of split: Int) -> Int64 {
        let latest = self.splits[split].latest
        return latest == Self.none ? Self.none : latest - self.disorder.bound - 1
    }

    /// The split that holds back the watermark, if any.
    package var slowest: Int? {
        self.splits.indices
            .filter { self.splits[$0].phase == .active }
            .min { self.splits[$0].latest < self.splits[$1].latest }
    }

    /// Updates and returns the watermark.
    ///
    /// It is ``end`` if every split is finished and `isComplete` indicates that no more will be added.
    package mutating func advance(isComplete: Bool) -> Int64 {
        self.settleTimes()
        if isComplete, self.isFinished {
            self.current = Self.end
        } else if self.order != .unknown, !self.isHeld, !self.expectsSplit {
            // Do not advance if all splits are finished, because new splits may continue from the same event time.
            let isSilent = self.activeCount == 0 && self.finishedCount < self.splits.count
            let slowest = self.activeCount > 0 ? self.times.smallest : isSilent ? self.newest : Self.none
            let reached = min(slowest, self.ceiling)
            if reached != Self.none { self.current = max(self.current, reached - self.disorder.bound - 1) }
        }
        return self.current
    }

    /// The highest time of any split, which determines event time when all splits are idle.
    private var newest: Int64 { self.splits.lazy.map(\.latest).max() ?? Self.none }
}

/// A lightweight copy of a split's event-time state, used on the fast path for consecutive ordinary records.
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

    /// Records an event time.
    ///
    /// Returns false, without recording it, if it must be passed to ``WatermarkTracker/observe(_:in:)`` instead.
    @inline(__always)
    mutating func observe(_ time: Int64) -> Bool {
        guard time > self.latest else { return self.latest &- time <= self.greatestDelay }
        // The first record of a split also fails this check.
        guard time <= self.horizon, UInt64(bitPattern: time &- self.latest) <= self.greatestLeap else { return false }
        self.latest = time
        return true
    }
}
