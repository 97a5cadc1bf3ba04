package import Columns
package import Expressions

/// A helper that computes running states for one aggregate call.
///
/// It is available only if all of the call's states can be computed cumulatively.
package struct StateScanner {
    let layout: AggregateLayout
    private let accumulators: [any ScanningAccumulator]

    package init?(_ layout: AggregateLayout) {
        self.layout = layout
        self.accumulators = layout.states.compactMap { $0.makeAccumulator() as? any ScanningAccumulator }
        guard self.accumulators.count == layout.states.count else { return nil }
    }

    /// Returns running states, as ``ScanningAccumulator/scan(_:starts:isBackward:)`` does.
    package func scan(_ states: ColumnBatch, starts: Column, isBackward: Bool = false) throws(QueryError) -> ColumnBatch
    {
        var result: [Column] = []
        for (accumulator, columns) in zip(self.accumulators, self.layout.columns) {
            result += try accumulator.scan(Array(states.columns[columns]), starts: starts, isBackward: isBackward)
        }
        return ColumnBatch(result, count: states.count)
    }

    func result(from states: [Column]) throws(QueryError) -> Column {
        try self.layout.calls[0].result(from: states).droppingUnusedNulls
    }
}

/// A running aggregate, for window frames that start at the beginning of the partition.
///
/// Each result is the running state at the frame's last row.
final class RunningAggregate: WindowFunction {
    private let scanner: StateScanner
    private let frames: FrameCursor
    private let running: RowCursor

    /// Creates the aggregate, whose first partition continues from the state `before` if there is one.
    init(
        _ scanner: StateScanner,
        _ states: HeldRows,
        _ frames: FrameCursor,
        _ boundaries: WindowBoundaries,
        after before: ColumnBatch? = nil
    ) {
        self.scanner = scanner
        self.frames = frames
        let firstStart = before == nil ? 0 : 1
        let (cursor, partitions) = (states.makeCursor(), boundaries.partitions())
        var (position, last) = (0, before ?? ColumnBatch(states.storages.map { Column($0, [.null]) }, count: 1))
        self.running = RowCursor(states.storages, boundaries.context) { () throws(QueryError) in
            guard let batch = try cursor.next() else { return nil }
            // Carry over the previous batch's final running state by prepending it as an extra row.
            var rows = BatchBuilder(states.storages, capacity: batch.count + 1)
            rows.append(last)
            rows.append(batch)
            let (segments, first) = (try partitions.next(batch.count), position)
            let starts = Column.flagBuffer(count: rows.count) {
                $0 == 0 || segments[$0 - 1].start == first + $0 - 1 && segments[$0 - 1].start >= firstStart
            }
            let scanned = try scanner.scan(rows.batch, starts: Column(.byte, count: rows.count, values: starts))
            (position, last) = (position + batch.count, scanned[batch.count..<rows.count])
            return scanned[1..<rows.count]
        }
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        let lastRows = try self.frames.next(batch.count).map { $0.isEmpty ? -1 : $0.upperBound - 1 }
        return try self.scanner.result(from: self.running.gather(lastRows).columns)
    }
}

/// An aggregate that is computed from scratch for each distinct frame, in time proportional to the total size of those
/// frames.
final class RecomputedAggregate: WindowFunction {
    var batchRowLimit = ColumnBatch.rowLimit
    private let layout: AggregateLayout
    private let states: HeldRows
    private let buffer: RowBuffer
    private let frames: FrameCursor
    private let isWholePartition: Bool
    private let context: OperatorContext

    /// The size of the largest frame whose rows are kept in memory for the frames that overlap it.
    private let bufferRows: Int

    /// The previous batch's last window frame and its result.
    private var last: (frame: Range<Int>, result: Column)

    init(
        _ layout: AggregateLayout,
        _ states: HeldRows,
        _ frames: FrameCursor,
        isWholePartition: Bool,
        _ boundaries: WindowBoundaries
    ) {
        self.layout = layout
        self.states = states
        self.buffer = RowBuffer(states, boundaries.context)
        self.bufferRows = max(boundaries.fittingRowCount(of: states), ColumnBatch.rowLimit)
        self.frames = frames
        self.isWholePartition = isWholePartition
        self.context = boundaries.context
        self.last = (0..<0, Column(layout.calls[0].type.storage, [layout.calls[0].resultOfNoRows]))
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        var (distinct, indexes, previous) = ([Range<Int>](), [Int](), self.last.frame)
        for frame in try self.frames.next(batch.count) {
            if frame != previous { distinct.append(frame) }
            indexes.append(distinct.count)
            previous = frame
        }
        guard !distinct.isEmpty else { return self.last.result.gathered(Selection(rows: indexes)) }
        var results = ColumnBuilder(self.last.result.storage)
        results.append(self.last.result)
        let batches = try self.aggregate(distinct).results(groupCount: distinct.count)
        while let batch = try batches() { results.append(batch.columns[0]) }
        self.last = (previous, results.column[distinct.count..<results.count])
        return results.column.gathered(Selection(rows: indexes))
    }

    private func aggregate(_ frames: [Range<Int>]) throws(QueryError) -> GroupStates {
        let states = GroupStates(self.layout, context: self.context)
        var (positions, groups) = ([Int](), [Int]())
        func merge() throws(QueryError) {
            try self.context.checkCancellation()
            // A whole-partition frame is read only once, but other frames may overlap, so their rows must be kept.
            let start = self.isWholePartition ? positions[0] : frames[groups[0]].lowerBound
            let (held, base) = (try self.buffer.load(start..<max(start, (positions.max() ?? 0) + 1)), self.buffer.base)
            let rows = Selection(rows: positions.map { $0 - base })
            try states.merge(
                held.columns.map { $0.gatheredOrNull(rows) },
                into: Selection(rows: groups),
                groupCount: frames.count
            )
            (positions, groups) = ([], [])
        }
        for (group, frame) in frames.enumerated() {
            guard self.isWholePartition || frame.count <= self.bufferRows else {
                if !positions.isEmpty { try merge() }
                try RowCursor(self.states, self.context).read(frame) { batch, rows, _ throws(QueryError) in
                    let groups = Selection(rows: Array(repeating: group, count: rows.count))
                    try states.merge(batch[rows].columns, into: groups, groupCount: frames.count)
                }
                continue
            }
            for position in frame.isEmpty ? -1..<0 : frame {
                positions.append(position)
                groups.append(group)
                if positions.count == ColumnBatch.rowLimit { try merge() }
            }
        }
        if !positions.isEmpty { try merge() }
        return states
    }
}
