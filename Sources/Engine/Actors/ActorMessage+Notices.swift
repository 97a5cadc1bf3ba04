/// Messages that the runtime generates.
extension ActorMessage {
    /// Returns the termination notice `(down ACTOR REASON)` that is sent to the watchers of an actor.
    package static func down(_ actor: ActorAddress, reason: String) -> [UInt8] {
        var arena = Self.makeArena()
        let notice = actor.value(in: &arena).flatMap { actor in
            arena.makeText(.string, utf8: reason).flatMap { reason in
                arena.list(Value(.symbol, lasting: "down"), actor, reason)
            }
        }
        return Self.encoding(of: notice)
    }

    /// Returns the failure notice to send instead of a reply to the given message, or nil if no caller is waiting.
    ///
    /// A client receives the reason, and an actor receives `(failed REQUEST REASON)`.
    package static func failure(of content: [UInt8], reason: String) -> ActorMessage? {
        var arena = Self.makeArena()
        guard let message = try? ValueCodec.decode(content, in: &arena), message.has(.list), message.count > 1,
            let asker = ActorReference(message.elements[message.count - 1])
        else { return nil }
        switch asker.target {
        case .client: return ActorMessage(target: asker.target, content: Array(reason.utf8))
        case .actor:
            guard asker.isReplyAddress, let text = arena.makeText(.string, utf8: reason) else { return nil }
            let notice = Self.reply("failed", text, to: asker.fields, in: &arena)
            return ActorMessage(target: asker.target, content: Self.encoding(of: notice))
        }
    }

    private init(target: ActorTarget, content: [UInt8]) {
        self.target = target
        self.content = content
    }

    /// Returns an arena large enough to decode a message and build a failure notice for it.
    ///
    /// The limit allows for duplicated data, such as the copy of a request in its reply address.
    private static func makeArena() -> Arena { Arena(limitBytes: 64 * ActorLimits.valueBytes, firstBytes: 4_096) }

    private static func encoding(of value: Value?) -> [UInt8] {
        var buffer = ByteBuffer(capacity: 64)
        // Encoding cannot fail, because the value was just decoded and the arena has enough capacity.
        guard let value, (try? ValueCodec.encodeNamingFunctions(value, into: &buffer)) != nil else { return [] }
        return buffer.bytes.array
    }
}
