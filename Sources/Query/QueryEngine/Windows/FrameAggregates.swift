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

    init(_ scanner: StateScanner, _ states: HeldRows, _ frames: FrameCursor, _ boundaries: WindowBoundaries) {
        self.scanner = scanner
        self.frames = frames
        let (cursor, partitions) = (states.makeCursor(), boundaries.partitions())
        var (position, last) = (0, ColumnBatch(states.storages.map { Column($0, [.null]) }, count: 1))
        self.running = RowCursor(states.storages, boundaries.context) { () throws(QueryError) in
            guard let batch = try cursor.next() else { return nil }
            // Carry over the previous batch's final running state by prepending it as an extra row.
            var rows = BatchBuilder(states.storages, capacity: batch.count + 1)
            rows.append(last)
            rows.append(batch)
            let (segments, first) = (try partitions.next(batch.count), position)
            let starts = Column.flagBuffer(count: rows.count) { $0 == 0 || segments[$0 - 1].start == first + $0 - 1 }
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

/// A quantile over sliding window frames, which tracks the ranks of the current frame's values in a Fenwick tree.
final class SlidingQuantile: WindowFunction {
    private let output: RowCursor

    init(
        _ quantile: Quantile,
        _ state: AggregateState,
        _ values: HeldRows,
        _ frames: FrameCursor,
        _ boundaries: WindowBoundaries
    ) {
        let order = KeyOrder(isDescending: state.kind == .sortedValues(isDescending: true))
        self.output = frames.results(state.types[0], of: values, boundaries.context) { frames, values in
            let sorted = RadixSort.order(values.columns, [order], count: values.count)
            defer { extendLifetime((sorted, values)) }
            let (rows, nulls) = (sorted.rows, values.columns[0].nullFlags)
            var (ranks, tree) = ([Int](repeating: 0, count: values.count), FenwickTree(count: values.count))
            for rank in ranks.indices { ranks[Int(rows[rank])] = rank }
            var (held, counts, picks) = (0..<0, [Int](), [Int]())
            for frame in frames {
                for row in held.upperBound..<frame.upperBound where nulls?[row] != 1 { tree.add(1, at: ranks[row]) }
                for row in held.lowerBound..<frame.lowerBound where nulls?[row] != 1 { tree.add(-1, at: ranks[row]) }
                held = frame
                let places = quantile.places(among: tree.total)
                counts.append(tree.total)
                picks.append(tree.total == 0 ? -1 : Int(rows[tree.index(ofPlace: places.lower)]))
                picks.append(tree.total == 0 ? -1 : Int(rows[tree.index(ofPlace: places.upper)]))
            }
            return quantile.results(pairs: values.columns[0].gatheredOrNull(Selection(rows: picks)), counts: counts)
        }
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        try self.output.rows(position..<position + batch.count).columns[0]
    }
}

/// A multiset of indexes that finds its k-th smallest element in logarithmic time.
private struct FenwickTree {
    private var sums: [Int]
    private(set) var total = 0

    init(count: Int) {
        self.sums = Array(repeating: 0, count: count + 1)
    }

    mutating func add(_ amount: Int, at index: Int) {
        self.total += amount
        var node = index + 1
        while node < self.sums.count {
            self.sums[node] += amount
            node += node & -node
        }
    }

    func index(ofPlace place: Int) -> Int {
        var (node, remaining, step) = (0, place, 1 << (Int.bitWidth - 1 - self.sums.count.leadingZeroBitCount))
        while step > 0 {
            if node + step < self.sums.count, self.sums[node + step] <= remaining {
                node += step
                remaining -= self.sums[node]
            }
            step /= 2
        }
        return node
    }
}

extension FrameCursor {
    /// Returns a cursor over results that are computed for a chunk of frames at a time.
    ///
    /// `compute` receives the rows that the frames span, and the frames as ranges of those rows.
    fileprivate func results(
        _ type: SQLType,
        of rows: HeldRows,
        _ context: OperatorContext,
        _ compute: @escaping ([Range<Int>], ColumnBatch) throws(QueryError) -> Column
    ) -> RowCursor {
        let buffer = RowBuffer(rows, context)
        return RowCursor([type.storage], context) { () throws(QueryError) in
            let frames = try self.nextChunk()
            guard !frames.isEmpty else { return nil }
            let span = frames.extent
            let column = try compute(
                frames.map { $0.lowerBound - span.lowerBound..<$0.upperBound - span.lowerBound },
                buffer.rows(span)
            )
            return ColumnBatch([column], count: frames.count)
        }
    }
}

/// An aggregate that is computed from scratch for each distinct frame, in time proportional to the total size of those
/// frames.
final class RecomputedAggregate: WindowFunction {
    private let layout: AggregateLayout
    private let states: RowBuffer
    private let frames: FrameCursor
    private let isWholePartition: Bool
    private let context: OperatorContext

    /// The previous batch's last window frame and its result.
    private var last: (frame: Range<Int>, result: Column)

    init(
        _ layout: AggregateLayout,
        _ states: HeldRows,
        _ frames: FrameCursor,
        isWholePartition: Bool,
        _ context: OperatorContext
    ) {
        self.layout = layout
        self.states = RowBuffer(states, context)
        self.frames = frames
        self.isWholePartition = isWholePartition
        self.context = context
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
            let (held, base) = (try self.states.load(start..<max(start, (positions.max() ?? 0) + 1)), self.states.base)
            let rows = Selection(rows: positions.map { $0 - base })
            try states.merge(
                held.columns.map { $0.gatheredOrNull(rows) },
                into: Selection(rows: groups),
                groupCount: frames.count
            )
            (positions, groups) = ([], [])
        }
        for (group, frame) in frames.enumerated() {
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
