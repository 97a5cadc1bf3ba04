internal import ActorService
internal import ActorsCore
internal import Engine
internal import FluentSyntax

/// The interface through which a program's top level sends messages to the transient actors in its own process.
///
/// Isolation: the program's thread.
final class LocalActors {
    fileprivate var letters: LetterWriter
    fileprivate let system: TransientSystem

    init(_ system: TransientSystem, _ types: [ActorType], program: String) {
        self.letters = LetterWriter(types, program: program)
        self.system = system
    }

    /// Removes and returns the reply to a request, if it has already arrived.
    func takeAnswer(to question: ActorQuestion) -> ActorAnswer? { self.system.takeAnswer(to: question) }
}

/// The fast path for calls that programs make millions of times.
///
/// It involves no journal, transaction or trace.
extension ActorBuiltins {
    /// Performs a call on the fast path.
    ///
    /// Returns nil without any effect if the call needs the general path.
    mutating func performLocally(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value? {
        guard let local = self.localActors.last, !self.journal.isOn else { return nil }
        switch builtin {
        case .actorAddress: return unsafe local.letters.reference(arguments, in: &arena)
        case .send where !self.tracesMessages:
            let isSent = unsafe self.send(arguments[1], to: arguments[0], asking: nil, local, in: &arena)
            return isSent ? Value.nil : nil
        case .ask where !self.tracesMessages:
            let question = self.questions.makeNext(self.context.options.entropy)
            guard let value = question.value(in: &arena),
                unsafe self.send(arguments[1], to: arguments[0], asking: (question, value), local, in: &arena)
            else { return nil }
            return value
        case .await:
            guard let question = unsafe ActorQuestion(arguments[0]) else { return nil }
            return try self.answer(to: question, at: range, in: &arena)
        default: return nil
        }
    }

    private mutating func send(
        _ message: Value,
        to target: Value,
        asking asker: (question: ActorQuestion, value: Value)?,
        _ local: LocalActors,
        in arena: inout Arena
    ) -> Bool {
        let laneCount = local.system.laneCount
        guard
            let row = local.letters.row(of: message, to: target, asker: asker?.value, laneCount: laneCount, in: &arena)
        else { return false }
        guard let question = asker?.question else { return local.system.offer(row.bytes, to: row.lane) }
        guard local.system.offer(row.bytes, to: row.lane, asking: question) else { return false }
        self.questions.open(question)
        return true
    }
}
