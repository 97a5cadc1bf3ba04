internal import CKernels

/// A hash set of (key number, value) pairs for exact distinct counts.
///
/// An entry is `[a, b, key number, address, next]`: the two words of the value, the address of its bytes if it is long,
/// and the one-based index of the key's previous entry. Entries are found through a hash table of indices that is at
/// most half full. Each entry takes 40 bytes, plus 8 to 16 in the table, plus the bytes of a long value.
///
/// If the set is configured to keep duplicates, it has no hash table and accepts every value. Its consumer must then
/// deduplicate the values.
@safe
struct DistinctValues: ~Copyable {
    private static let entryWords = 5
    private var entries: UnsafeMutablePointer<UInt64>
    private var capacity: Int
    private(set) var count = 0

    /// The number of inserted values that were already present.
    private(set) var repeatCount = 0
    let keepsRepeats: Bool
    /// The hash table, in which each slot holds an entry index plus one in the bits of `mask`, or 0 if it is empty.
    ///
    /// The other bits are a part of the hash, so that a collision rarely loads the entry.
    private var table: UnsafeMutablePointer<UInt32>
    private var mask: UInt64
    private var store = ByteStore(firstChunkBytes: 256)

    /// The initial table size, which is small because there are many sets and most are small.
    private static let tableCountInitial = 8

    /// The maximum number of entries to preallocate.
    ///
    /// Beyond this limit, the set grows on demand.
    private static let expectedLimit = 1 << 20

    /// Creates an empty set.
    ///
    /// - Parameters:
    ///   - count: The expected number of values, for which space is preallocated.
    ///   - keepsRepeats: Whether duplicate values are accepted.
    init(expecting count: Int, keepsRepeats: Bool) {
        var tableCount = Self.tableCountInitial
        while tableCount / 2 < min(count, Self.expectedLimit) { tableCount *= 2 }
        self.keepsRepeats = keepsRepeats
        self.capacity = tableCount / 2
        unsafe self.entries = .allocate(capacity: self.capacity * Self.entryWords)
        if keepsRepeats { tableCount = 1 }
        self.mask = UInt64(tableCount - 1)
        unsafe self.table = .allocate(capacity: tableCount)
        unsafe self.table.initialize(repeating: 0, count: tableCount)
    }

    deinit {
        unsafe self.entries.deallocate()
        unsafe self.table.deallocate()
    }

    var bytes: Int { self.capacity * Self.entryWords * 8 + (Int(self.mask) + 1) * 4 + self.store.usedBytes }

    private static func hash(_ value: KeyWords, _ key: UInt64) -> UInt64 {
        KeyWords.mix(value.hash, key ^ 0x9E37_79B9_7F4A_7C15)
    }

