internal import Engine

/// A key with its hash, which selects the bucket and the slot.
struct HashedKey: Hashable, Sendable {
    /// The number of buckets that keys are divided into.
    ///
    /// Nodes store and compare whole buckets.
    static let bucketCount = 1_024

    let bytes: [UInt8]
    let hash: UInt64

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        self.hash = unsafe bytes.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return 0 }
            return ValueCodec.hash(unsafe Bytes(start: start, count: buffer.count))
        }
    }

    var bucket: Int { Self.bucket(of: self.hash) }

    static func bucket(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 54) }

    @inline(__always)
    func matches(_ key: Bytes) -> Bool {
        unsafe self.bytes.withUnsafeBufferPointer { own in
            unsafe own.baseAddress.map { Bytes.areEqual(unsafe Bytes(start: $0, count: own.count), key) } ?? false
        }
    }
}

/// A hash table with linear probing whose iteration order is deterministic for a given sequence of operations.
struct EntryTable: Sendable {
    struct Entry: Sendable {
        let key: HashedKey
        var cells: [Cell] = []

        /// Whether the entry has local writes that have not yet been added to a replication delta.
        var isDirty = false
    }

    /// The entries.
    ///
    /// Callers may modify an entry's cells, but only this type adds or removes entries.
    var entries: [Entry] = []

    /// The hash slots, each of which holds an index into the entries or `vacant`.
    private var slots: [Int32] = []
    private static let vacant: Int32 = -1

    @inline(__always)
    func index(of key: HashedKey) -> Int? {
        guard !self.slots.isEmpty else { return nil }
        var slot = self.home(of: key)
        while self.slots[slot] != Self.vacant {
            let index = Int(self.slots[slot])
            if self.entries[index].key.hash == key.hash, self.entries[index].key.bytes == key.bytes { return index }
            slot = self.next(slot)
        }
        return nil
    }

    /// Appends a key's value to the buffer and returns true, if the key has a single cell that never expires.
    ///
    /// This fast path avoids reference counting on arrays.
    @inline(__always)
    func copyValue(of key: Bytes, hash: UInt64, to buffer: inout ByteBuffer) -> Bool {
        let slots = self.slots.span
        let entries = self.entries.span
        guard !slots.isEmpty else { return false }
        var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while slots[slot] != Self.vacant, entries[Int(slots[slot])].key.hash != hash {
            slot = (slot + 1) & (slots.count - 1)
        }
        let index = Int(slots[slot])
        guard index >= 0, entries[index].cells.count == 1, entries[index].key.matches(key),
            case .value(let bytes, _, Cell.never) = entries[index].cells[0].content
        else { return false }
        unsafe bytes.withUnsafeBufferPointer { source in
            if let start = source.baseAddress { buffer.append(unsafe Bytes(start: start, count: source.count)) }
        }
        return true
    }

    /// Adds an empty entry for a key that is not in the table, and returns its index.
    mutating func insert(_ key: HashedKey) -> Int {
        self.entries.append(Entry(key: key))
        if 2 * self.entries.count > self.slots.count {
            self.slots = Array(repeating: Self.vacant, count: max(4, 2 * self.slots.count))
            for index in self.entries.indices { self.link(index) }
        } else {
            self.link(self.entries.count - 1)
        }
        return self.entries.count - 1
    }

    /// Removes an entry by moving the last entry into its position.
    mutating func remove(at index: Int) {
        var hole = self.slot(of: index)
        var slot = self.next(hole)
        let mask = self.slots.count - 1
        while self.slots[slot] != Self.vacant {
            let home = self.home(of: self.entries[Int(self.slots[slot])].key)
            if (slot - home) & mask >= (slot - hole) & mask {
                self.slots[hole] = self.slots[slot]
                hole = slot
            }
            slot = self.next(slot)
        }
        self.slots[hole] = Self.vacant
        let last = self.entries.count - 1
        if index != last {
            self.slots[self.slot(of: last)] = Int32(index)
            self.entries.swapAt(index, last)
        }
        self.entries.removeLast()
        if self.entries.isEmpty { self = EntryTable() }
    }

    private func home(of key: HashedKey) -> Int { Int(truncatingIfNeeded: key.hash) & (self.slots.count - 1) }

    private func next(_ slot: Int) -> Int { (slot + 1) & (self.slots.count - 1) }

    private func slot(of index: Int) -> Int {
        var slot = self.home(of: self.entries[index].key)
        while Int(self.slots[slot]) != index { slot = self.next(slot) }
        return slot
    }

    private mutating func link(_ index: Int) {
        var slot = self.home(of: self.entries[index].key)
        while self.slots[slot] != Self.vacant { slot = self.next(slot) }
        self.slots[slot] = Int32(index)
    }
}
