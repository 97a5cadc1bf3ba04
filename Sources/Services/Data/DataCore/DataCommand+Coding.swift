internal import WireFormat
internal import ClusterCore

/// The binary encoding of commands, which starts with a format number.
///
/// An unknown number means that a different version of Weir wrote the command.
extension DataCommand {
    /// Format 1, which is used by outcomes, snapshots and most commands.
    ///
    /// Each command is encoded in the oldest format that can express it.
    package static let form: UInt8 = 1
    package static let newestForm: UInt8 = 5

    /// The format for change feeds and lease renewals, which no earlier format can express.
    package static let feedForm: UInt8 = 3

    /// The format that adds clock readings, priorities, named items and version skipping.
    package static let clockForm: UInt8 = 4

    /// The format that adds ``QueueClaim``, whose rows an older replica would store but ignore.
    fileprivate static let claimForm: UInt8 = 5

    private var form: UInt8 {
        if case .clockTick = self { return Self.clockForm }
        guard case .transact(let transaction) = self else { return Self.form }
        return transaction.operations.reduce(transaction.priority == nil ? Self.form : Self.clockForm) {
            max($0, $1.form)
        }
    }

    /// Converts an encoded command to its closest equivalent in an older format, or returns nil if there is none.
    ///
    /// The conversion drops transaction priorities, version skips and claims. In format 1, replaced rows also lose
    /// their deadlines.
    package static func downgrade(_ command: [UInt8], toForm form: UInt8) -> [UInt8]? {
        guard command.first ?? 0 > form, case .transact(var transaction)? = DataCommand(command) else { return command }
        transaction.priority = nil
        transaction.operations = transaction.operations.compactMap { operation in
            switch operation {
            case .replace(let key, let value) where form < operation.form: .set(key, value, milliseconds: nil)
            case .set where form < operation.form: nil
            // No named items can exist until format 4 is in use.
            case .removeNamed(_, name: nil), .skipVersions: nil
            default: operation
            }
        }
        let downgraded = DataCommand.transact(transaction)
        return downgraded.form <= form ? downgraded.encoded : nil
    }

    package static func isTick(_ command: [UInt8]) -> Bool {
        command.count > 1 && (command[1] == Tag.tick || command[1] == Tag.clockTick)
    }

    enum Tag {
        static let transact: UInt8 = 0
        static let openSession: UInt8 = 1
        static let renewSession: UInt8 = 2
        static let closeSession: UInt8 = 3
        static let tick: UInt8 = 4
        static let batch: UInt8 = 5
        static let clockTick: UInt8 = 6
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter(capacity: 960)
        let form = self.form
        writer.write(form)
        switch self {
        case .transact(let transaction):
            writer.write(Tag.transact)
            transaction.write(to: &writer)
            if form >= Self.clockForm { writer.write(transaction.priority) { $0.write(to: &$1) } }
        case .openSession(let birth, let milliseconds):
            writer.write(Tag.openSession)
            writer.write(birth.bytes)
            writer.write(milliseconds)
        case .renewSession(let id):
            writer.write(Tag.renewSession)
            writer.write(id.rawValue)
        case .closeSession(let id):
            writer.write(Tag.closeSession)
            writer.write(id.rawValue)
        case .tick(let previous, let milliseconds, let seen):
            writer.write(Tag.tick)
            writer.write(previous)
            writer.write(milliseconds)
            writer.write(seen)
        case .clockTick(let tick):
            writer.write(Tag.clockTick)
            tick.write(to: &writer)
        }
        return writer.bytes
    }

