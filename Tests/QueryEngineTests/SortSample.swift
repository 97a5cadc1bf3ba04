import Columns
import CoreTypes
import Expressions
import QueryEngine

/// Random rows with NULLs, duplicates, skew and extreme values, for the models of sorts, aggregates and windows.
struct SortSample {
    typealias Row = [Scalar]

    static let id = Expression.column(0, .bigint)
    static let small = Expression.column(1, .integer)
    static let skewed = Expression.column(2, .bigint)
    static let special = Expression.column(3, .double)
    static let text = Expression.column(4, .text)
    static let wide = Expression.column(5, .decimal(precision: 30, scale: 2))
    static let flag = Expression.column(6, .boolean)
    static let plain = Expression.column(7, .double)
    static let ascending = Expression.column(8, .bigint)
    static let columns = [id, small, skewed, special, text, wide, flag, plain, ascending]
    static let types = columns.map(\.type)

    let rows: [Row]

    init(seed: UInt64, count: Int) {
        var random = SplitMix64(seed: seed)
        let doubles: [Double] = [0, -0.0, .nan, -.nan, .infinity, -.infinity, 1.5, -1.5, .leastNonzeroMagnitude]
        let prefixes = ["", "a", "a\0", "a\u{1}", "abcdefg", "abcdefghijk", "a long prefix that many rows share, ü"]
        func number(_ range: Range<Int>) -> Int64 { Int64(random.next(in: range)) }
        self.rows = (0..<count).map { index in
            let skewed = number(0..<3) == 0 ? [0, 7, .max, .min][Int(number(0..<4))] : number(-count..<count)
            let suffix = number(0..<3) == 0 ? "" : String(number(0..<40))
            let values: Row = [
                .int64(number(-3..<4)), .int64(skewed), .double(doubles[Int(number(0..<doubles.count))]),
                .text(prefixes[Int(number(0..<prefixes.count))] + suffix),
                .int128(Int128(number(-2..<3)) << 64 + Int128(number(-3..<3))), .boolean(number(0..<3) > 0),
                .double(Double(number(-50..<50)) / 4),
            ]
            // The first rows have no NULL, so that an operator meets its first NULL in a later batch.
            let nullable = values.map { index > count / 4 && number(0..<6) == 0 ? Scalar.null : $0 }
            return [.int64(Int64(index))] + nullable + [.int64(Int64(index < count * 3 / 4 ? index / 3 : index % 50))]
        }
    }

    static func batches(_ rows: [Row], _ types: [SQLType] = SortSample.types, size: Int) -> [ColumnBatch] {
        stride(from: 0, to: rows.count, by: size).map { start in
            let part = rows[start..<min(start + size, rows.count)]
            return ColumnBatch(
                types.indices.map { field in Column(types[field].storage, part.map { $0[field] }) },
                count: part.count
            )
        }
    }

    /// Holds each batch separately, so that readers see the same batches.
    static func hold(_ batches: [ColumnBatch]) throws -> [HeldRows] {
        let context = self.context(tableBytes: nil)
        return try batches.map { batch in
            let writer = HeldRowsWriter(batch.columns.map(\.storage), context)
            try writer.append(batch)
            return try writer.finish()
        }
    }

    static func context(tableBytes: Int?, spill: MemorySpillStore = MemorySpillStore()) -> OperatorContext {
        OperatorContext(memory: MemoryBudget(limitBytes: 1 << 30, threadCount: 1, tableBytes: tableBytes), spill: spill)
    }

    /// Returns the value of a column or a literal.
    static func value(_ expression: Expression, _ row: Row) -> Scalar {
        expression.columnID.map { row[$0] } ?? expression.literalValue ?? .null
    }

