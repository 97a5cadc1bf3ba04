package import ActorsCore
internal import DataCore
internal import Engine

/// The simulation steps that involve transient actors.
extension SimulatedActors {
    package func survey(_ request: TransientSurvey.Request) -> TransientSurvey {
        let coming = self.transients?.messages.map(\.message.row) ?? []
        return self.transients?.actors.survey(request, coming: coming) ?? TransientSurvey()
    }

    /// Enqueues a batch of messages that were dequeued from the log.
    mutating func pass(_ batch: [UInt8], from author: String?) {
        self.transients?.actors.add(batch)
        _ = self.transients?.collect(called: author)
    }

    /// Delivers a message or a commit outcome to an actor, which then runs until its clause returns or suspends.
    mutating func deliver(_ choice: Int) {
        guard let transients = self.transients, transients.choiceCount > 0 else { return }
        let place = choice % transients.choiceCount
        guard place >= transients.commits.count else { return self.conclude(transients.commits.remove(at: place)) }
        let sent = transients.remove(at: transients.choices[place - transients.commits.count])
        let timer = sent.signal.flatMap { transients.actors.timerMessage($0, of: sent.message.receiver) }
        let signal = timer.map { Signal.message(.message($0)) } ?? sent.signal
        let details = self.round(of: sent.message.receiver) { $0.deliver(sent.message) }
        if let text = self.story?.text(taking: signal, from: sent.author, by: transients.types) {
            self.story?.add("\(StoryText.name(transients.address(of: sent.message.receiver))) \(text)", details)
        }
        self.changed()
    }

    private mutating func conclude(_ commit: SimulatedTransients.Commit) {
        let name = commit.actor.flatMap { self.transients?.address(of: $0) }.map { StoryText.name($0) }
        let reads = self.story?.reads(in: commit.transaction, of: self.log.store) ?? []
        var (outcome, details) = self.commit(commit.transaction, of: name)
        if case .done = outcome { details = reads + details } else { details = ["has a transaction conflict"] }
        // Invariants must also hold between the transactions of a single clause.
        self.changed()
        if self.failure == nil {
            details += self.round(of: commit.actor) { $0.take(.committed(ticket: commit.ticket, outcome, reason: "")) }
        }
        if !details.isEmpty { self.story?.add("\(name ?? "an actor") resumes", details) }
        self.changed()
    }

    /// Applies an event to an actor and returns a human-readable description of the actor's response.
    private mutating func round(of actor: TransientID?, _ event: (inout TransientActors) -> Void) -> [String] {
        guard let transients = self.transients else { return [] }
        let address = actor.map { transients.address(of: $0) }
        let before = address.flatMap { self.state(of: $0) }
        self.beginRound()
        event(&transients.actors)
        var details = self.endRound(of: actor, called: address.map { StoryText.name($0) })
        if let before, let after = address.flatMap({ transients.state(of: $0) }), after != before {
            details.append("state: \(StoryText.text(before)) → \(StoryText.text(after))")
        }
        return details
    }

    /// Simulates a crash by discarding all transient actors and their messages, and notifies external callers and
    /// watchers.
    mutating func loseMemory() {
        guard let lost = self.transients else { return }
        self.transients = lost.makeSuccessor()
        var details: [String] = []
        for transaction in FailureNotice.executions(of: self.program, in: self.log.store, isDue: { _, _ in true }) {
            details += self.commit(transaction, of: "a lost node").details
        }
        self.story?.add("the node that hosts the transient actors is lost", details)
        self.changed()
    }

    /// The time in milliseconds until a transient actor's next timer fires, or until the next timeout if nothing else
    /// can happen first.
    var transientPause: Int64? {
        let times = [self.transients?.actors.nextTimer, self.isQuiet ? self.transients?.actors.nextScan : nil]
        return times.compactMap(\.self).min().map { max(0, $0 - self.log.store.time) }
    }

    /// Whether no messages are pending delivery.
    private var isQuiet: Bool {
        (self.transients?.choiceCount ?? 0) == 0
            && self.log.store.filledQueues(in: ActorAddress.space(of: self.program)).isEmpty
    }

    mutating func passTransientTime() {
        guard self.transients != nil else { return }
        self.beginRound()
        self.transients?.actors.fireTimers()
        var details = self.endRound(of: nil, called: nil)
        if self.isQuiet {
            self.transients?.enqueueRequests()
            self.transients?.actors.checkWaitingActors()
            details += self.endRound(of: nil, called: "a waiting actor")
        }
        if !details.isEmpty { self.story?.add("timers of transient actors expire:", details) }
    }

    private mutating func beginRound() {
        var world = ClauseContext()
        world.millisecondsSince1970 = self.now
        let moment = TransientActors.Moment(now: self.log.store.time, version: self.log.store.changes.newest, world)
        self.transients?.actors.read(from: StoreCopy(self.log.store))
        self.transients?.actors.begin(at: moment)
    }

    /// Performs all effects that result from handling a message.
    ///
    /// - Returns: A human-readable description of the effects.
    private mutating func endRound(of sender: TransientID?, called author: String?) -> [String] {
        var details: [String] = []
        while !self.isOver {
            self.transients?.actors.read(from: StoreCopy(self.log.store))
            self.transients?.actors.advanceAll()
            guard let effects = self.transients?.actors.takeEffects(), !effects.isEmpty else { break }
            for effect in effects { details += self.perform(effect, of: sender, called: author) }
        }
        for sent in self.transients?.collect(from: sender, called: author) ?? [] {
            guard case .message(let message, _)? = sent.signal,
                let address = self.transients?.address(of: sent.message.receiver),
                let text = self.story?.text(sending: message, to: address)
            else { continue }
            details.append(text)
        }
        if let (type, steps) = self.transients?.actors.endless { self.fail(.endless(actor: type, steps: steps)) }
        return details
    }

    private mutating func perform(
        _ effect: TransientActors.Effect,
        of actor: TransientID?,
        called author: String?
    ) -> [String] {
        switch effect {
        case .write(let operations): return self.commit(DataTransaction(operations: operations), of: author).details
        case .reply(let request, let reply):
            let operations = request.operations(giving: reply, in: self.program)
            return self.commit(DataTransaction(operations: operations), of: author).details
        case .commit(let ticket, let transaction):
            self.transients?.commits.append(
                SimulatedTransients.Commit(ticket: ticket, transaction: transaction, actor: actor)
            )
            return []
        case .line(let line):
            if self.transients?.actors.refusalCount != 0 { self.noteRefusal(among: [line]) }
            return self.story == nil ? [] : [ActorStory.text(of: line)]
        case .shard, .node, .span, .dueFailureNotice, .call, .finish: return []
        }
    }

    private mutating func commit(
        _ transaction: DataTransaction,
        of author: String?
    ) -> (outcome: DataOutcome, details: [String]) {
        let before = self.story.map { _ in self.log.store }
        let outcome = self.log.commit(.transact(transaction))
        guard let before, case .done(let version, _) = outcome else { return (outcome, []) }
        return (outcome, self.story?.actions(in: transaction, of: author, as: version, before: before) ?? [])
    }

    /// Applies the supervisors' restart commands that were logged after `version`.
    mutating func followRestarts(after version: UInt64) {
        for order in RestartCommand.all(of: self.program, after: version, in: self.log.store) {
            self.transients?.actors.take(.restart(order))
            _ = self.transients?.collect(called: "its supervisor")
        }
    }
}
