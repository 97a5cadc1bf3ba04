package import ActorsCore
internal import ClusterService
internal import CoreTypes
internal import DataCore
internal import DataService
package import Engine
internal import Environment
internal import Locks
package import Platform
internal import Telemetry

/// A thread pool that runs a program's transient actors in one process.
///
/// Each thread takes one shard at a time and runs it for one round.
///
/// ## Order of calls
/// Call ``close()`` last.
///
/// Isolation: any thread.
package final class TransientSystem: Sendable {
    private final class Shard: Sendable {
        let actors: Mutex<TransientActors>

        init(_ actors: CompiledActors, _ setting: ActorShard.Setting, seed: UInt64, source: LogCopy, board: ShardBoard)
        {
            // A long-running clause must not block other shards.
            self.actors = Mutex(TransientActors(actors, setting, seed: seed) { board.summon() })
            self.actors.withLock { $0.read(from: source) }
        }
    }

    let program: String
    let log: any DataLog
    let context: ActorContext
    let board: ShardBoard
    private let shards: [Shard]
    private let writer: JournalWriter
    private let clock: any WallClock
    private let timer = SystemMonotonicClock()
    private let threads = Mutex<PinnedThreads?>(nil)

    /// The wakeup that is signalled when a reply arrives for the in-process client or when the client can resume
    /// sending.
    private let client = Mutex<Wakeup?>(nil)

    /// The number of scheduling rounds that a thread outside the pool may run.
    ///
    /// This is enough for a request and the work that it directly triggers.
    private static let briefRounds = 4

    /// The batch size in bytes at or above which a batch is queued for the thread pool.
    ///
    /// Such a batch holds too many requests to run on the delivering thread, which has other work to do.
    static var briefBytes: Int { 4 << 10 }

    /// How long an idle thread polls for messages from running shards before it sleeps.
    private static var pollNanoseconds: Int64 { 50_000 }

    /// Creates the system and starts its threads.
    ///
    /// `warn` is called if the store is full or rejects the actors' writes.
    init(
        _ actors: CompiledActors,
        _ setting: ActorShard.Setting,
        log: any DataLog,
        clock: any WallClock,
        entropy: any Entropy,
        context: ActorContext,
        warn: @escaping @Sendable (JournalWriter.Warning) -> Void
    ) throws(EnvironmentError) {
        let (program, count) = (setting.program, setting.shardCount)
        let board = ShardBoard(
            ShardBoard.State(
                schedule: ShardSchedule(shardCount: count),
                links: ActorLinks(seed: entropy.next()),
                failureNotices: FailureNoticeExecutor(program: program, incarnation: entropy.next()),
                types: actors.types
            )
        )
        (self.program, self.log, self.clock, self.context, self.board) = (program, log, clock, context, board)
        let source = LogCopy(log: log, eventual: context.eventual)
        self.shards = (0..<count).map { number in
            let own = ActorShard.Setting(program: program, number: number, shardCount: count, limits: setting.limits)
            return Shard(actors, own, seed: entropy.next(), source: source, board: board)
        }
        for shard in self.shards { shard.actors.withLock { $0.use(context.environment) } }
        if context.isLate { board.state.withLock { $0.schedule.add(.homes(.unknown)) } }
        self.writer = try JournalWriter(
            log,
            journal: ProgramJournal(client: entropy.next()),
            onRefusal: .skip,
            warn: warn
        )
        try self.threads.withLock { threads throws(EnvironmentError) in
            threads = try PinnedThreads(count: count + 1, name: "weir-shard", isPinned: false) { [weak self] thread in
                if thread < count { self?.work(thread) } else { self?.keepTime() }
            }
        }
    }

    /// Switches to the given actor definitions after the program has defined more actors.
    func use(_ actors: CompiledActors) {
        self.board.change { state in
            state.types = actors.types
            state.schedule.add(.actors(actors))
        }
    }

    /// Stops the threads and discards the actors.
    func close() {
        self.board.state.withLock { $0.isClosed = true }
        for wakeup in self.board.wakeups + [self.board.timer] { wakeup.signal() }
        // Releasing the thread handles blocks until the threads have exited.
        self.threads.withLock { $0 = nil }
        for (number, shard) in self.shards.enumerated() {
            for effect in shard.actors.withLock({ $0.interruptTasks() }) { self.perform(effect, of: number) }
        }
        for task in self.board.state.withLock({ $0.schedule.takeNewTasks() }) {
            task.origin.finish(TaskResult(.notStarted))
        }
        self.writer.close()
    }

    /// The monotonic time in milliseconds.
    var now: Int64 { self.timer.milliseconds }

    /// Whether the system can accept more messages from the log.
    var hasCapacity: Bool { self.board.state.withLock { $0.schedule.hasCapacity } }

    /// Whether backpressure requires the in-process client to pause sending.
    package var isCrowded: Bool { self.board.state.withLock { $0.schedule.isCrowded } }

    /// A token that identifies the current idle period, or nil while work is pending or scheduled.
    ///
    /// If two reads return the same token, no work was done between them.
    package var rest: UInt64? {
        let mark = self.board.state.withLock { $0.schedule.isIdle ? $0.schedule.roundCount : nil }
        return self.writer.pendingBytes == 0 ? mark : nil
    }

    /// Collects information about the actors, waiting for each shard's current round to end.
    package func survey(_ request: TransientSurvey.Request) -> TransientSurvey {
        var survey = TransientSurvey()
        for (number, shard) in self.shards.enumerated() {
            let part = shard.actors.withLock { actors in
                let roundCount = actors.roundCount
                let coming = self.board.state.withLock { $0.schedule.batches(of: number, after: roundCount) }
                return actors.survey(request, coming: coming)
            }
            survey.add(part)
        }
        return survey
    }

    // MARK: The client in this process

    /// Sets the wakeup to signal when a reply arrives.
    package func ring(_ wakeup: Wakeup) { self.client.withLock { $0 = wakeup } }

    /// Sends a message to an actor in this process.
    ///
    /// The reply to `request` is kept for ``takeReply(to:)``.
    package func send(_ message: MailboxMessage, to actor: TransientID, asking request: ActorRequest?) {
        let (row, shard) = (Signal.message(message).message(to: actor).row, actor.shard(of: self.shards.count))
        guard let request else { return self.board.change { $0.schedule.add(row, to: shard) } }
        // A caller that sends a request usually waits next, so the receiving clause can run on the caller's thread.
        self.runBriefly { state in
            state.replies.expect(request)
            state.schedule.add(row, to: shard)
        }
    }

    package var shardCount: Int { self.shards.count }

    /// Sends an encoded plain message to the given shard.
    ///
    /// - Returns: False, without sending anything, if backpressure requires the client to wait.
    package func offer(_ row: Bytes, to shard: Int) -> Bool { self.board.change { $0.schedule.offer(row, to: shard) } }

    /// Sends an encoded request to the given shard, and keeps its reply for ``takeReply(to:)``.
    ///
    /// - Returns: False, without sending anything, if the client must wait.
    package func offer(_ row: Bytes, to shard: Int, asking request: ActorRequest) -> Bool {
        if row.count < Self.briefBytes, self.runDirectly(row, on: shard, asking: request) { return true }
        var isTaken = false
        self.runBriefly { state in
            isTaken = state.schedule.offer(row, to: shard)
            if isTaken { state.replies.expect(request) }
        }
        return isTaken
    }

    /// Runs a request on the caller's thread without queueing it, or returns false if its shard is not idle.
    private func runDirectly(_ row: Bytes, on shard: Int, asking request: ActorRequest) -> Bool {
        let terms = self.board.state.withLock { state -> Terms? in
            guard !state.isClosed, state.schedule.takeIfIdle(shard) else { return nil }
            state.replies.expect(request)
            return self.terms(isBrief: true, state)
        }
        guard let terms else { return false }
        let world = self.world(terms)
        let outcome = self.shards[shard].actors.withLock { actors in
            actors.step(row, asking: request, version: terms.version, world) { self.now }
        }
        switch outcome {
        case .replied(let content, let messageCount):
            let sleeper = self.board.state.withLock { state in
                _ = self.dispatch(.value(content), to: request, &state)
                state.schedule.end(shard, messageCount: messageCount)
                // No thread was woken for work that arrived during the round, so wake one now if necessary.
                return state.takeSleeper()
            }
            if let sleeper { self.board.wakeups[sleeper].signal() }
        case .other(let effects, let status):
            let next = self.end(shard, effects, status, isBrief: true, mayContinue: true)
            self.runBriefly(next, roundCount: Self.briefRounds - 1)
        }
        return true
    }

    /// Removes and returns the reply to the given request.
    ///
    /// Returns nil if the reply has not arrived yet or is delivered through the log.
    package func takeReply(to request: ActorRequest) -> ActorReply? {
        self.board.state.withLock { $0.replies.take(request) }
    }

    /// Stops waiting for a reply that has arrived through the log.
    package func forget(_ request: ActorRequest) { self.board.state.withLock { $0.replies.forget(request) } }

    // MARK: Tasks

    /// The size above which a task is decoded and started on a pool thread.
    private static let briefTaskBytes = 16 << 10

    /// Starts the given tasks, on the caller's thread if a shard is free.
    ///
    /// Each task's result is delivered to its `origin`.
    package func start(_ tasks: [TaskRequest]) {
        var isClosed = false
        let add = { (state: inout ShardBoard.State) in
            isClosed = state.isClosed
            if !isClosed { state.schedule.add(tasks) }
        }
        let isBrief = tasks.allSatisfy { $0.byteCount <= Self.briefTaskBytes }
        if isBrief { self.runBriefly(add) } else { self.summoning(add) }
        if isClosed { for task in tasks { task.origin.finish(TaskResult(.notStarted)) } }
    }

    package func start(_ task: TaskRequest) { self.start([task]) }

    /// Adds work and wakes a thread even if one is already running, because that thread may be busy with a slow clause.
    private func summoning(_ add: (inout ShardBoard.State) -> Void) {
        self.board.state.withLock { add(&$0) }
        self.board.summon()
    }

    // MARK: Rounds

    private func work(_ thread: Int) {
        while true {
            let (round, isClosed) = self.board.state.withLock { state -> (Taken?, Bool) in
                guard !state.isClosed else { return (nil, true) }
                let round = self.take(isBrief: false, &state)
                if round == nil, !state.sleepers.contains(thread) { state.sleepers.append(thread) }
                return (round, false)
            }
            guard !isClosed else { return }
            if var round {
                while true {
                    let (next, feedsOtherShards) = self.run(round, mayContinue: true)
                    guard let next = next ?? (feedsOtherShards ? self.poll() : nil) else { break }
                    round = next
                }
            } else {
                self.board.wakeups[thread].wait()
            }
        }
    }

    /// Calls `add` to enqueue work, then runs the work inline on the caller's thread if it is short.
    ///
    /// This is faster than waking another thread.
    func runBriefly(_ add: (inout ShardBoard.State) -> Void) {
        let round = self.board.state.withLock { state in
            add(&state)
            return self.take(isBrief: true, &state)
        }
        guard round != nil else { return self.board.change { _ in } }
        self.runBriefly(round, roundCount: Self.briefRounds)
    }

    private func runBriefly(_ first: Taken?, roundCount: Int) {
        var round = first
        for left in (0..<roundCount).reversed() {
            guard let next = round else { return }
            round = self.run(next, mayContinue: left > 0).next
        }
    }

    /// Busy-waits for a runnable shard while other threads are running rounds, for at most ``pollNanoseconds``.
    ///
    /// Waking a thread takes longer than a short round.
    private func poll() -> Taken? {
        let end = self.timer.nanoseconds + Self.pollNanoseconds
        var seen: Int?
        self.board.state.withLock { $0.pollerCount += 1 }
        defer { self.board.state.withLock { $0.pollerCount -= 1 } }
        repeat {
            let count = self.board.handoffCount.load(ordering: .relaxed)
            if exchange(&seen, with: count) != count {
                let (round, isIdle) = self.board.state.withLock {
                    (self.take(isBrief: false, &$0), $0.schedule.takenCount == 0)
                }
                if round != nil || isIdle { return round }
            }
            Processors.yield()
        } while self.timer.nanoseconds < end
        return nil
    }

    /// The parameters of a scheduling round.
    private struct Terms {
        let version: UInt64
        let isOverloaded: Bool
        let isBrief: Bool
    }

    /// A scheduling round that a thread has claimed.
    private struct Taken: Sendable {
        let round: ShardSchedule.Round
        let terms: Terms
    }

    private func terms(isBrief: Bool, _ state: borrowing ShardBoard.State) -> Terms {
        let bytes = state.schedule.waitingBytes + state.links.waitingBytes + self.writer.pendingBytes
        return Terms(version: state.version ?? 0, isOverloaded: bytes > ActorLimits.waitingBytes, isBrief: isBrief)
    }

    private func world(_ terms: Terms) -> ClauseContext {
        var world = ClauseContext()
        (world.isOverloaded, world.isBrief) = (terms.isOverloaded, terms.isBrief)
        world.millisecondsSince1970 = self.clock.millisecondsSince1970
        return world
    }

    private func take(isBrief: Bool, preferring shard: Int? = nil, _ state: inout ShardBoard.State) -> Taken? {
        guard !state.isClosed, let round = state.schedule.take(isBrief: isBrief, preferring: shard) else { return nil }
        return Taken(round: round, terms: self.terms(isBrief: isBrief, state))
    }

    /// Runs a round.
    ///
    /// - Returns: This thread's next round, if any, and whether the round sent a small number of messages to other
    ///   shards.
    private func run(_ taken: Taken, mayContinue: Bool) -> (next: Taken?, feedsOtherShards: Bool) {
        let moment = TransientActors.Moment(now: self.now, version: taken.terms.version, self.world(taken.terms))
        let shard = taken.round.shard
        let (effects, status) = self.shards[shard].actors.withLock { actors in
            (
                actors.step(taken.round.inputs, taken.round.batches, events: taken.round.events, at: moment),
                actors.status
            )
        }
        let next = self.end(shard, effects, status, isBrief: taken.terms.isBrief, mayContinue: mayContinue)
        return (next, status.feedsOtherShards)
    }

    /// Performs the effects of a round, and returns this thread's next round, if any.
    private func end(
        _ shard: Int,
        _ effects: [TransientActors.Effect],
        _ status: ShardSchedule.Status,
        isBrief: Bool,
        mayContinue: Bool
    ) -> Taken? {
        // A task's result must not be delivered before the messages that the task sent.
        let sendsFirst = effects.contains(where: \.isForTasks) && !effects.allSatisfy(\.isForTasks)
        var hasReplies = sendsFirst && self.board.state.withLock { self.dispatch(effects, &$0) }
        for effect in effects { self.perform(effect, of: shard) }
        let (next, sleeper, isSooner, hasPoller) = self.board.state.withLock { state in
            if !sendsFirst { hasReplies = self.dispatch(effects, &state) }
            state.schedule.end(shard, status)
            // If a polling thread can take the other shards, prefer this shard, which is still in the CPU cache.
            let hasPoller = state.pollerCount > 0
            let next = mayContinue ? self.take(isBrief: isBrief, preferring: hasPoller ? shard : nil, &state) : nil
            let isSooner = status.deadline.map { $0 < state.alarm } ?? false
            if isSooner { state.alarm = .min }
            // One thread is enough for all shards as long as their rounds are short.
            let needsHelp = status.hasWork || (isBrief && next == nil)
            return (next, needsHelp ? state.takeSleeper() : nil, isSooner, hasPoller)
        }
        if hasPoller { self.board.handoffCount.wrappingAdd(1, ordering: .relaxed) }
        if let sleeper { self.board.wakeups[sleeper].signal() }
        if isSooner { self.board.timer.signal() }
        // A brief round needs no signal, because it runs inline on the client's thread or on a node without a client.
        if hasReplies, !isBrief { self.client.withLock { $0 }?.signal() }
        return next
    }

    /// Performs the side effects that do not require the lock.
    private func perform(_ effect: TransientActors.Effect, of shard: Int) {
        switch effect {
        case .line(let line): self.context.notify(line)
        case .span(let span, let milliseconds): self.context.record(span, took: .milliseconds(milliseconds))
        case .commit(let ticket, let transaction):
            let request = DataRequest(transaction) { [board = self.board] result in
                var reason = "cannot decode the cluster's response: run the same version of weir on all nodes"
                if case .failure(let error) = result { reason = error.description }
                // The default error message recommends an Idempotency-Key, which only HTTP API clients can send.
                if case .failure(.unknownOutcome) = result {
                    reason =
                        "the write may or may not have committed, because the leader was lost; check the data before "
                        + "you retry"
                }
                board.change {
                    $0.schedule.add(.committed(ticket: ticket, try? result.get(), reason: reason), to: shard)
                }
            }
            self.log.commit([request])
        case .finish(let origin, let result): origin.finish(result)
        case .call(let ticket, let call):
            self.context.environment?.start(call) { [weak self] outcome in
                self?.runBriefly { $0.schedule.add(outcome, ticket: ticket, to: shard) }
            }
        case .dueFailureNotice(let key):
            self.board.state.withLock { $0.failureNotices.execute(key) }
            self.board.timer.signal()
        case .shard, .node, .write, .reply: break
        }
    }

    /// Dispatches effects under the lock and returns whether any of them is a reply to the in-process client.
    private func dispatch(_ effects: [TransientActors.Effect], _ state: inout ShardBoard.State) -> Bool {
        effects.reduce(false) { self.dispatch($1, &state) || $0 }
    }

    /// Dispatches an effect under the lock, which preserves the order of effects.
    ///
    /// - Returns: Whether the effect is a reply to the in-process client.
    private func dispatch(_ effect: TransientActors.Effect, _ state: inout ShardBoard.State) -> Bool {
        switch effect {
        case .shard(let shard, let batch): state.schedule.add(batch, to: shard)
        case .node(let node, let batch): self.link(.send(batch, to: node), &state)
        case .write(let operations): self.writer.enqueue(operations)
        case .reply(let request, let reply): return self.dispatch(reply, to: request, &state)
        case .line, .span, .commit, .dueFailureNotice, .call, .finish: break
        }
        return false
    }

    private func dispatch(_ reply: ActorReply, to request: ActorRequest, _ state: inout ShardBoard.State) -> Bool {
        if state.replies.add(reply, to: request) { return true }
        self.writer.enqueue(request.operations(giving: reply, in: self.program))
        return false
    }
}

extension TransientActors.Effect {
    fileprivate var isForTasks: Bool {
        switch self {
        case .call, .finish: true
        default: false
        }
    }
}
