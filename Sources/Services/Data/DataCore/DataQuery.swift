package import WireFormat

/// A read-only query against the current state of a ``DataStore``.
package enum DataQuery: Hashable, Sendable {
    /// A row, with its version.
    case row(DataKey)
    /// A consistent snapshot of several rows, in the order of the keys.
    case these([DataKey])
    /// The rows in a space whose keys start with the given prefix, in an unspecified order, starting after the given
    /// key.
    case rows(space: String, prefix: [UInt8], after: DataKey?)
    /// The available items in a queue, starting after the given item number.
    case items(DataKey, after: UInt64)
    /// The first available and unclaimed item after the given item number, returned as a page.
    case firstItem(DataKey, after: UInt64)
    /// The queues in a space that have available items, starting after the given key.
    case queues(space: String, after: DataKey?)
    /// The number of items in a queue, and its first available item.
    case extent(of: DataKey)
    /// The ``MapChanges`` after the given version, if the responding replica still retains them.
    case changes(space: String, after: UInt64)
    /// The next ``FeedPage`` of a change feed, starting after the given sequence number.
    case feed(UInt64, after: UInt64)

    /// The maximum size of a page in bytes, not counting its last element.
    package static let pageBytes = 1 << 20
    static let elementsLimit = 4_096

    private enum Tag {
        static let row: UInt8 = 0
        static let rows: UInt8 = 1
        static let items: UInt8 = 2
        static let queues: UInt8 = 3
        static let these: UInt8 = 4
        static let extent: UInt8 = 5
        static let firstItem: UInt8 = 6
        static let changes: UInt8 = 7
        static let feed: UInt8 = 8
    }

    package var encoded: [UInt8] {
        var writer = MessageWriter()
        switch self {
        case .row(let key):
            writer.write(Tag.row)
            writer.write(key.bytes)
        case .rows(let space, let prefix, let after):
            writer.write(Tag.rows)
            writer.write(space)
            writer.write(prefix)
            writer.write(after) { key, writer in writer.write(key.bytes) }
        case .items(let key, let after):
            writer.write(Tag.items)
            writer.write(key.bytes)
            writer.write(after)
        case .firstItem(let key, let after):
            writer.write(Tag.firstItem)
            writer.write(key.bytes)
            writer.write(after)
        case .queues(let space, let after):
            writer.write(Tag.queues)
            writer.write(space)
            writer.write(after) { key, writer in writer.write(key.bytes) }
        case .these(let keys):
            writer.write(Tag.these)
            writer.write(keys) { key, writer in writer.write(key.bytes) }
        case .changes(let space, let after):
            writer.write(Tag.changes)
            writer.write(space)
            writer.write(after)
        case .feed(let id, let after):
            writer.write(Tag.feed)
            writer.write(id)
            writer.write(after)
        case .extent(let key):
            writer.write(Tag.extent)
            writer.write(key.bytes)
        }
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(MessageError) {
        var reader = MessageReader(bytes)
        let readKey = { (reader: inout MessageReader) throws(MessageError) in try reader.readKey() }
        switch try reader.read(UInt8.self) {
        case Tag.row: self = .row(try reader.readKey())
        case Tag.rows:
            self = .rows(
                space: try reader.readText(),
                prefix: try reader.readBytes(),
                after: try reader.readOptional(readKey)
            )
        case Tag.items: self = .items(try reader.readKey(), after: try reader.read())
        case Tag.firstItem: self = .firstItem(try reader.readKey(), after: try reader.read())
        case Tag.queues: self = .queues(space: try reader.readText(), after: try reader.readOptional(readKey))
        case Tag.these: self = .these(try reader.readArray(readKey))
        case Tag.changes: self = .changes(space: try reader.readText(), after: try reader.read())
        case Tag.feed: self = .feed(try reader.read(), after: try reader.read())
        case Tag.extent: self = .extent(of: try reader.readKey())
        default: throw .invalid("a query", offset: 0)
        }
        try reader.end()
    }

    /// Returns whether another element fits in a page that holds `count` elements and `bytes` bytes.
    static func fits(_ count: Int, _ bytes: Int) -> Bool { count < self.elementsLimit && bytes < self.pageBytes }
}

/// One page of the results of a ``DataQuery``.
package struct DataPage<Element: Sendable>: Sendable {
    package internal(set) var elements: [Element] = []

    /// Whether this is the last page.
    package internal(set) var isLast = true
}

extension DataStore {
    /// Returns the encoded response to a query, or an empty array if the query is malformed.
    ///
    /// Decode it with ``row(from:)``, ``theseRows(from:)``, ``rows(from:)``, ``items(from:)``, ``queues(from:)`` or
    /// ``extent(from:)``.
    package func reply(_ query: [UInt8]) -> [UInt8] {
        var writer = MessageWriter()
        guard let query = try? DataQuery(query) else { return [] }
        switch query {
        case .row(let key): writer.write(self[key]) { row, writer in row.write(to: &writer) }
        case .rows(let space, let prefix, let after):
            self.page(of: space, after: after, { $0.rows.filter { $0.key.starts(with: prefix) } }, { $1.value.count })
                .write(to: &writer) { entry, writer in
                    writer.write(entry.key.bytes)
                    entry.value.write(to: &writer)
                }
        case .items(let key, let after):
            var page = DataPage<QueueItem>()
            var bytes = 0
            for item in self.items(of: key, after: after, limit: DataQuery.elementsLimit + 1) {
                guard DataQuery.fits(page.elements.count, bytes) else {
                    page.isLast = false
                    break
                }
                page.elements.append(item)
                bytes += item.content.count
            }
            page.write(to: &writer) { item, writer in item.write(to: &writer) }
        case .firstItem(let key, let after):
            let items: [QueueItem] = self.firstItem(of: key, after: after).map { [$0] } ?? []
            DataPage(elements: items).write(to: &writer) { item, writer in item.write(to: &writer) }
        case .queues(let space, let after):
            self.page(
                of: space,
                after: after,
                { $0.queues.filter { !$1.ready.isEmpty } },
                { key, _ in key.bytes.count }
            )
            .write(to: &writer) { entry, writer in writer.write(entry.key.bytes) }
        case .these(let keys):
            writer.write(keys) { key, writer in
                writer.write(self[key]) { row, writer in row.write(to: &writer) }
            }
        case .changes(let space, let after):
            self.history.changes(in: space, after: after, newest: self.changes.newest).write(to: &writer)
        case .feed(let id, let after):
            writer.write(self.feeds[id].map { FeedPage($0, after: after) }) { $0.write(to: &$1) }
        case .extent(let key): self.extent(of: key).write(to: &writer)
        }
        return writer.bytes
    }

    /// Returns the row keys in a space that start with the given prefix, in no particular order.
    package func keys(in space: String, prefix: [UInt8]) -> [DataKey] {
        self.buckets.flatMap { $0.shards[space]?.rows.filter { $0.key.starts(with: prefix) }.map(\.key) ?? [] }
    }

    /// Returns one page of a space's elements, ordered by bucket and then by key so that only one bucket needs to be
    /// sorted at a time.
    ///
    /// `bytes` returns the approximate size of an element.
    private func page<Value>(
        of space: String,
        after last: DataKey?,
        _ elements: (Shard) -> [(key: DataKey, value: Value)],
        _ bytes: (DataKey, Value) -> Int
    ) -> DataPage<(key: DataKey, value: Value)> {
        var page = DataPage<(key: DataKey, value: Value)>()
        var byteCount = 0
        for bucket in (last?.bucket ?? 0)..<DataKey.bucketCount {
            guard let shard = self.buckets[bucket].shards[space] else { continue }
            for (key, value) in elements(shard).sorted(by: { $0.key < $1.key }) {
                if let last, bucket == last.bucket, key <= last { continue }
                guard DataQuery.fits(page.elements.count, byteCount) else {
                    page.isLast = false
                    return page
                }
                page.elements.append((key, value))
                byteCount += bytes(key, value)
            }
        }
        return page
    }

    // MARK: Responses

    package static func row(from reply: [UInt8]) throws(MessageError) -> Row? {
        var reader = MessageReader(reply)
        return try reader.readOptional { reader throws(MessageError) in try Row(from: &reader) }
    }

    package static func theseRows(from reply: [UInt8]) throws(MessageError) -> [Row?] {
        var reader = MessageReader(reply)
        return try reader.readArray { reader throws(MessageError) in
            try reader.readOptional { reader throws(MessageError) in try Row(from: &reader) }
        }
    }

    package static func extent(from reply: [UInt8]) throws(MessageError) -> QueueExtent {
        var reader = MessageReader(reply)
        return try QueueExtent(from: &reader)
    }

    package static func rows(from reply: [UInt8]) throws(MessageError) -> DataPage<(key: DataKey, row: Row)> {
        try DataPage(from: reply) { reader throws(MessageError) in (try reader.readKey(), try Row(from: &reader)) }
    }

    package static func items(from reply: [UInt8]) throws(MessageError) -> DataPage<QueueItem> {
        try DataPage(from: reply) { reader throws(MessageError) in try QueueItem(from: &reader) }
    }

    package static func queues(from reply: [UInt8]) throws(MessageError) -> DataPage<DataKey> {
        try DataPage(from: reply) { reader throws(MessageError) in try reader.readKey() }
    }
}

extension DataPage {
    fileprivate func write(to writer: inout MessageWriter, _ write: (Element, inout MessageWriter) -> Void) {
        writer.write(self.isLast)
        writer.write(self.elements, write)
    }

    fileprivate init(
        from reply: [UInt8],
        _ read: (inout MessageReader) throws(MessageError) -> Element
    ) throws(MessageError) {
        var reader = MessageReader(reply)
        self.isLast = try reader.readFlag()
        self.elements = try reader.readArray(read)
        try reader.end()
    }
}

extension DataStore.Row {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(self.version)
        writer.write(self.value)
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        let version = try reader.read(UInt64.self)
        self.init(value: try reader.readContent(), version: version)
    }
}
