package import Engine
package import Environment
internal import RowState

/// A ``BlockStore`` on a `RowStateStore`.
///
/// An entry with a time has a timer, whose key consists of the entry key's length, the entry key and the owner.
package final class RowBlockStore: BlockStore {
    package let groups: Range<Int>
    private let rows: RowStateStore
    private let cursor: RowCursor
    private var scratch = ByteBuffer()

    /// Creates an empty store that spills to `directory`, if one is given, once it exceeds `budgetBytes`.
    package init(name: String, subtask: Int, parallelism: Int, budgetBytes: Int, disk: any Disk, directory: String?) {
        self.groups = KeyGroups.groups(of: subtask, parallelism: parallelism)
        self.rows = RowStateStore(
            name: name,
            subtask: subtask,
            parallelism: parallelism,
            budgetBytes: directory == nil ? .max : budgetBytes
        ) { try DiskScratchFile(disk: disk, directory: directory ?? "") }
        self.cursor = RowCursor(self.rows)
    }

    package var entryBytesLimit: Int { RowStateStore.entryByteLimit }
    package var metrics: StoreMetrics { StoreMetrics(self.rows) }
    package func measure() -> Int { self.rows.measure() }

    private func storing<Result>(_ body: () throws(RowStateError) -> Result) throws(SpillError) -> Result {
        do { return try body() } catch { throw SpillError(error) }
    }

    package func put(_ owner: BlockOwner, _ entry: Bytes, _ value: Bytes, time: Int64?) throws(SpillError) {
        try self.storing { () throws(RowStateError) in
            unsafe try self.rows.put(RowKey(owner), entry.raw, value.raw)
            guard let time else { return }
            self.scratch.removeAll()
            self.scratch.append(UInt8(entry.count))
            self.scratch.append(entry)
            self.scratch.append(owner.bytes)
            try self.rows.setTimer(RowKey(BlockOwner(bytes: self.scratch.bytes, hash: owner.hash)), at: time)
        }
    }

    package func get(_ owner: BlockOwner, _ entry: Bytes) throws(SpillError) -> Bytes? {
        try self.storing { () throws(RowStateError) in
            unsafe try self.rows.get(RowKey(owner), entry.raw).map { unsafe Bytes(raw: $0) }
        }
    }

    package func remove(_ owner: BlockOwner, _ entry: Bytes) throws(SpillError) {
        _ = try self.storing { () throws(RowStateError) in unsafe try self.rows.remove(RowKey(owner), entry.raw) }
    }

    package func removeOldest() throws(SpillError) -> (owner: BlockOwner, entry: Bytes, value: Bytes)? {
        let timer = try self.storing { () throws(RowStateError) in try self.rows.popTimer(through: .max) }
        guard let key = timer?.key else { return nil }
        let bytes = unsafe Bytes(raw: key.bytes)
        let damage = SpillError(.corrupt, "a stored timer does not belong to an entry")
        guard bytes.count > 0, case let end = 1 + Int(bytes[0]), end <= bytes.count else { throw damage }
        let (owner, entry) = (BlockOwner(bytes: bytes.slice(end, bytes.count), hash: key.hash), bytes.slice(1, end))
        guard let value = try self.get(owner, entry) else { throw damage }
        self.scratch.removeAll()
        self.scratch.append(value)
        try self.remove(owner, entry)
        return (owner, entry, self.scratch.bytes)
    }

    package func open(_ owner: BlockOwner, from lower: Bytes?, to upper: Bytes?) {
        unsafe self.cursor.open(RowKey(owner), from: lower?.raw, to: upper?.raw)
    }

    package func next() throws(SpillError) -> (entry: Bytes, value: Bytes)? {
        guard try self.storing(self.cursor.next) else { return nil }
        return unsafe (Bytes(raw: self.cursor.entry), Bytes(raw: self.cursor.value))
    }

    package func shrink() throws(SpillError) { try self.storing(self.rows.shrink) }

    package func freeze(_ checkpoint: Int64, header: [UInt8], firstIndex: Int) throws(SpillError) -> [StatePiece] {
        try self.storing { () throws(RowStateError) in
            try self.rows.freeze(checkpoint, header: header, firstIndex: firstIndex).map { StatePiece($0) }
        }
    }

    package func settle(_ checkpoint: Int64, isStored: Bool) { self.rows.settle(checkpoint, isStored: isStored) }

    package func restore(_ chunk: [UInt8]) throws(SpillError) {
        try self.storing { () throws(RowStateError) in try self.rows.restore(chunk) }
    }

    package func finishRestoring(keeping pieces: [StatePiece]) throws(SpillError) -> [[UInt8]] {
        try self.storing { () throws(RowStateError) in
            try self.rows.finishRestoring(keeping: pieces.map { RowStatePiece($0) })
        }
        return self.rows.restoredHeaders
    }
}

extension RowKey {
    fileprivate init(_ owner: BlockOwner) { unsafe self.init(owner.bytes.raw, hash: owner.hash) }
}

extension Bytes {
    fileprivate var raw: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(self.buffer) }

    fileprivate init(raw: UnsafeRawBufferPointer) {
        let start = unsafe raw.baseAddress ?? UnsafeRawPointer(bitPattern: 16).unsafelyUnwrapped
        unsafe self.init(start: start.assumingMemoryBound(to: UInt8.self), count: raw.count)
    }
}

extension StoreMetrics {
    init(_ rows: RowStateStore) {
        var spills = StateSpills()
        (spills.tables, spills.bytes) = rows.writes
        self.init(keyCount: rows.keyCount, memoryBytes: rows.memoryBytes, diskBytes: rows.diskBytes, spills: spills)
    }
}
