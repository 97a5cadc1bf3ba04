internal import Compression
package import Engine
package import Environment
package import WireFormat

/// A file that holds a map task's shuffle output, with one channel for each downstream subtask.
///
/// | bytes | part                                                                                    |
/// | ----: | --------------------------------------------------------------------------------------- |
/// |     – | the rows of each batch, uncompressed or as a zstd frame with its own checksum           |
/// |     – | the index: the label, then the channel, form, counts, offset and CRC-32 of each batch   |
/// |    24 | the trailer: magic "WSHUFFL1", the length of the index, its CRC-32, and four zero bytes |
///
/// Numbers are little-endian. The index is written last, so a file without a trailer is invalid.
package struct ShuffleFile: Sendable {
    /// The index entry that locates the rows of one batch in the file.
    package struct Block: Hashable, Sendable {
        let channel: Int
        let form: RecordBatch.Form
        let rowCount: Int
        let contentBytes: Int
        let offset: Int64
        let storedBytes: Int

        /// The checksum of uncompressed rows, or nil if the rows are compressed.
        let checksum: UInt32?
    }

    /// The label that the writer attached to the file.
    package let label: [UInt8]
    private let path: String
    private let disk: any Disk
    private let blocks: [Int: [Block]]

    private static let magic = UInt64(0x314C_4646_5548_5357)
    private static let trailerBytes = 24

    /// Reads the index of a file.
    ///
    /// Throws `.corrupt` if the index is invalid.
    package init(disk: any Disk, path: String) throws(SpillError) {
        self.disk = disk
        self.path = path
        let index: [UInt8]
        do throws(EnvironmentError) {
            index = try Self.readIndex(of: try disk.openFile(path))
        } catch {
            throw SpillError(error)
        }
        do throws(MessageError) {
            var reader = MessageReader(index)
            self.label = try reader.readBytes()
            let blocks = try reader.readArray { reader throws(MessageError) in try Block(from: &reader) }
            try reader.end()
            self.blocks = Dictionary(grouping: blocks, by: \.channel)
        } catch {
            throw SpillError(.corrupt, "'\(path)' is not a valid shuffle file: \(error)")
        }
    }

    /// Returns the index, or an empty array if the trailer or checksum is invalid.
    private static func readIndex(of file: any DiskFile) throws(EnvironmentError) -> [UInt8] {
        let size = try file.size
        var trailer = MessageReader(try self.read(self.trailerBytes, of: file, at: size - Int64(self.trailerBytes)))
        guard let magic = try? trailer.read(UInt64.self), magic == self.magic,
            let length = try? trailer.readCount(), Int64(length) <= size - Int64(self.trailerBytes),
            let checksum = try? trailer.read(UInt32.self)
        else { return [] }
        let index = try self.read(length, of: file, at: size - Int64(self.trailerBytes) - Int64(length))
        return self.checksum(of: index) == checksum ? index : []
    }

    private static func read(
        _ count: Int,
        of file: any DiskFile,
        at offset: Int64
    ) throws(EnvironmentError) -> [UInt8] {
        guard offset >= 0 else { return [] }
        let bytes = try file.read(at: offset, count: count)
        return bytes.count == count ? bytes : []
    }

    private static func checksum(of bytes: [UInt8]) -> UInt32 {
        unsafe bytes.withUnsafeBytes { unsafe CRC32.checksum($0) }
    }

    static func index(_ blocks: [Block], label: [UInt8]) -> [UInt8] {
        var writer = MessageWriter()
        writer.write(label)
        writer.write(blocks) { block, writer in block.write(to: &writer) }
        return writer.bytes
    }

    static func trailer(of index: [UInt8]) -> [UInt8] {
        var writer = MessageWriter()
        writer.write(self.magic)
        writer.write(Int64(index.count))
        writer.write(self.checksum(of: index))
        writer.write(UInt32(0))
        return writer.bytes
    }

    /// Returns the blocks of a channel in the order in which they were written.
    package func blocks(of channel: Int) -> [Block] { self.blocks[channel] ?? [] }

    package func open() throws(SpillError) -> any DiskFile {
        do throws(EnvironmentError) {
            return try self.disk.openFile(self.path)
        } catch {
            throw SpillError(error)
        }
    }
}

