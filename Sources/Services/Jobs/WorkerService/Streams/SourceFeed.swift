internal import CoreTypes
internal import Engine
internal import JobPlan
internal import JobsCore
internal import Platform
internal import SimulationSwitch

/// The part of a source subtask that reads one source of the graph, with its own format, event time and watermark.
///
/// Isolation: one worker thread.
final class SourceFeed {
    let stage: any SourceStage
    let input: any StreamInput
    var channels: OutgoingChannels
    var notes: FunctionNotes?

    /// Whether no more splits will be added.
    var isComplete = false

    /// Whether a processing-time tick has arrived since the watermark was last checked.
    private(set) var isForced = false

    private let parts: Range<Int>
    private let isBounded: Bool
    private let idleAfter: Int64
    private let futureLimit: Int64?
    private let advancesWhenIdle: Bool

    /// Whether the stream has timers, which must see the newest event time before event time ends.
    var hasTimers = false

    /// Whether watermarks depend only on the input, and fences keep the records in step with them (``ChannelGate``).
    var isSequenced = false
    private var fenced = WatermarkTracker.none

    /// The last frontier that was sent, or nil if the next stage does not merge its input.
    private var frontier: MergePosition?

    /// The unfinished inputs that hold back the watermark, because their records may be in any order.
    var backfills: [FileStreamInput] = []

    /// The two sides of a join that reads this feed, and the board on which the subtasks share their event times.
    struct Join {
        let sides: [[MessageStreamInput]]
        let board: SourceBoard
        let subtask: Int
        var lag: JoinLag
    }

    var join: Join?

    /// The lowest event time of the splits that may have unread records, as of the last tick.
    private(set) var unreadTime: Int64? = WatermarkTracker.none

    /// The default limits for future times in a replay and in a source that follows the clock.
    private static let replayLeadMilliseconds: Int64 = 86_400_000
    private static let liveLeadMilliseconds: Int64 = 500

    /// The silence after which records count as a burst.
    private static let burstMilliseconds: Int64 = 1_000

    /// How long the watermark waits for the other splits after the first record that follows a silence of all of them.
    private static let resumptionMilliseconds: Int64 = 2_000
    private var now: Int64 = 0
    private var startedAt: Int64?
    private var heldUntil: Int64 = 0
    private var wasIdle = false

    /// Creates a feed.
    ///
    /// If `isBounded` is true, the first assignment contains all of its splits.
    init(
        _ source: StreamGraph.Source,
        isBounded: Bool,
        stage: any SourceStage,
        input: any StreamInput,
        channels: OutgoingChannels
    ) {
        self.stage = stage
        self.input = input
        self.channels = channels
        self.parts = source.parts
        self.isBounded = isBounded
        self.idleAfter = source.settings.idleAfter
        self.advancesWhenIdle = source.settings.advancesWhenIdle
        self.futureLimit = source.settings.futureLimit.map { min($0, SliceGrid.timeLimit) }
        self.setHorizon()
    }

    /// Updates the maximum accepted event time from the wall clock.
    ///
    /// Records with later timestamps do not advance event time.
    private func setHorizon() {
        // The records of a test need not agree with its clock.
        guard self.futureLimit != nil || !FixedEnvironment.isOn else { return }
        let now = ClusterClock.latestMilliseconds
        self.stage.clock.horizon = now + (self.futureLimit ?? Self.replayLeadMilliseconds)
        guard self.futureLimit == nil, !self.isBounded else { return }
        let lead = max(self.stage.clock.bound / 2, Self.liveLeadMilliseconds)
        self.stage.clock.future.present = now + lead
    }

    private var age: Int64 { self.now - (self.startedAt ?? self.now) }

    /// Prepares for the block that was just polled, and returns whether it starts a burst.
    func beginBlock() -> Bool {
        self.setHorizon()
        let quiet = self.input.quietMilliseconds
        guard !self.isBounded, quiet != .max, quiet >= Self.burstMilliseconds else { return false }
        // The older records of the burst may be in an idle split, possibly of a subtask that became idle a little earlier.
        let mayBeIdle = (self.input.hasTransactions ? self.age : quiet) >= self.idleAfter / 4 * 3
        if mayBeIdle, self.backfills.isEmpty, self.now > self.heldUntil + Self.burstMilliseconds / 2 { self.hold() }
        self.unreadTime = WatermarkTracker.none
        return true
    }

    /// Exchanges the evidence of punctual records with the other subtasks, and decides about future times.
    func settleFutureTimes(on board: SourceBoard, source: Int, subtask: Int) {
        guard self.stage.clock.future.present != .max else { return }
        // A subtask reports its punctual splits before it reports that it has caught up.
        let isReading = board.isReading(besides: subtask)
        let isPunctual = board.exchange(.notPunctual, self.stage.clock.hasPunctualSplit, source: source, of: subtask)
        let isLive = board.exchange(.notLive, self.stage.clock.future.isLive, source: source, of: subtask)
        self.stage.clock.future.isLive = isLive
        guard self.unreadTime == nil else { return }
        self.stage.clock.noteCaughtUp(isInDoubt: isPunctual || isReading)
    }

    private func hold() { self.heldUntil = self.now + min(self.idleAfter, Self.resumptionMilliseconds) }

