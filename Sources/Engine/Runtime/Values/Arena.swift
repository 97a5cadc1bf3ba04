/// Memory for the values that one evaluation builds, given back all at once.
///
/// Allocation bumps a pointer through chunks; ``reset()`` keeps the first chunk for the next record.
@safe
package struct Arena: ~Copyable {
    /// Bytes handed out since the last reset.
    package private(set) var usedBytes = 0

    /// Allocation beyond this fails; the machine turns that into its memory limit error.
    package let limitBytes: Int

    private var chunks: [UnsafeMutableRawBufferPointer]
    private var cursor: UnsafeMutableRawPointer
    private var end: UnsafeMutableRawPointer
    /// Where the last allocation ends, before rounding: only there can it be extended.
    private var lastEnd: UnsafeMutableRawPointer?

    /// What ``pin()`` keeps in its place: chunks from the first on, the last of them up to an address.
    private var pinnedChunkCount = 0
    private var pinnedEnd: UnsafeMutableRawPointer
    private(set) var pinnedBytes = 0
    /// Chunks of the arenas before this one in which something is pinned, until the next ``reset()``.
    private var keptChunks: [UnsafeMutableRawBufferPointer] = unsafe []
    /// For tests: chunks that were left behind, overwritten, so that nothing new lies there for a while.
    private var spoiledChunks: [UnsafeMutableRawBufferPointer] = unsafe []

    package static let chunkBytesInitial = 16 << 10
    private static let chunkBytesMaximum = 4 << 20
    private static let spoiledChunkLimit = 64

    /// `firstBytes`: Of the chunk that it has from the beginning, where most of them hold little.
    package init(limitBytes: Int, firstBytes: Int = Self.chunkBytesInitial) {
        self.limitBytes = limitBytes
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

    /// Room for `byteCount` bytes, aligned to 16, or nil beyond the limit.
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

    /// Makes what was allocated last, and ends at `end`, longer by `byteCount` bytes; false where it wasn't the last, or
    /// there is no room behind it.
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

    /// Forgets everything; every value built here is gone.
    @inline(__always)
    package mutating func reset() {
        if self.usedBytes > 0 { self.rewind() }
    }

    private mutating func rewind() {
        for index in 1..<(unsafe self.chunks.count) { unsafe self.chunks[index].deallocate() }
        unsafe self.chunks.removeSubrange(1...)
        unsafe self.cursor = self.chunks[0].baseAddress.unsafelyUnwrapped
        unsafe self.end = self.cursor + self.chunks[0].count
        unsafe self.lastEnd = nil
        self.usedBytes = 0
        self.unpin()
        if unsafe !self.keptChunks.isEmpty {
            unsafe Self.deallocate(self.keptChunks)
            unsafe self.keptChunks = []
        }
    }

    // MARK: Collections

    /// Keeps all that is here in its place until the next ``reset()``: a collection doesn't move it.
    @inline(__always)
    mutating func pin() {
        unsafe self.pinnedChunkCount = self.chunks.count
        unsafe self.pinnedEnd = self.cursor
        self.pinnedBytes = self.usedBytes
        // What is pinned mustn't grow into what isn't.
        unsafe self.lastEnd = nil
    }

    /// Lets the next collection have everything but what earlier ones have kept.
    mutating func unpin() {
        self.pinnedChunkCount = 0
        unsafe self.pinnedEnd = self.chunks[0].baseAddress.unsafelyUnwrapped
        self.pinnedBytes = 0
    }

    /// Whether an address lies in memory of this arena that a collection gives back.
    func isCollected(_ address: UInt64) -> Bool {
        for index in max(self.pinnedChunkCount - 1, 0)..<(unsafe self.chunks.count) {
            let chunk = unsafe self.chunks[index]
            let offset = address &- UInt64(UInt(bitPattern: chunk.baseAddress))
            guard offset < UInt64(chunk.count) else { continue }
            return index >= self.pinnedChunkCount || address >= UInt64(UInt(bitPattern: unsafe self.pinnedEnd))
        }
        return false
    }

    /// An empty arena for what is alive of another, which may hold as much less as is pinned there.
    init(collecting old: borrowing Arena) {
        self.init(limitBytes: old.limitBytes)
        self.usedBytes = old.pinnedBytes
    }

    /// Takes over what is pinned in the arena that was collected, and gives the rest of its memory back.
    ///
    /// `isSpoiled`: for tests, that rest is overwritten, so that whatever still points there shows.
    mutating func replace(_ old: consuming Arena, isSpoiled: Bool) {
        var keptCount = old.pinnedChunkCount
        // What was there when a call began may end where a chunk begins.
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

    /// No tag of a value, and no text that anybody writes.
    private static func spoil(_ memory: UnsafeMutableRawBufferPointer) {
        unsafe _ = memory.initializeMemory(as: UInt8.self, repeating: 0xA5)
    }

    // MARK: Chunks

    private mutating func allocateChunk(for byteCount: Int) -> UnsafeMutableRawPointer? {
        guard byteCount >= 0, byteCount <= self.limitBytes - self.usedBytes else { return nil }
        let doubled = min(unsafe self.chunks[unsafe self.chunks.count - 1].count * 2, Self.chunkBytesMaximum)
        let size = max((byteCount + 15) & ~15, doubled)
        let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
        unsafe self.chunks.append(chunk)
        unsafe self.cursor = chunk.baseAddress.unsafelyUnwrapped
        unsafe self.end = self.cursor + chunk.count
        return unsafe self.allocate(byteCount)
    }
}
