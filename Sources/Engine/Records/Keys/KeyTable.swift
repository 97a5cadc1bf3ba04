internal import CKernels

/// An open-addressing hash table from keys to a fixed number of 64-bit words.
///
/// A slot is `[a, b, payload…]`, or `[a, b, address, payload…]` in a table of long keys, where `address` points to the
/// key's bytes. Slots are probed linearly and are never removed individually.
///
/// Memory: `slotBytes` times a power of two. The maximum load is one half, five eighths if slots are wider than a cache
/// line, or three quarters in a dense table. While the table grows, the old and new slots coexist.
///
/// Lookups are faster if a batch of keys is hashed and prefetched first: see ``prefetch(_:)``.
@safe
package struct KeyTable: ~Copyable {
    /// The address of the first slot.
    @usableFromInline
    var slots: UnsafeMutableRawPointer

    private(set) var mask: UInt64
    package private(set) var count = 0
    let slotBytes: Int
    private(set) var growthCount: Int

    /// The load factor, in eighths, at which the table grows.
    private let fullEighths: Int

    /// The offset of the payload in a slot.
    let payloadOffset: Int

    package static let slotCountInitial = 1 << 10

    /// Creates an empty table.
    ///
    /// Set `isDense` to trade longer probe sequences for less memory allocation, as suits a short-lived table.
    package init(
        payloadWordCount: Int,
        hasAddress: Bool,
        slotCount: Int = Self.slotCountInitial,
        isDense: Bool = false
    ) {
        precondition(slotCount > 1 && slotCount & (slotCount - 1) == 0, "the number of slots must be a power of two")
        self.payloadOffset = hasAddress ? 24 : 16
        self.slotBytes = self.payloadOffset + 8 * payloadWordCount
        self.mask = UInt64(slotCount - 1)
        // With wide slots, the memory wasted on free slots outweighs the cost of slightly longer probe sequences.
        self.fullEighths = isDense ? Self.denseEighths : self.slotBytes > 64 ? 5 : 4
        self.growthCount = Self.growthCount(slotCount, fullEighths: self.fullEighths)
        unsafe self.slots = Self.allocate(slotCount * self.slotBytes)
    }

    private static let denseEighths = 6

    /// Returns the number of keys at which a table with `slotCount` slots grows.
    private static func growthCount(_ slotCount: Int, fullEighths: Int) -> Int {
        slotCount / 8 * fullEighths + slotCount % 8 / 2
    }

    /// Returns the slot count of the smallest dense table that holds `count` keys.
    ///
    /// The result is at least `least`.
    static func denseSlotCount(forKeys count: Int, least: Int) -> Int {
        var slots = least
        while Self.growthCount(slots, fullEighths: Self.denseEighths) <= count, slots < 1 << 40 { slots *= 2 }
        return slots
    }

    deinit {
        unsafe weir_table_free(self.slots, self.bytes)
    }

    /// The size of all slots in bytes.
    package var bytes: Int { (Int(self.mask) + 1) * self.slotBytes }

    /// The peak memory usage in bytes during the next resize, including the old slots.
    package var bytesAtNextGrowth: Int { self.bytes * 3 }

    package var isAboutToGrow: Bool { self.count + 1 >= self.growthCount }

    @inline(__always)
    func slot(_ index: UInt64) -> UnsafeMutableRawPointer {
        unsafe self.slots + Int(truncatingIfNeeded: index) &* self.slotBytes
    }

    @inline(__always)
    package func prefetch(_ key: KeyWords) { self.view.prefetch(key.slotHash) }

    /// Prefetches a whole slot, up to the last cache line of its payload.
    @inline(__always)
    func prefetchAll(_ key: KeyWords) {
        let slot = unsafe self.slot(key.slotHash & self.mask)
        for offset in stride(from: 0, to: self.slotBytes + 63, by: 64) { unsafe weir_prefetch(slot + offset) }
    }

    /// A view of the slots, which is valid until the table is next resized.
    @inline(__always)
    var view: KeyTableView { unsafe KeyTableView(slots: self.slots, mask: self.mask, slotBytes: self.slotBytes) }

    /// Returns the payload of a short key, which is zeroed if the key is new.
    @inline(__always)
    package mutating func payload(of key: KeyWords) -> UnsafeMutablePointer<UInt64> {
        var index = key.slotHash & self.mask
        while true {
            let slot = unsafe self.slot(index)
            let words = unsafe slot.assumingMemoryBound(to: UInt64.self)
            if unsafe words[0] == key.a && words[1] == key.b {
                return unsafe words + 2
            }
            if unsafe words[1] == 0 {
                return unsafe self.insert(key, at: words)
            }
            index = (index &+ 1) & self.mask
        }
    }

    @inline(__always)
    private mutating func insert(
        _ key: KeyWords,
        at words: UnsafeMutablePointer<UInt64>
    ) -> UnsafeMutablePointer<UInt64> {
        unsafe words[0] = key.a
        unsafe words[1] = key.b
        self.count &+= 1
        if self.count >= self.growthCount {
            self.grow()
            return unsafe self.payload(of: key)
        }
        return unsafe words + 2
    }

    /// Finds or inserts a long key, and returns a pointer to its slot.
    ///
    /// The key's inline words are compared before its bytes.
    ///
    /// The slot's third word is the address of the key's bytes. It is 0 if the key is new, and the caller must then
    /// store an address.
    package mutating func longSlot(of key: KeyWords, bytes: UnsafeRawPointer) -> UnsafeMutablePointer<UInt64> {
        var index = key.slotHash & self.mask
        while true {
            let words = unsafe self.slot(index).assumingMemoryBound(to: UInt64.self)
            if unsafe words[1] == 0 {
                // Grow only for a new key, because a caller that looks up an existing key may be iterating over the
                // table.
                if self.isAboutToGrow {
                    self.grow()
                    return unsafe self.longSlot(of: key, bytes: bytes)
                }
                unsafe words[0] = key.a
                unsafe words[1] = key.b
                self.count += 1
                return unsafe words
            }
            if unsafe words[0] == key.a && words[1] == key.b {
                let stored = unsafe UnsafeRawPointer(bitPattern: UInt(words[2])).unsafelyUnwrapped
                if unsafe Self.areEqual(stored, bytes, count: key.count) { return unsafe words }
            }
            index = (index &+ 1) & self.mask
        }
    }

    /// The number of consecutive occupied slots that indicates clustering, because it is too long to occur by chance.
    private static let runLengthLimit: UInt64 = 1_024

    /// Doubles the table if the slots around `slotHash` are heavily clustered.
    ///
    /// Keys that arrive in the slot order of another table overfill one region long before the whole table is full, and
    /// inserting them would take quadratic time.
    @inline(never)
    mutating func growIfClustered(at slotHash: UInt64) {
        guard self.count > Int(max(self.mask / 4, Self.runLengthLimit)) else { return }
        for distance in 0..<Self.runLengthLimit {
            let words = unsafe self.slot((slotHash &+ distance) & self.mask).assumingMemoryBound(to: UInt64.self)
            if unsafe words[1] == 0 { return }
        }
        self.grow()
    }

    private static func areEqual(_ left: UnsafeRawPointer, _ right: UnsafeRawPointer, count: Int) -> Bool {
        var offset = 0
        while offset + 8 <= count {
            let mine = unsafe (left + offset).loadUnaligned(as: UInt64.self)
            let other = unsafe (right + offset).loadUnaligned(as: UInt64.self)
            if mine != other { return false }
            offset += 8
        }
        while offset < count {
            let mine = unsafe left.load(fromByteOffset: offset, as: UInt8.self)
            let other = unsafe right.load(fromByteOffset: offset, as: UInt8.self)
            if mine != other { return false }
            offset += 1
        }
        return true
    }

    /// Calls `body` with a pointer to each occupied slot, in table order.
    @inline(__always)
    package func forEachSlot<Failure: Error>(
        _ body: (UnsafeMutablePointer<UInt64>) throws(Failure) -> Void
    ) throws(Failure) {
        var slot = unsafe self.slots
        let end = unsafe self.slots + self.bytes
        while unsafe slot < end {
            let words = unsafe slot.assumingMemoryBound(to: UInt64.self)
            if unsafe words[1] != 0 { try unsafe body(words) }
            unsafe slot += self.slotBytes
        }
    }

    /// Reserves capacity for `more` keys, so that no slot moves while they are inserted.
    @inline(__always)
    mutating func reserve(_ more: Int) {
        if self.count &+ more >= self.growthCount { self.grow(for: more) }
    }

    /// Removes all keys and frees the memory.
    package mutating func removeAll() {
        unsafe weir_table_free(self.slots, self.bytes)
        self.mask = UInt64(Self.slotCountInitial - 1)
        self.growthCount = Self.growthCount(Self.slotCountInitial, fullEighths: self.fullEighths)
        self.count = 0
        unsafe self.slots = Self.allocate(Self.slotCountInitial * self.slotBytes)
    }

    @inline(never)
    private mutating func grow(for more: Int = 1) {
        let old = unsafe self.slots
        let oldBytes = self.bytes
        repeat {
            self.mask = self.mask * 2 + 1
            self.growthCount = Self.growthCount(Int(self.mask) + 1, fullEighths: self.fullEighths)
        } while self.count + more >= self.growthCount
        unsafe self.slots = Self.allocate(self.bytes)
        var slot = unsafe old
        while unsafe slot < old + oldBytes {
            let words = unsafe slot.assumingMemoryBound(to: UInt64.self)
            if unsafe words[1] != 0 { unsafe self.move(words) }
            unsafe slot += self.slotBytes
        }
        unsafe weir_table_free(old, oldBytes)
    }

    @inline(__always)
    private func move(_ words: UnsafeMutablePointer<UInt64>) {
        let key = unsafe KeyWords(a: words[0], b: words[1])
        var index = key.slotHash & self.mask
        while unsafe self.slot(index).assumingMemoryBound(to: UInt64.self)[1] != 0 {
            index = (index &+ 1) & self.mask
        }
        unsafe self.slot(index).copyMemory(from: words, byteCount: self.slotBytes)
    }

    private static func allocate(_ bytes: Int) -> UnsafeMutableRawPointer {
        guard let memory = unsafe weir_table_allocate(bytes) else {
            // The job's memory limit should be reached long before allocation fails, so a failure here is
            // unrecoverable.
            fatalError("cannot allocate a table of \(bytes) bytes: the system is out of memory")
        }
        return unsafe memory
    }
}

