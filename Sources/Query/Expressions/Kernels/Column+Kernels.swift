internal import CColumnKernels
package import Columns

extension Column {
    /// The number of rows in which a boolean column is true.
    var trueCount: Int { unsafe weir_column_count(self.flags.base, self.count) }

    /// Returns the rows in which a boolean column has the given value, treating NULL as false.
    func rows(where value: Bool) -> Selection {
        var selection = Selection(capacity: self.count)
        selection.count = unsafe weir_column_select(self.flags.base, self.count, value ? 1 : 0, selection.rows.base)
        return selection
    }

    /// Returns the rows of a 64-bit column for which bit `value - lower` of a bitmap is set.
    ///
    /// The bit `outside` must be clear, and stands for all later ones.
    package func rows(in bitmap: Buffer, lower: Int64, outside: UInt64) -> Selection {
        var selection = Selection(capacity: self.count)
        let (keys, words): (Cells<Int64>, Cells<UInt64>) = (self.int64s, bitmap.cells())
        selection.count = unsafe weir_column_select_members(
            keys.base,
            self.count,
            lower,
            outside,
            words.base,
            selection.rows.base
        )
        return selection
    }

    var negated: Column {
        var result = Column(.byte, count: self.count)
        let (from, to) = (self.flags, result.flags)
        for row in 0..<self.count { to[row] = from[row] ^ 1 }
        result.setNulls(self.nulls)
        return result
    }

    /// Returns whether every value of a 64-bit column is in a range.
    func isWithin(_ range: ClosedRange<Int128>) -> Bool {
        let (lower, upper) = (Int64(clamping: range.lowerBound), Int64(clamping: range.upperBound))
        return unsafe (lower, upper) == (.min, .max)
            || weir_column_is_within(self.int64s.base, self.count, lower, upper)
    }

    /// The values of an integer or decimal column in 128 bits.
    var widened: Column {
        guard self.storage == .int64 else { return self }
        var result = Column(.int128, count: self.count)
        let (from, to) = (self.int64s, result.int128s)
        for row in 0..<self.count { to[row] = Int128(from[row]) }
        result.nulls = self.nulls
        return result
    }

    /// Converts the column to the storage used by the given type.
    ///
    /// All values must fit.
    package func stored(as type: SQLType) -> Column {
        guard self.storage != type.storage else { return self }
        guard self.storage == .int128 else { return self.widened }
        var result = Column(.int64, count: self.count)
        let (from, to) = (self.int128s, result.int64s)
        for row in 0..<self.count { to[row] = Int64(truncatingIfNeeded: from[row]) }
        result.nulls = self.nulls
        return result
    }

    /// Creates a column by merging partial columns, which together must cover all rows.
    ///
    /// If parts overlap, the later part takes precedence.
    init(merging parts: [(rows: Selection, values: Column)], count: Int, _ type: SQLType) {
        guard parts.count != 1 else {
            self = parts[0].values
            return
        }
        let isNarrow = type.isDecimal && parts.allSatisfy { $0.values.storage == .int64 }
        self.init(isNarrow ? .int64 : type.storage, count: count)
        var known: Set<ObjectIdentifier> = []
        for (rows, values) in parts {
            self.scatter(isNarrow ? values : values.stored(as: type), to: rows)
            self.owners += values.owners.filter { known.insert(ObjectIdentifier($0)).inserted }
        }
    }

    /// Scatters values and their null flags into the given rows of this column, which must still be under construction.
    mutating func scatter(_ values: Column, to rows: Selection) {
        switch self.storage.width {
        case 1: Self.scatter(values.values.cells(UInt8.self), rows, self.values.cells())
        case 8: Self.scatter(values.values.cells(UInt64.self), rows, self.values.cells())
        default: Self.scatter(values.values.cells(TextView.self), rows, self.values.cells())
        }
        guard values.nulls != nil || self.nulls != nil else { return }
        let from = values.nulls ?? Buffer(byteCount: rows.count, isZeroed: true)
        let to = self.nulls ?? Buffer(byteCount: self.count, isZeroed: true)
        Self.scatter(from.cells(UInt8.self), rows, to.cells())
        self.nulls = to
        withExtendedLifetime(from) {}
    }

    private static func scatter<Element>(_ from: Cells<Element>, _ selection: Selection, _ to: Cells<Element>) {
        let rows = selection.rows
        for index in 0..<selection.count { to[Int(rows[index])] = from[index] }
    }

    /// Returns a mutable copy of the null flags.
    func copyOfNulls() -> Buffer {
        let copy = Buffer(byteCount: self.count, isZeroed: true)
        if let nulls = self.nulls { unsafe copy.base.copyMemory(from: nulls.base, byteCount: self.count) }
        return copy
    }

    /// Returns a value as a SQL literal for a message, shortened if it is long.
    func literal(at row: Int, _ type: SQLType) -> String {
        if type == .text || type == .json, !self.isNull(row) { return self.texts.bytes(at: row).quoted }
        let text = Expression.text(of: self[row..<row + 1].stored(as: type)[0], type)
        return text.utf8.count > 80 ? "\(text.prefix(80))…" : text
    }
}

extension Scalar {
    /// The value narrowed from 128 to 64 bits if it fits, or otherwise unchanged.
    var narrowed: Scalar {
        guard case .int128(let wide) = self, let narrow = Int64(exactly: wide) else { return self }
        return .int64(narrow)
    }
}

extension QueryError {
    func at(row: Int) -> QueryError {
        var error = self
        error.row = row
        return error
    }
}

extension Int128 {
    /// Divides by a positive divisor, rounding half away from zero.
    func dividedAndRounded(by divisor: Int128) -> Int128 {
        let (quotient, remainder) = self.quotientAndRemainder(dividingBy: divisor)
        return remainder.magnitude >= divisor.magnitude - remainder.magnitude ? quotient + self.signum() : quotient
    }
}

extension Int64 {
    /// Divides by a positive divisor, rounding down.
    func flooredQuotient(_ divisor: Int64) -> Int64 { self / divisor &- (self % divisor < 0 ? 1 : 0) }

    /// Returns the non-negative remainder of division by a positive divisor.
    func flooredRemainder(_ divisor: Int64) -> Int64 { self % divisor &+ (self % divisor < 0 ? divisor : 0) }
}
