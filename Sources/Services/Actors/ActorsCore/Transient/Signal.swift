package import Engine
internal import WireFormat

/// The decoded content of a message to a transient actor, which may be a control signal instead of a plain message.
package enum Signal: Hashable, Sendable {
    /// An item as it would appear in a durable actor's mailbox.
    ///
    /// For a watch request that arrived through the log, the number identifies its ``FailureNotice``.
    case message(MailboxMessage, failureNotice: UInt64? = nil)

    /// An actor that the receiver watches has ended.
    case down(TransientID, reason: String)

    /// A deadlock probe.
    ///
    /// Each actor in `path` waits for the next one, and the last waits for the probe's receiver. The first actor sent
    /// the given request.
    case probe(request: Int64, path: [TransientID])

    /// The sender of the given request is no longer waiting for a reply.
    case withdrawal(request: Int64)

    /// A message forwarded by the node from which the receiver is migrating.
    case passedOn([UInt8], isSignal: Bool)

    /// The state of the migrating receiver, which is sent after its forwarded messages.
    case arrival(MigrationState)

    /// A named timer of the receiver has fired.
    ///
    /// This signal never leaves its shard.
    case timer(name: [UInt8], number: Int64)

    /// The maximum length of a detectable deadlock cycle.
    ///
    /// Actors in a longer cycle wait until they time out.
    static let pathLimit = 64

    private enum Tag {
        static let message: UInt8 = 0
        static let down: UInt8 = 1
        static let probe: UInt8 = 2
        static let withdrawal: UInt8 = 3
        static let passedOn: UInt8 = 4
        static let arrival: UInt8 = 5
        static let timer: UInt8 = 6
    }

    /// Encodes the signal as a message to the given receiver.
    ///
    /// A message without an envelope is left unwrapped and takes the fast path.
    package func message(to receiver: TransientID) -> TransientMessage {
        var writer = MessageWriter()
        switch self {
        case .message(.message(let content, Envelope()), _): return TransientMessage(to: receiver, content)
        case .message(let message, let failureNotice):
            writer.write(Tag.message)
            writer.write(message.encoded)
            writer.write(failureNotice) { failureNotice, writer in writer.write(failureNotice) }
        case .down(let actor, let reason):
            writer.write(Tag.down)
            writer.write(actor)
            writer.write(reason)
        case .probe(let request, let path):
            writer.write(Tag.probe)
            writer.write(request)
            writer.write(path) { actor, writer in writer.write(actor) }
        case .withdrawal(let request):
            writer.write(Tag.withdrawal)
            writer.write(request)
        case .passedOn(let content, let isSignal):
            writer.write(Tag.passedOn)
            writer.write(content)
            writer.write(isSignal)
        case .arrival(let migration):
            writer.write(Tag.arrival)
            writer.write(migration.state)
            writer.write(migration.first) { state, writer in writer.write(state) }
            writer.write(migration.hasCopy)
            writer.write(migration.watched) { actor, writer in writer.write(actor) }
            // Keep the encoding readable by older nodes if the actor has no named timers.
            guard !migration.timers.isEmpty else { break }
            writer.write(migration.timers) { timer, writer in
                writer.write(timer.name)
                writer.write(timer.content)
                writer.write(timer.remainingMilliseconds)
            }
        case .timer(let name, let number):
            writer.write(Tag.timer)
            writer.write(name)
            writer.write(number)
        }
        return TransientMessage(to: receiver, writer.bytes, isSignal: true)
    }

    /// Decodes a signal, or returns nil if it is malformed or refers to an actor type index of `typeCount` or more.
    package init?(_ message: TransientMessage, typeCount: Int) {
        guard message.isSignal else {
            self = .message(.message(message.content))
            return
        }
        var reader = MessageReader(message.content)
        guard let signal = try? Self.read(&reader, typeCount), reader.count == 0 else { return nil }
        self = signal
    }

    private static func read(_ reader: inout MessageReader, _ typeCount: Int) throws(MessageError) -> Signal {
        switch try reader.read(UInt8.self) {
        case Tag.message:
            let message = try MailboxMessage(try reader.readBytes())
            return .message(
                message,
                failureNotice: try reader.readOptional { reader throws(MessageError) in try reader.read() }
            )
        case Tag.down: return .down(try reader.readTransient(typeCount), reason: try reader.readText())
        case Tag.probe:
            let request: Int64 = try reader.read()
            let path = try reader.readArray { reader throws(MessageError) in try reader.readTransient(typeCount) }
            return .probe(request: request, path: path)
        case Tag.withdrawal: return .withdrawal(request: try reader.read())
        case Tag.passedOn: return .passedOn(try reader.readBytes(), isSignal: try reader.readFlag())
        case Tag.arrival:
            var migration = MigrationState(state: try reader.readBytes())
            migration.first = try reader.readOptional { reader throws(MessageError) in try reader.readBytes() }
            migration.hasCopy = try reader.readFlag()
            migration.watched = try reader.readArray { reader throws(MessageError) in
                try reader.readTransient(typeCount)
            }
            guard reader.count > 0 else { return .arrival(migration) }
            migration.timers = try reader.readArray { reader throws(MessageError) in
                try NamedTimers.Portable(
                    name: reader.readBytes(),
                    content: reader.readBytes(),
                    remainingMilliseconds: Int64(reader.readCount())
                )
            }
            guard !migration.timers.isEmpty else {
                throw .invalid("the timer list of an actor", offset: reader.position)
            }
            return .arrival(migration)
        case Tag.timer: return .timer(name: try reader.readBytes(), number: try reader.read())
        default: throw .invalid("a signal", offset: 0)
        }
    }
}

extension Signal {
    private var content: [UInt8]? { if case .message(.message(let content, _), _) = self { content } else { nil } }

    var isOfMove: Bool {
        switch self {
        case .passedOn, .arrival: true
        case .message, .down, .probe, .withdrawal, .timer: false
        }
    }

    /// The number of the request that this signal replies to.
    package var request: Int64? { self.content.flatMap { NumberedReply($0)?.request } }

    /// The request number, or nil if this signal is not a request.
    package var ownRequest: Int64? { self.content.flatMap { NumberedReply.request(askedBy: $0) } }
}

extension MessageWriter {
    fileprivate mutating func write(_ actor: TransientID) {
        self.write(UInt16(actor.type))
        self.write(actor.key)
    }
}

extension MessageReader {
    fileprivate mutating func readTransient(_ typeCount: Int) throws(MessageError) -> TransientID {
        let offset = self.position
        let (type, key) = (Int(try self.read(UInt16.self)), try self.readBytes())
        guard type < typeCount, key.count <= DataLimits.keyBytes else { throw .invalid("an actor", offset: offset) }
        return TransientID(type: type, key: key)
    }
}
