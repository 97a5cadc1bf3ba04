internal import DataCore
internal import DequeModule
internal import Engine
internal import FluentSyntax

/// All that an actor takes along to another node, besides its letters.
package struct Luggage: Hashable, Sendable {
    let state: [UInt8]
    var first: [UInt8]?
    var hasCopy = false
    var watched: [TransientID] = []
    var timers: [NamedTimers.Portable] = []
}

/// What a lane keeps for a while behind each change of who has which keys.
struct Removals {
    /// Homes from before the changes.
    var formerHomes: [TransientHomes] = []

    /// Until when actors may come from there.
    var end = Int64.min

    /// Until when letters that come here for keys which have left are late, and not early.
    var lateEnd = Int64.min

    /// Actors that have stopped here, and when they leave.
    var leaving: [(actor: TransientID, luggage: Luggage)] = []
    var departure: Int64?
}

/// Keyed actors and singletons follow their keys (`docs/decisions/0083-actors-in-memory-follow-their-keys.md`).
///
/// The old node stops an actor, and passes its letters on, also those of senders who hear of the change later. The state goes
/// last. The new node holds all letters until that has come, and gives out first what was passed on.
extension TransientActors {
    /// For so long the old node waits for the letters of senders that are behind.
    package static var lingerMilliseconds: Int64 { 300 }

    /// For so long the new node waits for a state, from the change or from the last one that came.
    package static var arrivalMilliseconds: Int64 { 1_500 }
    private static var formerHomesLimit: Int { 8 }
    private static var movedReason: String { "it has moved to another node meanwhile" }

    /// Nodes have come or gone.
    mutating func move(to homes: TransientHomes) {
        let (before, types) = (self.lane.homes, self.types)
        self.lane.use(homes)
        self.machine.use(homes.nodes)
        if before.nodes != nil, !before.hasKeys(like: homes) {
            let earlier = self.moment.now < self.removals.end ? self.removals.formerHomes : []
            self.removals.formerHomes = earlier.suffix(Self.formerHomesLimit - 1) + [before]
            self.removals.end = self.moment.now + Self.arrivalMilliseconds
            self.removals.lateEnd = self.moment.now + Self.lingerMilliseconds
        }
        for actor in self.actors(where: { homes.node(of: $0, types) != homes.itself }) { self.letGo(actor) }
        self.lose(because: Will.reason) { actor in
            before.node(of: actor, types).map { $0 != homes.itself && homes.nodes?.up.contains($0) == false } ?? false
        }
        for actor in self.patients.sorted(by: TransientID.precedes) {
            guard let resident = self.residents[actor], case .expected = resident.hold,
                types[actor.type].placement != .anywhere
            else { continue }
            if !self.isOwn(actor) {
                // Should the key come back, its letters would be older than some that were taken.
                if before.node(of: actor, types) == homes.itself { self.giveUp(on: actor, resident) }
            } else if self.lane.state(of: actor) != nil || !self.mayArrive(actor) {
                self.release(actor, resident)
                self.settle(actor)
            }
        }
    }

    private func formerNodes(of actor: TransientID) -> [UInt32?] {
        guard self.moment.now < self.removals.end, self.types[actor.type].placement != .anywhere else { return [] }
        return self.removals.formerHomes.map { $0.node(of: actor, self.types) }
    }

    /// Whether its state may be on the way; a node that had lost touch doesn't know who had it.
    func mayArrive(_ actor: TransientID) -> Bool {
        let homes = self.lane.homes
        return self.formerNodes(of: actor).contains { node in
            node.map { $0 != homes.itself && homes.nodes?.up.contains($0) == true } ?? true
        }
    }

    /// Whether its key has just left this node, which has had it for a while.
    ///
    /// Behind two changes in quick succession nobody knows which letters are the older ones.
    func isLeaving(_ actor: TransientID) -> Bool {
        guard self.moment.now < self.removals.lateEnd || self.removals.departure != nil else { return false }
        let nodes = self.formerNodes(of: actor)
        return !nodes.isEmpty && nodes.allSatisfy { $0 == self.lane.homes.itself }
    }

    // MARK: The old node