    @inline(__always)
    private func tag(of hash: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: hash &>> 32 & ~self.mask) }

    /// Loads a small set into the CPU cache, which it may have left while other slices were being filled.
    func warm() {
        guard self.isCached else { return }
        for word in stride(from: 0, to: self.count * Self.entryWords, by: 8) {
            unsafe weir_prefetch(self.entries + word)
        }
    }

    /// Whether the set is small enough to stay in the CPU cache, so that prefetching costs more than it saves.
    var isCached: Bool { self.capacity < 1 << 14 }

    @inline(__always)
    func prefetch(_ value: KeyWords, key: UInt64) {
        unsafe weir_prefetch(self.table + Int(truncatingIfNeeded: Self.hash(value, key) & self.mask))
    }

    /// Prefetches the entry with a one-based index, unless the index is 0.
    @inline(__always)
    private func prefetchEntry(_ position: UInt64) {
        guard position > 0 else { return }
        let entry = unsafe self.entries + (Int(position) - 1) * Self.entryWords
        unsafe weir_prefetch(entry)
        unsafe weir_prefetch(entry + 4)
    }

    /// Prefetches up to ``chainDepth`` entries of each of several keys, given their newest entries in `positions`.
    ///
    /// An entry holds the index of the next one, so one key's entries must be loaded sequentially. Traversing all keys
    /// in lockstep lets their loads overlap. The contents of `positions` are overwritten.
    func prefetchChains(_ positions: UnsafeMutableBufferPointer<UInt64>, withBytes: Bool) {
        var count = 0
        for index in positions.indices {
            let position = unsafe positions[index]
            self.prefetchEntry(position)
            unsafe positions[count] = position
            count += position > 0 ? 1 : 0
        }
        for _ in 1..<Self.chainDepth {
            let previousCount = count
            count = 0
            for index in 0..<previousCount {
                if withBytes { self.prefetchBytes(unsafe positions[index]) }
                let next = unsafe self.entries[(Int(positions[index]) - 1) * Self.entryWords + 4]
                self.prefetchEntry(next)
                unsafe positions[count] = next
                count += next > 0 ? 1 : 0
            }
        }
    }

    /// The number of entries to prefetch per key, chosen so that they stay in the L1 cache.
    private static let chainDepth = 6

    @inline(__always)
    private func prefetchBytes(_ position: UInt64) {
        let address = unsafe UInt(self.entries[(Int(position) - 1) * Self.entryWords + 3])
        if let start = unsafe UnsafeRawPointer(bitPattern: address) { unsafe weir_prefetch(start) }
    }

    /// Calls `body` with the packed `KeyWords` form of each of a key's values, newest first.
    @inline(__always)
    func forEachKey(from newest: UInt64, _ body: (KeyWords) -> Void) {
        var position = newest
        while position > 0 {
            let entry = unsafe self.entries + (Int(position) - 1) * Self.entryWords
            unsafe position = entry[4]
            body(unsafe KeyWords(a: entry[0], b: entry[1]))
        }
    }

    /// Adds a value to a key's values.
    ///
    /// - Parameters:
    ///   - value: The words of the value's key encoding or text.
    ///   - bytes: That encoding or text, which is read only if it is long.
    ///   - key: The number of the key, starting at 1.
    ///   - newest: The index plus one of the key's newest entry, or 0. It is updated if the value is added.
    /// - Returns: Whether the value was added, which is always true if the set keeps duplicates.
    mutating func insert(_ value: KeyWords, _ bytes: Bytes, key: UInt64, newest: inout UInt64) -> Bool {
        if self.count == self.capacity { self.grow() }
        if !self.keepsRepeats {
            let hash = Self.hash(value, key)
            var index = hash & self.mask
            while true {
                let slot = unsafe self.table[Int(index)]
                if slot == 0 { break }
                let number = UInt64(slot ^ self.tag(of: hash))
                if number <= self.mask, self.isEntry(Int(number) - 1, value, bytes, key: key) {
                    self.repeatCount &+= 1
                    return false
                }
                index = (index &+ 1) & self.mask
            }
            unsafe self.table[Int(index)] = UInt32(self.count + 1) | self.tag(of: hash)
        }
        let entry = unsafe self.entries + self.count * Self.entryWords
        unsafe entry[0] = value.a
        unsafe entry[1] = value.b
        unsafe entry[2] = key
        unsafe entry[3] =
            value.isLong
            ? UInt64(UInt(bitPattern: self.store.store(UnsafeRawPointer(bytes.start), count: bytes.count))) : 0
        unsafe entry[4] = newest
        self.count += 1
        newest = UInt64(self.count)
        return true
    }

    private func isEntry(_ number: Int, _ value: KeyWords, _ bytes: Bytes, key: UInt64) -> Bool {
        let entry = unsafe self.entries + number * Self.entryWords
        guard unsafe entry[0] == value.a, unsafe entry[1] == value.b, unsafe entry[2] == key else { return false }
        guard value.isLong else { return true }
        return Bytes.areEqual(self.longBytes(number, count: value.count), bytes)
    }

    private func longBytes(_ number: Int, count: Int) -> Bytes {
        let address = unsafe UInt(self.entries[number * Self.entryWords + 3])
        let start = unsafe UnsafePointer<UInt8>(bitPattern: address).unsafelyUnwrapped
        return unsafe Bytes(start: start, count: count)
    }

    /// Calls `body` with each of a key's values, newest first.
    ///
    /// The bytes are valid only until `body` returns.
    func forEachValue(from newest: UInt64, _ body: (KeyWords, Bytes) -> Void) {
        var position = newest
        while position > 0 {
            let number = Int(position) - 1
            let entry = unsafe self.entries + number * Self.entryWords
            let value = unsafe KeyWords(a: entry[0], b: entry[1])
            unsafe position = entry[4]
            if value.isLong {
                body(value, self.longBytes(number, count: value.count))
            } else {
                unsafe withUnsafeTemporaryAllocation(byteCount: 16, alignment: 8) { space in
                    let start = unsafe space.baseAddress.unsafelyUnwrapped
                    unsafe value.store(to: start)
                    body(
                        value,
                        unsafe Bytes(
                            start: UnsafePointer(start.assumingMemoryBound(to: UInt8.self)),
                            count: value.count
                        )
                    )
                }
            }
        }
    }

    /// Calls `body` with each of a key's values, newest first.
    ///
    /// Bytes are passed only for values that are too long to store inline, and they remain valid after `body` returns.
    @inline(__always)
    func forEachStored(from newest: UInt64, _ body: (KeyWords, Bytes) -> Void) {
        var position = newest
        while position > 0 {
            let number = Int(position) - 1
            let entry = unsafe self.entries + number * Self.entryWords
            let value = unsafe KeyWords(a: entry[0], b: entry[1])
            unsafe position = entry[4]
            let none = unsafe Bytes(start: UnsafeRawPointer(entry).assumingMemoryBound(to: UInt8.self), count: 0)
            body(value, value.isLong ? self.longBytes(number, count: value.count) : none)
        }
    }

    private mutating func grow() {
        let larger = self.capacity * 2
        let entries = UnsafeMutablePointer<UInt64>.allocate(capacity: larger * Self.entryWords)
        unsafe entries.update(from: self.entries, count: self.count * Self.entryWords)
        unsafe self.entries.deallocate()
        unsafe self.entries = entries
        self.capacity = larger
        guard !self.keepsRepeats else { return }
        let tableCount = larger * 2
        unsafe self.table.deallocate()
        unsafe self.table = .allocate(capacity: tableCount)
        unsafe self.table.initialize(repeating: 0, count: tableCount)
        self.mask = UInt64(tableCount - 1)
        for number in 0..<self.count {
            let entry = unsafe self.entries + number * Self.entryWords
            let hash = unsafe Self.hash(KeyWords(a: entry[0], b: entry[1]), entry[2])
            var index = hash & self.mask
            while unsafe self.table[Int(index)] != 0 { index = (index &+ 1) & self.mask }
            unsafe self.table[Int(index)] = UInt32(number + 1) | self.tag(of: hash)
        }
    }
}

