internal import Columns
internal import Expressions
internal import QueryPlan

/// An encoder for one side of a ``JoinBound``.
///
/// A pair of rows can match only if the word of the build row is at most the word of the probe row.
struct BoundEncoder {
    /// The share of each term that covers the rounding errors of a sum.
    private static let tolerance = 16 * Double.ulpOfOne

    private let operand: JoinBound.Operand
    private let comparison: Expression.Comparison?
    private let isBuild: Bool
    private let evaluator: Evaluator

    init(_ bound: JoinBound, isBuild: Bool) throws(QueryError) {
        self.operand = isBuild ? bound.build : bound.probe
        self.comparison = bound.comparison
        self.isBuild = isBuild
        self.evaluator = try Evaluator(self.operand.terms.map(\.value))
    }

    /// Returns the sorted values of the rows if they do not fit in a word, so that their ranks can stand for them.
    func ranks(of rows: ColumnBatch, _ context: OperatorContext) throws(QueryError) -> Column? {
        let storage = self.operand.terms[0].value.type.storage
        guard self.comparison != nil, storage != .int64, storage != .double else { return nil }
        var values = ColumnBuilder(storage, capacity: rows.count)
        try self.evaluate(rows, 0..<rows.count, context) { _, columns in
            if let columns { values.append(columns[0].asKey(of: self.operand.terms[0].value.type)) }
        }
        var column = values.column
        column.nulls = nil
        return column.gathered(RadixSort.order([column], [KeyOrder()], count: column.count))
    }

    /// Returns the word of each row, which is less than `Int64.max`.
    func words(of rows: ColumnBatch, ranks: Column?, _ context: OperatorContext) throws(QueryError) -> Column {
        let result = Column(.int64, count: rows.count)
        let words = result.int64s
        let (always, never): (Int64, Int64) = self.isBuild ? (.min, .max - 1) : (.max - 1, .min)
        let null = self.operand.admitsNull ? always : never
        try self.evaluate(rows, 0..<rows.count, context) { range, columns in
            // The join condition decides whether the error of this row is raised.
            guard let columns else { return words[range.lowerBound] = always }
            let part = self.comparison == nil ? self.sums(columns) : self.exactWords(columns[0], ranks: ranks)
            let nulls = Column.nulls(inAnyOf: columns)
            defer { extendLifetime((part, nulls)) }
            let (values, flags) = (part.int64s, nulls?.cells(UInt8.self))
            for row in 0..<range.count {
                words[range.lowerBound &+ row] = flags?[row] == 1 ? null : min(max(values[row], .min + 1), .max - 2)
            }
        }
        return result
    }

    /// Passes the terms of consecutive ranges of rows to `body`, or nil for a single row whose evaluation fails.
    private func evaluate(
        _ rows: ColumnBatch,
        _ range: Range<Int>,
        _ context: OperatorContext,
        _ body: (Range<Int>, [Column]?) -> Void
    ) throws(QueryError) {
        guard !range.isEmpty else { return }
        try context.checkCancellation()
        let columns = range.count <= ColumnBatch.rowLimit ? try? self.evaluator.evaluate(rows[range]) : nil
        guard columns == nil, range.count > 1 else { return body(range, columns) }
        try self.evaluate(rows, range.prefix(range.count / 2), context, body)
        try self.evaluate(rows, range.dropFirst(range.count / 2), context, body)
    }

    @inline(__always) private static func word(_ value: Double) -> Int64 {
        Int64(bitPattern: KeyEncoding.word(value)) ^ .min
    }

    private func exactWords(_ column: Column, ranks: Column?) -> Column {
        let (key, result) = (column.asKey(of: self.operand.terms[0].value.type), Column(.int64, count: column.count))
        defer { extendLifetime(key) }
        let words = result.int64s
        switch (key.storage, ranks) {
        case (.byte, let ranks?): Self.rank(key.flags, among: ranks.flags, ranks.count, into: words)
        case (.int128, let ranks?): Self.rank(key.int128s, among: ranks.int128s, ranks.count, into: words)
        case (.bytes, let ranks?): Self.rank(key.texts, among: ranks.texts, ranks.count, into: words)
        case (.double, _):
            let values = key.doubles
            for row in 0..<key.count { words[row] = Self.word(values[row]) }
        default:
            let values = key.int64s
            for row in 0..<key.count { words[row] = values[row] }
        }
        let mask: Int64 = self.comparison == .greater || self.comparison == .greaterOrEqual ? -1 : 0
        let step: Int64 = !self.isBuild && (self.comparison == .less || self.comparison == .greater) ? 1 : 0
        // An even rank stands for many values, so a strict comparison cannot exclude it.
        let exact: Int64 = ranks == nil ? 1 : 0
        for row in 0..<key.count { words[row] = max(words[row] ^ mask, .min + 1) &- (step & (words[row] | exact)) }
        return result
    }

    /// Writes twice the number of lesser sorted values, plus one if the value itself is among them.
    private static func rank<Value: OrderedCell>(
        _ values: Cells<Value>,
        among sorted: Cells<Value>,
        _ count: Int,
        into words: Cells<Int64>
    ) {
        for row in 0..<words.count {
            var (low, high) = (0, count)
            while low < high {
                let middle = (low &+ high) / 2
                if sorted[middle].sortsBefore(values[row]) { low = middle &+ 1 } else { high = middle }
            }
            words[row] = Int64(2 * low + (low < count && !values[row].sortsBefore(sorted[low]) ? 1 : 0))
        }
    }

    /// Encodes a lower limit of each row's sum, which is negated on the probe side.
    private func sums(_ columns: [Column]) -> Column {
        let count = columns[0].count
        let (result, scratch) = (Column(.int64, count: count), Column(.double, count: count))
        defer { extendLifetime(scratch) }
        let (words, sums) = (result.int64s, scratch.doubles)
        for row in 0..<count { sums[row] = self.operand.constant }
        for (term, column) in zip(self.operand.terms, columns) {
            let (factor, isInterval, isLesser) = (term.factor, term.value.type == .interval, term.isOfLesserOperand)
            let (integers, doubles) = (column.values.cells(Int64.self), column.values.cells(Double.self))
            let (wide, storage, limit) = (column.values.cells(Int128.self), column.storage, JoinBound.magnitudeLimit)
            for row in 0..<count {
                let value =
                    switch storage {
                    case .int64: factor * Double(integers[row])
                    case .double: factor * doubles[row]
                    default:
                        isInterval ? Interval(packed: wide[row]).leastLength(times: factor) : factor * Double(wide[row])
                    }
                // NaN is the greatest value. The result for a huge or infinite value is left to the join condition.
                let special: Double = value.isNaN && isLesser ? .infinity : -.infinity
                sums[row] += value.magnitude < limit ? value - value.magnitude * Self.tolerance : special
            }
        }
        let sign = self.isBuild ? 1.0 : -1.0
        for row in 0..<count { words[row] = Self.word(sign * (sums[row].isNaN ? -.infinity : sums[row])) }
        return result
    }
}
