internal import Columns
internal import QueryPlan

/// An index that finds the build rows of a join key that satisfy the join's bounds.
///
/// The rows of each key are sorted by the words of the first bound, in descending order, so a binary search finds the
/// first candidate. A tree holds the least word of each bound for blocks of 8, 64, 512… rows, so a search skips the
/// blocks without a candidate. If there are two bands, the rows are sorted along a Z-order curve instead.
struct RangeIndex: Sendable {
    /// The number of rows with one key up to which testing all of them is cheaper than an index.
    private static let chainLimit = 24

    /// The result of ``BoundEncoder/ranks(of:_:)`` for each bound.
    let ranks: [Column?]

    /// The build row at each position.
    fileprivate let order: Selection

    /// The start and end position of each key, indexed by its first build row.
    fileprivate let spans: Buffer

    /// The words of the first bound, or nil if the rows are not sorted by them.
    fileprivate let sorted: Column?

    /// The least word of the second bound from each position to the end of its key, which ends a search early.
    fileprivate let remaining: Column
    private let nodes: Buffer
    private let levels: Buffer

    fileprivate var tree: MinimumTree {
        MinimumTree(nodes: self.nodes.cells(), levels: self.levels.cells(), width: self.ranks.count)
    }

    /// Returns the memory that each row needs while the index is built.
    static func bytesPerRow(_ step: JoinStep) -> Int { step.bounds.isEmpty ? 0 : 56 + 24 * step.bounds.count }

    /// Indexes the rows, or returns nil if all chains are short.
    init?(_ rows: ColumnBatch, links: Buffer, _ step: JoinStep, _ context: OperatorContext) throws(QueryError) {
        guard !step.bounds.isEmpty, let heads = Self.heads(links, count: rows.count) else { return nil }
        var (ranks, words) = ([Column?](), [Column]())
        for bound in step.bounds {
            let encoder = try BoundEncoder(bound, isBuild: true)
            ranks.append(try encoder.ranks(of: rows, context))
            words.append(try encoder.words(of: rows, ranks: ranks[words.count], context))
        }
        defer { extendLifetime((heads, words)) }
        let isCurve = words.count > 2 && step.bounds[2].isInBand
        let keys = (step.keys.isEmpty ? [] : [heads]) + [isCurve ? Self.curve(words[0], words[2]) : words[0]]
        let order = RadixSort.order(keys, keys.map { _ in KeyOrder(isDescending: true) }, count: rows.count)
        try context.checkCancellation()
        for index in words.indices { words[index] = words[index].gathered(order) }
        var (starts, size) = ([0, rows.count], rows.count)
        while size > 1 {
            size = (size + 7) / 8
            starts.append(starts[starts.count - 1] + size)
        }
        self.ranks = ranks
        self.order = order
        self.spans = Buffer(byteCount: 8 * rows.count)
        self.sorted = isCurve ? nil : words[0]
        self.remaining = Column(.int64, count: rows.count)
        self.nodes = Buffer(byteCount: 8 * words.count * starts[starts.count - 1])
        self.levels = Buffer(byteCount: 8 * starts.count)
        for (level, start) in starts.enumerated() { self.tree.levels[level] = start }
        self.tree.fill(words)
        let (spans, remaining) = (self.spans.cells(UInt32.self), self.remaining.int64s)
        let (second, firsts, sortedRows) = (words[min(1, words.count - 1)].int64s, heads.int64s, order.rows)
        var (previous, least) = (-1, Int64.max)
        for position in (0..<rows.count).reversed() {
            let head = Int(firsts[Int(sortedRows[position])])
            if head != previous { (spans[2 * head + 1], previous, least) = (UInt32(position + 1), head, .max) }
            least = min(least, second[position])
            (spans[2 * head], remaining[position]) = (UInt32(position), least)
        }
    }

