internal import Compression
internal import Engine
private import Locks

/// A codec that compresses and decompresses spill blocks, using a buffer that it owns.
@safe
final class SpillCodec {
    /// A buffer for a header and the largest possible frame.
    let buffer: UnsafeMutableRawBufferPointer

    private let level: Int
    private var compressor: ZstdBlockCompressor?
    private var decompressor: ZstdBlockDecompressor?

    init(level: Int) {
        self.level = level
        let length = SpillBlock.headerLength + ZstdBlockCompressor.bound(SpillLimits.blockBytes)
        unsafe self.buffer = .allocate(byteCount: length, alignment: 64)
    }

    deinit {
        unsafe self.buffer.deallocate()
    }

    /// Compresses `content` into the buffer after the space for the header, and returns the length of the frame.
    func compress(_ content: UnsafeRawBufferPointer) throws(CompressionError) -> Int {
        if self.compressor == nil { self.compressor = try ZstdBlockCompressor(level: self.level) }
        let destination = unsafe UnsafeMutableRawBufferPointer(rebasing: self.buffer[SpillBlock.headerLength...])
        return try unsafe self.compressor?.compress(content, into: destination) ?? 0
    }

    /// Decompresses the frame of `frameLength` bytes that follows the header, and returns the length of the content.
    func decompress(
        frameLength: Int,
        into content: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        if self.decompressor == nil { self.decompressor = try ZstdBlockDecompressor() }
        let start = SpillBlock.headerLength
        let frame = unsafe UnsafeRawBufferPointer(rebasing: self.buffer[start..<start + frameLength])
        return try unsafe self.decompressor?.decompress(frame, into: content) ?? 0
    }
}

/// A pool of codecs shared by all spill runs.
///
/// Each codec uses megabytes of memory but is needed for only one block at a time. The size of the pool never exceeds
/// the peak number of threads that spill concurrently.
final class SpillCodecPool: Sendable {
    private let idle = Mutex<[CodecSlot]>([])
    private let level: Int

    private struct Reference { weak var pool: SpillCodecPool? }

    private static let pools = Mutex<[Int: Reference]>([:])

    init(level: Int = 1) { self.level = level }

    /// Returns the process's pool for a level, which lasts while it has users.
    static func shared(level: Int) -> SpillCodecPool {
        self.pools.withLock { pools in
            let pool: SpillCodecPool = pools[level]?.pool ?? SpillCodecPool(level: level)
            pools[level] = Reference(pool: pool)
            return pool
        }
    }

    func withCodec<Result, Failure: Error>(
        _ body: (SpillCodec) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let codec = self.take()
        defer { self.give(codec) }
        return try body(codec)
    }

    private func take() -> SpillCodec {
        self.idle.withLock { $0.popLast() }?.codec ?? SpillCodec(level: self.level)
    }

    private func give(_ codec: SpillCodec) {
        let slot = CodecSlot(codec: codec)
        self.idle.withLock { $0.append(slot) }
    }
}

/// An idle codec.
// SAFETY: a codec is in a slot only while it is idle, and the pool's lock synchronises the transfer from one user to
// the next.
private struct CodecSlot: @unchecked Sendable {
    let codec: SpillCodec
}
