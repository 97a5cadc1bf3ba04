package import Columns
internal import QueryEngine

/// The columns of a view, and the total order of its rows.
///
/// Rows are compared by the key, then by the other columns, and finally by the signs of their zeros. NULL is last, and
/// all NaNs are equal. A search therefore finds both 0 and -0, but they never cancel each other.
package struct ViewLayout: Hashable, Sendable {
    private struct Step: Hashable {
        let column: Int
        let storage: Storage
    }

    package let storages: [Storage]
    package let key: [Int]
    private let steps: [Step]

    /// Creates a layout, in which an empty key stands for all columns.
    package init(_ storages: [Storage], key: [Int]) throws(QueryError) {
        let columns = Set(key)
        guard columns.count == key.count, key.allSatisfy(storages.indices.contains) else {
            throw .damagedView("its order does not match its columns")
        }
        self.storages = storages
        self.key = key.isEmpty ? Array(storages.indices) : key
        self.steps = (key + storages.indices.filter { !columns.contains($0) }).map {
            Step(column: $0, storage: storages[$0])
        }
    }

    /// The size of a row without its out-of-line text.
    var rowBytes: Int { max(self.storages.reduce(0) { $0 + $1.width }, 1) }

    /// Returns a negative number, zero or a positive number if the left row is before, equal to or after the right.
    @inline(__always) func compare(_ left: RowReference, _ right: RowReference) -> Int {
        let order = self.compare(left, right, keyCount: self.steps.count)
        guard order == 0 else { return order }
        for step in self.steps where step.storage == .double {
            let order =
                Self.zeroRank(left.value(step.column, Double.self))
                &- Self.zeroRank(right.value(step.column, Double.self))
            if order != 0 { return order }
        }
        return 0
    }

    /// Compares only the first columns of the order.
    @inline(__always) func compare(_ left: RowReference, _ right: RowReference, keyCount: Int) -> Int {
        for index in 0..<keyCount {
            let column = self.steps[index].column
            if left.isNull(column) != right.isNull(column) { return left.isNull(column) ? 1 : -1 }
            let order =
                switch self.steps[index].storage {
                case .byte: Self.order(left.value(column, UInt8.self), right.value(column, UInt8.self))
                case .int64: Self.order(left.value(column, Int64.self), right.value(column, Int64.self))
                case .int128: Self.order(left.value(column, Int128.self), right.value(column, Int128.self))
                case .double: Self.orderWithNaN(left.value(column, Double.self), right.value(column, Double.self))
                case .bytes: left.bytes(column).compare(right.bytes(column))
                }
            if order != 0 { return order }
        }
        return 0
    }

    /// Returns the rows of a batch in the order of ``compare(_:_:)``.
    func sorted(_ rows: ColumnBatch) -> Selection {
        var keys = self.steps.map { rows.columns[$0.column] }
        for column in keys where column.storage == .double {
            let ranks = Column(.byte, count: rows.count)
            let (values, flags) = (column.doubles, ranks.flags)
            for row in 0..<rows.count { flags[row] = UInt8(truncatingIfNeeded: Self.zeroRank(values[row])) }
            keys.append(ranks)
        }
        return RadixSort.order(keys, keys.map { _ in KeyOrder() }, count: rows.count)
    }

    /// Returns a row whose key starts with the given values, or nil if their types differ from those of the key.
    func probe(_ prefix: [Scalar]) -> RowDirectory? {
        var columns: [Column] = []
        for (value, step) in zip(prefix, self.steps) {
            switch (value, step.storage) {
            case (.boolean, .byte), (.int64, .int64), (.int128, .int128), (.double, .double), (.bytes, .bytes): break
            default: return nil
            }
            let column = Column(step.storage, [value])
            while columns.count <= step.column { columns.append(column) }
            columns[step.column] = column
        }
        return RowDirectory([ChangeBatch(ColumnBatch(columns, count: 1))])
    }

    @inline(__always) private static func zeroRank(_ value: Double) -> Int { value.bitPattern == 1 << 63 ? 0 : 1 }

    @inline(__always) private static func order<Value: Comparable>(_ left: Value, _ right: Value) -> Int {
        left < right ? -1 : right < left ? 1 : 0
    }

    @inline(__always) private static func orderWithNaN(_ left: Double, _ right: Double) -> Int {
        left.isNaN == right.isNaN ? self.order(left, right) : left.isNaN ? 1 : -1
    }
}

extension QueryError {
    package static func damagedView(_ reason: String) -> QueryError {
        QueryError(
            "damaged-rows",
            "cannot use the rows of the materialized view: \(reason)",
            help: "drop the view and create it again",
            cause: .permanent
        )
    }
}
