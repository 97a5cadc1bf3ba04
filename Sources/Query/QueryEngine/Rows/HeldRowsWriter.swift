package import Columns

/// A writer that copies rows into compact batches, and either keeps them in memory or spills them to disk.
package final class HeldRowsWriter {
    /// The size in bytes at which a batch is closed, even if it has fewer than `ColumnBatch.rowLimit` rows.
    static let batchBytesLimit = 512 << 10

    private let storages: [Storage]
    private let context: OperatorContext
    private var builder: BatchBuilder?
    private var nextCapacity = 0
    private var batches: [ColumnBatch] = []
    private var run: (any BatchRunWriter)?
    private var byteCount = 0

    /// The number of rows that have been appended since the last ``finish()``.
    package private(set) var rowCount = 0

    /// The bytes reserved from the memory pool for completed batches.
    private(set) var reservedBytes = 0

    /// The size of the current batch in bytes, which is not yet reserved from the pool.
    private(set) var bufferedBytes = 0

    /// The owning ``PartitionWriter``, if this writer writes one of its partitions.
    unowned var owner: PartitionWriter?
    var partition = 0

    package init(_ storages: [Storage], _ context: OperatorContext) {
        self.storages = storages
        self.context = context
    }

    deinit { self.context.memory.release(self.reservedBytes) }

    /// Appends the selected rows of a batch of any size, or all of its rows.
    package func append(_ batch: ColumnBatch, _ selection: Selection? = nil) throws(QueryError) {
        if selection == nil, Self.isCompact(batch) { return try self.keep(batch) }
        guard batch.textByteCount(selection) > Self.batchBytesLimit else {
            return try self.copy(batch, selection)
        }
        for range in batch.ranges(selection, textBytesLimit: Self.batchBytesLimit) {
            try self.copy(batch, Selection.part(range, of: selection))
        }
    }

    /// Appends a batch without copying it.
    func keep(_ batch: ColumnBatch) throws(QueryError) {
        try self.endBatch()
        self.rowCount += batch.count
        try self.store(batch)
    }

    /// Returns the rows written so far, and resets the writer for reuse.
    package func finish() throws(QueryError) -> HeldRows {
        try self.endBatch()
        var segments: [HeldRows.Segment] = []
        if let run = self.run {
            segments = [.disk(try run.finish())]
        } else if !self.batches.isEmpty {
            segments = [.memory(self.batches, Reservation(adopting: self.reservedBytes, of: self.context.memory))]
        }
        let rows = HeldRows(self.storages, segments: segments, rowCount: self.rowCount, byteCount: self.byteCount)
        (self.run, self.batches) = (nil, [])
        (self.reservedBytes, self.rowCount, self.byteCount, self.nextCapacity) = (0, 0, 0, 0)
        return rows
    }

    /// Returns whether a batch is compact enough to keep without copying.
    private static func isCompact(_ batch: ColumnBatch) -> Bool {
        batch.count >= ColumnBatch.rowLimit / 2 && batch.count <= ColumnBatch.rowLimit
            && batch.columns.allSatisfy {
                $0.owners.isEmpty && $0.byteCount <= batch.count * ($0.storage.width + 2)
            }
    }

    /// Appends rows that are known to contain little string data.
    func copy(_ batch: ColumnBatch, _ selection: Selection?) throws(QueryError) {
        let count = selection?.count ?? batch.count
        var start = 0
        while start < count {
            if self.builder == nil { self.builder = BatchBuilder(self.storages, capacity: self.nextCapacity) }
            let space = ColumnBatch.rowLimit - (self.builder?.count ?? 0)
            let added = min(space, count - start)
            self.builder?.append(batch, added == count ? selection : .part(start..<start + added, of: selection))
            self.bufferedBytes = self.builder?.byteCount ?? 0
            self.rowCount += added
            start += added
            if added == space || self.bufferedBytes > 2 * Self.batchBytesLimit { try self.endBatch() }
        }
    }

    /// Closes the current batch, and either reserves pool memory for it or spills it.
    func endBatch() throws(QueryError) {
        guard let batch = self.builder?.batch else { return }
        self.builder = nil
        self.bufferedBytes = 0
        self.nextCapacity = batch.count == ColumnBatch.rowLimit ? batch.count : 0
        try self.store(batch)
    }

    private func store(_ batch: ColumnBatch) throws(QueryError) {
        if let destination = self.owner?.destination {
            self.rowCount -= batch.count
            return try destination(batch, self.partition)
        }
        self.byteCount += batch.columns.reduce(0) {
            $0 + batch.count * ($1.storage.width + ($1.nulls == nil ? 0 : 1)) + $1.outOfLineByteCount
        }
        // Each column also needs memory for its descriptor, and for the header and padding of its buffer.
        let size = batch.byteCount + 32 + 160 * batch.columns.count
        while self.run == nil {
            if self.context.memory.reserveForHeldRows(size) {
                self.reservedBytes += size
                return self.batches.append(batch)
            }
            try (self.owner?.writer(holdingMoreThan: self.reservedBytes) ?? self).spill()
        }
        try self.write(batch)
    }

    /// Moves the complete batches to disk.
    ///
    /// All later batches are also written to disk.
    private func spill() throws(QueryError) {
        self.run = try self.context.spill.makeRun()
        for batch in self.batches { try self.write(batch) }
        self.batches = []
        self.context.memory.release(self.reservedBytes)
        self.reservedBytes = 0
    }

    private func write(_ batch: ColumnBatch) throws(QueryError) {
        try self.context.checkCancellation()
        let record = BatchCodec.encode(batch)
        try self.run?.append(record.bytes)
        withExtendedLifetime(record) {}
    }
}

