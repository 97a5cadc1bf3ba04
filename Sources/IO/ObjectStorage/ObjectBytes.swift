internal import Locks

/// The bytes of a range, at an address that is stable until they are released.
///
/// Large buffers are reused, because faulting in fresh pages costs more than receiving their bytes.
///
/// SAFETY: only the store writes to the buffer, and only before it publishes the result.
@safe package final class ObjectBytes: @unchecked Sendable {
    /// The number of readable bytes after the end, for decoders that load whole vectors.
    package static let paddingBytes = 64

    private static let pooledBytesMinimum = 64 << 10

    /// The maximum total size of the idle buffers, beyond which the oldest are freed.
    private static let idleBytesLimit = 32 << 20
    private static let idle = Mutex<[(address: UInt, capacity: Int)]>([])

    /// The bytes, which are valid only while this object is alive.
    package let buffer: UnsafeMutableRawBufferPointer
    package let count: Int
    private let capacity: Int

    /// Allocates bytes that the caller must fill.
    package init(count: Int) {
        let needed = count + Self.paddingBytes
        let reused = Self.idle.withLock { idle in
            idle.lastIndex { (needed...2 * needed).contains($0.capacity) }.map { idle.remove(at: $0) }
        }
        // The spare space lets a slightly larger range reuse the buffer.
        let capacity = reused?.capacity ?? needed + needed / 8
        let start =
            unsafe UnsafeMutableRawPointer(bitPattern: reused?.address ?? 0)
            ?? .allocate(byteCount: capacity, alignment: 16)
        unsafe (start + count).initializeMemory(as: UInt8.self, repeating: 0, count: Self.paddingBytes)
        unsafe self.buffer = UnsafeMutableRawBufferPointer(start: start, count: count)
        self.count = count
        self.capacity = capacity
    }

    package convenience init(_ bytes: ArraySlice<UInt8>) {
        self.init(count: bytes.count)
        unsafe self.buffer.copyBytes(from: bytes)
    }

    deinit {
        guard self.capacity >= Self.pooledBytesMinimum else {
            unsafe self.buffer.deallocate()
            return
        }
        let entry = unsafe (address: UInt(bitPattern: self.buffer.baseAddress), capacity: self.capacity)
        Self.idle.withLock { idle in
            idle.append(entry)
            while idle.reduce(0, { $0 + $1.capacity }) > Self.idleBytesLimit {
                unsafe UnsafeMutableRawPointer(bitPattern: idle.removeFirst().address)?.deallocate()
            }
        }
    }

    /// A copy of the bytes.
    package var array: [UInt8] { withExtendedLifetime(self) { unsafe Array(self.buffer) } }

    /// Fills `target` with the bytes that start at `offset`.
    package func copy(from offset: Int, into target: UnsafeMutableRawBufferPointer) {
        precondition(offset >= 0 && offset + target.count <= self.count, "the range is outside the bytes")
        defer { withExtendedLifetime(self) {} }
        unsafe target.copyMemory(from: UnsafeRawBufferPointer(rebasing: self.buffer[offset..<offset + target.count]))
    }
}
