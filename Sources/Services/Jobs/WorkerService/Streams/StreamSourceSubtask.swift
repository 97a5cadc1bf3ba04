internal import ConnectorKit
internal import CoreTypes
internal import Engine
internal import JobsCore
internal import Locks
internal import Platform

/// The interface through which a worker thread runs one subtask of a stream.
protocol StreamSubtask: AnyObject {
    var id: StreamSubtaskID { get }

    /// Performs a small amount of work.
    func step() -> SubtaskStep

    /// Aborts the subtask.
    func cancel()
}

/// A subtask that reads splits, applies the map to their records and sends the aggregated results downstream.
///
/// Isolation: one worker thread.
final class StreamSourceSubtask: StreamSubtask {
    let id: StreamSubtaskID
    private let feeds: [SourceFeed]

    /// The source feed whose block is being processed, if any.
    private var open: SourceFeed?

    /// The number of polls so far.
    private var pollCount = 0

    /// The interval, in polls, at which each source in turn is polled first, however far ahead it is in event time.
    private static let turnLimit = 16
    private let mailbox: Mailbox<StreamMessageToSource>
    private let report: any StreamReport
    private let counters: StreamCounters
    private let unaligned: UnalignedBarrier
    private let hold: OutputHold?

    /// The interval in milliseconds at which buffered results are sent downstream, for windows that fire early.
    ///
    /// `earlyAt` is the time of the next early firing.
    private let earlyMilliseconds: Int64?
    private let board: SourceBoard
    private var earlyAt: Int64?
    /// The processing time to send downstream, if an early firing is due.
    private var clockTime: Int64?

    /// The tick that is repeated when the subtask has caught up, and whether records have followed it.
    private let repeatsTicks: Bool
    private let alignsTicks: Bool
    private var lastTick: (time: Int64?, isFollowed: Bool) = (nil, false)

    /// The number of unread records above which an empty poll is only a pause in a backlog.
    private static let backlogMinimum: Int64 = 10_000

    /// Whether the next stage is applying backpressure.
    private var isBlocked = false

    /// The number of clock ticks since the current block was started or a watermark was last sent, whichever is more
    /// recent.
    private var openTicks = 0
    private static let openTicksLimit = 5
    private var scans = ScanBudget()
    private var isComplete = false

    /// Whether the subtask has been assigned its splits.
    ///
    /// Until then, it must not report that it has no input.
    private(set) var isAssigned = false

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
    private var hasLastLines: Bool = false
    private var hasEnded = false
    private var counted = StreamMapMetrics()
    private var sources: [SourceProgress]
    private var outlets: SinkWriters

    /// The receiver of the subtask's progress, if the stream maintains a view.
    private let coverage: InputCoverage?

    /// A time before which all messages have been read, and whether a tick has arrived since the last report.
    private var mailReadAt: Int64 = 0
    private var isCoverageDue = false

    init(
        index: Int,
        feeds: [SourceFeed],
        wiring: StreamWiring,
        mailbox: Mailbox<StreamMessageToSource>,
        outlets: SinkWriters,
        lastNumber: Int64
    ) {
        self.lastNumber = lastNumber
        self.id = StreamSubtaskID(.source, index)
        self.feeds = feeds
        self.sources = feeds.map { _ in SourceProgress() }
        self.mailbox = mailbox
        self.report = wiring.report
        self.counters = wiring.counters
        self.coverage = wiring.counters.coverage.isEnabled ? wiring.counters.coverage : nil
        self.unaligned = wiring.unaligned
        self.hold = wiring.hold
        self.earlyMilliseconds = wiring.earlyMilliseconds
        (self.repeatsTicks, self.alignsTicks) = (wiring.repeatsTicks, wiring.alignsTicks)
        self.board = wiring.board
        self.outlets = outlets
    }

    func step() -> SubtaskStep {
        do {
            try self.readMail()
            guard try self.outlets.write().isDone else { return .waiting }
            for feed in self.feeds {
                feed.channels.push(throughBarrier: self.unaligned.checkpoint)
                if self.isUnaligned, self.hasEnded { feed.channels.pushAll() }
            }
            let isSent = self.sendOutbox()
            guard isSent || (self.isUnaligned && !self.checkpoints.isEmpty) else { return .waiting }
            if self.hasEnded { return try self.end() }
            // A checkpoint can be taken between any two records of a block, so that a slow function does not delay it.
            // Only a source transaction must be completed first.
            if !self.isInTransaction {
                if let step = try self.takeCheckpoint() { return step }
                if self.stop.isAsked, try !self.readsLastLines() { return try self.finish() }
                guard !self.isPaused else { return .waiting }
            }
            guard let feed = self.open else { return try self.poll() }
            return try self.stepBlock(of: feed)
        } catch {
            self.cancel()
            self.report.failed(self.id, error)
            return .ended
        }
    }

