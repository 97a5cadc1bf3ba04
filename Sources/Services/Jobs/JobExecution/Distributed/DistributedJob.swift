internal import ConnectorKit
package import JobsCore
package import CoreTypes
package import Engine
internal import Environment
internal import JobPlan
internal import Platform
package import SecureChannels
internal import Synchronization
package import Telemetry
package import WorkerService

/// A batch job that runs on worker processes, driven by the decisions of ``BatchCoordinator`` and ``WorkerFleet``.
///
/// This process lists the splits, assigns them, and commits what the workers wrote. It runs none of the job's
/// functions. A lost worker is replaced, and its work restarts as a new attempt.
///
/// Isolation: ``run()`` blocks the calling thread and is called once. Everything else may be called from any thread.
package final class DistributedJob: Sendable {
    /// The settings that control how a job is distributed.
    package struct Settings: Sendable {
        /// The number of workers, which must be at least 1.
        package var workerCount = 1

        /// The address at which workers reach this process.
        package var host = "127.0.0.1"

        /// The human-readable name of this process's location.
        package var place = "this machine"

        /// The TLS configuration of this node, or nil if its cluster does not use TLS.
        package var security: NodeTLS?

        /// The local directory in which workers store shuffle output, or nil if each worker has its own.
        package var outputDirectory: String?

        /// Returns whether stored shuffle output must be kept after this run ends, because another run will resume the
        /// job.
        package var keepsOutput: @Sendable () -> Bool = { false }

        /// Returns the indices of the workers that can read a listed split, or nil if all can.
        package var places: @Sendable (SplitID) -> Set<Int>? = { _ in nil }

        /// Returns false if another run has superseded this one.
        ///
        /// It is called before output is made visible.
        package var mayCommit: @Sendable () -> Bool = { true }

        /// The restart policy, which determines how often the job restarts after losing a worker before it fails.
        package var coordination = CoordinationConfiguration()

        package init() {
            self.coordination.restartLimit = Self.restartLimitStandard
        }

        /// The default restart limit.
        ///
        /// Machines fail occasionally, but more failures than this indicate a persistent problem.
        private static let restartLimitStandard = 10
    }

    package let id: JobID
    let job: CompiledJob
    let ends: JobEnds
    let settings: Settings
    let launcher: any WorkerLauncher
    private let trace: SpanParent?

    /// The job's sink, which also accepts output from workers that cannot write to it themselves.
    let output: GatheredSink
    let deadLetters: GatheredSink?
    private let description: JobDescription
    let state: Mutex<DistributedJobState>
    let wakeup = Wakeup()
    private let started = SystemMonotonicClock().now

    /// Prepares a run.
    ///
    /// - Parameters:
    ///   - id: The identifier of the run.
    ///   - job: The compiled job, which the workers also compile from `description`.
    ///   - endpoints: The source and sinks that this process lists, prepares and commits.
    ///   - description: The job description for the workers, to which the sink tickets are added.
    ///   - settings: How the job is distributed.
    ///   - launcher: Starts the workers.
    ///   - trace: The parent of the job's spans.
    ///   - note: Receives warnings that do not stop the job.
    package init(
        id: JobID,
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        description: JobDescription,
        settings: Settings,
        launcher: any WorkerLauncher,
        trace: SpanParent? = nil,
        note: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.id = id
        self.job = job
        self.output = GatheredSink(endpoints.sink, store: endpoints.spill)
        self.deadLetters = endpoints.deadLetters.map { GatheredSink($0, store: endpoints.spill) }
        let endpoints = WorkerEndpoints(
            source: endpoints.source,
            sink: self.output,
            deadLetters: self.deadLetters,
            spill: endpoints.spill
        )
        self.ends = JobEnds(job: job, endpoints: endpoints, note: note)
        self.description = description
        self.settings = settings
        self.launcher = launcher
        self.trace = trace
        var coordination = settings.coordination
        coordination.shuffle = .stored
        coordination.workerCount = settings.workerCount
        // Dead letters are written separately from the output, so those of a lost reader are lost with it.
        coordination.isRepeatable = job.isRepeatable && endpoints.deadLetters == nil
        self.state = Mutex(
            DistributedJobState(
                coordinator: BatchCoordinator(job: id, graph: job.graph, configuration: coordination),
                fleet: WorkerFleet(stages: job.graph.stageShapes, workerCount: settings.workerCount)
            )
        )
    }

    /// Runs the job to its end.
    package func run() -> JobSummary {
        self.state.withLock { $0.spans = JobSpans(self.job.graph.name, under: self.trace) }
        let (splits, input) = self.ends.listSplits(
            places: self.settings.places,
            isCancelled: { self.state.withLock { $0.coordinator.state.isTerminal } }
        )
        self.state.withLock { $0.splits = splits }
        self.step(input)
        var checkedAt: Int64 = 0
        while true {
            let next = self.state.withLock { state -> DistributedJobState.DeferredEffect? in
                state.deferred.isEmpty ? nil : state.deferred.removeFirst()
            }
            if let effect = next {
                self.perform(effect)
            } else if self.state.withLock({ $0.coordinator.state.isTerminal }) {
                break
            } else {
                self.wakeup.wait(milliseconds: Self.tickMilliseconds)
                let now = (SystemMonotonicClock().now - self.started).milliseconds
                guard now - checkedAt >= Self.tickMilliseconds else { continue }
                checkedAt = now
                self.state.withLock { state in
                    state.sample(self.parallelisms, at: now)
                    state.step(.timePassed(now))
                }
                self.launcher.retryPlacement()
            }
        }
        self.endWorkers()
        let summary = self.summary()
        self.state.withLock { $0.spans.end(summary) }
        return summary
    }

    /// The interval between checks of how long the subtasks are taking.
    private static let tickMilliseconds: Int64 = 1_000

    package func cancel() { self.step(.cancelRequested) }

    /// Applies an input to the coordinator.
    ///
    /// Effects that may block are deferred to the job's own thread.
    func step(_ input: BatchCoordinator.Input) {
        self.state.withLock { $0.step(input) }
        self.wakeup.signal()
    }

    private func perform(_ effect: DistributedJobState.DeferredEffect) {
        switch effect {
        case .launch(let worker): self.launch(worker)
        case .prepareSinks: self.step(self.prepareSinks())
        case .commitSinks(let attempts):
            guard self.settings.mayCommit() else {
                self.state.withLock { $0.isReplaced = true }
                let reason =
                    "another run has taken over the job, or a majority of the cluster's voters is not responding"
                return self.step(.commitFailed(JobFailure(.permanent, message: reason)))
            }
            self.state.withLock { $0.removeOutputs() }
            self.step(self.ends.commitSinks(self.state.withLock { $0.outputs }, of: attempts))
        case .abortSinks:
            let isWanted = self.settings.keepsOutput() || self.state.withLock { $0.isReplaced }
            if !isWanted { self.state.withLock { $0.removeOutputs() } }
            self.step(self.ends.abortSinks())
        case .notify(let text): self.ends.note(text)
        }
    }

    /// Prepares the sinks and completes the job description for the workers.
    private func prepareSinks() -> BatchCoordinator.Input {
        let splits = self.state.withLock { $0.splits }
        let input = self.ends.prepareSinks(sparing: splits)
        guard input == .sinksPrepared else { return input }
        var description = self.description
        description.sinkTicket = self.output.ticket
        description.deadLetterTicket = self.deadLetters?.ticket
        (self.ends.endpoints.source as? InferringSource)?.share(in: &description)
        description.outputKey = description.outputKey(reading: splits.inOrder)
        do {
            description.outputDirectory = try self.makeOutputDirectory()
            try self.listen(description)
            return input
        } catch {
            return .preparationFailed(JobFailure(.permanent, message: "\(error)"))
        }
    }

    /// Creates a temporary directory for shuffle output, which lasts only as long as this process.
    ///
    /// Returns an empty string if the workers use their own directories.
    private func makeOutputDirectory() throws(EnvironmentError) -> String {
        guard let directory = self.settings.outputDirectory, self.job.graph.stages.count > 1 else { return "" }
        let space = LocalScratchSpace()
        space.removeLeftovers(in: directory)
        let scratch = try space.makeDirectory(in: directory)
        self.state.withLock { $0.scratch = scratch }
        return scratch.path
    }

    private func summary() -> JobSummary {
        self.state.withLock { state in
            self.ends.summary(
                of: self.id,
                state: state.coordinator.state,
                failure: state.failures.last,
                outputs: state.outputs,
                metrics: state.totals,
                elapsed: SystemMonotonicClock().now - self.started
            )
        }
    }

    package func snapshot() -> JobSnapshot {
        self.state.withLock { state in
            let totals = state.totals
            let elapsed = SystemMonotonicClock().now - self.started
            var snapshot = JobSnapshot(
                id: self.id,
                name: self.job.graph.name,
                state: state.coordinator.state,
                totalBytes: state.splits.totalBytes,
                metrics: totals,
                progress: state.coordinator.progress,
                elapsed: elapsed
            )
            snapshot.batch = self.status(state, totals, elapsed: elapsed)
            return snapshot
        }
    }
}
