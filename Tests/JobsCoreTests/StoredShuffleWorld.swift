import CoreTypes
import Testing

@testable import JobsCore

/// A simulation of workers that store their shuffle output and are occasionally lost, slow or faulty.
///
/// ``BatchCoordinator`` and ``WorkerFleet`` run the job together. The simulation tracks all reads independently, and
/// checks that every subtask receives each split or subtask of each of its input stages once. By induction over the
/// stages, every subtask that writes a sink has then seen the output of each split exactly once.
struct StoredShuffleWorld {
    private enum WorkerCommand {
        case open(RegionNumber, [SubtaskAttempt], served: [ShuffleOutput.ID], hasExchange: Bool)
        case begin(RegionNumber)
        case assign([SplitID], SubtaskAttempt)
        case noMoreSplits(SubtaskAttempt)
        case store(SubtaskAttempt)
        case cancel([SubtaskAttempt])
    }

    private struct Subtask {
        var hasStarted = false
        var isStopped = false
        var open: [SplitID] = []
        var read: [SplitID] = []
        var hasAsked = false
        var hasSplitsEnd = false
        var isStoring = false

        /// Whether a subtask of a stage with inputs has received all of them.
        var hasInput = false
        var hasStored = false

        mutating func take(_ group: [SplitID]) {
            self.open += group
            self.hasAsked = false
        }
    }

    private struct Worker {
        var isReady = false
        var commands: [WorkerCommand] = []
        var opened: [RegionNumber: [SubtaskAttempt]] = [:]
        var subtasks: [SubtaskAttempt: Subtask] = [:]
    }

    private(set) var coordinator: BatchCoordinator
    private(set) var fleet: WorkerFleet
    private(set) var lossCount = 0
    private(set) var copyCount = 0
    private(set) var reduceCopyCount = 0
    private(set) var foundCount = 0
    private(set) var rereadCount = 0

    /// The number of outputs that subtasks without splits have stored again.
    private(set) var recomputedCount = 0
    private let stages: [StageShape]
    private let lastConsumers: [Int?]
    private var random: SplitMix64
    private let seed: UInt64
    private let splits: [SplitDescriptor]
    private var isFaulty = true

    /// The position of the slow worker.
    private let slowPlace: Int
    private var now: Int64 = 0
    private var lastOutput: UInt64 = 0
    private var workers: [WorkerID: Worker] = [:]

    /// The stored outputs by worker position.
    ///
    /// They can outlive the worker.
    private var disks: [Int: [ShuffleOutput]] = [:]

    /// The outputs that are sent in each run; `senders` holds the workers that send them.
    private var sent: [RegionNumber: [ShuffleOutput]] = [:]
    private var senders: [RegionNumber: Set<WorkerID>] = [:]
    private var runs: [SubtaskAttempt: RegionNumber] = [:]
    private var brokenRuns: Set<RegionNumber> = []
    private var readers: [SplitID: Set<SubtaskID>] = [:]
    private var pendingInputs: [BatchCoordinator.Input] = []
    private var isCommitted = false
    private var producers: Set<SubtaskID> = []

    /// The stage of each output that has been stored since all outputs were last removed.
    private var outputStages: [ShuffleOutput.ID: Int] = [:]

    /// The splits that each finished attempt has read and not stored, since all outputs were last removed.
    private var results: [SubtaskAttempt: [SplitID]] = [:]

