internal import Columns
internal import Expressions

/// The boundaries of the partitions and peer groups in sorted rows.
///
/// A peer group is a set of rows in a partition that have equal sort keys.
struct WindowBoundaries {
    let rowCount: Int

    /// The position after the last row of each partition.
    let partitionEnds: HeldRows
    let peerEnds: HeldRows

    /// The maximum number of rows in a block of a ``SlidingAggregate`` or an ``ExternalQuantile``.
    let blockRows: Int

    /// The memory that one function call may use.
    let allowanceBytes: Int
    let context: OperatorContext

    /// The memory for each sort of a function call, which reads one sort while it fills the next.
    var sortBytes: Int { self.allowanceBytes / 2 }

    /// Returns how many of the given rows one call may keep in a ``RowBuffer``, with `extraBytes` for each.
    func fittingRowCount(of rows: HeldRows, extraBytes: Int = 0) -> Int {
        // Half of a buffer may be obsolete, and its capacity doubles when it grows.
        self.allowanceBytes / (4 * (rows.byteCount / max(rows.rowCount, 1) + 1) + extraBytes)
    }

    func partitions() -> SegmentCursor { SegmentCursor(RowCursor(self.partitionEnds, self.context)) }
    func peers() -> SegmentCursor { SegmentCursor(RowCursor(self.peerEnds, self.context)) }
}

/// A writer that records the end position of each run of rows with equal keys.
struct SegmentWriter {
    private let ends: HeldRowsWriter
    private var detector = KeyChanges()
    private(set) var rowCount = 0

    init(_ context: OperatorContext) {
        self.ends = HeldRowsWriter([.int64], context)
    }

    mutating func append(keys: ColumnBatch) throws(QueryError) {
        let (changes, base) = (self.detector.next(keys), self.rowCount)
        if base == 0 { changes.flags[0] = 0 }
        let starts = Selection(whereTrue: changes)
        defer { extendLifetime(starts) }
        let rows = starts.rows
        let ends = Column.computed(.int64, count: starts.count) { Int64(base + Int(rows[$0])) }
        try self.ends.append(ColumnBatch([ends], count: ends.count))
        self.rowCount += keys.count
    }

    func finish() throws(QueryError) -> HeldRows {
        try self.ends.append(ColumnBatch([Column(.int64, [.int64(Int64(self.rowCount))])], count: 1))
        return try self.ends.finish()
    }
}

/// A window partition or a peer group.
struct Segment {
    /// The number of segments before this one, in all partitions.
    var index = -1
    var start = 0
    var end = 0
}

/// A cursor that returns the segment (partition or peer group) containing each row.
final class SegmentCursor {
    private let ends: RowCursor
    private var current = Segment()
    private var position = 0

    init(_ ends: RowCursor) {
        self.ends = ends
    }

    /// Returns the segments of the next rows.
    func next(_ count: Int) throws(QueryError) -> [Segment] {
        var (result, segment, first) = ([Segment](repeating: Segment(), count: count), self.current, self.position)
        var row = 0
        while row < count {
            try self.ends.seek(first + row == segment.end ? segment.index + 1 : segment.index)
            let (ends, base, limit) = (self.ends.batch.columns[0].int64s, self.ends.base, self.ends.batch.count)
            while row < count {
                if first + row == segment.end {
                    guard segment.index + 1 - base < limit else { break }
                    segment = Segment(
                        index: segment.index + 1,
                        start: segment.end,
                        end: Int(ends[segment.index + 1 - base])
                    )
                }
                result[row] = segment
                row += 1
            }
        }
        first += count
        (self.current, self.position) = (segment, first)
        return result
    }
}

/// A cursor that returns each row's window frame as a range of positions.
///
/// The start and the end never move backwards from one row to the next, even for empty frames.
final class FrameCursor {
    private let partitions: SegmentCursor
    private let start: BoundCursor
    private let end: BoundCursor
    private let rowCount: Int
    private var position = 0

    /// Creates a cursor.
    ///
    /// `encodedBounds` contains the sort key, followed by the value-based (`RANGE`) frame bounds.
    init(_ window: WindowCall, _ boundaries: WindowBoundaries, encodedBounds: HeldRows) {
        self.partitions = boundaries.partitions()
        self.start = BoundCursor(window.start, window.unit, isEnd: false, boundaries, encodedBounds)
        self.end = BoundCursor(window.end, window.unit, isEnd: true, boundaries, encodedBounds)
        self.rowCount = boundaries.rowCount
    }

    /// Returns the frames of the next rows.
    func next(_ count: Int) throws(QueryError) -> [Range<Int>] {
        let partitions = try self.partitions.next(count)
        let starts = try self.start.next(partitions, at: self.position)
        let ends = try self.end.next(partitions, at: self.position)
        self.position += count
        return (0..<count).map { row in
            let start = min(max(starts[row], partitions[row].start), partitions[row].end)
            return start..<min(max(ends[row], start), partitions[row].end)
        }
    }

