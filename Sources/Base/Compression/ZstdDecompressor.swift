private import CZstd

/// A streaming decoder for zstd frames.
@safe
final class ZstdDecompressor: DecompressionMachine {
    private let context: OpaquePointer

    init() throws(CompressionError) {
        guard let context = unsafe ZSTD_createDCtx() else { throw .outOfMemory }
        unsafe self.context = context
    }

    deinit {
        unsafe ZSTD_freeDCtx(self.context)
    }

    func step(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isAtBoundary: Bool,
        offset: Int64
    ) throws(CompressionError) -> DecompressionStep {
        var from = unsafe ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
        var to = unsafe ZSTD_outBuffer(dst: output.baseAddress, size: output.count, pos: 0)
        let code = unsafe ZSTD_decompressStream(self.context, &to, &from)
        let progress = unsafe CompressionProgress(consumedCount: from.pos, producedCount: to.pos)
        guard ZSTD_isError(code) == 0 else {
            throw unsafe self.failure(code, at: offset + Int64(from.pos))
        }
        return DecompressionStep(progress: progress, isAtBoundary: code == 0)
    }

    private func failure(_ code: Int, at offset: Int64) -> CompressionError {
        switch ZSTD_getErrorCode(code) {
        case ZSTD_error_memory_allocation: .outOfMemory
        case ZSTD_error_frameParameter_windowTooLarge:
            // The limit is the library's default, ZSTD_WINDOWLOG_LIMIT_DEFAULT.
            .unsupported(
                reason:
                    "its window is larger than 128 MiB; decompress it with 'zstd -d --long=31', or compress it with "
                    + "--long=27 or less"
            )
        case ZSTD_error_dictionary_wrong:
            .unsupported(reason: "it was compressed with a dictionary; decompress it with 'zstd -d -D DICTIONARY'")
        default: .corrupt(offset: offset, reason: zstdReason(code))
        }
    }
}

/// Returns the library's description of an error code.
func zstdReason(_ code: Int) -> String {
    guard let text = unsafe ZSTD_getErrorName(code) else { return "zstd code \(code)" }
    return unsafe String(cString: text)
}
