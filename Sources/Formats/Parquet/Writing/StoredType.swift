internal import Columns

/// The Parquet representation of a SQL type.
struct StoredType {
    let type: SQLType
    let narrow: NarrowType
    let physicalType: PhysicalType

    /// The size of a stored value in bytes, or 0 for booleans and variable-length values.
    let width: Int

    init(_ type: SQLType, narrow: NarrowType = .wide, fixedLength: Int = 0) {
        self.narrow = narrow == .widenedFloat ? .real : narrow
        self.type = type
        (self.physicalType, self.width) =
            switch type {
            case _ where narrow == .real || narrow == .widenedFloat: (.float, 4)
            case _ where narrow == .uinteger: (.int32, 4)
            case _ where narrow == .ubigint: (.int64, 8)
            case _ where narrow == .uuid: (.fixedLengthByteArray, 16)
            case .bytea where fixedLength > 0: (.fixedLengthByteArray, fixedLength)
            case .boolean: (.boolean, 0)
            case .null, .integer, .date, .decimal(...9, _): (.int32, 4)
            case .bigint, .time, .timestamp, .timestamptz, .decimal(...SQLType.narrowPrecisionLimit, _): (.int64, 8)
            case .decimal(let precision, _):
                (.fixedLengthByteArray, (128 - Leaf.powersOfTen[precision].leadingZeroBitCount) / 8 + 1)
            case .double: (.double, 8)
            case .interval: (.fixedLengthByteArray, 12)
            case .text, .bytea, .json, .list, .structure, .map: (.byteArray, 0)
            }
    }

    /// The converted type and the number of bits of each narrow integer type.
    private static let integers: [NarrowType: (converted: Int, bits: UInt8)] = [
        .utinyint: (11, 8), .usmallint: (12, 16), .uinteger: (13, 32), .ubigint: (14, 64), .tinyint: (15, 8),
        .smallint: (16, 16),
    ]

    /// Writes the fields of the `SchemaElement` of a leaf.
    func describe(named name: String, id: Int?, _ repetition: SchemaElement.Repetition, to writer: inout ThriftWriter) {
        writer.int32(1, self.physicalType.rawValue)
        if self.physicalType == .fixedLengthByteArray { writer.int32(2, self.width) }
        writer.int32(3, repetition.rawValue)
        writer.binary(4, Array(name.utf8))
        let (converted, logical): (Int?, Int?) =
            switch self.type {
            case _ where self.narrow.range != nil: (Self.integers[self.narrow]?.converted, 10)
            case _ where self.narrow == .uuid: (nil, 14)
            case .boolean, .integer, .bigint, .double, .bytea: (nil, nil)
            case .null: (nil, 11)
            case .text: (0, 1)
            case .json, .list, .structure, .map: (19, 12)
            case .decimal: (5, 5)
            case .date: (6, 6)
            case .time: (8, 7)
            case .timestamp, .timestamptz: (10, 8)
            case .interval: (21, nil)
            }
        if let converted { writer.int32(6, converted) }
        if case .decimal(let precision, let scale) = self.type, self.narrow != .ubigint {
            writer.int32(7, scale)
            writer.int32(8, precision)
        }
        if let id { writer.int32(9, id) }
        guard let logical else { return }
        writer.structure(10) { $0.structure(logical, self.describeParameters) }
    }

    private func describeParameters(to writer: inout ThriftWriter) {
        if let integer = Self.integers[self.narrow] {
            writer.byte(1, integer.bits)
            return writer.boolean(2, self.narrow.range?.lowerBound != 0)
        }
        switch self.type {
        case .decimal(let precision, let scale):
            writer.int32(1, scale)
            writer.int32(2, precision)
        case .time, .timestamp, .timestamptz:
            writer.boolean(1, self.type == .timestamptz)
            writer.structure(2) { $0.structure(TimeUnit.microseconds.rawValue) }
        default: break
        }
    }