/// A shared reference to ``DistinctValues``.
@safe
final class DistinctSet {
    // A pointer avoids the exclusivity check on class properties, which costs as much as inserting a value.
    private let values: UnsafeMutablePointer<DistinctValues>
    let keepsRepeats: Bool

    init(expecting count: Int = 0, keepsRepeats: Bool = false) {
        unsafe self.values = .allocate(capacity: 1)
        unsafe self.values.initialize(to: DistinctValues(expecting: count, keepsRepeats: keepsRepeats))
        self.keepsRepeats = keepsRepeats
    }

    deinit {
        unsafe self.values.deinitialize(count: 1)
        unsafe self.values.deallocate()
    }

    var count: Int { unsafe self.values.pointee.count }
    var repeatCount: Int { unsafe self.values.pointee.repeatCount }
    var bytes: Int { unsafe self.values.pointee.bytes }
    var isCached: Bool { unsafe self.values.pointee.isCached }

    func warm() { unsafe self.values.pointee.warm() }

    @inline(__always)
    func prefetch(_ value: KeyWords, key: UInt64) { unsafe self.values.pointee.prefetch(value, key: key) }

    func prefetchChains(_ positions: UnsafeMutableBufferPointer<UInt64>, withBytes: Bool) {
        unsafe self.values.pointee.prefetchChains(positions, withBytes: withBytes)
    }

    @inline(__always)
    func forEachKey(from newest: UInt64, _ body: (KeyWords) -> Void) {
        unsafe self.values.pointee.forEachKey(from: newest, body)
    }

    @inline(__always)
    func forEachValue(from newest: UInt64, _ body: (KeyWords, Bytes) -> Void) {
        unsafe self.values.pointee.forEachValue(from: newest, body)
    }

    @inline(__always)
    func forEachStored(from newest: UInt64, _ body: (KeyWords, Bytes) -> Void) {
        unsafe self.values.pointee.forEachStored(from: newest, body)
    }

    @inline(__always)
    func insert(_ value: KeyWords, _ bytes: Bytes, key: UInt64, newest: inout UInt64) -> Bool {
        unsafe self.values.pointee.insert(value, bytes, key: key, newest: &newest)
    }
}