    /// Returns the first row of each row's chain, or nil if all chains are short.
    private static func heads(_ links: Buffer, count: Int) -> Column? {
        let (result, scratch) = (Column(.int64, count: count), Buffer(byteCount: 4 * count, isZeroed: true))
        defer { extendLifetime(scratch) }
        let (heads, depths, next) = (result.int64s, scratch.cells(UInt32.self), links.cells(UInt32.self))
        var deepest: UInt32 = 0
        for row in 0..<count {
            if depths[row] == 0 { heads[row] = Int64(row) }
            deepest = max(deepest, depths[row])
            guard next[row] != Selection.noRow else { continue }
            (heads[Int(next[row])], depths[Int(next[row])]) = (heads[row], depths[row] + 1)
        }
        return deepest < self.chainLimit ? nil : result
    }

    /// Interleaves the bits of each row's ranks in two columns.
    private static func curve(_ first: Column, _ second: Column) -> Column {
        let result = Column(.int64, count: first.count, values: Buffer(byteCount: 8 * first.count, isZeroed: true))
        let evenBits: Int64 = 0x1555_5555_5555_5555
        for column in [first, second] {
            let order = RadixSort.order([column], [KeyOrder()], count: column.count)
            defer { extendLifetime(order) }
            let (rows, codes) = (order.rows, result.int64s)
            var rank: Int64 = 0
            for position in 0..<order.count {
                codes[Int(rows[position])] = codes[Int(rows[position])] &<< 1 | rank
                rank = (rank &- evenBits) & evenBits
            }
        }
        return result
    }
}

/// A view of a tree in which each node has eight children, and holds their least word for each bound.
private struct MinimumTree {
    let nodes: Cells<Int64>

    /// The first node of each level, starting with the leaves, followed by the number of nodes.
    let levels: Cells<Int>
    let width: Int

    func fill(_ words: [Column]) {
        for (bound, column) in words.enumerated() {
            let values = column.int64s
            for position in 0..<column.count { self.nodes[position &* self.width &+ bound] = values[position] }
        }
        for level in 1..<self.levels.count - 1 {
            for node in 0..<self.levels[level + 1] - self.levels[level] { self.update(node, at: level) }
        }
    }

    private func update(_ node: Int, at level: Int) {
        let first = self.levels[level - 1] + 8 * node
        for bound in 0..<self.width {
            var least = Int64.max
            for child in first..<min(first + 8, self.levels[level]) {
                least = min(least, self.nodes[child &* self.width &+ bound])
            }
            self.nodes[(self.levels[level] + node) * self.width + bound] = least
        }
    }

    func remove(_ position: Int) {
        for bound in 0..<self.width { self.nodes[position * self.width + bound] = .max }
        for level in 1..<self.levels.count - 1 { self.update(position >> (3 * level), at: level) }
    }

    @inline(__always) func admits(_ node: Int, _ limits: Cells<Int64>, row: Int) -> Bool {
        var bound = 0
        while bound < self.width, self.nodes[node &* self.width &+ bound] <= limits[row &* self.width &+ bound] {
            bound &+= 1
        }
        return bound == self.width
    }

    /// Returns the end of the largest block without candidates around a position that is not a candidate.
    @inline(__always) func skip(_ position: Int, _ limits: Cells<Int64>, row: Int) -> Int {
        var (level, node) = (0, position)
        while level &+ 2 < self.levels.count, !self.admits(self.levels[level &+ 1] &+ node &>> 3, limits, row: row) {
            (level, node) = (level &+ 1, node &>> 3)
        }
        // Testing the following blocks of this size avoids a descent to the first leaf of each.
        repeat {
            node &+= 1
        } while node & 7 != 0 && self.levels[level] &+ node < self.levels[level &+ 1]
            && !self.admits(self.levels[level] &+ node, limits, row: row)
        return node &<< (3 &* level)
    }
}

/// A resumable search of a ``RangeIndex`` for one batch of probe rows.
struct RangeSearch {
    private let index: RangeIndex
    private let limits: Buffer

