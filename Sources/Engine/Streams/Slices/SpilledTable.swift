internal import WireFormat

/// A layer of a slice that has been spilled to disk.
///
/// Its rows are hash-partitioned, and the partitions are read one at a time. A window is merged one partition at a
/// time, so only a fraction of its keys are in memory at once. This is the partitioning of a hybrid hash join (DeWitt
/// et al., "Implementation Techniques for Main Memory Database Systems", 1984), with states merged instead of rows
/// joined.
struct SpilledTable: Sendable {
    let keyCount: Int

    /// The memory that the table used before it was spilled.
    let memoryBytes: Int

    /// The size on disk in bytes.
    let storedBytes: Int64

    /// The on-disk run of rows for each partition, or nil if the partition is empty.
    private let runs: [SortedRun?]

    /// The number of partitions.
    ///
    /// A window's state can be this many times larger than memory before a single partition no longer fits.
    static let partitionCount = 64

    /// Returns the partition for the given hash.
    ///
    /// To avoid clustering, it uses hash bits that are not used to select table slots or subtasks.
    @inline(__always)
    static func partition(_ hash: UInt64) -> Int { Int(hash &>> 32) & (Self.partitionCount - 1) }

    /// A placeholder routing configuration with a single partition, which suffices because the rows are unordered.
    private static let routing = Routing(keyGroupCount: 1, partitionCount: 1, subtaskCount: 1)

    /// Writes a table to disk.
    init(_ table: borrowing SliceTable, to store: any SpillStore) throws(SpillError) {
        // The writers are noncopyable, and boxing them would cost reference counting for each row.
        let writers = UnsafeMutablePointer<SortedRunWriter?>.allocate(capacity: Self.partitionCount)
        for partition in 0..<Self.partitionCount { unsafe (writers + partition).initialize(to: nil) }
        defer { unsafe writers.deinitialize(count: Self.partitionCount).deallocate() }
        var buffer = ByteBuffer(capacity: 4_096)
        var cursor = TableCursor()
        while let row = table.next(&cursor) {
            buffer.removeAll()
            unsafe table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
            let writer = unsafe writers + Self.partition(row.key.hash)
            if unsafe writer.pointee == nil { unsafe writer.pointee = try SortedRunWriter(store: store, form: .states) }
            try unsafe writer.pointee?.append(buffer.bytes, of: row)
        }
        self.keyCount = table.keyCount
        self.memoryBytes = table.bytes
        var runs: [SortedRun?] = []
        for partition in 0..<Self.partitionCount { runs.append(try unsafe writers[partition].take()?.finish()) }
        self.runs = runs
        self.storedBytes = runs.reduce(0) { $0 + ($1?.run.storedBytes ?? 0) }
    }

    /// Merges tables, oldest first, one partition at a time.
    init(
        merging tables: [SpilledTable],
        _ layout: WindowLayout,
        to store: any SpillStore,
        arena: inout Arena
    ) throws(EngineError) {
        var (runs, keyCount, memoryBytes) = ([SortedRun?](), 0, 0)
        for partition in 0..<Self.partitionCount {
            let box = SliceBox(layout)
            for table in tables { try table.merge(partition: partition, into: &box.table, arena: &arena) }
            do { runs.append(try SpilledTable(box.table, to: store).runs[partition]) } catch { throw .spill(error) }
            keyCount += box.table.keyCount
            memoryBytes += box.table.bytes
        }
        (self.runs, self.keyCount, self.memoryBytes) = (runs, keyCount, memoryBytes)
        self.storedBytes = runs.reduce(0) { $0 + ($1?.run.storedBytes ?? 0) }
    }

