internal import CoreTypes
package import DataCore
internal import DequeModule
package import Engine
internal import HeapModule

/// The state machine that starts, suspends, supervises and ends the transient actors of one shard.
///
/// Plain messages are handled entirely by the ``ActorShard``. Messages are delivered at most once, and in order for
/// each sender (`docs/decisions/0081-transient-actors-run-in-shards.md`).
package struct TransientActors: ~Copyable {
    /// An event other than a message.
    package enum Input: Sendable {
        /// The program has added definitions.
        case actors(CompiledActors)
        case homes(TransientPlacement)

        /// A node's actors are lost or unreachable.
        case lost(node: UInt32)

        /// The outcome of a transaction, or nil if the outcome is unknown, in which case `reason` explains why.
        case committed(ticket: Int64, DataOutcome?, reason: String)
        case restart(RestartCommand)
    }

    package enum Effect: Sendable {
        /// A batch of messages for another shard.
        ///
        /// The `node` case is a batch for another node.
        case shard(Int, [UInt8])
        case node(UInt32, [UInt8])

        /// Operations to write to the log exactly once.
        ///
        /// Writes are applied in the order in which they are emitted.
        case write([DataTransaction.Operation])

        /// A transaction to submit immediately, for an actor that waits for ``Input/committed(ticket:_:reason:)``.
        case commit(ticket: Int64, DataTransaction)
        case reply(ActorRequest, ActorReply)

        /// The key of a failure notice for an actor that ended while this node was disconnected.
        ///
        /// Other nodes may already have delivered the notice.
        case dueFailureNotice(DataKey)
        /// An external call, whose result arrives as ``TaskEvent/completed(ticket:_:)``.
        case call(ticket: Int64, ExternalCall)
        case finish(any TaskOrigin, TaskResult)
        case line(ActorStep.Line)
        case span(TracedStep, milliseconds: Int64)
    }

    /// The time and context of a round.
    package struct Moment {
        /// The monotonic time in milliseconds.
        let now: Int64

        /// The version of the last log entry that this process has received.
        ///
        /// It determines the order of dead letters.
        let version: UInt64
        let world: ClauseContext

        package init(now: Int64, version: UInt64, _ world: ClauseContext) {
            (self.now, self.version, self.world) = (now, version, world)
        }
    }

    /// A delayed message.
    struct Timer: Comparable {
        let time: Int64
        let number: Int64
        let message: ActorMessage
        let envelope: Envelope

        static func < (left: Timer, right: Timer) -> Bool { (left.time, left.number) < (right.time, right.number) }
    }

    var shard: ActorShard

    /// The virtual machine that computes initial states and runs supervisors.
    var machine: ActorMachine
    var source: (any ActorSource)?
    var random: SplitMix64
    var moment = Moment(now: 0, version: 0, ClauseContext())
    var effects: [Effect] = []

    var residents: [TransientID: Resident] = [:]

    /// The actors that can resume because their wait has ended or they have a backlog.
    var ready = Deque<TransientID>()

    /// The actors that are expected to arrive on this node or are waiting for a reply.
    ///
    /// None of them needs to be checked before ``nextScan``.
    var waitingActors: Set<TransientID> = []
    package internal(set) var nextScan: Int64?
    var waitingCount = 0

    /// The waiting actor for each ticket.
    var tickets: [Int64: TransientID] = [:]

    /// The most recently allocated ID.
    ///
    /// Tickets, timers and dead letters share this counter.
    var lastNumber: Int64 = 0
    var timers = Heap<Timer>()
    var namedTimers = NamedTimers()

    var timerBytes = 0

    /// The total size of all backlogs.
    var heldBytes = 0

    /// The spawned actors that ended most recently.
    ///
    /// Messages to them fail immediately.
    var ended = (order: Deque<TransientID>(), all: Set<TransientID>())

    var removals = Removals()
    var tasks = TaskTable()

    package private(set) var roundCount = 0

    /// Whether the last round sent messages to other shards, but too few to keep them busy.
    private(set) var feedsOtherShards = false

    /// The number of messages that failed or matched no clause.
    package internal(set) var refusalCount = 0

    /// The type of the actor whose clause reached the step limit in this round, if any.
    package internal(set) var endless: (type: String, steps: Int64)?

    /// Creates an empty shard.
    ///
    /// `isCancelled` is polled while a long-running clause executes.
    package init(
        _ actors: CompiledActors,
        _ setting: ActorShard.Setting,
        seed: UInt64,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        var random = SplitMix64(seed: seed)
        self.shard = ActorShard(actors, setting, seed: random.next(), isCancelled: isCancelled)
        self.machine = ActorMachine(actors, limits: setting.limits)
        self.random = random
    }

    /// Sets the source from which clauses and supervisors read the transactional store.
    package mutating func read(from source: any ActorSource) {
        self.source = source
        self.shard.read(from: source)
    }

    package mutating func use(_ environment: (any ServiceEnvironment)?) { self.shard.use(environment) }

    var program: String { self.shard.setting.program }
    var types: [ActorType] { self.shard.actors.types }

    package var messageCount: Int { self.shard.messageCount }

    /// Whether work is ready for another round.
    package var hasWork: Bool { self.shard.waitingBytes > 0 || !self.ready.isEmpty || self.tasks.hasWork }

    /// Whether the shard is idle until the next message arrives.
    package var isIdle: Bool {
        !self.hasWork && self.nextTimer == nil && self.waitingActors.isEmpty && self.tickets.isEmpty
            && self.removals.departure == nil && self.tasks.all.isEmpty
    }

    package var nextTimer: Int64? {
        guard let named = self.namedTimers.next else { return self.timers.min?.time }
        return min(named, self.timers.min?.time ?? named)
    }

    /// The time when the shard must run again even if no input arrives.
    package var deadline: Int64? {
        let time = min(
            self.nextTimer ?? .max,
            self.nextScan ?? .max,
            self.removals.departure ?? .max,
            self.tasks.nextDeadline ?? .max
        )
        return time == .max ? nil : time
    }

    package func state(of actor: TransientID) -> [UInt8]? { self.shard.state(of: actor) }

    // MARK: Rounds

    /// Runs a round, which accepts new input and delivers messages for a fraction of a millisecond or until a
    /// long-running clause returns.
    ///
    /// - Parameters:
    ///   - inputs: The events other than messages. This is empty for a brief (inline) round.
    ///   - batches: The messages for this shard.
    ///   - events: New tasks, and the outcomes of external calls.
    ///   - moment: The time and context of the round.
    /// - Returns: The effects to perform, in order.
    package mutating func step(
        _ inputs: [Input],
        _ batches: [[UInt8]],
        events: [TaskEvent] = [],
        at moment: Moment
    ) -> [Effect] {
        self.roundCount += 1
        self.begin(at: moment)
        for batch in batches { self.shard.add(batch) }
        for input in inputs { self.take(input) }
        if !moment.world.isBrief {
            self.shortenRoundIfShared()
            self.fireTimers()
            self.checkWaitingActors()
            self.expireTasks()
        }
        for event in events { self.take(event) }
        self.resumeReadyTasks()
        self.deliverQueuedMessages()
        if self.tasks.hasWork {
            self.resumeReadyTasks()
            if !moment.world.isBrief { self.resumePreemptedTask() }
        }
        return self.takeEffects()
    }

    /// The step budget of a shortened round, which is multiplied by the node's number of shards.
    ///
    /// The budget grows with the number of shards so that the batch sent to each shard stays large enough to be
    /// efficient.
    private static var shortRoundSteps: Int { 1 << 11 }

    /// The queue size in bytes at or above which rounds are not shortened.
    private static var longQueueBytes: Int { 32 << 10 }

    /// Ends the round early if other shards are likely to be waiting for its messages.
    ///
    /// A full round would empty a short queue, so all messages in circulation would collect in one shard at a time.
    private mutating func shortenRoundIfShared() {
        guard self.feedsOtherShards, self.shard.waitingBytes < Self.longQueueBytes else { return }
        self.shard.stepsLeft = min(self.shard.stepsLeft, Self.shortRoundSteps * self.shard.setting.shardCount)
    }

    /// The result of a round that runs a single request without queueing it.
    package enum DirectOutcome {
        /// The clause has only replied to the request and changed its state.
        case replied([UInt8], messageCount: Int)
        case other([Effect], ShardSchedule.Status)
    }

    /// Runs a brief (inline) round whose only input is a request from the in-process client.
    ///
    /// The shard must have no other work. The monotonic clock is read only if the clause waits, fails or has effects
    /// other than sending messages.
    package mutating func step(
        _ row: Bytes,
        asking request: ActorRequest,
        version: UInt64,
        _ world: ClauseContext,
        now: () -> Int64
    ) -> DirectOutcome {
        self.roundCount += 1
        self.begin(at: Moment(now: self.moment.now, version: version, world))
        self.shard.send(row)
        switch self.shard.run() {
        case .empty:
            var content: [UInt8]?
            var others: [Effect] = []
            self.shard.takeReplies { reply in
                guard content == nil, reply.request == request else {
                    return others.append(.reply(reply.request, .value(reply.content)))
                }
                content = reply.content
            }
            let rest = self.takeEffects()
            guard let content else { return .other(others + rest, self.status) }
            if others.isEmpty, rest.isEmpty { return .replied(content, messageCount: self.messageCount) }
            return .other([.reply(request, .value(content))] + others + rest, self.status)
        case let halt:
            self.moment = Moment(now: now(), version: version, world)
            if self.handle(halt) { self.deliverQueuedMessages() }
            return .other(self.takeEffects(), self.status)
        }
    }

    private mutating func deliverQueuedMessages() {
        repeat {
            while !self.moment.world.isBrief, !self.shard.isRoundOver, let actor = self.ready.popFirst() {
                self.advance(actor)
            }
        } while self.handle(self.shard.run())
    }

    /// Handles a halt of the shard, and returns whether the round should continue.
    private mutating func handle(_ halt: ActorShard.Halt) -> Bool {
        self.takeReplies()
        switch halt {
        case .empty:
            // Migrating actors are sent only after all pending messages have been processed.
            return !self.moment.world.isBrief && self.sendLeavingActors()
        case .busy:
            if !self.moment.world.isBrief { self.sendLeavingActors(isBusy: true) }
            return false
        case .message(let message): self.deliver(message)
        case .clause(let message, let outcome):
            self.conclude(outcome, Resident.Delivery(content: message.content), of: message.receiver)
        }
        return true
    }

    package mutating func begin(at moment: Moment) {
        self.moment = moment
        self.endless = nil
        var world = moment.world
        let timerBytes = self.timerBytes + self.namedTimers.byteCount
        world.hasCapacityForTimers = timerBytes * self.shard.setting.shardCount < ActorLimits.transientBytes
        self.shard.beginRound(in: world)
    }

    private mutating func takeReplies() {
        var effects = exchange(&self.effects, with: [])
        self.shard.takeReplies { effects.append(.reply($0.request, .value($0.content))) }
        self.effects = effects
    }

    package mutating func takeEffects() -> [Effect] {
        self.takeReplies()
        var effects = exchange(&self.effects, with: [])
        var remote: [Effect] = []
        var sharedBytes = 0
        self.shard.takeBatches(
            forShard: { shard, batch in
                sharedBytes += batch.count
                effects.append(.shard(shard, batch))
            },
            forNode: { remote.append(.node($0, $1)) }
        )
        self.feedsOtherShards = sharedBytes > 0 && sharedBytes < Self.longQueueBytes
        guard !remote.isEmpty else { return effects }
        return effects.isEmpty ? remote : effects + remote
    }

    package mutating func take(_ input: Input) {
        switch input {
        case .actors(let actors):
            self.shard.use(actors)
            self.machine = ActorMachine(actors, limits: self.shard.setting.limits)
            self.machine.use(self.shard.homes.nodes)
        case .homes(let homes): self.move(to: homes)
        case .lost(let node):
            let (homes, types) = (self.shard.homes, self.types)
            self.lose(because: FailureNotice.reason) { homes.node(of: $0, types) == node }
        case .committed(let ticket, let outcome, let reason): self.committed(ticket, outcome, reason)
        case .restart(let order):
            guard let type = self.shard.actors.index(of: order.type) else { return }
            let exception = order.exception.flatMap { self.id(of: $0) }
            // Include the actors whose first message is still waiting.
            let all = Set(self.actors { $0.type == type }).union(self.shard.messageCounts(with: []).keys)
            for actor in all.filter({ $0.type == type && $0 != exception }).sorted(by: TransientID.precedes) {
                self.send(.message(.restart), to: actor)
            }
        }
    }

    // MARK: Single steps for simulations

    /// Removes and returns the messages that actors have sent each other.
    ///
    /// ``deliver(_:)`` accepts them in any order.
    package mutating func takeMessages() -> [TransientMessage] { self.shard.takeMessages() }

    /// Enqueues a batch of messages, which ``takeMessages()`` returns next.
    package mutating func add(_ batch: [UInt8]) { self.shard.add(batch) }

    /// Resumes all actors that are ready.
    package mutating func advanceAll() { while let actor = self.ready.popFirst() { self.advance(actor) } }

    /// The states of all actors.
    package var states: [ActorAddress: [UInt8]] {
        var states: [ActorAddress: [UInt8]] = [:]
        self.shard.forEachActor { states[self.address(of: $0)] = self.shard.state(of: $0) }
        return states
    }

    /// Returns whether a new message for the actor would have to wait in its backlog.
    package func isHeld(_ actor: TransientID) -> Bool { self.residents[actor]?.isHeld == true }

    package func isWaiting(_ actor: TransientID, for request: Int64) -> Bool {
        guard case .waiting(let waiting)? = self.residents[actor]?.hold else { return false }
        return waiting.since != nil && waiting.number == request
    }

    // MARK: Names

    func address(of actor: TransientID) -> ActorAddress { actor.address(of: self.program, self.types) }

    func id(of address: ActorAddress) -> TransientID? { TransientID(address, of: self.program, self.types) }

    func actors(where isMeant: (TransientID) -> Bool) -> [TransientID] {
        var found: [TransientID] = []
        self.shard.forEachActor { actor in if isMeant(actor) { found.append(actor) } }
        return found
    }

    mutating func makeNumber() -> Int64 {
        self.lastNumber += 1
        return self.lastNumber
    }

    mutating func makeMoment() -> ActorMoment {
        let seed = UInt128(self.random.next()) << 64 | UInt128(self.random.next())
        return ActorMoment(millisecondsSince1970: self.moment.world.millisecondsSince1970, seed: seed)
    }

    mutating func resident(_ actor: TransientID) -> Resident {
        if let known = self.residents[actor] { return known }
        let new = Resident()
        self.residents[actor] = new
        return new
    }
}

extension TransientID {
    /// Orders actors so that effects are deterministic regardless of the iteration order of a set.
    static func precedes(_ left: TransientID, _ right: TransientID) -> Bool {
        left.type == right.type ? left.key.lexicographicallyPrecedes(right.key) : left.type < right.type
    }
}
