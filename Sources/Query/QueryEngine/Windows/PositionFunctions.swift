package import Columns
internal import Expressions

/// A window function that depends only on a row's position in its partition, such as `rank` or `ntile`.
final class RankingFunction: WindowFunction {
    private let call: AggregateCall
    private let arguments: Evaluator
    private let partitions: SegmentCursor
    private let peers: SegmentCursor

    /// The index of the first peer group of the current partition.
    private var firstGroup = 0

    private let carry: WindowCarry?

    init(_ call: AggregateCall, _ boundaries: WindowBoundaries, carry: WindowCarry? = nil) throws(QueryError) {
        (self.call, self.carry, self.firstGroup) = (call, carry, -(carry?.peersBefore ?? 0))
        self.arguments = try Evaluator(call.arguments)
        self.partitions = boundaries.partitions()
        self.peers = boundaries.peers()
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        let (partitions, count) = (try self.nextPartitions(batch.count), batch.count)
        guard self.call.function != "row_number" else {
            return .computed(.int64, count: count) { position + $0 - partitions[$0].start + 1 }
        }
        guard self.call.function != "ntile" else {
            return try self.buckets(self.arguments.evaluate(batch)[0], partitions, at: position)
        }
        let peers = try self.peers.next(count)
        switch self.call.function {
        case "rank": return .computed(.int64, count: count) { peers[$0].start - partitions[$0].start + 1 }
        case "dense_rank":
            var first = self.firstGroup
            defer { self.firstGroup = first }
            return .computed(.int64, count: count) { row -> Int in
                if peers[row].start == partitions[row].start { first = peers[row].index }
                return peers[row].index - first + 1
            }
        case "percent_rank":
            return .computed(.double, count: count) { row -> Double in
                let partition = partitions[row]
                return Double(peers[row].start - partition.start) / Double(max(partition.end - partition.start - 1, 1))
            }
        default:
            return .computed(.double, count: count) { row -> Double in
                let partition = partitions[row]
                return Double(peers[row].end - partition.start) / Double(partition.end - partition.start)
            }
        }
    }

    /// Returns the partition of each row, which extends beyond the rows of a range into the other ranges.
    private func nextPartitions(_ count: Int) throws(QueryError) -> [Segment] {
        guard let carry else { return try self.partitions.next(count) }
        return Array(
            repeating: Segment(index: 0, start: -carry.rowsBefore, end: carry.rowCount - carry.rowsBefore),
            count: count
        )
    }

    private func buckets(_ bucketCounts: Column, _ partitions: [Segment], at position: Int) throws(QueryError) -> Column
    {
        try self.call.requirePositive(bucketCounts)
        let counts = bucketCounts.int64s
        return .computed(.int64, count: partitions.count, nulls: bucketCounts.nulls) { row -> Int in
            let (partition, bucketCount) = (partitions[row], max(Int(counts[row]), 1))
            let (size, largerCount) = (partition.end - partition.start).quotientAndRemainder(dividingBy: bucketCount)
            let place = position + row - partition.start
            return 1 + (place < largerCount * (size + 1) ? place / (size + 1) : (place - largerCount) / size)
        }
    }
}

/// A window function that returns the value of its argument in another row, such as `lag` or `first_value`.
///
/// With `IGNORE NULLS`, only the non-NULL values are stored, and positions are translated to ranks among those values.
final class ValueFunction: WindowFunction {
    /// A sentinel position that yields NULL, even if the call has a default value.
    private static let unknown = -2

    /// A sentinel position indicating that the requested row does not exist.
    private static let outside = -1

    private let call: AggregateCall
    private let isShift: Bool

    /// The evaluator for the offset and default arguments.
    private let arguments: Evaluator
    private let frames: FrameCursor
    private let partitions: SegmentCursor
    private let values: RowCursor

    /// The reader that is used instead of `values` if the offset is not constant, because the target positions may then
    /// move backwards.
    private let buffer: RowBuffer?

    /// The target position and the value for each row, if they have been computed in advance.
    private var gathered: RowCursor?

    /// For `IGNORE NULLS`, cursors over the non-NULL counts at the lower bound, the upper bound and the current row.
    private let ranks: [RowCursor]

    init(
        _ window: WindowCall,
        _ values: HeldRows,
        ranks: HeldRows?,
        _ frames: FrameCursor,
        _ boundaries: WindowBoundaries
    ) throws(QueryError) {
        let (arguments, context) = (Array(window.call.arguments.dropFirst()), boundaries.context)
        self.call = window.call
        self.isShift = window.isShift
        self.arguments = try Evaluator(arguments)
        self.frames = frames
        self.partitions = boundaries.partitions()
        self.values = RowCursor(values, context)
        self.buffer = arguments.isEmpty || arguments[0].literalValue != nil ? nil : RowBuffer(values, context)
        self.ranks = ranks.map { ranks in (0..<3).map { _ in RowCursor(ranks, context) } } ?? []
    }

    var hasVaryingOffset: Bool { self.buffer != nil }

