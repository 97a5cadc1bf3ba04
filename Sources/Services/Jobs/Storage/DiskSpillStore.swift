internal import Compression
internal import ConnectorKit
package import Engine
package import Environment

/// A spill store that writes compressed, checksummed blocks to a file.
///
/// See ``SpillBlock`` for the format.
///
/// Memory: about 3 MiB for each thread that is spilling, and 4 bytes for each block.
package final class DiskSpillStore: SpillStore {
    private let spill: SpillFile
    private let codecs: SpillCodecPool

    /// Creates a store.
    ///
    /// - Parameters:
    ///   - disk: The disk that holds the file.
    ///   - directory: The directory, which is created on the first spill. No file is ever visible in it.
    package init(disk: any Disk, directory: String) {
        self.codecs = SpillCodecPool()
        self.spill = SpillFile(disk: disk, directory: directory)
    }

    /// Creates a store that uses the given zstd compression level, and shares its codecs with all others that do.
    package init(disk: any Disk, directory: String, compressionLevel: Int) {
        self.codecs = SpillCodecPool.shared(level: compressionLevel)
        self.spill = SpillFile(disk: disk, directory: directory)
    }

    package func makeRun() throws(SpillError) -> any SpillRunWriter {
        do {
            let (file, run) = try self.spill.open()
            return DiskSpillRunWriter(spill: self.spill, codecs: self.codecs, file: file, run: run)
        } catch {
            throw SpillError(error)
        }
    }
}

/// A writer for one run of a ``DiskSpillStore``.
final class DiskSpillRunWriter: SpillRunWriter {
    private let spill: SpillFile
    private let codecs: SpillCodecPool
    private let file: any DiskFile
    private let run: UInt32
    private var extents: [Int64] = []
    private var blocks: [StoredBlock] = []

    /// The unused byte range in the last extent.
    private var freeRange: Range<Int64> = 0..<0
    private var isFinished = false

    init(spill: SpillFile, codecs: SpillCodecPool, file: any DiskFile, run: UInt32) {
        self.spill = spill
        self.codecs = codecs
        self.file = file
        self.run = run
    }

    deinit {
        if !self.isFinished { self.spill.giveBack(self.extents) }
    }

    func append(_ block: UnsafeRawBufferPointer) throws(SpillError) {
        precondition((1...SpillLimits.blockBytes).contains(block.count), "a spill block has between 1 byte and 1 MiB")
        try self.codecs.withCodec { codec throws(SpillError) in
            let frameLength: Int
            do throws(CompressionError) {
                frameLength = try unsafe codec.compress(block)
            } catch {
                throw SpillError(.failed, "cannot spill \(block.count) bytes: \(error); give the job more memory")
            }
            let length = SpillBlock.headerLength + frameLength
            let header = SpillBlock(
                frameLength: frameLength,
                contentLength: block.count,
                run: self.run,
                index: self.blocks.count
            )
            unsafe header.write(to: codec.buffer)
            let offset = self.reserve(Int64(length))
            do throws(EnvironmentError) {
                try unsafe self.file.write(UnsafeRawBufferPointer(rebasing: codec.buffer[0..<length]), at: offset)
            } catch {
                throw SpillError(error)
            }
            self.blocks.append(StoredBlock(extent: self.extents.count - 1, length: length))
        }
    }

    func finish() throws(SpillError) -> any SpillRun {
        precondition(!self.isFinished, "a run is finished once")
        self.isFinished = true
        return DiskSpillRun(
            extents: SpillExtents(self.spill, starts: self.extents),
            codecs: self.codecs,
            file: self.file,
            run: self.run,
            blocks: self.blocks
        )
    }

    private func reserve(_ length: Int64) -> Int64 {
        if self.freeRange.upperBound - self.freeRange.lowerBound < length {
            let start = self.spill.takeExtent()
            self.extents.append(start)
            self.freeRange = start..<start + SpillFile.extentBytes
        }
        let offset = self.freeRange.lowerBound
        self.freeRange = offset + length..<self.freeRange.upperBound
        return offset
    }
}

/// The location of a block in a spill file.
///
/// A block either follows the previous block or starts a new extent.
struct StoredBlock: Sendable {
    private let packed: UInt64

    var extent: Int { Int(self.packed >> 32) }

    /// The length of the block, including its header.
    var length: Int { Int(self.packed & 0xFFFF_FFFF) }

    init(extent: Int, length: Int) {
        self.packed = UInt64(extent) << 32 | UInt64(length)
    }
}

extension SpillError {
    init(_ error: EnvironmentError) {
        self.init(error.reason == .noSpace ? .noSpace : .failed, "cannot spill: \(error)")
    }
}
