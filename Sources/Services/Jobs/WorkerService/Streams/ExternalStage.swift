internal import Counters
internal import Engine
internal import SimulationSwitch
internal import Storage

/// An external operator that may have output without having had input.
package protocol ClockedOperator {
    /// Whether the watermark follows the clock, in which case the operator is never idle.
    var followsClock: Bool { get }

    /// The function that is called before the operator is flushed for a checkpoint, which then happens at every one.
    var reachBarrier: ((Int64) -> Void)? { get }

    /// Whether the operator also receives the ticks that a source repeats when it has caught up.
    var isPrompt: Bool { get }
}

/// An external operator together with the consumers of its output.
///
/// Watermarks and ticks are forwarded only after all the output that they triggered.
struct ExternalStage: StageOperator {
    private let operation: any ExternalOperator
    private let output: BranchOutput
    private let followsClock: Bool
    private let isPrompt: Bool
    private let reachBarrier: ((Int64) -> Void)?
    private var lastBarrier: Int64?
    /// Whether the stage only writes to sinks, which must never see a partial update.
    private let isSink: Bool
    /// The records emitted to edges that apply a function, or nil if there are no such edges.
    private let emitted: EmittedRecords?
    /// The buffer for the records that arrive on an edge that applies a function.
    private var received: EmittedRecords?
    /// The checkpointed state that is being restored, or nil once the restore is complete.
    private var restoring: RestoredChunks?
    /// Whether the operator's results are final, because an earlier run has processed all input.
    private var isFinished = false
    /// Whether the operator has pending work that `step` has not completed.
    private var isBusy = false
    /// Whether ``output`` is processing the records in ``emitted``.
    private var hasOpenRecords = false
    /// Whether the operator may have buffered output.
    private var needsFlush = true
    private var watermark = WatermarkTracker.none
    private var isIdle = false
    private var lastTick = Int64.min
    private var pendingTick: Int64?
    /// The checkpoint whose state snapshot has not been released yet.
    private var frozen: Int64?

    init(_ operation: any ExternalOperator, outputs: [any KeyedOutput], emitted: EmittedRecords?) {
        self.operation = operation
        let clocked = operation as? any ClockedOperator
        (self.followsClock, self.reachBarrier) = (clocked?.followsClock ?? false, clocked?.reachBarrier)
        self.isPrompt = clocked?.isPrompt ?? false
        self.output = BranchOutput(outputs)
        self.emitted = emitted
        self.isSink = outputs.isEmpty
    }

    var next: (any KeyedOutput)? { self.output }
    var waitingRecords: [UInt8]? { nil }

    // MARK: State

    /// Restores the state.
    ///
    /// If the checkpoint's files stay in place while the stream runs, this only sets up a lazy restore.
    mutating func restore(_ id: String, from state: RestoredState, subtask: Int, parallelism: Int) throws(EngineError) {
        self.isFinished = state.hasDiscarded(id)
        guard !self.isFinished, !state.lost.contains(id), state.manifest.operators[id] != nil else { return }
        self.restoring = state.chunks(id, subtask: subtask, parallelism: parallelism, isGroupedByName: true)
        if !state.isContinued { while try self.restoreSome() {} }
    }

    mutating func restoreSome() throws(EngineError) -> Bool {
        guard var chunks = self.restoring.take() else { return false }
        if let next = try chunks.next() {
            try self.operation.restore(next.chunk, piece: next.piece)
            self.restoring = chunks
            return true
        }
        try self.operation.finishRestoring(keeping: chunks.pieces.map { StatePiece($0) })
        return false
    }