    private func limitToSlowerSide() {
        guard let join = self.join else { return }
        let newest = zip([SourceBoard.Row.firstSide, .secondSide], join.sides).map { row, inputs -> Int64? in
            let own = inputs.map { $0.newest(self.stage.clock) }.max()
            join.board.set(row, to: own == WatermarkTracker.none ? nil : own, of: join.subtask)
            return join.board.values(row).max()
        }
        let age = self.age
        self.stage.clock.ceiling = self.join?.lag.ceiling(newest: newest, now: age) ?? .max
    }

    func startMerging() {
        self.frontier = .first
        self.channels.add([.firstFrontier])
    }

    /// Reports how far the stored input has been read, after the records that precede it.
    private func passFrontier() {
        guard let sent = self.frontier, sent != .last, case let next = self.input.storedFrontier(self.stage.clock),
            next > sent
        else { return }
        self.frontier = next
        self.stage.pass(.frontier(next))
    }

    /// Adds the splits that belong to this source.
    func add(_ splits: [AssignedSplit]) throws(EngineError) {
        try self.input.add(splits.filter { self.parts.contains($0.part) }, to: self.stage)
        // A bounded source's windows must close even if another source never ends.
        if self.isBounded { self.isComplete = true }
        if self.isSequenced { try self.advance() }
    }

    /// Continues to add remote splits, and returns whether all have been added.
    func finishAdding() throws(EngineError) -> Bool {
        guard self.input.isAdding else { return true }
        try self.input.resumeAdding(to: self.stage)
        if self.isSequenced { try self.advance() }
        return !self.input.isAdding
    }

    func tick(_ now: Int64) {
        self.input.findIdle(self.stage, now: now, idleAfter: self.idleAfter)
        (self.now, self.startedAt) = (now, self.startedAt ?? now)
        if self.advancesWhenIdle, !self.input.isAdding, self.isIdle {
            self.stage.clock.passNewest(by: self.input.quietMilliseconds)
        }
        self.setHorizon()
        self.unreadTime = self.input.unreadTime(self.stage.clock)
        self.stage.refillProbe()
        self.isForced = true
    }

    /// Throws if a record has arrived out of order.
    ///
    /// This prevents pending results that the record invalidates from being sent.
    func checkOrder() throws(EngineError) {
        if let late = self.stage.clock.firstLate { throw .disordered(late) }
    }

    /// Sends the watermark downstream if the next stage needs it or a processing-time tick has arrived.
    func advance() throws(EngineError) {
        guard !self.input.isAdding else { return }
        self.collect()
        self.passFrontier()
        self.limitToSlowerSide()
        self.stage.clock.expectsSplit =
            self.age < self.idleAfter && self.input.expectsSplit || self.input.awaitsPartition
        if self.wasIdle, !self.isIdle { self.hold() }
        self.wasIdle = self.isIdle
        if !self.backfills.isEmpty, !self.stage.clock.expectsSplit, self.backfills.allSatisfy(\.isFinished) {
            self.backfills = []
            if self.stage.clock.isFinished { self.stage.clock.passNewest() }
        }
        self.stage.clock.isHeld =
            !self.backfills.isEmpty || self.input.isInSnapshot || (self.now < self.heldUntil && !self.isIdle)
        if self.isComplete, self.stage.clock.isFinished { try self.passNewest() }
        try self.stage.advance(isComplete: self.isComplete, isForced: self.isForced || self.isSequenced)
        self.isForced = false
        self.channels.add(self.stage.takeReady())
    }

    private var isIdle: Bool { self.stage.clock.isFullyIdle && !self.stage.clock.isFinished }

    /// Sends the last watermark before the final one, up to which timers can still set other timers.
    func passNewest() throws(EngineError) {
        guard self.hasTimers, self.stage.clock.current != WatermarkTracker.end else { return }
        self.stage.clock.passNewest()
        try self.stage.advance(isComplete: false, isForced: true)
    }

    /// Queues the stage's output, after a fence if the effect of that output depends on the watermark.
    func collect() {
        if self.isSequenced {
            // A record that waits to be merged is processed at a later watermark than that at which it arrives.
            let isObserved: Bool = self.hasTimers || self.frontier != nil
            let watermark = isObserved ? self.stage.clock.current : self.stage.clock.violated
            if watermark > self.fenced, watermark != WatermarkTracker.end {
                self.fenced = watermark
                self.channels.add([.fence])
            }
        }
        self.channels.add(self.stage.takeReady())
    }

    func addMetrics(to metrics: inout SourceMetrics) {
        if !self.stage.clock.isFullyIdle, self.stage.clock.current <= metrics.watermark {
            metrics.watermark = self.stage.clock.current
            metrics.slowest = self.stage.clock.slowest.map { self.stage.splitName($0) }
            if self.input.awaitsPartition {
                metrics.slowest = metrics.slowest ?? "a new or unreachable partition"
            } else if self.stage.clock.expectsSplit {
                metrics.slowest = "an empty or missing file"
            }
        }
        metrics.splitCount += self.stage.clock.splitCount - self.input.vacantCount
        metrics.idleCount += self.stage.clock.idleCount - self.input.vacantCount
        metrics.heldCount += self.input.heldCount
        if let lag = self.input.lagRecords { metrics.lagRecords = (metrics.lagRecords ?? 0) + lag }
        metrics.advances = metrics.advances + self.input.advances
    }
}
