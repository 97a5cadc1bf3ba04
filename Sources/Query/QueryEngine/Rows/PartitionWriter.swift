package import Columns

/// A writer that partitions rows by key, preserving their order within each partition.
///
/// The incomplete batches of all partitions use at most half of an operator's memory allowance. If the pool is
/// exhausted, the partition that holds the most memory is spilled first.
package final class PartitionWriter {
    /// The minimum memory for incomplete batches, below which spilled records would be too small to be efficient.
    private static let minimumBufferBytes = 64 << 10

    private let storages: [Storage]
    private let keys: [Int]
    private let seed: UInt64
    private let context: OperatorContext
    private let bufferBytesLimit: Int
    private var writers: [HeldRowsWriter?]

    /// A function that receives each complete batch and its partition.
    ///
    /// If it is set, the writer keeps no rows.
    package var destination: ((ColumnBatch, Int) throws(QueryError) -> Void)?

    /// Creates a writer.
    ///
    /// Shuffles between stages use seed 0. Repartitioning requires a seed that has not yet been used for the same rows.
    package init(_ storages: [Storage], keys: [Int], partitionCount: Int, seed: UInt64, _ context: OperatorContext) {
        self.storages = storages
        self.keys = keys
        self.seed = seed
        self.context = context
        self.bufferBytesLimit = max(context.memory.operatorBytes / 2, Self.minimumBufferBytes)
        self.writers = Array(repeating: nil, count: partitionCount)
    }

    package func append(_ batch: ColumnBatch) throws(QueryError) {
        guard self.writers.count > 1 else { return try self.append(batch, to: 0) }
        let hashes = RowHashes(of: self.keys.map { batch.columns[$0] }, count: batch.count, seed: self.seed)
        let (values, count) = (hashes.values, UInt64(truncatingIfNeeded: self.writers.count))
        for row in 0..<batch.count { values[row] = ((values[row] &>> 32) &* count) &>> 32 }
        try self.append(batch, values)
        withExtendedLifetime(hashes) {}
    }

    /// Appends each row to the partition that an `int64` column names.
    package func append(_ batch: ColumnBatch, toPartitions partitions: Column) throws(QueryError) {
        try self.append(batch, partitions.values.cells(UInt64.self))
        withExtendedLifetime(partitions) {}
    }

    private func append(_ batch: ColumnBatch, _ partitions: Cells<UInt64>) throws(QueryError) {
        let (order, ends) = Self.sort(partitions, count: batch.count, partitionCount: self.writers.count)
        let isSmall = batch.textByteCount(nil) <= HeldRowsWriter.batchBytesLimit
        var part = Selection(capacity: batch.count)
        let (from, to) = (order.rows, part.rows)
        var start = 0
        for (partition, end) in ends.enumerated() where end > start {
            part.count = end - start
            for index in 0..<part.count { to[index] = from[start &+ index] }
            let writer = self.writer(partition)
            if isSmall { try writer.copy(batch, part) } else { try writer.append(batch, part) }
            start = end
        }
        withExtendedLifetime(order) {}
        try self.limitBuffers()
    }

    /// Appends a whole batch to one partition, regardless of its keys.
    package func append(_ batch: ColumnBatch, to partition: Int) throws(QueryError) {
        try self.writer(partition).append(batch)
        if self.writers.count > 1 { try self.limitBuffers() }
    }

    /// Does the same for a batch that shares no memory with another one, and keeps a large one without copying it.
    package func adopt(_ batch: ColumnBatch, in partition: Int) throws(QueryError) {
        guard (ColumnBatch.rowLimit / 4...ColumnBatch.rowLimit).contains(batch.count) else {
            return try self.append(batch, to: partition)
        }
        try self.writer(partition).keep(batch)
    }

    /// Returns the rows of each partition, and resets the writer for reuse.
    package func finish() throws(QueryError) -> [HeldRows] {
        // Close all batches first, because a finished partition cannot be spilled to free memory for a smaller one.
        for writer in self.writers { try writer?.endBatch() }
        let empty = HeldRows(self.storages)
        var partitions: [HeldRows] = []
        for writer in self.writers { partitions.append(try writer?.finish() ?? empty) }
        return partitions
    }

    /// Returns the writer that uses the most pool memory, if it uses more than the given amount.
    func writer(holdingMoreThan byteCount: Int) -> HeldRowsWriter? {
        var largest: HeldRowsWriter?
        for case let writer? in self.writers where writer.reservedBytes > largest?.reservedBytes ?? byteCount {
            largest = writer
        }
        return largest
    }

    private func writer(_ partition: Int) -> HeldRowsWriter {
        if let writer = self.writers[partition] { return writer }
        let writer = HeldRowsWriter(self.storages, self.context)
        (writer.owner, writer.partition) = (self, partition)
        self.writers[partition] = writer
        return writer
    }

    private func limitBuffers() throws(QueryError) {
        var total = self.writers.reduce(0) { $0 + ($1?.bufferedBytes ?? 0) }
        guard total > self.bufferBytesLimit else { return }
        for writer in self.writers.compactMap({ $0 }).sorted(by: { $0.bufferedBytes > $1.bufferedBytes }) {
            total -= writer.bufferedBytes
            try writer.endBatch()
            if total <= self.bufferBytesLimit { return }
        }
    }

    /// Sorts the rows by partition, and returns that order together with the end offset of each partition.
    private static func sort(_ values: Cells<UInt64>, count: Int, partitionCount: Int) -> (Selection, [Int]) {
        let buffer = Buffer(byteCount: partitionCount * 8, isZeroed: true)
        let order = Selection(capacity: count)
        let (offsets, rows) = (buffer.cells(Int.self), order.rows)
        for row in 0..<count { offsets[Int(truncatingIfNeeded: values[row])] &+= 1 }
        var total = 0
        for partition in 0..<partitionCount { (offsets[partition], total) = (total, total + offsets[partition]) }
        for row in 0..<count {
            let partition = Int(truncatingIfNeeded: values[row])
            rows[offsets[partition]] = UInt32(truncatingIfNeeded: row)
            offsets[partition] &+= 1
        }
        defer { withExtendedLifetime(buffer) {} }
        return (order, (0..<partitionCount).map { offsets[$0] })
    }
}
