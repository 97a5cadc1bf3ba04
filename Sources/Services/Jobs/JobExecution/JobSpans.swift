internal import JobsCore
internal import CoreTypes
internal import Telemetry

/// The trace spans of a batch job, which are started and ended in response to the coordinator's inputs and effects.
struct JobSpans {
    private var job: OpenSpan?

    /// The span for the action that the job's control thread is currently performing.
    private var effect: OpenSpan?
    private let stages: [StageShape]
    private var subtasks: [SubtaskAttempt: OpenSpan] = [:]
    private var workers: [WorkerID: OpenSpan] = [:]

    /// Starts the job's span and the span for listing its input.
    ///
    /// Without a parent, no spans are recorded.
    init(_ job: String = "", stages: [StageShape] = [], under parent: SpanParent? = nil) {
        self.stages = stages
        self.job = parent?.begin("job \(job)")
        self.effect = self.job?.begin("list input")
    }

    /// Updates the spans in response to a coordinator input.
    ///
    /// `worker` is the index of the process that runs the attempt, if there are several.
    mutating func note(_ input: BatchCoordinator.Input, worker: Int? = nil) {
        switch input {
        case .subtaskStarted(let attempt): self.begin(attempt, worker)
        case .subtaskFinished(let attempt): self.end(attempt, failure: nil)
        case .subtaskFailed(let attempt, let failure): self.end(attempt, failure: failure.message)
        case .subtaskCancelled(let attempt): self.end(attempt, failure: "the subtask was cancelled")
        case .workerLost(_, let attempts, let failure):
            for attempt in attempts { self.end(attempt, failure: failure.message) }
        case .splitsEnumerated, .sinksPrepared, .sinksCommitted, .sinksAborted: self.effect?.end()
        case .preparationFailed(let failure), .commitFailed(let failure): self.effect?.end(failure: failure.message)
        case .splitsRequested, .splitFinished, .outputStored, .inputEnded, .outputsFound, .outputLost, .timePassed,
            .cancelRequested:
            break
        }
    }

    mutating func note(_ effect: BatchCoordinator.Effect) {
        switch effect {
        case .prepareSinks: self.effect = self.job?.begin("prepare output")
        case .commitSinks: self.effect = self.job?.begin("commit output")
        case .abortSinks: self.effect = self.job?.begin("remove output")
        case .stateChanged, .start, .assign, .noMoreSplits, .store, .removeOutputs, .cancel, .failed: break
        }
    }

    private mutating func begin(_ attempt: SubtaskAttempt, _ worker: Int?) {
        guard let job, self.subtasks[attempt] == nil else { return }
        let stage = self.stages[attempt.subtask.stage.rawValue].title
        let span = job.begin("\(stage) \(attempt.subtask.index)")
        if attempt.attempt > .first { span["weir.attempt"] = .number(Int64(attempt.attempt.rawValue)) }
        if let worker { span["weir.worker"] = .number(Int64(worker)) }
        self.subtasks[attempt] = span
    }

    private mutating func end(_ attempt: SubtaskAttempt, failure: String?) {
        self.subtasks.removeValue(forKey: attempt)?.end(failure: failure)
    }

    // MARK: Worker processes

    mutating func begin(_ worker: WorkerID, _ process: String) {
        self.workers[worker] = self.job?.begin("worker \(worker.place)", ["weir.process": .text(process)])
    }

    /// Ends a worker's span.
    ///
    /// `how` describes an unexpected exit, and is nil if the worker was stopped deliberately.
    mutating func end(_ worker: WorkerID, how: String?) {
        self.workers.removeValue(forKey: worker)?.end(failure: how.map { "the process \($0)" })
    }

    /// Ends the job's span and all other spans that are still open.
    mutating func end(_ summary: JobSummary) {
        for span in self.subtasks.values { span.end(failure: "the job ended before the subtask finished") }
        self.subtasks = [:]
        for span in self.workers.values { span.end() }
        self.workers = [:]
        self.job?.end(summary)
        self.job = nil
    }
}

extension OpenSpan {
    /// Ends a job's span and attaches its metrics.
    func end(_ summary: JobSummary) {
        self["weir.state"] = .text(summary.state.rawValue)
        self["weir.input.records"] = .number(summary.inputRecords)
        self["weir.output.records"] = .number(summary.outputRecords)
        self.end(failure: summary.state == .failed ? summary.failure : nil)
    }
}
