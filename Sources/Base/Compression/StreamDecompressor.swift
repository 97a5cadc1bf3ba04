/// A decompressor that processes a stream one buffer at a time.
///
/// Concatenated gzip members, zstd frames or xz streams are treated as one stream, as `gzip -d` and similar tools do.
///
/// ## Order of calls
/// Call `decompress` with the unconsumed input as often as needed. When the input has ended and a call produces no
/// more output, call `finish`, which detects a truncated stream. Do not use the decompressor after an error.
package struct StreamDecompressor: ~Copyable {
    package let format: CompressionFormat

    /// The number of compressed bytes consumed so far.
    package private(set) var offset: Int64 = 0

    private let machine: any DecompressionMachine
    private var isAtBoundary = true

    package init(_ format: CompressionFormat) throws(CompressionError) {
        self.format = format
        switch format {
        case .gzip: self.machine = try GzipDecompressor()
        case .zstd: self.machine = try ZstdDecompressor()
        case .xz: self.machine = try XzDecompressor()
        case .bzip2: self.machine = try Bzip2Decompressor()
        case .lz4: self.machine = try Lz4Decompressor()
        }
    }

    /// Decompresses from `input` into `output` until the input is consumed or the output is full.
    ///
    /// - Throws: An error that gives the offset of the corruption if the input is corrupt.
    package mutating func decompress(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer
    ) throws(CompressionError) -> CompressionProgress {
        let isPadding = self.isAtBoundary && self.offset > 0 && self.format.allowsPadding
        let padding = isPadding ? unsafe input.prefix { $0 == 0 }.count : 0
        self.offset += Int64(padding)
        // With no input left, the decoder would expect another member, although the stream may validly end here.
        guard padding < input.count || !self.isAtBoundary else {
            return CompressionProgress(consumedCount: padding, producedCount: 0)
        }
        let step = try unsafe self.machine.step(
            UnsafeRawBufferPointer(rebasing: input[padding...]),
            into: output,
            isAtBoundary: self.isAtBoundary,
            offset: self.offset
        )
        self.offset += Int64(step.progress.consumedCount)
        self.isAtBoundary = step.isAtBoundary
        return CompressionProgress(
            consumedCount: padding + step.progress.consumedCount,
            producedCount: step.progress.producedCount
        )
    }

    /// Checks that the stream ended at a member or frame boundary.
    package func finish() throws(CompressionError) {
        guard self.isAtBoundary else { throw .truncated(offset: self.offset) }
    }
}

/// The decoder of one format, used for a single stream.
///
/// Decoders are classes, not an enum of noncopyable structs, because with Swift 6.3 such an enum fails to link in
/// release builds if it is private in a struct that another module owns.
protocol DecompressionMachine: AnyObject {
    /// Decompresses as much of the input as fits in the output.
    ///
    /// - Parameters:
    ///   - input: The unconsumed input, which is not empty at a boundary.
    ///   - output: The buffer to fill from its start.
    ///   - isAtBoundary: Whether `input` starts a new member or frame.
    ///   - offset: The offset of `input` in the compressed stream.
    /// - Returns: The progress of the step.
    /// - Throws: An error if the input is damaged.
    func step(
        _ input: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isAtBoundary: Bool,
        offset: Int64
    ) throws(CompressionError) -> DecompressionStep
}

/// The result of one step of a decoder.
struct DecompressionStep {
    let progress: CompressionProgress

    /// Whether the decoder is at a member or frame boundary, where the stream may validly end.
    let isAtBoundary: Bool
}
