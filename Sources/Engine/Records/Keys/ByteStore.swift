/// A bump allocator whose allocations never move and are all freed together.
///
/// It stores the long keys of a hash table.
@safe
struct ByteStore: ~Copyable {
    private(set) var usedBytes = 0
    private var chunks: [UnsafeMutableRawBufferPointer]
    private var cursor = 0

    private static let chunkBytes = 256 << 10

    /// The size of the first chunk, which is configurable because many stores stay small.
    ///
    /// Later chunks grow gradually.
    private let firstChunkBytes: Int
    private static let chunkGrowth = 4

    /// The size of a cache line in bytes.
    static let lineBytes = 64

    init(firstChunkBytes: Int = Self.chunkBytes) {
        self.firstChunkBytes = firstChunkBytes
        unsafe self.chunks = []
    }

    deinit {
        for index in 0..<(unsafe self.chunks.count) { unsafe self.chunks[index].deallocate() }
    }

    /// Copies `count` bytes and returns their address.
    ///
    /// It is safe to read 16 bytes from that address.
    mutating func store(_ bytes: UnsafeRawPointer, count: Int) -> UnsafeMutableRawPointer {
        let target = unsafe self.reserve(count)
        unsafe target.copyMemory(from: bytes, byteCount: count)
        return unsafe target
    }

    /// Allocates `count` bytes, followed by `slack` readable bytes.
    ///
    /// The alignment must be a power of two up to ``lineBytes``.
    mutating func reserve(_ count: Int, alignment: Int = 16, slack: Int = 16) -> UnsafeMutableRawPointer {
        let rounded = (count + slack + 15) & ~15
        self.cursor = (self.cursor + alignment - 1) & ~(alignment - 1)
        if unsafe self.chunks.isEmpty || self.cursor + rounded > self.chunks[unsafe self.chunks.count - 1].count {
            let next = unsafe self.chunks.last.map { Self.chunkGrowth * $0.count } ?? self.firstChunkBytes
            let size = max(rounded, min(next, Self.chunkBytes))
            let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: Self.lineBytes)
            unsafe self.chunks.append(chunk)
            self.usedBytes += size
            self.cursor = 0
        }
        let chunk = unsafe self.chunks[unsafe self.chunks.count - 1].baseAddress.unsafelyUnwrapped
        defer { self.cursor += rounded }
        return unsafe chunk + self.cursor
    }

    /// Returns whether the given address is inside the store.
    ///
    /// - Complexity: O(chunks).
    func holds(_ address: UnsafeRawPointer) -> Bool {
        for index in (0..<(unsafe self.chunks.count)).reversed() {
            let chunk = unsafe self.chunks[index]
            guard let start = unsafe chunk.baseAddress.map({ UnsafeRawPointer($0) }) else { continue }
            if unsafe address >= start, unsafe address < start + chunk.count { return true }
        }
        return false
    }

    mutating func removeAll() {
        for index in 0..<(unsafe self.chunks.count) { unsafe self.chunks[index].deallocate() }
        unsafe self.chunks = []
        self.cursor = 0
        self.usedBytes = 0
    }
}