    /// Creates a world with a map and a reduce, or with a random graph of stages.
    init(seed: UInt64, isGraph: Bool = false) {
        var random = SplitMix64(seed: seed)
        let stages =
            isGraph
            ? Self.makeGraph(&random)
            : [
                StageShape(parallelism: random.next(in: 1..<6), readsSplits: true),
                StageShape(parallelism: random.next(in: 1..<5), readsSplits: false, inputs: [0]),
            ]
        var configuration = CoordinationConfiguration()
        configuration.shuffle = .stored
        configuration.keepsOrderOfSingleReaders = isGraph
        configuration.isRepeatable = random.chance(percent: 80)
        configuration.workerCount = random.next(in: 1..<4)
        configuration.restartLimit = 1_000
        configuration.lossLimit = 1_000
        configuration.outputWeightBytes = Int64(random.next(in: 1..<40)) * 1_000_000
        self.coordinator = BatchCoordinator(job: JobID(rawValue: "job-1"), stages: stages, configuration: configuration)
        self.fleet = WorkerFleet(stages: stages, workerCount: configuration.workerCount)
        var splits: [SplitDescriptor] = []
        for stage in stages.indices where stages[stage].readsSplits {
            let count = random.next(in: 0..<(isGraph ? 10 : 40))
            let weights = (0..<count).map { _ in Int64(random.next(in: 0..<20) * 1_000_000) }
            // Every position that has a reader may have files that the others lack.
            let places = Set((0..<stages[stage].parallelism).map { [fleet] in fleet.place(of: .make(stage, $0)) })
            let isSplit = random.chance(percent: 50)
            for weight in weights {
                let seeing = places.sorted().filter { _ in random.chance(percent: 50) }
                let places = isSplit && !seeing.isEmpty ? Set(seeing) : nil
                splits.append(
                    SplitDescriptor(id: .make(splits.count), weightBytes: weight, places: places, stage: stage)
                )
            }
        }
        self.splits = splits
        self.stages = stages
        self.lastConsumers = stages.lastConsumers
        self.slowPlace = random.next(in: 0..<6)
        self.random = random
        self.seed = seed
    }

    /// Returns stages with diamonds, shared outputs, side inputs and several sinks.
    private static func makeGraph(_ random: inout SplitMix64) -> [StageShape] {
        (0..<random.next(in: 1..<8)).map { stage in
            let inputs = (0..<stage).filter { random.chance(percent: $0 == stage - 1 ? 70 : 30) }
            return StageShape(
                parallelism: random.next(in: 1..<5),
                readsSplits: random.chance(percent: inputs.isEmpty ? 85 : 35),
                inputs: inputs
            )
        }
    }

    /// Injects faults for a while, then stops them and requires the job to finish.
    mutating func run() {
        self.apply(.splitsEnumerated(self.splits))
        for _ in 0..<self.random.next(in: 1..<300 * self.stages.count) where !self.coordinator.state.isTerminal {
            self.act()
        }
        self.isFaulty = false
        var stepCount = 0
        while !self.coordinator.state.isTerminal, stepCount < 10_000 * max(self.stages.count, 2) {
            self.act()
            stepCount += 1
        }
        self.check(self.coordinator.state == .finished, "the job finishes once the faults stop")
    }

    private mutating func act() {
        if self.random.chance(percent: 10) {
            self.now += Int64(self.random.next(in: 0..<4_000))
            return self.apply(.timePassed(self.now))
        }
        if self.isFaulty, self.random.chance(percent: 2) { return self.breakSomething() }
        if !self.pendingInputs.isEmpty, self.random.chance(percent: 30) {
            return self.apply(self.pendingInputs.removeFirst())
        }
        let known = self.workers.keys.sorted()
        guard !known.isEmpty else { return }
        let worker = known[self.random.next(in: 0..<known.count)]
        if worker.place == self.slowPlace, self.random.chance(percent: 90) { return }
        guard self.workers[worker]?.isReady == true else { return self.begin(worker) }
        if self.random.chance(percent: 50), let order = self.workers[worker]?.commands.first {
            self.workers[worker]?.commands.removeFirst()
            return self.carryOut(order, worker)
        }
        let attempts = self.attempts(on: worker)
        guard !attempts.isEmpty else { return }
        self.work(attempts[self.random.next(in: 0..<attempts.count)], on: worker)
    }

    private func attempts(on worker: WorkerID) -> [SubtaskAttempt] {
        (self.workers[worker]?.subtasks.keys).map { $0.sorted { $0.order < $1.order } } ?? []
    }

    // MARK: Faults

