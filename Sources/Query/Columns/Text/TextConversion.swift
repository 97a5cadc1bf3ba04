internal import Calendars

/// Column conversions to and from text, shared by casts and text file formats.
package enum TextConversion {
    /// Parses each text value as the given type.
    ///
    /// White space around a value is ignored, except in text and bytes. A date must not have a time of day.
    ///
    /// - Throws: An error with the row of the first invalid value. If `isLenient` is set, such values become NULL
    ///   instead.
    package static func parse(_ text: Column, as type: SQLType, isLenient: Bool) throws(QueryError) -> Column {
        guard type != .text else { return text }
        guard !type.isNested else { return try NestedParser.parse(text, as: type, .text, isLenient: isLenient) }
        var parser = ColumnParser(text: text, type: type, isLenient: isLenient)
        parser.run()
        if let row = parser.firstInvalidRow, !isLenient {
            var error = self.error(text.texts.bytes(at: row), type)
            error.row = row
            throw error
        }
        return parser.result
    }

    package static let infinityReason = "infinity is supported only as a constant in a comparison; store NULL instead"

    /// Returns the error for text that is not a valid value of the given type.
    package static func error(_ text: Bytes, _ type: SQLType) -> QueryError {
        let isNumber = NumberParser.isNumber(text)
        let isWhole = isNumber && !text.array.contains { $0 == UInt8(ascii: ".") || $0 | 32 == UInt8(ascii: "e") }
        let isInfinity = ["infinity", "+infinity", "-infinity"].contains(
            text.count < 10 ? text.string.lowercased() : ""
        )
        let reason =
            switch type {
            case .date where isInfinity, .timestamp where isInfinity, .timestamptz where isInfinity: Self.infinityReason
            case .integer, .bigint: isWhole ? "the value is out of range" : "expected a whole number"
            case .decimal, .double: isNumber ? "the value is out of range" : "expected a number"
            case .boolean: "expected true or false"
            case .date: "expected a valid date such as 2024-01-31"
            case .time: "expected a time such as 13:45:00"
            case .timestamp, .timestamptz: "expected a valid timestamp such as 2024-01-31 13:45:00"
            case .interval: "expected an interval such as 1 day 02:00:00"
            case .json: "expected valid JSON with at most \(TextCursor.jsonDepthLimit) levels of nesting"
            case .bytea: "expected \\x followed by pairs of hexadecimal digits"
            case .list: "expected a list, such as [1, 2], whose elements have that type"
            case .structure, .map: "expected an object, such as {\"a\": 1}, whose members have those types"
            case .null, .text: "expected NULL"
            }
        return QueryError("invalid-cast", "cannot convert \(text.quoted) to \(type): \(reason)")
    }

    /// Formats each value as text.
    ///
    /// The text of a scalar is at most about twice as long as its value. Nested values are formatted as JSON.
    package static func format(_ column: Column, _ type: SQLType) -> Column {
        type == .text || type == .json ? column : self.write(column, type, isJSON: false, limit: Int(UInt32.max)).texts
    }

    /// Returns each value as JSON text, leaving NULL as NULL.
    ///
    /// Values that JSON cannot represent, including NaN and the infinities, become strings.
    ///
    /// - Throws: An error with the row of the first value whose JSON text is longer than `lengthLimit`.
    package static func json(
        _ column: Column,
        _ type: SQLType,
        lengthLimit: Int = TextView.lengthLimit
    ) throws(QueryError) -> Column {
        guard type != .json else { return column }
        let (texts, longRow) = self.write(column, type, isJSON: true, limit: lengthLimit)
        guard let longRow else { return texts }
        let message = "cannot convert a value to JSON: the result is longer than \(lengthLimit) bytes"
        var error = QueryError("text-too-long", message, help: "shorten the value, or use another format")
        error.row = longRow
        throw error
    }

    /// Returns the name of a column or member as a JSON string.
    package static func json(name: String) -> [UInt8] {
        let text = Buffer(copying: Array(name.utf8))
        var writer = TextWriter()
        writer.append(jsonString: text.bytes)
        return withExtendedLifetime((text, writer)) { writer.bytes.array }
    }

    /// Returns one value as text, for a message or a plan.
    package static func text(of scalar: Scalar, _ type: SQLType) -> String {
        guard case .bytes(let bytes) = self.format(Column(type.storage, [scalar]), type)[0] else { return "NULL" }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Formats the values, and also returns the first row, if any, whose text was truncated to the length limit.
    private static func write(
        _ column: Column,
        _ type: SQLType,
        isJSON: Bool,
        limit: Int
    ) -> (texts: Column, longRow: Int?) {
        guard type != .null else { return (Column(.bytes, repeating: .null, count: column.count), nil) }
        if type.isNested {
            var printer = NestedPrinter(lengthLimit: limit)
            let texts = printer.json(column, type)
            return (texts, printer.isTooLong ? 0 : nil)
        }
        var longRow: Int?
        var result = Column(.bytes, count: column.count)
        var (arena, writer) = (TextArena(), TextWriter(lengthLimit: limit))
        let (texts, nulls) = (result.texts, column.nullFlags)
        let isQuoted = isJSON && !type.isNumeric && type != .boolean && type != .text
        for row in 0..<column.count {
            writer.count = 0
            if nulls?[row] != 1 {
                if isQuoted { writer.append("\"") }
                self.write(column, row, type, isJSON: isJSON, to: &writer)
                if isQuoted { writer.append("\"") }
            }
            if writer.isTooLong, longRow == nil { longRow = row }
            texts[row] = writer.isTooLong ? TextView() : arena.store(writer.bytes)
        }
        withExtendedLifetime(writer) {}
        result.nulls = column.nulls
        result.owners = arena.blocks
        return (result, longRow)
    }

    @inline(__always)
    private static func write(_ column: Column, _ row: Int, _ type: SQLType, isJSON: Bool, to writer: inout TextWriter)
    {
        switch type {
        case .null, .boolean: writer.append(column.flags[row] == 0 ? "false" : "true")
        case .integer, .bigint: writer.append(integer: column.int64s[row])
        case .decimal(_, let scale):
            let value = column.storage == .int64 ? Int128(column.int64s[row]) : column.int128s[row]
            writer.append(decimal: value, scale: scale)
        case .double:
            let isQuoted = isJSON && !column.doubles[row].isFinite
            if isQuoted { writer.append("\"") }
            writer.append(double: column.doubles[row])
            if isQuoted { writer.append("\"") }
        case .list, .structure, .map: preconditionFailure("nested values are formatted by NestedPrinter")
        case .text, .json: writer.append(jsonString: column.texts.bytes(at: row))
        case .bytea:
            writer.append(isJSON ? "\\\\x" : "\\x")
            writer.append(hex: column.texts.bytes(at: row))
        case .date: writer.append(days: column.int64s[row])
        case .time: writer.append(time: column.int64s[row].magnitude)
        case .timestamp, .timestamptz:
            let (days, time) = CivilDate.split(column.int64s[row])
            let zone: StaticString = type == .timestamp ? "" : isJSON ? "+00:00" : "+00"
            writer.append(days: days, time: time, separator: isJSON ? "T" : " ", zone: zone)
        case .interval: writer.append(interval: Interval(packed: column.int128s[row]))
        }
    }
}

/// The state of parsing one column.
private struct ColumnParser {
    let text: Column
    let type: SQLType
    let isLenient: Bool
    private(set) var result: Column
    private(set) var firstInvalidRow: Int?

    init(text: Column, type: SQLType, isLenient: Bool) {
        self.text = text
        self.type = type
        self.isLenient = isLenient
        self.result = Column(type.storage, count: text.count)
        self.result.nulls = text.nulls
    }

    mutating func run() {
        let powers = PowersOfTen.words.cells(UInt64.self)
        switch self.type {
        case .null, .list, .structure, .map: self.fill(zero: UInt8(0)) { _ in nil }
        case .boolean: self.fill(zero: 0) { NumberParser.boolean($0) }
        case .integer, .bigint:
            let range = self.type == .integer ? Int64(Int32.min)...Int64(Int32.max) : Int64.min...Int64.max
            self.fill(zero: Int64(0)) { text in
                guard let value = NumberParser.integer(text, powers), range.contains(value) else { return nil }
                return value
            }
        case .decimal(let precision, let scale): self.parseDecimals(precision: precision, scale: scale, powers)
        case .double: self.fill(zero: 0) { NumberParser.double($0, powers) }
        case .date: self.fill(zero: 0) { TimeParser.date($0) }
        case .time: self.fill(zero: 0) { TimeParser.time($0) }
        case .timestamp, .timestamptz:
            let hasZone = self.type == .timestamptz
            self.fill(zero: 0) { TimeParser.timestamp($0, hasZone: hasZone) }
        case .interval: self.fill(zero: 0) { IntervalParser.parse($0)?.packed }
        case .text, .json:
            self.fill(zero: TextView()) { TextCursor.isJSON($0) ? TextView(padded: $0) : nil }
            self.result.owners = self.text.owners
        case .bytea:
            var arena = TextArena()
            self.fill(zero: TextView()) { Self.binary($0, &arena) }
            self.result.owners = arena.blocks
        }
    }

    private mutating func parseDecimals(precision: Int, scale: Int, _ powers: Cells<UInt64>) {
        let wholeLimit = min(precision, SQLType.narrowPrecisionLimit) - scale
        guard self.type.storage == .int64 else {
            return self.fill(zero: Int128(0)) { text in
                NumberParser.plainDecimal(text, wholeLimit: wholeLimit, scale: scale, powers).map { Int128($0) }
                    ?? NumberParser.decimal(text, precision: precision, scale: scale)
            }
        }
        self.fill(zero: Int64(0)) { text in
            NumberParser.plainDecimal(text, wholeLimit: wholeLimit, scale: scale, powers)
                ?? NumberParser.decimal(text, precision: precision, scale: scale).map { Int64(truncatingIfNeeded: $0) }
        }
    }

    /// Parses every row.
    ///
    /// NULL rows are parsed as empty text, so the loop needs to check for NULL only when parsing fails.
    @inline(__always) private mutating func fill<Value: BitwiseCopyable>(zero: Value, _ parse: (Bytes) -> Value?) {
        let (texts, values) = (self.text.texts, self.result.values.cells(Value.self))
        for row in 0..<self.text.count {
            if let value = parse(texts.bytes(at: row)) {
                values[row] = value
            } else {
                values[row] = zero
                guard self.reject(row) else { return }
            }
        }
    }

    /// Records an invalid row, and returns whether parsing continues.
    @inline(never) private mutating func reject(_ row: Int) -> Bool {
        guard !self.text.isNull(row) else { return true }
        if self.firstInvalidRow == nil {
            self.firstInvalidRow = row
            let nulls = Buffer(byteCount: self.text.count, isZeroed: true)
            if let old = self.text.nulls { unsafe nulls.base.copyMemory(from: old.base, byteCount: self.text.count) }
            self.result.nulls = nulls
        }
        self.result.nullFlags?[row] = 1
        return self.isLenient
    }

    /// Parses a binary literal in PostgreSQL's hex or escape format, or with DuckDB's `\xAB` byte escapes.
    private static func binary(_ text: Bytes, _ arena: inout TextArena) -> TextView? {
        let space = arena.reserve(text.count)
        var (cursor, count) = (TextCursor(text), 0)
        var isHex = cursor.take(word: "\\x")
        while !cursor.isAtEnd {
            var byte = cursor.next
            if cursor.take(word: "\\x") || isHex {
                let rest = cursor.rest
                guard rest.count >= 2, let high = TextCursor.hexValue(rest[0]), let low = TextCursor.hexValue(rest[1])
                else { return nil }
                isHex = isHex && byte != UInt8(ascii: "\\")
                byte = high << 4 | low
                cursor.offset += 2
            } else if !cursor.take("\\") {
                cursor.offset += 1
            } else if !cursor.take("\\") {
                let rest = cursor.rest
                guard rest.count >= 3, rest[0] &- 48 < 4, rest[1] &- 48 < 8, rest[2] &- 48 < 8 else { return nil }
                byte = (rest[0] - 48) << 6 | (rest[1] - 48) << 3 | (rest[2] - 48)
                cursor.offset += 3
            }
            space[count] = byte
            count += 1
        }
        return arena.commit(count)
    }
}
