internal import WireFormat

/// An immutable layer of a time slice, which the checkpoint writer encodes.
///
/// | bytes    | field of a chunk                                     |
/// | -------- | ---------------------------------------------------- |
/// | u32, u32 | ``magic``, ``version``                               |
/// | i64, u32 | slice start, number of rows                          |
/// | –        | rows in ``SnapshotFormat``                           |
// SAFETY: a slice does not modify a frozen layer until the checkpoint has completed or been aborted, after which this
// value is never read.
struct FrozenSlice: FrozenState, @unchecked Sendable {
    /// The bytes `WSLC` as a little-endian integer.
    static let magic: UInt32 = 0x434C_5357
    static let version: UInt32 = 1

    let start: Int64
    let box: SliceBox
    /// The hash partitions whose keys are written.
    let partitions: Range<Int>

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        var chunks = SliceChunks(start: self.start)
        var cursor = TableCursor()
        let isWhole = self.partitions == LayerPieces.allPartitions
        while let row = self.box.table.next(&cursor) {
            guard isWhole || self.partitions.contains(SpilledTable.partition(row.key.hash)) else { continue }
            try chunks.append(write) { buffer in SnapshotFormat.append(row, of: self.box.table, to: &buffer) }
        }
        try chunks.flush(write)
    }
}

/// A writer that groups the rows of a slice into chunks, each of which becomes one frame of a blob.
struct SliceChunks: ~Copyable {
    private let start: Int64
    private var buffer = ByteBuffer(capacity: 2 * Self.chunkBytes)
    private var count: UInt32 = 0
    private var hasWritten = false

    private static let chunkBytes = 960 << 10
    private static let countOffset = 16

    init(start: Int64) {
        self.start = start
    }

    /// Adds the row that `body` appends, and writes the chunk if it is full.
    mutating func append(_ write: ([UInt8]) throws -> Void, _ body: (inout ByteBuffer) -> Void) throws {
        if self.count == 0 { self.begin() }
        body(&self.buffer)
        self.count += 1
        if self.buffer.count >= Self.chunkBytes { try self.flush(write) }
    }

    /// Writes the last, partial chunk, or an empty one if there are no rows, because every piece needs a chunk.
    mutating func flush(_ write: ([UInt8]) throws -> Void) throws {
        guard self.count > 0 || !self.hasWritten else { return }
        if self.count == 0 { self.begin() }
        self.hasWritten = true
        self.buffer.replace(at: Self.countOffset, littleEndian: self.count)
        self.count = 0
        try write(self.buffer.bytes.array)
    }

    private mutating func begin() {
        self.buffer.removeAll()
        self.buffer.append(littleEndian: FrozenSlice.magic)
        self.buffer.append(littleEndian: FrozenSlice.version)
        self.buffer.append(littleEndian: self.start)
        self.buffer.append(littleEndian: UInt32(0))
    }
}
