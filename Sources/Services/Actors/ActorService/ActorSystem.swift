internal import ActorsCore
internal import ClusterService
internal import CoreTypes
package import DataCore
package import DataService
package import Engine
package import Environment
package import FluentSyntax
internal import Platform
internal import Synchronization
internal import Telemetry

/// Runs the actors of a program whose mailboxes and states are in a ``DataLog``: threads give them their letters.
///
/// Letters of the log for actors that aren't durable go on to a ``TransientSystem``.
///
/// ## Order of calls
/// ``use(_:version:)`` before anything else, and again when the program has defined more; ``close()`` last.
///
/// Isolation: any thread.
package final class ActorSystem: DataFollower {
    private struct State {
        var actors: CompiledActors?
        var scheduler: TurnScheduler
        var figures = ActorFigures()

        /// Of the program that it runs, and of the newest that the log has.
        var version: UInt64 = 0
        var newestVersion: UInt64 = 0

        /// Nil where all actors are durable.
        var transients: TransientSystem?

        /// What ``homes`` was made of; nil where that is to be made anew.
        var places: DataPlaces?
        var homes = TransientHomes.alone
        var nodeNames: [String: ReplicaID] = [:]

        /// What the threads take next.
        var turns: [TurnScheduler.Turn] = []

        /// Threads that have nothing to do.
        var idle: [Int] = []

        /// Whether the log was asked to show itself, and hasn't yet.
        var isShowing = false
        var isClosed = false

        /// Why actors wait, and since when; nil: people know it.
        var obstacles: [String: Duration?] = [:]
    }

    private let program: String
    private let log: any DataLog
    private let clock: any WallClock
    private let timer = SystemMonotonicClock()
    private let entropy: any Entropy
    private let limits: MachineLimits
    private let surroundings: ActorSurroundings
    private let marks: StepMarks?
    private let state: Mutex<State>

    /// One for each thread.
    private let wakeups: [Wakeup]
    private let workers = Mutex<PinnedThreads?>(nil)

    /// Turns that are there for the threads before they ask: more would be out of date when their time comes.
    private static let preparedLimit = 64

    /// Turns that a thread takes and commits together, unless they take longer than this.
    private static let batchLimit = 16
    private static let batchTime = Duration.milliseconds(1)

    /// An actor that has worked for so long gets no further letter before others had their turn.
    private static let turnTime = Duration.milliseconds(20)

    /// How long an actor waits whose turn can't be written: its program has as much data as it may have, or nobody leads the log.
    private static let pause = Duration.milliseconds(100)

    /// Another version of a program, or the rest of its definitions, may be on its way.
    private static let patience = Duration.seconds(1)
    private static let obstaclesLimit = 100

    /// People hear of an actor when so many of its turns in a row were in vain.
    private static let lostLimit = 32

    /// - Parameters:
    ///   - program: The name that its actors have.
    ///   - log: Where their states and mailboxes are.
    ///   - threadCount: How many run at a time.
    ///   - limits: Of one message.
    ///   - clock: What `now` answers.
    ///   - entropy: For identifiers.
    ///   - surroundings: What this process does for them.
    /// - Throws: There are no threads for it.
    package init(
        program: String,
        log: any DataLog,
        threadCount: Int,
        limits: MachineLimits,
        clock: any WallClock = SystemWallClock(),
        entropy: any Entropy = SystemEntropy(),
        surroundings: ActorSurroundings
    ) throws(EnvironmentError) {
        self.program = program
        self.log = log
        self.limits = limits
        self.clock = clock
        self.entropy = entropy
        self.surroundings = surroundings
        // Actors run without them where the disk is full.
        self.marks = surroundings.directory.flatMap { try? StepMarks(of: program, in: $0, threadCount: threadCount) }
        self.state = Mutex(State(scheduler: TurnScheduler(program: program)))
        self.wakeups = (0..<threadCount).map { _ in Wakeup() }
        try self.workers.withLock { workers throws(EnvironmentError) in
            workers = try PinnedThreads(count: threadCount, name: "weir-actor", isPinned: false) { [weak self] in
                self?.work($0)
            }
        }
        log.add(self)
    }

    /// Runs these actors from now on; those that are running end their turn before.
    ///
    /// - Throws: There are no threads for those that aren't durable.
    package func use(_ actors: CompiledActors, version: UInt64 = 0) throws(EnvironmentError) {
        var transients = self.transients
        transients?.use(actors)
        if transients == nil, !actors.types.allSatisfy(\.isDurable) {
            transients = try TransientSystem(
                actors,
                ActorLane.Setting(program: self.program, laneCount: self.wakeups.count, limits: self.limits),
                log: self.log,
                clock: self.clock,
                entropy: self.entropy,
                surroundings: self.surroundings,
                warn: { [weak self] in self?.report($0) }
            )
        }
        self.state.withLock { [transients] state in
            (state.actors, state.version, state.transients, state.places) = (actors, version, transients, nil)
        }
        self.log.show(to: self)
    }

    /// Starts the services, health checks and consumers among the actors that it uses.
    package func deploy(from source: SourceFile, job: UInt64, revision: Int64) {
        let (actors, transients) = self.state.withLock { ($0.actors, $0.transients) }
        guard let actors else { return }
        self.surroundings.environment?.deploy(
            Deployment(
                program: self.program,
                job: job,
                revision: revision,
                actors: actors,
                source: source,
                system: transients,
                recorder: self.surroundings.recorder,
                output: self.surroundings.tell
            )
        )
    }

    /// Begins no turn until it runs this version of the program: letters from now on may be meant for that.
    package func expect(version: UInt64) { self.state.withLock { $0.newestVersion = max($0.newestVersion, version) } }

    /// Nil where all actors are durable.
    package var transients: TransientSystem? { self.state.withLock { $0.transients } }

    package func close() {
        self.surroundings.environment?.withdraw()
        self.log.remove(self)
        self.state.withLock { $0.isClosed = true }
        for wakeup in self.wakeups { wakeup.signal() }
        // Waits for them.
        self.workers.withLock { $0 = nil }
        self.transients?.close()
        self.marks?.remove()
    }

    package var figures: ActorFigures {
        var figures = self.state.withLock { state in
            state.figures.activeCount = state.scheduler.activeCount
            return state.figures
        }
        if let lanes = self.transients?.board.state.withLock({ ($0.schedule.messageCount, $0.schedule.refusalCount) }) {
            figures.messageCount += lanes.0
            figures.refusalCount += lanes.1
        }
        return figures
    }

    // MARK: The log

    package func changed(_ store: DataStore, _ places: DataPlaces) {
        let threads = self.state.withLock { state -> [Int] in
            (state.isShowing, state.nodeNames) = (false, places.names)
            guard !state.isClosed, let actors = state.actors, state.version >= state.newestVersion else { return [] }
            if let transients = state.transients {
                if exchange(&state.places, with: places) != places {
                    state.homes = self.surroundings.transmit == nil ? .alone : TransientHomes(places)
                    state.scheduler.use(actors.types, state.homes)
                    transients.use(state.homes)
                }
                transients.look(at: store)
            }
            state.scheduler.look(at: store, places)
            state.turns += state.scheduler.begin(Self.preparedLimit - state.turns.count, from: store)
            let count = min(state.turns.count, state.idle.count)
            defer { state.idle.removeLast(count) }
            return Array(state.idle.suffix(count))
        }
        for thread in threads { self.wakeups[thread].signal() }
    }

    /// The next turns for a thread, and the actors that it runs; nil where there are none: then it may sleep.
    private func takeTurns(for thread: Int) -> (turns: [TurnScheduler.Turn], actors: CompiledActors)? {
        let (next, needsMore) = self.state.withLock { state in
            guard let actors = state.actors, !state.turns.isEmpty else {
                if !state.idle.contains(thread) { state.idle.append(thread) }
                return (([TurnScheduler.Turn](), CompiledActors?.none), false)
            }
            let share = (state.turns.count + self.wakeups.count - 1) / self.wakeups.count
            let count = min(share, Self.batchLimit)
            let turns = Array(state.turns.prefix(count))
            state.turns.removeFirst(count)
            let needsMore =
                state.turns.count < Self.preparedLimit / 2 && state.scheduler.hasWaiting && !state.isShowing
            if needsMore { state.isShowing = true }
            return ((turns, actors), needsMore)
        }
        if needsMore { self.log.show(to: self) }
        return next.1.map { (next.0, $0) }
    }

    // MARK: Threads

    /// What a thread has for itself.
    private struct Worker: ~Copyable {
        let thread: Int
        let actors: CompiledActors
        var machine: ActorMachine
        var random: SplitMix64
    }

    private var isClosed: Bool { self.state.withLock { $0.isClosed } }

    private func work(_ thread: Int) {
        var next = self.waitForTurns(thread)
        while let (_, actors) = next {
            var worker = Worker(
                thread: thread,
                actors: actors,
                machine: ActorMachine(actors, limits: self.limits),
                random: SplitMix64(seed: self.entropy.next())
            )
            worker.machine.stop(when: { [weak self] in self?.isClosed ?? true })
            while let (turns, current) = next, current === actors {
                self.run(turns, by: &worker)
                next = self.waitForTurns(thread)
            }
        }
    }

    /// Nil at the end.
    private func waitForTurns(_ thread: Int) -> (turns: [TurnScheduler.Turn], actors: CompiledActors)? {
        while !self.isClosed {
            if let next = self.takeTurns(for: thread) { return next }
            self.wakeups[thread].wait()
        }
        return nil
    }

    private func run(_ turns: [TurnScheduler.Turn], by worker: inout Worker) {
        var requests: [DataRequest] = []
        var end = self.timer.now + Self.batchTime
        worker.machine.use(self.state.withLock { $0.homes.nodes })
        for turn in turns {
            guard let request = self.run(turn, by: &worker) else { continue }
            requests.append(request)
            let now = self.timer.now
            guard now > end || turn.isRepeated else { continue }
            self.log.commit(requests)
            requests = []
            end = now + Self.batchTime
        }
        if !requests.isEmpty { self.log.commit(requests) }
    }

    private func give(_ letter: QueueItem, to actor: inout ActorTurn, by worker: inout Worker) {
        guard self.marks?.history.isFatal(letter.number) != true else {
            return actor.refuse(letter, because: DeathHistory.reason)
        }
        let seed = UInt128(worker.random.next()) << 64 | UInt128(worker.random.next())
        let moment = ActorMoment(millisecondsSince1970: self.clock.millisecondsSince1970, seed: seed)
        self.marks?.mark(letter.number, on: worker.thread)
        Failpoint.stepBegun.reach()
        actor.take(letter, by: &worker.machine, at: moment)
        self.marks?.mark(0, on: worker.thread)
    }

    /// Gives an actor some of its letters.
    ///
    /// - Returns: What came of it; nil where the program has no such actor any more.
    private func run(_ turn: TurnScheduler.Turn, by worker: inout Worker) -> DataRequest? {
        let types = worker.actors.types
        let record = turn.row.flatMap { try? ActorRecord($0.value) }
        let source = LogCopy(log: self.log, eventual: self.surroundings.eventual)
        guard var actor = ActorTurn(turn.mailbox, record, types: types, reading: source) else {
            // Its letters wait for a version that has it.
            self.note(ActorTurn.obstacle(turn.mailbox, record, types: types), after: Self.patience)
            self.pause { self.release(turn, nil) }
            return nil
        }
        let transients = actor.isPassing ? self.transients : nil
        guard transients?.hasRoom != false else {
            self.pause { self.release(turn, nil) }
            return nil
        }
        let (begin, maker) = (self.timer.now, transients?.makeMaker())
        for letter in turn.letters where actor.hasRoom {
            if maker.map({ actor.pass(letter, by: $0) }) != true { self.give(letter, to: &actor, by: &worker) }
            // The longer a repeated turn takes, the sooner others are ahead again.
            if self.timer.now - begin > (turn.isRepeated ? Self.batchTime : Self.turnTime) { break }
        }
        let read = DataTransaction.Read(turn.mailbox, version: turn.row?.version ?? 0)
        var transaction = actor.transaction(reading: [read])
        transaction.priority = self.priority(of: turn)
        Failpoint.turnEnded.reach()
        return DataRequest(transaction) { [actor] result in
            if case .failure(.refused(let reason)) = result {
                self.note("actors wait: \(reason)", after: Self.patience)
            }
            if case .success(.done) = result { transients?.add(actor.passed) }
            if case .failure = result, let maker { transients?.doubt(maker) }
            self.ended(turn, actor, since: begin, try? result.get())
        }
    }

    private func priority(of turn: TurnScheduler.Turn) -> DataTransaction.Priority? {
        guard let since = turn.lostSince else { return nil }
        return DataTransaction.Priority(
            owner: UInt64(truncatingIfNeeded: turn.mailbox.hashValue),
            attempt: turn.lostCount + 1,
            elapsedMilliseconds: Int64((self.timer.now - since) / .milliseconds(1))
        )
    }

    /// Called by the log: its followers look right afterwards.
    private func ended(_ turn: TurnScheduler.Turn, _ actor: ActorTurn, since begin: Duration, _ outcome: DataOutcome?) {
        switch outcome {
        case .done:
            Failpoint.turnCommitted.reach()
            // Before anybody sees what came of the turn.
            self.surroundings.eventual?.apply(actor.eventualWrites)
            for line in actor.lines { self.surroundings.tell(line) }
            for node in actor.chosenNodes where self.state.withLock({ $0.nodeNames[node] == nil }) {
                let advice = "name one that 'weir nodes' lists, or start one with --label name=\(node)"
                self.note("spawn-actor: there is no node \(node), so its actors run on others: \(advice)", after: .zero)
            }
            for span in actor.spans { self.surroundings.record(span, took: self.timer.now - begin) }
            self.state.withLock { state in
                state.figures.messageCount += actor.letterCount
                state.figures.refusalCount += actor.refusalCount
                state.scheduler.ended(turn, outcome)
            }
        case .conflict, .missing:
            if turn.lostCount == Self.lostLimit, let obstacle = actor.obstacle(outcome) {
                self.note(obstacle, after: .zero)
            }
            self.state.withLock { state in
                state.figures.conflictCount += 1
                state.scheduler.ended(turn, outcome, beganAt: begin)
            }
        case .full:
            // Others may make room; nothing is lost meanwhile.
            self.noteFull()
            self.pause { self.release(turn, outcome) }
        default: self.pause { self.release(turn, nil) }
        }
    }

    private func pause(_ action: @escaping @Sendable () -> Void) {
        // tidy:allow a timer for what seldom happens
        Task {
            try? await Task.sleep(for: Self.pause)  // tidy:allow the same; nobody cancels it
            action()
        }
    }

    private func release(_ turn: TurnScheduler.Turn, _ outcome: DataOutcome?) {
        self.state.withLock { $0.scheduler.ended(turn, outcome) }
        self.log.show(to: self)
    }

    private func report(_ warning: JournalWriter.Warning) {
        guard case .discarded(let count, let reason) = warning else { return self.noteFull() }
        let text =
            "the store refused \(count) writes of the transient actors of \(self.program), so they are lost: \(reason)"
        self.surroundings.tell(ActorStep.Line(kind: .error, text: Array(text.utf8)))
    }

    private func noteFull() {
        self.note(
            "actors wait: the states and messages of \(self.program), its dead letters or a map have as many bytes as "
                + "they may have; 'weir data' shows which, and 'weir data remove' makes room",
            after: .zero
        )
    }

    /// Says once why actors wait, when they have waited for so long.
    private func note(_ text: String, after patience: Duration) {
        let now = self.timer.now
        let isNews = self.state.withLock { state in
            guard let since = state.obstacles[text, default: now] else { return false }
            let isNews = now - since >= patience
            guard state.obstacles.count < Self.obstaclesLimit || state.obstacles[text] != nil else { return false }
            state.obstacles[text] = .some(isNews ? nil : since)
            return isNews
        }
        if isNews { self.surroundings.tell(ActorStep.Line(kind: .warning, text: Array(text.utf8))) }
    }
}
