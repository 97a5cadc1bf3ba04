internal import ConnectorKit
package import CoreTypes
package import Engine
internal import FluentSyntax
internal import JobPlan
internal import JobsCore
internal import Locks
internal import Platform
internal import Storage
internal import Telemetry
package import WorkerService

/// A streaming job that runs in this process, controlled by ``CheckpointCoordinator``.
///
/// Isolation: ``run()`` blocks the calling thread and is called once. Everything else may be called from any thread.
package final class StreamJob: Sendable {
    struct State {
        var phase = JobState.created
        var worker: (any StreamExecution)?
        var ended = 0
        var failure: JobFailure?

        /// The record that was found to be out of time order, if the stream assumed ordered input.
        var disorder: TimedPlace?

        /// The mismatches of the earlier run, which apply until this run has read records to judge by.
        var restoredMismatches: [HealthWarning] = []

        /// The reason why the previous run ended without completing a checkpoint.
        var restartProblem: String?

        /// Whether a worker process of the stream was lost.
        var hasLostWorker = false
        var processes: [any LaunchedWorker] = []
        var isStopping = false

        /// A description of what the stream is waiting for before it starts to read.
        var startWait: String?

        /// The input that a system has reported not to exist, and that the starting stream waits for.
        var missingInput: String?

        /// Whether the status file was written while the stream was starting.
        var isStartShown = false

        /// Whether stopping the stream discards its open windows, because no checkpoint preserves them.
        var isCancelled = false
        var events: [StreamEvent] = []
        var splits: [SplitProgress] = []
        var rejected = RejectedExamples()
        var note: String?
        var monitor = StreamMonitor()
        var viewSchedule: ViewSchedule?
        var checkpoints = CheckpointHistory()
        var spans = StreamSpans()

        /// The reason why a delivery is being retried, if any.
        var deliveryProblem: String?
    }

    package let id: JobID
    let stream: CompiledStream
    let endpoints: StreamEndpoints
    let source: SourceFile

    /// The hashes of the definitions that compute the state, which each checkpoint stores.
    let fingerprints: [String: [String: UInt64]]
    let options: StreamOptions

    /// The settings for distributing the stream over worker processes, or nil if it runs entirely in this process.
    let distribution: StreamDistribution?

    /// The other workers if they write their own state and output, which they do not during a rolling upgrade.
    let members: MemberCalls?

    /// The place of this process's state and pending output, or nil if the stream takes no checkpoints.
    let files: WorkerFiles?
    private let trace: SpanParent?
    let counters: StreamCounters

    /// Whether waiting messages start a checkpoint, which would make the files of other sinks small.
    let deliversPromptly: Bool
    let warnings: StreamWarnings

    /// Whether an earlier run of the same program has seen every field that it reads.
    let hasSeenFields = Atomic(false)
    let state = Mutex(State())
    let wakeup = Wakeup()
    let tenant: Tenant? = Tenant.current
    let started = SystemMonotonicClock().now

    /// Prepares a run.
    ///
    /// `source` is the program that contains the stream's functions, used in error messages. `trace` is the parent of
    /// its spans.
    init(
        id: JobID,
        stream: CompiledStream,
        endpoints: StreamEndpoints,
        source: SourceFile,
        options: StreamOptions,
        distribution: StreamDistribution? = nil,
        trace: SpanParent? = nil
    ) {
        self.id = id
        self.stream = stream
        self.endpoints = endpoints
        self.source = source
        var fingerprints: [String: [String: UInt64]] = stream.plan.fingerprints
        // A changed view is rebuilt unless its state remains valid.
        if options.view == nil, !stream.operatorShapes.isEmpty {
            let hash: UInt64 = CheckpointManifest.hash(source.bytes)
            fingerprints[CodeFingerprint.owner(CodeFingerprint.program)] = [
                CodeFingerprint.text: hash, CodeFingerprint.parameters: options.parameterHash,
            ]
        }
        self.fingerprints = fingerprints
        var paced = options
        let intervals = endpoints.sinks.compactMap {
            $0.sink.capabilities.checkpointInterval?(options.requestedInterval)
        }
        if let longest = intervals.max() { paced.checkpoints.interval = longest }
        self.deliversPromptly =
            options.requestedInterval == nil && CheckpointFormats.hasSections && intervals.isEmpty
            && !endpoints.sinks.contains {
                $0.sink.capabilities.writesFiles && ![.deadLetters, .late].contains($0.name)
            }
        let warnings = StreamWarnings(options)
        paced.warn = { warnings.report(HealthWarning(.other, .note, $0)) }
        stream.warnings?.deliver(to: paced.warn)
        self.warnings = warnings
        self.options = paced
        self.distribution = distribution
        let files = options.stateDirectory.map { WorkerFiles(index: 0, directory: $0, locator: options.locator) }
        self.files = files
        // The readers of a view expect its rows beside its manifest.
        let canShare = CheckpointFormats.hasShares && options.view == nil && (options.store == nil) == (files == nil)
        self.members = (canShare ? distribution : nil).map {
            let share = StreamShare(parallelism: stream.parallelism, processCount: $0.settings.processCount, place: 0)
            return MemberCalls(share: share, files: files)
        }
        self.trace = trace
        self.counters = StreamCounters(parallelism: stream.parallelism, stageCount: stream.stageCount)
    }

    var subtaskCount: Int { (1 + self.stream.stageCount) * self.stream.parallelism }

    /// The time in milliseconds since the stream started.
    var now: Int64 { (SystemMonotonicClock().now - self.started).milliseconds }

    /// Returns the caller under which connectors add their warnings to the stream's health.
    func caller(isCancelled: @escaping @Sendable () -> Bool) -> ConnectorCaller {
        let warnOfLoss: @Sendable (String) -> Void = { [warnings] in warnings.report(.init(.lostOutput, .warning, $0)) }
        var caller = ConnectorCaller(warn: self.options.warn, warnOfLoss: warnOfLoss, isCancelled: isCancelled)
        caller.noteMissingInput = { [weak self] name in self?.state.withLock { $0.missingInput = name } }
        return caller
    }

    /// Runs the stream until its input ends, it fails, or it is stopped.
    package func run() -> JobSummary {
        self.state.withLock { $0.spans = StreamSpans(self.stream.name, under: self.trace) }
        var runner = StreamRunner(job: self)
        self.options.sampled?.add(self)
        runner.run()
        self.options.sampled?.remove(self)
        // Break the reference cycle with the worker, which reports to this job.
        self.state.withLock { $0.worker = nil }
        self.endProcesses()
        self.reportFindings()
        let summary = self.summary()
        self.state.withLock { $0.spans.end(summary) }
        return summary
    }

    /// Asks the stream to stop.
    ///
    /// If it has a checkpoint store, it takes a final checkpoint first.
    package func cancel() {
        self.state.withLock { $0.isStopping = true }
        if self.tenant?.isEvicted == true { self.fail(JobFailure(.permanent, message: "the stream has been stopped")) }
        self.wakeup.signal()
    }

    package func snapshot() -> JobSnapshot {
        let phase = self.state.withLock { $0.phase }
        return JobSnapshot(
            id: self.id,
            name: self.stream.name,
            state: phase,
            totalBytes: 0,
            inputBytes: self.counters.inputBytes,
            inputRecords: self.counters.inputRecords,
            mappedPairs: self.counters.mappedPairs,
            reducedKeys: self.counters.firings,
            outputRecords: self.counters.outputRecords,
            spilledBytes: self.counters.spilledBytes,
            progress: .none,
            elapsed: SystemMonotonicClock().now - self.started,
            stream: self.metrics
        )
    }

    private var sight: RecordExcerpt { RecordExcerpt(self.endpoints.sources.parts.map(\.source)) }

    private func summary() -> JobSummary {
        var metrics = self.metrics
        metrics.note = metrics.note ?? metrics.status.warning
        if let text = self.state.withLock({ $0.checkpoints.keptSummary }) {
            // The result of a cluster's job has its log, but not this note.
            if self.options.locator != nil { self.warnings.log(text) }
            metrics.note = metrics.note.map { "\($0); \(text)" } ?? text
        }
        let (phase, failure, rejected) = self.state.withLock { ($0.phase, $0.failure, $0.rejected) }
        var summary = JobSummary(
            id: self.id,
            name: self.stream.name,
            state: phase,
            failure: failure?.message ?? "",
            isReaderGone: failure?.cause == .readerGone,
            input: self.endpoints.sources.summary,
            output: self.outputSummary,
            inputBytes: self.counters.inputBytes,
            inputRecords: self.counters.inputRecords,
            mappedPairs: self.counters.mappedPairs,
            reducedKeys: self.counters.firings,
            outputRecords: self.counters.outputRecords,
            outputBytes: self.counters.outputBytes,
            spilledBytes: self.counters.spilledBytes,
            spilledRuns: self.counters.spilledRuns,
            rejectedRecords: self.counters.rejectedRecords,
            rejectedExamples: rejected.records.map { FailureText.text(of: $0, self.sight) },
            elapsed: SystemMonotonicClock().now - self.started,
            stream: metrics
        )
        summary.isOutage = failure?.isOutage == true
        summary.isRefusal = failure?.isRefusal == true
        summary.fault = failure?.fault
        return summary
    }
}

