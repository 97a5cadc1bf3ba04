internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import Platform
internal import Synchronization

/// The interface through which a worker thread runs one subtask of a stream.
protocol StreamSubtask: AnyObject {
    var id: StreamSubtaskID { get }

    /// Performs a small amount of work.
    func step() -> SubtaskStep

    /// Aborts the subtask.
    func cancel()
}

/// A FIFO queue of messages for one source subtask.
final class StreamMailbox: Sendable {
    private let messages = Mutex<[StreamMessageToSource]>([])
    private let wakeup: Wakeup

    init(wakeup: Wakeup) {
        self.wakeup = wakeup
    }

    func post(_ message: StreamMessageToSource) {
        self.messages.withLock { $0.append(message) }
        self.wakeup.signal()
    }

    func take() -> [StreamMessageToSource] {
        self.messages.withLock { messages in
            defer { messages = [] }
            return messages
        }
    }
}

/// A subtask that reads splits, applies the map to their records and sends the aggregated results downstream.
///
/// Isolation: one worker thread.
final class StreamSourceSubtask: StreamSubtask {
    let id: StreamSubtaskID
    private var stage: StreamMapStage
    private let input: any StreamInput
    private let mailbox: StreamMailbox
    private let wakeup: Wakeup
    private let report: any StreamReport
    private let counters: StreamCounters
    private let unaligned: UnalignedBarrier
    private let idleAfter: Int64
    private let hold: OutputHold?
    private let futureLimit: Int64

    private var channels: OutgoingChannels

    /// The interval in milliseconds at which buffered results are sent downstream, for windows that fire early.
    ///
    /// `earlyAt` is the time of the next early firing. `passes` is the processing time to send downstream when that
    /// firing is due.
    private let earlyMilliseconds: Int64?
    private let sourceAlignment: SourceAlignment?
    private var earlyAt: Int64?
    private var passes: Int64?

    /// Whether the next stage is applying backpressure.
    private var isBlocked = false
    private var hasOpenBlock = false

    /// The number of clock ticks since the current block was started or, if more recent, since a watermark was sent.
    private var openTicks = 0
    private static let openTicksLimit = 5
    private var isComplete = false

    /// Whether the subtask has been assigned its splits.
    ///
    /// Until then, it must not report that it has no input.
    private var isAssigned = false
    private var isForced = false

    /// Whether a final checkpoint was requested.
    ///
    /// Records after that checkpoint belong to the next run.
    private var isPaused = false
    private var checkpoints: [Int64] = []

    /// The number of the most recent checkpoint.
    ///
    /// Output written after it belongs to the next checkpoint.
    private var lastNumber: Int64
    private var snapshots: [Int64: [SplitProgress]] = [:]
    private var stop: (isAsked: Bool, fires: Bool) = (false, false)
    private var hasEnded = false
    private var counted = StreamMapMetrics()
    private var outlets: SinkWriters

    init(
        index: Int,
        stage: consuming StreamMapStage,
        input: any StreamInput,
        channels: OutgoingChannels,
        wiring: StreamWiring,
        mailbox: StreamMailbox,
        outlets: SinkWriters,
        lastNumber: Int64
    ) {
        self.lastNumber = lastNumber
        self.id = StreamSubtaskID(.source, index)
        self.stage = stage
        self.input = input
        self.channels = channels
        self.mailbox = mailbox
        self.wakeup = wiring.wakeup
        self.report = wiring.report
        self.counters = wiring.counters
        self.unaligned = wiring.unaligned
        self.hold = wiring.hold
        self.futureLimit = min(wiring.futureLimit, SliceGrid.timeLimit)
        self.idleAfter = wiring.idleAfter
        self.earlyMilliseconds = wiring.earlyMilliseconds
        self.sourceAlignment = wiring.sourceAlignment
        self.outlets = outlets
        self.setHorizon()
    }

    /// Updates the maximum accepted event time from the wall clock.
    ///
    /// Records with later timestamps do not advance event time.
    private func setHorizon() {
        self.stage.setHorizon(SystemWallClock().millisecondsSince1970 + self.futureLimit)
    }

