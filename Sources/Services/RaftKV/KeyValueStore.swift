package import ClusterCore
package import CoreTypes
import WireFormat

/// A replicated map of keys to bytes.
///
/// The version of an entry is the log index of its last change, so the versions of a key only increase.
package struct KeyValueStore: StateMachine {
    package struct Item: Hashable, Sendable {
        package var value: [UInt8]
        package var version: UInt64

        package init(value: [UInt8], version: UInt64) {
            self.value = value
            self.version = version
        }
    }

    package static let keyBytesLimit = 4 << 10
    package static let valueBytesLimit = 1 << 20

    /// The maximum total size of keys and values.
    ///
    /// A write that would exceed it is rejected.
    package static let storeBytesLimit = 8 << 30

    /// The maximum number of outcomes that are retained to deduplicate retried requests.
    package static let rememberedLimit = 16_384

    /// The number of shards.
    ///
    /// While a snapshot is being written, only the shards that change are copied.
    private static let shardCount = 256
    private static let rememberedPart: UInt8 = 1
    private static let fingerprintedPart: UInt8 = 2
    private static let itemsPart: UInt8 = 0

    private var shards: [[[UInt8]: Item]]
    private var remembered = RememberedOutcomes()

    /// The total size of all keys and values.
    package private(set) var byteCount = 0
    package private(set) var count = 0

    package init() {
        self.shards = Array(repeating: [:], count: Self.shardCount)
    }

    package subscript(key: [UInt8]) -> Item? { self.shards[Self.shard(of: key)][key] }

    /// Returns the shard of a key.
    ///
    /// It uses FNV-1a, which, unlike the standard library's hash, is the same on every machine.
    private static func shard(of key: [UInt8]) -> Int {
        var hash: UInt32 = 2_166_136_261
        for byte in key { hash = (hash ^ UInt32(byte)) &* 16_777_619 }
        return Int(hash % UInt32(Self.shardCount))
    }

    // MARK: Commands

    package mutating func apply(_ bytes: [UInt8], at index: LogIndex) throws(UnreadableCommand) -> [UInt8] {
        guard let command = KeyValueCommand(bytes) else {
            try UnreadableCommand.check(bytes, newest: KeyValueCommand.newestKind)
            return KeyValueOutcome.unreadable.encoded
        }
        if let request = command.request, let known = self.remembered[request, command.fingerprint] {
            return known.encoded
        }
        let count = self.count
        let outcome = self.perform(command, at: index)
        if let request = command.request {
            self.remembered.add(outcome, for: request, fingerprint: command.fingerprint, limit: Self.rememberedLimit)
        }
        return self.count > count ? outcome.encodedOfNewKey : outcome.encoded
    }

    private mutating func perform(_ command: KeyValueCommand, at index: LogIndex) -> KeyValueOutcome {
        let shard = Self.shard(of: command.key)
        let before = self.shards[shard][command.key]
        guard command.condition.holds(for: before) else { return .conflict(version: before?.version ?? 0) }
        let oldBytes = before.map { command.key.count + $0.value.count } ?? 0
        guard let value = command.value else {
            guard before != nil else { return .absent }
            self.shards[shard][command.key] = nil
            self.byteCount -= oldBytes
            self.count -= 1
            return .done(version: index.rawValue)
        }
        let bytes = self.byteCount - oldBytes + command.key.count + value.count
        guard bytes <= Self.storeBytesLimit else { return .full }
        self.shards[shard][command.key] = Item(value: value, version: index.rawValue)
        self.byteCount = bytes
        if before == nil { self.count += 1 }
        return .done(version: index.rawValue)
    }

    /// Evaluates a ``KeyValueQuery``.
    ///
    /// A value query returns the version followed by the value, or an empty array if the key does not exist. An items
    /// query returns a ``KeyValuePage``.
    package func reply(_ query: [UInt8]) -> [UInt8] {
        switch KeyValueQuery(query) {
        case .value(let key): self.reply(for: key)
        case .items(let key): self.page(after: key).encoded
        case nil: []
        }
    }

    private func reply(for key: [UInt8]) -> [UInt8] {
        guard let item = self[key] else { return [] }
        var writer = ByteWriter()
        writer.append(item.version)
        writer.append(item.value)
        return writer.bytes
    }

    /// Returns the page of items that follows the given key.
    ///
    /// Items are ordered by shard and then by key, so building a page does not require sorting the whole store.
    private func page(after last: [UInt8]?) -> KeyValuePage {
        var page = KeyValuePage()
        var byteCount = 0
        let first = last.map { Self.shard(of: $0) } ?? 0
        for shard in first..<Self.shardCount {
            var keys = Array(self.shards[shard].keys)
            if shard == first, let last { keys.removeAll { !last.lexicographicallyPrecedes($0) } }
            for key in keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
                guard byteCount < KeyValueQuery.pageBytes else {
                    page.isLast = false
                    return page
                }
                guard let item = self.shards[shard][key] else { continue }
                page.entries.append(KeyValuePage.Entry(key: key, item: item))
                byteCount += key.count + item.value.count
            }
        }
        return page
    }

    /// Decodes the response of ``reply(_:)`` to a value query.
    package static func item(from reply: [UInt8]) -> Item? {
        var reader = ByteReader(reply[...])
        guard let version = reader.read(UInt64.self) else { return nil }
        return Item(value: Array(reply.dropFirst(8)), version: version)
    }

    // MARK: Snapshots

    package func part(_ number: Int) -> [UInt8]? {
        guard number <= Self.shardCount else { return nil }
        var writer = ByteWriter()
        guard number < Self.shardCount else {
            writer.append(self.remembered.hasFingerprints ? Self.fingerprintedPart : Self.rememberedPart)
            self.remembered.append(to: &writer)
            return writer.bytes
        }
        writer.append(Self.itemsPart)
        for (key, item) in self.shards[number].sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            writer.append(counted: key)
            writer.append(counted: item.value)
            writer.append(item.version)
        }
        return writer.bytes
    }

    package mutating func restore(_ part: ArraySlice<UInt8>) -> Bool {
        var reader = ByteReader(part)
        switch reader.read(UInt8.self) {
        case Self.itemsPart: return self.restoreItems(&reader)
        case Self.rememberedPart:
            return self.remembered.restore(&reader, hasFingerprints: false, limit: Self.rememberedLimit)
        case Self.fingerprintedPart:
            return self.remembered.restore(&reader, hasFingerprints: true, limit: Self.rememberedLimit)
        default: return false
        }
    }

    private mutating func restoreItems(_ reader: inout ByteReader) -> Bool {
        while reader.count > 0 {
            guard let key = reader.readCounted(limit: Self.keyBytesLimit).map({ Array($0) }),
                let value = reader.readCounted(limit: Self.valueBytesLimit), let version = reader.read(UInt64.self)
            else { return false }
            let old = self.shards[Self.shard(of: key)].updateValue(
                Item(value: Array(value), version: version),
                forKey: key
            )
            guard old == nil else { return false }
            self.byteCount += key.count + value.count
            self.count += 1
        }
        return true
    }
}
