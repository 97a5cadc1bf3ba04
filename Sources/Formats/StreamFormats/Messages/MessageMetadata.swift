internal import Columns
internal import ConnectorKit
internal import TableFormats
internal import TableKit

/// A property of a message that a `METADATA` column reads or writes.
enum MessageMetadata: Hashable, Sendable {
    case timestamp
    case offset
    case key
    case topic
    case partition
    case headers
    case header([UInt8])

    private static let named: KeyValuePairs<String, Self> = [
        "timestamp": .timestamp, "offset": .offset, "key": .key, "topic": .topic, "partition": .partition,
        "headers": .headers,
    ]

    private static let headerPrefix = "header."

    /// Checks the declaration of a column of a table, which has metadata only if it consists of messages.
    init(_ name: String, of field: Field, hasMessages: Bool) throws(QueryError) {
        var found = Self.named.first { $0.key == name.lowercased() }?.value
        if name.lowercased().hasPrefix(Self.headerPrefix), name.count > Self.headerPrefix.count {
            found = .header(Array(name.utf8.dropFirst(Self.headerPrefix.count)))
        }
        guard hasMessages, let found else {
            let known = Self.named.map { "'\($0.key)', " }.joined() + "'\(Self.headerPrefix)NAME'"
            let message = "the column '\(field.name)' refers to the metadata '\(name)', which the table does not have"
            throw QueryError("unknown-metadata", message, help: "only topics have metadata: \(known)")
        }
        guard found.types.contains(field.type) else {
            let message = "the column '\(field.name)' cannot hold the metadata '\(name)'"
            throw QueryError("type-mismatch", message, help: "declare it as \(found.types[0])")
        }
        self = found
    }

    private var types: [SQLType] {
        switch self {
        case .timestamp: [.timestamptz, .timestamp]
        case .offset: [.bigint]
        case .partition: [.integer, .bigint]
        case .topic: [.text]
        case .key, .header: [.text, .bytea]
        case .headers: [.map(key: .text, value: .text), .map(key: .text, value: .bytea)]
        }
    }

    var isWritable: Bool { self != .offset && self != .topic }

    /// Returns the property of each of the given messages.
    func column(
        _ field: Field,
        of records: Selection,
        in block: MessageBlock,
        malformed: inout [MalformedRecord]
    ) throws(QueryError) -> Column {
        guard self != .headers else { return try Self.headers(field, of: records, in: block, malformed: &malformed) }
        var (column, arena) = (Column(field.type.storage, count: records.count), TextArena())
        let (nulls, isBinary) = (Buffer(byteCount: column.count), field.type == .bytea)
        let reader = block.reader?.capabilities.log
        var place = (split: -1, topic: [UInt8](), partition: Int64(0))
        for row in 0..<column.count {
            let (index, message) = (Int(records.rows[row]), block[Int(records.rows[row])])
            var (text, number): (TextView?, Int64?) = (nil, nil)
            switch self {
            case .offset: number = message.position
            case .timestamp: number = message.timestamp.flatMap { Int64(exactly: Int128($0) * 1_000) }
            case .key:
                if let key = unsafe message.key.map(Bytes.init), isBinary || key.isUTF8 { text = arena.store(key) }
            case .header(let name):
                let found = unsafe name.withUnsafeBytes { unsafe reader?.header($0, of: message).map(Bytes.init) }
                text = found.map { arena.store($0) }
                if !isBinary, found?.isUTF8 == false { malformed.append(Self.notText(index, field)) }
                if found == nil, !field.isNullable { malformed.append(MalformedRecord(index, field.missingValue)) }
            case .topic, .partition, .headers:
                if place.split != message.split, let found = reader?.partition(of: message.split) {
                    place = (message.split, Array(found.topic.utf8), Int64(found.number))
                }
                if case .topic = self {
                    text = unsafe place.topic.withUnsafeBytes { unsafe arena.store(Bytes($0)) }
                } else {
                    number = place.partition
                }
            }
            if let text { column.texts[row] = text }
            if let number { column.int64s[row] = number }
            nulls.cells(UInt8.self)[row] = text == nil && number == nil ? 1 : 0
        }
        column.owners = arena.blocks
        column.setNulls(nulls)
        return column
    }

