internal import Engine

/// A window stage whose results go to other stages, to several sinks, or through further steps.
///
/// Each result's event time is the last millisecond of its window. A watermark is forwarded after all results that it
/// has triggered, so that they are never late downstream.
struct WindowOperator: StageOperator, ~Copyable {
    private var stage: WindowStage
    private let emitted: EmittedRecords
    private let output: any KeyedOutput
    private let tap: RecordTap

    /// Whether only the final watermark is forwarded, because the results of a global window can have any event time.
    private let holdsTime: Bool

    /// Whether ``output`` is processing the records in ``emitted``.
    private var hasOpenRecords = false

    /// Whether a watermark is waiting to be forwarded.
    ///
    /// `isIdle` records whether all ports were idle when it arrived.
    private var isTimePending = false
    private var isIdle = false

    init(
        _ stage: consuming WindowStage,
        _ emitted: EmittedRecords,
        _ output: any KeyedOutput,
        holdsTime: Bool,
        tap: RecordTap
    ) {
        self.stage = stage
        self.tap = tap
        self.emitted = emitted
        self.output = output
        self.holdsTime = holdsTime
    }

    var next: (any KeyedOutput)? { self.output }
    var waitingRecords: [UInt8]? { nil }

    func restoreSome() -> Bool { false }

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError) {
        try self.stage.take(arrival, isIdle: isIdle)
        switch arrival {
        case .time: (self.isTimePending, self.isIdle) = (true, isIdle)
        case .clock(let now): self.output.pass(clock: now)
        case .slice, .tables, .timed, .external, .notice, .mark: break
        }
    }

    mutating func step() throws(EngineError) -> Bool {
        if self.emitted.count > 0 {
            if !self.hasOpenRecords {
                self.tap.offer(self.emitted)
                try self.output.begin(self.emitted)
            }
            self.hasOpenRecords = try self.output.step()
            if !self.hasOpenRecords { self.emitted.removeAll() }
            return true
        }
        // A step that finds no further window may still have emitted results.
        if try self.stage.step() || self.emitted.count > 0 { return true }
        guard self.isTimePending else { return false }
        self.isTimePending = false
        let watermark = self.stage.watermark
        if !self.holdsTime || watermark == WatermarkTracker.end { self.output.pass(watermark, isIdle: self.isIdle) }
        return true
    }

    mutating func tidy() throws(EngineError) -> Bool { try self.stage.tidy() }

    mutating func shrink() throws(EngineError) { try self.stage.shrink() }

    mutating func stepToBoundary() throws(EngineError) -> Bool { try !self.step() }

    mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot { try self.stage.freeze(checkpoint) }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) { self.stage.settle(checkpoint, isStored: isStored) }

    var metrics: StageMetrics {
        var metrics = self.stage.metrics
        metrics.rejected += self.output.rejectedCount
        metrics.steps = self.output.counts
        var findings = OperatorFindings()
        findings.steps = self.output.flow
        metrics.findings = findings
        return metrics
    }

    var rejectedExamples: [RejectedRecord] { self.stage.rejectedExamples + self.output.rejectedExamples }
}
