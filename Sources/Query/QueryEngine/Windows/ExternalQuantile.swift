internal import Columns
internal import Expressions

/// A quantile over sliding window frames that do not fit in memory.
///
/// The sorted values are divided into blocks. One pass over the frames tracks how many values of each block are in the
/// current frame, which identifies the block that contains its quantile. A second pass searches one block at a time.
final class ExternalQuantile: WindowFunction {
    private let quantile: Quantile

    /// The number of values in each frame.
    private let counts: RowCursor

    /// The two values nearest to each frame's quantile.
    private let pairs: RowCursor

    init(
        _ quantile: Quantile,
        _ order: KeyOrder,
        _ values: HeldRows,
        _ frames: FrameCursor,
        _ boundaries: WindowBoundaries
    ) throws(QueryError) {
        let passes = QuantilePasses(quantile: quantile, boundaries: boundaries)
        let ranked = try passes.positionsInOrder(of: values, order)
        let gather = ExternalGather(allowanceBytes: boundaries.sortBytes, boundaries.context)
        self.quantile = quantile
        self.counts = RowCursor(try passes.request(frames, of: ranked, from: gather), boundaries.context)
        self.pairs = try gather.finish(reading: values)
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        let end = position + batch.count
        return self.quantile.results(
            pairs: try self.pairs.rows(2 * position..<2 * end).columns[1],
            counts: try self.counts.rows(position..<end).columns[0].integers
        )
    }
}

private struct QuantilePasses {
    let quantile: Quantile
    let boundaries: WindowBoundaries

    private var context: OperatorContext { self.boundaries.context }

    private func makeSort(_ storages: [Storage], order: KeyOrder = KeyOrder()) -> ExternalSort {
        ExternalSort(byFirstOf: storages, order: order, allowanceBytes: self.boundaries.sortBytes, self.context)
    }

    /// Returns the positions of the values that are not NULL, ordered by value.
    func positionsInOrder(of values: HeldRows, _ order: KeyOrder) throws(QueryError) -> HeldRows {
        let (sort, cursor) = (self.makeSort([values.storages[0], .int64], order: order), values.makeCursor())
        var start = 0
        while let batch = try cursor.next() {
            try self.context.checkCancellation()
            let positions = Column.computed(.int64, count: batch.count) { start + $0 }
            let rows = ColumnBatch([batch.columns[0], positions], count: batch.count)
            let present = rows.gathered(Selection(whereNotNull: batch.columns[0]))
            if present.count > 0 { try sort.append(present) }
            start += batch.count
        }
        let (writer, batches) = (HeldRowsWriter([.int64], self.context), try sort.finish().read([1]))
        while let batch = try batches() {
            try self.context.checkCancellation()
            try writer.append(batch)
        }
        return try writer.finish()
    }

    /// Requests the two values nearest to each frame's quantile, and returns the number of values in each frame.
    func request(_ frames: FrameCursor, of ranked: HeldRows, from gather: ExternalGather) throws(QueryError) -> HeldRows
    {
        let (searches, counts) = try self.findBlocks(frames, ranked)
        let (batches, positions) = (try searches.read(Array(0..<5)), RowCursor(ranked, self.context))
        let size = self.boundaries.blockRows
        var (current, search) = (-1, BlockSearch([]))
        while let batch = try batches() {
            try self.context.checkCancellation()
            let columns = batch.columns.map(\.integers)
            let (blocks, starts, ends, places) = (columns[0], columns[1], columns[2], columns[3])
            var found = [Int](repeating: -1, count: batch.count)
            for row in found.indices where blocks[row] >= 0 {
                if blocks[row] != current {
                    current = blocks[row]
                    let ranks = current * size..<min((current + 1) * size, ranked.rowCount)
                    search = BlockSearch(try positions.rows(ranks).columns[0].integers)
                }
                found[row] = search.position(ofPlace: places[row], in: starts[row]..<ends[row])
            }
            try gather.request(found, numbers: columns[4])
        }
        return counts
    }

