internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import Environment
internal import JobPlan
internal import WorkerService

/// The job manager's connections to its workers.
protocol WorkerLinks: Sendable {
    func send(_ message: ManagerMessage, to worker: WorkerID)

    /// Returns the address at which a worker accepts connections from other workers, or nil if it is not connected.
    func address(of worker: WorkerID) -> WorkerAddress?
    func close()
}

extension WorkerListener: WorkerLinks {}

/// The mutable state of a ``DistributedJob``, including its coordinator and its worker fleet.
///
/// Isolation: the job's lock. While it is held, messages are not sent but only queued, in the order of the
/// coordinator's decisions.
struct DistributedJobState {
    /// An effect that may block, and is therefore performed on the job's own thread.
    enum DeferredEffect {
        case launch(WorkerID)
        case prepareSinks
        case commitSinks([SubtaskAttempt])
        case abortSinks
        /// A message for the user.
        case notify(String)
    }

    private(set) var coordinator: BatchCoordinator
    private(set) var fleet: WorkerFleet
    var deferred: [DeferredEffect] = []
    var splits = ListedSplits()

    /// The job if it is a graph, the summaries of its stored outputs, and the last directive of each stage.
    var graph: (any GraphJob)?
    private var summaries: [ShuffleOutput.ID: [UInt8]] = [:]
    private var directives: [Int: (run: RegionNumber, bytes: [UInt8])] = [:]
    private(set) var failures: [JobFailure] = []

    /// The outputs of the attempts that have not been lost or superseded.
    var outputs: [SubtaskAttempt: SubtaskOutput] = [:]

    /// The metrics of attempts, excluding work that produced stored shuffle output.
    ///
    /// `outputMetrics` holds the metrics for each stored output.
    var metrics: [SubtaskAttempt: WorkMetrics] = [:]
    private(set) var outputMetrics: [ShuffleOutput.ID: WorkMetrics] = [:]

    /// The counters of each stored output that has any.
    private var outputCounters: [ShuffleOutput.ID: JobCounters] = [:]

    /// The counters of the whole job, which are known once its sinks are being committed.
    private(set) var counters: JobCounters = JobCounters()

    /// The subtask that produced each stored shuffle output, if known to this run.
    private(set) var outputProducers: [ShuffleOutput.ID: SubtaskID] = [:]

    /// The byte offset of the most recent read in each split.
    ///
    /// Only retried attempts report it.
    var offsets: [SplitID: Int64] = [:]

    /// The sinks that are inaccessible to some of the workers that should write to them.
    var unseen: Set<String> = []

    /// Whether another run of the job has superseded this one.
    var isReplaced = false

    /// The connections to the workers, or nil before the sinks are prepared.
    var listener: (any WorkerLinks)?
    var manager: ManagerAddress?

    /// The number of attempted process launches.
    var launchedCount = 0
    var processes: [WorkerID: any LaunchedWorker] = [:]

    /// The failure of each worker that has exited or was stopped because of a permanent error.
    var verdicts: [WorkerID: JobFailure] = [:]

    /// The reason for stopping each worker that will be restarted.
    var dropReasons: [WorkerID: String] = [:]
    private(set) var endedWorkers: Set<WorkerID> = []
    var spans = JobSpans()
    var meter = BatchMeter()

    /// The directory in which workers on this machine store shuffle output.
    var scratch: (any ScratchDirectory)?

    init(job: JobID, stages: [StageShape], coordination: CoordinationConfiguration) {
        self.coordinator = BatchCoordinator(job: job, stages: stages, configuration: coordination)
        self.fleet = WorkerFleet(stages: stages, workerCount: coordination.workerCount)
    }

