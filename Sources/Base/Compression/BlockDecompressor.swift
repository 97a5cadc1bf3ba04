private import CBrotli
private import CLz4
private import CZstd

/// A compression format for blocks whose size is stored elsewhere, such as the pages of a Parquet file.
package enum BlockCodec: Hashable, Sendable {
    case snappy
    /// One or more gzip members.
    case gzip
    case zstd
    case brotli
    /// One deflate stream without a header (RFC 1951), after which any bytes are ignored.
    case deflate
    case bzip2
    case xz
    /// One LZ4 block without a header.
    case lz4Raw
    /// LZ4 in Hadoop framing, in the LZ4 frame format, or without a header.
    ///
    /// Parquet writers use the same codec name for all three variants.
    case lz4
}

/// A decompressor for whole blocks, which keeps the state of each library between calls.
@safe
package final class BlockDecompressor {
    private var zstd: OpaquePointer?
    private var gzip: GzipDecompressor?
    private var deflate: GzipDecompressor?

    package init() {}

    deinit { unsafe ZSTD_freeDCtx(self.zstd) }

    /// Decompresses a block and returns the number of bytes written to `output`.
    ///
    /// If `output` is too small, the error is ``CompressionError/tooLarge(reason:)``, except for LZ4, where the block
    /// is reported as corrupt.
    package func decompress(
        _ codec: BlockCodec,
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        switch codec {
        case .snappy: return unsafe try SnappyDecoder.decompress(input, into: output)
        case .zstd: return unsafe try self.decompressZstd(input, into: output)
        case .brotli: return unsafe try Self.decompressBrotli(input, into: output)
        case .bzip2: return unsafe try Self.run(Bzip2Decompressor(), input, into: output)
        case .xz: return unsafe try Self.run(XzDecompressor(), input, into: output)
        case .deflate:
            let deflate = if let deflate = self.deflate { deflate } else { try GzipDecompressor(isRaw: true) }
            self.deflate = deflate
            let step = unsafe try deflate.step(input, into: output, isAtBoundary: true, offset: 0)
            if step.isAtBoundary { return step.progress.producedCount }
            guard step.progress.producedCount < output.count else { throw .tooLarge(reason: "more data remains") }
            throw .truncated(offset: Int64(input.count))
        case .gzip:
            let gzip = if let gzip = self.gzip { gzip } else { try GzipDecompressor() }
            self.gzip = gzip
            return unsafe try Self.run(gzip, input, into: output)
        case .lz4, .lz4Raw:
            if codec == .lz4 {
                if let count = unsafe Self.decompressHadoopFrames(input, into: output) { return count }
                if unsafe input.starts(with: [0x04, 0x22, 0x4D, 0x18]) {
                    return unsafe try Self.run(Lz4Decompressor(), input, into: output)
                }
            }
            guard let count = unsafe Self.decompressLz4(input, into: output) else {
                throw .corrupt(offset: 0, reason: "invalid LZ4 block")
            }
            return count
        }
    }

    private func decompressZstd(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        guard let context = unsafe self.zstd ?? ZSTD_createDCtx() else { throw .outOfMemory }
        unsafe self.zstd = unsafe context
        let count = unsafe ZSTD_decompressDCtx(
            context,
            output.baseAddress,
            output.count,
            input.baseAddress,
            input.count
        )
        guard ZSTD_isError(count) != 0 else { return count }
        guard ZSTD_getErrorCode(count) != ZSTD_error_dstSize_tooSmall else {
            throw .tooLarge(reason: zstdReason(count))
        }
        throw .corrupt(offset: 0, reason: zstdReason(count))
    }

    private static func decompressBrotli(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        guard let state = unsafe BrotliDecoderCreateInstance(nil, nil, nil) else { throw .outOfMemory }
        defer { unsafe BrotliDecoderDestroyInstance(state) }
        var (inputCount, outputCount) = (input.count, output.count)
        var from = unsafe input.baseAddress?.assumingMemoryBound(to: UInt8.self)
        var to = unsafe output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        let result = unsafe BrotliDecoderDecompressStream(state, &inputCount, &from, &outputCount, &to, nil)
        switch result {
        case BROTLI_DECODER_RESULT_SUCCESS: return output.count - outputCount
        case BROTLI_DECODER_RESULT_NEEDS_MORE_OUTPUT:
            throw .tooLarge(reason: "the Brotli stream has more data than expected")
        case BROTLI_DECODER_RESULT_NEEDS_MORE_INPUT: throw .truncated(offset: Int64(input.count))
        default: throw .corrupt(offset: Int64(input.count - inputCount), reason: "invalid Brotli stream")
        }
    }

    /// Runs a streaming decoder over all members or frames of the input.
    private static func run(
        _ machine: some DecompressionMachine,
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        var (consumed, produced, isAtBoundary) = (0, 0, true)
        while consumed < input.count || !isAtBoundary {
            let rest = unsafe UnsafeRawBufferPointer(rebasing: input[consumed...])
            let space = unsafe UnsafeMutableRawBufferPointer(rebasing: output[produced...])
            let step = unsafe try machine.step(rest, into: space, isAtBoundary: isAtBoundary, offset: Int64(consumed))
            guard step.progress.consumedCount + step.progress.producedCount > 0 else {
                throw space.count == 0 ? .tooLarge(reason: "more data remains") : .truncated(offset: Int64(consumed))
            }
            consumed += step.progress.consumedCount
            produced += step.progress.producedCount
            isAtBoundary = step.isAtBoundary
        }
        return produced
    }

    private static func decompressLz4(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) -> Int? {
        let from = unsafe input.baseAddress?.assumingMemoryBound(to: CChar.self)
        let to = unsafe output.baseAddress?.assumingMemoryBound(to: CChar.self)
        let count = unsafe LZ4_decompress_safe(from, to, Int32(clamping: input.count), Int32(clamping: output.count))
        return count < 0 ? nil : Int(count)
    }

    /// Decompresses Hadoop's frames, or returns nil if the input has a different format.
    ///
    /// A frame consists of its uncompressed length, followed by blocks that each start with their compressed length.
    private static func decompressHadoopFrames(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var (consumed, produced, frameEnd) = (0, 0, 0)
        while input.count - consumed >= 4 {
            let length = unsafe Int(input.loadUnaligned(fromByteOffset: consumed, as: UInt32.self).bigEndian)
            consumed += 4
            guard produced < frameEnd else {
                guard length <= output.count - produced else { return nil }
                frameEnd = produced + length
                continue
            }
            guard length <= input.count - consumed else { return nil }
            let block = unsafe UnsafeRawBufferPointer(rebasing: input[consumed..<consumed + length])
            let space = unsafe UnsafeMutableRawBufferPointer(rebasing: output[produced..<frameEnd])
            guard let count = unsafe self.decompressLz4(block, into: space) else { return nil }
            consumed += length
            produced += count
        }
        return consumed == input.count && produced == frameEnd ? produced : nil
    }
}
