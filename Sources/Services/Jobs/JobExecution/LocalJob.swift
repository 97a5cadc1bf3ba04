package import ConnectorKit
package import CoreTypes
package import Engine
package import FluentSyntax
internal import JobPlan
package import JobsCore
internal import Locks
internal import Platform
package import Telemetry
package import WorkerService

/// A batch job that runs in this process, controlled by ``BatchCoordinator``.
///
/// Isolation: ``run()`` blocks the calling thread and is called once. Everything else may be called from any thread.
package final class LocalJob: Sendable {
    private struct State {
        var coordinator: BatchCoordinator
        var splits = ListedSplits()
        var outputs: [SubtaskAttempt: SubtaskOutput] = [:]
        /// The queue of actions for the job's control thread.
        var pending: [BatchCoordinator.Effect] = []
        var failures: [JobFailure] = []
        var spans = JobSpans()
        var meter = BatchMeter()
    }

    package let id: JobID
    private let ends: JobEnds
    private let caller = BatchCaller()

    /// The program that contains the functions of a map-reduce job, or nil for a graph.
    private let source: SourceFile?
    private let worker: LocalWorker
    private let trace: SpanParent?
    private let state: Mutex<State>
    private let wakeup = Wakeup()
    private let started = SystemMonotonicClock().now

    /// Prepares a run of a map-reduce job, whose stages run concurrently.
    ///
    /// `source` is the program that contains the job's functions, used in error messages. `trace` is the parent of the
    /// job's spans. `note` receives warnings that do not stop the job.
    package convenience init(
        id: JobID,
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        source: SourceFile,
        threadCount: Int,
        trace: SpanParent? = nil,
        note: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        let ends = JobEnds(work: BatchWork(job, endpoints), note: note)
        self.init(id: id, ends: ends, source: source, threadCount: threadCount, trace: trace)
    }

    /// Prepares a run of a graph, whose stages run one at a time and keep their intermediate results in memory.
    ///
    /// `trace` is the parent of the job's spans.
    package convenience init(id: JobID, graph: any GraphJob, threadCount: Int, trace: SpanParent? = nil) {
        let ends = JobEnds(work: BatchWork(graph), note: { _ in })
        self.init(id: id, ends: ends, source: nil, threadCount: threadCount, trace: trace)
    }

    private init(id: JobID, ends: JobEnds, source: SourceFile?, threadCount: Int, trace: SpanParent?) {
        self.id = id
        self.ends = ends
        self.source = source
        self.worker = LocalWorker(ends.work, threadCount: threadCount)
        self.trace = trace
        let coordination = ends.coordination(workerCount: nil)
        self.state = Mutex(
            State(coordinator: BatchCoordinator(job: id, stages: ends.work.stages, configuration: coordination))
        )
    }

    /// Runs the job to completion.
    package func run() -> JobSummary { self.caller.run(self.runToEnd) }

    private func runToEnd() -> JobSummary {
        let work = self.ends.work
        self.state.withLock { $0.spans = JobSpans(work.name, stages: work.stages, under: self.trace) }
        let (splits, input) = self.ends.listSplits(isCancelled: {
            self.state.withLock { $0.coordinator.state.isTerminal }
        })
        self.state.withLock { $0.splits = splits }
        self.report(input)
        while true {
            let (next, isOver) = self.state.withLock { state in
                (state.pending.isEmpty ? nil : state.pending.removeFirst(), state.coordinator.state.isTerminal)
            }
            if let effect = next {
                self.perform(effect)
            } else if isOver {
                break
            } else {
                self.wakeup.wait()
            }
        }
        self.worker.join()
        let summary = self.summary()
        self.state.withLock { $0.spans.end(summary) }
        return summary
    }

    package func cancel() {
        self.report(.cancelRequested)
        self.caller.cancel()
    }

    /// Performs an effect that may block.
    private func perform(_ effect: BatchCoordinator.Effect) {
        let (splits, outputs) = self.state.withLock { ($0.splits, $0.outputs) }
        switch effect {
        case .prepareSinks: self.report(self.ends.prepareSinks(sparing: splits))
        case .commitSinks(let attempts):
            self.report(
                self.ends.commitSinks(outputs, of: attempts, counters: .sum(of: outputs.values.map(\.counters)))
            )
        case .abortSinks: self.report(self.ends.abortSinks())
        case .start, .stateChanged, .assign, .noMoreSplits, .store, .removeOutputs, .cancel, .failed:
            preconditionFailure("other effects are performed immediately")
        }
    }

    /// Starts the attempts that have been registered with the worker, or fails them if no thread can be started.
    ///
    /// An attempt that was cancelled in the meantime ends immediately.
    private func begin(_ attempts: [SubtaskAttempt]) {
        do {
            try self.worker.begin(stage: attempts.reduce(.max) { min($0, $1.subtask.stage.rawValue) })
        } catch {
            for attempt in attempts {
                self.report(.subtaskFailed(attempt, JobFailure(.permanent, message: "\(error)")))
            }
        }
    }

    private func summary() -> JobSummary {
        let (state, outputs, failures) = self.state.withLock { ($0.coordinator.state, $0.outputs, $0.failures) }
        return self.ends.summary(
            of: self.id,
            state: state,
            failure: failures.last,
            outputs: outputs,
            metrics: BatchMetrics(subtasks: self.worker.metrics),
            counters: .sum(of: outputs.values.map(\.counters)),
            elapsed: SystemMonotonicClock().now - self.started
        )
    }

    package func snapshot() -> JobSnapshot {
        let metrics = BatchMetrics(subtasks: self.worker.metrics)
        let elapsed = SystemMonotonicClock().now - self.started
        return self.state.withLock { state in
            state.meter.take(metrics, at: elapsed.milliseconds)
            return self.ends.snapshot(
                of: state.coordinator,
                totalBytes: state.splits.totalBytes,
                metrics: metrics,
                meter: self.ends.work.graph == nil ? nil : state.meter,
                elapsed: elapsed
            )
        }
    }
}

