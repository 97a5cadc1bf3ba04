private import CBzip2
private import CLzma
private import CSnappy
private import CZlib
private import CZstd

/// A compressor for whole blocks, whose output ``BlockDecompressor`` reads.
@safe
package final class BlockCompressor {
    /// A supported output format.
    package enum Method: Hashable, Sendable {
        case snappy
        /// One gzip member, with a level from 1 (fastest) to 9.
        case gzip(level: Int)
        /// One zstd frame without a checksum, with a level from 1 (fastest) to 22.
        case zstd(level: Int)
        /// One deflate stream without a header, with a level from 1 (fastest) to 9.
        case deflate(level: Int)
        case bzip2
        case xz
    }

    private let method: Method
    private var zstd: OpaquePointer?

    package init(_ method: Method) { self.method = method }

    deinit { unsafe ZSTD_freeCCtx(self.zstd) }

    /// Returns the worst-case compressed size of a block of `count` bytes.
    package func bound(_ count: Int) -> Int {
        switch self.method {
        case .snappy: snappy_max_compressed_length(count)
        case .bzip2: count + count / 100 + 601
        case .xz: lzma_stream_buffer_bound(count)
        case .gzip, .deflate: Int(compressBound(UInt(count))) + 32
        case .zstd: ZSTD_compressBound(count)
        }
    }

    /// Compresses a block of less than 2 GiB and returns the number of bytes written to `output`.
    ///
    /// Throws if the result does not fit, which can happen only if `output` is smaller than ``bound(_:)``.
    package func compress(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        guard input.count <= Int32.max else { throw .tooLarge(reason: "the block is 2 GiB or larger") }
        switch self.method {
        case .snappy:
            var count = output.count
            let from = unsafe input.baseAddress?.assumingMemoryBound(to: CChar.self)
            let to = unsafe output.baseAddress?.assumingMemoryBound(to: CChar.self)
            let status = unsafe snappy_compress(from, input.count, to, &count)
            guard status == SNAPPY_OK else { throw .tooLarge(reason: "Snappy needs a larger buffer") }
            return count
        case .bzip2:
            var count = UInt32(clamping: output.count)
            let from = unsafe UnsafeMutablePointer(mutating: input.baseAddress?.assumingMemoryBound(to: CChar.self))
            let to = unsafe output.baseAddress?.assumingMemoryBound(to: CChar.self)
            let code = unsafe BZ2_bzBuffToBuffCompress(to, &count, from, UInt32(input.count), 3, 0, 0)
            guard code != BZ_MEM_ERROR else { throw .outOfMemory }
            guard code == BZ_OK else { throw .tooLarge(reason: "bzip2 needs a larger buffer") }
            return Int(count)
        case .xz:
            var count = 0
            let from = unsafe input.baseAddress?.assumingMemoryBound(to: UInt8.self)
            let to = unsafe output.baseAddress?.assumingMemoryBound(to: UInt8.self)
            let code = unsafe lzma_easy_buffer_encode(
                1,
                LZMA_CHECK_CRC32,
                nil,
                from,
                input.count,
                to,
                &count,
                output.count
            )
            guard code != LZMA_MEM_ERROR else { throw .outOfMemory }
            guard code == LZMA_OK else { throw .tooLarge(reason: "xz needs a larger buffer") }
            return count
        case .gzip(let level), .deflate(let level):
            let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
            defer { unsafe stream.deallocate() }
            return unsafe try self.compressGzip(stream, level: Int32(clamping: level), input, into: output)
        case .zstd(let level):
            guard let context = unsafe self.zstd ?? ZSTD_createCCtx() else { throw .outOfMemory }
            unsafe self.zstd = unsafe context
            let (from, to, level) = (input.baseAddress, output.baseAddress, Int32(clamping: level))
            let count = unsafe ZSTD_compressCCtx(context, to, output.count, from, input.count, level)
            guard ZSTD_isError(count) == 0 else { throw .tooLarge(reason: zstdReason(count)) }
            return count
        }
    }

    private func compressGzip(
        _ stream: UnsafeMutablePointer<z_stream>,
        level: Int32,
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> Int {
        unsafe stream.initialize(to: z_stream())
        // Adding 16 to the window bits selects the gzip header, and negating them selects no header.
        let bits: Int32 = if case .gzip = self.method { 15 + 16 } else { -15 }
        let size = unsafe Int32(MemoryLayout<z_stream>.size)
        let code = unsafe deflateInit2_(stream, level, Z_DEFLATED, bits, 8, Z_DEFAULT_STRATEGY, ZLIB_VERSION, size)
        guard code != Z_MEM_ERROR else { throw .outOfMemory }
        guard code == Z_OK else { throw .unsupported(reason: "gzip does not support level \(level); use 1 to 9") }
        defer { unsafe deflateEnd(stream) }
        unsafe stream.pointee.next_in = unsafe UnsafeMutablePointer(
            mutating: input.baseAddress?.assumingMemoryBound(to: UInt8.self)
        )
        unsafe stream.pointee.avail_in = UInt32(input.count)
        unsafe stream.pointee.next_out = unsafe output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        unsafe stream.pointee.avail_out = UInt32(clamping: output.count)
        guard unsafe deflate(stream, Z_FINISH) == Z_STREAM_END else {
            throw .tooLarge(reason: "gzip needs a larger buffer")
        }
        return unsafe Int(stream.pointee.total_out)
    }
}
