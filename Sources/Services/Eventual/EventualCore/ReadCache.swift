package import Engine

/// A flat hash table that caches the values read since the replica last changed.
///
/// A lookup in the replica follows eight pointers, from the collection through the shard to the cell. A lookup in this
/// cache follows two.
///
/// SAFETY: It owns its buffer and lets no pointer escape.
package struct ReadCache: ~Copyable, @unchecked Sendable {
    private struct Slot {
        /// The cache generation in which the slot was filled.
        ///
        /// The slot counts as vacant if this is not the current generation.
        var generation: UInt64 = 0
        var collection: Int = 0

        /// The offset of the key in `bytes`.
        ///
        /// The value follows the key.
        var offset: Int32 = 0
        var keyCount: Int16 = 0
        var valueCount: Int16 = 0
    }

    /// The maximum number of entries that the cache holds.
    ///
    /// Entries larger than `entryBytesLimit` are never cached.
    static let entryLimit: Int = 4_096
    static let entryBytesLimit: Int = 1_024
    private static let slotCount: Int = 2 * entryLimit

    private var slots: [Slot] = []
    private var bytes = ByteBuffer()
    private var generation: UInt64 = 1
    private var count: Int = 0

    package init() {}

    /// Clears the cache in constant time.
    package mutating func removeAll() {
        self.generation += 1
        self.count = 0
        self.bytes.removeAll()
    }

    /// Appends a key's value to the buffer, reading it from the replica on a cache miss.
    ///
    /// The caller must call ``removeAll()`` after each change to the replica.
    package mutating func copyValue(
        of key: Bytes,
        in collection: Int,
        from replica: borrowing EventualReplica,
        to buffer: inout ByteBuffer
    ) -> Bool {
        if self.slots.isEmpty { self.slots = Array(repeating: Slot(), count: Self.slotCount) }
        let hash = ValueCodec.hash(key)
        var index = (Int(truncatingIfNeeded: hash) &+ collection) & (Self.slotCount - 1)
        while case let slot = self.slots[index], slot.generation == self.generation {
            let (start, middle) = (Int(slot.offset), Int(slot.offset) + Int(slot.keyCount))
            if slot.collection == collection, Bytes.areEqual(self.bytes.bytes.slice(start, middle), key) {
                buffer.append(self.bytes.bytes.slice(middle, middle + Int(slot.valueCount)))
                return true
            }
            index = (index + 1) & (Self.slotCount - 1)
        }
        let start = buffer.count
        guard replica.copyValue(of: key, hash: hash, in: collection, to: &buffer) else { return false }
        let value = buffer.slice(start, buffer.count)
        guard self.count < Self.entryLimit, key.count + value.count <= Self.entryBytesLimit else { return true }
        self.slots[index] = Slot(
            generation: self.generation,
            collection: collection,
            offset: Int32(self.bytes.count),
            keyCount: Int16(key.count),
            valueCount: Int16(value.count)
        )
        self.bytes.append(key)
        self.bytes.append(value)
        self.count += 1
        return true
    }
}
