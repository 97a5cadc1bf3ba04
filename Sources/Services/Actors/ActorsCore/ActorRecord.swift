package import DataCore
package import Engine
package import WireFormat

/// What is kept of an actor.
package struct ActorRecord: Hashable, Sendable {
    /// The version of its type that wrote the state.
    package var version: Int64

    /// As the actor's functions have it, encoded.
    package var state: [UInt8]

    /// Who is told when it ends.
    package var watchers: [ActorAddress] = []

    /// What it was spawned with, for supervisors that restart it; nil: what its type begins with.
    package var first: [UInt8]?

    /// More are told that it has ended at once.
    static let watchersLimit = 1_000

    package init(version: Int64, state: [UInt8]) {
        self.version = version
        self.state = state
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter(capacity: 16 + self.state.count)
        writer.write(self.version)
        writer.write(self.state)
        writer.write(self.watchers) { watcher, writer in writer.write(watcher.encoding) }
        if let first { writer.write(first) }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self.version = try reader.read()
        self.state = try reader.readBytes()
        self.watchers = try reader.readArray { reader throws(MessageError) in try reader.readActor() }
        if reader.count > 0 { self.first = try reader.readBytes() }
        try reader.end()
    }
}

/// What lies in a mailbox.
package enum Letter: Hashable, Sendable {
    /// The content of an ``ActorMessage``.
    case message([UInt8], Envelope = Envelope())

    /// Somebody wants the actor to be there, with this state; nil: what its type begins with.
    case spawn([UInt8]?)

    /// An actor wants to hear of its end.
    case watch(ActorAddress)

    /// What the actor answers later to somebody who isn't one.
    case answer(ActorQuestion, [UInt8])

    /// A supervisor wants the actor to have its first state again.
    case restart

    /// The same for all actors of some types but this one, which sees to it, behind one of them.
    case restartOthers([String], after: DataKey?)

    private enum Tag {
        static let message: UInt8 = 0
        static let spawn: UInt8 = 1
        static let watch: UInt8 = 2
        static let answer: UInt8 = 3
        static let restart: UInt8 = 4
        static let restartOthers: UInt8 = 5
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .message(let content, let envelope):
            writer = MessageWriter(capacity: 7 + content.count)
            writer.write(Tag.message)
            writer.write(content)
            envelope.write(to: &writer)
        case .spawn(let state):
            writer.write(Tag.spawn)
            writer.write(state) { state, writer in writer.write(state) }
        case .watch(let watcher):
            writer.write(Tag.watch)
            writer.write(watcher.encoding)
        case .answer(let question, let content):
            writer.write(Tag.answer)
            writer.write(question.client)
            writer.write(question.number)
            writer.write(content)
        case .restart: writer.write(Tag.restart)
        case .restartOthers(let types, let last):
            writer.write(Tag.restartOthers)
            writer.write(types) { type, writer in writer.write(type) }
            writer.write(last) { last, writer in writer.write(last.bytes) }
        }
        return writer.bytes
    }

    /// The name of a timer is ignored.
    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(NamedItem.parts(of: bytes).map { Array($0.payload) } ?? bytes)
        switch try reader.read(UInt8.self) {
        case Tag.message: self = .message(try reader.readBytes(), try Envelope(from: &reader))
        case Tag.spawn:
            self = .spawn(try reader.readOptional { reader throws(MessageError) in try reader.readBytes() })
        case Tag.watch: self = .watch(try reader.readActor())
        case Tag.answer:
            let question = ActorQuestion(client: try reader.read(), number: try reader.read())
            self = .answer(question, try reader.readBytes())
        case Tag.restart: self = .restart
        case Tag.restartOthers:
            let types = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            let last = try reader.readOptional { reader throws(MessageError) in try reader.readBytes() }
            self = .restartOthers(types, after: last.flatMap { DataKey(bytes: $0) })
        default: throw .invalid("a letter", offset: 0)
        }
        try reader.end()
    }
}

/// What somebody who isn't an actor is answered.
package enum ActorAnswer: Hashable, Sendable {
    /// An encoded value.
    case value([UInt8])
    /// Why there is none.
    case failure(String)

    package var encoded: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .value(let content):
            writer.write(true)
            writer.write(content)
        case .failure(let reason):
            writer.write(false)
            writer.write(reason)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        self = try reader.readFlag() ? .value(try reader.readBytes()) : .failure(try reader.readText())
        try reader.end()
    }
}

extension MessageReader {
    fileprivate mutating func readActor() throws(MessageError) -> ActorAddress {
        let offset = self.position
        guard let address = ActorAddress(encoding: try self.readBytes()) else {
            throw .invalid("an actor", offset: offset)
        }
        return address
    }
}