    private var isInTransaction: Bool { self.feeds.contains { $0.input.isInTransaction } }

    /// Whether a tick would publish results in which a table without its snapshot counts as empty.
    private var withholdsTicks: Bool { self.alignsTicks && self.feeds.contains { $0.input.isInSnapshot } }

    /// Returns whether a drain still has to read last lines that lack a newline, as a batch job would.
    private func readsLastLines() throws(EngineError) -> Bool {
        guard self.stop.fires, !self.isPaused else { return false }
        guard self.open == nil else { return self.hasLastLines }
        self.hasLastLines = try self.feeds.map { feed throws(EngineError) in try feed.input.finishLines() }.contains(
            true
        )
        return self.hasLastLines
    }

    private func readMail() throws(EngineError) {
        if self.coverage != nil { self.mailReadAt = SystemMonotonicClock().milliseconds }
        var tick: Int64?
        for message in self.mailbox.take() {
            switch message {
            case .tick(let now):
                tick = now
                self.openTicks += 1
                self.findEarly(now)
            case .add(let splits):
                for feed in self.feeds where !splits.isEmpty || !self.isAssigned { try feed.add(splits) }
                self.isAssigned = true
                self.scans.noteInput()
            case .noMoreSplits:
                self.isComplete = true
                for feed in self.feeds { feed.isComplete = true }
            case .checkpoint(let number, let isLast):
                self.checkpoints.append(number)
                self.isPaused = self.isPaused || isLast
            case .completed(let number):
                if let progress = self.snapshots[number] { for feed in self.feeds { feed.input.publish(progress) } }
                self.snapshots = self.snapshots.filter { $0.key > number }
            case .release(let positions): for feed in self.feeds { feed.input.release(before: positions) }
            case .forget(let names): for feed in self.feeds { feed.input.forget(Set(names)) }
            case .stop(let fires): self.stop = (true, fires)
            }
        }
        if let tick { try self.scanSplits(tick) }
    }

    /// Starts a step of a test, which the following calls of ``step()`` complete.
    func perform(_ step: ScriptStep, flushes: Bool) {
        switch step {
        case .read: break
        case .tick(let now):
            self.scans = ScanBudget()
            if flushes { self.clockTime = now }
            self.mailbox.post(.tick(now))
        case .watermark(let time): for feed in self.feeds { feed.stage.clock.raiseWatermark(to: time) }
        case .stop(let fires): self.mailbox.post(.stop(fires: fires))
        }
    }

    /// Updates the idleness and the metrics of all splits, unless the scans have used their share of the time.
    private func scanSplits(_ now: Int64) throws(EngineError) {
        let clock = SystemMonotonicClock()
        let start = clock.milliseconds
        guard self.scans.allowsScan(now: start) else { return }
        for (source, feed) in self.feeds.enumerated() {
            feed.tick(now)
            feed.settleFutureTimes(on: self.board, source: source, subtask: self.id.index)
        }
        self.shareProgress()
        self.isCoverageDue = true
        try self.align()
        self.publish()
        self.scans.noteScan(from: start, to: clock.milliseconds)
    }

    /// Publishes the event time from which the subtask has unread records.
    private func shareProgress() {
        guard self.isAssigned, !self.hasEnded else { return }
        self.board.set(.leastUnread, to: self.feeds.compactMap(\.unreadTime).min(), of: self.id.index)
    }

    /// Pauses splits that are too far ahead, if a drift limit is set.
    private func align() throws(EngineError) {
        guard let limit = self.board.driftLimit else { return }
        let own = self.hasEnded ? nil : self.feeds.compactMap { $0.stage.clock.leastActive }.min()
        self.board.set(.leastActive, to: own, of: self.id.index)
        let least = self.board.values(.leastActive).min() ?? WatermarkTracker.end
        for feed in self.feeds { try feed.input.align(feed.stage, least: least, limit: limit) }
    }

    private func findEarly(_ now: Int64) {
        guard let span = self.earlyMilliseconds else { return }
        if let due = self.earlyAt ?? (self.repeatsTicks ? now : nil) {
            guard now >= due else { return }
            self.clockTime = now
        }
        self.earlyAt = now + span
    }

    /// Sends a source's watermark, preceded by any processing-time tick that is due.
    ///
    /// All sources send their tick together, because a stage that aligns ticks blocks each channel until the others
    /// have received one.
    private func advance(_ feed: SourceFeed) throws(EngineError) {
        if self.clockTime != nil, !self.isInTransaction, !self.withholdsTicks, let now = self.clockTime.take() {
            self.lastTick = (now, false)
            for feed in self.feeds {
                try feed.stage.pass(clock: now)
                feed.collect()
            }
        }
        try feed.advance()
    }

