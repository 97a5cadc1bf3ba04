internal import ConnectorKit
package import CoreTypes
package import Engine
internal import Environment
internal import FluentSyntax
package import JobsCore
internal import Locks
internal import Platform
package import Telemetry
package import WorkerService

/// A batch job that runs on worker processes, controlled by ``BatchCoordinator`` and ``WorkerFleet``.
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

        /// The cluster of the workers, or nil if they run on this machine.
        var cluster: ClusterRunOptions?

        /// The local directory in which workers store shuffle output, or nil if each worker has its own.
        package var outputDirectory: String?

        /// Returns whether stored shuffle output must be kept after this run ends, because another run will resume the
        /// job.
        package var keepsOutput: @Sendable () -> Bool = { false }

        /// Returns whether this run may commit, which is false if another run has superseded it.
        ///
        /// It is called before output is made visible.
        package var mayCommit: @Sendable () -> Bool = { true }

        /// The restart policy, which determines how many times the job may restart after losing a worker.
        package var coordination = CoordinationConfiguration()

        package init() {
            self.coordination.restartLimit = Self.restartLimitStandard
        }

        /// The default restart limit.
        ///
        /// Occasional machine failures are expected, but exceeding this limit indicates a persistent problem.
        private static let restartLimitStandard = 10
    }

    package let id: JobID
    let ends: JobEnds

    /// The time in the job's functions, which the workers report.
    let profile = FunctionProfile()
    private let caller = BatchCaller()
    let settings: Settings
    private let placedLauncher: Mutex<any WorkerLauncher>
    var launcher: any WorkerLauncher { self.placedLauncher.withLock { $0 } }
    private let trace: SpanParent?

    /// The job's sinks, which also accept output from workers that cannot write to them directly.
    let sinks: [GatheredSink]
    private let description: JobDescription
    let state: Mutex<DistributedJobState>
    let wakeup = Wakeup()
    private let started = SystemMonotonicClock().now

    /// Prepares a run of a map-reduce job.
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
    package convenience init(
        id: JobID,
        job: CompiledJob,
        endpoints: WorkerEndpoints,
        description: JobDescription,
        settings: Settings,
        launcher: any WorkerLauncher,
        trace: SpanParent? = nil,
        note: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.init(
            id: id,
            ends: JobEnds(work: BatchWork(job, endpoints), note: note),
            spill: endpoints.spill,
            description: description,
            settings: settings,
            launcher: launcher,
            trace: trace
        )
    }

    /// Prepares a run of a graph, which the workers also build from `description`.
    ///
    /// `spill` buffers the output of sinks that only this process can write. The other parameters are the same as for a
    /// map-reduce job. Stored outputs are reused only within the run, because another run may plan different stages or
    /// divide rows differently.
    package convenience init(
        id: JobID,
        graph: any GraphJob,
        spill: any SpillStore,
        description: JobDescription,
        settings: Settings,
        launcher: any WorkerLauncher,
        trace: SpanParent? = nil,
        note: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        var (description, settings) = (description, settings)
        let entropy = SystemEntropy()
        description.outputKey = "\(entropy.next())-\(entropy.next())"
        settings.keepsOutput = { false }
        self.init(
            id: id,
            ends: JobEnds(work: BatchWork(graph), note: note),
            spill: spill,
            description: description,
            settings: settings,
            launcher: launcher,
            trace: trace
        )
    }

    private init(
        id: JobID,
        ends: JobEnds,
        spill: any SpillStore,
        description: JobDescription,
        settings: Settings,
        launcher: any WorkerLauncher,
        trace: SpanParent?
    ) {
        self.id = id
        self.sinks = ends.work.sinks.map { GatheredSink($0, store: spill) }
        self.ends = JobEnds(work: ends.work.writing(to: self.sinks), note: ends.note)
        self.description = description
        self.settings = settings
        self.placedLauncher = Mutex(launcher)
        self.trace = trace
        let coordination = ends.coordination(settings.coordination, workerCount: settings.workerCount)
        var state = DistributedJobState(job: id, stages: ends.work.stages, coordination: coordination)
        if case .graph(let graph) = ends.work.kind { state.graph = graph }
        self.state = Mutex(state)
    }

    /// Runs the job to completion.
    package func run() -> JobSummary { self.caller.run(self.runToEnd) }

    private func runToEnd() -> JobSummary {
        let work = self.ends.work
        self.state.withLock { $0.spans = JobSpans(work.name, stages: work.stages, under: self.trace) }
        let (splits, input) = self.ends.listSplits(
            place: self.placeWorkers,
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
                    state.meter.take(state.currentMetrics, at: now)
                    state.step(.timePassed(now))
                }
                self.launcher.retryPlacement()
            }
        }
        self.endWorkers()
        var summary = self.summary()
        summary.hasRestartedSubtasks = self.state.withLock { $0.coordinator.progress.restartCount > 0 }
        self.state.withLock { $0.spans.end(summary) }
        return summary
    }

    /// Puts the workers beside the files, and returns the function that finds the workers of a stage beside a split.
    private func placeWorkers(reading splits: [Split]) -> JobEnds.Places? {
        let (stages, count) = (self.ends.work.stages, self.settings.workerCount)
        let readerCount = self.ends.work.graph == nil ? stages[0].parallelism : count
        guard let placement = self.settings.cluster?.files?.place(splits, workerCount: count, readerCount: readerCount)
        else {
            return nil
        }
        self.placedLauncher.withLock { $0 = $0.following(placement) }
        let workers = WorkerPlacement(stages: stages, workerCount: count)
        let readers: [Set<Int>] = stages.indices.map {
            workers.readers(ofStage: $0, parallelism: stages[$0].parallelism)
        }
        return { split, stage in
            // If no reader is beside the file, any of them fetches it through its node.
            guard let near = placement.places(split)?.intersection(readers[stage]), !near.isEmpty else { return nil }
            return near == readers[stage] ? nil : near
        }
    }

    /// The interval at which subtask durations are checked.
    private static let tickMilliseconds: Int64 = 1_000

    package func cancel() {
        self.step(.cancelRequested)
        self.caller.cancel()
    }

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
            let (outputs, counters) = self.state.withLock { ($0.outputs, $0.counters) }
            self.step(self.ends.commitSinks(outputs, of: attempts, counters: counters))
        case .abortSinks:
            let isWanted =
                self.settings.keepsOutput() || self.state.withLock { $0.isReplaced && self.ends.work.graph == nil }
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
        for (index, sink) in self.sinks.enumerated() { description.sinkTickets[index] = sink.ticket }
        self.ends.work.mapReduce?.endpoints.source.capabilities.inference?.share(in: &description)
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
        guard let directory = self.settings.outputDirectory, self.ends.work.stages.count > 1 else { return "" }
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
                metrics: state.currentMetrics,
                counters: state.counters,
                elapsed: SystemMonotonicClock().now - self.started
            )
        }
    }

    package func snapshot() -> JobSnapshot {
        var snapshot = self.state.withLock { state in
            self.ends.snapshot(
                of: state.coordinator,
                totalBytes: state.splits.totalBytes,
                metrics: state.currentMetrics,
                meter: state.meter,
                elapsed: SystemMonotonicClock().now - self.started
            )
        }
        snapshot.batch?.slowFunction = self.profile.finding {
            SourceFile(name: self.description.sourceName, bytes: self.description.source)
        }
        return snapshot
    }
}
