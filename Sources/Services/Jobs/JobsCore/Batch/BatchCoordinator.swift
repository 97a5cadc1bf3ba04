package import CoreTypes
package import JobPlan

/// The state machine of one batch job, which decides which attempts run, which attempt reads each split, and when sinks
/// are committed or aborted.
///
/// ``step(_:)`` never blocks and reads no clock, file or socket. It is deterministic.
///
/// ## Order of calls
///
/// Pass `splitsEnumerated` once, then `sinksPrepared` in response to `prepareSinks`. After that, pass the reports of
/// workers, and respond once to every `commitSinks` and `abortSinks`. `cancelRequested` may be passed at any time and
/// any number of times.
///
/// - Important: Perform effects in array order. `commitSinks` is emitted only when every subtask has finished, and
///   `abortSinks` only when none is running, so that no subtask writes to output that is being committed or removed.
package struct BatchCoordinator: Sendable {
    package let job: JobID
    package let configuration: CoordinationConfiguration
    package internal(set) var state = JobState.created

    /// The failure that ended the job or caused its last restart.
    package internal(set) var failure: JobFailure?

    var stages: [StageExecution]

    /// The stages that may still have active attempts, in ascending order.
    var activeStages: [Int] = []

    /// The assignment of attempts to workers.
    let placement: WorkerPlacement

    /// The subtasks, ordered by stage and then by index.
    var subtasks: [SubtaskExecution]
    var restartCount = 0

    /// Whether `abortSinks` has been emitted.
    var isAborting = false

    /// The number of worker crashes attributed to each split or subtask.
    var lossCounts: [WorkPlace: Int] = [:]

    /// The outputs of a stored shuffle.
    var outputs = OutputTable()

    /// The speculative attempts for slow downstream subtasks (those that read no splits), by subtask index.
    ///
    /// The attempt that finishes first wins.
    var speculative: [Int: SubtaskExecution] = [:]

    /// The superseded attempts that have not stopped yet.
    var retired: Set<SubtaskAttempt> = []

    /// The last reported time, in milliseconds since the job started.
    var now: Int64 = 0

    package init(
        job: JobID,
        stages: [StageShape],
        configuration: CoordinationConfiguration = CoordinationConfiguration()
    ) {
        precondition(!stages.isEmpty, "a job has at least one stage")
        precondition(configuration.restartLimit >= 0, "the restart limit must not be negative")
        precondition(configuration.lossLimit >= 1, "the loss limit must be positive")
        precondition(
            configuration.groupWeightBytes > 0 && configuration.groupCountLimit > 0,
            "the group limits must be positive"
        )
        self.job = job
        self.placement = WorkerPlacement(stages: stages, workerCount: max(1, configuration.workerCount))
        self.configuration = configuration
        self.stages = []
        self.subtasks = []
        for (stage, lastConsumer) in stages.lastConsumers.enumerated() {
            let shape = stages[stage]
            self.stages.append(
                StageExecution(
                    shape: shape,
                    positions: self.subtasks.count..<self.subtasks.count + shape.parallelism,
                    storesOutput: lastConsumer != nil && configuration.shuffle == .stored,
                    isSequential: shape.parallelism == 1 && configuration.keepsOrderOfSingleReaders
                )
            )
            self.subtasks += (0..<shape.parallelism).map { index in
                SubtaskExecution(id: SubtaskID(stage: StageIndex(rawValue: stage), index: index), shape: shape)
            }
        }
    }

    package init(
        job: JobID,
        graph: JobGraph,
        configuration: CoordinationConfiguration = CoordinationConfiguration()
    ) {
        self.init(job: job, stages: graph.stageShapes, configuration: configuration)
    }

    /// Applies one input and returns the resulting effects in execution order.
    package mutating func step(_ input: Input) -> [Effect] {
        guard !self.state.isTerminal else { return [] }
        var effects: [Effect] = []
        if self.noteSpeculative(input, &effects) { return effects }
        switch input {
        case .splitsEnumerated(let splits): self.plan(splits, &effects)
        case .preparationFailed(let failure): self.failPreparation(failure, &effects)
        case .sinksPrepared: self.start(&effects)
        case .subtaskStarted(let attempt): self.noteStart(of: attempt)
        case .splitsRequested(let attempt): self.handOut(to: attempt, &effects)
        case .splitFinished(let split, let attempt): self.noteEnd(of: split, by: attempt)
        case .outputStored(let output, let attempt, let worker): self.note(output, by: attempt, on: worker, &effects)
        case .inputEnded(let attempt): self.noteEndOfInput(of: attempt, &effects)
        case .subtaskFinished(let attempt): self.finish(attempt, &effects)
        case .subtaskFailed(let attempt, let failure): self.fail(attempt, failure, &effects)
        case .subtaskCancelled(let attempt): self.end(attempt, as: .cancelled, &effects)
        case .workerLost(let worker, let attempts, let failure): self.lose(worker, attempts, failure, &effects)
        case .outputsFound(let outputs, let worker): self.find(outputs, on: worker, &effects)
        case .outputLost(let output, let failure): self.lose(output, failure, &effects)
        case .timePassed(let now): self.advanceTime(to: now, &effects)
        case .cancelRequested: self.cancel(&effects)
        case .sinksCommitted: self.endCommit(nil, &effects)
        case .commitFailed(let failure): self.endCommit(failure, &effects)
        case .sinksAborted: self.endAbort(&effects)
        }
        return effects
    }

    package var progress: JobProgress {
        JobProgress(
            splitCount: self.stages.reduce(0) { $0 + $1.splits.count },
            finishedSplitCount: self.stages.reduce(0) { $0 + $1.splits.finishedCount },
            weightBytes: self.stages.reduce(0) { $0 + $1.splits.weightBytes },
            finishedWeightBytes: self.stages.reduce(0) { $0 + $1.splits.finishedWeightBytes },
            stages: self.stages.map { stage in
                let members = self.subtasks[stage.positions]
                return JobProgress.StageProgress(
                    subtaskCount: members.count,
                    runningCount: members.count { $0.state == .running },
                    finishedCount: members.count { $0.state == .finished }
                )
            },
            restartCount: self.restartCount
        )
    }

    /// The scheduling properties of the job's stages.
    package var shapes: [StageShape] { self.stages.map(\.shape) }

    /// Returns the newest attempt of a subtask and its state, or nil before the job runs.
    package func attempt(of subtask: SubtaskID) -> (attempt: SubtaskAttempt, state: AttemptState)? {
        let execution = self.subtasks[self.position(of: subtask)]
        guard let state = execution.state else { return nil }
        return (execution.current, state)
    }

    /// Returns whether an attempt's output may become part of the job's result.
    package func mayContributeToResult(_ attempt: SubtaskAttempt) -> Bool {
        let position = self.position(of: attempt.subtask)
        let executions = [self.subtasks[position], self.speculative[position]].compactMap(\.self)
        return executions.contains { execution in
            execution.current == attempt && (execution.state == .finished || execution.isWorking)
        }
    }

    func position(of subtask: SubtaskID) -> Int {
        precondition(self.isMember(subtask), "only subtasks of the job report to it")
        return self.stages[subtask.stage.rawValue].positions.lowerBound + subtask.index
    }

    func isMember(_ subtask: SubtaskID) -> Bool {
        let stage = subtask.stage.rawValue
        return self.stages.indices.contains(stage) && (0..<self.stages[stage].positions.count).contains(subtask.index)
    }
}