    private func repeatTick() throws(EngineError) {
        guard self.repeatsTicks, self.lastTick.isFollowed,
            self.feeds.allSatisfy({ $0.input.lagRecords ?? 0 < Self.backlogMinimum })
        else { return }
        self.clockTime = self.clockTime ?? self.lastTick.time
        try self.advance(self.feeds[0])
    }

    private func poll() throws(EngineError) -> SubtaskStep {
        guard self.isAssigned else { return .waiting }
        var isAdding = false
        for feed in self.feeds where try !feed.finishAdding() { isAdding = true }
        guard !isAdding else { return try self.waitForFetch(of: self.feeds[0]) }
        var isFinished = true
        var hasTicked = false
        for feed in self.pollOrder() {
            switch try feed.input.poll(feed.stage) {
            case .block:
                // The other subtasks must learn of a new backlog before they judge their future times.
                if feed.beginBlock() { self.shareProgress() }
                self.scans.noteInput()
                self.open = feed
                self.openTicks = 0
                return try self.stepBlock(of: feed)
            case .progressed:
                self.scans.noteInput()
                try feed.checkOrder()
                self.coverage?.noteBlock()
                try self.advance(feed)
                return .progressed
            case .fetching:
                // A source transaction must end before the next checkpoint, so it cannot wait for the store.
                guard self.isInTransaction else { return try self.waitForFetch(of: feed) }
                isFinished = false
            case .nothing:
                isFinished = false
                hasTicked = hasTicked || feed.isForced
                try self.advance(feed)
            case .finished: try self.advance(feed)
            }
        }
        if isFinished, self.isComplete { return try self.finish() }
        try self.repeatTick()
        if hasTicked { self.publish() }
        self.reportCoverage()
        return hasTicked || self.feeds.contains { !$0.channels.isEmpty } ? .progressed : .waiting
    }

    private func waitForFetch(of feed: SourceFeed) throws(EngineError) -> SubtaskStep {
        if self.clockTime != nil { try self.advance(feed) }
        return self.feeds.contains { !$0.channels.isEmpty } ? .progressed : .waiting
    }

    /// Returns the source feeds in polling order, starting with the one that is furthest behind in event time, which
    /// minimises buffering downstream.
    private func pollOrder() -> [SourceFeed] {
        guard self.feeds.count > 1 else { return self.feeds }
        // A fence waits for the lowest watermark, so its feed must never wait for another one.
        if self.feeds[0].isSequenced { return self.feeds.sorted { $0.stage.clock.current < $1.stage.clock.current } }
        // A feed without an active split comes first, because it must report that it is idle or has ended.
        let times = self.feeds.map { $0.input.latest($0.stage.clock) ?? WatermarkTracker.none }
        var order = self.feeds.indices.sorted { (times[$0], $0) < (times[$1], $1) }
        self.pollCount += 1
        let (turn, rest) = self.pollCount.quotientAndRemainder(dividingBy: Self.turnLimit)
        if rest == 0 { order = [turn % order.count] + order.filter { $0 != turn % order.count } }
        return order.map { self.feeds[$0] }
    }

    private func stepBlock(of feed: SourceFeed) throws(EngineError) -> SubtaskStep {
        let hasMore = try feed.stage.step()
        try feed.checkOrder()
        if !hasMore {
            self.open = nil
            self.lastTick.isFollowed = true
            feed.input.endBlock(feed.stage)
            try self.advance(feed)
            try self.align()
            self.publish()
            self.coverage?.noteBlock()
            self.reportCoverage()
        } else if self.openTicks > Self.openTicksLimit, !feed.isSequenced {
            // Advance the watermark within the block, so that slow functions do not delay windows until the block ends.
            self.openTicks = 0
            try self.advance(feed)
        } else if feed.stage.isFull {
            feed.collect()
        }
        return .progressed
    }

    private func reportCoverage() {
        guard let coverage, !self.isInTransaction, exchange(&self.isCoverageDue, with: false) else { return }
        let times = self.feeds.compactMap { $0.input.coveredTime(now: self.mailReadAt) }
        if times.count == self.feeds.count, let time = times.min() {
            coverage.set(time, of: self.id.index, reading: self.feeds)
        }
    }

    private var progress: [SplitProgress] { self.feeds.flatMap { $0.input.progress($0.stage) } }

    /// Whether the next checkpoint is unaligned, so that it does not wait for the next stage to accept earlier
    /// elements.
    private var isUnaligned: Bool { self.unaligned.checkpoint > self.lastNumber }