    /// Returns two searches for each frame, ordered by block and then by frame.
    ///
    /// A search consists of the block (-1 if the frame has no values), the frame's start and end, the place of the
    /// value among the frame's values in that block, and a request number.
    private func findBlocks(
        _ frames: FrameCursor,
        _ ranked: HeldRows
    ) throws(QueryError) -> (searches: SortedRows, counts: HeldRows) {
        let blocks = try self.blocksByPosition(ranked)
        var (entering, leaving) = (BlockReader(try blocks.read([0, 1])), BlockReader(try blocks.read([0, 1])))
        var tree = FenwickTree(count: ranked.rowCount / self.boundaries.blockRows + 1)
        let searches = self.makeSort(Array(repeating: .int64, count: 5))
        let counts = HeldRowsWriter([.int64], self.context)
        var number = 0
        while case let batch = try frames.next(atMost: ColumnBatch.rowLimit / 2), !batch.isEmpty {
            try self.context.checkCancellation()
            var (found, starts, ends, places, sizes) = ([Int](), [Int](), [Int](), [Int](), [Int]())
            for frame in batch {
                while let block = try entering.next(before: frame.upperBound) { tree.add(1, at: block) }
                while let block = try leaving.next(before: frame.lowerBound) { tree.add(-1, at: block) }
                let nearest = self.quantile.places(among: tree.total)
                for side in 0..<2 {
                    let (block, place) = tree.locate(side == 0 ? nearest.lower : nearest.upper)
                    found.append(tree.total == 0 ? -1 : block)
                    starts.append(frame.lowerBound)
                    ends.append(frame.upperBound)
                    places.append(place)
                }
                sizes.append(tree.total)
            }
            try searches.append(
                ColumnBatch(integers: [found, starts, ends, places, found.indices.map { number + $0 }])
            )
            try counts.append(ColumnBatch(integers: [sizes]))
            number += found.count
        }
        return (try searches.finish(), try counts.finish())
    }

    /// Returns the position and the block of each value, ordered by position.
    private func blocksByPosition(_ ranked: HeldRows) throws(QueryError) -> SortedRows {
        let (sort, cursor, size) = (self.makeSort([.int64, .int64]), ranked.makeCursor(), self.boundaries.blockRows)
        var rank = 0
        while let batch = try cursor.next() {
            try self.context.checkCancellation()
            let blocks = Column.computed(.int64, count: batch.count) { (rank + $0) / size }
            try sort.append(ColumnBatch([batch.columns[0], blocks], count: batch.count))
            rank += batch.count
        }
        return try sort.finish()
    }
}

/// A reader of the block of each value, in the order of the values' positions.
private struct BlockReader {
    private let batches: BatchSequence
    private var positions: [Int] = []
    private var blocks: [Int] = []
    private var row = 0

    init(_ batches: @escaping BatchSequence) { self.batches = batches }

    /// Returns the block of the next value, or nil if no value remains before the position `end`.
    mutating func next(before end: Int) throws(QueryError) -> Int? {
        if self.row == self.positions.count {
            let columns = try self.batches()?.columns.map(\.integers) ?? [[.max], [0]]
            (self.positions, self.blocks, self.row) = (columns[0], columns[1], 0)
        }
        guard self.positions[self.row] < end else { return nil }
        self.row += 1
        return self.blocks[self.row - 1]
    }
}

/// A search among the values of one block, for frames that never move backwards.
private struct BlockSearch {
    /// The positions of the values, ordered by value.
    private let positions: [Int]

    /// The indexes of ``positions``, ordered by position.
    private let ranks: [Int]
    private var tree: FenwickTree
    private var enteredCount = 0
    private var leftCount = 0

    init(_ positions: [Int]) {
        self.positions = positions
        self.ranks = positions.indices.sorted { positions[$0] < positions[$1] }
        self.tree = FenwickTree(count: positions.count)
    }

    mutating func position(ofPlace place: Int, in frame: Range<Int>) -> Int {
        self.enteredCount = self.add(1, from: self.enteredCount, before: frame.upperBound)
        self.leftCount = self.add(-1, from: self.leftCount, before: frame.lowerBound)
        return self.positions[self.tree.locate(place).index]
    }

    private mutating func add(_ amount: Int, from start: Int, before end: Int) -> Int {
        var index = start
        while index < self.ranks.count, self.positions[self.ranks[index]] < end {
            self.tree.add(amount, at: self.ranks[index])
            index += 1
        }
        return index
    }
}
