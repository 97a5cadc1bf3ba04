/// A memory region that holds the values created by one evaluation and frees them all together.
///
/// It is a bump allocator over a list of chunks. ``reset()`` retains the first chunk for the next record.
@safe
package struct Arena: ~Copyable {
    /// The number of bytes allocated since the last reset.
    package private(set) var usedBytes = 0

    /// The maximum number of bytes to allocate.
    ///
    /// The machine reports an allocation that exceeds this limit as a memory limit error.
    package let limitBytes: Int

    /// Whether the arena grows by an eighth instead of doubling, because many such arenas exist for a long time.
    private let isCompact: Bool

    private var chunks: [UnsafeMutableRawBufferPointer]
    private var cursor: UnsafeMutableRawPointer
    private var end: UnsafeMutableRawPointer
    /// The end address of the most recent allocation, before alignment padding.
    ///
    /// Only that allocation can be extended in place.
    private var lastEnd: UnsafeMutableRawPointer?

    /// The number of leading chunks that ``pin()`` has pinned.
    ///
    /// The last of these chunks is pinned only up to `pinnedEnd`.
    private var pinnedChunkCount = 0
    private var pinnedEnd: UnsafeMutableRawPointer
    private(set) var pinnedBytes = 0
    /// The chunks inherited from earlier arenas because they contain pinned values.
    ///
    /// They are retained until the next ``reset()``.
    private var keptChunks: [UnsafeMutableRawBufferPointer] = unsafe []
    /// The freed chunks that have been poisoned for tests.
    ///
    /// They are quarantined so that their memory is not reused immediately.
    private var spoiledChunks: [UnsafeMutableRawBufferPointer] = unsafe []

    package static let chunkBytesInitial = 16 << 10
    private static let chunkBytesMaximum = 4 << 20
    private static let spoiledChunkLimit = 64

    /// Creates an arena whose first chunk has `firstBytes` bytes.
    ///
    /// Pass a small size if the arena is likely to stay nearly empty.
    package init(limitBytes: Int, firstBytes: Int = Self.chunkBytesInitial, isCompact: Bool = false) {
        self.limitBytes = limitBytes
        self.isCompact = isCompact
        let first = UnsafeMutableRawBufferPointer.allocate(byteCount: firstBytes, alignment: 16)
        unsafe self.chunks = [first]
        unsafe self.cursor = first.baseAddress.unsafelyUnwrapped
        unsafe self.end = self.cursor + first.count
        unsafe self.lastEnd = nil
        unsafe self.pinnedEnd = self.cursor
    }

    deinit {
        unsafe Self.deallocate(self.chunks)
        unsafe Self.deallocate(self.keptChunks)
        unsafe Self.deallocate(self.spoiledChunks)
    }

    private static func deallocate(_ chunks: [UnsafeMutableRawBufferPointer]) {
        for index in 0..<(unsafe chunks.count) { unsafe chunks[index].deallocate() }
    }

    /// Allocates `byteCount` bytes, aligned to 16.
    ///
    /// Returns nil if that would exceed the limit.
    @inline(__always)
    package mutating func allocate(_ byteCount: Int) -> UnsafeMutableRawPointer? {
        let rounded = (byteCount &+ 15) & ~15
        let start = unsafe self.cursor
        guard byteCount >= 0, unsafe rounded <= self.end - start else {
            return unsafe self.allocateChunk(for: byteCount)
        }
        unsafe self.cursor = start + rounded
        unsafe self.lastEnd = start + byteCount
        self.usedBytes &+= rounded
        return unsafe start
    }

    /// Extends the allocation that ends at `end` by `byteCount` bytes.
    ///
    /// Returns false if it is not the last allocation or there is no space after it.
    package mutating func extend(_ end: UnsafeRawPointer, by byteCount: Int) -> Bool {
        guard let lastEnd = unsafe self.lastEnd, unsafe end == UnsafeRawPointer(lastEnd), byteCount >= 0 else {
            return false
        }
        let slack = unsafe self.cursor - lastEnd
        let rounded = byteCount <= slack ? 0 : (byteCount - slack + 15) & ~15
        guard unsafe rounded <= self.end - self.cursor else { return false }
        unsafe self.cursor += rounded
        unsafe self.lastEnd = lastEnd + byteCount
        self.usedBytes &+= rounded
        return true
    }

    /// Excludes bytes from ``usedBytes``, which must be positive again when the allocation is complete.
    mutating func discount(_ byteCount: Int) { self.usedBytes -= byteCount }

    /// Frees all values in the arena.
    @inline(__always)
    package mutating func reset() {
        if self.usedBytes > 0 { self.rewind() }
    }

    private mutating func rewind() {
        if unsafe self.chunks.count > 1 || !self.keptChunks.isEmpty { self.freeExtraChunks() }
        unsafe self.cursor = self.chunks[0].baseAddress.unsafelyUnwrapped
        unsafe self.end = self.cursor + self.chunks[0].count
        unsafe self.lastEnd = nil
        self.usedBytes = 0
        self.unpin()
    }

    @inline(never)
    private mutating func freeExtraChunks() {
        for index in 1..<(unsafe self.chunks.count) { unsafe self.chunks[index].deallocate() }
        unsafe self.chunks.removeSubrange(1...)
        unsafe Self.deallocate(self.keptChunks)
        unsafe self.keptChunks = []
    }

    // MARK: Garbage collection

    /// Pins all current values until the next ``reset()``, so that garbage collection does not move them.
    @inline(__always)
    mutating func pin() {
        unsafe self.pinnedChunkCount = self.chunks.count
        unsafe self.pinnedEnd = self.cursor
        self.pinnedBytes = self.usedBytes
        // A pinned allocation must not be extended into unpinned memory.
        unsafe self.lastEnd = nil
    }

    /// Allows the next garbage collection to move all values, except those in chunks retained by earlier collections.
    mutating func unpin() {
        self.pinnedChunkCount = 0
        unsafe self.pinnedEnd = self.chunks[0].baseAddress.unsafelyUnwrapped
        self.pinnedBytes = 0
    }

    /// Returns whether an address is in the unpinned part of this arena, which garbage collection frees.
    func isCollected(_ address: UInt64) -> Bool {
        for index in (max(self.pinnedChunkCount - 1, 0)..<(unsafe self.chunks.count)).reversed() {
            let chunk = unsafe self.chunks[index]
            let offset = address &- UInt64(UInt(bitPattern: chunk.baseAddress))
            guard offset < UInt64(chunk.count) else { continue }
            return index >= self.pinnedChunkCount || address >= UInt64(UInt(bitPattern: unsafe self.pinnedEnd))
        }
        return false
    }

    /// Creates an empty arena to receive the live values of `old`.
    ///
    /// The bytes that are pinned in `old` count towards the new arena's limit.
    init(collecting old: borrowing Arena) {
        self.init(limitBytes: old.limitBytes)
        self.usedBytes = old.pinnedBytes
    }

    /// Takes over the pinned chunks of the arena that was collected, and frees the rest of its memory.
    ///
    /// Tests set `isSpoiled` to overwrite the freed memory, which exposes dangling pointers.
    mutating func replace(_ old: consuming Arena, isSpoiled: Bool) {
        var keptCount = old.pinnedChunkCount
        // The pinned region may end exactly where a chunk starts.
        if keptCount > 0, unsafe old.chunks[keptCount - 1].baseAddress == old.pinnedEnd { keptCount -= 1 }
        unsafe self.keptChunks = old.keptChunks
        unsafe self.keptChunks.append(contentsOf: old.chunks[..<keptCount])
        unsafe old.keptChunks = []
        if isSpoiled {
            unsafe self.spoiledChunks = old.spoiledChunks
            unsafe old.spoiledChunks = []
            if keptCount > 0, keptCount == old.pinnedChunkCount {
                let last = unsafe old.chunks[keptCount - 1]
                let end = unsafe last.baseAddress.unsafelyUnwrapped + last.count
                unsafe Self.spoil(UnsafeMutableRawBufferPointer(start: old.pinnedEnd, count: end - old.pinnedEnd))
            }
            for index in keptCount..<(unsafe old.chunks.count) {
                unsafe Self.spoil(old.chunks[index])
                unsafe self.spoiledChunks.append(old.chunks[index])
            }
            while unsafe self.spoiledChunks.count > Self.spoiledChunkLimit {
                unsafe self.spoiledChunks.removeFirst().deallocate()
            }
            unsafe old.chunks = []
        } else {
            unsafe old.chunks.removeSubrange(..<keptCount)
        }
    }

    /// Poisons memory by filling it with a byte that is neither a valid tag nor likely to occur in text.
    private static func spoil(_ memory: UnsafeMutableRawBufferPointer) {
        unsafe _ = memory.initializeMemory(as: UInt8.self, repeating: 0xA5)
    }

    /// Returns the addresses of the fields with which native code allocates.
    mutating func fieldAddresses() -> (usedBytes: Int, cursor: Int, end: Int, lastEnd: Int) {
        unsafe (
            Self.address(&self.usedBytes), Self.address(&self.cursor), Self.address(&self.end),
            Self.address(&self.lastEnd)
        )
    }

    static func address<Field>(_ field: UnsafeMutablePointer<Field>) -> Int { Int(bitPattern: field) }

    // MARK: Chunks

    private mutating func allocateChunk(for byteCount: Int) -> UnsafeMutableRawPointer? {
        guard byteCount >= 0, byteCount <= self.limitBytes - self.usedBytes else { return nil }
        let doubled: Int = unsafe self.chunks[unsafe self.chunks.count - 1].count * 2
        let wanted: Int = self.isCompact ? max(self.usedBytes / 8, unsafe self.chunks[0].count) : doubled
        let size: Int = (max(byteCount, min(wanted, Self.chunkBytesMaximum)) + 15) & ~15
        let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
        unsafe self.chunks.append(chunk)
        unsafe self.cursor = chunk.baseAddress.unsafelyUnwrapped
        unsafe self.end = self.cursor + chunk.count
        return unsafe self.allocate(byteCount)
    }
}