    static func compare(_ left: Scalar, _ right: Scalar) -> Int {
        func sign<Value: Comparable>(_ left: Value, _ right: Value) -> Int { left < right ? -1 : left > right ? 1 : 0 }
        return switch (left, right) {
        case (.int64(let left), .int64(let right)): sign(left, right)
        case (.int128(let left), .int128(let right)): sign(left, right)
        case (.boolean(let left), .boolean(let right)): sign(left ? 1 : 0, right ? 1 : 0)
        case (.double(let left), .double(let right)):
            left.isNaN || right.isNaN ? sign(left.isNaN ? 1 : 0, right.isNaN ? 1 : 0) : sign(left, right)
        case (.bytes(let left), .bytes(let right)): left == right ? 0 : left.lexicographicallyPrecedes(right) ? -1 : 1
        default: sign(left == .null ? 1 : 0, right == .null ? 1 : 0)
        }
    }

    static func compare(_ left: Scalar, _ right: Scalar, by key: SortKey) -> Int {
        let isReversed = left == .null || right == .null ? key.areNullsFirst : key.isDescending
        return self.compare(left, right) * (isReversed ? -1 : 1)
    }

    static func compare(_ left: Row, _ right: Row, by keys: [SortKey]) -> Int {
        for key in keys {
            let order = self.compare(self.value(key.expression, left), self.value(key.expression, right), by: key)
            if order != 0 { return order }
        }
        return 0
    }

    static func sorted(_ rows: [Row], by keys: [SortKey]) -> [Row] {
        rows.sorted { self.compare($0, $1, by: keys) < 0 }
    }

    /// Divides sorted rows into runs with equal keys.
    static func runs(_ rows: [Row], by keys: [SortKey]) -> [[Row]] {
        var runs: [[Row]] = []
        for (index, row) in rows.enumerated() {
            if index == 0 || self.compare(rows[index - 1], row, by: keys) != 0 { runs.append([]) }
            runs[runs.count - 1].append(row)
        }
        return runs
    }

    /// Describes the first difference between two lists of rows, allowing for rounding, or returns nil.
    static func difference(_ actual: [Row], _ expected: [Row]) -> String? {
        guard actual.count == expected.count else { return "\(actual.count) rows instead of \(expected.count)" }
        for (index, (left, right)) in zip(actual, expected).enumerated() {
            guard left.count == right.count else { return "\(left.count) columns instead of \(right.count)" }
            for field in left.indices
            where self.compare(left[field], right[field]) != 0 || self.kind(left[field]) != self.kind(right[field]) {
                if case (.double(let first), .double(let second)) = (left[field], right[field]),
                    second.isFinite, abs(first - second) <= 1e-9 * max(abs(second), 1)
                {
                    continue
                }
                return "row \(index), column \(field): \(left[field]) instead of \(right[field])"
            }
        }
        return nil
    }

    private static func kind(_ scalar: Scalar) -> Storage? {
        switch scalar {
        case .null: nil
        case .boolean: .byte
        case .int64: .int64
        case .int128: .int128
        case .double: .double
        case .bytes: .bytes
        }
    }

    /// A consumer that keeps its batches, and checks their sizes and that each NULL has a zero value.
    final class Output: BatchConsumer {
        private(set) var batches: [ColumnBatch] = []
        var isSatisfied: Bool { false }

        var rows: [Row] {
            self.batches.flatMap { batch in (0..<batch.count).map { row in batch.columns.map { $0[row] } } }
        }

        func consume(_ batch: ColumnBatch) throws(QueryError) {
            guard batch.count > 0, batch.count <= ColumnBatch.rowLimit else {
                throw QueryError("test", "a batch has \(batch.count) rows")
            }
            for column in batch.columns where column.nulls != nil {
                let width = column.storage.width
                for row in 0..<column.count where column.isNull(row) {
                    guard column.values.bytes[row * width..<(row + 1) * width].array.allSatisfy({ $0 == 0 }) else {
                        throw QueryError("test", "a NULL has a value that is not zero")
                    }
                }
            }
            self.batches.append(batch)
        }

        func flush() {}
    }
}
