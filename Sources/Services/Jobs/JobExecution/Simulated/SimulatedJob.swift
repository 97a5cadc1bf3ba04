internal import ConnectorKit
internal import CoreTypes
package import Engine
internal import Environment
package import JobsCore
internal import Locks
internal import Platform
package import WorkerService

/// A single-threaded simulation of a batch job, in which a seed determines worker delays, slowdowns and failures.
///
/// It uses the components of a real cluster. ``BatchCoordinator`` and ``WorkerFleet`` make the decisions, and subtasks
/// read, store, exchange and reduce real records. Only processes, connections and clocks are simulated. The same seed
/// always gives the same run.
///
/// ## Order of calls
///
/// Call ``run()`` once.
package final class SimulatedJob {
    package struct Settings: Sendable {
        package var seed: UInt64 = 0
        package var workerCount = 3

        /// The maximum number of worker failures to inject.
        package var lossLimit = 8

        package init() {}
    }

    /// The result of a simulated run.
    package struct Outcome: Sendable {
        package let summary: JobSummary
        package fileprivate(set) var lostWorkers = 0

        /// The number of workers that were lost together with their stored output.
        package fileprivate(set) var lostDisks = 0

        /// The number of simulation steps.
        package fileprivate(set) var stepCount = 0
    }

    private enum Event: CaseIterable {
        case order, report, step
    }

    private let ends: JobEnds
    private let settings: Settings
    private let prepare: (WorkerID) -> PreparedJob
    private let wipe: (WorkerID) -> Void
    private let links = SimulatedLinks()
    private var state: DistributedJobState
    private var random: SplitMix64
    private var workers: [Int: SteppedWorker] = [:]

    /// The simulated time in milliseconds since the job started.
    private var now: Int64 = 0
    private var checkedAt: Int64 = 0
    private var outcome: (lostWorkers: Int, lostDisks: Int, stepCount: Int) = (0, 0, 0)

    /// The index of the simulated straggler.
    private let slowPlace: Int

    /// The number of steps after which the run is assumed to be stuck because of a defect.
    private static let stepLimit = 2_000_000_000

    /// Creates a simulation of a map-reduce job.
    ///
    /// - Parameters:
    ///   - job: The job to run.
    ///   - endpoints: The source to list and the sinks to commit.
    ///   - settings: The seed and the limits of the simulation.
    ///   - prepare: Creates the job that a worker runs. Workers with the same index share a disk.
    ///   - wipe: Erases the disk of the workers with a given index.
    package convenience init(
        _ job: CompiledJob,
        endpoints: WorkerEndpoints,
        settings: Settings,
        prepare: @escaping (WorkerID) -> PreparedJob,
        wipe: @escaping (WorkerID) -> Void
    ) {
        self.init(BatchWork(job, endpoints), settings: settings, prepare: prepare, wipe: wipe)
    }

    /// Creates a simulation of a graph, with the same parameters as for a map-reduce job.
    ///
    /// No output is relayed, so the workers' jobs must write to the sinks of `graph`.
    package convenience init(
        graph: any GraphJob,
        settings: Settings,
        prepare: @escaping (WorkerID) -> PreparedJob,
        wipe: @escaping (WorkerID) -> Void
    ) {
        self.init(BatchWork(graph), settings: settings, prepare: prepare, wipe: wipe)
    }

    private init(
        _ work: BatchWork,
        settings: Settings,
        prepare: @escaping (WorkerID) -> PreparedJob,
        wipe: @escaping (WorkerID) -> Void
    ) {
        self.ends = JobEnds(work: work, note: { _ in })
        self.settings = settings
        self.prepare = prepare
        self.wipe = wipe
        var random = SplitMix64(seed: settings.seed)
        self.slowPlace = random.next(in: 0..<settings.workerCount)
        var coordination = self.ends.coordination(workerCount: settings.workerCount)
        // Simulated worker failures are not caused by the input, so they must not fail the job.
        coordination.restartLimit = .max
        coordination.lossLimit = .max
        coordination.outputWeightBytes = Int64(1) << random.next(in: 10..<26)
        self.random = random
        self.state = DistributedJobState(
            job: JobID(rawValue: "simulated"),
            stages: work.stages,
            coordination: coordination
        )
        self.state.listener = self.links
        if case .graph(let graph) = work.kind { self.state.graph = graph }
    }

    /// Runs the job to completion.
    package func run() -> Outcome {
        self.enumerate()
        while !self.state.coordinator.state.isTerminal, self.outcome.stepCount < Self.stepLimit {
            self.outcome.stepCount += 1
            if self.state.deferred.isEmpty || self.random.chance(percent: 50) { self.advance() }
            if !self.state.deferred.isEmpty { self.perform(self.state.deferred.removeFirst()) }
        }
        for place in self.workers.keys.sorted() { self.workers[place]?.end() }
        return self.report()
    }

    /// Lists the splits.
    ///
    /// As on nodes with local files, some workers may be unable to read some splits.
    private func enumerate() {
        let isSplit = self.random.chance(percent: 50)
        let readers = self.ends.work.stages.enumerated().map { stage, shape in
            let subtasks = (0..<shape.parallelism).map { SubtaskID(stage: StageIndex(rawValue: stage), index: $0) }
            return Set(subtasks.map { self.state.fleet.place(of: SubtaskAttempt(subtask: $0, attempt: .first)) })
                .sorted()
        }
        let places: JobEnds.Places = { _, stage in
            let seeing = readers[stage].filter { _ in self.random.chance(percent: 50) }
            return isSplit && !seeing.isEmpty ? Set(seeing) : nil
        }
        let (splits, input) = self.ends.listSplits(place: { _ in places })
        self.state.splits = splits
        self.state.step(input)
    }

    /// Advances the clock and applies a random event to one of the workers.
    private func advance() {
        self.now += Int64(self.random.next(in: 0..<4))
        if self.now - self.checkedAt >= 1_000 {
            self.checkedAt = self.now
            self.state.step(.timePassed(self.now))
        }
        let places = self.workers.keys.sorted()
        guard !places.isEmpty else { return }
        let place = places[self.random.next(in: 0..<places.count)]
        guard let worker = self.workers[place] else { return }
        // Keep worker failures rare enough that the other workers make progress between them.
        if self.outcome.lostWorkers < self.settings.lossLimit, self.random.next(in: 0..<400) == 0 {
            return self.lose(worker)
        }
        if place == self.slowPlace, self.random.chance(percent: 90) { return }
        switch Event.allCases[self.random.next(in: 0..<Event.allCases.count)] {
        case .order: if let order = self.links.next(to: worker.id) { worker.take(order, among: self.workers) }
        case .report:
            guard let message = worker.nextMessage() else { return }
            if case .ready = message { self.links.connect(worker.id) }
            precondition(self.state.take(message, from: worker.id), "a simulated worker sent an inconsistent report")
        case .step: worker.step(self.random.next(in: 0..<1 << 16))
        }
    }

    private func lose(_ worker: SteppedWorker) {
        self.outcome.lostWorkers += 1
        self.workers[worker.id.place] = nil
        worker.end()
        for other in self.workers.keys.sorted() { self.workers[other]?.lose(worker.id.place) }
        if self.random.chance(percent: 30) {
            self.outcome.lostDisks += 1
            self.wipe(worker.id)
        }
        self.links.disconnect(worker.id)
        self.state.processes[worker.id] = nil
        self.state.lose(worker.id, JobFailure(.transient, message: "worker \(worker.id.place) was lost"))
    }

    private func perform(_ effect: DistributedJobState.DeferredEffect) {
        switch effect {
        case .launch(let worker):
            self.workers[worker.place] = SteppedWorker(worker, self.prepare(worker))
            self.state.processes[worker] = SimulatedProcess()
        case .prepareSinks: self.state.step(self.ends.prepareSinks(sparing: self.state.splits))
        case .commitSinks(let attempts):
            self.state.step(self.ends.commitSinks(self.state.outputs, of: attempts, counters: self.state.counters))
        case .abortSinks: self.state.step(self.ends.abortSinks())
        case .notify: break
        }
    }

    private func report() -> Outcome {
        let summary = self.ends.summary(
            of: JobID(rawValue: "simulated"),
            state: self.state.coordinator.state,
            failure: self.state.failures.last,
            outputs: self.state.outputs,
            metrics: self.state.currentMetrics,
            counters: self.state.counters,
            elapsed: .milliseconds(self.now)
        )
        var outcome = Outcome(summary: summary)
        (outcome.lostWorkers, outcome.lostDisks, outcome.stepCount) = self.outcome
        return outcome
    }
}

/// A placeholder for a worker process, which only the simulation itself can terminate.
private struct SimulatedProcess: LaunchedWorker {
    let summary = "a simulated process"

    func end() {}
}

/// The queues of messages that a simulated job's manager has sent and its workers have not yet received.
private final class SimulatedLinks: WorkerLinks {
    private let commands = Mutex<[WorkerID: [ManagerMessage]]>([:])

    func connect(_ worker: WorkerID) { self.commands.withLock { $0[worker] = $0[worker] ?? [] } }

    func disconnect(_ worker: WorkerID) { _ = self.commands.withLock { $0.removeValue(forKey: worker) } }

    func next(to worker: WorkerID) -> ManagerMessage? {
        self.commands.withLock { $0[worker]?.isEmpty == false ? $0[worker]?.removeFirst() : nil }
    }

    func send(_ message: ManagerMessage, to worker: WorkerID) { self.commands.withLock { $0[worker]?.append(message) } }

    func address(of worker: WorkerID) -> WorkerAddress? {
        self.commands.withLock { $0[worker] != nil } ? WorkerAddress(place: worker.place, host: "", port: 0) : nil
    }

    func close() { self.commands.withLock { $0 = [:] } }
}
