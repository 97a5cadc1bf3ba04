/// An ordered log of the writes to the disk tier (``ColdStates``) since its last snapshot.
///
/// The log consists of ``ProcessSnapshot`` chunks that are stored in the same table, so it also resides on disk.
final class ColdChanges {
    private var writer = ProcessSnapshotWriter(.changes, chunkBytes: ColdChanges.chunkBytes)
    private var chunkCount: UInt64 = 0

    /// The number of key writes and deletions, including repeated ones.
    private(set) var keyCount = 0
    private(set) var byteCount = 0

    private static let mark: UInt8 = 4

    /// The size of a log chunk in bytes.
    ///
    /// Each chunk stays in memory until it is full.
    private static let chunkBytes = 128 << 10

    func append(_ key: StateKey, _ state: StoredState?, _ times: [Int64], to table: any ColdTable) {
        self.keyCount += 1
        self.byteCount += ProcessSnapshot.byteCount(key, state, timerCount: times.count)
        self.writer.append(key, state, times) { self.put($0, into: table) }
    }

    func appendRemoval(of key: StateKey, to table: any ColdTable) {
        self.keyCount += 1
        self.byteCount += ProcessSnapshot.byteCount(key, nil, timerCount: 0)
        self.writer.appendRemoval(of: key) { self.put($0, into: table) }
    }

    private func put(_ chunk: [UInt8], into table: any ColdTable) {
        unsafe chunk.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return }
            Self.withKey(self.chunkCount) { table.put($0, unsafe Bytes(start: start, count: buffer.count)) }
        }
        self.chunkCount += 1
    }

    /// Returns the table key for the given chunk number.
    private static func key(_ number: UInt64) -> [UInt8] {
        [self.mark] + (0..<8).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * UInt64($0))) }
    }

    private static func withKey(_ number: UInt64, _ body: (Bytes) -> Void) {
        var key = ByteBuffer()
        for byte in Self.key(number) { key.append(byte) }
        body(key.bytes)
    }

    /// Freezes the log for a checkpoint, after which nothing may be added.
    ///
    /// `commit` flushes the table's pending writes.
    func freeze(_ table: any ColdTable, commit: () throws(SpillError) -> Void) throws(SpillError) -> any FrozenState {
        self.writer.end { self.put($0, into: table) }
        try commit()
        let range = ColdRange(first: Self.key(0), end: Self.key(self.chunkCount))
        return FrozenChunks(snapshot: try table.makeSnapshot(), range: range)
    }

    /// Deletes the log's chunks, which takes effect at the table's next commit.
    func removeAll(from table: any ColdTable) {
        for number in 0..<self.chunkCount { Self.withKey(number) { table.remove($0) } }
    }
}

/// The chunks of a change log, as captured in a table snapshot.
private struct FrozenChunks: FrozenState {
    let snapshot: any ColdSnapshot
    let range: ColdRange

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        let cursor = try self.snapshot.makeCursor(self.range)
        while !cursor.isAtEnd {
            try write(cursor.value.array)
            try cursor.advance()
        }
    }
}