    private mutating func letGo(_ actor: TransientID) {
        let resident = self.residents[actor]
        if let resident, self.lane.homes.node(of: actor, self.types) == nil {
            self.effects += resident.watchers.compactMap { self.willKey(of: $0) }.map { .dueWill($0) }
            resident.watchers.removeAll { $0.will != nil }
        }
        var isJudged = false
        if case .judged? = resident?.hold { isJudged = true }
        guard let state = self.lane.state(of: actor), self.lane.homes.node(of: actor, self.types) != nil,
            self.isLeaving(actor), !isJudged
        else { return self.end(actor, "another node has taken its key over") }
        self.lane.remove(actor)
        var luggage = Luggage(state: state)
        luggage.timers = self.namedTimers.removeAll(of: actor, at: self.moment.now)
        if let resident {
            // A clause can't be taken along.
            if case .waiting(let waiting) = resident.hold { self.refuse(waiting.delivery, to: actor, Self.movedReason) }
            self.release(actor, resident)
            (luggage.first, luggage.hasCopy) = (resident.first, resident.hasCopy)
            luggage.watched = resident.watched.sorted(by: TransientID.precedes)
            for watcher in resident.watchers { self.passOn(watcher, of: actor) }
            while let signal = self.takeFromBacklog(resident) { self.passOn(signal, to: actor) }
            self.residents[actor] = nil
        }
        self.removals.leaving.append((actor, luggage))
        self.removals.departure = self.removals.lateEnd
    }

    mutating func passOn(_ signal: Signal, to actor: TransientID) {
        // The timer itself moves with the actor.
        if case .timer = signal { return }
        let letter = signal.letter(to: actor)
        self.send(.passedOn(letter.content, isSignal: letter.isSignal), to: actor)
    }

    private mutating func passOn(_ watcher: Resident.Watcher, of actor: TransientID) {
        let letter = Letter.watch(watcher.address)
        guard let will = self.willKey(of: watcher), let mailbox = self.address(of: actor).dataKey else {
            return self.passOn(.letter(letter), to: actor)
        }
        // The node that takes it out of the log makes its own will.
        self.effects.append(.write([.remove(will), .append(mailbox, letter.encoded, milliseconds: 0)]))
    }

    /// `isBusy`: Letters wait, which may be for them: then they stay a little longer.
    ///
    /// - Returns: Whether their time had come.
    @discardableResult
    mutating func sendLeavingActors(isBusy: Bool = false) -> Bool {
        guard let time = self.removals.departure, time + (isBusy ? Self.lingerMilliseconds : 0) <= self.moment.now
        else {
            return false
        }
        self.removals.departure = nil
        for (actor, luggage) in exchange(&self.removals.leaving, with: []) { self.send(.arrival(luggage), to: actor) }
        return true
    }

    // MARK: The new node

    /// Keeps a letter that came by way of the old node, ahead of those that didn't.
    mutating func takeOver(_ letter: TransientLetter) {
        guard let signal = Signal(letter, typeCount: self.types.count), !signal.isOfMove else { return }
        // Later letters of its sender may have been taken.
        let hasLeft =
            !self.isOwn(letter.receiver) && self.formerNodes(of: letter.receiver).contains(self.lane.homes.itself)
        guard self.lane.state(of: letter.receiver) == nil, !hasLeft else {
            return self.turnAway(signal, from: letter.receiver, Self.movedReason)
        }
        let resident = self.expect(letter.receiver, until: self.moment.now + Self.arrivalMilliseconds)
        if let question = signal.ownQuestion { resident.asked.insert(question) }
        resident.backlog.insert(letter, at: resident.passedOnCount)
        resident.passedOnCount += 1
        self.heldBytes += letter.byteCount
    }

    /// One that has begun anew here, as its state was too late, goes on as it is.
    mutating func welcome(_ actor: TransientID, with luggage: Luggage) {
        self.removals.end = max(self.removals.end, self.moment.now + Self.arrivalMilliseconds)
        guard self.lane.state(of: actor) == nil, self.lane.hasRoom, self.types[actor.type].placement != .anywhere,
            self.lane.homes.node(of: actor, self.types) != nil
        else { return }
        self.lane.setState(luggage.state, of: actor)
        for timer in luggage.timers {
            self.apply(
                .set(name: timer.name, content: timer.content, delayMilliseconds: timer.remainingMilliseconds),
                of: actor
            )
        }
        if luggage != Luggage(state: luggage.state) {
            let resident = self.resident(actor)
            (resident.first, resident.hasCopy, resident.watched) = (
                luggage.first, luggage.hasCopy, Set(luggage.watched)
            )
        }
        if !self.isOwn(actor) {
            // The news that it is this node's was overtaken.
            self.expect(actor, until: self.moment.now + Self.arrivalMilliseconds)
        } else if let resident = self.residents[actor] {
            self.release(actor, resident)
        }
        self.settle(actor)
    }
}
