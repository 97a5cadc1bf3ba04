internal import Columns
internal import Expressions
internal import Pieces
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// The final phase of a window aggregation, which stores partial states per time slice and merges them when a window
/// closes.
///
/// Its input has the columns of a ``WindowLayout``. Small windows fire together, with the window as an additional key.
final class WindowAggregateOperator: TimedOperator {
    /// The maximum total number of partial states in windows that are fired together.
    ///
    /// A state is counted once for each window that contains it.
    private static let jointRowLimit = 8 * ColumnBatch.rowLimit

    /// The number of partial states at which a window is fired individually, using the cache of merged ranges.
    private static let cachedRowMinimum = 256

    let state: TimedState
    private let layout: WindowLayout
    private let grid: SliceGrid
    private let types: [SQLType]
    private let context: StreamContext
    private let slices: TimedRows
    private let checkpoints: TimedCheckpoints
    private let ranges: MergedRanges?
    private let results: WindowResults

    /// The first window that has not fired.
    private var nextWindow: Int64

    /// The window that is currently being fired individually, if any.
    private var firing: Int64?

    /// For each key group, the first window that had not fired before the restore.
    ///
    /// The array is empty once all groups have caught up.
    private var restoredWindows: [Int64] = []

    init(_ layout: WindowLayout, _ grid: SliceGrid, types: [SQLType], _ context: StreamContext) throws(QueryError) {
        let combiner: TimedRows.Combiner = { slice, batches throws(QueryError) in
            let merger = StateMerger(layout, context.batch)
            for batch in batches { try merger.add(batch) }
            return Array(AnyIterator { merger.next(slice: slice) })
        }
        (self.layout, self.grid, self.types, self.context) = (layout, grid, types, context)
        self.state = TimedState(context)
        self.slices = TimedRows(
            layout.types,
            time: layout.sliceColumn,
            budgetBytes: context.memoryBytes / 2,
            context,
            combiner: layout.isMergeable ? combiner : nil
        )
        self.checkpoints = self.state.add(self.slices, name: "slices", keys: Array(layout.keys.indices))
        if let change = context.aggregates.change {
            self.checkpoints.conversion = try SliceConversion(change, hadGaps: context.aggregates.hadGaps, to: layout)
        }
        self.ranges = MergedRanges(of: self.slices, layout, grid)
        self.results = try WindowResults(layout, context)
        self.nextWindow = grid.firstOpenWindow(at: .min)
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        var rows = try batch.appendedRows
        if let column = self.layout.gapColumn { rows.columns.insert(.missing(.int64, count: rows.count), at: column) }
        let (slices, counts) = (
            rows.columns[self.layout.sliceColumn].int64s, rows.columns[self.layout.countColumn].int64s
        )
        self.state.mergedCount &+= (0..<rows.count).reduce(-rows.count) { $0 &+ Int(counts[$1]) }
        let open: Int64 = self.grid.firstOpenWindow(at: self.state.watermark)
        let (first, last) = (
            self.grid.slices(ofWindow: open).lowerBound, self.grid.slices(ofWindow: open - 1).upperBound
        )
        let timely = Selection(rows.count) { slices[$0] >= first }
        for row in 0..<rows.count where slices[row] < first || slices[row] <= last {
            self.state.lateCount += Int(counts[row])
        }
        let kept = rows.keeping(timely)
        self.ranges?.invalidate(kept.columns[self.layout.sliceColumn])
        try self.slices.insert(kept)
    }

    func next() throws(QueryError) -> ChangeBatch? {
        guard self.results.isActive else { return try self.startFiring() ? .empty(self.types) : nil }
        guard var batch = try self.results.next() else { return .empty(self.types) }
        if let window = self.firing { batch.columns.append(.generated(count: batch.count) { _ in window }) }
        if !self.restoredWindows.isEmpty { batch = self.withoutRepetitions(batch) }
        batch = self.grid.withoutSkippedSteps(batch)
        defer { extendLifetime(batch) }
        let windows = batch.columns[batch.columns.count - 1].int64s
        var columns = self.layout.output.map { batch.columns[$0] }
        if self.layout.gapColumn != nil { self.hideGaps(in: &columns, of: batch) }
        let starts = Column.generated(count: batch.count) { self.grid.start(ofWindow: windows[$0]) }
        let ends = Column.generated(count: batch.count) { self.grid.end(ofWindow: windows[$0]) }
        columns.insert(contentsOf: [starts, ends], at: self.layout.keys.count)
        self.state.firingCount += batch.count
        return ChangeBatch(ColumnBatch(columns, count: batch.count))
    }

