internal import FluentSyntax

/// The implementation of `!`, `?` and `await` for transient actors.
extension TransientHost {
    /// The ``ActorRequest/client`` value that identifies requests sent by a transient actor with `?`.
    private static var client: Int64 { -2 }

    @inline(__always)
    func checkLoad(at range: SourceRange) throws(EvaluationError) {
        if self.world.isOverloaded { throw Self.overload(at: range) }
    }

    @inline(never)
    private static func overload(at range: SourceRange) -> EvaluationError {
        let message =
            "overloaded: \(ActorLimits.waitingBytes >> 20) MiB of messages are queued on this node; slow the sender "
            + "down, for example by periodically sending a request to a receiving actor and awaiting the reply"
        return EvaluationError(.host(message: message), at: range)
    }

    func checkTimers(at range: SourceRange) throws(EvaluationError) {
        guard !self.world.hasCapacityForTimers else { return }
        let message =
            "cannot set a timer: the timers on this node already use \(ActorLimits.transientBytes >> 30) GiB; set an "
            + "actor's next timer only after its previous one has fired"
        throw EvaluationError(.host(message: message), at: range)
    }

    /// Sends a message on the fast path.
    ///
    /// Returns false if the caller must fall back to ``base``, which sends the message or reports the error.
    mutating func send(
        _ message: Value,
        to target: Value,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Bool {
        if self.sendDirectly(message, to: target, in: &arena) { return true }
        let fields = ActorReference.Fields(target)
        if fields.reply.has(.nil) { try self.checkLoad(at: range) }
        if !self.isTraced, ActorRequest(fields) != nil || self.messages.transientType(of: fields) != nil {
            try self.checkCount(.send, at: range)
        }
        return false
    }

    /// Sends a message to a transient actor or a reply to a client, or returns false without any effect.
    mutating func sendDirectly(_ message: Value, to target: Value, in arena: inout Arena) -> Bool {
        guard !self.isTraced, self.maySend else { return false }
        let fields = ActorReference.Fields(target)
        if let request = ActorRequest(fields) { return self.reply(request, with: message) }
        guard !(self.world.isOverloaded && fields.reply.has(.nil)), let type = self.messages.transientType(of: fields),
            let content = ActorMessage.content(message, forActor: fields, in: &arena),
            self.messages.append(content, to: type, fields.key)
        else { return false }
        self.sendCount &+= 1
        return true
    }

    private mutating func post(
        request content: Value,
        to type: Int,
        _ key: Value?,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        try self.checkCount(.ask, at: range)
        guard self.messages.append(content, to: type, key) else { return false }
        self.sendCount &+= 1
        return true
    }

    @inline(never)
    private mutating func reply(_ request: ActorRequest, with value: Value) -> Bool {
        // Use the space after the last row as a scratch buffer.
        let start = self.messages.rows.count
        defer { self.messages.rows.truncate(to: start) }
        guard Self.append(value, to: &self.messages.rows) else { return false }
        self.replies.append(
            ClauseReply(request: request, content: self.messages.rows.slice(start, self.messages.rows.count).array)
        )
        self.replyBytes += self.messages.rows.count - start
        self.sendCount &+= 1
        return true
    }

    @inline(__always)
    private var maySend: Bool {
        self.sendCount < ActorLimits.effects && self.messages.rows.count &+ self.replyBytes < ActorLimits.effectBytes
    }

    private func checkCount(_ builtin: Builtin, at range: SourceRange) throws(EvaluationError) {
        guard self.maySend else { throw ActorHost.tooManyEffects(builtin, at: range) }
    }

    /// Sends a request and returns the value to pass to `await`.
    mutating func ask(
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        try self.checkLoad(at: range)
        self.addressTask()
        self.lastRequestNumber += 1
        let (number, start) = (self.lastRequestNumber, self.messages.rows.count)
        let fields = ActorReference.Fields(unsafe arguments[0])
        if !self.isTraced, fields.reply.has(.nil), let type = self.messages.transientType(of: fields),
            let content = self.content(asking: unsafe arguments[1], number, in: &arena),
            try self.post(request: content, to: type, fields.key, at: range)
        {
            self.requests[number] = .some(MessageRow(at: start, of: self.messages.rows.bytes).name.id)
        } else {
            self.useBase()
            self.base.request = number
            _ = try unsafe self.base.perform(.ask, arguments, at: range, in: &arena)
            guard case .actor(let address)? = ActorReference(unsafe arguments[0])?.target else { return .nil }
            self.requests[number] = .some(TransientID(address, of: self.program, self.base.actors.types))
        }
        guard let request = ActorRequest(client: Self.client, number: number).value(in: &arena) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
        return request
    }

    private func content(asking message: Value, _ number: Int64, in arena: inout Arena) -> Value? {
        guard let key = self.ownKey(in: &arena) else { return nil }
        return ActorMessage.content(asking: message, in: &arena) { request, arena in
            ActorReference.value(
                self.messages.types[self.type].name,
                of: self.messages.programName,
                key: self.key.count == 0 ? nil : key,
                askingFor: request,
                request: number,
                in: &arena
            )
        }
    }

    /// Implements `await`.
    ///
    /// The first call suspends the clause. The call is executed again when the awaited event arrives.
    mutating func reply(
        to request: Value,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch self.event.take() {
        case .reply(let content):
            let reply: Value
            do throws(EvaluationError.Code) { reply = try ValueCodec.value(of: content, in: &arena) } catch {
                throw EvaluationError(error, at: range)
            }
            guard reply.has(.list), reply.count == 3, reply.elements[0].isText else { return .nil }
            guard reply.elements[0].isCalled("failed"), reply.elements[2].isText else { return reply.elements[2] }
            throw EvaluationError(.host(message: reply.elements[2].text.string), at: range)
        case .failure(let reason): throw EvaluationError(.host(message: reason), at: range)
        case .outcome(let outcome): return try self.caller.value(of: outcome, at: range, in: &arena)
        case .committed, .conflict, nil: break
        }
        guard let asked = ActorRequest(request), asked.client == Self.client,
            let receiver = self.requests.removeValue(forKey: asked.number)
        else {
            let reason =
                "an actor can await a request only once, and only in the clause that sent it: write (await (? actor …))"
            throw EvaluationError(.invalidArgument(operation: Builtin.await.name, reason: reason), at: range)
        }
        throw self.suspension(for: .reply(request: asked.number, receiver: receiver), at: range)
    }
}