    /// Applies an input to the coordinator and performs its effects.
    mutating func step(_ input: BatchCoordinator.Input) {
        var starts: [SubtaskAttempt] = []
        var stops: [SubtaskAttempt] = []
        if case .subtaskStarted(let attempt) = input {
            self.spans.note(input, worker: self.fleet.place(of: attempt))
        } else {
            self.spans.note(input)
        }
        for effect in self.coordinator.step(input) {
            self.spans.note(effect)
            switch effect {
            case .stateChanged: break
            case .start(let attempt): starts.append(attempt)
            case .assign(let ids, let attempt):
                let isWatched = ids.contains { self.coordinator.isSuspect($0) }
                let splits = ids.compactMap { self.splits[$0] }
                self.send(.assign(splits, to: attempt, isWatched: isWatched), about: attempt)
            case .noMoreSplits(let attempt): self.send(.noMoreSplits(attempt), about: attempt)
            case .store(let attempt): self.send(.store(attempt), about: attempt)
            case .removeOutputs: self.removeOutputs()
            case .cancel(let attempt): stops.append(attempt)
            case .prepareSinks: self.deferred.append(.prepareSinks)
            case .commitSinks(let attempts):
                self.counters = self.acceptedCounters
                self.deferred.append(.commitSinks(attempts))
            case .abortSinks: self.deferred.append(.abortSinks)
            case .failed(let failure): self.note(failure)
            }
        }
        if self.coordinator.state == .running || self.coordinator.state == .restarting { self.forgetFailed(input) }
        if !stops.isEmpty { self.perform(self.fleet.step(.cancel(stops))) }
        // All attempts started in one step belong to the same stage.
        if let stage = starts.first?.subtask.stage.rawValue {
            self.perform(self.fleet.step(.start(starts, senders: self.coordinator.senders(to: stage))))
        }
    }

    /// The counters of the stored outputs and attempts that make up the result, which cover each record and key once.
    private var acceptedCounters: JobCounters {
        let stored: [JobCounters] = self.coordinator.outputIDs.compactMap { self.outputCounters[$0] }
        let finished: [JobCounters] = self.outputs.compactMap { attempt, output in
            self.coordinator.mayContributeToResult(attempt) ? output.counters : nil
        }
        return JobCounters.sum(of: stored + finished)
    }

    /// Instructs the workers to remove their stored shuffle output.
    func removeOutputs() {
        for worker in self.processes.keys { self.listener?.send(.removeOutputs, to: worker) }
    }

    /// Discards the outputs and metrics of attempts that will be retried.
    private mutating func forgetFailed(_ input: BatchCoordinator.Input) {
        switch input {
        case .subtaskFinished, .subtaskFailed, .subtaskCancelled, .workerLost, .outputLost, .outputStored: break
        default: return
        }
        self.outputs = self.outputs.filter { self.coordinator.mayContributeToResult($0.key) }
        self.metrics = self.metrics.filter { self.coordinator.mayContributeToResult($0.key) }
    }

    /// Records that a worker has stored shuffle output on its disk.
    ///
    /// `attempt` is the attempt that just produced the output, or nil if an earlier worker produced it.
    mutating func keep(_ stored: StoredOutput, of attempt: SubtaskAttempt?) {
        self.outputMetrics[stored.output.id] = stored.metrics
        if !stored.counters.isEmpty { self.outputCounters[stored.output.id] = stored.counters }
        guard let attempt else { return }
        if !stored.summary.isEmpty { self.summaries[stored.output.id] = stored.summary }
        self.outputProducers[stored.output.id] = attempt.subtask
        self.metrics[attempt] = nil
    }

    /// The metrics of all work that has not been lost or superseded.
    var currentMetrics: BatchMetrics {
        var found: [SubtaskID: [WorkMetrics]] = [:]
        var reused: [Int: [WorkMetrics]] = [:]
        for id in self.coordinator.outputIDs {
            guard let metrics = self.outputMetrics[id], let stage = self.coordinator.stage(of: id) else { continue }
            if let producer = self.outputProducers[id] {
                found[producer, default: []].append(metrics)
            } else {
                reused[stage, default: []].append(metrics)
            }
        }
        for (attempt, metrics) in self.metrics { found[attempt.subtask, default: []].append(metrics) }
        let subtasks = self.coordinator.shapes.enumerated().map { stage, shape in
            (0..<shape.parallelism).map { index in
                WorkMetrics.sum(of: found[SubtaskID(stage: StageIndex(rawValue: stage), index: index)] ?? [])
            }
        }
        return BatchMetrics(subtasks: subtasks, reused: reused)
    }

    /// Applies an input to the worker fleet and performs its effects.
    mutating func step(_ input: WorkerFleet.Input) { self.perform(self.fleet.step(input)) }

