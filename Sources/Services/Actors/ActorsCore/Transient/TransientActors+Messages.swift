internal import CoreTypes
internal import DataCore
internal import DequeModule
package import Engine
internal import FluentSyntax
internal import HeapModule

/// Slow-path message delivery, and the side effects of actor clauses.
extension TransientActors {
    package mutating func deliver(_ message: TransientMessage) {
        let actor = message.receiver
        guard let signal = Signal(message, typeCount: self.types.count) else { return }
        if actor.type == self.shard.actors.taskType { return self.deliver(signal, toTask: actor) }
        if case .timer = signal, self.timerMessage(signal, of: actor) == nil { return }
        if case .probe(let request, let path) = signal { return self.probe(actor, request, path) }
        if case .passedOn(let content, let isSignal) = signal {
            return self.takeOver(TransientMessage(to: actor, content, isSignal: isSignal))
        }
        if case .arrival(let migration) = signal { return self.welcome(actor, with: migration) }
        if case .withdrawal(let request) = signal {
            if let resident = self.residents[actor], resident.asked.contains(request) {
                resident.withdrawn.insert(request)
            }
            return
        }
        guard let resident = self.residents[actor], resident.isHeld else { return self.open(signal, for: actor) }
        switch (resident.hold, signal) {
        case (.expected, .message(.spawn, _)) where self.isOwn(actor) && self.types[actor.type].placement == .anywhere:
            self.release(actor, resident)
            self.open(signal, for: actor)
            return self.settle(actor)
        case (.waiting(let waiting), .message(.message(let content, _), _)):
            guard let reply = NumberedReply(content) else { break }
            if reply.request == waiting.number, waiting.since != nil, waiting.event == nil {
                return self.wake(actor, with: .reply(reply.message))
            }
            resident.early[reply.request] = reply.message
        default: break
        }
        if let request = signal.ownRequest { resident.asked.insert(request) }
        resident.backlog.append(message)
        self.heldBytes += message.byteCount
    }

    /// Runs an actor's next step.
    mutating func advance(_ actor: TransientID) {
        guard let resident = self.residents[actor] else { return }
        resident.isReady = false
        switch resident.hold {
        case .waiting(let waiting): self.resume(actor, resident, waiting)
        case .judged(let judgement): self.judge(actor, resident, judgement)
        case .expected: return
        case nil: if let signal = self.takeFromBacklog(resident) { self.open(signal, for: actor) }
        }
        self.settle(actor)
    }

    /// Removes and returns the next message from the backlog, skipping consumed replies and withdrawn requests.
    mutating func takeFromBacklog(_ resident: Resident) -> Signal? {
        while let message = resident.backlog.popFirst() {
            self.heldBytes -= message.byteCount
            guard let signal = Signal(message, typeCount: self.types.count) else { continue }
            if let request = signal.request, resident.taken.remove(request) != nil { continue }
            if let request = signal.ownRequest, resident.asked.remove(request) != nil,
                resident.withdrawn.remove(request) != nil
            {
                continue
            }
            return signal
        }
        return nil
    }

    /// Updates an actor's blocked status in the shard, and schedules the actor if it has pending messages.
    mutating func settle(_ actor: TransientID) {
        guard let resident = self.residents[actor] else { return }
        self.shard.hold(actor, resident.isHeld)
        if resident.hold == nil, !resident.backlog.isEmpty { self.line(up: actor, resident) }
        if !resident.isNeeded { self.residents[actor] = nil }
    }

    mutating func line(up actor: TransientID, _ resident: Resident) {
        if !exchange(&resident.isReady, with: true) { self.ready.append(actor) }
    }