    private mutating func breakSomething() {
        let known = self.workers.keys.sorted()
        guard !known.isEmpty else { return }
        let worker = known[self.random.next(in: 0..<known.count)]
        if self.random.chance(percent: 30), let output = self.disks[worker.place]?.first {
            self.disks[worker.place]?.removeFirst()
            return self.apply(.outputLost(output.id, .transient))
        }
        if self.random.chance(percent: 30), let attempt = self.attempts(on: worker).first {
            self.workers[worker]?.subtasks[attempt] = nil
            return self.apply(.subtaskFailed(attempt, .transient))
        }
        self.lossCount += 1
        self.workers[worker] = nil
        if self.random.chance(percent: 50) { self.disks[worker.place] = nil }
        self.apply(.lost(worker))
    }

    // MARK: Workers

    private mutating func begin(_ worker: WorkerID) {
        self.workers[worker]?.isReady = true
        let found = self.disks[worker.place] ?? []
        let before = self.coordinator.outputIDs.count
        if !found.isEmpty { self.apply(.outputsFound(found, on: worker)) }
        self.foundCount += self.coordinator.outputIDs.count - before
        self.apply(.ready(worker))
    }

    private mutating func carryOut(_ order: WorkerCommand, _ worker: WorkerID) {
        switch order {
        case .open(let run, let attempts, let served, let hasExchange):
            self.workers[worker]?.opened[run] = attempts
            // A worker stops serving earlier runs when it opens a run with an exchange.
            for (earlier, senders) in self.senders where hasExchange && senders.contains(worker) {
                self.brokenRuns.insert(earlier)
            }
            if !served.isEmpty { self.senders[run, default: []].insert(worker) }
            let found = served.compactMap { id in self.disks[worker.place]?.first { $0.id == id } }
            self.sent[run, default: []] += found
            if found.count < served.count { self.brokenRuns.insert(run) }
            // An output may have been damaged before the job accepted it, which its worker notices when it sends it.
            let missing = served.filter { id in !found.contains { $0.id == id } }
            self.pendingInputs += missing.map { .outputLost($0, .transient) }
            self.apply(.opened(run, by: worker))
        case .begin(let run):
            for attempt in self.workers[worker]?.opened[run] ?? [] {
                self.runs[attempt] = run
                self.workers[worker]?.subtasks[attempt] = Subtask()
            }
        case .assign(let group, let attempt):
            let isSeen = self.splits.filter { group.contains($0.id) }.allSatisfy { split in
                split.places?.contains(worker.place) ?? true
            }
            self.check(isSeen, "splits go to workers that can read them")
            self.workers[worker]?.subtasks[attempt]?.take(group)
        case .noMoreSplits(let attempt): self.workers[worker]?.subtasks[attempt]?.hasSplitsEnd = true
        case .store(let attempt): self.workers[worker]?.subtasks[attempt]?.isStoring = true
        case .cancel(let attempts):
            for attempt in attempts {
                self.workers[worker]?.subtasks[attempt]?.isStopped = true
                // An attempt that was opened but not started only reports that it has stopped. Unknown attempts are
                // ignored.
                let run = self.workers[worker]?.opened.first { $0.value.contains(attempt) }?.key
                guard let run, self.runs[attempt] == nil else { continue }
                self.workers[worker]?.opened[run]?.removeAll { $0 == attempt }
                self.report(.subtaskCancelled(attempt))
            }
        }
    }

    private mutating func work(_ attempt: SubtaskAttempt, on worker: WorkerID) {
        guard var subtask = self.workers[worker]?.subtasks[attempt] else { return }
        guard !subtask.isStopped else {
            self.workers[worker]?.subtasks[attempt] = nil
            return self.report(.subtaskCancelled(attempt))
        }
        let report = self.advance(attempt, &subtask, on: worker)
        self.workers[worker]?.subtasks[attempt] = subtask
        guard let report else { return }
        if case .subtaskFinished = report {
            self.workers[worker]?.subtasks[attempt] = nil
            self.results[attempt] = subtask.read
        }
        self.report(report)
    }