    private mutating func perform(_ effects: [WorkerFleet.Effect]) {
        for effect in effects {
            switch effect {
            case .launch(let worker): self.deferred.append(.launch(worker))
            case .open(let run, let worker):
                var plan = self.plan(of: run, for: worker)
                if let stage = self.fleet.consumingStage(of: run) {
                    plan.directive = self.directive(of: stage, in: run)
                }
                self.listener?.send(.open(plan, self.fleet.attempts(of: run, on: worker)), to: worker)
            case .begin(let run, let worker): self.listener?.send(.begin(run), to: worker)
            case .cancel(let attempts, let worker): self.listener?.send(.cancel(attempts), to: worker)
            case .lost(let attempts, let worker):
                let failure = self.verdicts[worker] ?? JobFailure(.transient, message: "a worker was lost")
                self.step(.workerLost(worker, attempts, failure))
            case .cancelled(let attempts):
                for attempt in attempts { self.step(.subtaskCancelled(attempt)) }
            }
        }
    }

    /// Records that a worker has ended.
    ///
    /// `failure` becomes the reason unless one has already been recorded.
    mutating func lose(_ worker: WorkerID, _ failure: JobFailure) {
        guard self.endedWorkers.insert(worker).inserted else { return }
        if self.verdicts[worker] == nil { self.verdicts[worker] = failure }
        self.step(.lost(worker))
    }

    private func send(_ message: ManagerMessage, about attempt: SubtaskAttempt) {
        let place = self.fleet.place(of: attempt)
        if let worker = self.fleet.worker(at: place) { self.listener?.send(message, to: worker) }
    }

    /// Returns the directive of the stage that a region runs, which is the same for all of the region's workers.
    private mutating func directive(of stage: Int, in run: RegionNumber) -> [UInt8] {
        if let known = self.directives[stage], known.run == run { return known.bytes }
        guard let graph else { return [] }
        var summaries: [Int: [[UInt8]]] = [:]
        for id in self.summaries.isEmpty ? [] : self.coordinator.outputIDs {
            guard let producer = self.coordinator.stage(of: id), graph.stages[stage].inputs.contains(producer) else {
                continue
            }
            summaries[producer, default: []].append(self.summaries[id] ?? [])
        }
        do {
            let bytes = try graph.directive(
                forStage: stage,
                summaries: summaries,
                previous: self.directives[stage]?.bytes
            )
            self.directives[stage] = (run, bytes)
            return bytes
        } catch {
            // The subtasks fail without a directive, and this is the reason.
            self.failures.append(error)
            return []
        }
    }

    private func plan(of run: RegionNumber, for worker: WorkerID) -> ExchangePlan {
        let addresses = self.fleet.places(of: run).compactMap { place in
            self.fleet.worker(at: place).flatMap { self.listener?.address(of: $0) }
        }
        guard let stage = self.fleet.consumingStage(of: run) else {
            return ExchangePlan(region: run, place: worker.place, consumers: [:], producers: [], addresses: addresses)
        }
        let outputs = self.coordinator.outputs(on: worker, for: stage)
        return ExchangePlan(
            region: run,
            place: worker.place,
            stage: stage,
            consumers: self.fleet.consumers(of: run),
            producers: self.coordinator.senders(to: stage),
            outputs: outputs,
            outputStages: outputs.compactMap { self.coordinator.stage(of: $0) },
            addresses: addresses
        )
    }

    private mutating func note(_ failure: JobFailure) {
        guard !failure.places.isEmpty else {
            self.failures.append(failure)
            if self.coordinator.state == .restarting || self.coordinator.state == .running {
                self.deferred.append(.notify("\(failure.message); restarting its work"))
            }
            return
        }
        let places = failure.places.map(self.text).joined(separator: ", or ")
        let message =
            "\(self.coordinator.configuration.lossLimit) worker processes were lost while processing the same input: "
            + "\(places); last failure: \(failure.message); inspect those records, or give the job more memory"
        self.failures.append(JobFailure(failure.cause, message: message, fault: failure.fault))
    }

    private func text(of place: WorkPlace) -> String {
        switch place {
        case .split(let id):
            guard let split = self.splits[id] else { return "split \(id.rawValue)" }
            if let offset = self.offsets[id] { return "\(split.resource), in the records starting at byte \(offset)" }
            return split.end.map { "\(split.resource), bytes \(split.start) to \($0)" } ?? split.resource
        case .subtask(let subtask):
            return "\(self.coordinator.shapes[subtask.stage.rawValue].title) subtask \(subtask.index)"
        }
    }
}
