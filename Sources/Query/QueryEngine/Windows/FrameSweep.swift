package import Columns
package import Expressions

/// An aggregate without running states, which is updated as values enter and leave frames that never move backwards.
package struct FrameSweep {
    enum Method {
        case quantile(Quantile)
        case mode
        case sketch
        case distinctCount
    }

    let method: Method
    let order: KeyOrder
    let storage: Storage

    /// The type by whose equality the values are counted, or nil if they are only sorted or are hashes.
    private let countedType: SQLType?

    /// Returns nil unless the call is a quantile, `mode` or a count of distinct values.
    package init?(_ call: AggregateCall) throws(QueryError) {
        let kind = AggregateLayout([Self.stored(call)]).states.first?.kind
        switch kind {
        case .sortedValues where call.isDistinct: self.method = .distinctCount
        case .sortedValues: self.method = try Quantile(call).map(Method.quantile) ?? .mode
        case .sketch: self.method = .sketch
        default: return nil
        }
        self.order = KeyOrder(isDescending: kind == .sortedValues(isDescending: true))
        self.storage = call.type.storage
        self.countedType = call.isDistinct || call.function == "mode" ? call.arguments[0].type : nil
    }

    /// Returns the call whose states a sweep reads; a distinct count needs the values themselves, as `mode` does.
    package static func stored(_ call: AggregateCall) -> AggregateCall {
        guard call.isDistinct else { return call }
        var stored = call
        (stored.function, stored.type, stored.isDistinct) = ("mode", call.arguments[0].type, false)
        return stored
    }

    /// Returns the result for each frame, which is a range of the call's states.
    package func results(of frames: [Range<Int>], over values: Column) -> Column {
        let keys: Column = self.countedType.map(values.asKey) ?? values
        let sorted = RadixSort.order([keys], [self.order], count: values.count)
        defer { extendLifetime((sorted, values)) }
        let (rows, nulls, ranks) = (sorted.rows, values.nullFlags, self.ranks(of: keys, sorted))
        var (held, picks) = (0..<0, [Int]())
        func move(to frame: Range<Int>, _ add: (_ amount: Int, _ row: Int) -> Void) {
            for row in held.upperBound..<frame.upperBound where nulls?[row] != 1 { add(1, row) }
            for row in held.lowerBound..<frame.lowerBound where nulls?[row] != 1 { add(-1, row) }
            held = frame
        }
        switch self.method {
        case .quantile(let quantile):
            var (tree, counts) = (FenwickTree(count: values.count), [Int]())
            for frame in frames {
                move(to: frame) { tree.add($0, at: ranks[$1]) }
                let places = quantile.places(among: tree.total)
                counts.append(tree.total)
                picks.append(tree.total == 0 ? -1 : Int(rows[tree.locate(places.lower).index]))
                picks.append(tree.total == 0 ? -1 : Int(rows[tree.locate(places.upper).index]))
            }
            return quantile.results(pairs: values.gatheredOrNull(Selection(rows: picks)), counts: counts)
        case .mode:
            var tree = FrequencyTree(count: values.count)
            // Equal values can differ in form, so the result is the first of them that is still in the frame.
            var departed = [Int](repeating: 0, count: values.count)
            for frame in frames {
                move(to: frame) { amount, row in
                    tree.add(amount, at: ranks[row])
                    if amount < 0 { departed[ranks[row]] += 1 }
                }
                picks.append(tree.mostFrequent.map { Int(rows[$0 + departed[$0]]) } ?? -1)
            }
            return values.gatheredOrNull(Selection(rows: picks)).droppingUnusedNulls
        case .distinctCount:
            var (total, counts) = (0, [Int](repeating: 0, count: values.count))
            for frame in frames {
                move(to: frame) { amount, row in
                    counts[ranks[row]] += amount
                    if counts[ranks[row]] == max(amount, 0) { total += amount }
                }
                picks.append(total)
            }
            return Column(integers: picks)
        case .sketch:
            var (sketch, counts) = (SketchAccumulator.Removable(), [Int](repeating: 0, count: values.count))
            for frame in frames {
                move(to: frame) { amount, row in
                    counts[ranks[row]] += amount
                    if counts[ranks[row]] == max(amount, 0) {
                        sketch.add(amount, of: values.texts.bytes(at: row).word(at: 0))
                    }
                }
                picks.append(Int(sketch.estimate))
            }
            return Column(integers: picks)
        }
    }

    /// Returns the place of each value in sorted order, which equal values share unless the result is a quantile.
    private func ranks(of values: Column, _ sorted: Selection) -> [Int] {
        var (ranks, detector, rank) = ([Int](repeating: 0, count: values.count), KeyChanges(), 0)
        let rows = sorted.rows
        if case .quantile = self.method {
            for place in ranks.indices { ranks[Int(rows[place])] = place }
        } else if values.count > 0 {
            let changes = detector.next(ColumnBatch([values.gathered(sorted)], count: values.count))
            for place in ranks.indices {
                if changes.flags[place] == 1 { rank = place }
                ranks[Int(rows[place])] = rank
            }
        }
        return ranks
    }
}

/// A ``FrameSweep`` over frames that fit in memory, which are computed one chunk at a time.
final class SweptAggregate: WindowFunction {
    /// The approximate memory that is needed for each row of the largest frame, in addition to its value.
    static let bytesPerRow = 200

    private let output: RowCursor

    init(_ sweep: FrameSweep, _ values: HeldRows, _ cursor: FrameCursor, _ context: OperatorContext) {
        let buffer = RowBuffer(values, context)
        self.output = RowCursor([sweep.storage], context) { () throws(QueryError) in
            let frames = try cursor.nextChunk()
            guard !frames.isEmpty else { return nil }
            let span = frames.extent
            let shifted = frames.map { $0.lowerBound - span.lowerBound..<$0.upperBound - span.lowerBound }
            return ColumnBatch(
                [sweep.results(of: shifted, over: try buffer.rows(span).columns[0])],
                count: frames.count
            )
        }
    }

    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column {
        try self.output.rows(position..<position + batch.count).columns[0]
    }
}

/// A multiset of indexes that finds its most frequent element in logarithmic time.
private struct FrequencyTree {
    /// A complete binary tree, whose leaves are the counts and whose other nodes are the maximum of their children.
    private var nodes: [Int]
    private let leafCount: Int

    init(count: Int) {
        self.leafCount = 1 << (Int.bitWidth - count.leadingZeroBitCount)
        self.nodes = Array(repeating: 0, count: 2 * self.leafCount)
    }

    mutating func add(_ amount: Int, at index: Int) {
        var node = self.leafCount + index
        self.nodes[node] += amount
        while node > 1, case let largest = max(self.nodes[node], self.nodes[node ^ 1]), largest != self.nodes[node / 2]
        {
            node /= 2
            self.nodes[node] = largest
        }
    }

    /// The smallest of the most frequent indexes, or nil if the set is empty.
    var mostFrequent: Int? {
        var node = 1
        while node < self.leafCount { node = 2 * node + (self.nodes[2 * node] == self.nodes[node] ? 0 : 1) }
        return self.nodes[node] == 0 ? nil : node - self.leafCount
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
