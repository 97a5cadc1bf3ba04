internal import Columns

/// `count(DISTINCT x)` over sliding window frames, whose time and memory do not depend on their size.
///
/// Two sorts link each row to the previous and the next row with the same value. A row that enters or leaves the frame
/// changes the count only if that neighbour is outside the frame.
final class SlidingDistinctCount: WindowFunction {
    private let frames: FrameCursor
    private let previous: RowCursor
    private let following: RowCursor
    private var held = 0..<0
    private var count = 0

    init(_ values: HeldRows, of type: SQLType, _ frames: FrameCursor, _ boundaries: WindowBoundaries) throws(QueryError)
    {
        let links = try Self.links(Self.sorted(values, of: type, boundaries), boundaries)
        self.frames = frames
        self.previous = RowCursor([.int64], boundaries.context, try links.read([1]))
        self.following = RowCursor([.int64], boundaries.context, try links.read([2]))
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        var (results, held, count) = ([Int](), self.held, self.count)
        for frame in try self.frames.next(batch.count) {
            try self.previous.read(held.upperBound..<frame.upperBound) { batch, rows, _ in
                let links = batch.columns[0].int64s
                for row in rows where Int(links[row]) < held.lowerBound { count += 1 }
            }
            try self.following.read(held.lowerBound..<frame.lowerBound) { batch, rows, _ in
                let links = batch.columns[0].int64s
                for row in rows where Int(links[row]) >= frame.upperBound { count -= 1 }
            }
            held = frame
            results.append(count)
        }
        (self.held, self.count) = (held, count)
        return Column(integers: results)
    }

    /// Returns the values and their positions, ordered by both.
    private static func sorted(
        _ values: HeldRows,
        of type: SQLType,
        _ boundaries: WindowBoundaries
    ) throws(QueryError) -> SortedRows {
        let schema = SortSchema(storages: [type.storage, .int64], keys: [0, 1], orders: [KeyOrder(), KeyOrder()])
        let sort = ExternalSort(schema, allowanceBytes: boundaries.sortBytes, context: boundaries.context)
        let cursor = values.makeCursor()
        var start = 0
        while let batch = try cursor.next() {
            try boundaries.context.checkCancellation()
            let positions = Column.computed(.int64, count: batch.count) { start + $0 }
            try sort.append(ColumnBatch([batch.columns[0].asKey(of: type), positions], count: batch.count))
            start += batch.count
        }
        return try sort.finish()
    }

    /// Returns each position in order, with those of its two neighbours.
    ///
    /// A NULL is its own neighbour, so it never counts.
    private static func links(_ sorted: SortedRows, _ boundaries: WindowBoundaries) throws(QueryError) -> SortedRows {
        let sort = ExternalSort(
            byFirstOf: [.int64, .int64, .int64],
            allowanceBytes: boundaries.sortBytes,
            boundaries.context
        )
        let batches = try sorted.read([0, 1])
        var detector = KeyChanges()
        var last: (position: Int, previous: Int, following: Int)?
        while let batch = try batches() {
            try boundaries.context.checkCancellation()
            let changes = detector.next(batch.selecting(columns: [0]))
            var (positions, previous, following) = ([Int](), [Int](), [Int]())
            for (row, position) in batch.columns[1].integers.enumerated() {
                let isNull = batch.columns[0].isNull(row)
                let repeats = changes.flags[row] == 0 && !isNull
                if let last {
                    positions.append(last.position)
                    previous.append(last.previous)
                    following.append(repeats ? position : last.following)
                }
                last = isNull ? (position, position, position) : (position, repeats ? last?.position ?? -1 : -1, .max)
            }
            if !positions.isEmpty { try sort.append(ColumnBatch(integers: [positions, previous, following])) }
        }
        if let last { try sort.append(ColumnBatch(integers: [[last.position], [last.previous], [last.following]])) }
        return try sort.finish()
    }
}