    /// Delivers a message to an actor that is not blocked.
    private mutating func open(_ signal: Signal, for actor: TransientID) {
        if case .timer(let name, _) = signal {
            guard let content = self.timerMessage(signal, of: actor) else { return }
            self.namedTimers.cancel(name, of: actor)
            return self.open(.message(.message(content)), for: actor)
        }
        guard self.shard.contains(actor) || self.admit(actor, for: signal) else { return }
        switch signal {
        case .message(.message(let content, let envelope), _): self.give(content, envelope, to: actor)
        case .message(.watch(let watcher), let failureNotice):
            self.add(Resident.Watcher(address: watcher, failureNotice: failureNotice), to: actor)
        case .message(.restart, _): self.restart(actor)
        case .down(let other, let reason):
            // If the watched actor's node was reported lost, the watcher has already been notified.
            guard self.residents[actor]?.watched.remove(other) != nil else { return }
            self.settle(actor)
            self.give(ActorMessage.down(self.address(of: other), reason: reason), Envelope(), to: actor)
        case .message, .probe, .withdrawal, .passedOn, .arrival, .timer: break
        }
    }

    private mutating func give(_ content: [UInt8], _ envelope: Envelope, to actor: TransientID) {
        var delivery = Resident.Delivery(content: content, envelope: envelope, began: self.moment.now)
        if let parent = envelope.parent, let context = TraceContext(trace: parent.trace, span: self.random.next()) {
            let name = "\(self.types[actor.type].name) \(ActorMessage.name(of: content) ?? "message")"
            delivery.span = TracedStep(context: context, parent: parent.span, name: name)
        }
        self.conclude(self.shard.give(content, to: actor, isTraced: delivery.span != nil), delivery, of: actor)
    }

    // MARK: Clause outcomes

    mutating func conclude(_ outcome: ClauseOutcome?, _ delivery: Resident.Delivery, of actor: TransientID) {
        var delivery = delivery
        switch outcome {
        case nil: break
        case .ended(let effects):
            self.carryOut(effects, &delivery, of: actor)
            guard effects.step.isTaken else {
                return self.refuse(delivery, to: actor, self.machine.explainUnmatched(delivery.content, of: actor.type))
            }
            if effects.step.stops { self.end(actor, "stopped") }
        case .failed(let error, let value):
            // Cancellation means that the actors are shutting down.
            guard error.code != .cancelled else { return }
            return self.fail(delivery, of: actor, error, value)
        case .waits(let effects, let wait, let clause):
            self.carryOut(effects, &delivery, of: actor)
            return self.suspend(clause, of: actor, for: wait, delivery)
        }
        self.record(delivery)
    }

    mutating func record(_ delivery: Resident.Delivery, failure: String? = nil) {
        guard var span = delivery.span else { return }
        span.failure = failure
        self.effects.append(.span(span, milliseconds: self.moment.now - delivery.began))
    }

    mutating func carryOut(_ effects: ClauseEffects, _ delivery: inout Resident.Delivery, of actor: TransientID) {
        let step = effects.step
        for line in step.lines { self.effects.append(.line(line)) }
        // Process spawns and watches before sends, so that a new actor exists before it receives a message and is
        // watched before a message can terminate it.
        for spawn in step.spawned {
            if let new = self.id(of: spawn.address) {
                self.send(.message(.spawn(spawn.state)), to: new)
            } else if let operations = ActorAddress.operations(of: spawn) {
                self.effects.append(.write(operations))
            }
        }
        for watched in step.watched { self.watch(watched, by: actor) }
        self.shard.send(effects.rows)
        for (place, send) in step.sends.enumerated() {
            let envelope = delivery.span.map {
                delivery.envelope.handedOn(by: $0.context, place: place, of: step.sends.count)
            }
            self.send(send.message, envelope ?? Envelope(), after: send.delayMilliseconds)
        }
        for change in step.timers { self.apply(change, of: actor) }
        for reply in effects.replies { self.effects.append(.reply(reply.request, .value(reply.content))) }
        // Messages that the clause sends after it resumes share the remaining span budget.
        if !step.sends.isEmpty { delivery.envelope.spanBudget = max(1, delivery.envelope.spanBudget / 2) }
        if let copy = step.copies.last, let key = self.copyKey(of: actor) {
            self.resident(actor).hasCopy = true
            self.effects.append(.write([.set(key, copy.state, milliseconds: nil)]))
        }
    }

