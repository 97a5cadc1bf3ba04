package import Columns
internal import Expressions
package import SQLBinder

/// A column of a result, and the type as which the client receives it.
package struct ResultColumn {
    let name: String
    let type: SQLType
    let announced: PostgresType
    let modifier: Int32

    /// Whether a decimal is sent without trailing zeros.
    let isTrimmed: Bool

    package init(_ name: String, _ type: SQLType, announced: PostgresType? = nil, isTrimmed: Bool = false) {
        (self.name, self.type, self.isTrimmed) = (name, type, isTrimmed)
        self.announced = announced ?? PostgresType(type)
        self.modifier = isTrimmed ? -1 : PostgresType.modifier(of: type)
    }
}

/// The conversion of whole columns to PostgreSQL's text and binary formats.
struct ColumnEncoder {
    var time = TimeContext(nil)
    var usesISOIntervals = false
    var padsDecimals = false

    /// The day 2000-01-01, from which the binary formats count.
    static let epochDays: Int64 = 10_957
    static let epochMicroseconds = Self.epochDays * 86_400_000_000

    /// Returns a column of bytes, which is `values` itself if it needs no conversion.
    func encode(_ values: Column, as column: ResultColumn, isBinary: Bool) throws(QueryError) -> Column {
        if case .list(let type) = column.type, let element = column.announced.element {
            var list = ListElements(of: values, type)
            let inner = ResultColumn("", type, announced: element, isTrimmed: type.hasTrimmedText)
            list.values = try self.encode(list.values, as: inner, isBinary: isBinary)
            return isBinary ? try Self.binary(list, values, element: element.oid) : try Self.text(list, values)
        }
        return isBinary ? try self.binary(values, column) : try self.text(values, column)
    }

    @inline(__always)
    private static func map(_ values: Column, _ write: (Int, inout TextWriter) -> Void) throws(QueryError) -> Column {
        defer { withExtendedLifetime(values) {} }
        return try .nested(count: values.count, nulls: values.nulls, capacity: values.count * 16, write: write)
    }

    private func text(_ values: Column, _ column: ResultColumn) throws(QueryError) -> Column {
        switch column.type {
        case .boolean:
            let flags = values.flags
            return try Self.map(values) { $1.append(byte: UInt8(ascii: flags[$0] == 0 ? "f" : "t")) }
        case .double:
            let doubles = values.doubles
            return try Self.map(values) { $1.append(float: doubles[$0]) }
        case .decimal where column.isTrimmed && !self.padsDecimals: return values.trimmedText(column.type)
        case .timestamptz where self.time.zone != nil && values.count > 0:
            return try self.time.format(values, isJSON: false)
        case .interval where self.usesISOIntervals:
            return try Self.map(values) { $1.append(iso: Interval(packed: values.int128s[$0])) }
        default: return TextConversion.format(values, column.type)
        }
    }

    private func binary(_ values: Column, _ column: ResultColumn) throws(QueryError) -> Column {
        let length = column.announced.length
        switch column.type {
        case .boolean:
            let flags = values.flags
            return try Self.map(values) { $1.append(byte: flags[$0]) }
        case .integer, .bigint, .time: return Self.words(values, length: length)
        case .date: return Self.words(values, length: length, from: Self.epochDays)
        case .timestamp, .timestamptz: return Self.words(values, length: length, from: Self.epochMicroseconds)
        case .double where length == 4:
            return try Self.map(values) { $1.append(bigEndian: Float(values.doubles[$0]).bitPattern) }
        case .double: return Self.words(values, length: length)
        case .decimal:
            let digits = try self.text(values, column)
            let texts = digits.texts
            return try Self.map(digits) { $1.append(numeric: texts.bytes(at: $0)) }
        case .interval:
            return try Self.map(values) { row, bytes in
                let interval = Interval(packed: values.int128s[row])
                bytes.append(bigEndian: interval.microseconds)
                bytes.append(bigEndian: interval.days)
                bytes.append(bigEndian: interval.months)
            }
        case .text where length == 1:
            let texts = values.texts
            return try Self.map(values) { $1.append(byte: texts[$0].count > 0 ? texts.bytes(at: $0)[0] : 0) }
        case .text where length == 16: return try Self.uuids(values)
        case .json where column.announced.oid == PostgresType.jsonb.oid:
            let texts = values.texts
            return try Self.map(values) { row, bytes in
                // The text follows a version number.
                bytes.append(byte: 1)
                bytes.append(texts.bytes(at: row))
            }
        case .bytea: return values
        case .null, .text, .json, .list, .structure, .map: return TextConversion.format(values, column.type)
        }
    }

    private static func uuids(_ values: Column) throws(QueryError) -> Column {
        let texts = values.texts
        var areValid = true
        let result = try Self.map(values) { row, bytes in
            guard let bits = texts.bytes(at: row).uuid else { return areValid = false }
            bytes.append(bigEndian: UInt64(truncatingIfNeeded: bits >> 64))
            bytes.append(bigEndian: UInt64(truncatingIfNeeded: bits))
        }
        guard areValid else { throw QueryError(state: .invalidText, "a value is not a UUID", help: "cast it to TEXT") }
        return result
    }

    /// Returns the low bytes of each 64-bit value in big-endian order, which fit into a view without a buffer.
    private static func words(_ values: Column, length: Int16, from origin: Int64 = 0) -> Column {
        var result = Column(.bytes, count: values.count)
        let (words, views, count) = (values.values.cells(Int64.self), result.texts, UInt64(length))
        for row in 0..<values.count {
            let bytes = UInt64(bitPattern: words[row] &- origin).byteSwapped &>> (64 &- 8 &* count)
            views[row] = TextView(head: count | bytes &<< 32, tail: bytes &>> 32)
        }
        result.nulls = values.nulls
        return result
    }