/// An event that is reported to a stream's control thread.
enum StreamEvent {
    case snapshot(SubtaskSnapshot, StreamSubtaskID, checkpoint: Int64)

    /// A checkpoint was written, or writing it failed.
    case stored(Int64, Result<CheckpointManifest, CheckpointError>)

    /// A subtask has finished.
    ///
    /// Its final snapshot is included in every later checkpoint, but its outputs only in the next one.
    case finished(SubtaskSnapshot, StreamSubtaskID)
}

extension StreamJob: StreamReport {
    package func snapshot(_ snapshot: SubtaskSnapshot, of subtask: StreamSubtaskID, checkpoint: Int64) {
        self.state.withLock { $0.events.append(.snapshot(snapshot, subtask, checkpoint: checkpoint)) }
        self.wakeup.signal()
    }

    package func finished(_ subtask: StreamSubtaskID, _ remainder: SubtaskRemainder) {
        self.state.withLock { state in
            state.ended += 1
            state.spans.end(subtask)
            state.splits += remainder.splits
            for record in remainder.rejected { state.rejected.add(record) }
            let content: SubtaskSnapshot.Content =
                subtask.stage == .source ? .source(remainder.splits) : .state(.nothing)
            state.events.append(.finished(SubtaskSnapshot(content: content, outputs: remainder.outputs), subtask))
        }
        self.wakeup.signal()
    }