    func step() -> SubtaskStep {
        do {
            try self.readMail()
            guard try self.outlets.write().isDone else { return .waiting }
            self.channels.push(throughBarrier: self.unaligned.checkpoint)
            if self.isUnaligned, self.hasEnded { self.channels.pushAll() }
            let isSent = self.sendOutbox()
            guard isSent || (self.isUnaligned && !self.checkpoints.isEmpty) else { return .waiting }
            if self.hasEnded { return try self.end() }
            // Checkpoints are taken between any two records of a block, so that a slow function does not delay them.
            if let step = try self.takeCheckpoint() { return step }
            if self.stop.isAsked { return self.finish() }
            guard !self.isPaused else { return .waiting }
            return self.hasOpenBlock ? try self.stepBlock() : try self.poll()
        } catch {
            self.cancel()
            self.report.failed(self.id, error)
            return .ended
        }
    }

    private func readMail() throws(EngineError) {
        for message in self.mailbox.take() {
            switch message {
            case .tick(let now):
                self.input.findIdle(&self.stage, now: now, idleAfter: self.idleAfter)
                self.setHorizon()
                self.stage.refillProbe()
                self.isForced = true
                self.openTicks += 1
                self.findEarly(now)
                try self.align()
                self.publish()
            case .add(let splits):
                try self.input.add(splits, to: &self.stage)
                self.isAssigned = true
            case .noMoreSplits: self.isComplete = true
            case .checkpoint(let number, let isLast):
                self.checkpoints.append(number)
                self.isPaused = self.isPaused || isLast
            case .completed(let number):
                if let progress = self.snapshots[number] { self.input.publish(progress) }
                self.snapshots = self.snapshots.filter { $0.key > number }
            case .stop(let fires): self.stop = (true, fires)
            }
        }
    }

    /// Pauses splits that are too far ahead, if a drift limit is set.
    private func align() throws(EngineError) {
        guard let board = self.sourceAlignment else { return }
        let least = board.exchange(self.hasEnded ? nil : self.stage.clock.leastActive, of: self.id.index)
        try self.input.align(self.stage, least: least, limit: board.limit)
    }

    private func findEarly(_ now: Int64) {
        guard let span = self.earlyMilliseconds else { return }
        if let due = self.earlyAt {
            guard now >= due else { return }
            self.passes = now
        }
        self.earlyAt = now + span
    }

    private func poll() throws(EngineError) -> SubtaskStep {
        guard self.isAssigned else { return .waiting }
        switch try self.input.poll(&self.stage) {
        case .block:
            self.hasOpenBlock = true
            self.openTicks = 0
            return try self.stepBlock()
        case .progressed:
            try self.checkOrder()
            self.advance()
            return .progressed
        case .nothing:
            let hadMore = self.isForced
            self.advance()
            if hadMore { self.publish() }
            return hadMore ? .progressed : .waiting
        case .finished:
            self.advance()
            guard self.isComplete else { return self.channels.isEmpty ? .waiting : .progressed }
            return self.finish()
        }
    }

    private func stepBlock() throws(EngineError) -> SubtaskStep {
        self.hasOpenBlock = try self.stage.step()
        try self.checkOrder()
        if !self.hasOpenBlock {
            self.input.endBlock(&self.stage)
            self.advance()
            try self.align()
            self.publish()
        } else if self.openTicks > Self.openTicksLimit {
            // Advance within the block, so that slow functions do not delay windows until its end.
            self.openTicks = 0
            self.advance()
        } else if self.stage.isFull {
            self.collect()
        }
        return .progressed
    }

    /// Throws if a record has arrived out of order.
    ///
    /// This prevents sending pending results that the record invalidates.
    private func checkOrder() throws(EngineError) {
        if let late = self.stage.clock.firstLate { throw .disordered(late) }
    }

    /// Sends the watermark downstream if the next stage needs it or the clock has ticked.
    private func advance() {
        if let now = self.passes {
            self.stage.pass(clock: now)
            self.passes = nil
        }
        self.stage.advance(isComplete: self.isComplete, isForced: self.isForced)
        self.isForced = false
        self.collect()
    }

    private func collect() {
        self.channels.add(self.stage.takeReady())
    }

    /// Whether the next checkpoint is unaligned: it does not wait for the next stage to accept earlier elements.
    private var isUnaligned: Bool { self.unaligned.checkpoint > self.lastNumber }

    private func takeCheckpoint() throws(EngineError) -> SubtaskStep? {
        guard let number = self.checkpoints.first else { return nil }
        guard try self.outlets.flush() else { return .waiting }
        self.checkpoints.removeFirst()
        self.stage.barrier(number)
        self.collect()
        self.channels.push(throughBarrier: self.unaligned.checkpoint)
        let progress = self.input.progress(self.stage)
        self.snapshots[number] = progress
        let outputs = try self.outlets.endEpoch(number)
        self.lastNumber = number
        self.report.snapshot(
            SubtaskSnapshot(content: .source(progress), outputs: outputs),
            of: self.id,
            checkpoint: number
        )
        return .progressed
    }

