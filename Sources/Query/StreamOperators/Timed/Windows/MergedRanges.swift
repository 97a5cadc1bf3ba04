internal import Columns
internal import QueryEngine

/// A cache of pre-merged states for aligned ranges of time slices, which lets a long window read a few ranges instead
/// of every slice.
///
/// A range at level `n` covers 8^n slices, so a window needs at most 14 ranges per level. The states use the batch
/// operators' memory pool and spill in the same way. They are not checkpointed.
final class MergedRanges {
    private struct Place: Hashable {
        let level: Int
        let index: Int64

        var slices: ClosedRange<Int64> {
            let shift = MergedRanges.levelBits * self.level
            return self.index << shift...((self.index + 1) << shift) - 1
        }
    }

    private static let levelBits = 3

    /// The minimum number of slices per window for which the cache saves work.
    private static let sliceMinimum: Int64 = 24

    private let slices: TimedRows
    private let layout: WindowLayout
    private let grid: SliceGrid
    private let levelCount: Int
    private var cache: [Place: HeldRows] = [:]

    /// The latest time slice that has been included in any cached range.
    private var lastSlice = Int64.min

    /// The cache size at which ranges before the current window are next evicted.
    private var cleanupCount = 0

    /// Creates a cache, or returns nil if it would not help.
    init?(of slices: TimedRows, _ layout: WindowLayout, _ grid: SliceGrid) {
        guard layout.isMergeable, grid.slicesPerWindow >= Self.sliceMinimum else { return nil }
        (self.slices, self.layout, self.grid) = (slices, layout, grid)
        self.levelCount = (63 - (grid.slicesPerWindow / 2).leadingZeroBitCount) / Self.levelBits
    }

    /// Removes the ranges that contain any of these slices.
    func invalidate(_ column: Column) {
        let values = column.int64s
        for row in 0..<column.count where values[row] <= self.lastSlice && (row == 0 || values[row] != values[row - 1])
        {
            for level in 1...self.levelCount {
                self.cache[Place(level: level, index: values[row] >> (Self.levelBits * level))] = nil
            }
        }
    }

    /// Returns the states of a window.
    ///
    /// Windows must be requested in ascending order.
    func rows(ofWindow window: Int64) throws(QueryError) -> HeldRows {
        let span = self.grid.slices(ofWindow: window)
        if self.cache.count >= self.cleanupCount {
            self.cache = self.cache.filter { $0.key.slices.lowerBound >= span.lowerBound }
            self.cleanupCount = self.cache.count + self.cache.count / 8 + 1
        }
        var (parts, start) = ([HeldRows](), span.lowerBound)
        while start <= span.upperBound {
            let fitting = 63 - (span.upperBound - start + 1).leadingZeroBitCount
            let level = min(min(start.trailingZeroBitCount, fitting) / Self.levelBits, self.levelCount)
            let place = Place(level: level, index: start >> (Self.levelBits * level))
            let end = level > 0 ? place.slices.upperBound : min(start | (1 << Self.levelBits - 1), span.upperBound)
            if level == 0 { try self.slices.combine(in: start...end) }
            parts.append(level > 0 ? try self.rows(of: place) : try self.slices.rows(in: start...end))
            start = end + 1
        }
        return HeldRows(self.slices.storages, joining: parts)
    }

    private func rows(of place: Place) throws(QueryError) -> HeldRows {
        if let rows = self.cache[place] { return rows }
        var parts: [HeldRows] = []
        let limit = ColumnBatch.rowLimit
        if try self.slices.count(in: place.slices, limit: limit) <= limit || place.level == 1 {
            parts = [try self.slices.rows(in: place.slices)]
        } else {
            for child in 0..<Int64(1) << Self.levelBits {
                parts.append(
                    try self.rows(of: Place(level: place.level - 1, index: place.index << Self.levelBits + child))
                )
            }
        }
        let rows = try self.merged(HeldRows(self.slices.storages, joining: parts))
        self.cache[place] = rows
        self.lastSlice = max(self.lastSlice, place.slices.upperBound)
        return rows
    }

    /// Merges the states by group.
    ///
    /// A group may appear more than once if the groups do not all fit in memory.
    private func merged(_ rows: HeldRows) throws(QueryError) -> HeldRows {
        let context = self.slices.context
        let (input, writer) = (rows.makeCursor(), HeldRowsWriter(rows.storages, context.batch))
        var merger = StateMerger(self.layout, context.batch)
        while true {
            let batch = try input.next()
            if let batch { try merger.add(batch) }
            guard batch == nil || merger.byteCount > context.memoryBytes / 4 else { continue }
            while let states = merger.next(slice: 0) { try writer.append(states) }
            if batch == nil { return try writer.finish() }
            merger = StateMerger(self.layout, context.batch)
        }
    }
}