    /// The probe rows, each with its next position in the index.
    private let active: RowPairs
    private let ends: Selection
    private var entry = 0

    /// Starts a search, given each probe row's first build row and its words.
    init(_ index: RangeIndex, found: RowPairs, words: [Column]) {
        self.index = index
        self.limits = Buffer(byteCount: 8 * words.count * words[0].count)
        self.active = found
        self.ends = Selection(capacity: found.count)
        let (limits, spans, width) = (self.limits.cells(Int64.self), index.spans.cells(UInt32.self), words.count)
        for (bound, column) in words.enumerated() {
            let values = column.int64s
            for row in 0..<column.count { limits[row &* width &+ bound] = values[row] }
        }
        let (rows, positions, ends) = (found.probe.rows, found.build.rows, self.ends.rows)
        var longest: UInt32 = 0
        for entry in 0..<found.count {
            let head = Int(positions[entry])
            (positions[entry], ends[entry]) = (spans[2 &* head], spans[2 &* head &+ 1])
            longest = max(longest, ends[entry] &- positions[entry])
        }
        guard let sorted = index.sorted?.int64s else { return }
        // All binary searches advance together, so that their cache misses overlap.
        for bit in (0..<UInt32.bitWidth - longest.leadingZeroBitCount).reversed() {
            let step = UInt32(1) << bit
            for entry in 0..<found.count {
                let next = min(positions[entry] &+ step, ends[entry])
                let isBefore: UInt32 = sorted[Int(next) &- 1] > limits[Int(rows[entry]) &* width] ? 1 : 0
                positions[entry] &+= (next &- positions[entry]) &* isBefore
            }
        }
    }

    /// Returns the next candidates, with about `quota` at most for each probe row, or nil after the last probe row.
    ///
    /// The build rows that are flagged in `matched` are removed from the index, which must then not be shared.
    mutating func next(quota: Int = ColumnBatch.rowLimit, removing matched: Buffer? = nil) -> RowPairs? {
        guard self.entry < self.active.count else { return nil }
        let capacity = ColumnBatch.rowLimit
        var pairs = RowPairs(capacity: capacity)
        let (probe, build, flags) = (pairs.probe.rows, pairs.build.rows, matched?.cells(UInt8.self))
        let (rows, positions, ends) = (self.active.probe.rows, self.active.build.rows, self.ends.rows)
        let (tree, order, remaining) = (self.index.tree, self.index.order.rows, self.index.remaining.int64s)
        let limits = self.limits.cells(Int64.self)
        var count = 0
        while self.entry < self.active.count, count < capacity {
            let (row, end, stop) = (Int(rows[self.entry]), Int(ends[self.entry]), min(count &+ quota, capacity))
            let second = limits[row &* tree.width &+ min(1, tree.width &- 1)]
            var position = Int(positions[self.entry])
            while position < end, count < stop {
                if !tree.admits(position, limits, row: row) {
                    position = remaining[position] > second ? end : min(tree.skip(position, limits, row: row), end)
                } else if flags?[Int(order[position])] == 1 {
                    tree.remove(position)
                } else {
                    (probe[count], build[count]) = (UInt32(truncatingIfNeeded: row), order[position])
                    (count, position) = (count &+ 1, position &+ 1)
                }
            }
            positions[self.entry] = UInt32(truncatingIfNeeded: position)
            if count < capacity { self.entry &+= 1 }
        }
        pairs.count = count
        return pairs
    }

    /// Returns to the first probe row, drops the flagged probe rows, and returns whether any candidate may remain.
    mutating func rewind(dropping matched: Buffer) -> Bool {
        let (rows, positions, ends) = (self.active.probe.rows, self.active.build.rows, self.ends.rows)
        let flags = matched.cells(UInt8.self)
        for entry in 0..<self.active.count where flags[Int(rows[entry])] == 1 { positions[entry] = ends[entry] }
        self.entry = 0
        return (0..<self.active.count).contains { positions[$0] < ends[$0] }
    }
}
