package import FluentSyntax
internal import Synchronization

/// A counter of the changes to a ``LiveTable``, which lets a subtask validate its cache without a lock.
package final class ChangeCounter: Sendable {
    private let count = Atomic<UInt64>(0)

    package init() {}

    package func increment() { self.count.wrappingAdd(1, ordering: .releasing) }

    var value: UInt64 { self.count.load(ordering: .acquiring) }
}

/// A lookup table whose entries can change while a job runs.
///
/// It is backed by a distributed map.
package protocol LiveTable: Sendable {
    /// A counter that is incremented whenever the results of ``value(of:)`` may have changed.
    var changes: ChangeCounter { get }

    /// Returns the encoded value for an encoded key.
    ///
    /// The call may block on the store.
    func value(of key: [UInt8]) throws(EvaluationError.Code) -> [UInt8]?
}

/// A per-subtask cache of the ``LiveTable`` entries that were looked up since the table last changed.
///
/// The layout is the same as in ``LookupTable``. The cache is cleared when it is full.
struct LiveTableCache: ~Copyable {
    private let table: any LiveTable
    private let changes: ChangeCounter
    private var seenChanges: UInt64 = 0
    private var entries = ByteBuffer()
    private var slots: [UInt64] = []
    private var entryCount = 0

    private static let slotCount = 1 << 16
    private static let bytesLimit = 2 << 20

    init(_ table: any LiveTable) {
        self.table = table
        self.changes = table.changes
    }

    /// Returns the encoded value for a key, which is valid until the next call.
    mutating func value(of key: Bytes) throws(EvaluationError.Code) -> Bytes? {
        let changes = self.changes.value
        if changes != self.seenChanges {
            self.seenChanges = changes
            self.removeAll()
        }
        let known = LookupTable.find(key, in: self.slots, self.entries.bytes)
        let position = if let known { known } else { try self.fetch(key) }
        let value = LookupEntry(self.entries.bytes, at: position).record
        return value.count == 0 ? nil : value
    }

    private mutating func removeAll() {
        self.entries.removeAll()
        self.slots.removeAll(keepingCapacity: true)
        self.entryCount = 0
    }

    private mutating func fetch(_ key: Bytes) throws(EvaluationError.Code) -> Int {
        let value = try self.table.value(of: key.array) ?? []
        if self.entryCount >= Self.slotCount / 2 || self.entries.count >= Self.bytesLimit { self.removeAll() }
        if self.slots.isEmpty { self.slots.append(contentsOf: repeatElement(0, count: Self.slotCount)) }
        let position = self.entries.count
        self.entries.append(littleEndian: UInt32(key.count))
        self.entries.append(littleEndian: UInt32(value.count))
        self.entries.append(key)
        for byte in value { self.entries.append(byte) }
        LookupTableBuilder.set(key, to: position, in: &self.slots, replacing: nil)
        self.entryCount += 1
        return position
    }
}

/// A box that allows a non-copyable cache to be stored in an array.
final class LiveTableSlot {
    var cache: LiveTableCache

    init(_ table: any LiveTable) { self.cache = LiveTableCache(table) }
}
