private import CZlib

/// A decoder for gzip members, based on zlib's inflate.
///
/// The state is on the heap because zlib keeps a pointer to it and rejects a state that has moved.
@safe
final class GzipDecompressor: DecompressionMachine {
    private let stream: UnsafeMutablePointer<z_stream>

    /// Creates a decoder, which expects neither a header nor a checksum if `isRaw` is set.
    init(isRaw: Bool = false) throws(CompressionError) {
        let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
        unsafe stream.initialize(to: z_stream())
        guard unsafe weir_inflate_init(stream) == Z_OK else {
            unsafe stream.deallocate()
            throw .outOfMemory
        }
        if isRaw { unsafe inflateReset2(stream, -15) }
        unsafe self.stream = stream
    }

    deinit {
        unsafe inflateEnd(self.stream)
        unsafe self.stream.deallocate()
    }

    func step(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isAtBoundary: Bool,
        offset: Int64
    ) throws(CompressionError) -> DecompressionStep {
        // Zlib uses 32-bit lengths, so any excess is left for the next call.
        let inputCount = min(input.count, Int(UInt32.max))
        let outputCount = min(output.count, Int(UInt32.max))
        if isAtBoundary { unsafe inflateReset(self.stream) }
        unsafe self.stream.pointee.next_in = UnsafeMutablePointer(
            mutating: input.baseAddress?.assumingMemoryBound(to: UInt8.self)
        )
        unsafe self.stream.pointee.avail_in = UInt32(inputCount)
        unsafe self.stream.pointee.next_out = output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        unsafe self.stream.pointee.avail_out = UInt32(outputCount)
        let code = unsafe inflate(self.stream, Z_NO_FLUSH)

        let consumed = unsafe inputCount - Int(self.stream.pointee.avail_in)
        let progress = CompressionProgress(
            consumedCount: consumed,
            producedCount: unsafe outputCount - Int(self.stream.pointee.avail_out)
        )
        switch code {
        case Z_STREAM_END: return DecompressionStep(progress: progress, isAtBoundary: true)
        case Z_OK, Z_BUF_ERROR: return DecompressionStep(progress: progress, isAtBoundary: false)
        case Z_MEM_ERROR: throw .outOfMemory
        default: throw .corrupt(offset: offset + Int64(consumed), reason: self.reason(code))
        }
    }

    private func reason(_ code: Int32) -> String {
        guard let text = unsafe self.stream.pointee.msg else { return "zlib code \(code)" }
        return unsafe String(cString: text)
    }
}
