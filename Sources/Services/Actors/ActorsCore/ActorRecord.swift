package import DataCore
package import Engine
package import WireFormat

/// The stored record of a durable actor.
package struct ActorRecord: Hashable, Sendable {
    /// The version of the actor type that wrote the state.
    package var version: Int64

    /// The encoded state that is passed to the actor's functions.
    package var state: [UInt8]

    /// The actors to notify when this actor ends.
    package var watchers: [ActorAddress] = []

    /// The state that the actor was spawned with, or nil if it started with its type's initial state.
    ///
    /// Supervisors restore this state on restart.
    package var first: [UInt8]?

    /// The maximum number of watchers per actor.
    ///
    /// Any additional watcher is notified immediately that the actor has ended.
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

/// An item in an actor's mailbox.
package enum MailboxMessage: Hashable, Sendable {
    /// An ordinary message, which holds the content of an ``ActorMessage``.
    case message([UInt8], Envelope = Envelope())

    /// A request to create the actor with this state, or with the type's initial state if the value is nil.
    case spawn([UInt8]?)

    /// A request from another actor to be notified when this actor ends.
    case watch(ActorAddress)

    /// A delayed reply from this actor to a caller that is not an actor.
    case reply(ActorRequest, [UInt8])

    /// A supervisor's command to reset the actor to its initial state.
    case restart

    /// A command for this actor to restart all other actors of the given types, starting after the given key.
    case restartOthers([String], after: DataKey?)

    private enum Tag {
        static let message: UInt8 = 0
        static let spawn: UInt8 = 1
        static let watch: UInt8 = 2
        static let reply: UInt8 = 3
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
        case .reply(let request, let content):
            writer.write(Tag.reply)
            writer.write(request.client)
            writer.write(request.number)
            writer.write(content)
        case .restart: writer.write(Tag.restart)
        case .restartOthers(let types, let last):
            writer.write(Tag.restartOthers)
            writer.write(types) { type, writer in writer.write(type) }
            writer.write(last) { last, writer in writer.write(last.bytes) }
        }
        return writer.bytes
    }

    /// Decodes a mailbox item, ignoring any timer name.
    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(NamedItem.parts(of: bytes).map { Array($0.payload) } ?? bytes)
        switch try reader.read(UInt8.self) {
        case Tag.message: self = .message(try reader.readBytes(), try Envelope(from: &reader))
        case Tag.spawn:
            self = .spawn(try reader.readOptional { reader throws(MessageError) in try reader.readBytes() })
        case Tag.watch: self = .watch(try reader.readActor())
        case Tag.reply:
            let request = ActorRequest(client: try reader.read(), number: try reader.read())
            self = .reply(request, try reader.readBytes())
        case Tag.restart: self = .restart
        case Tag.restartOthers:
            let types = try reader.readArray { reader throws(MessageError) in try reader.readText() }
            let last = try reader.readOptional { reader throws(MessageError) in try reader.readBytes() }
            self = .restartOthers(types, after: last.flatMap { DataKey(bytes: $0) })
        default: throw .invalid("a mailbox message", offset: 0)
        }
        try reader.end()
    }
}

/// A reply to a caller that is not an actor.
package enum ActorReply: Hashable, Sendable {
    /// An encoded value.
    case value([UInt8])
    /// A failure, with its reason.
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
