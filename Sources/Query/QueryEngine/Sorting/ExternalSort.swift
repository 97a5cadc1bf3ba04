package import Columns

/// A function that returns the next batch of a sequence, or nil at its end.
package typealias BatchSequence = () throws(QueryError) -> ColumnBatch?

/// A stable external merge sort, which spills sorted runs to disk if the rows exceed its memory limit.
package final class ExternalSort {
    /// The allowed range for the merge fan-in.
    ///
    /// The actual value depends on the memory limit.
    private static let fanInRange = 4...64

    /// The memory that a merge should have available for each run.
    private static let runBytes = 128 << 10

    private let schema: SortSchema
    private let limit: Int
    private let allowanceBytes: Int
    private let fanIn: Int
    private let context: OperatorContext
    private var buffer: SortBuffer

    /// The spilled runs in input order, each with its merge level.
    private var runs: [(run: any BatchRun, level: Int)] = []
    private var recordRowLimit = ColumnBatch.rowLimit

    package init(
        _ schema: SortSchema,
        limit: Int? = nil,
        allowanceBytes: Int,
        expectedCount: Int = 0,
        context: OperatorContext
    ) {
        self.schema = schema
        self.limit = limit ?? .max
        self.allowanceBytes = allowanceBytes
        self.fanIn = min(max(allowanceBytes / Self.runBytes, Self.fanInRange.lowerBound), Self.fanInRange.upperBound)
        self.context = context
        self.buffer = SortBuffer(schema, limit: limit, allowanceBytes: allowanceBytes, expectedCount: expectedCount)
    }

    package func append(_ batch: ColumnBatch) throws(QueryError) {
        if self.buffer.isFull { try self.spill() }
        self.buffer.append(batch)
    }

    /// Finishes the input and returns the sorted rows.
    package func finish() throws(QueryError) -> SortedRows {
        guard !self.runs.isEmpty else {
            let sorted = self.buffer.removeSorted()
            return .memory(sorted.rows, order: sorted.order)
        }
        if self.buffer.count > 0 { try self.spill() }
        while self.runs.count > self.fanIn { try self.mergeLast(min(self.runs.count - self.fanIn + 1, self.fanIn)) }
        return .runs(self.runs.map(\.run), self.schema, limit: self.limit)
    }

    private func spill() throws(QueryError) {
        // A merge holds one record of each run, both encoded and decoded.
        let recordBytes = max(self.allowanceBytes / self.fanIn, Self.runBytes) / 2
        let rowBytes = self.buffer.contentBytes / self.buffer.count + 1
        self.recordRowLimit = min(max(recordBytes / rowBytes, 1), ColumnBatch.rowLimit)
        self.runs.append((try self.writeBuffer(), 0))
        // Merging runs of equal size early keeps the number of files logarithmic in the size of the input.
        while self.runs.count > self.fanIn,
            self.runs[self.runs.count - self.fanIn].level == self.runs[self.runs.count - 1].level
        {
            try self.mergeLast(self.fanIn)
        }
    }

    private func writeBuffer() throws(QueryError) -> any BatchRun {
        let sorted = self.buffer.removeSorted()
        return try self.write(.memory(sorted.rows, order: sorted.order))
    }

    private func mergeLast(_ count: Int) throws(QueryError) {
        let inputs = Array(self.runs.suffix(count))
        let merged = try self.write(.runs(inputs.map(\.run), self.schema, limit: self.limit))
        self.runs.removeLast(count)
        self.runs.append((merged, inputs[0].level + 1))
    }

    private func write(_ rows: SortedRows) throws(QueryError) -> any BatchRun {
        let writer = try self.context.spill.makeRun()
        let next = try rows.read(Array(self.schema.storages.indices), batchRowLimit: self.recordRowLimit)
        while let batch = try next() {
            try self.context.checkCancellation()
            let record = BatchCodec.encode(batch)
            defer { extendLifetime(record) }
            try writer.append(record.bytes)
        }
        return try writer.finish()
    }
}

/// The result of a sort, which can be read any number of times.
package enum SortedRows {
    case memory(ColumnBatch, order: Selection)
    case runs([any BatchRun], SortSchema, limit: Int)

    /// Returns a reader for the given columns of the sorted rows.
    package func read(_ columns: [Int], batchRowLimit: Int = ColumnBatch.rowLimit) throws(QueryError) -> BatchSequence {
        var position = 0
        switch self {
        case .memory(let rows, let order):
            let rows = rows.selecting(columns: columns)
            return {
                let range = position..<min(position + batchRowLimit, order.count)
                position = range.upperBound
                return range.isEmpty ? nil : rows.gathered(order.selecting(Selection(range: range)))
            }
        case .runs(let runs, let schema, let limit):
            let merge = try RunMerge(runs, schema, columns: columns)
            return { () throws(QueryError) in
                let batch = try merge.next(atMost: min(batchRowLimit, limit - position))
                position += batch?.count ?? 0
                return batch
            }
        }
    }
}
