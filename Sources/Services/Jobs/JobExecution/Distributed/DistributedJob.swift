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

/// Runs one batch job over worker processes: performs what ``BatchCoordinator`` and ``WorkerFleet`` decide.
///
/// This process lists the splits, hands them out, and commits what the workers wrote; it runs no lambda of the job. A worker
/// that is lost is replaced, and what it had to do starts again as a new attempt.
///
/// Isolation: ``run()`` blocks the calling thread and is called once; everything else from any thread.
package final class DistributedJob: Sendable {
    /// How a job is spread.
    package struct Settings: Sendable {
        /// At least 1.
        package var workerCount = 1

        /// Where workers find this process: an address of it.
        package var host = "127.0.0.1"

        /// What people call the place of this process.
        package var place = "this machine"

        /// Of the node that this process is; nil where its cluster has none.
        package var security: NodeTLS?

        /// Where workers store what they make for each other, on a disk of this machine; nil where each has a place of its own.
        package var outputDirectory: String?

        /// Whether what they have stored is wanted though this run ends: another one goes on with the job.
        package var keepsOutput: @Sendable () -> Bool = { false }

        /// The places of the workers that can read a split, once they are listed; nil: all.
        package var places: @Sendable (SplitID) -> Set<Int>? = { _ in nil }

        /// Asked before output is made visible; false where another run has taken the place of this one.
        package var mayCommit: @Sendable () -> Bool = { true }

        /// How often the job starts again when a worker is lost, and when it is given up.
        package var coordination = CoordinationConfiguration()

        package init() {
            self.coordination.restartLimit = Self.restartLimitStandard
        }

        /// Machines fail now and then; what fails more often than that fails always.
        private static let restartLimitStandard = 10
    }

    package let id: JobID
    let job: CompiledJob
    let ends: JobEnds
    let settings: Settings
    let launcher: any WorkerLauncher
    private let trace: SpanParent?

    /// What the job writes to, for workers that can't.
    let output: GatheredSink
    let deadLetters: GatheredSink?
    private let description: JobDescription
    let state: Mutex<DistributedJobState>
    let wakeup = Wakeup()
    private let started = SystemMonotonicClock().now

    /// Prepares a run.
    ///
    /// - Parameters:
    ///   - id: Of the run.
    ///   - job: What the workers make of `description` too.
    ///   - endpoints: What is listed, prepared and committed here.
    ///   - description: What workers are told; tickets of sinks are added.
    ///   - settings: How it is spread.
    ///   - launcher: Starts the workers.
    ///   - trace: Where its spans belong.
    ///   - note: Takes what people should know though it doesn't stop the job.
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
        // Dead letters are written beside the output: those of a reader that is lost are gone with it.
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
        var lookedAt: Int64 = 0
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
                guard now - lookedAt >= Self.tickMilliseconds else { continue }
                lookedAt = now
                self.state.withLock { state in
                    state.sample(self.parallelisms, at: now)
                    state.step(.timePassed(now))
                }
                self.launcher.lookAgain()
            }
        }
        self.endWorkers()
        let summary = self.summary()
        self.state.withLock { $0.spans.end(summary) }
        return summary
    }

    /// From one look at how long subtasks take to the next.
    private static let tickMilliseconds: Int64 = 1_000

    package func cancel() { self.step(.cancelRequested) }

    /// Applies an input; what must wait for something is left to the job's own thread.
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
                    "another run of the job has taken its place, or no majority of the cluster's voters answers"
                return self.step(.commitFailed(JobFailure(.permanent, message: reason)))
            }
            self.state.withLock { $0.removeOutputs() }
            self.step(self.ends.commitSinks(self.state.withLock { $0.outputs }, of: attempts))
        case .abortSinks:
            let isWanted = self.settings.keepsOutput() || self.state.withLock { $0.isReplaced }
            if !isWanted { self.state.withLock { $0.removeOutputs() } }
            self.step(self.ends.abortSinks())
        case .tell(let text): self.ends.note(text)
        }
    }

    /// Prepares the sinks, and with them all that workers have to know.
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

    /// A directory that goes with this process, however it ends; empty where workers have their own.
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
                figures: state.totals,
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
                figures: totals,
                progress: state.coordinator.progress,
                elapsed: elapsed
            )
            snapshot.batch = self.status(state, totals, elapsed: elapsed)
            return snapshot
        }
    }
}