    /// Decodes a command, or returns nil if the bytes are malformed, have the wrong format number or exceed a size
    /// limit.
    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            try self.init(from: &reader)
            try reader.end()
        } catch {
            return nil
        }
        // The format number must match exactly, so that an older replica stops at the command instead of skipping it.
        guard bytes.first == self.form else { return nil }
    }

    private init(from reader: inout MessageReader) throws(MessageError) {
        let form = try reader.read(UInt8.self)
        guard form <= Self.newestForm else { throw .invalid("the format of a command", offset: 0) }
        switch try reader.read(UInt8.self) {
        case Tag.transact:
            var transaction = try DataTransaction(from: &reader)
            if form >= Self.clockForm, try reader.readFlag() { transaction.priority = try .init(from: &reader) }
            self = .transact(transaction)
        case Tag.clockTick: self = .clockTick(try ClockTick(from: &reader))
        case Tag.openSession:
            guard let birth = IdempotencyKey(bytes: try reader.readBytes()) else {
                throw .invalid("the name of a session", offset: reader.position)
            }
            self = .openSession(birth: birth, milliseconds: try reader.read())
        case Tag.renewSession: self = .renewSession(SessionID(rawValue: try reader.read()))
        case Tag.closeSession: self = .closeSession(SessionID(rawValue: try reader.read()))
        case Tag.tick:
            self = .tick(previous: try reader.read(), milliseconds: try reader.read(), seen: try reader.read())
        default: throw .invalid("the kind of a command", offset: 1)
        }
    }
}

extension DataTransaction.Operation {
    fileprivate var form: UInt8 {
        switch self {
        case .replace: 2
        case .feed, .renewLease: DataCommand.feedForm
        case .removeNamed, .skipVersions: DataCommand.clockForm
        case .set(let key, _, .some) where key.space == KeySpace.queueClaims.rawValue: DataCommand.claimForm
        default: DataCommand.form
        }
    }
}

extension DataTransaction {
    private enum Tag {
        static let set: UInt8 = 0
        static let remove: UInt8 = 1
        static let renew: UInt8 = 2
        static let append: UInt8 = 3
        static let take: UInt8 = 4
        static let dequeue: UInt8 = 5
        static let lease: UInt8 = 6
        static let expect: UInt8 = 7
        static let clear: UInt8 = 8
        static let replace: UInt8 = 9
        static let feed: UInt8 = 10
        static let renewLease: UInt8 = 11
        static let removeNamed: UInt8 = 12
        static let skipVersions: UInt8 = 13
    }

    func write(to writer: inout MessageWriter) {
        writer.write(self.request) { request, writer in
            writer.write(request.session.rawValue)
            writer.write(request.number)
            writer.write(request.firstOpen)
        }
        writer.write(self.reads) { read, writer in
            writer.write(read.key.bytes)
            writer.write(read.version)
        }
        writer.write(self.operations) { operation, writer in Self.write(operation, to: &writer) }
    }