    package func failed(_ subtask: StreamSubtaskID, _ error: EngineError) {
        if case .disordered(let record) = error { self.state.withLock { $0.disorder = $0.disorder ?? record } }
        let text = FailureText(source: self.source, sight: self.sight, skipAdvice: self.stream.external?.skipAdvice)
        let failure = text.failure(of: error)
        self.fail(failure)
        self.state.withLock { state in
            state.ended += 1
            state.spans.end(subtask, failure: failure.message)
        }
        self.wakeup.signal()
    }

    package func cancelled(_ subtask: StreamSubtaskID) {
        self.state.withLock { state in
            state.ended += 1
            state.spans.end(subtask, failure: "the subtask was cancelled")
        }
        self.wakeup.signal()
    }

    /// Cancels all subtasks.
    ///
    /// The first failure becomes the job's failure.
    func fail(_ failure: JobFailure) {
        let worker = self.state.withLock { state -> (any StreamExecution)? in
            if state.failure == nil { state.failure = failure }
            state.phase = .failing
            return state.worker
        }
        worker?.cancelAll()
    }
}

extension Duration {
    /// The duration in whole milliseconds.
    var milliseconds: Int64 {
        let (seconds, attoseconds) = self.components
        return seconds * 1_000 + attoseconds / 1_000_000_000_000_000
    }
}
