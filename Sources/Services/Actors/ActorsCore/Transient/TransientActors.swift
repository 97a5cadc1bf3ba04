internal import CoreTypes
package import DataCore
internal import DequeModule
package import Engine
internal import HeapModule

/// Decides what comes of the actors of a lane, which aren't durable: who begins, waits, fails and ends.
///
/// Plain messages stay in the ``ActorLane``. A letter comes at most once, and in the order of its sender
/// (`docs/decisions/0081-actors-that-arent-durable-live-in-lanes.md`).
package struct TransientActors: ~Copyable {
    /// What happens besides letters.
    package enum Input: Sendable {
        /// The program has defined more.
        case actors(CompiledActors)
        case homes(TransientHomes)

        /// The actors that a node had are gone, or out of reach.
        case lost(node: UInt32)

        /// What came of a transaction; nil: the reason why nobody knows.
        case committed(ticket: Int64, DataOutcome?, reason: String)
        case restart(RestartOrder)
    }

    package enum Effect: Sendable {
        /// Batches of letters.
        case lane(Int, [UInt8])
        case node(UInt32, [UInt8])

        /// For the log: once, and in the order of these effects.
        case write([DataTransaction.Operation])

        /// The same at once, for an actor that waits for ``Input/committed(ticket:_:reason:)``.
        case commit(ticket: Int64, DataTransaction)
        case answer(ActorQuestion, ActorAnswer)

        /// The row of a will whose actor has ended out of touch: others may have executed it meanwhile.
        case dueWill(DataKey)
        /// The answer arrives as ``TaskEvent/completed(ticket:_:)``.
        case call(ticket: Int64, ExternalCall)
        case finish(any TaskOrigin, TaskResult)
        case line(ActorStep.Line)
        case span(TracedStep, milliseconds: Int64)
    }

    /// When a round takes place.
    package struct Moment {
        /// Milliseconds of a clock that never goes back.
        let now: Int64

        /// The newest entry of the log that this process has seen: dead letters are sorted by it.
        let version: UInt64
        let world: ClauseWorld

        package init(now: Int64, version: UInt64, _ world: ClauseWorld) {
            (self.now, self.version, self.world) = (now, version, world)
        }
    }

    /// A message for later.
    struct Timer: Comparable {
        let time: Int64
        let number: Int64
        let message: ActorMessage
        let envelope: Envelope

        static func < (left: Timer, right: Timer) -> Bool { (left.time, left.number) < (right.time, right.number) }
    }

    var lane: ActorLane

    /// Makes first states, and asks supervisors.
    var machine: ActorMachine
    var source: (any ActorSource)?
    var random: SplitMix64
    var moment = Moment(now: 0, version: 0, ClauseWorld())
    var effects: [Effect] = []

    var residents: [TransientID: Resident] = [:]

    /// Actors that can go on: they have news, or letters from while they were held.
    var ready = Deque<TransientID>()

    /// Actors that are expected, or wait for an answer; none of them is due before ``nextLook``.
    var patients: Set<TransientID> = []
    package internal(set) var nextLook: Int64?
    var waitingCount = 0

    /// Who waits for which transaction.
    var tickets: [Int64: TransientID] = [:]

    /// Counts tickets, timers and dead letters.
    var lastNumber: Int64 = 0
    var timers = Heap<Timer>()
    var namedTimers = NamedTimers()

    var timerBytes = 0

    /// Of backlogs.
    var heldBytes = 0

    /// Spawned actors that ended last: their letters fail at once.
    var ended = (order: Deque<TransientID>(), all: Set<TransientID>())

    var removals = Removals()
    var tasks = TaskTable()

    package private(set) var roundCount = 0

    /// Messages that failed, or that no clause took.
    package internal(set) var refusalCount = 0

    /// The type of an actor whose clause has reached the limit of steps in this round.
    package internal(set) var endless: (type: String, steps: Int64)?

    /// `isCancelled` is asked while a clause runs long.
    package init(
        _ actors: CompiledActors,
        _ setting: ActorLane.Setting,
        seed: UInt64,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        var random = SplitMix64(seed: seed)
        self.lane = ActorLane(actors, setting, seed: random.next(), isCancelled: isCancelled)
        self.machine = ActorMachine(actors, limits: setting.limits)
        self.random = random
    }

    /// Where clauses and supervisors read exact data from now on.
    package mutating func read(from source: any ActorSource) {
        self.source = source
        self.lane.read(from: source)
    }

    package mutating func use(_ environment: (any ServiceEnvironment)?) { self.lane.use(environment) }

    var program: String { self.lane.setting.program }
    var types: [ActorType] { self.lane.actors.types }

    package var messageCount: Int { self.lane.messageCount }

    /// Whether another round has something to do at once.
    package var hasWork: Bool { self.lane.waitingBytes > 0 || !self.ready.isEmpty || self.tasks.hasWork }

    /// Whether nothing will happen unless a letter comes.
    package var isIdle: Bool {
        !self.hasWork && self.nextTimer == nil && self.patients.isEmpty && self.tickets.isEmpty
            && self.removals.departure == nil && self.tasks.all.isEmpty
    }

    package var nextTimer: Int64? {
        guard let named = self.namedTimers.next else { return self.timers.min?.time }
        return min(named, self.timers.min?.time ?? named)
    }

    /// When it needs a round, though nothing has come.
    package var deadline: Int64? {
        let time = min(
            self.nextTimer ?? .max,
            self.nextLook ?? .max,
            self.removals.departure ?? .max,
            self.tasks.nextDeadline ?? .max
        )
        return time == .max ? nil : time
    }

    package func state(of actor: TransientID) -> [UInt8]? { self.lane.state(of: actor) }

    // MARK: Rounds

    /// A round: takes what has come, and gives letters out for a fraction of a millisecond, or until a long clause has ended.
    ///
    /// - Parameters:
    ///   - inputs: None for a brief round.
    ///   - batches: Letters for this lane.
    ///   - events: New tasks, and the outcomes of external calls.
    ///   - moment: When it is.
    /// - Returns: What is to be done, in its order.
    package mutating func step(
        _ inputs: [Input],
        _ batches: [[UInt8]],
        events: [TaskEvent] = [],
        at moment: Moment
    ) -> [Effect] {
        self.roundCount += 1
        self.begin(at: moment)
        for batch in batches { self.lane.add(batch) }
        for input in inputs { self.take(input) }
        if !moment.world.isBrief {
            self.fireTimers()
            self.lookAtPatients()
            self.expireTasks()
        }
        for event in events { self.take(event) }
        self.resumeReadyTasks()
        self.deliverLetters()
        if self.tasks.hasWork {
            self.resumeReadyTasks()
            if !moment.world.isBrief { self.resumePreemptedTask() }
        }
        return self.takeEffects()
    }

    private mutating func deliverLetters() {
        let moment = self.moment
        while true {
            while !moment.world.isBrief, !self.lane.isRoundOver, let actor = self.ready.popFirst() {
                self.advance(actor)
            }
            let halt = self.lane.run()
            self.takeAnswers()
            switch halt {
            case .empty:
                // Behind all letters that are here.
                guard !moment.world.isBrief, self.sendLeavingActors() else { return }
            case .busy:
                if !moment.world.isBrief { self.sendLeavingActors(isBusy: true) }
                return
            case .letter(let letter): self.deliver(letter)
            case .clause(let letter, let outcome):
                self.conclude(outcome, Resident.Delivery(content: letter.content), of: letter.receiver)
            }
        }
    }

    package mutating func begin(at moment: Moment) {
        self.moment = moment
        self.endless = nil
        var world = moment.world
        let timerBytes = self.timerBytes + self.namedTimers.byteCount
        world.hasRoomForTimers = timerBytes * self.lane.setting.laneCount < ActorLimits.transientBytes
        self.lane.beginRound(in: world)
    }

    private mutating func takeAnswers() {
        var effects = exchange(&self.effects, with: [])
        self.lane.takeAnswers { effects.append(.answer($0.question, .value($0.content))) }
        self.effects = effects
    }

    package mutating func takeEffects() -> [Effect] {
        self.takeAnswers()
        var effects = exchange(&self.effects, with: [])
        var remote: [Effect] = []
        self.lane.takeBatches(forLane: { effects.append(.lane($0, $1)) }, forNode: { remote.append(.node($0, $1)) })
        return remote.isEmpty ? effects : effects + remote
    }

    package mutating func take(_ input: Input) {
        switch input {
        case .actors(let actors):
            self.lane.use(actors)
            self.machine = ActorMachine(actors, limits: self.lane.setting.limits)
            self.machine.use(self.lane.homes.nodes)
        case .homes(let homes): self.move(to: homes)
        case .lost(let node):
            let (homes, types) = (self.lane.homes, self.types)
            self.lose(because: Will.reason) { homes.node(of: $0, types) == node }
        case .committed(let ticket, let outcome, let reason): self.committed(ticket, outcome, reason)
        case .restart(let order):
            guard let type = self.lane.actors.index(of: order.type) else { return }
            let exception = order.exception.flatMap { self.id(of: $0) }
            // Also those whose first letter still waits.
            let all = Set(self.actors { $0.type == type }).union(self.lane.letterCounts(with: []).keys)
            for actor in all.filter({ $0.type == type && $0 != exception }).sorted(by: TransientID.precedes) {
                self.send(.letter(.restart), to: actor)
            }
        }
    }

    // MARK: One thing at a time, for simulations

    /// What actors have sent each other: ``deliver(_:)`` takes it in any order.
    package mutating func takeLetters() -> [TransientLetter] { self.lane.takeLetters() }

    /// A batch that ``takeLetters()`` gives next.
    package mutating func add(_ batch: [UInt8]) { self.lane.add(batch) }

    /// Lets all actors go on that can.
    package mutating func advanceAll() { while let actor = self.ready.popFirst() { self.advance(actor) } }

    /// Of all actors.
    package var states: [ActorAddress: [UInt8]] {
        var states: [ActorAddress: [UInt8]] = [:]
        self.lane.forEachActor { states[self.address(of: $0)] = $1 }
        return states
    }

    /// Whether a message would wait behind the clause that its actor is in.
    package func isHeld(_ actor: TransientID) -> Bool { self.residents[actor]?.isHeld == true }

    package func isWaiting(_ actor: TransientID, for question: Int64) -> Bool {
        guard case .waiting(let waiting)? = self.residents[actor]?.hold else { return false }
        return waiting.since != nil && waiting.number == question
    }

    // MARK: Names

    func address(of actor: TransientID) -> ActorAddress { actor.address(of: self.program, self.types) }

    func id(of address: ActorAddress) -> TransientID? { TransientID(address, of: self.program, self.types) }

    func actors(where isMeant: (TransientID) -> Bool) -> [TransientID] {
        var found: [TransientID] = []
        self.lane.forEachActor { actor, _ in if isMeant(actor) { found.append(actor) } }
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
    /// For the same effects in every run, whatever the order of a set.
    static func precedes(_ left: TransientID, _ right: TransientID) -> Bool {
        left.type == right.type ? left.key.lexicographicallyPrecedes(right.key) : left.type < right.type
    }
}
