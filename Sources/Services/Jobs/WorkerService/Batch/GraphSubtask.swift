internal import ConnectorKit
internal import CoreTypes
internal import JobsCore
internal import WireFormat

/// A subtask that drives a ``StageTask`` by feeding it input and splits and storing its outputs.
///
/// Each step makes at most one long-running call, so that its busy time is recorded before its result is reported.
///
/// Isolation: one worker thread.
final class GraphSubtask: Subtask {
    private enum Phase {
        case starting
        case receiving
        /// The reader is between splits, and either opens the next one or asks the coordinator for more work.
        case idle
        case working
        case flushing
        case storing
        case finishing
        case reporting([SinkPart])
    }

    private let attempt: SubtaskAttempt
    private let task: any StageTask
    private let shape: StageShape
    private let hasConsumers: Bool

    /// The inbox for stored shuffle input, or nil if the stage has no inputs or the job runs in one process.
    private let inbox: Inbox?
    private let output: ChannelWriter?
    private let wiring: SubtaskWiring
    private var phase = Phase.starting

    /// The assigned splits that are not finished yet.
    ///
    /// The first one may be open.
    private var splits: ArraySlice<Split> = []
    private var hasRequested = false

    /// The splits finished since the last output was stored.
    ///
    /// `storedMetrics` holds the metrics at the time when that output was stored.
    private var readSplits: [SplitID] = []
    private var storedMetrics = WorkMetrics()

    /// The number of batches to receive before yielding to the thread's other subtasks.
    private static let batchesPerStep = 8

    init(
        _ attempt: SubtaskAttempt,
        task: any StageTask,
        of work: BatchWork,
        edges: (inbox: Inbox?, output: ChannelWriter?),
        wiring: SubtaskWiring
    ) {
        self.attempt = attempt
        self.task = task
        self.shape = work.stages[attempt.subtask.stage.rawValue]
        self.hasConsumers = work.lastConsumers[attempt.subtask.stage.rawValue] != nil
        (self.inbox, self.output) = edges
        self.wiring = wiring
    }

    func step() -> SubtaskStep {
        // A cancelled task may have returned early, so nothing that it has produced may be stored or reported. The
        // thread checks for cancellation next.
        guard !self.wiring.isCancelled() else { return .progressed }
        do {
            return try self.advance()
        } catch {
            guard !self.wiring.isCancelled() else { return .progressed }
            self.cancel()
            self.wiring.report.report(.subtaskFailed(self.attempt, error))
            return .ended
        }
    }

    private func advance() throws(JobFailure) -> SubtaskStep {
        switch self.phase {
        case .starting:
            self.wiring.report.report(.subtaskStarted(self.attempt))
            self.phase = .receiving
        case .receiving: return try self.receive()
        case .idle: return try self.takeNextWork()
        case .working: if try !self.task.step() { self.endWork() }
        case .flushing:
            try self.task.flush()
            self.phase = self.hasConsumers ? .storing : .finishing
        case .storing: try self.store()
        case .finishing: self.phase = .reporting(try self.task.finish())
        case .reporting(let parts):
            guard self.output?.hasRows != true else {
                throw JobFailure(.permanent, message: "internal error: '\(self.shape.title)' emitted rows after flush")
            }
            var result = SubtaskOutput()
            result.parts = parts
            self.wiring.report.deliver(result, of: self.attempt)
            self.wiring.report.report(.subtaskFinished(self.attempt))
            return .ended
        }
        return .progressed
    }

    private func receive() throws(JobFailure) -> SubtaskStep {
        if let inbox {
            var count = 0
            while count < Self.batchesPerStep, let batch = inbox.take() {
                try self.task.receive(batch)
                count += 1
            }
            if count > 0 { return .progressed }
            if let failure = inbox.failure { throw failure }
            guard inbox.isExhausted else { return .waiting }
        }
        if !self.shape.inputs.isEmpty { self.wiring.report.report(.inputEnded(self.attempt)) }
        try self.task.endInput()
        self.phase = self.shape.readsSplits ? .idle : .working
        return .progressed
    }

    private func takeNextWork() throws(JobFailure) -> SubtaskStep {
        ReadAhead.current?.expect(self.splits)
        if let split = self.splits.first {
            guard split.id.position != SplitID.placeholderPosition else {
                self.endWork()
                return .progressed
            }
            self.wiring.report.willRead(split.id, from: split.start, by: self.attempt)
            try self.task.open(split, position: split.id.position)
            self.phase = .working
            return .progressed
        }
        guard self.hasRequested else {
            self.hasRequested = true
            self.wiring.report.report(.splitsRequested(self.attempt))
            return .progressed
        }
        // The coordinator sends exactly one message in response to a request.
        guard let message = self.wiring.mailbox.take().first else { return .waiting }
        self.hasRequested = false
        switch message {
        case .assign(let ids): self.splits = ids.map { self.wiring.report.split($0) }[...]
        case .store: self.phase = .flushing
        case .noMoreSplits: self.phase = self.hasConsumers ? .finishing : .flushing
        }
        return .progressed
    }

    /// Finishes the open split or, in a stage without splits, the subtask's work.
    private func endWork() {
        guard let split = self.splits.popFirst() else {
            self.phase = .flushing
            return
        }
        self.readSplits.append(split.id)
        self.phase = .idle
        self.wiring.report.report(.splitFinished(split.id, by: self.attempt))
    }

    private func store() throws(JobFailure) {
        let (metrics, summary) = (self.wiring.counters.metrics, try self.task.takeSummary())
        func describe(_ id: ShuffleOutput.ID) -> StoredOutput {
            let output =
                self.shape.readsSplits
                ? ShuffleOutput(id: id, splits: self.readSplits) : ShuffleOutput(id: id, producer: self.attempt.subtask)
            return StoredOutput(output, metrics: metrics.since(self.storedMetrics), summary: summary)
        }
        let stored = try self.output?.finish(describe) ?? describe(self.keptOutputID)
        self.readSplits = []
        self.storedMetrics = metrics
        self.phase = self.shape.readsSplits ? .idle : .finishing
        self.wiring.report.store(stored, of: self.attempt)
    }

    /// The ID of this subtask's in-memory output.
    ///
    /// In a single-process job, each subtask has at most one output.
    private var keptOutputID: ShuffleOutput.ID {
        let subtask = self.attempt.subtask
        return ShuffleOutput.ID(rawValue: UInt64(subtask.stage.rawValue) << 32 | UInt64(subtask.index))
    }

    func cancel() {
        self.task.discard()
        self.output?.discard()
    }
}
