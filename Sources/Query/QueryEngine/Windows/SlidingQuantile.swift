internal import Columns
internal import Expressions

/// A quantile over sliding window frames, which tracks the ranks of the current frame's values in a Fenwick tree.
final class SlidingQuantile: WindowFunction {
    /// The approximate memory that is needed for each row of the largest frame, in addition to its value.
    static let bytesPerRow = 200

    private let output: RowCursor

    init(
        _ quantile: Quantile,
        _ order: KeyOrder,
        _ values: HeldRows,
        _ frames: FrameCursor,
        _ boundaries: WindowBoundaries
    ) {
        self.output = frames.results(of: values, boundaries.context) { frames, values in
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
                picks.append(tree.total == 0 ? -1 : Int(rows[tree.locate(places.lower).index]))
                picks.append(tree.total == 0 ? -1 : Int(rows[tree.locate(places.upper).index]))
            }
            return quantile.results(pairs: values.columns[0].gatheredOrNull(Selection(rows: picks)), counts: counts)
        }
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        try self.output.rows(position..<position + batch.count).columns[0]
    }
}

/// A multiset of indexes that finds its k-th smallest element in logarithmic time.
struct FenwickTree {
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

    /// Returns the element at a zero-based place in sorted order, and its place among the elements that are equal to it.
    func locate(_ place: Int) -> (index: Int, place: Int) {
        var (node, remaining, step) = (0, place, 1 << (Int.bitWidth - 1 - self.sums.count.leadingZeroBitCount))
        while step > 0 {
            if node + step < self.sums.count, self.sums[node + step] <= remaining {
                node += step
                remaining -= self.sums[node]
            }
            step /= 2
        }
        return (node, remaining)
    }
}

extension FrameCursor {
    /// Returns a cursor over results that are computed for a chunk of frames at a time.
    ///
    /// `compute` receives the rows that the frames span, and the frames as ranges of those rows.
    fileprivate func results(
        of rows: HeldRows,
        _ context: OperatorContext,
        _ compute: @escaping ([Range<Int>], ColumnBatch) throws(QueryError) -> Column
    ) -> RowCursor {
        let buffer = RowBuffer(rows, context)
        return RowCursor([rows.storages[0]], context) { () throws(QueryError) in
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
