internal import Engine
internal import WireFormat

/// The processing logic of one kind of stage downstream of the source.
///
/// ``StageSubtask`` implements the lifecycle that all such stages share.
///
/// ## Order of calls
/// After each `take`, call `step` until it returns false before the next `take`. `settle` may be called at any time
/// between steps.
protocol StageOperator: ~Copyable {
    /// The output to the next stage or to the stream's sink, or nil if the stage writes its results itself.
    var next: (any KeyedOutput)? { get }

    /// Restores the next part of the state that must be loaded before any input is processed.
    ///
    /// Returns false once that state is fully restored.
    mutating func restoreSome() throws(EngineError) -> Bool

    /// Accepts an input element.
    ///
    /// `isIdle` means that no channel is holding back the watermark.
    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError)

    /// Performs some work, and returns false if none is left.
    mutating func step() throws(EngineError) -> Bool

    /// Starts flushing the stage's buffered output, before the barrier of a checkpoint or the end of the output.
    ///
    /// Returns false if there is none. Otherwise `step` must be called until it returns false.
    mutating func startFlush(before checkpoint: Int64?) throws(EngineError) -> Bool

    /// Performs some low-priority work, and returns false if there is none.
    mutating func tidy() throws(EngineError) -> Bool

    /// Frees the memory above a limit that has been lowered, after `step` has returned false.
    mutating func shrink() throws(EngineError)

    /// Makes progress towards a safe point at which an unaligned checkpoint can be taken.
    ///
    /// Returns true once that point has been reached.
    mutating func stepToBoundary() throws(EngineError) -> Bool

    /// The accepted but unprocessed records, encoded as elements of the first channel, or nil if there are none.
    var waitingRecords: [UInt8]? { get }

    /// Returns a snapshot of the current state.
    ///
    /// `settle` must already have been called for the previous checkpoint.
    mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot

    /// Returns the earliest event time of a record that the stage may still emit without further input.
    ///
    /// Exactly-once output that is much newer must wait for it. The result is the maximum value if there is none.
    mutating func earliestOutput() throws(EngineError) -> Int64

    /// Releases the snapshot of a checkpoint, which is no longer being read.
    mutating func settle(_ checkpoint: Int64, isStored: Bool)

    var metrics: StageMetrics { get }
    var rejectedExamples: [RejectedRecord] { get }
}

extension StageOperator where Self: ~Copyable {
    func startFlush(before checkpoint: Int64?) -> Bool { false }
    func earliestOutput() -> Int64 { .max }
}

extension WindowStage: StageOperator {
    var next: (any KeyedOutput)? { nil }
    var waitingRecords: [UInt8]? { nil }

    /// Returns false, because window slices are restored lazily instead of up front.
    ///
    /// See ``tidy()``.
    func restoreSome() -> Bool { false }

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError) {
        switch arrival {
        case .slice(let start, let batch, let merged): try self.receive(batch, slice: start, merged: merged)
        case .tables(let tables): try self.receive(tables)
        case .timed(let batch, _): try self.receiveTimed(batch)
        case .time(let watermark): self.advance(to: watermark)
        case .clock(let now): self.pass(clock: now)
        case .external: preconditionFailure("an external edge leads to an external stage")
        case .notice(.frontier(let frontier)): self.advance(to: frontier)
        case .notice(.resumed), .mark: break
        }
    }

    /// Continues firing windows, and returns true once no firing is in progress.
    ///
    /// A checkpoint cannot be taken while a window is firing.
    mutating func stepToBoundary() throws(EngineError) -> Bool { try !self.step() }

    var metrics: StageMetrics {
        StageMetrics(
            firings: self.firingCount,
            late: self.lateCount,
            rejected: self.rejectedCount,
            received: self.receivedCount,
            spills: self.spills,
            bytes: (self.stateBytes, self.spilledBytes),
            keyCount: self.keyCount,
            nextOpenEnd: self.nextOpenEnd
        )
    }
}

/// A keyed stage together with the consumer of the records that it emits.
struct KeyedOperator: StageOperator, ~Copyable {
    private var stage: KeyedStage
    private let output: any KeyedOutput

    /// The checkpointed keyed state that is being restored, or nil once the restore is complete.
    private var restoring: RestoringKeys?

    /// Whether ``output`` is processing records that the stage emitted.
    private var hasOpenRecords = false

