internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import Platform

/// A subtask that reads splits, runs the map over their blocks, and sends the batches downstream or, with a stored
/// shuffle, stores them.
///
/// Isolation: one worker thread.
final class MapSubtask: Subtask {
    let attempt: SubtaskAttempt
    private var stage: MapStage
    private let source: any Source
    private let framing: Framing
    private let targets: [any BatchTarget]

    /// The output store if the job uses a stored shuffle, in which case `targets` is empty.
    private let store: OutputStore?
    private var writer: OutputWriter?
    private let mailbox: Mailbox<SubtaskMessage>
    private let wakeup: Wakeup
    private let report: any WorkerReport
    private let counters: WorkerCounters
    private let block: SourceBlock

    private var splits: [Split] = []
    private var reader: (any SourceReader)?
    private var outbox: [RoutedBatch] = []
    private var hasRequested = false
    private var isFinishing = false
    private var hasStarted = false
    private var hasOpenBlock = false
    private var counted = MapMetrics()

    /// The splits finished since the last output was stored.
    ///
    /// `storedMetrics` holds the metrics at the time when that output was stored.
    private var readSplits: [SplitID] = []
    private var storedMetrics = WorkMetrics()
    private var isStoring = false
    private let isCancelled: @Sendable () -> Bool

    init(
        attempt: SubtaskAttempt,
        stage: consuming MapStage,
        input: (source: any Source, framing: Framing, block: SourceBlock),
        targets: [any BatchTarget],
        store: OutputStore? = nil,
        wiring: SubtaskWiring
    ) {
        self.attempt = attempt
        self.stage = stage
        self.isCancelled = wiring.isCancelled
        self.stage.stop(when: wiring.isCancelled)
        self.source = input.source
        self.framing = input.framing
        self.block = input.block
        self.block.acceptsOversizedLines = true
        self.targets = targets
        self.store = store
        self.mailbox = wiring.mailbox
        self.wakeup = wiring.wakeup
        self.report = wiring.report
        self.counters = wiring.counters
    }

    func step() -> SubtaskStep {
        do {
            if !self.hasStarted {
                self.hasStarted = true
                self.report.report(.subtaskStarted(self.attempt))
            }
            self.readMail()
            guard try self.sendOutbox() else { return self.waitForCapacity() }
            if self.isStoring { return try self.storeOutput() }
            if self.isFinishing { return self.end() }
            if self.hasOpenBlock { return try self.stepBlock() }
            if self.reader != nil { return try self.readBlock() }
            return try self.openNextSplit()
        } catch .cancelled {
            // The thread checks for cancellation next, and cancels all of its subtasks.
            return .progressed
        } catch {
            self.cancel()
            self.report.report(.subtaskFailed(self.attempt, self.report.failure(error)))
            return .ended
        }
    }

    private func readMail() {
        for message in self.mailbox.take() {
            switch message {
            case .assign(let ids):
                self.splits += ids.map { self.report.split($0) }
                self.hasRequested = false
            case .noMoreSplits:
                self.isFinishing = true
                self.finishStage()
            case .store: self.isStoring = true
            }
        }
    }

    private var finishFailure: EngineError?

    private func finishStage() {
        do {
            try self.stage.finish()
            self.outbox += self.stage.takeReady()
        } catch {
            self.finishFailure = error
        }
    }

    private func openNextSplit() throws(EngineError) -> SubtaskStep {
        ReadAhead.current?.expect(self.splits)
        guard !self.splits.isEmpty else {
            if !self.hasRequested {
                self.hasRequested = true
                self.report.report(.splitsRequested(self.attempt))
                return .progressed
            }
            return .waiting
        }
        do {
            self.reader = try self.source.makeReader(for: self.splits[0], framing: self.framing)
            self.stage.beginSplit(at: self.source.place(of: self.splits[0]))
        } catch {
            throw .connector(error)
        }
        return .progressed
    }

    private func readBlock() throws(EngineError) -> SubtaskStep {
        guard let reader = self.reader else { return .progressed }
        let split = self.splits[0]
        do {
            self.block.consumedBytes = 0
            if try reader.poll(into: self.block) == .end {
                reader.close()
                self.reader = nil
                self.splits.removeFirst()
                try self.stage.endSplit()
                self.publish(bytes: self.block.consumedBytes)
                if self.store != nil { self.readSplits.append(split.id) }
                self.report.report(.splitFinished(split.id, by: self.attempt))
                return .progressed
            }
            self.report.willRead(split.id, from: self.block.position, by: self.attempt)
            self.stage.begin(self.block, of: split)
            self.hasOpenBlock = true
        } catch let error as ConnectorError {
            throw .connector(error)
        } catch let error as EngineError {
            throw error
        } catch {
            throw .corrupt("\(error)")
        }
        return try self.stepBlock()
    }