    private mutating func advance(
        _ attempt: SubtaskAttempt,
        _ subtask: inout Subtask,
        on worker: WorkerID
    ) -> BatchCoordinator.Input? {
        guard subtask.hasStarted else {
            subtask.hasStarted = true
            return .subtaskStarted(attempt)
        }
        let stage = attempt.subtask.stage.rawValue
        if !self.stages[stage].inputs.isEmpty, !subtask.hasInput { return self.receive(attempt, &subtask) }
        if self.stages[stage].readsSplits { return self.read(attempt, &subtask, on: worker) }
        guard self.lastConsumers[stage] != nil, !subtask.hasStored else { return .subtaskFinished(attempt) }
        subtask.hasStored = true
        if !self.producers.insert(attempt.subtask).inserted { self.recomputedCount += 1 }
        return self.store(by: attempt, on: worker) { ShuffleOutput(id: $0, producer: attempt.subtask) }
    }

    private mutating func store(
        by attempt: SubtaskAttempt,
        on worker: WorkerID,
        _ make: (ShuffleOutput.ID) -> ShuffleOutput
    ) -> BatchCoordinator.Input {
        self.lastOutput += 1
        let output = make(ShuffleOutput.ID(rawValue: self.lastOutput))
        self.disks[worker.place, default: []].append(output)
        self.outputStages[output.id] = attempt.subtask.stage.rawValue
        return .outputStored(output, by: attempt, on: worker)
    }

    private mutating func read(
        _ attempt: SubtaskAttempt,
        _ subtask: inout Subtask,
        on worker: WorkerID
    ) -> BatchCoordinator.Input? {
        if let split = subtask.open.popLast() {
            subtask.read.append(split)
            if !self.readers[split, default: []].insert(attempt.subtask).inserted { self.rereadCount += 1 }
            return .splitFinished(split, by: attempt)
        }
        if subtask.isStoring {
            let splits = subtask.read
            subtask.read = []
            subtask.isStoring = false
            subtask.hasAsked = false
            return self.store(by: attempt, on: worker) { ShuffleOutput(id: $0, splits: splits) }
        }
        if subtask.hasSplitsEnd { return .subtaskFinished(attempt) }
        guard !subtask.hasAsked else { return nil }
        subtask.hasAsked = true
        return .splitsRequested(attempt)
    }

    /// Ends the input of a subtask if all its senders are still alive.
    private mutating func receive(_ attempt: SubtaskAttempt, _ subtask: inout Subtask) -> BatchCoordinator.Input? {
        // An output that can no longer be read is reported, and its run makes no progress.
        guard let run = self.runs[attempt], !self.brokenRuns.contains(run),
            self.senders[run, default: []].allSatisfy({ self.workers[$0] != nil })
        else {
            return nil
        }
        let sent = self.sent[run] ?? []
        let inputs = self.stages[attempt.subtask.stage.rawValue].inputs
        self.check(sent.allSatisfy { inputs.contains(self.outputStages[$0.id] ?? -1) }, "only current input is sent")
        for input in inputs {
            let outputs = sent.filter { self.outputStages[$0.id] == input }
            let producers = outputs.compactMap(\.producer?.index).sorted()
            let expected = self.stages[input].readsSplits ? [] : Array(0..<self.stages[input].parallelism)
            self.check(producers == expected, "a consumer gets the output of every subtask once")
            self.check(self.covers(outputs.flatMap(\.splits), stage: input), "a consumer gets every split once")
        }
        subtask.hasInput = true
        return .inputEnded(attempt)
    }

    private func covers(_ splits: [SplitID], stage: Int) -> Bool {
        splits.sorted { $0.rawValue < $1.rawValue } == self.splits.filter { $0.stage == stage }.map(\.id)
    }

    private mutating func report(_ input: BatchCoordinator.Input) {
        self.check(self.coordinator.accepts(input), "the report of a worker is accepted: \(input)")
        self.apply(input)
    }

    // MARK: Decisions of the state machines