extension MemoryBudget {
    /// Reserves memory unless that would leave less than a third of the pool for join tables.
    fileprivate func reserveForHeldRows(_ byteCount: Int) -> Bool {
        // Small results, such as that of a scalar subquery, are not worth spilling.
        let limit = byteCount <= 4 << 10 ? self.poolBytes - self.poolBytes / 4 : self.poolBytes - self.poolBytes / 3
        return self.reservedBytes + byteCount <= limit && self.reserve(byteCount)
    }
}

extension Selection {
    /// Returns a slice of a selection.
    ///
    /// A nil selection stands for all rows.
    static func part(_ range: Range<Int>, of selection: Selection?) -> Selection {
        guard let selection else { return Selection(range: range) }
        var part = Selection(capacity: range.count)
        let (from, to) = (selection.rows, part.rows)
        for index in 0..<range.count { to[index] = from[range.lowerBound &+ index] }
        part.count = range.count
        return part
    }
}

extension ColumnBatch {
    /// Returns the total length of the text in the selected rows, ignoring columns whose values are all inline.
    func textByteCount(_ selection: Selection?) -> Int {
        var total = 0
        for column in self.columns where column.storage == .bytes && !column.owners.isEmpty {
            let texts = column.texts
            if let selection {
                let rows = selection.rows
                for index in 0..<selection.count { total &+= texts[Int(rows[index])].count }
            } else {
                for row in 0..<self.count { total &+= texts[row].count }
            }
        }
        return total
    }

    /// Splits the selected rows into ranges that each contain at most `textBytesLimit` bytes of text.
    ///
    /// A single row may exceed the limit.
    func ranges(_ selection: Selection?, textBytesLimit: Int) -> [Range<Int>] {
        let texts = self.columns.filter { $0.storage == .bytes }.map(\.texts)
        let count = selection?.count ?? self.count
        var ranges: [Range<Int>] = []
        var (start, total) = (0, 0)
        for index in 0..<count {
            let row = selection.map { Int($0.rows[index]) } ?? index
            var size = 0
            for column in texts { size &+= column[row].count }
            if index > start, total + size > textBytesLimit {
                ranges.append(start..<index)
                (start, total) = (index, 0)
            }
            total += size
        }
        return ranges + [start..<count]
    }
}
