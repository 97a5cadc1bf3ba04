private import CZstd

/// A compressor that turns each block into an independent zstd frame with a checksum.
@safe
package struct ZstdBlockCompressor: ~Copyable {
    private let context: OpaquePointer

    /// Creates a compressor with a level from -20 (fastest) to 19, other than 0.
    ///
    /// Negative levels leave out the entropy coding of literals.
    package init(level: Int = 1) throws(CompressionError) {
        precondition((-20...19).contains(level) && level != 0, "the level must be from -20 to 19, and must not be 0")
        guard let context = unsafe ZSTD_createCCtx() else { throw .outOfMemory }
        unsafe ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, Int32(level))
        unsafe ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
        unsafe self.context = context
    }

    deinit {
        unsafe ZSTD_freeCCtx(self.context)
    }

    /// Returns the worst-case compressed size of a block of `count` bytes.
    package static func bound(_ count: Int) -> Int {
        ZSTD_compressBound(count)
    }

    /// Compresses a block and returns the number of bytes written to `output`.
    ///
    /// Throws if the result does not fit, which can happen only if `output` is smaller than ``bound(_:)``.
    package mutating func compress(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        let count = unsafe ZSTD_compress2(
            self.context,
            output.baseAddress,
            output.count,
            input.baseAddress,
            input.count
        )
        guard ZSTD_isError(count) == 0 else { throw .tooLarge(reason: zstdReason(count)) }
        return count
    }
}

/// A decompressor for the frames of ``ZstdBlockCompressor`` that verifies their checksums.
@safe
package struct ZstdBlockDecompressor: ~Copyable {
    private let context: OpaquePointer

    package init() throws(CompressionError) {
        guard let context = unsafe ZSTD_createDCtx() else { throw .outOfMemory }
        unsafe self.context = context
    }

    deinit {
        unsafe ZSTD_freeDCtx(self.context)
    }

    /// Decompresses a frame and returns the number of bytes written to `output`.
    ///
    /// Throws if the frame is damaged or `output` is too small. The error's offset is the start of the frame.
    package mutating func decompress(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        let count = unsafe ZSTD_decompressDCtx(
            self.context,
            output.baseAddress,
            output.count,
            input.baseAddress,
            input.count
        )
        guard ZSTD_isError(count) == 0 else { throw .corrupt(offset: 0, reason: zstdReason(count)) }
        return count
    }
}
