internal import Engine
internal import JobsCore
internal import Locks
internal import MemoryShare
internal import Platform

/// The end of a checkpoint for which a subtask has taken a snapshot.
struct CheckpointOutcome: Sendable {
    let checkpoint: Int64
    let isStored: Bool
}

/// A subtask of a stage downstream of the source.
///
/// It passes the input from its channels to the stage, writes the results to sinks, and snapshots the state at
/// checkpoints.
///
/// Isolation: one worker thread.
final class StageSubtask<Stage: StageOperator & ~Copyable>: StreamSubtask {
    let id: StreamSubtaskID
    private var stage: Stage
    private let next: (any KeyedOutput)?
    private var input: AlignedInput
    private let outcomes: Mailbox<CheckpointOutcome>
    private var outlets: SinkWriters
    private let report: any StreamReport
    private let counters: StreamCounters
    private let unaligned: UnalignedBarrier
    private var progress: StageProgress
    private var lateGuard: LateGuard
    private let notes: FunctionNotes?

    /// The last checkpoint that was taken.
    ///
    /// Output written after it belongs to the next checkpoint.
    private var lastNumber: Int64

    /// Whether the end of the output has been sent to the next stage.
    private var hasSentEnd = false

    /// Whether the subtask is blocked by backpressure from a sink.
    private var isBlocked = false
    private var sinkWarning: String?

    /// The number of steps since the metrics were last published.
    ///
    /// Publishing is batched because it may have to sum over hundreds of window slices.
    private var unpublishedSteps = 0
    private static var stepsPerPublication: Int { 64 }

    /// The part of the planned memory to which the stage has last adapted.
    private var memoryPart = MemoryShare.part

    /// Creates a subtask whose state metrics are published in `slot`.
    init(
        _ id: StreamSubtaskID,
        slot: Int,
        stage: consuming Stage,
        inbox: StreamInbox,
        ports: PortClock? = nil,
        followsStage: Bool = false,
        hasFrontiers: Bool = false,
        lateGuard: LateGuard = LateGuard(),
        notes: FunctionNotes? = nil,
        outcomes: Mailbox<CheckpointOutcome>,
        outlets: SinkWriters,
        lastNumber: Int64,
        wiring: StreamWiring
    ) {
        self.id = id
        self.progress = StageProgress(slot: slot)
        self.next = stage.next
        self.stage = stage
        self.input = AlignedInput(
            inbox,
            meter: wiring.counters.meter(slot: slot),
            ports: ports,
            followsStage: followsStage,
            alignsTicks: wiring.alignsTicks,
            isSequenced: wiring.isSequenced,
            hasFrontiers: hasFrontiers
        )
        (self.lateGuard, self.notes) = (lateGuard, notes)
        self.outcomes = outcomes
        self.outlets = outlets
        self.lastNumber = lastNumber
        self.report = wiring.report
        self.counters = wiring.counters
        self.unaligned = wiring.unaligned
    }

    func step() -> SubtaskStep {
        defer { self.publishSinkWarning() }
        do {
            if try self.stage.restoreSome() { return .progressed }
            self.settle()
            let isWritten = try self.write()
            let unaligned = self.unaligned.checkpoint
            if isWritten, unaligned > self.lastNumber, let step = try self.unalign(unaligned) { return step }
            self.next?.push(throughBarrier: unaligned)
            guard isWritten, self.next?.send() ?? true else { return .waiting }
            if try self.stage.step() { return self.progressed() }
            try self.lateGuard.check(isCatchingUp: self.input.notices.isCatchingUp) { self.stage.metrics.late }
            if let checkpoint = self.input.checkpoint, self.input.isAligned { return try self.take(checkpoint) }
            return self.input.hasEnded ? try self.end() : try self.receive()
        } catch {
            self.cancel()
            self.report.failed(self.id, error)
            return .ended
        }
    }

    private func settle() {
        for outcome in self.outcomes.take() {
            self.stage.settle(outcome.checkpoint, isStored: outcome.isStored)
        }
    }

    private func receive() throws(EngineError) -> SubtaskStep {
        if exchange(&self.memoryPart, with: MemoryShare.part) > self.memoryPart { try self.shrink() }
        let hasTidied = try self.stage.tidy()
        if self.input.passFences() {
            self.next?.fence()
            return .progressed
        }
        if let arrival = self.input.next() {
            if self.input.port != self.progress.port {
                self.publish()
                self.progress.port = self.input.port
            }
            if case .notice(.resumed) = arrival { self.next?.pass(.resumed) }
            try self.stage.take(arrival, isIdle: self.input.isIdle)
            return self.progressed()
        }
        // The stage may have produced output in its last step before running out of work.
        _ = try self.write()
        if self.next?.flush() == true { return .progressed }
        if self.unpublishedSteps > 0 { self.publish() }
        return hasTidied ? .progressed : .waiting
    }