extension ShuffleFile.Block {
    fileprivate func write(to writer: inout MessageWriter) {
        writer.write(UInt32(self.channel))
        writer.write(self.form.rawValue)
        writer.write(UInt32(self.rowCount))
        writer.write(UInt32(self.contentBytes))
        writer.write(self.offset)
        writer.write(UInt32(self.storedBytes))
        writer.write(self.checksum) { checksum, writer in writer.write(checksum) }
    }

    fileprivate init(from reader: inout MessageReader) throws(MessageError) {
        self.channel = Int(try reader.read(UInt32.self))
        guard let form = RecordBatch.Form(rawValue: try reader.read()) else {
            throw .invalid("the row format", offset: reader.position)
        }
        self.form = form
        self.rowCount = Int(try reader.read(UInt32.self))
        self.contentBytes = Int(try reader.read(UInt32.self))
        self.offset = Int64(try reader.readCount())
        self.storedBytes = Int(try reader.read(UInt32.self))
        self.checksum = try reader.readOptional { reader throws(MessageError) in try reader.read() }
        guard self.checksum == nil || self.storedBytes == self.contentBytes else {
            throw .invalid("the row length", offset: reader.position)
        }
    }
}

/// A single-threaded reader for the batches in shuffle files.
@safe
package final class ShuffleFileReader {
    private var decompressor: ZstdBlockDecompressor
    private var frame = unsafe UnsafeMutableRawBufferPointer(start: nil, count: 0)

    package init() throws(SpillError) {
        do throws(CompressionError) {
            self.decompressor = try ZstdBlockDecompressor()
        } catch {
            throw SpillError(.failed, "cannot read the stored map output: \(error)")
        }
    }

    deinit {
        unsafe self.frame.deallocate()
    }

    /// Reads one batch of an open file.
    ///
    /// Throws `.corrupt` if the batch is damaged.
    package func read(_ block: ShuffleFile.Block, of file: any DiskFile) throws(SpillError) -> RecordBatch {
        let batch = RecordBatch(form: block.form, capacity: max(block.contentBytes, RecordBatch.headerBytes))
        let content = unsafe UnsafeMutableRawBufferPointer(start: batch.base, count: block.contentBytes)
        do {
            if let checksum = block.checksum {
                try unsafe self.fill(content, with: block, of: file)
                guard unsafe CRC32.checksum(UnsafeRawBufferPointer(content)) == checksum else {
                    throw self.damage(of: block, file, "its checksum does not match")
                }
            } else {
                try unsafe self.decompress(block, of: file, into: content)
            }
            try batch.accept(byteCount: block.contentBytes, rowCount: block.rowCount)
            return batch
        } catch let error as EnvironmentError {
            throw SpillError(error)
        } catch let error as SpillError {
            throw error
        } catch {
            throw self.damage(of: block, file, "\(error)")
        }
    }

    private func decompress(
        _ block: ShuffleFile.Block,
        of file: any DiskFile,
        into content: UnsafeMutableRawBufferPointer
    ) throws {
        if unsafe self.frame.count < block.storedBytes {
            unsafe self.frame.deallocate()
            unsafe self.frame = .allocate(byteCount: block.storedBytes, alignment: 64)
        }
        let frame = unsafe UnsafeMutableRawBufferPointer(rebasing: self.frame[0..<block.storedBytes])
        try unsafe self.fill(frame, with: block, of: file)
        let length = try unsafe self.decompressor.decompress(UnsafeRawBufferPointer(frame), into: content)
        guard length == block.contentBytes else { throw self.damage(of: block, file, "it has \(length) bytes") }
    }

    private func fill(
        _ buffer: UnsafeMutableRawBufferPointer,
        with block: ShuffleFile.Block,
        of file: any DiskFile
    ) throws {
        let count = try unsafe file.read(at: block.offset, into: buffer)
        guard count == block.storedBytes else { throw self.damage(of: block, file, "unexpected end of file") }
    }

    private func damage(of block: ShuffleFile.Block, _ file: any DiskFile, _ detail: String) -> SpillError {
        SpillError(.corrupt, "the map output in '\(file.path)' is damaged at byte \(block.offset) (\(detail))")
    }
}