    /// Replaces the results of aggregates that have missed rows with NULL.
    private func hideGaps(in columns: inout [Column], of batch: ColumnBatch) {
        let (keyCount, gaps) = (
            self.layout.keys.count, batch.columns[self.layout.keys.count + self.layout.countCall + 1]
        )
        guard (0..<batch.count).contains(where: { !gaps.isNull($0) }) else { return }
        for index in keyCount..<columns.count {
            let bit = Int64(bitPattern: AggregateChange.gap(of: index - keyCount))
            var places = Selection(range: 0..<batch.count)
            for row in 0..<batch.count where !gaps.isNull(row) && gaps.int64s[row] & bit != 0 {
                places.rows[row] = Selection.noRow
            }
            places.count = batch.count
            columns[index] = columns[index].gatheredOrNull(places)
        }
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.state.finishRestoring(keeping: pieces)
        let windows = self.checkpoints.restoredWatermarks.map { $0.map(self.grid.firstOpenWindow(at:)) }
        let open = self.grid.firstOpenWindow(at: self.state.watermark)
        self.nextWindow = windows.reduce(open) { min($0, $1 ?? open) }
        if self.nextWindow < open { self.restoredWindows = windows.map { $0 ?? open } }
    }

    /// Starts firing the next closed, non-empty windows, or returns false if there are none.
    private func startFiring() throws(QueryError) -> Bool {
        let open = self.grid.firstOpenWindow(at: self.state.watermark)
        let earliest = self.slices.firstTimes.map { self.grid.firstWindow(of: $0.lowerBound) } ?? open
        let first = max(self.nextWindow, min(earliest, open))
        guard first < open else {
            (self.nextWindow, self.restoredWindows) = (first, [])
            return false
        }
        let last = try self.lastJointWindow(from: first, before: open)
        let span = self.span(first...last)
        if first < last {
            self.results.start(try self.expanded(span, into: first...last), hasWindows: true)
        } else if let ranges = self.ranges {
            self.results.start(try ranges.rows(ofWindow: first), hasWindows: false)
        } else {
            if self.grid.overlap > 1 { try self.slices.combine(in: span) }
            self.results.start(try self.slices.rows(in: span), hasWindows: false)
        }
        (self.firing, self.nextWindow) = (first < last ? nil : first, last + 1)
        try self.slices.remove(through: self.grid.slices(ofWindow: last + 1).lowerBound - 1)
        return true
    }

    private func span(_ windows: ClosedRange<Int64>) -> ClosedRange<Int64> {
        self.grid.slices(ofWindow: windows.lowerBound)
            .lowerBound...self.grid.slices(ofWindow: windows.upperBound).upperBound
    }

    private func lastJointWindow(from first: Int64, before open: Int64) throws(QueryError) -> Int64 {
        var last = first
        if self.ranges != nil, first + 1 < open {
            let limit = Self.cachedRowMinimum
            guard try self.slices.count(in: self.span(first...first), limit: limit) < limit else { return first }
        }
        while last + 1 < open {
            let candidate = min(last.clampedSum(Int64(clamping: 3 * Int128(last - first + 1))), open - 1)
            let limit = Self.jointRowLimit / Int(min(candidate.clampedSum(-first).clampedSum(1), self.grid.overlap))
            guard try self.slices.count(in: self.span(first...candidate), limit: limit) <= limit else { break }
            // A longer range would overflow. Stopping here is harmless, because the next firing skips empty windows.
            guard candidate.clampedSum(-first) < 1 << 61 else { break }
            last = candidate
        }
        return last
    }

    /// Replicates each partial state for every window in the range that contains it, replacing its slice number with
    /// the window number.
    private func expanded(_ span: ClosedRange<Int64>, into windows: ClosedRange<Int64>) throws(QueryError) -> HeldRows {
        let rows = try self.slices.rows(in: span).loaded()
        let slices = rows.columns[self.layout.sliceColumn].int64s
        var (copies, numbers) = (Selection(capacity: Self.jointRowLimit), Column(.int64, count: Self.jointRowLimit))
        for row in 0..<rows.count {
            var window = max(self.grid.firstWindow(of: slices[row]), windows.lowerBound)
            while window <= min(self.grid.lastWindow(of: slices[row]), windows.upperBound) {
                numbers.int64s[copies.count] = window
                copies.push(row)
                window += 1
            }
        }
        numbers.count = copies.count
        let result = rows.selecting(0..<self.layout.sliceColumn).gathered(copies).adding([numbers])
        extendLifetime(rows)
        return HeldRows(self.layout.storages, batches: result.limitedParts)
    }

    /// Filters out results that were already emitted before the restore.
    private func withoutRepetitions(_ batch: ColumnBatch) -> ColumnBatch {
        let hashes = StreamKeys.hashes(
            of: batch.selecting(self.layout.keys.indices),
            types: self.layout.keys.map(\.type)
        )
        defer { extendLifetime(hashes) }
        let windows = batch.columns[batch.columns.count - 1].int64s
        return batch.keeping(
            Selection(batch.count) { windows[$0] >= self.restoredWindows[KeyGroups.group(of: hashes.values[$0])] }
        )
    }
}
