internal import CoreTypes
internal import Engine
internal import JobPlan
internal import Platform

/// The part of a source subtask that reads one source of the graph, with its own format, event time and watermark.
///
/// Isolation: one worker thread.
final class SourceFeed {
    let stage: any SourceStage
    let input: any StreamInput
    var channels: OutgoingChannels

    /// Whether no more splits will be added.
    var isComplete = false

    /// Whether a processing-time tick has arrived since the watermark was last checked.
    private(set) var isForced = false

    private let parts: Range<Int>
    private let isBounded: Bool
    private let idleAfter: Int64
    private let futureLimit: Int64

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
        self.futureLimit = min(source.settings.futureLimit, SliceGrid.timeLimit)
        self.setHorizon()
    }

    /// Updates the maximum accepted event time from the wall clock.
    ///
    /// Records with later timestamps do not advance event time.
    private func setHorizon() {
        self.stage.setHorizon(SystemWallClock().millisecondsSince1970 + self.futureLimit)
    }

    /// Adds the splits that belong to this source.
    func add(_ splits: [AssignedSplit]) throws(EngineError) {
        try self.input.add(splits.filter { self.parts.contains($0.part) }, to: self.stage)
        // A bounded source's windows must close even if another source never ends.
        if self.isBounded { self.isComplete = true }
    }

    func tick(_ now: Int64) {
        self.input.findIdle(self.stage, now: now, idleAfter: self.idleAfter)
        self.setHorizon()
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
        try self.stage.advance(isComplete: self.isComplete, isForced: self.isForced)
        self.isForced = false
        self.collect()
    }

    func collect() { self.channels.add(self.stage.takeReady()) }

    func addMetrics(to metrics: inout SourceMetrics) {
        if !self.stage.clock.isFullyIdle, self.stage.clock.current <= metrics.watermark {
            metrics.watermark = self.stage.clock.current
            metrics.slowest = self.stage.clock.slowest.map { self.stage.splitName($0) }
        }
        metrics.splitCount += self.stage.clock.splitCount
        metrics.idleCount += self.stage.clock.idleCount
        metrics.heldCount += self.input.heldCount
        if let lag = self.input.lagRecords { metrics.lagRecords = (metrics.lagRecords ?? 0) + lag }
        metrics.advances = metrics.advances + self.input.advances
    }
}
