internal import Engine

/// The work of a stage behind the one that reads, which differs between stages; their life is ``StageSubtask``.
///
/// ## Order of calls
/// After each `take`, `step` until it answers false, before the next `take`. `settle` at any time between steps.
protocol StageOperator: ~Copyable {
    /// The way of its records to the next stage, or to the sink of the stream; nil: it writes results itself.
    var next: (any KeyedOutput)? { get }

    /// Reads some of the state that must be there before anything is taken.
    ///
    /// - Returns: False where all of it is.
    mutating func restoreSome() throws(EngineError) -> Bool

    /// Takes what has come; `isIdle`: no channel holds time back.
    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError)

    /// Works for a while.
    ///
    /// - Returns: False where nothing is left to do.
    mutating func step() throws(EngineError) -> Bool

    /// Does some of what has no haste.
    ///
    /// - Returns: False where there is nothing of that kind.
    mutating func tidy() throws(EngineError) -> Bool

    /// Works up to a place where a checkpoint may overtake what it has taken.
    ///
    /// - Returns: False where it isn't there yet.
    mutating func stepToBoundary() throws(EngineError) -> Bool

    /// The records that it has taken and not worked on, as those of its first channel; nil where there are none.
    var waitingRecords: [UInt8]? { get }

    /// Hands its state over as it is; the checkpoint before must be settled.
    mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot

    /// Nobody reads what was handed over for a checkpoint any more.
    mutating func settle(_ checkpoint: Int64, isStored: Bool)

    var figures: StageFigures { get }
    var rejectedExamples: [RejectedRecord] { get }
}

extension WindowStage: StageOperator {
    var next: (any KeyedOutput)? { nil }
    var waitingRecords: [UInt8]? { nil }

    /// Slices are read one by one, each before it is needed: see ``tidy()``.
    func restoreSome() -> Bool { false }

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError) {
        switch arrival {
        case .slice(let start, let batch): try self.receive(batch, slice: start)
        case .tables(let tables): try self.receive(tables)
        case .timed(let batch): try self.receiveTimed(batch)
        case .time(let watermark): self.advance(to: watermark)
        case .clock(let now): self.pass(clock: now)
        case .mark: break
        }
    }

    /// A window that is being fired isn't overtaken.
    mutating func stepToBoundary() throws(EngineError) -> Bool { try !self.step() }

    var figures: StageFigures {
        StageFigures(
            firings: self.firingCount,
            late: self.lateCount,
            rejected: self.rejectedCount,
            spills: self.spills,
            bytes: (self.stateBytes, self.spilledBytes),
            keyCount: self.keyCount,
            nextOpenEnd: self.nextOpenEnd
        )
    }
}

/// A keyed stage, and what becomes of the records that it hands on.
struct KeyedOperator: StageOperator, ~Copyable {
    private var stage: KeyedStage
    private let output: any KeyedOutput

    /// What its keys had in a checkpoint, as long as that isn't all there.
    private var restoring: RestoringKeys?

    /// Whether ``output`` works on what the stage emitted.
    private var hasOpenRecords = false

    /// Whether time has come that is passed on when its timers have fired, and whether no channel held it back then.
    private var isTimePending = false
    private var isIdle = false

    init(_ stage: consuming KeyedStage, _ restoring: RestoringKeys?, _ output: any KeyedOutput) {
        self.stage = stage
        self.restoring = restoring
        self.output = output
    }

    var next: (any KeyedOutput)? { self.output }

    /// Any key that comes may be among those that are still to be read.
    mutating func restoreSome() throws(EngineError) -> Bool {
        guard var restoring = self.restoring.take() else { return false }
        guard try restoring.move(into: &self.stage) else { return false }
        self.restoring = restoring
        return true
    }

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) {
        switch arrival {
        case .timed(let batch): self.stage.receive(batch)
        case .time(let watermark):
            self.stage.advance(to: watermark)
            self.isTimePending = true
            self.isIdle = isIdle
        case .clock(let now): self.output.pass(clock: now)
        case .slice, .tables: preconditionFailure("records come to a keyed stage one by one")
        case .mark: break
        }
    }

    mutating func step() throws(EngineError) -> Bool {
        if self.hasOpenRecords {
            try self.stepRecords()
        } else if try self.stage.step() {
            try self.takeEmitted()
        } else if self.isTimePending {
            self.isTimePending = false
            self.output.pass(self.stage.currentWatermark, isIdle: self.isIdle)
        } else {
            return false
        }
        return true
    }

    private mutating func takeEmitted() throws(EngineError) {
        guard self.stage.emitted.count > 0 else { return }
        try self.output.begin(self.stage.emitted)
        try self.stepRecords()
    }

    private mutating func stepRecords() throws(EngineError) {
        self.hasOpenRecords = try self.output.step()
        if !self.hasOpenRecords { self.stage.emitted.removeAll() }
    }

    func tidy() -> Bool { false }

    /// Between two records; what one step emitted goes to the next stage, however full that is.
    mutating func stepToBoundary() throws(EngineError) -> Bool {
        if self.hasOpenRecords {
            try self.stepRecords()
            return false
        }
        guard !self.stage.isBetweenRecords else { return true }
        _ = try self.stage.step()
        try self.takeEmitted()
        return false
    }

    var waitingRecords: [UInt8]? { self.stage.waitingRecords(asOfChannel: 0) }

    mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot { try self.stage.freeze(checkpoint) }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) { self.stage.settle(checkpoint, isStored: isStored) }

    var figures: StageFigures {
        var findings = OperatorFindings()
        findings.takenCount = Int64(self.stage.takenCount)
        findings.nilKeyCount = Int64(self.stage.nilKeyCount)
        findings.steps = self.output.flow
        return StageFigures(
            firings: self.stage.firingCount,
            late: self.stage.lateCount,
            rejected: self.stage.rejectedCount + self.output.rejectedCount,
            spills: self.stage.spills,
            bytes: (self.stage.stateBytes, self.stage.spilledBytes),
            keyCount: self.stage.keyCount,
            findings: findings
        )
    }

    var rejectedExamples: [RejectedRecord] { self.stage.rejectedExamples + self.output.rejectedExamples }
}
