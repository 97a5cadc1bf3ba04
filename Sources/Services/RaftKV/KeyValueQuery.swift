import WireFormat

/// A read request to a ``KeyValueStore``.
package enum KeyValueQuery: Hashable, Sendable {
    case value(of: [UInt8])

    /// Requests the items after the given key, or the first page if the key is nil.
    ///
    /// A page contains as many items as ``pageBytes`` allows, and at least one.
    case items(after: [UInt8]?)

    /// The maximum size of the keys and values in a page, excluding its last item.
    package static let pageBytes = 1 << 20

    private enum Tag {
        static let value: UInt8 = 0
        static let firstItems: UInt8 = 1
        static let items: UInt8 = 2
    }

    package var encoded: [UInt8] {
        switch self {
        case .value(let key): [Tag.value] + key
        case .items(nil): [Tag.firstItems]
        case .items(let key?): [Tag.items] + key
        }
    }

    init?(_ bytes: [UInt8]) {
        guard let tag = bytes.first else { return nil }
        switch tag {
        case Tag.value: self = .value(of: Array(bytes.dropFirst()))
        case Tag.firstItems: self = .items(after: nil)
        case Tag.items: self = .items(after: Array(bytes.dropFirst()))
        default: return nil
        }
    }
}

/// A page of items from a ``KeyValueStore``, in the store's internal order.
package struct KeyValuePage: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package let key: [UInt8]
        package let item: KeyValueStore.Item

        package init(key: [UInt8], item: KeyValueStore.Item) {
            self.key = key
            self.item = item
        }
    }

    package internal(set) var entries: [Entry] = []

    /// Whether this is the last page.
    package internal(set) var isLast = true

    private enum Mark {
        static let last: UInt8 = 1
        static let more: UInt8 = 0
    }

    package init(entries: [Entry] = [], isLast: Bool = true) {
        self.entries = entries
        self.isLast = isLast
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.append(self.isLast ? Mark.last : Mark.more)
        for entry in self.entries {
            writer.append(counted: entry.key)
            writer.append(counted: entry.item.value)
            writer.append(entry.item.version)
        }
        return writer.bytes
    }

    /// Decodes the response to a query for items, or returns nil if it is malformed.
    package init?(_ reply: [UInt8]) {
        var reader = ByteReader(reply[...])
        guard let mark = reader.read(UInt8.self), mark <= Mark.last else { return nil }
        self.isLast = mark == Mark.last
        while reader.count > 0 {
            guard let key = reader.readCounted(limit: KeyValueStore.keyBytesLimit),
                let value = reader.readCounted(limit: KeyValueStore.valueBytesLimit),
                let version = reader.read(UInt64.self)
            else { return nil }
            self.entries.append(Entry(key: Array(key), item: .init(value: Array(value), version: version)))
        }
    }
}