    /// Whether a watermark is waiting to be forwarded once the timers that it triggered have fired.
    ///
    /// `isIdle` records whether all channels were idle when it arrived.
    private var isTimePending = false
    private var isIdle = false
    private var isFrontierPending = false

    private let nonFinal: NonFinalCheckpoint
    private var lastCheckpoint: Int64 = .min
    private let tap: RecordTap

    init(
        _ stage: consuming KeyedStage,
        _ restoring: RestoringKeys?,
        _ output: any KeyedOutput,
        _ nonFinal: NonFinalCheckpoint,
        tap: RecordTap = RecordTap()
    ) {
        self.nonFinal = nonFinal
        self.tap = tap
        self.stage = stage
        self.restoring = restoring
        self.output = output
    }

    var next: (any KeyedOutput)? { self.output }

    /// Restores one chunk.
    ///
    /// All chunks must be restored before processing starts, because the state of an incoming key could be in any of
    /// them.
    mutating func restoreSome() throws(EngineError) -> Bool {
        guard var restoring = self.restoring.take() else { return false }
        guard try restoring.move(into: &self.stage) else { return false }
        self.restoring = restoring
        return true
    }

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError) {
        switch arrival {
        case .timed(let batch, _):
            guard let records = FormattedRecords(batch) else { return self.stage.receive(batch) }
            self.stage.takenCount += batch.rowCount
            self.tap.offer(records)
            try self.output.write(records)
        case .time(let watermark):
            self.stage.advance(to: watermark)
            self.isTimePending = true
            self.isIdle = isIdle
        case .notice(.frontier(let frontier)):
            self.stage.advance(to: frontier)
            self.isFrontierPending = true
        case .clock(let now): self.output.pass(clock: now)
        case .slice, .tables, .external: preconditionFailure("a keyed stage receives only individual records")
        case .notice(.resumed), .mark: break
        }
    }

    mutating func step() throws(EngineError) -> Bool {
        if self.hasOpenRecords {
            try self.stepRecords()
        } else if try self.stage.step() {
            try self.takeEmitted()
        } else if exchange(&self.isFrontierPending, with: false) {
            self.output.pass(.frontier(self.stage.outputFrontier))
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
        self.tap.offer(self.stage.emitted)
        try self.output.begin(self.stage.emitted)
        try self.stepRecords()
    }

    private mutating func stepRecords() throws(EngineError) {
        self.hasOpenRecords = try self.output.step()
        if !self.hasOpenRecords { self.stage.emitted.removeAll() }
    }

    /// Starts firing the clock timers that are due.
    ///
    /// The runner's ticks wake the thread, so this is also called while there is no input.
    mutating func tidy() throws(EngineError) -> Bool {
        // A timer that fired after the final checkpoint would fire again in the next run.
        guard self.lastCheckpoint <= self.nonFinal.number, try self.stage.pollClock() else { return false }
        // Repeating the watermark flushes the timers' records to the next stage.
        self.isTimePending = true
        return true
    }

    mutating func earliestOutput() throws(EngineError) -> Int64 { try self.stage.earliestOutput() }
    mutating func shrink() throws(EngineError) { try self.stage.shrink() }

    /// Advances to the next boundary between records, and returns true once it has been reached.
    ///
    /// Any output is sent to the next stage even if that stage is full.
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

    mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot {
        self.lastCheckpoint = checkpoint
        return try self.stage.freeze(checkpoint)
    }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) { self.stage.settle(checkpoint, isStored: isStored) }

    var metrics: StageMetrics {
        var findings = OperatorFindings()
        findings.takenCount = Int64(self.stage.takenCount)
        findings.steps = self.output.flow
        let store = self.stage.storeMetrics
        let filtered = self.stage.duplicateCount + self.stage.filteredCount
        return StageMetrics(
            firings: self.stage.firingCount,
            late: self.stage.lateCount,
            rejected: self.stage.rejectedCount + self.output.rejectedCount,
            received: self.stage.takenCount,
            expired: self.stage.expiredCount,
            steps: self.output.counts + StepCounts(filtered: filtered, unmatched: self.stage.unmatchedCount),
            spills: store.spills,
            bytes: (store.memoryBytes, store.diskBytes),
            keyCount: store.keyCount,
            findings: findings
        )
    }

    var rejectedExamples: [RejectedRecord] { self.stage.rejectedExamples + self.output.rejectedExamples }
}