/// The execution state of a subtask and its newest attempt.
struct SubtaskExecution: Sendable {
    let id: SubtaskID
    let readsSplits: Bool
    var attempt = AttemptNumber.first

    /// The highest attempt number that has been assigned to the subtask, including speculative attempts.
    var newest = AttemptNumber.first

    /// The state of the attempt, or nil before the first attempt.
    var state: AttemptState?

    /// The assigned splits that the attempt has not finished, in reading order.
    var openSplits: [SplitID] = []

    /// Whether the attempt has been notified that there are no more splits.
    var hasSplitsEnd = false

    /// The splits that the attempt has finished since it last stored an output.
    ///
    /// Used only with a stored shuffle.
    private(set) var readSplits: [SplitID] = []
    private(set) var readWeightBytes: Int64 = 0

    /// The time at which the attempt's current work started.
    ///
    /// For a reader, this is the time of its first split assignment since it last stored an output.
    var startedAt: Int64 = 0

    /// Whether the attempt is waiting for a response to its split request.
    var isIdle = false

    /// The subtask whose splits this attempt reads speculatively.
    ///
    /// The first attempt to store their output wins.
    var original: SubtaskID?

    /// Whether the attempt has received all of its input.
    var hasInput: Bool

    /// The stored result of an attempt that reads no splits.
    ///
    /// It is accepted only when the attempt finishes.
    var result: (output: ShuffleOutput, worker: WorkerID)?

    init(id: SubtaskID, shape: StageShape) {
        self.id = id
        self.readsSplits = shape.readsSplits
        self.hasInput = shape.inputs.isEmpty
    }

    mutating func noteEnd(of split: SplitID, weightBytes: Int64) {
        self.readSplits.append(split)
        self.readWeightBytes += weightBytes
    }

    /// Clears the finished splits after they have been stored or reassigned.
    mutating func forgetRead() {
        self.readSplits = []
        self.readWeightBytes = 0
    }

    var current: SubtaskAttempt { SubtaskAttempt(subtask: self.id, attempt: self.attempt) }
    var hasEnded: Bool { self.state?.hasEnded ?? true }
    var stage: Int { self.id.stage.rawValue }

    /// Whether the attempt has been scheduled, has not ended and is not being cancelled.
    var isWorking: Bool { !self.hasEnded && self.state != .cancelling }
    var isWaitingForSplits: Bool { self.isIdle && self.isWorking }
}
