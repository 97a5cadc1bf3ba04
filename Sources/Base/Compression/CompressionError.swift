/// An error in compression or decompression.
///
/// Offsets are in bytes from the start of the compressed input.
package enum CompressionError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The input ends in the middle of a gzip member or zstd frame.
    case truncated(offset: Int64)
    /// The input does not match its signature or its checksum.
    case corrupt(offset: Int64, reason: String)
    /// The result does not fit in the output buffer.
    case tooLarge(reason: String)
    /// Decompression would exceed the memory limit.
    case needsMemory(bytes: UInt64, limit: UInt64)
    /// The input is intact but uses an unsupported feature.
    ///
    /// The reason explains what to do.
    case unsupported(reason: String)
    /// The compression library ran out of memory.
    case outOfMemory

    package var description: String {
        switch self {
        case .truncated(let offset):
            "the compressed data is truncated at byte \(offset) of the file"
        case .corrupt(let offset, let reason):
            "the compressed data is damaged near byte \(offset) of the file: \(reason)"
        case .tooLarge(let reason):
            "the compressed data does not fit in the output buffer: \(reason)"
        case .needsMemory(let bytes, let limit):
            "decompressing a file requires \(bytes >> 20) MiB of memory, but the limit is \(limit >> 20) MiB"
        case .unsupported(let reason):
            reason
        case .outOfMemory:
            "out of memory"
        }
    }
}

/// The number of bytes that one call to a compressor or decompressor consumed and produced.
package struct CompressionProgress: Hashable, Sendable {
    /// The number of input bytes consumed, which need not be passed again.
    package let consumedCount: Int

    /// The number of bytes written at the start of the output.
    package let producedCount: Int
}
