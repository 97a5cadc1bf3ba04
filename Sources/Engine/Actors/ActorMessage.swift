package import FluentSyntax

/// What `!` and `?` send, ready for its way.
package struct ActorMessage: Hashable, Sendable {
    package let target: ActorTarget

    /// The encoded list of a name and arguments, or another value; for a client it is the answer.
    package let content: [UInt8]

    /// Whether it answers the question of an actor.
    private var isAnswer = false

    /// Whether it goes unasked to an actor of another program than this one.
    package func leaves(_ program: String) -> Bool {
        if case .actor(let address) = self.target { !self.isAnswer && address.program != program } else { false }
    }

    /// Who gets the answer to a question.
    package enum Asker {
        case client(ActorQuestion)

        /// The answer comes as the message `(answer QUESTION VALUE)`; with `question` inside a ``NumberedReply``.
        case actor(ActorAddress, question: Int64? = nil)
    }

    /// What `(! target message)` sends.
    ///
    /// - Parameters:
    ///   - message: A symbol or keyword alone is a message without arguments.
    ///   - target: An actor, or where an answer goes.
    ///   - program: That of the sender.
    ///   - builtin: Who sends, for messages.
    ///   - range: Its call.
    ///   - arena: For what has to be made.
    /// - Throws: The target is neither, or the message can't be sent.
    package init(
        _ message: Value,
        to target: Value,
        from program: String,
        by builtin: Builtin = .send,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) {
        guard let reference = ActorReference(target) else {
            throw Self.mismatch(builtin, "an actor", target, at: range)
        }
        self.target = reference.target
        self.isAnswer = reference.isOfAsker
        var content: Value? = message
        if case .actor = reference.target { content = Self.content(message, forActor: reference.fields, in: &arena) }
        guard let content else { throw Self.memoryLimit(arena, at: range) }
        self.content = try Self.encoding(of: content, for: reference.target, from: program, by: builtin, at: range)
    }

    /// What `(? target message)` sends: the message, and where its answer goes as the last argument.
    package init(
        asking target: Value,
        _ message: Value,
        for asker: Asker,
        from program: String,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) {
        guard let reference = ActorReference(target), case .actor = reference.target, !reference.isOfAsker else {
            throw Self.mismatch(.ask, "an actor", target, at: range)
        }
        self.target = reference.target
        guard let content = Self.content(asking: message, in: &arena, { asker.value(askingFor: $0, in: &$1) }) else {
            throw Self.memoryLimit(arena, at: range)
        }
        self.content = try Self.encoding(of: content, for: reference.target, from: program, by: .ask, at: range)
    }

    private static func encoding(
        of content: Value,
        for target: ActorTarget,
        from program: String,
        by builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> [UInt8] {
        let encoding = try content.encodedForActors(by: builtin, "a message", at: range)
        guard case .actor(let address) = target, address.program != program, content.firstUnstorable != nil else {
            return encoding
        }
        let reason = "the message holds a function, which \(address.program) doesn't have: send a name that it knows"
        throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
    }

    // MARK: Contents, which are nil where the arena is full

    @inline(__always)
    static func content(_ message: Value, forActor target: ActorReference.Fields, in arena: inout Arena) -> Value? {
        guard target.reply.has(.nil) else { return self.reply("answer", message, to: target, in: &arena) }
        return message.has(.symbol) || message.has(.keyword) ? arena.list(message) : message
    }

    /// What an actor gets that has asked.
    static func reply(
        _ name: StaticString,
        _ value: Value,
        to asker: ActorReference.Fields,
        in arena: inout Arena
    ) -> Value? {
        guard let reply = arena.list(Value(.symbol, lasting: name), asker.reply, value) else { return nil }
        return asker.question.has(.integer) ? arena.list(NumberedReply.name, asker.question, reply) : reply
    }

    /// `asker` makes the place where the answer to a request goes.
    static func content(
        asking message: Value,
        in arena: inout Arena,
        _ asker: (_ request: Value, inout Arena) -> Value?
    ) -> Value? {
        guard let request = message.has(.list) ? message : arena.list(message), let answer = asker(request, &arena),
            let content = arena.makeElements(request.count + 1)
        else { return nil }
        content.copy(request.elements)
        content[request.count] = answer
        return Value(.list, of: content)
    }

    private static func mismatch(
        _ builtin: Builtin,
        _ expected: String,
        _ found: Value,
        at range: SourceRange
    ) -> EvaluationError {
        let code = EvaluationError.Code.typeMismatch(
            operation: builtin.name,
            expected: expected,
            found: found.typeName
        )
        return EvaluationError(code, at: range)
    }

    private static func memoryLimit(_ arena: borrowing Arena, at range: SourceRange) -> EvaluationError {
        EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: range)
    }
}

extension ActorMessage.Asker {
    fileprivate func value(askingFor request: Value, in arena: inout Arena) -> Value? {
        switch self {
        case .client(let question): question.value(in: &arena)
        case .actor(let address, let question): address.value(askingFor: request, question: question, in: &arena)
        }
    }
}

extension Arena {
    fileprivate mutating func list(_ value: Value) -> Value? {
        guard let elements = self.makeElements(1) else { return nil }
        elements[0] = value
        return Value(.list, of: elements)
    }

    mutating func list(_ first: Value, _ second: Value, _ third: Value) -> Value? {
        guard let elements = self.makeElements(3) else { return nil }
        (elements[0], elements[1], elements[2]) = (first, second, third)
        return Value(.list, of: elements)
    }
}
