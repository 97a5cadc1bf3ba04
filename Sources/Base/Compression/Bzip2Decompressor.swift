private import CBzip2

/// A bzip2 decoder based on libbz2 that accepts the concatenated streams written by parallel compressors.
///
/// The state is on the heap because the library keeps a pointer to it and rejects a state that has moved.
@safe
final class Bzip2Decompressor: DecompressionMachine {
    private let stream: UnsafeMutablePointer<bz_stream>
    private var isOpen = false

    init() throws(CompressionError) {
        unsafe self.stream = .allocate(capacity: 1)
        unsafe self.stream.initialize(to: bz_stream())
    }

    deinit {
        if self.isOpen { unsafe BZ2_bzDecompressEnd(self.stream) }
        unsafe self.stream.deallocate()
    }

    func step(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isAtBoundary: Bool,
        offset: Int64
    ) throws(CompressionError) -> DecompressionStep {
        // The library uses 32-bit lengths, so any excess is left for the next call.
        let inputCount = min(input.count, Int(UInt32.max))
        let outputCount = min(output.count, Int(UInt32.max))
        if isAtBoundary { try self.open() }

        let start = unsafe input.baseAddress?.assumingMemoryBound(to: CChar.self)
        unsafe self.stream.pointee.next_in = UnsafeMutablePointer(mutating: start)
        unsafe self.stream.pointee.avail_in = UInt32(inputCount)
        unsafe self.stream.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: CChar.self)
        unsafe self.stream.pointee.avail_out = UInt32(outputCount)
        let code = unsafe BZ2_bzDecompress(self.stream)

        let consumed = unsafe inputCount - Int(self.stream.pointee.avail_in)
        let progress = CompressionProgress(
            consumedCount: consumed,
            producedCount: unsafe outputCount - Int(self.stream.pointee.avail_out)
        )
        switch code {
        case BZ_STREAM_END: return DecompressionStep(progress: progress, isAtBoundary: true)
        case BZ_OK: return DecompressionStep(progress: progress, isAtBoundary: false)
        case BZ_MEM_ERROR: throw .outOfMemory
        case BZ_DATA_ERROR_MAGIC: throw .corrupt(offset: offset, reason: "the data is not in bzip2 format")
        default: throw .corrupt(offset: offset + Int64(consumed), reason: "the data does not match its checksum")
        }
    }

    /// Starts a new stream.
    private func open() throws(CompressionError) {
        if self.isOpen { unsafe BZ2_bzDecompressEnd(self.stream) }
        unsafe self.stream.pointee = bz_stream()
        self.isOpen = unsafe BZ2_bzDecompressInit(self.stream, 0, 0) == BZ_OK
        if !self.isOpen { throw .outOfMemory }
    }
}
