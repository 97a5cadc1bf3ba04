internal import Columns

/// The statistics of the column chunk that is being written.
struct StatisticsBuilder {
    /// The maximum length of a stored minimum or maximum, beyond which it is truncated.
    private static let limitBytes = 64

    var nullCount = 0
    private(set) var nanCount = 0
    private(set) var minimum = Scalar.null
    private(set) var maximum = Scalar.null

    /// Updates the statistics with the values of a column that has no NULLs, starting at the given row.
    mutating func add(_ column: Column, from first: Int = 0) {
        guard first < column.count else { return }
        let rows = first..<column.count
        switch column.storage {
        case .byte: self.include(Self.limits(column.flags, rows)) { .boolean($0 != 0) }
        case .int64: self.include(Self.limits(column.int64s, rows), Scalar.int64)
        case .int128: self.include(Self.limits(column.int128s, rows), Scalar.int128)
        case .double:
            let values = column.doubles
            for row in rows { self.nanCount &+= values[row].isNaN ? 1 : 0 }
            self.include(Self.limits(values, rows), Scalar.double)
        case .bytes:
            let texts = column.texts
            var (low, high) = (first, first)
            for row in rows {
                if Self.isLess(texts, row, low) { low = row }
                if Self.isLess(texts, high, row) { high = row }
            }
            // Keep one extra byte, so that truncation can be detected.
            self.include((texts.bytes(at: low), texts.bytes(at: high))) {
                .bytes($0.slice(at: 0, count: min($0.count, Self.limitBytes + 1)).array)
            }
        }
    }

    private static func limits<Value: Comparable>(_ values: Cells<Value>, _ rows: Range<Int>) -> (Value, Value) {
        var (low, high) = (values[rows.lowerBound], values[rows.lowerBound])
        for row in rows { (low, high) = (min(low, values[row]), max(high, values[row])) }
        return (low, high)
    }

    @inline(__always) private static func isLess(_ texts: Cells<TextView>, _ left: Int, _ right: Int) -> Bool {
        let first = UInt32(truncatingIfNeeded: texts[left].head.byteSwapped)
        let second = UInt32(truncatingIfNeeded: texts[right].head.byteSwapped)
        return first == second ? texts.bytes(at: left).compare(texts.bytes(at: right)) < 0 : first < second
    }

    private mutating func include<Value>(_ limits: (Value, Value), _ scalar: (Value) -> Scalar) {
        let (low, high) = (scalar(limits.0), scalar(limits.1))
        if self.minimum == .null || Scalar.isLess(low, self.minimum) { self.minimum = low }
        if self.maximum == .null || Scalar.isLess(self.maximum, high) { self.maximum = high }
    }

    /// Writes the fields of `Statistics`.
    func describe(_ stored: StoredType, distinctCount: Int?, to writer: inout ThriftWriter) {
        writer.int64(3, self.nullCount)
        if let distinctCount { writer.int64(4, distinctCount) }
        // Some readers skip NaN rows if min/max statistics are present, so omit them if the chunk contains NaN.
        if self.nanCount == 0, stored.type != .interval, stored.type != .json,
            let maximum = Self.encode(self.maximum, stored, isMaximum: true),
            let minimum = Self.encode(self.minimum, stored, isMaximum: false)
        {
            writer.binary(5, maximum.bytes)
            writer.binary(6, minimum.bytes)
            writer.boolean(7, maximum.isExact)
            writer.boolean(8, minimum.isExact)
        }
        if stored.type == .double { writer.int64(9, self.nanCount) }
    }

    private static func encode(
        _ limit: Scalar,
        _ stored: StoredType,
        isMaximum: Bool
    ) -> (bytes: [UInt8], isExact: Bool)? {
        let number: Int128
        switch limit {
        case .null: return nil
        case .boolean(let value): return ([value ? 1 : 0], true)
        case .int64(let value): number = Int128(value)
        case .int128(let value): number = value
        case .double(let value):
            let signed = value != 0 ? value : isMaximum ? 0.0 : -0.0
            number = stored.width == 4 ? Int128(Float(signed).bitPattern) : Int128(signed.bitPattern)
        case .bytes(let bytes):
            guard bytes.count > self.limitBytes else { return (bytes, true) }
            return self.truncate(bytes, isText: stored.type == .text, isMaximum: isMaximum).map { ($0, false) }
        }
        let bytes = (0..<stored.width).map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
        return (stored.physicalType == .fixedLengthByteArray ? bytes.reversed() : bytes, true)
    }

    /// Truncates a long value to a short lower or upper bound, or returns nil if no such bound exists.
    ///
    /// For text, the result is valid UTF-8.
    private static func truncate(_ bytes: [UInt8], isText: Bool, isMaximum: Bool) -> [UInt8]? {
        for length in (1...self.limitBytes).reversed() where !isText || bytes[length] & 0xC0 != 0x80 {
            guard isMaximum else { return Array(bytes[..<length]) }
            // The last byte of a character can be incremented unless it already has the highest value that UTF-8 allows
            // there.
            let last = bytes[length - 1]
            if isText ? last != 0x7F && last != 0xBF : last != 0xFF { return bytes[..<(length - 1)] + [last + 1] }
        }
        return nil
    }
}