    /// Gives up memory without waiting for input, which may never arrive.
    private func shrink() throws(EngineError) {
        try self.stage.shrink()
        HeapMemory.returnFree()
        self.publish()
    }

    private func progressed() -> SubtaskStep {
        self.unpublishedSteps += 1
        if self.unpublishedSteps >= Self.stepsPerPublication { self.publish() }
        return .progressed
    }

    /// Takes an unaligned checkpoint, which overtakes the elements in flight.
    ///
    /// Returns nil if its barrier has not arrived on every channel.
    private func unalign(_ checkpoint: Int64) throws(EngineError) -> SubtaskStep? {
        guard !self.hasSentEnd else {
            self.next?.pushAll()
            return nil
        }
        guard try self.stage.stepToBoundary() else { return self.progressed() }
        guard try self.write(), try self.outlets.flush() else { return .waiting }
        guard var elements = self.input.waiting(before: checkpoint) else { return nil }
        elements.addFirst(self.stage.waitingRecords)
        return try self.take(checkpoint, InFlightElements(elements), merged: elements.mergedCount)
    }

    /// Flushes the written output, then takes a snapshot of the state and reports it.
    private func take(
        _ checkpoint: Int64,
        _ inFlight: InFlightElements? = nil,
        merged: Int = 0
    ) throws(EngineError) -> SubtaskStep {
        if try self.stage.startFlush(before: checkpoint) { return .progressed }
        guard try self.write(), try self.outlets.flush() else { return .waiting }
        self.next?.barrier(checkpoint)
        let outputs = try self.outlets.endEpoch(checkpoint)
        // Release the previous snapshot immediately before taking the next, because the previous checkpoint's outcome
        // may have arrived while the writers were waiting for I/O.
        self.settle()
        let state = try self.stage.freeze(checkpoint)
        self.lastNumber = checkpoint
        self.input.release(checkpoint)
        self.publish()
        self.counters.ledger.freeze(RecordLedger.Key(subtask: self.id), checkpoint: checkpoint, merged: merged)
        let frontier = InputFrontier(earliestOutput: try self.stage.earliestOutput())
        self.report.snapshot(
            SubtaskSnapshot(content: .state(state), outputs: outputs, inFlight: inFlight, frontier: frontier),
            of: self.id,
            checkpoint: checkpoint
        )
        return .progressed
    }

    private func end() throws(EngineError) -> SubtaskStep {
        guard self.hasSentEnd else {
            if try self.stage.startFlush(before: nil) { return .progressed }
            self.next?.end()
            self.hasSentEnd = true
            return .progressed
        }
        guard try self.write(), try self.outlets.flush() else { return .waiting }
        self.publish()
        let outputs = try self.outlets.endEpoch(self.lastNumber + 1)
        self.outlets.close()
        self.report.finished(
            self.id,
            SubtaskRemainder(outputs: outputs, rejected: self.stage.rejectedExamples, splits: [])
        )
        return .ended
    }

    /// Writes the pending output, and returns false if a writer is full.
    private func write() throws(EngineError) -> Bool {
        let written = try self.outlets.write()
        if written.outputCount > 0 {
            self.progress.writtenCount += written.outputCount
            self.counters.addOutput(firings: 0, records: written.outputCount, late: 0, rejected: 0)
            self.counters.addOutputBytes(written.outputBytes)
        }
        let isBlocked = !written.isDone
        if isBlocked != self.isBlocked {
            self.isBlocked = isBlocked
            self.counters.setBlocked(self.id, isBlocked)
        }
        return written.isDone
    }

    private func publishSinkWarning() {
        let warning = self.outlets.warning
        guard exchange(&self.sinkWarning, with: warning) != warning else { return }
        self.counters.sinkWarnings.withLock { $0[self.id] = warning }
    }

    private func publish() {
        self.unpublishedSteps = 0
        self.progress.notify(self.counters, self.stage.metrics)
        var counts: SubtaskCounts = self.progress.counts
        if let notes = self.notes { counts.counters = notes.counters }
        self.counters.ledger.set(counts, of: RecordLedger.Key(subtask: self.id))
    }

    func cancel() { self.outlets.close() }
}