    func copyKey(of actor: TransientID) -> DataKey? {
        self.address(of: actor).dataKey.flatMap { DataKey(ActorAddress.copySpace(of: self.program), $0.key) }
    }

    /// Reports a consumed message's failure to the caller, or stores the message as a dead letter if no caller is
    /// waiting for a reply.
    mutating func refuse(_ delivery: Resident.Delivery, to actor: TransientID, _ reason: String) {
        let address = self.address(of: actor)
        let content = NumberedReply(delivery.content)?.message ?? delivery.content
        self.refusalCount += 1
        self.record(delivery, failure: reason)
        self.note("\(address.type) did not handle \(ActorMessage.name(of: content) ?? "a message"): \(reason)")
        guard let notice = ActorMessage.failure(of: content, reason: "\(address.type): \(reason)") else {
            let name = [self.moment.version << 16, UInt64(self.makeNumber()), self.random.next()]
            let row = DeadLetter(of: address, MailboxMessage.message(content).encoded, reason).row(name)
            return self.effects.append(.write(row.map { [$0] } ?? []))
        }
        switch notice.target {
        case .actor(let asker): self.post(.message(notice.content), to: asker)
        case .client(let request):
            self.effects.append(.reply(request, .failure(String(decoding: notice.content, as: UTF8.self))))
        }
    }

    mutating func note(_ text: String) {
        self.effects.append(.line(ActorStep.Line(kind: .error, text: Array(text.utf8))))
    }

    // MARK: Sending

    mutating func send(_ signal: Signal, to actor: TransientID) { self.shard.send(signal.message(to: actor).row) }

    /// Sends a message to a transient or durable actor.
    mutating func post(_ message: MailboxMessage, to address: ActorAddress, after milliseconds: Int64 = 0) {
        if let actor = self.id(of: address) { return self.send(.message(message), to: actor) }
        guard let key = address.dataKey else { return self.note("cannot send to \(address.type): its key is too long") }
        self.effects.append(.write([.append(key, message.encoded, milliseconds: milliseconds)]))
    }

    private mutating func send(_ message: ActorMessage, _ envelope: Envelope, after milliseconds: Int64) {
        switch message.target {
        // Delayed messages for durable actors are stored in the log.
        case .actor(let address) where milliseconds == 0 || self.id(of: address) == nil:
            var envelope = envelope
            envelope.isForeign = message.leaves(self.program)
            self.post(.message(message.content, envelope), to: address, after: milliseconds)
        case .client(let request) where milliseconds == 0:
            self.effects.append(.reply(request, .value(message.content)))
        default:
            // Round up, because part of the current millisecond has already elapsed.
            let time = self.moment.now + min(milliseconds, Int64.max / 2) + 1
            self.timers.insert(Timer(time: time, number: self.makeNumber(), message: message, envelope: envelope))
            self.timerBytes += message.content.count + Self.timerOverheadBytes
        }
    }

    /// The memory overhead of a timer in bytes, excluding its message.
    private static var timerOverheadBytes: Int { 256 }

    /// The maximum number of timers fired in one round.
    private static var firedLimit: Int { 10_000 }

    package mutating func fireTimers() {
        for _ in 0..<Self.firedLimit {
            guard let time = self.nextTimer, time <= self.moment.now else { return }
            if time != self.timers.min?.time, let alarm = self.namedTimers.fire(at: time) {
                self.send(.timer(name: alarm.name, number: alarm.number), to: alarm.actor)
                continue
            }
            guard let timer = self.timers.popMin() else { return }
            self.timerBytes -= timer.message.content.count + Self.timerOverheadBytes
            self.send(timer.message, timer.envelope, after: 0)
        }
    }
}
