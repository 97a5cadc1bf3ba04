internal import Columns

/// The filters that are pushed down to the server.
extension PostgresColumn {
    /// The days of the years 1 to 9999, which the server accepts for every type of date.
    private static let dayRange: Range<Int64> = -719_162..<2_932_896

    /// Returns conditions that hold for at least the rows whose values, read as `type`, are within a bound.
    func conditions(for bound: ColumnBound, as type: SQLType, isUTF8: Bool) -> [String] {
        let own = self.type.sqlType
        // A real differs from the double that its text denotes, and an oid has no negative values to compare with.
        guard type == own || [type, own].allSatisfy({ $0.isInteger || $0.isDecimal }), self.type.builtin != .real,
            self.type.builtin != .oid
        else { return [] }
        var operand = Quoted.name(self.name)
        let lower = bound.lower.flatMap { Self.literal($0, type, isUTF8: isUTF8) }
        let upper = bound.upper.flatMap { Self.literal($0, type, isUTF8: isUTF8) }
        if self.type.isWideNumeric, type == own {
            // A value outside the bound may be rounded into it.
            let unit = "1e-\(PostgresType.defaultScale)"
            return [lower.map { "\(operand) >= \($0) - \(unit)" }, upper.map { "\(operand) <= \($0) + \(unit)" }]
                .compactMap(\.self)
        }
        if let lower, bound.lower == bound.upper {
            // Equal bytes are equal in every collation, so the column keeps its collation and thus its indexes.
            let isDirect =
                type != .text || [.text, .varchar, .character].contains(self.type.builtin)
                || self.type.builtin == .uuid && Self.isUUID(lower.dropFirst().dropLast())
            // Unlike a cast, concat produces the same text as COPY.
            return [isDirect ? "\(operand) = \(lower)" : "pg_catalog.concat(\(operand)) = \(lower)"]
        }
        if type == .text {
            guard isUTF8, [.text, .varchar].contains(self.type.builtin) else { return [] }
            operand += " COLLATE pg_catalog.\"C\""
        }
        return [lower.map { "\(operand) >= \($0)" }, upper.map { "\(operand) <= \($0)" }].compactMap(\.self)
    }

    private static func isUUID(_ text: Substring) -> Bool {
        let groups = text.utf8.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        return groups.map(\.count) == [8, 4, 4, 4, 12] && groups.joined().allSatisfy { TextCursor.hexValue($0) != nil }
    }

    /// Returns a value as a constant, or nil if the server might refuse it or compare it differently.
    private static func literal(_ value: Scalar, _ type: SQLType, isUTF8: Bool) -> String? {
        switch (type, value) {
        case (.integer, .int64), (.bigint, .int64), (.boolean, .boolean): return TextConversion.text(of: value, type)
        case (.decimal, .int64) where type.storage == .int64,
            (.decimal, .int128) where type.storage == .int128:
            return TextConversion.text(of: value, type)
        case (.text, .bytes(let bytes)):
            guard bytes.allSatisfy({ $0 != 0 && (isUTF8 || $0 < 128) }) else { return nil }
            return String(validating: bytes, as: UTF8.self).map(Quoted.literal)
        case (.date, .int64(let days)): guard self.dayRange.contains(days) else { return nil }
        case (.timestamp, .int64(let time)), (.timestamptz, .int64(let time)):
            guard self.dayRange.contains(time / Interval.dayMicroseconds) else { return nil }
        case (.time, .int64(0...Interval.dayMicroseconds)), (.double, .double), (.bytea, .bytes): break
        default: return nil
        }
        return Quoted.literal(TextConversion.text(of: value, type))
    }
}
