internal import CKernels

/// A hash table that maps each (key, value) pair to the latest time slice in the window that contains it.
///
/// It is an open-addressing table of `[hash, a, b, key number, slice]` entries and is at most half full. A long value
/// is identified by a 152-bit hash. Removal shifts the following entries back, so there are no tombstones.
@safe
struct OccurrenceTable: ~Copyable {
    private static let entryWords = 5
    private var entries: UnsafeMutablePointer<UInt64>
    private var mask: Int
    private(set) var count = 0

    init() {
        self.mask = 1_023
        unsafe self.entries = Self.allocate(self.mask + 1)
    }

    deinit {
        unsafe weir_table_free(self.entries, self.bytes)
    }

    /// Allocates `count` empty entries.
    ///
    /// Large tables use huge pages, because they are accessed randomly.
    private static func allocate(_ count: Int) -> UnsafeMutablePointer<UInt64> {
        guard let memory = unsafe weir_table_allocate(count * Self.entryWords * 8) else {
            fatalError("cannot allocate a table of \(count) values: the system is out of memory")
        }
        return unsafe memory.assumingMemoryBound(to: UInt64.self)
    }

    var bytes: Int { (self.mask + 1) * Self.entryWords * 8 }

    /// Returns a hash that is never zero, since zero marks an empty entry.
    private static func hash(_ value: KeyWords, _ key: UInt64) -> UInt64 {
        KeyWords.mix(value.hash, key ^ 0x9E37_79B9_7F4A_7C15) | 1 << 63
    }

    @inline(__always)
    private func entry(_ index: Int) -> UnsafeMutablePointer<UInt64> {
        unsafe self.entries + index &* Self.entryWords
    }

    private func find(_ value: KeyWords, _ key: UInt64, _ hash: UInt64) -> (index: Int, isPresent: Bool) {
        var index = Int(truncatingIfNeeded: hash) & self.mask
        while true {
            let words = unsafe self.entry(index)
            if unsafe words[0] == 0 { return (index, false) }
            if unsafe words[0] == hash, unsafe words[1] == value.a, unsafe words[2] == value.b, unsafe words[3] == key {
                return (index, true)
            }
            index = (index &+ 1) & self.mask
        }
    }

    /// Prefetches the table entry for the given value.
    ///
    /// An entry spans one or two cache lines.
    @inline(__always)
    func prefetch(_ value: KeyWords, key: UInt64) {
        let words = unsafe self.entry(Int(truncatingIfNeeded: Self.hash(value, key)) & self.mask)
        unsafe weir_prefetch(words)
        unsafe weir_prefetch(words + 4)
    }

    /// Records that the given key and value occur in a slice that is entering the window.
    ///
    /// Slices must enter in chronological order.
    ///
    /// - Returns: True if no other slice in the window contains the value for this key.
    mutating func enter(_ value: KeyWords, key: UInt64, slice: Int64) -> Bool {
        if (self.count + 1) * 2 > self.mask + 1 { self.grow() }
        let hash = Self.hash(value, key)
        let (index, isPresent) = self.find(value, key, hash)
        let words = unsafe self.entry(index)
        unsafe words[4] = UInt64(bitPattern: slice)
        guard !isPresent else { return false }
        unsafe words[0] = hash
        unsafe words[1] = value.a
        unsafe words[2] = value.b
        unsafe words[3] = key
        self.count += 1
        return true
    }

    /// Records that a slice containing a key's value has left the window.
    ///
    /// - Returns: Whether it was the last slice that contained the value.
    mutating func leave(_ value: KeyWords, key: UInt64, slice: Int64) -> Bool {
        let (index, isPresent) = self.find(value, key, Self.hash(value, key))
        guard isPresent, unsafe self.entry(index)[4] == UInt64(bitPattern: slice) else { return false }
        self.remove(index)
        return true
    }

    private mutating func remove(_ removed: Int) {
        var hole = removed
        var index = (removed &+ 1) & self.mask
        while unsafe self.entry(index)[0] != 0 {
            let home = unsafe Int(truncatingIfNeeded: self.entry(index)[0]) & self.mask
            // Move the entry into the hole if the hole is on its probe path.
            if (index &- home) & self.mask >= (index &- hole) & self.mask {
                unsafe self.entry(hole).update(from: self.entry(index), count: Self.entryWords)
                hole = index
            }
            index = (index &+ 1) & self.mask
        }
        unsafe self.entry(hole)[0] = 0
        self.count -= 1
    }

    private mutating func grow() {
        let old = unsafe self.entries
        let oldCount = self.mask + 1
        self.mask = oldCount * 2 - 1
        unsafe self.entries = Self.allocate(oldCount * 2)
        for position in 0..<oldCount {
            let words = unsafe old + position * Self.entryWords
            guard unsafe words[0] != 0 else { continue }
            var index = unsafe Int(truncatingIfNeeded: words[0]) & self.mask
            while unsafe self.entry(index)[0] != 0 { index = (index &+ 1) & self.mask }
            unsafe self.entry(index).update(from: words, count: Self.entryWords)
        }
        unsafe weir_table_free(old, oldCount * Self.entryWords * 8)
    }
}
