internal import Columns
internal import MemoryShare
internal import QueryEngine

/// A queue that buffers the output of a batch operator, which cannot be paused, and spills to disk if it exceeds its
/// memory limit.
///
/// It must be fully drained before it is refilled.
final class BatchQueue: BatchConsumer {
    /// The memory that a queue may always use, so that the output for an ordinary batch is never spilled.
    private static let minimumBytes = 4 << 20

    private let storages: [Storage]
    private let context: OperatorContext
    private let limitBytes: Int
    private var spilled: [HeldRows] = []
    private var cursor: HeldRows.Cursor?
    private var batches: [ColumnBatch] = []
    private var byteCount = 0
    private var isReading = false

    /// The total number of rows added so far.
    private(set) var totalRowCount = 0

    init(_ storages: [Storage], _ context: StreamContext) {
        self.storages = storages
        self.context = context.batch
        self.limitBytes = max(context.memoryBytes / 8, Self.minimumBytes)
    }

    var isSatisfied: Bool { false }

    /// The size of the text in the rows that are in memory.
    var textBytes: Int { self.batches.reduce(0) { $1.columns.reduce($0) { $0 + $1.outOfLineByteCount } } }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        guard batch.count > 0 else { return }
        if self.byteCount > MemoryShare.scaled(self.limitBytes) {
            self.spilled.append(try HeldRows(self.storages, batches: self.batches).spilled(self.context))
            (self.batches, self.byteCount) = ([], 0)
        }
        self.batches.append(batch)
        // String data is usually shared with the input or a table, so it is not counted.
        self.byteCount += batch.columns.reduce(64) { $0 + $1.values.byteCount }
        self.totalRowCount += batch.count
        self.isReading = false
    }

    func flush() {}

    /// Discards the rows that were added since the queue was last drained.
    func removeAll() { (self.spilled, self.batches, self.byteCount) = ([], [], 0) }

    func next() throws(QueryError) -> ColumnBatch? {
        if !self.isReading {
            if !self.spilled.isEmpty { self.cursor = HeldRows(self.storages, joining: self.spilled).makeCursor() }
            self.batches.reverse()
            (self.spilled, self.byteCount, self.isReading) = ([], 0, true)
        }
        if let batch = try self.cursor?.next() { return batch }
        self.cursor = nil
        return self.batches.popLast()
    }
}

/// A batch that is fed to an operator in slices, which shrink if each input row produces many rows or much text.
struct PacedInput {
    /// The target maximum number of output rows per slice.
    private static let outputRowLimit = 8 * ColumnBatch.rowLimit

    /// The target maximum size of the output text per slice.
    private static let textBytesLimit = 4 << 20

    private let isExpanding: Bool
    private let computesText: Bool
    private var batch: ColumnBatch?
    private var position = 0
    private var partRowCount: Int

    init(isExpanding: Bool, computesText: Bool = false) {
        (self.isExpanding, self.computesText) = (isExpanding, computesText)
        self.partRowCount = isExpanding || computesText ? 16 : ColumnBatch.rowLimit
    }

    var hasRows: Bool { self.batch != nil }

    mutating func begin(_ batch: ColumnBatch) { (self.batch, self.position) = (batch.count > 0 ? batch : nil, 0) }

    /// Passes the next slice to `body`, which adds its output to the queue.
    mutating func feed(_ queue: BatchQueue, _ body: (ColumnBatch) throws(QueryError) -> Void) throws(QueryError) {
        guard let batch = self.batch else { return }
        let (part, before) = (self.position..<min(self.position + self.partRowCount, batch.count), queue.totalRowCount)
        self.position = part.upperBound
        if part.upperBound == batch.count { self.batch = nil }
        do {
            try body(part.count == batch.count ? batch : batch[part])
        } catch {
            var error = error
            error.row = error.row.map { $0 + part.lowerBound }
            throw error
        }
        var fitting: Int = .max
        if self.isExpanding { fitting = Self.outputRowLimit * part.count / max(queue.totalRowCount - before, 1) }
        if self.computesText { fitting = min(fitting, Self.textBytesLimit * part.count / max(queue.textBytes, 1)) }
        self.partRowCount = max(min(fitting, 4 * self.partRowCount, ColumnBatch.rowLimit), 1)
    }
}