    private static func text(_ list: ListElements, _ rows: Column) throws(QueryError) -> Column {
        let (ends, elements) = (list.ends.rows, EncodedCells(list.values))
        defer { withExtendedLifetime(list) {} }
        return try self.map(rows) { row, text in
            text.append("{")
            let range = ends.range(at: row)
            for index in range {
                if index > range.lowerBound { text.append(",") }
                text.append(element: elements[index])
            }
            text.append("}")
        }
    }

    private static func binary(_ list: ListElements, _ rows: Column, element: UInt32) throws(QueryError) -> Column {
        let (ends, elements) = (list.ends.rows, EncodedCells(list.values))
        defer { withExtendedLifetime(list) {} }
        return try self.map(rows) { row, bytes in
            let range = ends.range(at: row)
            // The header has the number of dimensions, a flag for NULLs, the type, and each length and lower bound.
            bytes.append(bigEndian: Int32(range.isEmpty ? 0 : 1))
            bytes.append(bigEndian: Int32(range.contains { elements[$0] == nil } ? 1 : 0))
            bytes.append(bigEndian: element)
            guard !range.isEmpty else { return }
            bytes.append(bigEndian: Int32(range.count))
            bytes.append(bigEndian: Int32(1))
            for index in range { bytes.append(value: elements[index]) }
        }
    }
}

/// A view of an encoded column, which does not keep the column alive.
struct EncodedCells {
    private let texts: Cells<TextView>
    private let nulls: Cells<UInt8>?

    init(_ column: Column) { (self.texts, self.nulls) = (column.texts, column.nullFlags) }

    @inline(__always) subscript(row: Int) -> Bytes? { self.nulls?[row] == 1 ? nil : self.texts.bytes(at: row) }
}

extension TextWriter {
    /// Appends an element of an array in the text format.
    mutating func append(element: Bytes?) {
        guard let element else { return self.append("NULL") }
        let resemblesNull = element.count == 4 && (0..<4).allSatisfy { element[$0] | 32 == Bytes("null")[$0] }
        let isSpecial = element.has { byte in
            switch Unicode.Scalar(byte) {
            case "{", "}", ",", "\"", "\\", " ", "\t"..."\r": true
            default: false
            }
        }
        guard element.count == 0 || resemblesNull || isSpecial else { return self.append(element) }
        self.append(element, quote: UInt8(ascii: "\""), escape: UInt8(ascii: "\\"))
    }

    mutating func append(_ text: Bytes, quote: UInt8, escape: UInt8) {
        self.append(byte: quote)
        for index in 0..<text.count {
            if text[index] == quote || text[index] == escape { self.append(byte: escape) }
            self.append(byte: text[index])
        }
        self.append(byte: quote)
    }

    fileprivate mutating func append(float value: Double) {
        guard self.reserve(32) else { return }
        let first = self.count + (value < 0 ? 1 : 0)
        self.append(double: value)
        // PostgreSQL switches to an exponent one digit earlier than Swift.
        guard self.count > first + 16, self.cells[first + 16] == UInt8(ascii: ".") else {
            if self.bytes[self.count - 2..<self.count].equals(Bytes(".0")) { self.count -= 2 }
            return
        }
        for index in (first + 1..<first + 16).reversed() { self.cells[index + 1] = self.cells[index] }
        self.cells[first + 1] = UInt8(ascii: ".")
        while self.cells[self.count - 1] <= UInt8(ascii: "0") { self.count -= 1 }
        self.append("e+15")
    }

    /// Converts the text of a decimal to digits in base 10,000, which are aligned at the decimal point.
    fileprivate mutating func append(numeric text: Bytes) {
        guard self.reserve(16 + text.count) else { return }
        let (header, first) = (self.count, text[0] == UInt8(ascii: "-") ? 1 : 0)
        var point = first
        while point < text.count, text[point] != UInt8(ascii: ".") { point &+= 1 }
        var weight = (point &- first &- 1) / 4
        var (position, written, significant) = (point &- 4 &* (weight &+ 1), 0, 0)
        while position < text.count {
            var digit: UInt16 = 0
            for index in position..<position &+ 4 {
                digit = digit &* 10 &+ (index >= first && index < text.count ? UInt16(text[index] &- 48) : 0)
            }
            position &+= position &+ 4 == point ? 5 : 4
            self.store(bigEndian: digit, at: header &+ 8 &+ 2 &* written)
            if digit == 0, written == 0 { weight &-= 1 } else { written &+= 1 }
            if digit != 0 { significant = written }
        }
        self.append(bigEndian: Int16(significant))
        self.append(bigEndian: Int16(significant == 0 ? 0 : weight))
        self.append(bigEndian: Int16(first * 0x4000))
        self.append(bigEndian: Int16(max(text.count - point - 1, 0)))
        self.count &+= 2 &* significant
    }

    fileprivate mutating func append(iso interval: Interval) {
        func part(_ value: Int64, _ unit: StaticString) {
            guard value != 0 else { return }
            self.append(integer: value)
            self.append(unit)
        }
        self.append(interval.packed == 0 ? "PT0S" : "P")
        part(Int64(interval.months / 12), "Y")
        part(Int64(interval.months % 12), "M")
        part(Int64(interval.days), "D")
        if interval.microseconds != 0 { self.append("T") }
        part(interval.microseconds / 3_600_000_000, "H")
        part(interval.microseconds / 60_000_000 % 60, "M")
        var (seconds, scale) = (interval.microseconds % 60_000_000, 6)
        guard seconds != 0 else { return }
        while scale > 0, seconds % 10 == 0 { (seconds, scale) = (seconds / 10, scale - 1) }
        self.append(decimal: Int128(seconds), scale: scale)
        self.append("S")
    }
}
