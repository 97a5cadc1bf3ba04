internal import Columns
internal import MemoryShare
internal import QueryEngine

/// The partial phase of a window aggregation, which pre-aggregates rows by time slice and key before they are shuffled.
///
/// Its output has the columns of a ``WindowLayout``. If pre-aggregation would not pay off, rows are output
/// individually.
final class SliceAggregator {
    /// The number of time slices that are eligible for pre-aggregation, centred on the middle of the batch.
    private static let nearSliceCount = 64

    /// The minimum average number of rows per slice in a batch for pre-aggregation to be used.
    private static let sliceRowMinimum = 16

    /// The maximum size of the hash tables, beyond which pre-aggregation is too slow to pay off.
    private static let tableBytesLimit = 16 << 20

    /// The number of hash tables at which all of them are flushed.
    private static let tableCountLimit = 1_024

    /// The number of rows after which the operator checks whether pre-aggregation reduces the row count enough.
    private static let trialRowCount = 64 << 10

    /// The number of rows that bypass pre-aggregation after an unsuccessful trial, as a multiple of the number of rows
    /// in the trial.
    private static let bypassFactor = 16

    private let layout: WindowLayout
    private let evaluator: WindowEvaluator
    private let time: Int
    private let grid: SliceGrid
    private let context: OperatorContext
    private let limitBytes: Int
    private var tables: [Int64: StateMerger] = [:]

    /// The earliest time slice for which a hash table exists.
    private var firstSlice = Int64.max

    /// The latest time slice that belongs to a closed window.
    ///
    /// Partial states up to this slice must be sent.
    private var lastDueSlice = SliceGrid.unknownSlice
    private var singles: [ColumnBatch] = []
    private var sending: [(slice: Int64, table: StateMerger)] = []
    private var trial = (rowCount: 0, groupCount: 0)
    private var bypassCount = 0

    private(set) var byteCount = 0

    /// The number of rows that belonged to no window.
    private(set) var filteredCount = 0

    init(_ layout: WindowLayout, time: Int, _ grid: SliceGrid, _ context: StreamContext) throws(QueryError) {
        self.layout = layout
        self.evaluator = try WindowEvaluator(layout)
        self.time = time
        self.grid = grid
        self.context = context.batch
        self.limitBytes = min(context.memoryBytes / 2, Self.tableBytesLimit)
    }

    func take(_ batch: ColumnBatch) throws(QueryError) {
        var (batch, slices) = (batch, try self.grid.slices(of: batch.columns[self.time]))
        if let covered = self.grid.rowsInWindows(slices) {
            self.filteredCount += batch.count - covered.count
            (batch, slices) = (batch.gathered(covered), slices.gathered(covered))
        }
        guard batch.count > 0 else { return }
        let isBypassed = self.bypassCount > 0 || !self.layout.isMergeable
        self.bypassCount = max(self.bypassCount - batch.count, 0)
        for rows in try self.evaluator.evaluate(batch, slices: slices) {
            if isBypassed { self.singles.append(self.layout.widened(rows)) } else { try self.merge(rows) }
        }
        if self.byteCount > MemoryShare.scaled(self.limitBytes) || self.tables.count >= Self.tableCountLimit {
            self.flush()
        }
    }

    func advance(to watermark: Int64) {
        self.lastDueSlice = self.grid.slices(ofWindow: self.grid.firstOpenWindow(at: watermark) - 1).upperBound
        self.send(through: self.lastDueSlice)
    }

    func flush() { self.send(through: .max) }

    /// Returns the next batch of states that is ready to be sent.
    func next() -> ColumnBatch? {
        while let (slice, table) = self.sending.last {
            if let batch = table.next(slice: slice) { return batch }
            self.sending.removeLast()
        }
        return self.singles.isEmpty ? nil : self.singles.removeFirst()
    }

    private func merge(_ rows: ColumnBatch) throws(QueryError) {
        let column = rows.columns[self.layout.sliceColumn]
        defer { extendLifetime(column) }
        let (slices, bounds) = (column.int64s, column.bounds)
        if bounds.lowerBound == bounds.upperBound, bounds.lowerBound > self.lastDueSlice {
            return try self.merge(rows, slice: bounds.lowerBound)
        }
        let samples = [slices[0], slices[rows.count / 2], slices[rows.count - 1]].sorted()
        let far = Int64(Self.nearSliceCount)
        let base = max(samples[1].clampedSum(-far / 2), self.lastDueSlice + 1)
        let places = Column.generated(count: rows.count) {
            Int64(truncatingIfNeeded: min(UInt64(bitPattern: slices[$0] &- base), UInt64(far)))
        }
        let parts = places.rowsByValue(below: Self.nearSliceCount + 1)
        guard parts.count * Self.sliceRowMinimum <= max(rows.count, 4 * Self.sliceRowMinimum) else {
            return self.singles.append(self.layout.widened(rows))
        }
        for (place, selection) in parts {
            if place == Self.nearSliceCount {
                self.singles.append(self.layout.widened(rows.gathered(selection)))
            } else {
                let states = ColumnBatch(Array(rows.columns.dropLast()), count: rows.count)
                try self.merge(states.gathered(selection), slice: base + Int64(place))
            }
        }
    }

    private func merge(_ rows: ColumnBatch, slice: Int64) throws(QueryError) {
        let known = self.tables[slice]
        let table = known ?? StateMerger(self.layout, self.context)
        let before = known?.byteCount ?? 0
        if known == nil {
            self.tables[slice] = table
            self.firstSlice = min(self.firstSlice, slice)
        }
        try table.add(rows)
        self.byteCount += table.byteCount - before
    }

    private func send(through last: Int64) {
        guard self.firstSlice <= last else { return }
        let slices = self.tables.keys.sorted()
        for slice in slices.reversed() where slice <= last {
            guard let table = self.tables.removeValue(forKey: slice) else { continue }
            self.byteCount -= table.byteCount
            self.trial = (self.trial.rowCount + table.rowCount, self.trial.groupCount + table.groupCount)
            self.sending.append((slice, table))
        }
        self.firstSlice = slices.first { $0 > last } ?? .max
        guard self.trial.rowCount >= Self.trialRowCount else { return }
        if 5 * self.trial.groupCount > 4 * self.trial.rowCount {
            self.bypassCount = Self.bypassFactor * self.trial.rowCount
        }
        self.trial = (0, 0)
    }
}