    private func takeCheckpoint() throws(EngineError) -> SubtaskStep? {
        guard let number = self.checkpoints.first else { return nil }
        guard try self.outlets.flush() else { return .waiting }
        self.checkpoints.removeFirst()
        for feed in self.feeds {
            try feed.stage.barrier(number)
            feed.collect()
            feed.channels.push(throughBarrier: self.unaligned.checkpoint)
        }
        let progress = self.progress
        self.publishCounts(checkpoint: number)
        self.snapshots[number] = progress
        let outputs = try self.outlets.endEpoch(number)
        self.lastNumber = number
        let frontier = self.feeds.reduce(InputFrontier(unreadTime: self.isAssigned ? .max : .min)) {
            $0 + $1.input.frontier($1.stage.clock, isFinal: self.isPaused)
        }
        self.report.snapshot(
            SubtaskSnapshot(content: .source(progress), outputs: outputs, frontier: frontier),
            of: self.id,
            checkpoint: number
        )
        return .progressed
    }

    /// Stops reading.
    ///
    /// Windows fire if the input has ended or the stop request specified it.
    private func finish() throws(EngineError) -> SubtaskStep {
        for feed in self.feeds {
            if self.stop.isAsked, self.stop.fires {
                try feed.passNewest()
                try feed.stage.endTime()
            }
            try feed.stage.end()
            feed.collect()
        }
        self.hasEnded = true
        self.hold?.endReading()
        for row in [SourceBoard.Row.leastActive, .leastUnread] { self.board.set(row, to: nil, of: self.id.index) }
        return .progressed
    }

    private func end() throws(EngineError) -> SubtaskStep {
        guard try self.outlets.flush() else { return .waiting }
        let outputs = try self.outlets.endEpoch(self.lastNumber + 1)
        self.outlets.close()
        self.publish()
        let splits = self.progress
        for feed in self.feeds { feed.input.close() }
        self.report.finished(
            self.id,
            SubtaskRemainder(
                outputs: outputs,
                rejected: self.feeds.flatMap { $0.stage.rejectedExamples },
                splits: splits
            )
        )
        return .ended
    }

    private func publishCounts(checkpoint: Int64? = nil) {
        for (index, feed) in self.feeds.enumerated() {
            let key = RecordLedger.Key(subtask: self.id, source: index)
            var counts: SubtaskCounts = self.sources[index].update(from: feed.stage)
            if let notes = feed.notes { counts.counters = notes.counters }
            self.counters.ledger.set(counts, of: key)
            if let checkpoint { self.counters.ledger.freeze(key, checkpoint: checkpoint) }
        }
    }

    private func publish() {
        self.publishCounts()
        var metrics = StreamMapMetrics()
        var (bytes, source, silent) = (Int64(0), SourceMetrics(watermark: WatermarkTracker.end), SilentSplits())
        var gathered = self.feeds[0].stage.gathered
        for feed in self.feeds {
            metrics.records += feed.stage.metrics.records
            metrics.pairs += feed.stage.metrics.pairs
            metrics.rejected += feed.stage.metrics.rejected
            bytes += feed.input.takeBytes()
            silent = silent + feed.input.silent
            feed.addMetrics(to: &source)
            if feed !== self.feeds[0] { gathered.add(feed.stage.gathered) }
        }
        let meter = self.counters.meters[self.id.index]
        meter.add(records: metrics.records - self.counted.records, bytes: bytes)
        meter.set(watermark: source.watermark)
        self.counters.addInput(
            records: metrics.records - self.counted.records,
            bytes: bytes,
            pairs: metrics.pairs - self.counted.pairs,
            rejected: metrics.rejected - self.counted.rejected
        )
        self.counted = metrics
        self.counters.setWarning(self.id.index, self.feeds.compactMap { $0.input.warning }.first)
        let reached = self.feeds.lazy.map { $0.stage.clock.current }.min() ?? WatermarkTracker.none
        let odd = self.feeds.first { $0.stage.clock.findings.unit != nil || $0.stage.clock.findings.future != nil }
        self.counters.setTimes(self.id.index, reached: reached, (odd ?? self.feeds[0]).stage.clock.findings)
        self.counters.setFlow(self.id.index, StepFlow(self.feeds.map { $0.stage.flow }))
        self.counters.setWaiting(self.id.index, gathered, silent)
        self.counters.setSource(self.id.index, source)
        let sinkWarning = self.outlets.warning
        self.counters.sinkWarnings.withLock { $0[self.id] = sinkWarning }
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
        var isSent = true
        for feed in self.feeds where !feed.channels.send() { isSent = false }
        self.setBlocked(!isSent)
        return isSent
    }

    func cancel() {
        for feed in self.feeds {
            feed.input.close()
            feed.channels.removeAll()
        }
        self.outlets.close()
    }
}