/// A view of the slots in a short-key table, which is valid until the table is next resized.
///
/// A loop that holds this view in a local variable can keep it in registers. The compiler must assume that a store into
/// a slot could modify the table itself, but knows that it cannot modify the copy.
@safe
struct KeyTableView {
    fileprivate let slots: UnsafeMutableRawPointer
    fileprivate let mask: UInt64
    fileprivate let slotBytes: Int

    /// The table size in bytes below which prefetching costs more than it saves, because the table stays in a fast CPU
    /// cache.
    private static let cachedBytes = 256 << 10

    var isCached: Bool { Int(self.mask) &* self.slotBytes < Self.cachedBytes }

    @inline(__always)
    private func slot(_ index: UInt64) -> UnsafeMutablePointer<UInt64> {
        unsafe (self.slots + Int(truncatingIfNeeded: index) &* self.slotBytes).assumingMemoryBound(to: UInt64.self)
    }

    /// Prefetches a slot and its payload, which may be on the next cache line.
    @inline(__always)
    func prefetch(_ slotHash: UInt64) {
        let slot = unsafe self.slot(slotHash & self.mask)
        unsafe weir_prefetch(slot)
        unsafe weir_prefetch(slot + 2)
    }

    /// Returns the payload of a short key, or nil if the table does not contain the key.
    @inline(__always)
    func payload(of key: KeyWords, slotHash: UInt64) -> UnsafeMutablePointer<UInt64>? {
        var index = slotHash & self.mask
        while true {
            let words = unsafe self.slot(index)
            if unsafe words[0] == key.a && words[1] == key.b { return unsafe words + 2 }
            if unsafe words[1] == 0 { return nil }
            index = (index &+ 1) & self.mask
        }
    }
}