    /// Returns the frames of the next `limit` rows, or of all remaining rows if there are fewer.
    func next(atMost limit: Int) throws(QueryError) -> [Range<Int>] {
        let end = min(self.position + limit, self.rowCount)
        var frames: [Range<Int>] = []
        while self.position < end { frames += try self.next(min(end - self.position, ColumnBatch.rowLimit)) }
        return frames
    }

    /// Reads all remaining frames and returns the number of rows in the largest.
    func largestSize() throws(QueryError) -> Int {
        var size = 0
        while self.position < self.rowCount {
            size = try self.next(atMost: ColumnBatch.rowLimit).reduce(size) { max($0, $1.count) }
        }
        return size
    }

    /// Returns the frames of the next rows, or an empty array at the end.
    ///
    /// The frames span at most twice as many rows as there are frames, so processing each spanned row takes linear time
    /// overall.
    func nextChunk() throws(QueryError) -> [Range<Int>] {
        var frames: [Range<Int>] = []
        while self.position < self.rowCount {
            frames += try self.next(atMost: ColumnBatch.rowLimit)
            if 2 * frames.count >= frames.extent.count { break }
        }
        return frames
    }
}

extension [Range<Int>] {
    /// The positions from the start of the first frame to the end of the last.
    var extent: Range<Int> { (self.first?.lowerBound ?? 0)..<(self.last?.upperBound ?? 0) }
}

/// A cursor that returns the start or end of each row's window frame, before it is clipped to the partition.
private final class BoundCursor {
    private enum Method {
        case unbounded
        case rows(offset: Int)
        case groups(offset: Int, SegmentCursor, ends: RowCursor, groupCount: Int)
        case value(keys: RowCursor, bounds: RowCursor)
    }

    private let method: Method
    private let isEnd: Bool

    /// The position that the previous search for a value-based (`RANGE`) bound reached.
    private var reached = 0

    init(
        _ bound: WindowCall.FrameBound,
        _ unit: WindowCall.FrameUnit,
        isEnd: Bool,
        _ boundaries: WindowBoundaries,
        _ encodedBounds: HeldRows
    ) {
        let context = boundaries.context
        var offset = 0
        if case .offset(let given) = bound { offset = given.clampedOffset }
        self.isEnd = isEnd
        self.method =
            switch bound {
            case .unbounded: .unbounded
            case .value: .value(keys: RowCursor(encodedBounds, context), bounds: RowCursor(encodedBounds, context))
            case .currentRow, .offset:
                unit == .rows
                    ? .rows(offset: offset)
                    : .groups(
                        offset: offset,
                        boundaries.peers(),
                        ends: RowCursor(boundaries.peerEnds, context),
                        groupCount: boundaries.peerEnds.rowCount
                    )
            }
    }

    func next(_ partitions: [Segment], at position: Int) throws(QueryError) -> [Int] {
        let isEnd = self.isEnd
        switch self.method {
        case .unbounded: return partitions.map { isEnd ? $0.end : $0.start }
        case .rows(let offset): return partitions.indices.map { position + $0 + offset + (isEnd ? 1 : 0) }
        case .groups(let offset, let peers, let ends, let groupCount):
            // Each peer group starts where the previous one ends.
            let groups = try peers.next(partitions.count)
            guard offset != 0 else { return groups.map { isEnd ? $0.end : $0.start } }
            return try ends.integers(at: groups.map { min($0.index + offset - (isEnd ? 0 : 1), groupCount - 1) })
        case .value(let keys, let bounds):
            let columns = try bounds.rows(position..<position + partitions.count).columns
            return try self.search(keys, for: columns[isEnd ? columns.count - 1 : 1], partitions)
        }
    }

    /// Finds the position of each row's frame bound.
    ///
    /// This is the first position whose key is greater than the bound or, for a frame start, greater than or equal to
    /// it.
    private func search(_ cursor: RowCursor, for bounds: Column, _ partitions: [Segment]) throws(QueryError) -> [Int] {
        var result = [Int](repeating: 0, count: partitions.count)
        let (limits, isEnd) = (bounds.texts, self.isEnd)
        var (position, keys, base, end) = (self.reached, limits, 0, 0)
        for (row, partition) in partitions.enumerated() {
            position = max(position, partition.start)
            while position < partition.end {
                if position >= end {
                    try cursor.seek(position)
                    (keys, base, end) = (cursor.batch.columns[0].texts, cursor.base, cursor.base + cursor.batch.count)
                }
                let key = keys[position - base]
                guard isEnd ? !limits[row].sortsBefore(key) : key.sortsBefore(limits[row]) else { break }
                position += 1
            }
            result[row] = position
        }
        self.reached = position
        return result
    }
}

extension Int64 {
    /// The value, clamped to a range that exceeds any number of rows but cannot overflow when it is added to a
    /// position.
    var clampedOffset: Int { Int(Swift.min(Swift.max(self, -(1 << 60)), 1 << 60)) }
}