    private mutating func apply(_ input: BatchCoordinator.Input) {
        var starts: [SubtaskAttempt] = []
        var stops: [SubtaskAttempt] = []
        for effect in self.coordinator.step(input) {
            switch effect {
            case .stateChanged, .failed: break
            case .start(let attempt):
                if case .timePassed = input { self.reduceCopyCount += 1 }
                starts.append(attempt)
            case .cancel(let attempt): stops.append(attempt)
            case .assign(let group, let attempt):
                if case .timePassed = input { self.copyCount += 1 }
                self.send(.assign(group, attempt), to: attempt)
            case .noMoreSplits(let attempt): self.send(.noMoreSplits(attempt), to: attempt)
            case .store(let attempt): self.send(.store(attempt), to: attempt)
            case .removeOutputs:
                self.check(
                    self.workers.values.allSatisfy(\.subtasks.isEmpty),
                    "no subtask is storing output while outputs are removed"
                )
                self.disks = [:]
                self.outputStages = [:]
                self.results = [:]
            case .prepareSinks: self.pendingInputs.append(.sinksPrepared)
            case .commitSinks(let attempts): self.commit(attempts)
            case .abortSinks: self.check(false, "a job that may restart is never aborted")
            }
        }
        if !stops.isEmpty { self.apply(.cancel(stops)) }
        if let stage = starts.first?.subtask.stage {
            self.check(starts.allSatisfy { $0.subtask.stage == stage }, "attempts that start together share a stage")
            self.apply(.start(starts, senders: self.coordinator.senders(to: stage.rawValue)))
        }
    }

    private mutating func apply(_ input: WorkerFleet.Input) {
        for effect in self.fleet.step(input) {
            switch effect {
            case .launch(let worker): self.workers[worker] = Worker()
            case .open(let run, let worker):
                let attempts = self.fleet.attempts(of: run, on: worker)
                let stage = self.fleet.consumingStage(of: run)
                let served = stage.map { self.coordinator.outputs(on: worker, for: $0) } ?? []
                self.workers[worker]?.commands.append(.open(run, attempts, served: served, hasExchange: stage != nil))
            case .begin(let run, let worker): self.workers[worker]?.commands.append(.begin(run))
            case .cancel(let attempts, let worker): self.workers[worker]?.commands.append(.cancel(attempts))
            case .lost(let attempts, let worker): self.apply(.workerLost(worker, attempts, .transient))
            case .cancelled(let attempts): for attempt in attempts { self.apply(.subtaskCancelled(attempt)) }
            }
        }
    }

    private mutating func send(_ order: WorkerCommand, to attempt: SubtaskAttempt) {
        guard let worker = self.fleet.worker(at: self.fleet.place(of: attempt)) else { return }
        self.workers[worker]?.commands.append(order)
    }

    private mutating func commit(_ attempts: [SubtaskAttempt]) {
        self.check(!self.isCommitted, "sinks are committed once")
        self.isCommitted = true
        let isWriting = self.workers.values.contains { worker in
            worker.subtasks.keys.contains { self.lastConsumers[$0.subtask.stage.rawValue] == nil }
        }
        self.check(!isWriting, "no subtask writes while sinks are committed")
        for stage in self.stages.indices {
            let committed = attempts.filter { $0.subtask.stage.rawValue == stage }
            let results = committed.compactMap { self.results[$0] }
            guard self.lastConsumers[stage] == nil else {
                self.check(committed.isEmpty, "a stage with consumers is not committed")
                continue
            }
            self.check(results.count == self.stages[stage].parallelism, "every subtask of a sink has finished")
            self.check(self.covers(results.flatMap(\.self), stage: stage), "a sink holds every split once")
        }
        self.pendingInputs.append(.sinksCommitted)
    }

    private func check(_ condition: Bool, _ rule: String) {
        #expect(condition, "\(rule); replay with seed \(self.seed)")
    }
}

extension SubtaskAttempt {
    fileprivate var order: (Int, Int, Int) {
        (self.subtask.stage.rawValue, self.subtask.index, self.attempt.rawValue)
    }
}