    /// Looks up the values for all rows in advance, so that no partition or frame has to fit in memory.
    func gather(_ values: HeldRows, for batches: BatchSequence, _ boundaries: WindowBoundaries) throws(QueryError) {
        let gather = ExternalGather(allowanceBytes: boundaries.sortBytes, boundaries.context)
        var position = 0
        while let batch = try batches() {
            try boundaries.context.checkCancellation()
            let rows = position..<position + batch.count
            try gather.request(self.targets(of: rows, self.arguments.evaluate(batch).first).0, numbers: Array(rows))
            position = rows.upperBound
        }
        self.gathered = try gather.finish(reading: values)
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        let arguments = try self.arguments.evaluate(batch)
        let (targets, found) = try self.lookUp(position..<position + batch.count, arguments.first)
        guard arguments.count > 1 else { return found }
        var both = ColumnBuilder(found.storage, capacity: 2 * batch.count)
        both.append(found)
        both.append(arguments[1])
        return both.column.gathered(
            Selection(rows: targets.indices.map { targets[$0] == Self.outside ? batch.count + $0 : $0 })
        )
    }

    private func lookUp(_ rows: Range<Int>, _ offsets: Column?) throws(QueryError) -> (targets: [Int], Column) {
        if let columns = try self.gathered?.rows(rows).columns { return (columns[0].integers, columns[1]) }
        let (targets, extent) = try self.targets(of: rows, offsets)
        return (targets, try self.values(at: targets, within: extent))
    }

    /// Returns the position of the value that each of the next rows refers to, and a range that contains them.
    private func targets(of rows: Range<Int>, _ offsets: Column?) throws(QueryError) -> ([Int], extent: Range<Int>) {
        let limits =
            self.isShift
            ? try self.partitions.next(rows.count).map { $0.start..<$0.end } : try self.frames.next(rows.count)
        let lower = try self.translate(limits.map(\.lowerBound), cursor: 0)
        let upper = try self.translate(limits.map(\.upperBound), cursor: 1)
        var targets = try self.targets(offsets, lower, upper, at: rows.lowerBound)
        for row in targets.indices where targets[row] != Self.unknown {
            if targets[row] < lower[row] || targets[row] >= upper[row] { targets[row] = Self.outside }
        }
        return (targets, lower[0]..<upper[rows.count - 1])
    }

    /// Returns the position of the row that each row refers to, which may be outside its partition or frame.
    private func targets(
        _ offsets: Column?,
        _ lower: [Int],
        _ upper: [Int],
        at position: Int
    ) throws(QueryError) -> [Int] {
        guard let offsets else { return self.call.function == "first_value" ? lower : upper.map { $0 - 1 } }
        let (distances, nulls) = (offsets.int64s, offsets.nullFlags)
        guard self.isShift else {
            try self.call.requirePositive(offsets)
            return lower.indices.map { nulls?[$0] == 1 ? Self.unknown : lower[$0] + distances[$0].clampedOffset - 1 }
        }
        let current = try self.translate(Array(position...position + lower.count), cursor: 2)
        let sign = self.call.function == "lag" ? -1 : 1
        return lower.indices.map { row in
            guard nulls?[row] != 1 else { return Self.unknown }
            let distance = sign * distances[row].clampedOffset
            guard distance != 0 else { return current[row] < current[row + 1] ? current[row] : Self.unknown }
            return max(distance < 0 ? current[row] + distance : current[row + 1] + distance - 1, Self.outside)
        }
    }

    /// Returns the number of stored values before each position.
    private func translate(_ positions: [Int], cursor: Int) throws(QueryError) -> [Int] {
        self.ranks.isEmpty ? positions : try self.ranks[cursor].integers(at: positions.map { $0 - 1 })
    }

    private func values(at targets: [Int], within range: Range<Int>) throws(QueryError) -> Column {
        guard let buffer = self.buffer else { return try self.values.gather(targets).columns[0] }
        let (held, base) = (try buffer.load(range), buffer.base)
        return held.columns[0].gatheredOrNull(Selection(rows: targets.map { $0 - base }))
    }
}

extension AggregateCall {
    /// Throws unless the values of the call's last argument are positive.
    fileprivate func requirePositive(_ column: Column) throws(QueryError) {
        let (values, nulls) = (column.int64s, column.nullFlags)
        for row in 0..<column.count where values[row] <= 0 && nulls?[row] != 1 {
            throw QueryError(
                "invalid-argument",
                "argument \(self.arguments.count) of \(self.function) must be greater than zero, but it is \(values[row])",
                at: self.arguments.last?.range
            )
        }
    }
}

extension Selection {
    /// Creates a selection from row numbers, mapping negative numbers to ``Selection/noRow``.
    package init(rows: [Int]) {
        self.init(capacity: rows.count)
        let entries = self.rows
        for index in rows.indices { entries[index] = rows[index] < 0 ? Self.noRow : UInt32(rows[index]) }
        self.count = rows.count
    }
}
