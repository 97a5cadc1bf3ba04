package import Engine
internal import WireFormat

/// The decoded content of a message to a transient actor, which may be a control signal instead of a plain message.
package enum Signal: Hashable, Sendable {
    /// An item as it would appear in a durable actor's mailbox.
    ///
    /// For a watcher from the log, the number identifies its ``Will``.
    case letter(Letter, will: UInt64? = nil)

    /// An actor that the receiver watches has ended.
    case down(TransientID, reason: String)

    /// A deadlock probe.
    ///
    /// Each actor in `path` waits for the next and the last waits for the receiver. The first sent the given request.
    case probe(question: Int64, path: [TransientID])

    /// The caller of this request no longer waits for a reply.
    case withdrawal(question: Int64)

    /// A message forwarded by the node that the receiver is leaving.
    case passedOn([UInt8], isSignal: Bool)

    /// The migrating receiver itself, which follows its forwarded messages.
    case arrival(Luggage)

    /// A named timer of the receiver has fired.
    ///
    /// This signal never leaves its shard.
    case timer(name: [UInt8], number: Int64)

    /// The maximum length of a detectable deadlock cycle.
    ///
    /// Actors in a longer cycle wait until they time out.
    static let pathLimit = 64

    private enum Tag {
        static let letter: UInt8 = 0
        static let down: UInt8 = 1
        static let probe: UInt8 = 2
        static let withdrawal: UInt8 = 3
        static let passedOn: UInt8 = 4
        static let arrival: UInt8 = 5
        static let timer: UInt8 = 6
    }

    /// Encodes the signal for a receiver.
    ///
    /// Messages without an envelope stay plain and take the fast path.
    package func letter(to receiver: TransientID) -> TransientLetter {
        var writer = MessageWriter()
        switch self {
        case .letter(.message(let content, Envelope()), _): return TransientLetter(to: receiver, content)
        case .letter(let letter, let will):
            writer.write(Tag.letter)
            writer.write(letter.encoded)
            writer.write(will) { will, writer in writer.write(will) }
        case .down(let actor, let reason):
            writer.write(Tag.down)
            writer.write(actor)
            writer.write(reason)
        case .probe(let question, let path):
            writer.write(Tag.probe)
            writer.write(question)
            writer.write(path) { actor, writer in writer.write(actor) }
        case .withdrawal(let question):
            writer.write(Tag.withdrawal)
            writer.write(question)
        case .passedOn(let content, let isSignal):
            writer.write(Tag.passedOn)
            writer.write(content)
            writer.write(isSignal)
        case .arrival(let luggage):
            writer.write(Tag.arrival)
            writer.write(luggage.state)
            writer.write(luggage.first) { state, writer in writer.write(state) }
            writer.write(luggage.hasCopy)
            writer.write(luggage.watched) { actor, writer in writer.write(actor) }
            // Older nodes can read an actor that has no named timers.
            guard !luggage.timers.isEmpty else { break }
            writer.write(luggage.timers) { timer, writer in
                writer.write(timer.name)
                writer.write(timer.content)
                writer.write(timer.remainingMilliseconds)
            }
        case .timer(let name, let number):
            writer.write(Tag.timer)
            writer.write(name)
            writer.write(number)
        }
        return TransientLetter(to: receiver, writer.bytes, isSignal: true)
    }

    /// Decodes a signal, or returns nil if it is malformed or names a type beyond `typeCount`.
    package init?(_ letter: TransientLetter, typeCount: Int) {
        guard letter.isSignal else {
            self = .letter(.message(letter.content))
            return
        }
        var reader = MessageReader(letter.content)
        guard let signal = try? Self.read(&reader, typeCount), reader.count == 0 else { return nil }
        self = signal
    }

    private static func read(_ reader: inout MessageReader, _ typeCount: Int) throws(MessageError) -> Signal {
        switch try reader.read(UInt8.self) {
        case Tag.letter:
            let letter = try Letter(try reader.readBytes())
            return .letter(letter, will: try reader.readOptional { reader throws(MessageError) in try reader.read() })
        case Tag.down: return .down(try reader.readTransient(typeCount), reason: try reader.readText())
        case Tag.probe:
            let question: Int64 = try reader.read()
            let path = try reader.readArray { reader throws(MessageError) in try reader.readTransient(typeCount) }
            return .probe(question: question, path: path)
        case Tag.withdrawal: return .withdrawal(question: try reader.read())
        case Tag.passedOn: return .passedOn(try reader.readBytes(), isSignal: try reader.readFlag())
        case Tag.arrival:
            var luggage = Luggage(state: try reader.readBytes())
            luggage.first = try reader.readOptional { reader throws(MessageError) in try reader.readBytes() }
            luggage.hasCopy = try reader.readFlag()
            luggage.watched = try reader.readArray { reader throws(MessageError) in try reader.readTransient(typeCount)
            }
            guard reader.count > 0 else { return .arrival(luggage) }
            luggage.timers = try reader.readArray { reader throws(MessageError) in
                try NamedTimers.Portable(
                    name: reader.readBytes(),
                    content: reader.readBytes(),
                    remainingMilliseconds: Int64(reader.readCount())
                )
            }
            guard !luggage.timers.isEmpty else { throw .invalid("the timers of an actor", offset: reader.position) }
            return .arrival(luggage)
        case Tag.timer: return .timer(name: try reader.readBytes(), number: try reader.read())
        default: throw .invalid("a signal", offset: 0)
        }
    }
}

extension Signal {
    private var content: [UInt8]? { if case .letter(.message(let content, _), _) = self { content } else { nil } }

    var isOfMove: Bool {
        switch self {
        case .passedOn, .arrival: true
        case .letter, .down, .probe, .withdrawal, .timer: false
        }
    }

    /// The number of the request that this signal replies to.
    package var question: Int64? { self.content.flatMap { NumberedReply($0)?.question } }

    /// The request number, if this signal is itself a request.
    package var ownQuestion: Int64? { self.content.flatMap { NumberedReply.question(askedBy: $0) } }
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
