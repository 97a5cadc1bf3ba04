package import FluentSyntax

/// Named timers, which are delayed messages from an actor to itself.
///
/// The actor can replace or cancel a timer until its message is received.
extension ActorHost {
    /// Returns the timer change for a `send-after` call with `:name`.
    ///
    /// The arguments are the name, the delay, the actor and the message.
    func timer(
        _ arguments: UnsafeBufferPointer<Value>,
        of itself: ActorAddress,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> ActorStep.TimerChange {
        let name = try Self.timerName(unsafe arguments[0], of: itself, for: .sendAfter, at: range)
        let delay = try unsafe ActorStep.Send.delay(arguments[1], at: range)
        let message = try unsafe ActorMessage(
            arguments[3],
            to: arguments[2],
            from: itself.program,
            by: .sendAfter,
            at: range,
            in: &arena
        )
        guard message.target == .actor(itself) else {
            let reason =
                "a timer with a :name must send its message to (self); forward the message from the clause that "
                + "receives it"
            throw EvaluationError(.invalidArgument(operation: Builtin.sendAfter.name, reason: reason), at: range)
        }
        return .set(name: name, content: message.content, delayMilliseconds: delay)
    }

    /// Returns the canonical encoding of a timer name, so that names are compared in the same way as map keys.
    static func timerName(
        _ value: Value,
        of itself: ActorAddress,
        for builtin: Builtin,
        at range: SourceRange
    ) throws(EvaluationError) -> [UInt8] {
        guard itself.type != CompiledTasks.typeName else { throw builtin.namedTimerOutsideActor(at: range) }
        let name = try value.encodedKey(for: builtin, at: range)
        guard !value.has(.nil), name.count <= ActorLimits.timerNameBytes else {
            let reason = "the name of a timer must not be nil or longer than \(ActorLimits.timerNameBytes) bytes"
            throw EvaluationError(.invalidArgument(operation: builtin.name, reason: reason), at: range)
        }
        return name
    }
}

extension Builtin {
    package func namedTimerOutsideActor(at range: SourceRange) -> EvaluationError {
        let reason =
            "named timers are available only in an actor; send the actor a message, and set or cancel the timer in the "
            + "clause that handles it"
        return EvaluationError(.invalidArgument(operation: self.name, reason: reason), at: range)
    }
}
