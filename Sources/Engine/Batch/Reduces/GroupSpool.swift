internal import ConnectorKit

/// A replay buffer that stores one key's values from a merge of sorted runs, so that they can be read more than once.
///
/// Small groups stay in memory, and large ones spill to disk.
///
/// Memory: ``bufferBytes``, plus the largest value and one block while reading from disk. Every byte is copied a
/// bounded number of times, however long a value is.
final class GroupSpool {
    private let store: any SpillStore
    private var buffer = ByteBuffer(capacity: 4_096)
    private var writer: (any SpillRunWriter)?
    private var run: (any SpillRun)?
    private var reader: (any SpillRunReader)?

    /// The read buffer, or nil before the first read from disk.
    ///
    /// The bytes starting at ``offset`` have not been consumed yet.
    private var block: SourceBlock?
    private var piece: SourceBlock?
    private var offset = 0
    private var isReadingBuffer = false

    /// The size of the largest value written.
    ///
    /// Reading a larger size indicates corruption.
    private var valueBytesMaximum = 0

    /// The number of bytes copied to reassemble values, for use in tests.
    private(set) var joinedBytes = 0

    /// The size of the in-memory buffer in bytes.
    ///
    /// A value that is larger than this is written directly to disk.
    static let bufferBytes = 512 << 10
    private static let lengthBytes = 8

    init(store: any SpillStore) {
        self.store = store
    }

    func append(_ value: Bytes) throws(SpillError) {
        let size = Self.lengthBytes + value.count
        if self.buffer.count > 0, self.buffer.count + size > Self.bufferBytes { try self.flush() }
        self.valueBytesMaximum = max(self.valueBytesMaximum, value.count)
        self.buffer.append(littleEndian: UInt64(value.count))
        guard size > Self.bufferBytes else { return self.buffer.append(value) }
        try self.flush()
        try self.write(value)
    }

    private func flush() throws(SpillError) {
        try self.write(self.buffer.bytes)
        self.buffer.removeAll()
    }

    private func write(_ bytes: Bytes) throws(SpillError) {
        let writer: any SpillRunWriter
        if let open = self.writer {
            writer = open
        } else {
            writer = try self.store.makeRun()
            self.writer = writer
        }
        try unsafe writer.append(pieces: UnsafeRawPointer(bytes.start), count: bytes.count)
    }

    /// Finishes writing and returns to the first value.
    func rewind() throws(SpillError) {
        if self.writer != nil {
            try self.flush()
            self.run = try self.writer?.finish()
            self.writer = nil
        }
        self.reader = try self.run?.makeReader()
        self.isReadingBuffer = self.run == nil
        self.block?.count = 0
        self.offset = 0
    }

    /// Returns the next value, which is valid until the next call.
    func next() throws(SpillError) -> Bytes? {
        if self.isReadingBuffer { return self.nextInBuffer() }
        guard let header = unsafe try self.fill(Self.lengthBytes) else { return nil }
        let stored = unsafe header.loadUnaligned(as: UInt64.self)
        guard stored <= UInt64(self.valueBytesMaximum) else {
            throw Self.corrupt("a value exceeds the maximum length that was written")
        }
        let count = Int(stored)
        guard let start = unsafe try self.fill(Self.lengthBytes + count) else {
            throw Self.corrupt("the file ends in the middle of a value")
        }
        self.offset += Self.lengthBytes + count
        return unsafe Bytes(start: (start + Self.lengthBytes).assumingMemoryBound(to: UInt8.self), count: count)
    }

    private func nextInBuffer() -> Bytes? {
        let bytes = self.buffer.bytes
        guard self.offset < bytes.count else { return nil }
        let start = self.offset + Self.lengthBytes
        let count = Int(bytes.littleEndian(UInt64.self, at: self.offset))
        self.offset = start + count
        return bytes.slice(start, start + count)
    }

    /// Reads until the block has `count` unconsumed bytes, and returns their address.
    ///
    /// Returns nil at the end of the data.
    private func fill(_ count: Int) throws(SpillError) -> UnsafeRawPointer? {
        if let block = self.block, block.count - self.offset >= count {
            return unsafe UnsafeRawPointer(block.base + self.offset)
        }
        let block = self.moveRest(into: count + SpillLimits.blockBytes)
        let piece = self.piece ?? SourceBlock(capacity: 4_096)
        self.piece = piece
        while block.count < count {
            guard try self.reader?.next(into: piece) == true else {
                guard block.count == 0 else { throw Self.corrupt("the file ends in the middle of a value") }
                return nil
            }
            unsafe (block.base + block.count).copyMemory(from: piece.base, byteCount: piece.count)
            block.count += piece.count
            self.joinedBytes += piece.count
        }
        return unsafe UnsafeRawPointer(block.base)
    }

    /// Returns a block of at least `capacity` bytes that starts with the unconsumed bytes.
    private func moveRest(into capacity: Int) -> SourceBlock {
        let old = self.block ?? SourceBlock(capacity: capacity)
        let left = old.count - self.offset
        let isLargeEnough = old.capacity >= capacity
        let block = isLargeEnough ? old : SourceBlock(capacity: capacity)
        // The two ranges may overlap within one block, which `copyMemory` allows.
        unsafe block.base.copyMemory(from: old.base + self.offset, byteCount: left)
        self.joinedBytes += left
        block.count = left
        self.offset = 0
        self.block = block
        return block
    }

    private static func corrupt(_ detail: String) -> SpillError {
        SpillError(.corrupt, "cannot reread the values of a key: \(detail); check the disk and run the job again")
    }
}
