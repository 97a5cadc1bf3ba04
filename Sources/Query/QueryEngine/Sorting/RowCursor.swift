internal import Columns

/// A forward-only cursor that accesses rows by position in a sequence of batches, keeping one batch in memory.
final class RowCursor {
    private let storages: [Storage]
    private let context: OperatorContext
    private let next: BatchSequence
    private(set) var batch = ColumnBatch([], count: 0)

    /// The position of the first row of ``batch``.
    private(set) var base = 0

    init(_ storages: [Storage], _ context: OperatorContext, _ next: @escaping BatchSequence) {
        self.storages = storages
        self.context = context
        self.next = next
    }

    convenience init(_ rows: HeldRows, _ context: OperatorContext) {
        self.init(rows.storages, context, rows.makeCursor().next)
    }

    /// Advances to the batch that contains the given row position.
    func seek(_ position: Int) throws(QueryError) {
        precondition(position >= self.base, "a cursor cannot move backwards")
        while position >= self.base + self.batch.count {
            try self.context.checkCancellation()
            guard let batch = try self.next() else {
                throw QueryError(
                    "damaged-rows",
                    "cannot read intermediate rows: some of the rows are missing",
                    cause: .transient
                )
            }
            self.base += self.batch.count
            self.batch = batch
        }
    }

    /// Calls `body` for each batch that overlaps a range of positions, passing the overlapping rows and the batch's
    /// position.
    func read(
        _ positions: Range<Int>,
        _ body: (ColumnBatch, Range<Int>, _ base: Int) throws(QueryError) -> Void
    ) throws(QueryError) {
        var position = positions.lowerBound
        while position < positions.upperBound {
            try self.seek(position)
            let end = min(positions.upperBound, self.base + self.batch.count)
            try body(self.batch, position - self.base..<end - self.base, self.base)
            position = end
        }
    }

    /// Returns the rows in a range of positions.
    func rows(_ positions: Range<Int>) throws(QueryError) -> ColumnBatch {
        try self.seek(positions.lowerBound)
        if positions.upperBound <= self.base + self.batch.count {
            return self.batch[positions.lowerBound - self.base..<positions.upperBound - self.base]
        }
        var builder = BatchBuilder(self.storages, capacity: positions.count)
        try self.read(positions) { batch, rows, _ in builder.append(batch[rows]) }
        return builder.batch
    }

    /// Returns the rows at the given positions, which must be in non-decreasing order.
    ///
    /// A negative position yields NULL.
    func gather(_ positions: [Int]) throws(QueryError) -> ColumnBatch {
        var builder = BatchBuilder(self.storages, capacity: positions.count)
        var (places, pending) = (Selection(capacity: positions.count), Selection(capacity: positions.count))
        let (place, rows) = (places.rows, pending.rows)
        var (base, end, last, distinctCount) = (self.base, self.base + self.batch.count, -1, 0)
        for (index, position) in positions.enumerated() {
            if position >= end {
                if pending.count > 0 { builder.append(self.batch, pending) }
                try self.seek(position)
                (base, end, pending.count) = (self.base, self.base + self.batch.count, 0)
            }
            if position >= 0, position != last {
                rows[pending.count] = UInt32(position - base)
                (pending.count, distinctCount, last) = (pending.count + 1, distinctCount + 1, position)
            }
            place[index] = position < 0 ? Selection.noRow : UInt32(truncatingIfNeeded: distinctCount - 1)
        }
        if pending.count > 0 { builder.append(self.batch, pending) }
        places.count = positions.count
        guard distinctCount < positions.count else { return builder.batch }
        return ColumnBatch(builder.batch.columns.map { $0.gatheredOrNull(places) }, count: positions.count)
    }

    /// Returns the values of the first column at the given positions, as ``gather(_:)`` does, with 0 for a negative
    /// position.
    func integers(at positions: [Int]) throws(QueryError) -> [Int] {
        var result = positions
        var index = 0
        while index < result.count {
            guard result[index] >= 0 else {
                result[index] = 0
                index += 1
                continue
            }
            try self.seek(result[index])
            let (values, base, end) = (self.batch.columns[0].int64s, self.base, self.base + self.batch.count)
            while index < result.count, result[index] < end {
                precondition(result[index] < 0 || result[index] >= base, "a cursor cannot move backwards")
                result[index] = result[index] < 0 ? 0 : Int(values[result[index] - base])
                index += 1
            }
        }
        return result
    }
}

/// A reader that keeps a range of rows in memory.
///
/// The start of the range only moves forwards.
final class RowBuffer {
    private let cursor: RowCursor
    private let storages: [Storage]
    private var builder: BatchBuilder

    /// The position of the first buffered row.
    private(set) var base = 0

    init(_ rows: HeldRows, _ context: OperatorContext) {
        self.cursor = RowCursor(rows, context)
        self.storages = rows.storages
        self.builder = BatchBuilder(rows.storages)
    }

    /// Loads the rows in the given range and returns all buffered rows, starting at ``base``.
    func load(_ positions: Range<Int>) throws(QueryError) -> ColumnBatch {
        let obsolete = positions.lowerBound - self.base
        if obsolete > max(self.builder.count / 2, ColumnBatch.rowLimit) {
            let held = self.builder.batch
            self.builder = BatchBuilder(self.storages)
            if obsolete < held.count { self.builder.append(held[obsolete..<held.count]) }
            self.base = positions.lowerBound
        }
        let end = self.base + self.builder.count
        try self.cursor.read(end..<max(end, positions.upperBound)) { batch, rows, _ in self.builder.append(batch[rows])
        }
        return self.builder.batch
    }

    /// Loads and returns the rows in the given range.
    func rows(_ positions: Range<Int>) throws(QueryError) -> ColumnBatch {
        let held = try self.load(positions)
        return held[positions.lowerBound - self.base..<positions.upperBound - self.base]
    }
}
