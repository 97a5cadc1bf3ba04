internal import Columns

/// A hash table that assigns consecutive IDs to byte strings in order of first appearance.
///
/// Two strings are equal if both their hashes and their bytes are equal. A fixed-length suffix is ignored in
/// comparisons.
struct KeyTable {
    private static let slotMinimum = 64

    /// The strings, each with the suffix of its first occurrence.
    private(set) var rows = ByteRows()
    private(set) var hashes: [UInt64] = []
    private let suffixBytes: Int

    /// The hash slots, each holding the low half of a hash and the string's ID plus 1, or zero if it is free.
    private var slots = [UInt64](repeating: 0, count: Self.slotMinimum)

    /// The sum of the prefetched slots, which keeps the compiler from removing their loads.
    private var prefetched: UInt64 = 0

    init(suffixBytes: Int = 0) { self.suffixBytes = suffixBytes }

    var count: Int { self.hashes.count }

    /// The memory needed for the strings in bytes, excluding spare capacity.
    var contentBytes: Int { self.rows.contentBytes + 32 * self.count }

    /// Returns a string without its suffix.
    @inline(__always) subscript(number: Int) -> Bytes { self.rows[number].dropLast(self.suffixBytes) }

    /// Returns a string's ID, inserting the string if it is new.
    ///
    /// A new string's ID equals the previous ``count``.
    @inline(__always) mutating func number(of row: Bytes, hash: UInt64) -> Int {
        let mask = self.slots.count &- 1
        var position = Self.position(of: hash) & mask
        while self.slots[position] != 0 {
            let slot = self.slots[position]
            let number = Int(UInt32(truncatingIfNeeded: slot)) &- 1
            if slot >> 32 == hash & 0xFFFF_FFFF, self.hashes[number] == hash,
                self[number].isSame(as: row.dropLast(self.suffixBytes))
            {
                return number
            }
            position = (position &+ 1) & mask
        }
        self.insert(row, hash: hash, at: position)
        return self.count &- 1
    }

    /// Prefetches the slots for the given hashes, in a loop that lets the processor overlap the loads.
    mutating func prefetch(_ hashes: Cells<UInt64>, count: Int) {
        let mask = self.slots.count &- 1
        var sum: UInt64 = 0
        for row in 0..<count { sum &+= self.slots[Self.position(of: hashes[row]) & mask] }
        self.prefetched = sum
    }

    /// Removes all strings, and shrinks the capacity to the amount that they occupied.
    mutating func removeAll() {
        guard 16 * self.count >= self.slots.count else { return self = KeyTable(suffixBytes: self.suffixBytes) }
        for position in self.slots.indices { self.slots[position] = 0 }
        self.rows.removeAll()
        self.hashes.removeAll(keepingCapacity: true)
    }

    // The highest bits are the key group, which varies little within a subtask.
    @inline(__always) private static func position(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 28) }

    private mutating func insert(_ row: Bytes, hash: UInt64, at position: Int) {
        self.rows.append(row)
        self.hashes.append(hash)
        self.slots[position] = hash << 32 | UInt64(self.count)
        guard 2 * self.count > self.slots.count else { return }
        var slots = [UInt64](repeating: 0, count: 2 * self.slots.count)
        for (number, hash) in self.hashes.enumerated() {
            var position = Self.position(of: hash) & (slots.count &- 1)
            while slots[position] != 0 { position = (position &+ 1) & (slots.count &- 1) }
            slots[position] = hash << 32 | UInt64(number &+ 1)
        }
        self.slots = slots
    }
}

extension KeyTable {
    /// Returns the index of each row's key in the buffer.
    mutating func numbers(of keys: StreamKeys) -> Selection {
        var result = Selection(capacity: keys.count)
        let (numbers, hashes) = (result.rows, keys.hashes.values)
        self.prefetch(hashes, count: keys.count)
        for row in 0..<keys.count {
            numbers[row] = UInt32(truncatingIfNeeded: self.number(of: keys.exact(row), hash: hashes[row]))
        }
        result.count = keys.count
        return result
    }
}

extension Bytes {
    /// Loads the remaining bytes from an offset as one word.
    ///
    /// There may be fewer than 8, so they must be followed by padding.
    @inline(__always) func tail(at offset: Int) -> UInt64 {
        self.word(at: offset) & ((1 &<< UInt64(truncatingIfNeeded: 8 &* (self.count &- offset))) &- 1)
    }

    /// Returns whether two byte strings are equal.
    ///
    /// Both must be followed by padding.
    @inline(__always) func isSame(as other: Bytes) -> Bool {
        guard self.count == other.count else { return false }
        var offset = 0
        while offset &+ 8 <= self.count {
            guard self.word(at: offset) == other.word(at: offset) else { return false }
            offset &+= 8
        }
        return self.tail(at: offset) == other.tail(at: offset)
    }

    /// A hash for in-memory use only, which must never be stored.
    ///
    /// The bytes must be followed by padding.
    @inline(__always) var transientHash: UInt64 {
        var (hash, offset) = (UInt64(truncatingIfNeeded: self.count) &* 0x243F_6A88_85A3_08D3, 0)
        while offset &+ 8 <= self.count {
            hash = RowHashes.mix(hash, self.word(at: offset))
            offset &+= 8
        }
        return RowHashes.mix(hash, self.tail(at: offset))
    }
}

extension ByteRows {
    /// Appends the concatenation of two byte strings as one row.
    @inline(__always) mutating func append(_ first: Bytes, _ second: Bytes) {
        let space = unsafe self.reserve(first.count &+ second.count)
        unsafe space.copyMemory(from: first.base, byteCount: first.count)
        unsafe (space + first.count).copyMemory(from: second.base, byteCount: second.count)
        self.commit(first.count &+ second.count)
    }

    /// Appends a copy of one of the list's own rows.
    @inline(__always) mutating func repeatRow(_ row: Int) {
        let count = self[row].count
        let space = unsafe self.reserve(count)
        unsafe space.copyMemory(from: self[row].base, byteCount: count)
        self.commit(count)
    }
}

/// A reusable copy of one byte string, which is followed by padding.
struct ByteString {
    private var buffer = Buffer(byteCount: 0)
    private var count = 0

    @inline(__always) var bytes: Bytes { unsafe Bytes(self.buffer.base, count: self.count) }

    /// Replaces the string with the concatenation of two others.
    @inline(__always) mutating func assign(_ first: Bytes, _ second: Bytes) {
        self.count = first.count &+ second.count
        if self.count > self.buffer.byteCount { self.buffer = Buffer(byteCount: 2 * self.count) }
        for index in 0..<first.count { self.buffer.cells(UInt8.self)[index] = first[index] }
        unsafe (self.buffer.base + first.count).copyMemory(from: second.base, byteCount: second.count)
    }

    /// Replaces the string with another one, followed by the first `length` bytes of a word.
    @inline(__always) mutating func assign(_ first: Bytes, word: UInt64, length: Int) {
        self.count = first.count &+ length
        if self.count > self.buffer.byteCount { self.buffer = Buffer(byteCount: 2 * self.count) }
        for index in 0..<first.count { self.buffer.cells(UInt8.self)[index] = first[index] }
        unsafe self.buffer.base.storeBytes(of: word, toByteOffset: first.count, as: UInt64.self)
    }

    @inline(__always) mutating func assign(_ bytes: Bytes) { self.assign(bytes[0..<0], bytes) }
}