    mutating func freeze(_ checkpoint: Int64) throws(EngineError) -> StageSnapshot {
        // After a checkpoint is abandoned, the next barrier can arrive before the abandoned checkpoint's outcome does.
        if let previous = self.frozen { self.operation.settle(previous, isStored: false) }
        self.frozen = checkpoint
        let pieces = try self.operation.freeze(checkpoint)
        return StageSnapshot(
            pieces: pieces,
            keyCount: self.operation.metrics.keyCount,
            watermark: self.operation.watermark
        )
    }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        guard self.frozen == checkpoint else { return }
        self.frozen = nil
        self.operation.settle(checkpoint, isStored: isStored)
    }

    // MARK: Processing

    mutating func take(_ arrival: AlignedInput.Arrival, isIdle: Bool) throws(EngineError) {
        switch arrival {
        case .external(let batch, let port): try self.operation.take(batch, port: port)
        case .timed(let batch, let port):
            let records = self.received ?? EmittedRecords()
            self.received = records
            records.removeAll()
            try records.append(timed: batch)
            try self.operation.take(records, port: port)
        case .time(let watermark):
            let isIdle = isIdle && !self.followsClock
            defer { self.isIdle = isIdle }
            if watermark > self.watermark {
                self.watermark = watermark
                try self.operation.advance(to: watermark)
            }
            // An idle stage no longer holds back the watermark, so flush any buffered rows before they become late.
            if isIdle, !self.isIdle, !self.isSink { try self.operation.tick() }
        case .clock(let now):
            guard now > self.lastTick || self.isPrompt else { return }
            if now > self.lastTick { (self.lastTick, self.pendingTick) = (now, now) }
            try self.operation.tick()
            self.operation.passClock()
        case .slice, .tables: preconditionFailure("an external stage receives no slices")
        case .notice, .mark: return
        }
        (self.isBusy, self.needsFlush) = (true, true)
    }

    mutating func startFlush(before checkpoint: Int64?) throws(EngineError) -> Bool {
        if let reachBarrier, let checkpoint, exchange(&self.lastBarrier, with: checkpoint) != checkpoint {
            reachBarrier(checkpoint)
            if !RestoredFault.halfVisibleTransaction.isActive { self.needsFlush = true }
        }
        guard self.needsFlush else { return false }
        try self.operation.flush()
        (self.isBusy, self.needsFlush) = (true, false)
        return true
    }

    mutating func step() throws(EngineError) -> Bool {
        // A finished operator receives no rows, and must not emit its empty-input result again.
        if self.isFinished, self.isBusy {
            self.isBusy = false
            self.output.pass(self.watermark, isIdle: self.isIdle)
            return true
        }
        if let emitted = self.emitted, emitted.count > 0 {
            if !self.hasOpenRecords { try self.output.begin(emitted) }
            self.hasOpenRecords = try self.output.step()
            if !self.hasOpenRecords { emitted.removeAll() }
            return true
        }
        guard self.isBusy else { return false }
        if try self.operation.step() || self.emitted?.count ?? 0 > 0 { return true }
        self.isBusy = false
        self.output.pass(self.operation.watermark, isIdle: self.isIdle)
        if let now = self.pendingTick.take() { self.output.pass(clock: now) }
        return true
    }

    func earliestOutput() throws(EngineError) -> Int64 { try self.operation.earliestOutput() }
    func tidy() -> Bool { false }

    func shrink() throws(EngineError) { try self.operation.shrink() }

    mutating func stepToBoundary() throws(EngineError) -> Bool { try !self.step() }

    var metrics: StageMetrics {
        let own = self.operation.metrics
        var findings = OperatorFindings()
        findings.counts = own.counts
        findings.steps = self.output.flow
        return StageMetrics(
            firings: own.firingCount,
            late: own.lateCount,
            rejected: own.rejectedCount + self.output.rejectedCount,
            received: own.receivedCount,
            expired: own.counts[.expiredKeys],
            steps: own.steps + self.output.counts,
            bytes: (own.memoryBytes, own.diskBytes),
            keyCount: own.keyCount,
            findings: findings
        )
    }

    var rejectedExamples: [RejectedRecord] { self.operation.rejectedExamples + self.output.rejectedExamples }
}

/// The output for an external edge, whose operator writes rows directly to the channel.
final class ExternalOutput: KeyedOutput {
    private let channel: ExternalChannel
    private var channels: OutgoingChannels

    init(_ channel: ExternalChannel, _ channels: OutgoingChannels) {
        self.channel = channel
        self.channels = channels
    }

    func begin(_ records: EmittedRecords) {}
    func step() -> Bool { false }
    func pass(_ watermark: Int64, isIdle: Bool) { self.channel.pass(watermark, isIdle: isIdle) }
    func pass(clock now: Int64) { self.channel.broadcast(.tick(now)) }
    func pass(_ notice: StreamNotice) { if notice == .resumed { self.channel.broadcast(.notice(notice)) } }
    func fence() { self.channel.broadcast(RoutedElement.fence.element) }
    func barrier(_ checkpoint: Int64) { self.channel.broadcast(.barrier(checkpoint)) }
    func end() { self.channel.broadcast(.end) }

    func send() -> Bool {
        if !self.channel.isEmpty { self.channels.add(self.channel.takeReady()) }
        return self.channels.send()
    }

    // A stream with external edges takes only aligned checkpoints.
    func push(throughBarrier checkpoint: Int64) {}
    func pushAll() {}

    var flow: StepFlow { StepFlow() }
    var counts: StepCounts { StepCounts() }
    var rejectedCount: Int { 0 }
    var rejectedExamples: [RejectedRecord] { [] }
}
