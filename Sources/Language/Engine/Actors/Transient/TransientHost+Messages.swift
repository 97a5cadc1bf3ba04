internal import FluentSyntax

/// `!`, `?` and `await` in an actor that isn't durable.
extension TransientHost {
    /// The ``ActorQuestion/client`` of what `?` gives here.
    private static var client: Int64 { -2 }

    func checkLoad(at range: SourceRange) throws(EvaluationError) {
        guard self.world.isOverloaded else { return }
        let message =
            "overloaded: \(ActorLimits.waitingBytes >> 20) MiB of messages wait on this node; send no faster than "
            + "actors work: ask one of them now and then, and await its answer"
        throw EvaluationError(.host(message: message), at: range)
    }

    func checkTimers(at range: SourceRange) throws(EvaluationError) {
        guard !self.world.hasRoomForTimers else { return }
        let message =
            "can't set a timer: those of this node take \(ActorLimits.transientBytes >> 30) GiB; set the next one of an "
            + "actor when the last has come"
        throw EvaluationError(.host(message: message), at: range)
    }

    /// The type of an actor that this program has in memory.
    @inline(__always)
    private func transientType(of target: ActorReference.Fields) -> Int? {
        guard target.program.isText, Bytes.areEqual(target.program.text, self.programName.text),
            let type = self.type(called: target.type), !self.types[type].isDurable
        else { return nil }
        return type
    }

    /// - Returns: False where ``base`` has to send it, or to say what is wrong.
    mutating func send(
        _ message: Value,
        to target: Value,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Bool {
        let fields = ActorReference.Fields(target)
        if fields.reply.has(.nil) { try self.checkLoad(at: range) }
        guard !self.isTraced, let type = self.transientType(of: fields),
            let content = ActorMessage.content(message, forActor: fields, in: &arena)
        else { return false }
        return try self.post(content, to: type, fields.key, by: .send, at: range)
    }

    @inline(__always)
    private mutating func post(
        _ content: Value,
        to type: Int,
        _ key: Value?,
        by builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> Bool {
        guard self.sendCount < ActorLimits.effects, self.outbox.count < ActorLimits.effectBytes else {
            throw ActorHost.tooManyEffects(builtin, at: range)
        }
        let start = LetterRow.begin(in: &self.outbox)
        do throws(ValueWalkError) {
            if let key { try ValueCodec.encodeKey(key, into: &self.outbox) }
            let keyEnd = self.outbox.count
            let keyCount = keyEnd - start - LetterRow.headerBytes
            try ValueCodec.encodeNamingFunctions(content, into: &self.outbox)
            guard keyCount <= DataLimits.keyBytes, self.outbox.count - keyEnd <= ActorLimits.valueBytes else {
                throw .tooLarge
            }
            LetterRow.end(at: start, type, keyCount, isSignal: false, in: &self.outbox)
        } catch {
            self.outbox.truncate(to: start)
            return false
        }
        self.sendCount &+= 1
        return true
    }

    /// - Returns: The question, for `await`.
    mutating func ask(
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        try self.checkLoad(at: range)
        self.lastQuestion += 1
        let (number, start) = (self.lastQuestion, self.outbox.count)
        let fields = ActorReference.Fields(unsafe arguments[0])
        if !self.isTraced, fields.reply.has(.nil), let type = self.transientType(of: fields),
            let content = self.content(asking: unsafe arguments[1], number, in: &arena),
            try self.post(content, to: type, fields.key, by: .ask, at: range)
        {
            self.questions[number] = .some(LetterRow(at: start, of: self.outbox.bytes).name.id)
        } else {
            self.useBase()
            self.base.question = number
            _ = try unsafe self.base.perform(.ask, arguments, at: range, in: &arena)
            guard case .actor(let address)? = ActorReference(unsafe arguments[0])?.target else { return .nil }
            self.questions[number] = .some(TransientID(address, of: self.program, self.base.actors.types))
        }
        guard let question = ActorQuestion(client: Self.client, number: number).value(in: &arena) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
        }
        return question
    }

    private func content(asking message: Value, _ number: Int64, in arena: inout Arena) -> Value? {
        guard let key = self.ownKey(in: &arena) else { return nil }
        return ActorMessage.content(asking: message, in: &arena) { request, arena in
            ActorReference.value(
                self.types[self.type].name,
                of: self.programName,
                key: self.key.count == 0 ? nil : key,
                askingFor: request,
                question: number,
                in: &arena
            )
        }
    }

    /// `await`: it suspends the clause, and is performed again when there are news.
    mutating func answer(
        to question: Value,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        switch self.news.take() {
        case .answer(let content):
            let reply: Value
            do throws(EvaluationError.Code) { reply = try ValueCodec.value(of: content, in: &arena) } catch {
                throw EvaluationError(error, at: range)
            }
            guard reply.has(.list), reply.count == 3, reply.elements[0].isText else { return .nil }
            guard reply.elements[0].isCalled("failed"), reply.elements[2].isText else { return reply.elements[2] }
            throw EvaluationError(.host(message: reply.elements[2].text.string), at: range)
        case .failure(let reason): throw EvaluationError(.host(message: reason), at: range)
        case .committed, .conflict, nil: break
        }
        guard let asked = ActorQuestion(question), asked.client == Self.client,
            let receiver = self.questions.removeValue(forKey: asked.number)
        else {
            let reason = "an actor waits once for a question that the same clause has asked: write (await (? actor …))"
            throw EvaluationError(.invalidArgument(operation: Builtin.await.name, reason: reason), at: range)
        }
        throw self.suspension(for: .answer(question: asked.number, receiver: receiver), at: range)
    }
}
