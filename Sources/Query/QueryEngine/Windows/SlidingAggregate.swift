internal import Columns
internal import Expressions

/// An aggregate over sliding window frames, which needs neither an inverse operation nor a whole frame in memory.
///
/// The rows are divided into blocks. Only the blocks in which the current frames start and end are in memory, and each
/// block between them is represented by one state.
final class SlidingAggregate: WindowFunction {
    private let scanner: StateScanner
    private let storages: [Storage]
    private let frames: FrameCursor
    private let boundaries: WindowBoundaries
    private let blockRows: Int
    private let heads: RowBuffer
    private let tails: RowBuffer

    /// The merged state of each block, starting with block number ``firstTotal``.
    private var totals: BatchBuilder
    private var firstTotal = 0

    private lazy var output = RowCursor([self.scanner.layout.calls[0].type.storage], self.boundaries.context) {
        [unowned self] () throws(QueryError) in try self.nextResults()
    }

    init(_ scanner: StateScanner, _ states: HeldRows, _ frames: FrameCursor, _ boundaries: WindowBoundaries) {
        self.scanner = scanner
        self.storages = states.storages
        self.frames = frames
        self.boundaries = boundaries
        // Wide states need smaller blocks, but below the square root the blocks' totals would take more memory.
        let (fitting, root) = (boundaries.fittingRowCount(of: states) / 2, Double(states.rowCount).squareRoot())
        self.blockRows = min(boundaries.blockRows, max(fitting, Int(root), 1))
        self.heads = RowBuffer(states, boundaries.context)
        self.tails = RowBuffer(states, boundaries.context)
        self.totals = BatchBuilder(states.storages)
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        try self.output.rows(position..<position + batch.count).columns[0]
    }

    /// Returns the results of the next block of rows, or nil at the end.
    private func nextResults() throws(QueryError) -> ColumnBatch? {
        let size = self.blockRows
        let frames = try self.frames.next(atMost: size)
        guard !frames.isEmpty else { return nil }
        var (results, start) = (ColumnBuilder(self.scanner.layout.calls[0].type.storage, capacity: frames.count), 0)
        while start < frames.count {
            // The frames that skip the same blocks are computed together.
            let first = frames[start].lowerBound / size + 1
            let skipped = first..<max(first, frames[start].upperBound / size)
            let end = frames[start...].firstIndex {
                $0.lowerBound >= first * size || $0.upperBound >= (skipped.upperBound + 1) * size
            }
            let run = Array(frames[start..<(end ?? frames.count)])
            results.append(try self.results(of: run, skipping: skipped))
            start += run.count
        }
        return ColumnBatch([results.column], count: frames.count)
    }

    /// Returns the results of frames that all contain the given blocks.
    private func results(of frames: [Range<Int>], skipping blocks: Range<Int>) throws(QueryError) -> Column {
        try self.boundaries.context.checkCancellation()
        let (extent, size) = (frames.extent, self.blockRows)
        guard !blocks.isEmpty else {
            let base = extent.lowerBound
            return try self.slide(frames.map { $0.lowerBound - base..<$0.upperBound - base }, self.heads.rows(extent))
        }
        var states = BatchBuilder(self.storages)
        states.append(try self.heads.rows(extent.lowerBound..<blocks.lowerBound * size))
        states.append(try self.total(ofBlocks: blocks))
        let shift = blocks.upperBound * size - states.count
        states.append(try self.tails.rows(blocks.upperBound * size..<extent.upperBound))
        return try self.slide(frames.map { $0.lowerBound - extent.lowerBound..<$0.upperBound - shift }, states.batch)
    }

    /// Returns the merged state of a range of blocks, which must not start or end before the previous range.
    private func total(ofBlocks blocks: Range<Int>) throws(QueryError) -> ColumnBatch {
        if blocks.lowerBound > self.firstTotal + self.totals.count {
            (self.totals, self.firstTotal) = (BatchBuilder(self.storages), blocks.lowerBound)
        }
        let size = self.blockRows
        for block in self.firstTotal + self.totals.count..<blocks.upperBound {
            self.totals.append(try self.total(of: self.tails.rows(block * size..<(block + 1) * size)))
        }
        let positions = blocks.lowerBound - self.firstTotal..<blocks.upperBound - self.firstTotal
        return try self.total(of: self.totals.batch[positions])
    }

    private func total(of states: ColumnBatch) throws(QueryError) -> ColumnBatch {
        let starts = Column(.byte, count: states.count, values: Column.flagBuffer(count: states.count) { $0 == 0 })
        return try self.scanner.scan(states, starts: starts)[states.count - 1..<states.count]
    }

    /// Computes frames over states in memory, in linear time.
    ///
    /// Pivots are chosen so that each frame contains one. The frame's state is then the backward running state from the
    /// pivot to its first row, merged with the forward running state from the pivot to its last row.
    private func slide(_ frames: [Range<Int>], _ states: ColumnBatch) throws(QueryError) -> Column {
        let starts = Column(.byte, count: states.count, values: Buffer(byteCount: states.count, isZeroed: true))
        let flags = starts.flags
        var (pivot, firstRows, lastRows) = (0, [Int](), [Int]())
        for frame in frames {
            if frame.lowerBound > pivot { pivot = frame.upperBound }
            if pivot < states.count { flags[pivot] = 1 }
            firstRows.append(frame.lowerBound < pivot ? frame.lowerBound : -1)
            lastRows.append(frame.upperBound > pivot ? frame.upperBound - 1 : -1)
        }
        let merged = GroupStates(self.scanner.layout, context: self.boundaries.context)
        let groups = Selection(range: frames.indices)
        for (isBackward, rows) in [(true, Selection(rows: firstRows)), (false, Selection(rows: lastRows))] {
            let running = try self.scanner.scan(states, starts: starts, isBackward: isBackward)
            try merged.merge(running.columns.map { $0.gatheredOrNull(rows) }, into: groups, groupCount: frames.count)
        }
        return try self.scanner.result(from: merged.states(of: frames.indices))
    }
}