    private static func notText(_ index: Int, _ field: Field) -> MalformedRecord {
        MalformedRecord(index, "a header in the column '\(field.name)' is not valid UTF-8; use BYTES instead of TEXT")
    }

    /// Returns the headers as maps, in which a repeated name has its last value.
    private static func headers(
        _ field: Field,
        of records: Selection,
        in block: MessageBlock,
        malformed: inout [MalformedRecord]
    ) throws(QueryError) -> Column {
        let (reader, isText) = (block.reader?.capabilities.log, field.type.children[1] == .text)
        var (encoded, entry, headers) = ([UInt8](), TextWriter(), [(name: Bytes, value: Bytes?)]())
        return try Column.nested(count: records.count, nulls: nil) { row, map in
            let index = Int(records.rows[row])
            encoded.removeAll(keepingCapacity: true)
            headers.removeAll(keepingCapacity: true)
            reader?.appendHeaders(of: block[index], to: &encoded)
            let count = encoded.count
            encoded += repeatElement(0, count: Buffer.padding)
            unsafe encoded.withUnsafeBytes { bytes in
                unsafe MessageHeaders.forEach(in: UnsafeRawBufferPointer(rebasing: bytes[..<count])) {
                    unsafe headers.append((Bytes($0), $1.map(Bytes.init)))
                }
                headers.sort { $0.name.compare($1.name) < 0 }
                for (position, (name, value)) in headers.enumerated() {
                    if position + 1 < headers.count, headers[position + 1].name.equals(name) { continue }
                    if !name.isUTF8 || isText && value?.isUTF8 == false { malformed.append(Self.notText(index, field)) }
                    entry.count = 0
                    entry.append(textItem: name)
                    if let value { entry.append(textItem: value) } else { entry.append(byte: ItemTag.null) }
                    map.append(containerItem: entry.bytes)
                }
            }
        }
    }
}

/// The values of the metadata columns in a batch that is written.
struct WrittenMetadata {
    private(set) var keys: Column?
    private(set) var times: Column?
    private var partitions: Column?
    private var named: [(name: [UInt8], values: Column)] = []
    private var maps: (ends: Selection, names: Column, values: Column)?
    private var encoded: [UInt8] = []

    init(_ rows: ColumnBatch, _ layout: MessageLayout) {
        for (index, metadata) in layout.metadata.sorted(by: { $0.key < $1.key }) {
            let (column, type) = (rows.columns[index], layout.fields[index].type)
            switch metadata {
            case .key: self.keys = column
            case .timestamp: self.times = column
            case .header(let name): self.named.append((name, column))
            case .headers:
                let entries = ListElements(of: column, type.element ?? .null)
                let parts = entries.values.members(type.children)
                self.maps = (entries.ends, parts[0], parts[1])
            case .partition: self.partitions = column
            case .offset, .topic: break
            }
        }
    }

    /// Appends the message of a row.
    mutating func append(_ row: Int, key: Bytes?, value: Bytes?, to block: OutputBlock) {
        let time = self.times.flatMap { $0.isNull(row) ? nil : $0.int64s[row] / 1_000 }
        unsafe block.append(key: (key ?? self.keys?.text(at: row))?.buffer, value: value?.buffer, timestamp: time)
        self.encoded.removeAll(keepingCapacity: true)
        if let partitions, !partitions.isNull(row) {
            MessageHeaders.start(&self.encoded, partition: partitions.int64s[row])
        }
        if let (ends, names, values) = self.maps {
            for entry in ends.rows.range(at: row) {
                let (name, value) = (names.texts.bytes(at: entry), values.text(at: entry))
                unsafe MessageHeaders.append(name: name.buffer, value: value?.buffer, to: &self.encoded)
            }
        }
        for (name, values) in self.named {
            guard let value = values.text(at: row) else { continue }
            unsafe name.withUnsafeBytes {
                unsafe MessageHeaders.append(name: $0, value: value.buffer, to: &self.encoded)
            }
        }
        unsafe self.encoded.withUnsafeBytes { unsafe block.appendHeaders($0) }
    }
}

extension Column {
    fileprivate func text(at row: Int) -> Bytes? { self.isNull(row) ? nil : self.texts.bytes(at: row) }
}