    /// Stops reading.
    ///
    /// Windows fire if the input has ended or the stop request asked for it.
    private func finish() -> SubtaskStep {
        if self.stop.isAsked, self.stop.fires { self.stage.endTime() }
        self.stage.end()
        self.collect()
        self.hasEnded = true
        self.hold?.endReading()
        _ = self.sourceAlignment?.exchange(nil, of: self.id.index)
        return .progressed
    }

    private func end() throws(EngineError) -> SubtaskStep {
        guard try self.outlets.flush() else { return .waiting }
        let outputs = try self.outlets.endEpoch(self.lastNumber + 1)
        self.outlets.close()
        self.publish()
        let splits = self.input.progress(self.stage)
        self.input.close()
        self.report.finished(
            self.id,
            SubtaskRemainder(outputs: outputs, rejected: self.stage.rejectedExamples, splits: splits)
        )
        return .ended
    }

    private func publish() {
        let metrics = self.stage.metrics
        let (records, bytes) = (metrics.records - self.counted.records, self.input.takeBytes())
        let meter = self.counters.meters[self.id.index]
        meter.add(records: records, bytes: bytes)
        meter.set(watermark: self.stage.clock.isFullyIdle ? WatermarkTracker.end : self.stage.clock.current)
        self.counters.addInput(
            records: records,
            bytes: bytes,
            pairs: metrics.pairs - self.counted.pairs,
            rejected: metrics.rejected - self.counted.rejected
        )
        self.counted = metrics
        self.counters.setWarning(self.id.index, self.input.warning)
        self.counters.setTimes(self.id.index, reached: self.stage.clock.current, self.stage.clock.findings)
        self.counters.setFlow(self.id.index, self.stage.flow)
        self.counters.setWaiting(self.id.index, self.stage.gathered, self.input.silent)
        let slowest = self.stage.clock.slowest
        self.counters.setSource(
            self.id.index,
            SourceMetrics(
                watermark: self.stage.clock.isFullyIdle ? WatermarkTracker.end : self.stage.clock.current,
                slowest: slowest.map { self.stage.splitName($0) },
                splitCount: self.stage.clock.splitCount,
                idleCount: self.stage.clock.idleCount,
                heldCount: self.input.heldCount,
                lagRecords: self.input.lagRecords,
                advances: self.input.advances
            )
        )
    }

    private func setBlocked(_ isBlocked: Bool) {
        guard isBlocked != self.isBlocked else { return }
        self.isBlocked = isBlocked
        self.counters.setBlocked(self.id, isBlocked)
    }

    /// Sends the pending elements.
    ///
    /// Returns false if a channel is full, in which case the wakeup is signalled when space may be available.
    private func sendOutbox() -> Bool {
        let isSent = self.channels.send()
        self.setBlocked(!isSent)
        return isSent
    }

    func cancel() {
        self.input.close()
        self.outlets.close()
        self.channels.removeAll()
    }
}

/// The shared objects and settings that every subtask of a stream uses.
struct StreamWiring {
    let wakeup: Wakeup
    let report: any StreamReport
    let counters: StreamCounters
    let idleAfter: Int64

    /// The interval in milliseconds between early firings of windows, or nil if windows do not fire early.
    let earlyMilliseconds: Int64?

    /// The object through which source subtasks exchange their event times, or nil if splits are not aligned.
    let sourceAlignment: SourceAlignment?
    let unaligned: UnalignedBarrier

    /// The gate that holds back output until all input has been read, or nil if output is not delayed.
    let hold: OutputHold?

    /// The maximum time in milliseconds that a record's timestamp may be ahead of the wall clock and still advance
    /// event time.
    let futureLimit: Int64
}

/// A shared, thread-safe reference to the number of the latest unaligned checkpoint.
///
/// That checkpoint may overtake elements in flight between subtasks.
final class UnalignedBarrier: Sendable {
    private let number = Atomic<Int64>(.min)

    func set(_ checkpoint: Int64) { self.number.store(checkpoint, ordering: .releasing) }

    /// The most recent unaligned checkpoint.
    ///
    /// It is still pending for a subtask whose last checkpoint has a lower number.
    var checkpoint: Int64 { self.number.load(ordering: .acquiring) }
}