    /// Continues processing the current block.
    private func stepBlock() throws(EngineError) -> SubtaskStep {
        self.hasOpenBlock = try self.stage.step()
        self.outbox += self.stage.takeReady()
        if !self.hasOpenBlock { self.publish(bytes: self.block.consumedBytes) }
        return .progressed
    }

    private func publish(bytes: Int64) {
        let metrics = self.stage.metrics
        self.counters.addInput(
            bytes: bytes,
            records: Int64(metrics.records - self.counted.records),
            pairs: Int64(metrics.pairs - self.counted.pairs),
            rejected: Int64(metrics.rejected - self.counted.rejected)
        )
        self.counters.addShuffled(
            rows: Int64(metrics.shuffledRows - self.counted.shuffledRows),
            bytes: Int64(metrics.shuffledBytes - self.counted.shuffledBytes)
        )
        self.counted = metrics
    }

    /// Sends the pending batches.
    ///
    /// Returns false if a target is full, in which case the wakeup is signalled when it has space.
    private func sendOutbox() throws(EngineError) -> Bool {
        guard self.store == nil else {
            try self.writeOutbox()
            return true
        }
        while let next = self.outbox.first {
            guard self.targets[next.destination].offer(next.batch, producer: self.wakeup) else { return false }
            self.outbox.removeFirst()
        }
        return true
    }

    private func writeOutbox() throws(EngineError) {
        guard !self.outbox.isEmpty else { return }
        do throws(SpillError) {
            let writer = try self.openWriter()
            for next in self.outbox { try writer.append(next.batch, to: next.destination) }
        } catch {
            throw .spill(error)
        }
        self.outbox = []
    }

    private func openWriter() throws(SpillError) -> OutputWriter {
        guard let store else { preconditionFailure("a map without targets has an output store") }
        if let writer { return writer }
        let writer = try store.makeWriter(isCancelled: self.isCancelled)
        self.writer = writer
        return writer
    }

    /// Finishes the shuffle output file, which covers the splits read since the previous file was finished.
    private func storeOutput() throws(EngineError) -> SubtaskStep {
        try self.stage.flush()
        self.outbox += self.stage.takeReady()
        try self.writeOutbox()
        self.publish(bytes: 0)
        let metrics = self.counters.metrics
        let stored: StoredOutput
        do throws(SpillError) {
            let writer = try self.openWriter()
            stored = StoredOutput(
                ShuffleOutput(id: writer.id, splits: self.readSplits),
                metrics: metrics.since(self.storedMetrics),
                counters: self.stage.takeCounters()
            )
            try writer.finish(stored)
        } catch {
            throw .spill(error)
        }
        self.writer = nil
        self.readSplits = []
        self.storedMetrics = metrics
        self.isStoring = false
        self.hasRequested = false
        self.report.store(stored, of: self.attempt)
        return .progressed
    }

    /// Waits until the next batch's target has capacity, or fails if that target has failed.
    private func waitForCapacity() -> SubtaskStep {
        guard let next = self.outbox.first, let failure = self.targets[next.destination].failure else {
            return .waiting
        }
        self.cancel()
        self.report.report(.subtaskFailed(self.attempt, failure))
        return .ended
    }

    private func end() -> SubtaskStep {
        if let failure = self.finishFailure {
            self.cancel()
            self.report.report(.subtaskFailed(self.attempt, self.report.failure(failure)))
            return .ended
        }
        self.publish(bytes: 0)
        if self.targets.isEmpty, self.store == nil {
            self.counters.addOutput(keys: 0, records: Int64(self.stage.metrics.pairs))
        }
        var output = SubtaskOutput()
        output.parts = self.stage.parts
        output.deadLetterParts = self.stage.deadLetterPartsWritten
        output.rejectedExamples = self.stage.rejectedExamples
        output.misfits = self.stage.misfits
        output.counters = self.stage.takeCounters()
        self.report.deliver(output, of: self.attempt)
        for target in self.targets { target.close() }
        self.report.report(.subtaskFinished(self.attempt))
        return .ended
    }

    func cancel() {
        self.reader?.close()
        self.reader = nil
        self.outbox = []
        self.writer = nil
        self.stage.discard()
    }
}

/// The objects through which a subtask communicates with its worker.
struct SubtaskWiring {
    let mailbox: Mailbox<SubtaskMessage>
    let wakeup: Wakeup
    let report: any WorkerReport
    let counters: WorkerCounters
    /// A function that returns whether all subtasks must abort.
    let isCancelled: @Sendable () -> Bool
}
