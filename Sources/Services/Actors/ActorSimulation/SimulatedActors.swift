internal import ActorsCore
internal import CoreTypes
package import DataCore
package import Engine
internal import FluentSyntax

/// The actors of a program on several hosts, which a schedule moves: the cores of real hosts, one step after the other.
///
/// Hosts are behind the log, stop and begin again, take over from each other, and miss what came of their work. After each change
/// the program's invariants are checked.
///
/// ## Order of calls
/// ``use(_:of:limits:)`` before actors get messages. The top level of the program calls ``advance(isProgramWaiting:)`` until that
/// says that it may go on, before each thing that it does; ``finish()`` when it has come to its end.
package struct SimulatedActors: ~Copyable {
    /// What can't be.
    package enum Failure: Hashable, Sendable {
        /// An invariant doesn't hold; with the reason where it fails.
        case broken(invariant: String, reason: String?)
        /// The program waits for what never comes.
        case stuck
        /// The top level of the program fails.
        case program(String)
        /// An actor works on a message for ever, as far as anybody can tell.
        case endless(actor: String, steps: Int64)
    }

    package enum Progress: Hashable, Sendable {
        /// Something happened; the program's turn hasn't come.
        case moved
        /// The program may do its next thing.
        case program
        /// Nobody has anything to do, now or later.
        case idle
    }

    private struct Host {
        var scheduler: TurnScheduler
        var turns: [TurnScheduler.Turn] = []
        var isUp = true

        /// Whether something has happened that real hosts look again for, though the log may have nothing new: one of them came or
        /// went, a turn has ended, or the program has other actors.
        var mustLook = true
    }

    /// All that there are: which of them a host begins first follows from nothing.
    private static let turnsLimit = 4_096

    /// A run ends here: programs may go on for ever.
    package static let changesLimit = 2_000
    private static let drawsLimit = 50_000

    /// The longest pauses: with a timer of an actor, and without.
    private static let century: Int64 = 100 * 366 * 86_400_000
    private static let halfDay: Int64 = 43_200_000

    /// What `(now)` is when a run begins.
    private static let firstMoment: Int64 = 1_700_000_000_000

    /// The name that its actors have; empty before there are any.
    private(set) var program = ""
    private let schedule: SimulatedSchedule
    private var mischief: Mischief
    var log: SimulatedLog
    private var hosts: [Host]
    private var actors: CompiledActors?
    private var machine: ActorMachine?
    private var looker: InvariantLooker?

    /// Nil where all actors are durable.
    var transients: SimulatedTransients?

    /// The newest entry of the log that they have seen.
    private var seen: UInt64 = 0
    private var changeCount = 0
    private var drawCount = 0

    /// How long the program waits before it goes on without news; nil: until they come.
    private var patience: Int64?

    /// What was done, and can be done again.
    package private(set) var moves: [SimulatedMove] = []
    package private(set) var failure: Failure?

    /// Why the first message failed that did; programs may mean that.
    package private(set) var refusal: String?

    /// What happened, where somebody wants to read it.
    package internal(set) var story: ActorStory?

    package init(_ schedule: SimulatedSchedule, tellsStory: Bool) {
        self.schedule = schedule
        self.mischief = Mischief(schedule)
        self.log = SimulatedLog(readerCount: schedule.hostCount)
        self.hosts = Array(repeating: Host(scheduler: TurnScheduler(program: "")), count: schedule.hostCount)
        self.story = tellsStory ? ActorStory(hostCount: schedule.hostCount) : nil
    }

    /// Runs these actors from now on.
    package mutating func use(_ actors: CompiledActors, of program: String, limits: MachineLimits) {
        if self.actors == nil {
            self.program = program
            for host in self.hosts.indices { self.hosts[host].scheduler = TurnScheduler(program: program) }
        }
        self.actors = actors
        self.machine = ActorMachine(actors, limits: limits)
        self.transients?.use(actors)
        if self.transients == nil, !actors.types.allSatisfy(\.isDurable) {
            self.transients = SimulatedTransients(actors, of: program, limits: limits, seed: self.schedule.seed)
        }
        self.haveAllLook()
        self.looker = InvariantLooker(actors, program: program, limits: limits)
        self.checkInvariants()
    }

    // MARK: The program

    /// Milliseconds since 1970.
    package var now: Int64 { Self.firstMoment + self.log.store.time }

    /// The data as the program sees them.
    package var store: DataStore { self.log.store }

    /// Whether nothing of the run is wanted any more: something went wrong, or it has been long enough.
    package var isOver: Bool {
        self.failure != nil || self.changeCount >= Self.changesLimit || self.drawCount >= Self.drawsLimit
    }

    /// Whether the run was ended, as it might go on for ever.
    package var isCut: Bool { self.failure == nil && self.isOver }

    /// Lets others act until it is the program's turn.
    package mutating func letOthersAct() {
        while self.advance(isProgramWaiting: false) == .moved {}
    }

    /// Does what the program asks for.
    package mutating func commit(_ transaction: DataTransaction) -> DataOutcome {
        // A copy costs more than the transaction.
        let before = self.story.map { _ in self.log.store }
        let outcome = self.log.commit(.transact(transaction))
        if case .done(let version, _) = outcome, self.failure == nil {
            if let before { self.story?.add(transaction, as: version, before: before) }
            self.changed()
        }
        return outcome
    }

    /// The program has said something to people.
    package mutating func note(_ text: String) { if self.failure == nil { self.story?.add("the program \(text)") } }

    /// What has gone wrong besides.
    package mutating func fail(_ failure: Failure) { self.failure = self.failure ?? failure }

    /// Lets all actors come to their end.
    package mutating func finish() {
        while self.advance(isProgramWaiting: true) == .moved {}
    }

    // MARK: Moves

    /// Lets something happen while the program waits, which gives up after so many milliseconds.
    package mutating func advance(waitingAtMost milliseconds: Int64) {
        self.patience = milliseconds
        _ = self.advance(isProgramWaiting: true)
        self.patience = nil
    }

    /// Lets something happen.
    package mutating func advance(isProgramWaiting: Bool) -> Progress {
        guard !self.isOver else { return .idle }
        self.drawCount += 1
        let next = self.nextMove(isProgramWaiting)
        guard let next else { return .idle }
        if next == .program { return isProgramWaiting ? .moved : .program }
        self.perform(next)
        return .moved
    }

    private mutating func nextMove(_ isProgramWaiting: Bool) -> SimulatedMove? {
        let place = self.moves.count
        if let planned = self.schedule.moves {
            guard place < planned.count else { return self.calmMove(isProgramWaiting) }
            self.moves.append(planned[place])
            return planned[place]
        }
        // The end is found only where everybody does what is next.
        guard let calm = self.calmMove(isProgramWaiting) else { return nil }
        let isForced = isProgramWaiting ? calm == .pass : calm == .program && !self.log.store.hasDeadlines
        let turnCounts = self.hosts.map { $0.isUp ? $0.turns.count : nil }
        let letterCount = self.transients?.choiceCount ?? 0
        let move = isForced ? calm : self.mischief.next(turnCounts, letterCount, isProgramWaiting: isProgramWaiting)
        self.moves.append(move)
        return move
    }

    /// What is next where nothing disturbs: messages in the order in which they were sent, then the program, then time.
    private func calmMove(_ isProgramWaiting: Bool) -> SimulatedMove? {
        if self.actors != nil {
            if let host = self.hosts.firstIndex(where: { !$0.isUp }) { return .start(host: host) }
            let late = self.hosts.indices.first { host in
                self.log.delay(of: host) > 0 || self.hosts[host].mustLook
                    || self.hosts[host].turns.isEmpty && self.hosts[host].scheduler.hasWaiting
            }
            if let late { return .hear(host: late, count: .max) }
            // They may write to each other for ever.
            let hasLetters = (self.transients?.choiceCount ?? 0) > 0
            if hasLetters, self.changeCount.isMultiple(of: 2) { return .deliver(choice: 0) }
            let turns = self.hosts.enumerated().flatMap { host, state in
                state.turns.enumerated().map { (number: $1.letters[0].number, host: host, choice: $0) }
            }
            if let first = turns.min(by: { $0.number < $1.number }) {
                return .work(host: first.host, choice: first.choice, isUnheard: false)
            }
            if hasLetters { return .deliver(choice: 0) }
        }
        if !isProgramWaiting { return .program }
        return self.pause == nil ? nil : .pass
    }

    private mutating func perform(_ move: SimulatedMove) {
        switch move {
        case .program: break
        case .hear(let host, let count): self.hear(host % self.hosts.count, count)
        case .work(let host, let choice, let isUnheard): self.work(host % self.hosts.count, choice, isUnheard)
        case .deliver(let choice): self.deliver(choice)
        case .loseMemory: self.loseMemory()
        case .stop(let host):
            let host = host % self.hosts.count
            guard self.hosts[host].isUp else { return }
            self.hosts[host] = Host(scheduler: TurnScheduler(program: self.program), isUp: false)
            self.haveAllLook()
            self.story?.add("host \(host + 1) stops")
        case .start(let host):
            let host = host % self.hosts.count
            guard !self.hosts[host].isUp else { return }
            self.hosts[host].isUp = true
            self.haveAllLook()
            self.story?.add("host \(host + 1) begins again")
        case .pass:
            guard let pause = self.pause else { return }
            self.log.pass(milliseconds: pause)
            if pause > 0 { self.story?.add("\(StoryText.text(milliseconds: pause)) pass") }
            self.passTransientTime()
            self.changed()
        }
    }

    /// Milliseconds until something is due that matters: answers that nobody takes end after a day.
    private var pause: Int64? { [self.logPause, self.transientPause].compactMap(\.self).min() }

    private var logPause: Int64? {
        if let patience { return self.log.pause(atMost: patience) ?? patience }
        let hasTimers = self.log.store.hasDelayedItems(in: ActorAddress.space(of: self.program))
        return self.log.pause(atMost: hasTimers ? Self.century : Self.halfDay)
    }

    private mutating func haveAllLook() { for host in self.hosts.indices { self.hosts[host].mustLook = true } }

    private mutating func hear(_ host: Int, _ count: Int) {
        guard self.hosts[host].isUp, self.actors != nil else { return }
        self.hosts[host].mustLook = false
        self.log.advance(host, by: count)
        let up = self.hosts.indices.filter { self.hosts[$0].isUp }.map { ReplicaID(node: UInt32($0)) }
        let store = self.log.store(of: host)
        self.hosts[host].scheduler.look(at: store, DataPlaces(itself: ReplicaID(node: UInt32(host)), all: up))
        let room = Self.turnsLimit - self.hosts[host].turns.count
        self.hosts[host].turns += self.hosts[host].scheduler.begin(room, from: store)
        self.hosts[host].turns.sort { $0.letters[0].number < $1.letters[0].number }
    }

    /// Gives an actor its next message.
    private mutating func work(_ host: Int, _ choice: Int, _ isUnheard: Bool) {
        guard let actors = self.actors, !self.hosts[host].turns.isEmpty else { return }
        let turn = self.hosts[host].turns.remove(at: choice % self.hosts[host].turns.count)
        let record = turn.row.flatMap { try? ActorRecord($0.value) }
        let letter = turn.letters[0]
        // Letters of a type that the program doesn't have stay where they are.
        let copy = StoreCopy(self.log.store(of: host))
        guard var actor = ActorTurn(turn.mailbox, record, types: actors.types, reading: copy) else {
            return self.hosts[host].scheduler.ended(turn, nil)
        }
        let moment = self.moment(letter.number)
        if !actor.pass(letter, by: Will.Maker(node: 0, life: 0, turn: 0)) {
            self.machine?.take(letter, in: &actor, at: moment)
        }
        let read = DataTransaction.Read(turn.mailbox, version: turn.row?.version ?? 0)
        let transaction = actor.transaction(reading: [read])
        let before = self.story.map { _ in self.log.store }
        let outcome = self.log.commit(.transact(transaction))
        self.hosts[host].scheduler.ended(turn, isUnheard ? nil : outcome)
        self.hosts[host].mustLook = true
        guard case .done(let version, _) = outcome else { return }
        guard actor.passed.isEmpty else {
            // It is told when the actor gets it. All that the log passes on keeps its order.
            return self.pass(actor.passed, from: self.story?.author(of: letter))
        }
        if actor.refusalCount > 0 { self.noteRefusal(among: actor.lines) }
        var endless: Int64?
        if let failure = actor.failure, case .stepLimit(let steps) = failure.code { endless = steps }
        if let before {
            let told = ActorStory.Turn(
                mailbox: turn.mailbox,
                letter: letter,
                state: self.state(of: turn.mailbox, in: before, at: moment),
                host: host,
                lines: endless == nil ? actor.lines : []
            )
            // What real hosts do with it isn't what matters.
            let deeds = endless == nil ? transaction : DataTransaction(operations: [])
            self.story?.add(told, deeds, as: version, before: before)
        }
        if let endless { self.fail(.endless(actor: ActorAddress(turn.mailbox)?.type ?? "", steps: endless)) }
        self.changed()
    }

    mutating func noteRefusal(among lines: [ActorStep.Line]) {
        guard self.refusal == nil, let line = lines.last(where: { $0.kind == .error }) else { return }
        self.refusal = StoryText.shortened(String(decoding: line.text, as: UTF8.self))
    }

    private func state(of mailbox: DataKey, in store: DataStore, at moment: ActorMoment) -> [UInt8]? {
        ActorAddress(mailbox).flatMap { try? self.looker?.state(of: $0, in: store, at: moment) }
    }

    /// What the next message of an actor would find.
    func state(of address: ActorAddress) -> [UInt8]? {
        self.transients?.state(of: address)
            ?? (try? self.looker?.state(of: address, in: self.log.store, at: self.moment(0)))
    }

    /// The world of a step: the same whenever the message is taken again.
    private func moment(_ number: UInt64) -> ActorMoment {
        var random = SplitMix64(seed: self.schedule.seed ^ number)
        let seed = UInt128(random.next()) << 64 | UInt128(random.next())
        return ActorMoment(millisecondsSince1970: self.now, seed: seed)
    }

    // MARK: Invariants

    mutating func changed() {
        self.followRestarts(after: exchange(&self.seen, with: self.log.store.changes.newest))
        self.changeCount += 1
        self.checkInvariants()
    }

    private mutating func checkInvariants() {
        guard self.failure == nil, let looker = self.looker else { return }
        guard self.actors?.invariants.isEmpty == false else { return }
        let transients = self.transients?.actors.states ?? [:]
        self.failure = looker.brokenInvariant(in: self.log.store, transients, at: self.moment(0))
    }
}

extension ActorMachine {
    fileprivate mutating func take(_ letter: QueueItem, in turn: inout ActorTurn, at moment: ActorMoment) {
        turn.take(letter, by: &self, at: moment)
    }
}
