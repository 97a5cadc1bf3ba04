package import Engine

/// A flat hash table that coalesces increments per key until the replica is next accessed.
///
/// A key is added only after the replica has validated and applied one increment for it. Later increments only add to
/// the same unpublished counter cell, so they cannot fail, and applying their sum later gives the same result.
///
/// SAFETY: It owns its buffer and lets no pointer escape.
package struct IncrementBuffer: ~Copyable, @unchecked Sendable {
    private struct Entry {
        let collection: Int
        let hash: UInt64
        let slot: Int
        let keyRange: Range<Int>
        var sum: Int64 = 0
    }

    /// The maximum number of keys.
    ///
    /// A full buffer accepts no new keys until it is drained.
    static let entryLimit: Int = 4_096
    private static let slotCount: Int = 2 * entryLimit
    private static let vacant: UInt16 = .max

    /// The hash slots, each of which holds the index of an entry.
    private var slots: [UInt16] = []
    private var entries: [Entry] = []
    private var keys = ByteBuffer()

    package init() {}

    /// Adds an increment to a key's buffered sum.
    ///
    /// Returns false if the increment must be applied to the replica instead.
    @inline(__always)
    package mutating func add(_ amount: Int64, to key: Bytes, in collection: Int) -> Bool {
        guard !self.entries.isEmpty else { return false }
        let index = self.slots[self.slot(of: key, hash: ValueCodec.hash(key), in: collection)]
        guard index != Self.vacant else { return false }
        let (sum, overflows) = self.entries[Int(index)].sum.addingReportingOverflow(amount)
        guard !overflows else { return false }
        self.entries[Int(index)].sum = sum
        return true
    }

    /// Starts buffering increments for a key that was just incremented, unless a watcher needs to see each increment.
    package mutating func insert(_ bytes: [UInt8], in collection: Int, of replica: borrowing EventualReplica) {
        guard self.entries.count < Self.entryLimit, replica.collections[collection].feed == nil else { return }
        if self.slots.isEmpty { self.slots = Array(repeating: Self.vacant, count: Self.slotCount) }
        let start = self.keys.count
        for byte in bytes { self.keys.append(byte) }
        let key = self.keys.slice(start, self.keys.count)
        let hash = ValueCodec.hash(key)
        let slot = self.slot(of: key, hash: hash, in: collection)
        guard self.slots[slot] == Self.vacant else { return self.keys.truncate(to: start) }
        self.slots[slot] = UInt16(self.entries.count)
        self.entries.append(Entry(collection: collection, hash: hash, slot: slot, keyRange: start..<self.keys.count))
    }

    /// Applies the buffered sums to the replica and empties the buffer.
    ///
    /// Call this before any replica operation other than an increment.
    package mutating func drain(into replica: inout EventualReplica) {
        guard !self.entries.isEmpty else { return }
        for entry in self.entries {
            self.slots[entry.slot] = Self.vacant
            guard entry.sum != 0 else { continue }
            let key = HashedKey(self.keys.slice(entry.keyRange.lowerBound, entry.keyRange.upperBound).array)
            let isApplied = replica.incrementInPlace(key, by: Int128(entry.sum), in: entry.collection)
            precondition(isApplied, "a buffered key must have an unpublished counter cell")
        }
        self.entries.removeAll(keepingCapacity: true)
        self.keys.removeAll()
    }

    /// Returns the slot that holds the key, or the vacant slot where the key should be inserted.
    @inline(__always)
    private func slot(of key: Bytes, hash: UInt64, in collection: Int) -> Int {
        var slot = (Int(truncatingIfNeeded: hash) &+ collection) & (Self.slotCount - 1)
        while self.slots[slot] != Self.vacant {
            let entry = self.entries[Int(self.slots[slot])]
            let stored = self.keys.slice(entry.keyRange.lowerBound, entry.keyRange.upperBound)
            if entry.hash == hash, entry.collection == collection, Bytes.areEqual(stored, key) { break }
            slot = (slot + 1) & (Self.slotCount - 1)
        }
        return slot
    }
}
