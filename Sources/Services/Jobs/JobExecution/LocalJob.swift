package import ConnectorKit
package import JobsCore
package import CoreTypes
package import Engine
package import FluentSyntax
internal import JobPlan
internal import Platform
internal import Synchronization
package import Telemetry
package import WorkerService

/// A batch job that runs in this process, driven by the decisions of ``BatchCoordinator``.
///
/// Isolation: ``run()`` blocks the calling thread and is called once. Everything else may be called from any thread.
package final class LocalJob: Sendable {
    private struct State {
        var coordinator: BatchCoordinator
        var splits = ListedSplits()
        var outputs: [SubtaskAttempt: SubtaskOutput] = [:]
        /// The effects that the job's own thread performs, in order.
        var pending: [BatchCoordinator.Effect] = []
        var worker: Worker?
        var hasStarted = false
        var failures: [JobFailure] = []
        var spans = JobSpans()
    }

    package let id: JobID
    private let job: CompiledJob
    private let endpoints: WorkerEndpoints
    private let ends: JobEnds
    private let source: SourceFile
    private let threadCount: Int
    private let trace: SpanParent?
    private let counters = WorkerCounters()
    private let state: Mutex<State>
    private let wakeup = Wakeup()
    private let started = SystemMonotonicClock().now

    /// Prepares a run.
    ///
    /// `source` is the program that contains the job's functions, used in error messages. `trace` is the parent of the
    /// job's spans. `note` receives warnings that do not stop the job.
    package init(
        id: JobID,
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        source: SourceFile,
        threadCount: Int,
        trace: SpanParent? = nil,
        note: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.id = id
        self.job = job
        self.endpoints = endpoints
        self.ends = JobEnds(job: job, endpoints: endpoints, note: note)
        self.source = source
        self.threadCount = threadCount
        self.trace = trace
        self.state = Mutex(State(coordinator: BatchCoordinator(job: id, graph: job.graph)))
    }

    /// Runs the job to its end.
    package func run() -> JobSummary {
        // Create the worker before anything can start, so that a cancellation always reaches it.
        let worker = Worker(
            job: self.job,
            endpoints: self.endpoints,
            attempt: AttemptNumber.first.rawValue,
            threadCount: self.threadCount,
            counters: self.counters,
            report: self
        )
        self.state.withLock { state in
            state.worker = worker
            state.spans = JobSpans(self.job.graph.name, under: self.trace)
        }
        let (splits, input) = self.ends.listSplits(isCancelled: {
            self.state.withLock { $0.coordinator.state.isTerminal }
        })
        self.state.withLock { $0.splits = splits }
        self.report(input)
        while true {
            let next = self.state.withLock { state -> BatchCoordinator.Effect? in
                state.pending.isEmpty ? nil : state.pending.removeFirst()
            }
            if let effect = next {
                self.perform(effect)
            } else if self.state.withLock({ $0.coordinator.state.isTerminal }) {
                break
            } else {
                self.wakeup.wait()
            }
        }
        self.state.withLock { $0.worker }?.join()
        // Break the reference cycle with the worker, which reports to this job.
        self.state.withLock { $0.worker = nil }
        let summary = self.summary()
        self.state.withLock { $0.spans.end(summary) }
        return summary
    }

    package func cancel() {
        self.report(.cancelRequested)
    }

    /// Performs an effect that may block.
    private func perform(_ effect: BatchCoordinator.Effect) {
        let (splits, outputs) = self.state.withLock { ($0.splits, $0.outputs) }
        switch effect {
        case .prepareSinks: self.report(self.ends.prepareSinks(sparing: splits))
        case .commitSinks(let attempts): self.report(self.ends.commitSinks(outputs, of: attempts))
        case .abortSinks: self.report(self.ends.abortSinks())
        case .start, .stateChanged, .assign, .noMoreSplits, .store, .removeOutputs, .cancel, .failed:
            preconditionFailure("other effects are performed immediately")
        }
    }

    /// Starts the worker when the first attempt starts.
    ///
    /// The worker creates all subtasks together.
    ///
    /// If it was cancelled before it started, it ends them immediately.
    private func startWorker() {
        let worker = self.state.withLock { state -> Worker? in
            defer { state.hasStarted = true }
            return state.hasStarted ? nil : state.worker
        }
        do {
            try worker?.start()
        } catch {
            self.failSubtasks("\(error)")
        }
    }

    /// Fails every subtask with the given message.
    ///
    /// This is used when no thread could be started.
    private func failSubtasks(_ message: String) {
        for stage in self.job.graph.stages {
            for index in 0..<stage.parallelism {
                let subtask = SubtaskID(stage: stage.index, index: index)
                let attempt = SubtaskAttempt(subtask: subtask, attempt: .first)
                self.report(.subtaskFailed(attempt, JobFailure(.permanent, message: message)))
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
            metrics: self.counters.metrics,
            elapsed: SystemMonotonicClock().now - self.started
        )
    }

    package func snapshot() -> JobSnapshot {
        let (state, progress, total) = self.state.withLock {
            ($0.coordinator.state, $0.coordinator.progress, $0.splits.totalBytes)
        }
        return JobSnapshot(
            id: self.id,
            name: self.job.graph.name,
            state: state,
            totalBytes: total,
            metrics: self.counters.metrics,
            progress: progress,
            elapsed: SystemMonotonicClock().now - self.started
        )
    }
}

extension LocalJob: WorkerReport {
    /// Applies an input to the coordinator.
    ///
    /// Effects on subtasks are dispatched immediately, and the rest are deferred to the job's thread.
    package func report(_ input: BatchCoordinator.Input) {
        var starts = false
        var cancels = false
        self.state.withLock { state in
            state.spans.note(input)
            for effect in state.coordinator.step(input) {
                state.spans.note(effect)
                switch effect {
                case .stateChanged: break
                case .start: starts = true
                case .assign(let splits, let to): state.worker?.post(.assign(splits), to: to.subtask)
                case .noMoreSplits(let to): state.worker?.post(.noMoreSplits, to: to.subtask)
                case .store, .removeOutputs:
                    preconditionFailure("subtasks in one process exchange their output directly")
                case .cancel: cancels = true
                case .failed(let failure): state.failures.append(failure)
                case .prepareSinks, .commitSinks, .abortSinks: state.pending.append(effect)
                }
            }
        }
        if starts { self.startWorker() }
        if cancels { self.state.withLock { $0.worker }?.cancelAll() }
        self.wakeup.signal()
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
        var text = FailureText(source: self.source, sight: self.ends.sight)
        if case .evaluation(_, let place) = error, place.isGroup {
            text.misfits = self.state.withLock { $0.outputs.values.flatMap(\.misfits) }
        }
        return text.failure(of: error)
    }
}
