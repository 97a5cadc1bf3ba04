internal import Columns

/// The 64-bit values of all groups in memory, from which quantiles and modes are selected without sorting.
///
/// Each group's values are adjacent, in the order-preserving form of ``KeyEncoding``. Selection reorders them.
struct GroupedWords {
    private let buffer: Buffer
    private let storage: Storage
    private let mask: UInt64

    /// Returns whether the encoding preserves all values of a column, which is not so for negative zero.
    static func accepts(_ column: Column) -> Bool {
        guard column.storage == .double else { return column.storage == .int64 }
        let words = column.values.cells(UInt64.self)
        return (0..<column.count).allSatisfy { words[$0] != 1 << 63 }
    }

    init(
        _ parts: [(values: Column, groups: Selection?)],
        _ storage: Storage,
        _ order: KeyOrder,
        counts: GrowingCells<Int>
    ) {
        let offsets = Buffer(byteCount: 8 * counts.count)
        defer { extendLifetime(offsets) }
        let (next, mask) = (offsets.cells(Int.self), order.mask)
        var total = 0
        for group in 0..<counts.count { (next[group], total) = (total, total + counts.cells[group]) }
        (self.buffer, self.storage, self.mask) = (Buffer(byteCount: 8 * total), storage, mask)
        let words = self.buffer.cells(UInt64.self)
        for (column, groups) in parts {
            let (integers, doubles) = (column.values.cells(Int64.self), column.values.cells(Double.self))
            let numbers = groups?.rows
            for row in 0..<column.count {
                let group = Int(numbers?[row] ?? 0)
                let word = storage == .double ? KeyEncoding.word(doubles[row]) : KeyEncoding.word(integers[row])
                words[next[group]] = word ^ mask
                next[group] &+= 1
            }
        }
    }

    /// Returns the quantile of each span, or its mode if there is no quantile.
    func results(of spans: [Range<Int>], _ quantile: Quantile?, _ context: OperatorContext) throws(QueryError) -> Column
    {
        var found: [UInt64?] = []
        for span in spans {
            guard let places = quantile?.places(among: span.count) else {
                found.append(try self.mostFrequent(in: span, context))
                continue
            }
            let position = span.lowerBound + places.lower
            let lower = span.isEmpty ? nil : try self.select(position, in: span, context)
            found.append(lower)
            found.append(places.upper == places.lower ? lower : self.least(in: position + 1..<span.upperBound))
        }
        let nulls = Column.flagBuffer(count: found.count) { found[$0] == nil }
        let values = Column.computed(self.storage, count: found.count, nulls: nulls) { row -> UInt64 in
            let word = (found[row] ?? 0) ^ self.mask
            return self.storage == .double && word >> 63 == 0 ? ~word : word ^ (1 << 63)
        }
        return quantile?.results(pairs: values, counts: spans.map(\.count)) ?? values.droppingUnusedNulls
    }

    private func least(in range: Range<Int>) -> UInt64 {
        let words = self.buffer.cells(UInt64.self)
        return range.reduce(.max) { min($0, words[$1]) }
    }

    /// Moves the word that a sort would put at `position` there, with no smaller word after it (quickselect).
    private func select(_ position: Int, in span: Range<Int>, _ context: OperatorContext) throws(QueryError) -> UInt64 {
        var range = span
        while true {
            let pivot = try self.pivot(in: range, context)
            var split = self.partition(range) { $0 < pivot }
            if split == range.lowerBound {
                split = self.partition(range) { $0 == pivot }
                if position < split { return pivot }
            }
            range = position < split ? range.lowerBound..<split : split..<range.upperBound
        }
    }

    /// Returns the least of the most frequent words, and skips the parts that are too small to contain it.
    private func mostFrequent(in span: Range<Int>, _ context: OperatorContext) throws(QueryError) -> UInt64? {
        var (best, bestCount, pending) = (UInt64?.none, 1, [span])
        while let range = pending.popLast() {
            guard range.count >= bestCount else { continue }
            let pivot = try self.pivot(in: range, context)
            let start = self.partition(range) { $0 < pivot }
            let end = self.partition(start..<range.upperBound) { $0 == pivot }
            if end - start > bestCount || (end - start == bestCount && pivot <= best ?? .max) {
                (best, bestCount) = (pivot, end - start)
            }
            pending.append(end..<range.upperBound)
            pending.append(range.lowerBound..<start)
        }
        return best
    }

    /// Returns the median of three words at scattered positions, so that no regular input takes quadratic time.
    private func pivot(in range: Range<Int>, _ context: OperatorContext) throws(QueryError) -> UInt64 {
        if range.count > ColumnBatch.rowLimit { try context.checkCancellation() }
        let (words, count) = (self.buffer.cells(UInt64.self), UInt64(range.count))
        func sample(_ seed: UInt64) -> UInt64 {
            words[range.lowerBound + Int(RowHashes.mix(seed << 48, count).multipliedFullWidth(by: count).high)]
        }
        let (first, second, third) = (sample(1), sample(2), sample(3))
        return max(min(first, second), min(max(first, second), third))
    }

    /// Moves the words that satisfy a condition to the front without branching, and returns their end.
    @inline(__always) private func partition(_ range: Range<Int>, _ isFront: (UInt64) -> Bool) -> Int {
        let words = self.buffer.cells(UInt64.self)
        var end = range.lowerBound
        for index in range {
            let word = words[index]
            words[index] = words[end]
            words[end] = word
            end &+= isFront(word) ? 1 : 0
        }
        return end
    }
}