    private static func write(_ operation: Operation, to writer: inout MessageWriter) {
        switch operation {
        case .set(let key, let value, let milliseconds):
            writer.write(Tag.set, key)
            writer.write(value)
            writer.write(milliseconds) { milliseconds, writer in writer.write(milliseconds) }
        case .replace(let key, let value):
            writer.write(Tag.replace, key)
            writer.write(value)
        case .remove(let key):
            writer.write(Tag.remove, key)
        case .renew(let key, let milliseconds):
            writer.write(Tag.renew, key)
            writer.write(milliseconds)
        case .append(let key, let content, let milliseconds):
            writer.write(Tag.append, key)
            writer.write(content)
            writer.write(milliseconds)
        case .take(let key, let number, let attempt):
            writer.write(Tag.take, key)
            writer.write(number)
            writer.write(attempt)
        case .expect(let key, let after, let number):
            writer.write(Tag.expect, key)
            writer.write(after)
            writer.write(number)
        case .dequeue(let key):
            writer.write(Tag.dequeue, key)
        case .lease(let key, let milliseconds, let attemptLimit, let failures):
            writer.write(Tag.lease, key)
            writer.write(milliseconds)
            writer.write(attemptLimit)
            writer.write(failures.bytes)
        case .renewLease(let key, let number, let attempt, let milliseconds):
            writer.write(Tag.renewLease, key)
            writer.write(number)
            writer.write(attempt)
            writer.write(milliseconds)
        case .clear(let space, let buckets):
            writer.write(Tag.clear)
            writer.write(space)
            writer.write(UInt16(buckets.lowerBound))
            writer.write(UInt16(buckets.upperBound))
        case .feed(let id, let action):
            writer.write(Tag.feed)
            writer.write(id)
            action.write(to: &writer)
        case .removeNamed(let key, let name):
            writer.write(Tag.removeNamed, key)
            writer.write(name) { name, writer in writer.write(name) }
        case .skipVersions(let version):
            writer.write(Tag.skipVersions)
            writer.write(version)
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.request = try reader.readOptional { reader throws(MessageError) in
            SessionRequest(
                SessionID(rawValue: try reader.read()),
                number: try reader.read(),
                firstOpen: try reader.read()
            )
        }
        (self.reads, self.operations) = ([], [])
        for _ in 0..<(try reader.readSize(limit: Self.readsLimit)) {
            self.reads.append(Read(try reader.readKey(), version: try reader.read()))
        }
        let count = try reader.readSize(limit: Self.operationsLimit)
        self.operations.reserveCapacity(count)
        for _ in 0..<count { self.operations.append(try Self.operation(from: &reader)) }
    }

    private static func operation(from reader: inout MessageReader) throws(MessageError) -> Operation {
        switch try reader.read(UInt8.self) {
        case Tag.set:
            .set(
                try reader.readKey(),
                try reader.readContent(),
                milliseconds: try reader.readOptional { reader throws(MessageError) in try reader.read() }
            )
        case Tag.replace: .replace(try reader.readKey(), try reader.readContent())
        case Tag.remove: .remove(try reader.readKey())
        case Tag.renew: .renew(try reader.readKey(), milliseconds: try reader.read())
        case Tag.append: .append(try reader.readKey(), try reader.readContent(), milliseconds: try reader.read())
        case Tag.take: .take(try reader.readKey(), number: try reader.read(), attempt: try reader.read())
        case Tag.expect: .expect(try reader.readKey(), after: try reader.read(), number: try reader.read())
        case Tag.renewLease:
            .renewLease(
                try reader.readKey(),
                number: try reader.read(),
                attempt: try reader.read(),
                milliseconds: try reader.read()
            )
        case Tag.dequeue: .dequeue(try reader.readKey())
        case Tag.lease:
            .lease(
                try reader.readKey(),
                milliseconds: try reader.read(),
                attemptLimit: try reader.read(),
                failures: try reader.readKey()
            )
        case Tag.clear: .clear(space: try reader.readText(), buckets: try reader.readBuckets())
        case Tag.feed: .feed(try reader.read(), try FeedAction(from: &reader))
        case Tag.removeNamed:
            .removeNamed(
                try reader.readKey(),
                name: try reader.readOptional { reader throws(MessageError) in try reader.readBytes() }
            )
        case Tag.skipVersions: .skipVersions(to: try reader.read())
        default: throw .invalid("the kind of an operation", offset: reader.position - 1)
        }
    }
}

extension MessageWriter {
    fileprivate mutating func write(_ tag: UInt8, _ key: DataKey) {
        self.write(tag)
        self.write(key.bytes)
    }
}

extension MessageReader {
    mutating func readKey() throws(MessageError) -> DataKey {
        let offset = self.position
        guard let key = DataKey(bytes: try self.readBytes()) else { throw .invalid("a key", offset: offset) }
        return key
    }

    /// Reads an element count.
    ///
    /// Each element must occupy at least one byte.
    fileprivate mutating func readSize(limit: Int) throws(MessageError) -> Int {
        let count = Int(try self.read(UInt32.self))
        guard count <= min(limit, self.count) else {
            throw .invalid("the size of a transaction", offset: self.position)
        }
        return count
    }

    fileprivate mutating func readBuckets() throws(MessageError) -> Range<Int> {
        let offset = self.position
        let (first, end) = (Int(try self.read(UInt16.self)), Int(try self.read(UInt16.self)))
        guard first <= end, end <= DataKey.bucketCount else { throw .invalid("a range of buckets", offset: offset) }
        return first..<end
    }

    mutating func readContent() throws(MessageError) -> [UInt8] {
        let offset = self.position
        let content = try self.readBytes()
        guard content.count <= DataStore.contentBytesLimit else {
            throw .invalid("the size of a value", offset: offset)
        }
        return content
    }
}