    /// Estimates from one partition how many times smaller the states of some tables would be after a merge.
    static func redundancy(
        of tables: [SpilledTable],
        _ layout: WindowLayout,
        arena: inout Arena
    ) throws(EngineError) -> Double {
        guard let partition = tables.first?.runs.firstIndex(where: { $0 != nil }) else { return 1 }
        let (box, keyBytes) = (SliceBox(layout), MemoryLayout<KeyWords>.size)
        var (before, after, cursor) = (0, 0, TableCursor())
        var buffer = ByteBuffer()
        for table in tables {
            try table.merge(partition: partition, into: &box.table, arena: &arena)
            do { try table.forEachRow(ofPartition: partition) { before += keyBytes + $1.count } } catch {
                throw Self.failure(error)
            }
        }
        while let row = box.table.next(&cursor) {
            buffer.removeAll()
            unsafe box.table.encode(row.payload.assumingMemoryBound(to: UInt64.self), into: &buffer)
            after += keyBytes + buffer.count
        }
        return Double(before) / Double(after)
    }

    func hasKeys(inPartition partition: Int) -> Bool { self.runs[partition] != nil }

    /// Calls `body` with the key and encoded states of each row in the given partition.
    ///
    /// The arguments are valid only during the call.
    func forEachRow<Failure: Error>(
        ofPartition partition: Int,
        _ body: (KeyedRow, Bytes) throws(Failure) -> Void
    ) throws {
        guard let run = self.runs[partition] else { return }
        let cursor = try RunCursor(run, routing: Self.routing)
        while !cursor.isAtEnd {
            let row = cursor.row
            let payload = unsafe row.payload.assumingMemoryBound(to: UInt8.self)
            try body(KeyedRow(row), unsafe Bytes(start: payload, count: row.payloadBytes))
            try cursor.advance()
        }
    }

    /// Merges the rows of a partition into a table.
    func merge(partition: Int, into table: inout SliceTable, arena: inout Arena) throws(EngineError) {
        do {
            try self.forEachRow(ofPartition: partition) { (row, states) throws(ValueDecodingError) in
                let target = unsafe table.states(of: row.key, longKey: row.longKey)
                try unsafe table.merge(states, into: target, arena: &arena)
            }
        } catch {
            throw Self.failure(error)
        }
    }

    /// Merges the states of one key, if present, into a table.
    ///
    /// This reads the key's entire partition.
    func merge(
        _ key: KeyWords,
        longKey: UnsafeRawPointer?,
        into box: SliceBox,
        arena: inout Arena
    ) throws(EngineError) {
        do {
            try self.forEachRow(ofPartition: Self.partition(key.hash)) { (row, states) throws(ValueDecodingError) in
                guard unsafe row.has(key, longKey: longKey) else { return }
                let target = unsafe box.table.states(of: key, longKey: longKey)
                try unsafe box.table.merge(states, into: target, arena: &arena)
            }
        } catch {
            throw Self.failure(error)
        }
    }

    private static func failure(_ error: any Error) -> EngineError {
        if let error = error as? SpillError { return .spill(error) }
        return .corrupt("cannot decode the states of a spilled window: \(error)")
    }
}

extension KeyedRow {
    fileprivate func has(_ key: KeyWords, longKey: UnsafeRawPointer?) -> Bool {
        guard self.key.a == key.a, self.key.b == key.b else { return false }
        guard let mine = unsafe self.longKey, let other = unsafe longKey else { return true }
        return unsafe Bytes.areEqual(Self.bytes(mine, key.count), Self.bytes(other, key.count))
    }

    private static func bytes(_ start: UnsafeRawPointer, _ count: Int) -> Bytes {
        unsafe Bytes(start: start.assumingMemoryBound(to: UInt8.self), count: count)
    }
}

/// A spilled layer of a time slice, frozen so that the checkpoint writer can encode it.
struct FrozenSpilledSlice: FrozenState {
    let start: Int64
    let table: SpilledTable
    let partitions: Range<Int>

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        var chunks = SliceChunks(start: self.start)
        for partition in self.partitions {
            try self.table.forEachRow(ofPartition: partition) { row, states in
                try chunks.append(write) { buffer in SnapshotFormat.append(row, states, to: &buffer) }
            }
        }
        try chunks.flush(write)
    }
}
