internal import Engine
internal import EventualCore
internal import FluentSyntax

/// A call from a program that runs outside the cluster, and the encoding of its reply.
package struct RemoteCall: Hashable, Sendable {
    enum Operation: Hashable, Sendable {
        case read([UInt8])
        case write([UInt8], EventualChange)
        case scan(prefix: [UInt8])
        case changes(after: UInt64?)
        case flush
    }

    /// The maximum size of an encoded call, which holds a key, a value and a few numbers.
    package static let bytesLimit = DataLimits.keyBytes + DataLimits.valueBytes + 1_024

    let collection: EventualCollection
    let operation: Operation

    init(_ operation: Operation, on collection: EventualCollection) {
        (self.collection, self.operation) = (collection, operation)
    }

    func perform(on store: some EventualStore) throws(EvaluationError.Code) -> EventualChanges {
        let collection = try store.open(self.collection)
        var rows: [EventualRow] = []
        switch self.operation {
        case .read(let key): rows = [EventualRow(key: [], value: try store.read(key, in: collection, mayWait: true))]
        case .write(let key, let change): try store.write(change, to: key, in: collection)
        case .scan(let prefix): rows = try store.scan(collection, prefix: prefix)
        case .changes(let position): return try store.changes(of: collection, after: position)
        case .flush: try store.flush()
        }
        return EventualChanges(rows: rows, position: 0)
    }

    // MARK: Calls

    var encoded: [UInt8] {
        var writer = CompactWriter()
        writer.write(self.collection)
        let (kind, key, number): (UInt64, [UInt8], Int128) =
            switch self.operation {
            case .read(let key): (0, key, 0)
            case .write(let key, .put(_, let milliseconds)): (1, key, Int128(milliseconds ?? 0))
            case .write(let key, .increment(let amount)): (2, key, amount)
            case .write(let key, .remove): (3, key, 0)
            case .scan(let prefix): (4, Array(prefix.prefix(DataLimits.keyBytes + 1)), 0)
            case .changes(let position): (5, [], position.map { Int128($0) } ?? -1)
            case .flush: (6, [], 0)
            }
        writer.write(kind)
        writer.write(bytes: key)
        writer.write(signed: number)
        if case .write(_, .put(let value, _)) = self.operation { writer.write(bytes: value) }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws {
        var reader = CompactReader(bytes)
        self.collection = try reader.readCollection()
        let kind = try reader.read(limit: 6)
        let (key, number) = (
            try reader.readBytes(limit: DataLimits.keyBytes + (kind == 4 ? 1 : 0)), try reader.readSigned()
        )
        switch kind {
        case 0: self.operation = .read(key)
        case 1:
            let value = try reader.readBytes(limit: DataLimits.valueBytes)
            self.operation = .write(key, .put(value, milliseconds: number > 0 ? Int64(clamping: number) : nil))
        case 2: self.operation = .write(key, .increment(number))
        case 3: self.operation = .write(key, .remove)
        case 4: self.operation = .scan(prefix: key)
        case 5: self.operation = .changes(after: UInt64(exactly: number))
        default: self.operation = .flush
        }
        guard reader.isAtEnd else { throw UnreadableBytes() }
    }

    // MARK: Replies

    static func encoded(_ reply: Result<EventualChanges, EvaluationError.Code>) -> [UInt8] {
        var writer = CompactWriter()
        switch reply {
        case .success(let changes):
            writer.write(changes.rows == nil ? 1 : 0)
            writer.write(changes.position)
            writer.write(count: changes.rows?.count ?? 0)
            for row in changes.rows ?? [] { self.write(row, to: &writer) }
        case .failure(let code):
            let (kind, texts): (UInt64, [String]) =
                switch code {
                case .unavailable(let message): (2, [message, ""])
                case .invalidArgument(let operation, let reason): (3, [operation, reason])
                default: (4, [code.message, ""])
                }
            writer.write(kind)
            for text in texts { writer.write(bytes: Array(text.utf8)) }
        }
        return writer.bytes
    }

    private static func write(_ row: EventualRow, to writer: inout CompactWriter) {
        writer.write(bytes: row.key)
        switch row.value {
        case nil: writer.write(0)
        case .bytes(let bytes):
            writer.write(1)
            writer.write(bytes: bytes)
        case .count(let count):
            writer.write(2)
            writer.write(signed: count)
        }
    }

    static func reply(_ bytes: [UInt8]) throws(UnreadableBytes) -> Result<EventualChanges, EvaluationError.Code> {
        var reader = CompactReader(bytes)
        let kind = try reader.read(limit: 4)
        guard kind >= 2 else {
            let position = try reader.read()
            let rows = try reader.readArray { reader throws(UnreadableBytes) in try Self.readRow(&reader) }
            return .success(EventualChanges(rows: kind == 0 ? rows : nil, position: position))
        }
        let first = String(decoding: try reader.readBytes(limit: bytes.count), as: UTF8.self)
        let second = String(decoding: try reader.readBytes(limit: bytes.count), as: UTF8.self)
        if kind == 3 { return .failure(.invalidArgument(operation: first, reason: second)) }
        return .failure(kind == 2 ? .unavailable(first) : .host(message: first))
    }

    private static func readRow(_ reader: inout CompactReader) throws(UnreadableBytes) -> EventualRow {
        let key = try reader.readBytes(limit: DataLimits.keyBytes)
        switch try reader.read(limit: 2) {
        case 0: return EventualRow(key: key, value: nil)
        case 1: return EventualRow(key: key, value: .bytes(try reader.readBytes(limit: DataLimits.valueBytes)))
        default: return EventualRow(key: key, value: .count(try reader.readSigned()))
        }
    }
}