extension LocalJob: WorkerReport {
    /// Applies an input to the coordinator.
    ///
    /// Effects on subtasks are dispatched immediately, and the rest are deferred to the job's thread.
    package func report(_ input: BatchCoordinator.Input) {
        var starts: [SubtaskAttempt] = []
        let hasWork = self.state.withLock { state in
            state.spans.note(input)
            for effect in state.coordinator.step(input) {
                state.spans.note(effect)
                switch effect {
                case .stateChanged: break
                case .start(let attempt): starts.append(attempt)
                case .assign(let splits, let to): self.worker.post(.assign(splits), to: to.subtask)
                case .noMoreSplits(let to): self.worker.post(.noMoreSplits, to: to.subtask)
                case .store(let to): self.worker.post(.store, to: to.subtask)
                case .removeOutputs: preconditionFailure("a job in one process never restarts")
                case .cancel(let attempt): self.worker.cancel(attempt.subtask)
                case .failed(let failure): state.failures.append(failure)
                case .prepareSinks, .commitSinks, .abortSinks: state.pending.append(effect)
                }
            }
            // Register the attempts under the lock, so that a cancellation cannot miss them.
            if !starts.isEmpty { self.worker.open(starts, report: self) }
            return !state.pending.isEmpty || state.coordinator.state.isTerminal
        }
        if !starts.isEmpty { self.begin(starts) }
        if hasWork { self.wakeup.signal() }
    }

    package func deliver(_ output: SubtaskOutput, of attempt: SubtaskAttempt) {
        self.state.withLock { $0.outputs[attempt] = output }
    }

    package func split(_ id: SplitID) -> Split {
        guard let split = self.state.withLock({ $0.splits[id] }) else {
            preconditionFailure("only enumerated splits are assigned")
        }
        return split
    }

    package func failure(_ error: EngineError) -> JobFailure {
        guard let source else { return JobFailure(.permanent, message: "internal error: \(error)") }
        var text = FailureText(source: source, sight: self.ends.sight)
        if case .evaluation(_, let place) = error, place.isGroup {
            text.misfits = self.state.withLock { $0.outputs.values.flatMap(\.misfits) }
        }
        return text.failure(of: error)
    }
}
