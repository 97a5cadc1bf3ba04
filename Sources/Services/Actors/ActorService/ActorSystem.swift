internal import ActorsCore
internal import ClusterService
internal import CoreTypes
package import DataCore
package import DataService
package import Engine
package import Environment
package import FluentSyntax
internal import Locks
internal import Platform
internal import Telemetry

/// A thread pool that delivers messages to a program's actors, whose mailboxes and states are stored in a ``DataLog``.
///
/// Messages in the log that are addressed to transient actors are forwarded to a ``TransientSystem``.
///
/// ## Order of calls
/// Call ``use(_:version:)`` first, and again whenever the program adds definitions. Call ``close()`` last.
///
/// Isolation: any thread.
package final class ActorSystem: DataFollower {
    private struct State {
        var actors: CompiledActors?
        var scheduler: TurnScheduler
        var metrics = ActorMetrics()

        /// The version of the running program.
        ///
        /// `newestVersion` is the latest program version in the log.
        var version: UInt64 = 0
        var newestVersion: UInt64 = 0

        /// The system for transient actors, or nil if all actors are durable.
        var transients: TransientSystem?

        /// The cluster membership from which ``homes`` was computed, or nil if it must be recomputed.
        var places: DataPlaces?
        var homes = TransientPlacement.alone
        var nodeNames: [String: ReplicaID] = [:]

        /// The queue of prepared actor turns that are waiting for a thread.
        var turns: [TurnScheduler.Turn] = []

        /// The indices of the idle threads.
        var idle: [Int] = []

        /// Whether a requested `changed` callback from the log is still pending.
        var isShowing = false
        var isClosed = false

        /// The reasons why actors are blocked, each mapped to the time when it first occurred, or to nil once it has
        /// been reported.
        var obstacles: [String: Duration?] = [:]
    }

    private let program: String
    private let log: any DataLog
    private let clock: any WallClock
    private let timer = SystemMonotonicClock()
    private let entropy: any Entropy
    private let limits: MachineLimits
    private let context: ActorContext
    private let marks: StepMarks?
    private let state: Mutex<State>

    /// The wakeup signals, one for each thread.
    private let wakeups: [Wakeup]
    private let workers = Mutex<PinnedThreads?>(nil)

    /// The maximum number of turns to prepare in advance.
    ///
    /// Additional turns would be stale by the time they ran.
    private static let preparedLimit = 64

    /// The maximum number of turns that a thread runs and commits as one batch.
    ///
    /// The thread commits a smaller batch if `batchTime` elapses first.
    private static let batchLimit = 16
    private static let batchTime = Duration.milliseconds(1)

    /// The time slice of an actor.
    ///
    /// Once it has elapsed, the actor receives no further messages until other actors have had a turn.
    private static let turnTime = Duration.milliseconds(20)

    /// The retry delay for a turn that cannot be written because the program has reached its data limit or the log has
    /// no leader.
    private static let pause = Duration.milliseconds(100)

    /// The grace period before blocked actors are reported, because a new program version or the missing definitions
    /// may arrive shortly.
    private static let timeout = Duration.seconds(1)
    private static let obstaclesLimit = 100

    /// The number of consecutive conflicts after which a warning is logged for an actor.
    private static let lostLimit = 32

    /// Creates the system and starts its threads.
    ///
    /// - Parameters:
    ///   - program: The program name under which the actors are stored.
    ///   - log: The log that holds their states and mailboxes.
    ///   - threadCount: The number of actors that can run concurrently.
    ///   - limits: The resource limits for one message.
    ///   - clock: The clock that `now` reads.
    ///   - entropy: The source of randomness for identifiers.
    ///   - context: The services that this process provides to the actors.
    /// - Throws: An error if the threads cannot be started.
    package init(
        program: String,
        log: any DataLog,
        threadCount: Int,
        limits: MachineLimits,
        clock: any WallClock = SystemWallClock(),
        entropy: any Entropy = SystemEntropy(),
        context: ActorContext
    ) throws(EnvironmentError) {
        self.program = program
        self.log = log
        self.limits = limits
        self.clock = clock
        self.entropy = entropy
        self.context = context
        // If the disk is full, actors run without the file that records their current message.
        self.marks = context.directory.flatMap { try? StepMarks(of: program, in: $0, threadCount: threadCount) }
        self.state = Mutex(State(scheduler: TurnScheduler(program: program)))
        self.wakeups = (0..<threadCount).map { _ in Wakeup() }
        try self.workers.withLock { workers throws(EnvironmentError) in
            workers = try PinnedThreads(count: threadCount, name: "weir-actor", isPinned: false) { [weak self] in
                self?.work($0)
            }
        }
        log.add(self)
    }

    /// Switches to the given actor definitions.
    ///
    /// Running actors finish their current turn first.
    ///
    /// - Throws: An error if the threads for transient actors cannot be started.
    package func use(_ actors: CompiledActors, version: UInt64 = 0) throws(EnvironmentError) {
        var transients = self.transients
        transients?.use(actors)
        if transients == nil, !actors.types.allSatisfy(\.isDurable) {
            transients = try TransientSystem(
                actors,
                ActorShard.Setting(program: self.program, shardCount: self.wakeups.count, limits: self.limits),
                log: self.log,
                clock: self.clock,
                entropy: self.entropy,
                context: self.context,
                warn: { [weak self] in self?.report($0) }
            )
        }
        self.state.withLock { [transients] state in
            (state.actors, state.version, state.transients, state.places) = (actors, version, transients, nil)
        }
        self.log.show(to: self)
    }

    /// Starts the services, health checks and consumers of the current actor definitions.
    package func deploy(from source: SourceFile, job: UInt64, revision: Int64) {
        let (actors, transients) = self.state.withLock { ($0.actors, $0.transients) }
        guard let actors else { return }
        self.context.environment?.deploy(
            Deployment(
                program: self.program,
                job: job,
                revision: revision,
                actors: actors,
                source: source,
                system: transients,
                recorder: self.context.recorder,
                output: self.context.notify
            )
        )
    }

    /// Defers new turns until the given program version is running, because new messages may be intended for that
    /// version.
    package func expect(version: UInt64) { self.state.withLock { $0.newestVersion = max($0.newestVersion, version) } }

    /// The system for transient actors, or nil if all actors are durable.
    package var transients: TransientSystem? { self.state.withLock { $0.transients } }

    package func close() {
        self.context.environment?.withdraw()
        self.log.remove(self)
        self.state.withLock { $0.isClosed = true }
        for wakeup in self.wakeups { wakeup.signal() }
        // Releasing the thread handles blocks until the threads have exited.
        self.workers.withLock { $0 = nil }
        self.transients?.close()
        self.marks?.remove()
    }

    package var metrics: ActorMetrics {
        var metrics = self.state.withLock { state in
            state.metrics.activeCount = state.scheduler.activeCount
            return state.metrics
        }
        if let shards = self.transients?.board.state.withLock({ ($0.schedule.messageCount, $0.schedule.refusalCount) })
        {
            metrics.messageCount += shards.0
            metrics.refusalCount += shards.1
        }
        return metrics
    }

    // MARK: The log

    package func changed(_ store: DataStore, _ places: DataPlaces) {
        let threads = self.state.withLock { state -> [Int] in
            (state.isShowing, state.nodeNames) = (false, places.names)
            guard !state.isClosed, let actors = state.actors, state.version >= state.newestVersion else { return [] }
            if let transients = state.transients {
                if exchange(&state.places, with: places) != places {
                    state.homes = self.context.transmit == nil ? .alone : TransientPlacement(places)
                    state.scheduler.use(actors.types, state.homes)
                    transients.use(state.homes)
                }
                transients.inspect(at: store)
            }
            state.scheduler.inspect(at: store, places)
            state.turns += state.scheduler.begin(Self.preparedLimit - state.turns.count, from: store)
            let count = min(state.turns.count, state.idle.count)
            defer { state.idle.removeLast(count) }
            return Array(state.idle.suffix(count))
        }
        for thread in threads { self.wakeups[thread].signal() }
    }

    /// Returns a thread's next turns and the actor definitions to run them with, or nil if there are no turns and the
    /// thread may sleep.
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

    /// The thread-local state of a worker.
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

    /// Blocks until turns are available, and returns nil once the system is closed.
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

    private func give(_ message: QueueItem, to actor: inout ActorTurn, by worker: inout Worker) {
        guard self.marks?.history.isFatal(message.number) != true else {
            return actor.refuse(message, because: CrashHistory.reason)
        }
        let seed = UInt128(worker.random.next()) << 64 | UInt128(worker.random.next())
        let moment = ActorMoment(millisecondsSince1970: self.clock.millisecondsSince1970, seed: seed)
        self.marks?.mark(message.number, on: worker.thread)
        Failpoint.stepBegun.reach()
        actor.take(message, by: &worker.machine, at: moment)
        self.marks?.mark(0, on: worker.thread)
    }

    /// Delivers a batch of messages to an actor.
    ///
    /// - Returns: The request that commits the turn, or nil if the program no longer defines the actor.
    private func run(_ turn: TurnScheduler.Turn, by worker: inout Worker) -> DataRequest? {
        let types = worker.actors.types
        let record = turn.row.flatMap { try? ActorRecord($0.value) }
        let source = LogCopy(log: self.log, eventual: self.context.eventual)
        guard var actor = ActorTurn(turn.mailbox, record, types: types, reading: source) else {
            // The messages stay queued until a version of the program that defines the actor runs.
            self.note(ActorTurn.obstacle(turn.mailbox, record, types: types), after: Self.timeout)
            self.pause { self.release(turn, nil) }
            return nil
        }
        let transients = actor.isPassing ? self.transients : nil
        guard transients?.hasCapacity != false else {
            self.pause { self.release(turn, nil) }
            return nil
        }
        let (begin, maker) = (self.timer.now, transients?.makeMaker())
        for message in turn.messages where actor.hasCapacity {
            if maker.map({ actor.pass(message, by: $0) }) != true { self.give(message, to: &actor, by: &worker) }
            // The longer a retried turn takes, the more likely it is to conflict again.
            if self.timer.now - begin > (turn.isRepeated ? Self.batchTime : Self.turnTime) { break }
        }
        let read = DataTransaction.Read(turn.mailbox, version: turn.row?.version ?? 0)
        var transaction = actor.transaction(reading: [read])
        transaction.priority = self.priority(of: turn)
        Failpoint.turnEnded.reach()
        return DataRequest(transaction) { [actor] result in
            if case .failure(.refused(let reason)) = result {
                self.note("actors are blocked: \(reason)", after: Self.timeout)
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

    /// Handles the outcome of a turn.
    ///
    /// The log calls this just before it notifies its observers.
    private func ended(_ turn: TurnScheduler.Turn, _ actor: ActorTurn, since begin: Duration, _ outcome: DataOutcome?) {
        switch outcome {
        case .done:
            Failpoint.turnCommitted.reach()
            // Apply these writes before the result of the turn becomes visible.
            self.context.eventual?.apply(actor.eventualWrites)
            for line in actor.lines { self.context.notify(line) }
            for node in actor.chosenNodes where self.state.withLock({ $0.nodeNames[node] == nil }) {
                let advice = "use a node that 'weir nodes' lists, or start one with --label name=\(node)"
                self.note(
                    "spawn-actor: there is no node \(node), so its actors run on other nodes; \(advice)",
                    after: .zero
                )
            }
            for span in actor.spans { self.context.record(span, took: self.timer.now - begin) }
            self.state.withLock { state in
                state.metrics.messageCount += actor.messageCount
                state.metrics.refusalCount += actor.refusalCount
                state.scheduler.ended(turn, outcome)
            }
        case .conflict, .missing:
            if turn.lostCount == Self.lostLimit, let obstacle = actor.obstacle(outcome) {
                self.note(obstacle, after: .zero)
            }
            self.state.withLock { state in
                state.metrics.conflictCount += 1
                state.scheduler.ended(turn, outcome, beganAt: begin)
            }
        case .full:
            // Storage may be freed later, and no message is lost in the meantime.
            self.noteFull()
            self.pause { self.release(turn, outcome) }
        default: self.pause { self.release(turn, nil) }
        }
    }

    private func pause(_ action: @escaping @Sendable () -> Void) {
        // tidy:allow a timer for a rare event
        Task {
            try? await Task.sleep(for: Self.pause)  // tidy:allow the task is never cancelled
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
            "the store rejected \(count) writes by the transient actors of \(self.program), so these writes are lost: "
            + "\(reason)"
        self.context.notify(ActorStep.Line(kind: .error, text: Array(text.utf8)))
    }

    private func noteFull() {
        self.note(
            "actors are blocked: the states and messages of \(self.program), its dead letters or a map reached the "
                + "size limit; run 'weir data' to see which, and free space with 'weir data remove'",
            after: .zero
        )
    }

    /// Logs why actors are blocked if the condition has persisted for the given time.
    ///
    /// Each reason is logged only once.
    private func note(_ text: String, after timeout: Duration) {
        let now = self.timer.now
        let isNew = self.state.withLock { state in
            guard let since = state.obstacles[text, default: now] else { return false }
            let isNew = now - since >= timeout
            guard state.obstacles.count < Self.obstaclesLimit || state.obstacles[text] != nil else { return false }
            state.obstacles[text] = .some(isNew ? nil : since)
            return isNew
        }
        if isNew { self.context.notify(ActorStep.Line(kind: .warning, text: Array(text.utf8))) }
    }
}
