private import CLzma

/// A decoder for xz streams, based on liblzma.
///
/// The state is on the heap because the library keeps a pointer to it.
@safe
final class XzDecompressor: DecompressionMachine {
    /// The maximum size of a stream's dictionary.
    ///
    /// `xz -9` uses 64 MiB, and a header can claim up to 4 GiB.
    static let memoryLimit: UInt64 = 256 << 20

    /// The memory that the decoder needs in addition to its dictionary.
    private static let overheadBytes: UInt64 = 1 << 20

    private let stream: UnsafeMutablePointer<lzma_stream>

    init() throws(CompressionError) {
        unsafe self.stream = .allocate(capacity: 1)
        unsafe self.stream.initialize(to: lzma_stream())
    }

    deinit {
        unsafe lzma_end(self.stream)
        unsafe self.stream.deallocate()
    }

    func step(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isAtBoundary: Bool,
        offset: Int64
    ) throws(CompressionError) -> DecompressionStep {
        if isAtBoundary, unsafe lzma_stream_decoder(self.stream, Self.memoryLimit + Self.overheadBytes, 0) != LZMA_OK {
            throw .outOfMemory
        }

        unsafe self.stream.pointee.next_in = input.baseAddress?.assumingMemoryBound(to: UInt8.self)
        unsafe self.stream.pointee.avail_in = input.count
        unsafe self.stream.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        unsafe self.stream.pointee.avail_out = output.count
        let code = unsafe lzma_code(self.stream, LZMA_RUN)

        let consumed = unsafe input.count - self.stream.pointee.avail_in
        let progress = CompressionProgress(
            consumedCount: consumed,
            producedCount: unsafe output.count - self.stream.pointee.avail_out
        )
        switch code {
        case LZMA_STREAM_END: return DecompressionStep(progress: progress, isAtBoundary: true)
        case LZMA_OK, LZMA_BUF_ERROR: return DecompressionStep(progress: progress, isAtBoundary: false)
        case LZMA_MEM_ERROR: throw .outOfMemory
        case LZMA_MEMLIMIT_ERROR:
            throw unsafe .needsMemory(bytes: lzma_memusage(self.stream), limit: Self.memoryLimit)
        case LZMA_FORMAT_ERROR: throw .corrupt(offset: offset, reason: "the data is not in xz format")
        case LZMA_OPTIONS_ERROR:
            throw .corrupt(
                offset: offset + Int64(consumed),
                reason: "the stream uses options that this version of liblzma does not support"
            )
        default: throw .corrupt(offset: offset + Int64(consumed), reason: "the data does not match its checksum")
        }
    }
}
