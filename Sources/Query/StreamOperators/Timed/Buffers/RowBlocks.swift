internal import Columns
internal import QueryEngine

/// A growable list of rows that owns the memory of its strings.
///
/// Older rows may be spilled to disk.
struct RowBlocks {
    private let storages: [Storage]
    private var spilled: [HeldRows] = []
    private var batches: [ColumnBatch] = []
    private var batchBytes = 0
    private var tail: BatchBuilder?
    private(set) var count = 0

    /// The size of the spilled rows before compression.
    private(set) var diskBytes = 0

    init(_ storages: [Storage]) { self.storages = storages }

    var memoryBytes: Int { self.batchBytes + (self.tail.map { $0.byteCount + self.overheadBytes } ?? 0) }

    /// The number of rows that are in memory.
    var memoryCount: Int { self.batches.reduce(self.tail?.count ?? 0) { $0 + $1.count } }

    /// The rows that are in memory, which later changes do not affect.
    var memory: [ColumnBatch] { self.batches + (self.tail.map { [$0.batch] } ?? []) }

    /// A snapshot of the current rows, which later changes do not affect.
    var rows: HeldRows {
        let memory = HeldRows(self.storages, batches: self.memory)
        return self.spilled.isEmpty ? memory : HeldRows(self.storages, joining: self.spilled + [memory])
    }

    /// The fixed memory overhead of one batch, for its column descriptors and buffer headers.
    private var overheadBytes: Int { 160 * self.storages.count }

    /// Appends a copy of the selected rows of a batch, or of all its rows.
    mutating func append(_ batch: ColumnBatch, _ selection: Selection? = nil) {
        let added = selection?.count ?? batch.count
        guard added > 0 else { return }
        if (self.tail?.count ?? 0) + added > ColumnBatch.rowLimit { self.endTail() }
        if self.tail == nil { self.tail = BatchBuilder(self.storages, capacity: added) }
        self.tail?.append(batch, selection)
        self.count += added
    }

    /// Moves all rows from another list into this one.
    mutating func absorb(_ other: inout RowBlocks) {
        self.spilled += other.spilled
        self.diskBytes += other.diskBytes
        self.count += other.count - other.memoryCount
        for batch in other.removeMemory() {
            guard batch.count >= ColumnBatch.rowLimit / 4 else {
                self.append(batch)
                continue
            }
            self.endTail()
            self.keep(batch)
            self.count += batch.count
        }
        other = RowBlocks(self.storages)
    }

    /// Removes and returns the rows that are in memory.
    mutating func removeMemory() -> [ColumnBatch] {
        self.endTail()
        self.count -= self.memoryCount
        defer { (self.batches, self.batchBytes) = ([], 0) }
        return self.batches
    }

    mutating func spill(_ context: OperatorContext) throws(QueryError) {
        self.endTail()
        guard !self.batches.isEmpty else { return }
        let rows = try HeldRows(self.storages, batches: self.batches).spilled(context)
        self.spilled.append(rows)
        self.diskBytes += rows.byteCount
        (self.batches, self.batchBytes) = ([], 0)
    }

    private mutating func endTail() {
        if let batch = self.tail.take()?.batch { self.keep(batch) }
    }

    private mutating func keep(_ batch: ColumnBatch) {
        self.batches.append(batch)
        self.batchBytes += batch.byteCount + self.overheadBytes
    }
}

extension HeldRows {
    /// Returns the rows as one batch of any size.
    func loaded() throws(QueryError) -> ColumnBatch {
        var builder = BatchBuilder(self.storages, capacity: self.rowCount)
        let cursor = self.makeCursor()
        while let batch = try cursor.next() { builder.append(batch) }
        return builder.batch
    }
}
