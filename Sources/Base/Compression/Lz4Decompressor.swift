private import CLz4

/// A decoder for lz4 frames, based on liblz4.
@safe
final class Lz4Decompressor: DecompressionMachine {
    private let context: OpaquePointer

    init() throws(CompressionError) {
        var created: OpaquePointer?
        let code = unsafe LZ4F_createDecompressionContext(&created, UInt32(LZ4F_VERSION))
        guard LZ4F_isError(code) == 0, let context = unsafe created else { throw .outOfMemory }
        unsafe self.context = context
    }

    deinit {
        unsafe LZ4F_freeDecompressionContext(self.context)
    }

    func step(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isAtBoundary: Bool,
        offset: Int64
    ) throws(CompressionError) -> DecompressionStep {
        var (consumed, produced) = (input.count, output.count)
        let code = unsafe LZ4F_decompress(
            self.context,
            output.baseAddress,
            &produced,
            input.baseAddress,
            &consumed,
            nil
        )
        guard LZ4F_isError(code) == 0 else {
            let reason = unsafe LZ4F_getErrorName(code).map { unsafe String(cString: $0) } ?? "lz4 code \(code)"
            throw .corrupt(offset: offset + Int64(consumed), reason: reason)
        }
        return DecompressionStep(
            progress: CompressionProgress(consumedCount: consumed, producedCount: produced),
            isAtBoundary: code == 0
        )
    }
}
