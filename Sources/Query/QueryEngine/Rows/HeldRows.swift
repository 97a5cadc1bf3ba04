package import Columns

/// An immutable sequence of batches, stored in memory, on disk or both.
///
/// Any number of threads may read the rows concurrently. Their memory and disk space are freed when the last reference
/// is released.
package final class HeldRows: Sendable {
    enum Segment: Sendable {
        case memory([ColumnBatch], Reservation?)
        case disk(any BatchRun)
    }

    package let storages: [Storage]
    package let rowCount: Int

    /// The size of the rows in bytes if they are loaded into one compact batch.
    package let byteCount: Int
    let segments: [Segment]

    init(_ storages: [Storage], segments: [Segment], rowCount: Int, byteCount: Int) {
        self.storages = storages
        self.segments = segments
        self.rowCount = rowCount
        self.byteCount = byteCount
    }

    /// Concatenates rows without copying them.
    package convenience init(_ storages: [Storage], joining parts: [HeldRows] = []) {
        self.init(
            storages,
            segments: parts.flatMap(\.segments),
            rowCount: parts.reduce(0) { $0 + $1.rowCount },
            byteCount: parts.reduce(0) { $0 + $1.byteCount }
        )
    }

    /// Wraps batches of 1 to `ColumnBatch.rowLimit` rows.
    ///
    /// The caller is responsible for their memory accounting.
    package convenience init(_ storages: [Storage], batches: [ColumnBatch]) {
        self.init(
            storages,
            segments: [.memory(batches, nil)],
            rowCount: batches.reduce(0) { $0 + $1.count },
            byteCount: batches.reduce(0) { $0 + $1.byteCount }
        )
    }

    /// Writes the rows to disk and returns the on-disk copy.
    package func spilled(_ context: OperatorContext) throws(QueryError) -> HeldRows {
        let (run, cursor) = (try context.spill.makeRun(), self.makeCursor())
        while let batch = try cursor.next() {
            let record = BatchCodec.encode(batch)
            defer { extendLifetime(record) }
            try run.append(record.bytes)
        }
        let segment = Segment.disk(try run.finish())
        return HeldRows(self.storages, segments: [segment], rowCount: self.rowCount, byteCount: self.byteCount)
    }

    /// Whether any of the rows are on disk.
    package var isSpilled: Bool { self.segments.contains { if case .disk = $0 { true } else { false } } }

    package func makeCursor() -> Cursor { Cursor(self) }

    /// Passes each batch to `body`, until it returns false.
    package func forEach(_ body: (ColumnBatch) throws(QueryError) -> Bool) throws(QueryError) {
        let cursor = self.makeCursor()
        while let batch = try cursor.next(), try body(batch) {}
    }

    /// A read position in a ``HeldRows`` value, for use by one thread.
    package final class Cursor {
        private let rows: HeldRows
        private var segment = 0
        private var index = 0
        private var reader: (any BatchRunReader)?

        init(_ rows: HeldRows) { self.rows = rows }

        /// Returns the next batch, which owns its memory and has 1 to `ColumnBatch.rowLimit` rows, or nil at the end.
        package func next() throws(QueryError) -> ColumnBatch? {
            while self.segment < self.rows.segments.count {
                switch self.rows.segments[self.segment] {
                case .memory(let batches, _):
                    if self.index < batches.count {
                        self.index += 1
                        return batches[self.index - 1]
                    }
                case .disk(let run):
                    if self.reader == nil { self.reader = try run.makeReader() }
                    if let record = try self.reader?.next() {
                        return try BatchCodec.decode(record, as: self.rows.storages)
                    }
                }
                self.segment += 1
                self.index = 0
                self.reader = nil
            }
            return nil
        }
    }
}

/// A reservation from the memory pool, which is returned on deinitialisation.
final class Reservation: Sendable {
    private let memory: MemoryBudget
    private let byteCount: Int

    init(adopting byteCount: Int, of memory: MemoryBudget) {
        self.memory = memory
        self.byteCount = byteCount
    }

    /// Reserves memory, or returns nil if the pool does not have enough.
    convenience init?(_ byteCount: Int, from memory: MemoryBudget) {
        guard memory.reserve(byteCount) else { return nil }
        self.init(adopting: byteCount, of: memory)
    }

    deinit { self.memory.release(self.byteCount) }
}
