internal import WireFormat

extension DataOutcome {
    private enum Tag {
        static let done: UInt8 = 0
        static let conflict: UInt8 = 1
        static let missing: UInt8 = 2
        static let full: UInt8 = 3
        static let noSession: UInt8 = 4
        static let tooManyOpen: UInt8 = 5
        static let opened: UInt8 = 6
        static let ticked: UInt8 = 7
        static let stale: UInt8 = 8
        static let unreadable: UInt8 = 9
        static let deferred: UInt8 = 10
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter(capacity: 16)
        self.write(to: &writer)
        return writer.bytes
    }

    func write(to writer: inout MessageWriter) {
        switch self {
        case .done(let version, let items):
            writer.write(Tag.done)
            writer.write(version)
            writer.write(items) { item, writer in writer.write(item) { item, writer in item.write(to: &writer) } }
        case .conflict(let read):
            writer.write(Tag.conflict)
            writer.write(UInt32(read))
        case .missing(let operation):
            writer.write(Tag.missing)
            writer.write(UInt32(operation))
        case .full: writer.write(Tag.full)
        case .noSession: writer.write(Tag.noSession)
        case .tooManyOpen: writer.write(Tag.tooManyOpen)
        case .opened(let id):
            writer.write(Tag.opened)
            writer.write(id.rawValue)
        case .ticked(let index):
            writer.write(Tag.ticked)
            writer.write(index)
        case .stale: writer.write(Tag.stale)
        case .unreadable: writer.write(Tag.unreadable)
        case .deferred: writer.write(Tag.deferred)
        }
    }

    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            try self.init(from: &reader)
            try reader.end()
        } catch {
            return nil
        }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        switch try reader.read(UInt8.self) {
        case Tag.done:
            let version = try reader.read(UInt64.self)
            let items = try reader.readArray { reader throws(MessageError) in
                try reader.readOptional { reader throws(MessageError) in try QueueItem(from: &reader) }
            }
            self = .done(version: version, items: items)
        case Tag.conflict: self = .conflict(read: Int(try reader.read(UInt32.self)))
        case Tag.missing: self = .missing(operation: Int(try reader.read(UInt32.self)))
        case Tag.full: self = .full
        case Tag.noSession: self = .noSession
        case Tag.tooManyOpen: self = .tooManyOpen
        case Tag.opened: self = .opened(SessionID(rawValue: try reader.read()))
        case Tag.ticked: self = .ticked(at: try reader.read())
        case Tag.stale: self = .stale
        case Tag.unreadable: self = .unreadable
        case Tag.deferred: self = .deferred
        default: throw .invalid("an outcome", offset: reader.position - 1)
        }
    }
}

extension QueueItem {
    func write(to writer: inout MessageWriter) {
        writer.write(self.number)
        writer.write(self.attempt)
        writer.write(self.content)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        let (number, attempt) = (try reader.read(UInt64.self), try reader.read(UInt16.self))
        self.init(number: number, content: try reader.readContent(), attempt: attempt)
    }
}
