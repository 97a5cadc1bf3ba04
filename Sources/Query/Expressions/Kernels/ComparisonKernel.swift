internal import CColumnKernels
internal import Columns

/// Comparisons of columns of one type.
///
/// NaN equals itself and is the largest double. Intervals are compared by their total length.
enum ComparisonKernel {
    static func compare(_ comparison: Expression.Comparison, _ left: Column, _ right: Column, _ type: SQLType) -> Column
    {
        var result = self.ignoringNulls(comparison, left, right, type)
        result.setNulls(Column.nulls(inAnyOf: [left, right]))
        return result
    }

    /// Compares a 64-bit column with a constant by testing whether each value is inside or outside a range.
    static func compare(_ comparison: Expression.Comparison, _ column: Column, _ constant: Scalar) -> Column {
        guard case .int64(let value) = constant else { preconditionFailure("the constant must be stored in 64 bits") }
        let (lower, upper, invert): (Int64, Int64, UInt8) =
            switch comparison {
            case .equal: (value, value, 0)
            case .notEqual: (value, value, 1)
            case .lessOrEqual: (.min, value, 0)
            case .greater: (.min, value, 1)
            case .greaterOrEqual: (value, .max, 0)
            case .less: (value, .max, 1)
            }
        var result = Column(.byte, count: column.count)
        unsafe weir_column_between(column.int64s.base, column.count, lower, upper, invert, result.flags.base)
        result.setNulls(column.nulls)
        return result
    }

    static func isSame(_ left: Column, _ right: Column, _ type: SQLType) -> Column {
        // NULLs are stored as zero, so it is enough to compare the values and the null flags.
        let result = self.ignoringNulls(.equal, left, right, type)
        guard left.nulls != nil || right.nulls != nil else { return result }
        let nulls = (left.copyOfNulls(), right.copyOfNulls())
        let (first, second, flags) = (nulls.0.cells(UInt8.self), nulls.1.cells(UInt8.self), result.flags)
        for row in 0..<left.count { flags[row] &= first[row] ^ second[row] ^ 1 }
        withExtendedLifetime(nulls) {}
        return result
    }

    private static func ignoringNulls(
        _ comparison: Expression.Comparison,
        _ left: Column,
        _ right: Column,
        _ type: SQLType
    ) -> Column {
        var (first, second) = left.storage == right.storage ? (left, right) : (left.widened, right.widened)
        if type == .interval { (first, second) = (self.lengths(first), self.lengths(second)) }
        if comparison == .greater || comparison == .lessOrEqual { swap(&first, &second) }
        let invert: UInt8 =
            comparison == .notEqual || comparison == .lessOrEqual || comparison == .greaterOrEqual ? 1 : 0
        let result = Column(.byte, count: left.count)
        if comparison == .equal || comparison == .notEqual {
            self.equal(first, second, invert, result)
        } else {
            self.less(first, second, invert, result)
        }
        return result
    }

    /// Returns the total lengths of intervals.
    static func lengths(_ intervals: Column) -> Column {
        var result = Column(.int64, count: intervals.count)
        let (from, to) = (intervals.int128s, result.int64s)
        for row in 0..<intervals.count { to[row] = Interval(packed: from[row]).totalMicroseconds }
        result.nulls = intervals.nulls
        return result
    }

    private static func equal(_ left: Column, _ right: Column, _ invert: UInt8, _ result: Column) {
        switch left.storage {
        case .int64:
            unsafe weir_column_equal(left.int64s.base, right.int64s.base, left.count, invert, result.flags.base)
        case .byte: self.fill(result, left.flags, right.flags, invert) { $0 == $1 }
        case .int128: self.fill(result, left.int128s, right.int128s, invert) { $0 == $1 }
        case .double: self.fill(result, left.doubles, right.doubles, invert) { $0 == $1 || ($0 != $0 && $1 != $1) }
        case .bytes: self.fill(result, left.texts, right.texts, invert) { $0.equals($1) }
        }
    }

    private static func less(_ left: Column, _ right: Column, _ invert: UInt8, _ result: Column) {
        switch left.storage {
        case .int64: unsafe weir_column_less(left.int64s.base, right.int64s.base, left.count, invert, result.flags.base)
        case .byte: self.fill(result, left.flags, right.flags, invert) { $0 < $1 }
        case .int128: self.fill(result, left.int128s, right.int128s, invert) { $0 < $1 }
        case .double: self.fill(result, left.doubles, right.doubles, invert) { !($0 >= $1) && $0 == $0 }
        case .bytes:
            let (first, second, flags) = (left.texts, right.texts, result.flags)
            for row in 0..<left.count {
                let prefixes = ((first[row].head >> 32).byteSwapped, (second[row].head >> 32).byteSwapped)
                let isLess =
                    prefixes.0 != prefixes.1
                    ? prefixes.0 < prefixes.1 : first.bytes(at: row).compare(second.bytes(at: row)) < 0
                flags[row] = (isLess ? 1 : 0) ^ invert
            }
        }
    }

    @inline(__always) private static func fill<Value>(
        _ result: Column,
        _ left: Cells<Value>,
        _ right: Cells<Value>,
        _ invert: UInt8,
        _ test: (Value, Value) -> Bool
    ) {
        let flags = result.flags
        for row in 0..<result.count { flags[row] = (test(left[row], right[row]) ? 1 : 0) ^ invert }
    }
}
