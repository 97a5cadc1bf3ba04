internal import Columns

/// The type promotions that unify a column's type across all files of a table.
///
/// They preserve sort order, so they can also be applied to statistics.
enum Widening {
    /// Returns the narrowest type that both types convert to, or nil if they conflict.
    static func common(_ first: SQLType, _ second: SQLType) -> SQLType? {
        if first == second || second == .null { return first }
        if first == .null { return second }
        if first.isNested, second.isNested { return first.merged(with: second, common: self.commonMember) ?? .json }
        if first.isNested || second.isNested { return self.common(.json, first.isNested ? second : first) }
        for chain: [SQLType] in [[.integer, .bigint], [.date, .timestamp, .timestamptz], [.json, .text]] {
            if let left = chain.firstIndex(of: first), let right = chain.firstIndex(of: second) {
                return chain[max(left, right)]
            }
        }
        guard first.isNumeric, second.isNumeric else { return nil }
        guard let left = self.integerDigits(first), let right = self.integerDigits(second) else { return .double }
        let scale = max(first.scale, second.scale)
        let precision = max(left, right) + scale
        return precision <= SQLType.precisionLimit ? .decimal(precision: precision, scale: scale) : nil
    }

    /// Returns whether a column that conflicts with another one can be read as text.
    ///
    /// Binary data cannot, because some writers store text in it, which would silently become hexadecimal digits.
    static func hasText(_ type: SQLType) -> Bool { type != .bytea }

    /// Returns the values of a leaf column as text, which does not preserve their order.
    static func text(_ column: Column, of leaf: Leaf) -> Column {
        guard leaf.narrow == .widenedFloat else { return TextConversion.format(column, leaf.type) }
        // A 32-bit float is printed with the fewest digits that identify it.
        let digits = Column(
            .double,
            count: column.count,
            values: Buffer(byteCount: 8 * column.count),
            nulls: column.nulls
        )
        for row in 0..<column.count { digits.doubles[row] = Double(Float(column.doubles[row]).description) ?? .nan }
        return TextConversion.format(digits, .double)
    }

    /// Returns the common type of two members, which is JSON if they conflict.
    private static func commonMember(_ first: SQLType, _ second: SQLType) -> SQLType {
        guard first != .null, second != .null else { return first == .null ? second : first }
        return [first, second].contains { $0.isNested || $0 == .json } ? .json : self.common(first, second) ?? .json
    }

    private static func integerDigits(_ type: SQLType) -> Int? {
        switch type {
        case .integer: 10
        case .bigint: 19
        case .decimal(let precision, let scale): precision - scale
        default: nil
        }
    }

    /// Throws if a double would lose digits of a large unscaled value.
    private static func checkIsDouble(_ value: Int128, _ type: SQLType) throws(QueryError) {
        var digits: UInt128 = value.magnitude
        for _ in 0..<type.scale where digits.isMultiple(of: 10) { digits /= 10 }
        guard digits > 1 << 53 else { return }
        let problem: String = "a value of the type \(type) has too many digits for DOUBLE, which another file stores"
        throw QueryError("parquet-value", problem, help: Leaf.roundingHelp)
    }

    /// Converts a column to a wider type, which must be the result of ``common(_:_:)`` for the two types.
    static func convert(_ column: Column, of leaf: Leaf, to: SQLType) throws(QueryError) -> Column {
        let from: SQLType = leaf.type
        guard to != .json else { return try TextConversion.json(column, from) }
        guard from != to, from.storage != to.storage || from.scale != to.scale || from == .date else { return column }
        var result = Column(to.storage, count: column.count)
        result.nulls = column.nulls
        let factor = from == .date ? Int128(Interval.dayMicroseconds) : Leaf.powersOfTen[abs(to.scale - from.scale)]
        let isNarrow = column.storage == .int64
        for row in 0..<column.count {
            let value = isNarrow ? Int128(column.int64s[row]) : column.int128s[row]
            switch result.storage {
            case .double:
                if value.magnitude > 1 << 53, !leaf.mayRound, !column.isNull(row) {
                    try self.checkIsDouble(value, from)
                }
                result.doubles[row] = Double(value) / Double(factor)
            case .int128: result.int128s[row] = value &* factor
            default:
                guard let narrow = Int64(exactly: value &* factor) else {
                    throw .invalidValue("a value is out of range for the type \(to)")
                }
                result.int64s[row] = narrow
            }
        }
        return result
    }
}
