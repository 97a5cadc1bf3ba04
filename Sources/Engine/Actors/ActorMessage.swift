package import FluentSyntax

/// An encoded message sent with `!` or `?`, together with its destination.
package struct ActorMessage: Hashable, Sendable {
    package let target: ActorTarget

    /// The encoded message, which is usually a list of a name and arguments but may be any value.
    ///
    /// If the target is a client, this is the reply.
    package let content: [UInt8]

    /// Whether the message is a reply to an actor's request.
    private var isReply = false

    /// Returns whether the message is addressed to an actor outside the given program and is not a reply.
    package func leaves(_ program: String) -> Bool {
        if case .actor(let address) = self.target { !self.isReply && address.program != program } else { false }
    }

    /// The recipient of the reply to a request.
    package enum Requester {
        case client(ActorRequest)

        /// An actor, which receives the reply as `(answer REQUEST VALUE)`.
        ///
        /// If `request` is set, the reply is wrapped in a ``NumberedReply``.
        case actor(ActorAddress, request: Int64? = nil)
    }

    /// Creates the message that `(! target message)` sends.
    ///
    /// - Parameters:
    ///   - message: The message. A bare symbol or keyword is a message without arguments.
    ///   - target: An actor or a reply address.
    ///   - program: The sender's program.
    ///   - builtin: The sending function, for error messages.
    ///   - range: The source range of the call.
    ///   - arena: The arena for temporary values.
    /// - Throws: An error if the target is neither an actor nor a reply address, or if the message cannot be sent.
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
        self.isReply = reference.isReplyAddress
        var content: Value? = message
        if case .actor = reference.target { content = Self.content(message, forActor: reference.fields, in: &arena) }
        guard let content else { throw Self.memoryLimit(arena, at: range) }
        self.content = try Self.encoding(of: content, for: reference.target, from: program, by: builtin, at: range)
    }

    /// Creates the message that `(? target message)` sends, which has the reply address as its last argument.
    package init(
        asking target: Value,
        _ message: Value,
        for asker: Requester,
        from program: String,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) {
        guard let reference = ActorReference(target), case .actor = reference.target, !reference.isReplyAddress else {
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
        let reason =
            "the message contains a function, which cannot be sent to \(address.program); send a name that the "
            + "receiver recognises instead"
        throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
    }

    // MARK: Message contents (nil if the arena is full)

    @inline(__always)
    static func content(_ message: Value, forActor target: ActorReference.Fields, in arena: inout Arena) -> Value? {
        guard target.reply.has(.nil) else { return self.reply("answer", message, to: target, in: &arena) }
        return message.has(.symbol) || message.has(.keyword) ? arena.list(message) : message
    }

    /// Returns the message that delivers a reply to the requesting actor.
    static func reply(
        _ name: StaticString,
        _ value: Value,
        to asker: ActorReference.Fields,
        in arena: inout Arena
    ) -> Value? {
        guard let reply = arena.list(Value(.symbol, lasting: name), asker.reply, value) else { return nil }
        return asker.request.has(.integer) ? arena.list(NumberedReply.name, asker.request, reply) : reply
    }

    /// Returns the content of a request, which is the message followed by a reply address.
    ///
    /// The `asker` closure creates the reply address.
    static func content(
        asking message: Value,
        in arena: inout Arena,
        _ asker: (_ request: Value, inout Arena) -> Value?
    ) -> Value? {
        guard let request = message.has(.list) ? message : arena.list(message), let reply = asker(request, &arena),
            let content = arena.makeElements(request.count + 1)
        else { return nil }
        content.copy(request.elements)
        content[request.count] = reply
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

extension ActorMessage.Requester {
    fileprivate func value(askingFor request: Value, in arena: inout Arena) -> Value? {
        switch self {
        case .client(let query): query.value(in: &arena)
        case .actor(let address, let query): address.value(askingFor: request, request: query, in: &arena)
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
