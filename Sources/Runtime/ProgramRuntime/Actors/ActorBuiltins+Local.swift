internal import ActorService
internal import ActorsCore
internal import Engine
internal import FluentSyntax

/// The interface through which a program's top-level code sends messages to the transient actors in its own process.
///
/// Isolation: the program's thread.
final class LocalActors {
    @exclusivity(unchecked) fileprivate var messages: MessageRowWriter
    fileprivate let system: TransientSystem

    init(_ system: TransientSystem, _ types: [ActorType], program: String) {
        unsafe self.messages = MessageRowWriter(types, program: program)
        self.system = system
    }

    /// Removes and returns the reply to a request, if it has already arrived.
    func takeReply(to request: ActorRequest) -> ActorReply? { self.system.takeReply(to: request) }
}

/// The fast path for actor builtins that programs call millions of times.
///
/// It bypasses journaling, transactions and tracing.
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
        case .actorAddress: return unsafe local.messages.reference(arguments, in: &arena)
        case .send where !self.tracesMessages:
            let isSent = unsafe self.send(arguments[1], to: arguments[0], asking: nil, local, in: &arena)
            return isSent ? Value.nil : nil
        case .ask where !self.tracesMessages:
            let request = self.requests.makeNext(self.context.options.entropy)
            guard let value = request.value(in: &arena),
                unsafe self.send(arguments[1], to: arguments[0], asking: (request, value), local, in: &arena)
            else { return nil }
            return value
        case .await:
            guard let request = unsafe ActorRequest(arguments[0]) else { return nil }
            return try self.reply(to: request, at: range, in: &arena)
        default: return nil
        }
    }

    private mutating func send(
        _ message: Value,
        to target: Value,
        asking asker: (request: ActorRequest, value: Value)?,
        _ local: LocalActors,
        in arena: inout Arena
    ) -> Bool {
        let shardCount = local.system.shardCount
        guard
            let row = unsafe local.messages.row(
                of: message,
                to: target,
                asker: asker?.value,
                shardCount: shardCount,
                in: &arena
            )
        else { return false }
        guard let request = asker?.request else { return local.system.offer(row.bytes, to: row.shard) }
        guard local.system.offer(row.bytes, to: row.shard, asking: request) else { return false }
        self.requests.open(request)
        return true
    }
}
