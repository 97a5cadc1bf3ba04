internal import Columns

/// The Parquet representation of a SQL type.
struct StoredType {
    let type: SQLType
    let physicalType: PhysicalType

    /// The size of a stored value in bytes, or 0 for booleans and variable-length values.
    let width: Int

    init(_ type: SQLType) {
        self.type = type
        (self.physicalType, self.width) =
            switch type {
            case .boolean: (.boolean, 0)
            case .null, .integer, .date, .decimal(...9, _): (.int32, 4)
            case .bigint, .time, .timestamp, .timestamptz, .decimal(...SQLType.narrowPrecisionLimit, _): (.int64, 8)
            case .decimal(let precision, _):
                (.fixedLengthByteArray, (128 - Leaf.powersOfTen[precision].leadingZeroBitCount) / 8 + 1)
            case .double: (.double, 8)
            case .interval: (.fixedLengthByteArray, 12)
            case .text, .bytea, .json: (.byteArray, 0)
            }
    }

    /// Writes the fields of the `SchemaElement` of an optional column.
    func describe(named name: String, to writer: inout ThriftWriter) {
        writer.int32(1, self.physicalType.rawValue)
        if self.physicalType == .fixedLengthByteArray { writer.int32(2, self.width) }
        writer.int32(3, SchemaElement.Repetition.optional.rawValue)
        writer.binary(4, Array(name.utf8))
        let (converted, logical): (Int?, Int?) =
            switch self.type {
            case .boolean, .integer, .bigint, .double, .bytea: (nil, nil)
            case .null: (nil, 11)
            case .text: (0, 1)
            case .json: (19, 12)
            case .decimal: (5, 5)
            case .date: (6, 6)
            case .time: (8, 7)
            case .timestamp, .timestamptz: (10, 8)
            case .interval: (21, nil)
            }
        if let converted { writer.int32(6, converted) }
        if case .decimal(let precision, let scale) = self.type {
            writer.int32(7, scale)
            writer.int32(8, precision)
        }
        guard let logical else { return }
        writer.structure(10) { $0.structure(logical, self.describeParameters) }
    }

    private func describeParameters(to writer: inout ThriftWriter) {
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

    /// Converts 128-bit decimals or intervals to fixed-length byte arrays.
    ///
    /// The column must not contain NULLs.
    func fixedBytes(_ column: Column) throws(QueryError) -> Column {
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