    /// Converts 128-bit decimals or intervals to fixed-length byte arrays, and unsigned integers to their bits.
    ///
    /// The column must not contain NULLs.
    func fixedBytes(_ column: Column) throws(QueryError) -> Column {
        guard self.narrow != .ubigint else {
            let words = Column(.int64, count: column.count)
            let (from, to) = (column.int128s, words.int64s)
            for row in 0..<column.count { to[row] = Int64(truncatingIfNeeded: from[row]) }
            return words
        }
        var result = Column(.bytes, count: column.count)
        var block = ByteSink()
        let (words, values) = (block.extend(by: column.count * 2, of: UInt64.self), column.int128s)
        result.owners = [block.buffer]
        let isInterval = self.type == .interval
        for row in 0..<column.count {
            if isInterval {
                let value = Interval(packed: values[row])
                guard let months = UInt32(exactly: value.months), let days = UInt32(exactly: value.days),
                    let milliseconds = UInt32(exactly: value.microseconds / 1000), value.microseconds % 1000 == 0
                else {
                    throw QueryError(
                        "unrepresentable-value",
                        "the interval \(TextConversion.text(of: column[row], .interval)) cannot be stored in Parquet, "
                            + "which does not support negative parts, fractions of a millisecond or more than 1,193 "
                            + "hours",
                        help: "cast the column to TEXT"
                    )
                }
                (words[2 * row], words[2 * row + 1]) = (UInt64(months) << 32, UInt64(days) | UInt64(milliseconds) << 32)
            } else {
                words[2 * row] = UInt64(truncatingIfNeeded: values[row] >> 64).byteSwapped
                words[2 * row + 1] = UInt64(truncatingIfNeeded: values[row]).byteSwapped
            }
            result.texts[row] = TextView(padded: block.bytes.slice(at: 16 * row + 16 - self.width, count: self.width))
        }
        return result
    }

    /// Appends a column's values in plain encoding.
    ///
    /// The column must hold 8-byte numbers or byte strings, and no NULLs.
    func appendPlain(_ column: Column, to output: inout ByteSink) {
        guard column.storage == .bytes else {
            guard self.width == 4 else { return output.append(column.values.prefix(column.count * 8)) }
            guard column.storage != .double else {
                let (from, to) = (column.doubles, output.extend(by: column.count, of: Float.self))
                for row in 0..<column.count { to[row] = Float(from[row]) }
                return
            }
            let (from, to) = (column.int64s, output.extend(by: column.count, of: Int32.self))
            for row in 0..<column.count { to[row] = Int32(truncatingIfNeeded: from[row]) }
            return
        }
        let texts = column.texts
        for row in 0..<column.count {
            if self.width == 0 { output.append(UInt64(texts[row].count), count: 4) }
            output.append(texts.bytes(at: row))
        }
    }
}

extension StoredType {
    /// Fails unless the smallest or the largest value of a column is in the range of its integer type.
    func checkRange(of limit: Scalar) throws(QueryError) {
        let range = self.narrow.range ?? (self.width == 4 ? Int128(Int32.min)...Int128(Int32.max) : .min ... .max)
        switch limit {
        case .int64(let value) where !range.contains(Int128(value)): throw self.unrepresentable(limit)
        case .int128(let value) where !range.contains(value): throw self.unrepresentable(limit)
        default: break
        }
    }

    private func unrepresentable(_ value: Scalar) -> QueryError {
        guard self.narrow != .wide else {
            return QueryError(
                "unrepresentable-value",
                "a value does not fit in 32 bits",
                help: "cast it to a wider type"
            )
        }
        let (text, name) = (TextConversion.text(of: value, self.type).prefix(60), "\(self.narrow)".uppercased())
        let help = "declare or cast it as \(self.type), or set the option legacy_types"
        return QueryError("unrepresentable-value", "'\(text)' is not a valid \(name)", help: help)
    }

    /// Rounds floats to 32 bits, and parses UUIDs.
    ///
    /// The column must not contain NULLs.
    func narrowed(_ column: Column) throws(QueryError) -> Column {
        guard self.narrow == .real else { return self.narrow == .uuid ? try self.uuids(column) : column }
        let result = Column(.double, count: column.count)
        let (from, to) = (column.doubles, result.doubles)
        for row in 0..<column.count {
            to[row] = Double(Float(from[row]))
            if to[row].isInfinite, from[row].isFinite { throw self.unrepresentable(column[row]) }
        }
        return result
    }

    /// Parses 32 hexadecimal digits, which may have hyphens between them and braces around them.
    private func uuids(_ column: Column) throws(QueryError) -> Column {
        var result = Column(.bytes, count: column.count)
        let block = Buffer(byteCount: column.count * 16)
        result.owners = [block]
        for row in 0..<column.count {
            var (text, bits, count) = (column.texts.bytes(at: row), UInt128(0), 0)
            if text.count > 2, text[0] == UInt8(ascii: "{"), text[text.count - 1] == UInt8(ascii: "}") {
                text = text[1..<text.count - 1]
            }
            for index in 0..<text.count where text[index] != UInt8(ascii: "-") {
                guard let digit = TextCursor.hexValue(text[index]) else { throw self.unrepresentable(column[row]) }
                (bits, count) = (bits << 4 | UInt128(digit), count + 1)
            }
            guard count == 32 else { throw self.unrepresentable(column[row]) }
            block.cells(UInt128.self)[row] = bits.bigEndian
            result.texts[row] = TextView(padded: block.bytes.slice(at: row * 16, count: 16))
        }
        return result
    }
}
