internal import Calendars
internal import Columns
internal import TableKit

/// A rewriter that replaces Debezium's encodings of times, decimals, bytes and JSON with text that JSON tables accept.
///
/// Isolation: one thread.
final class DebeziumValues {
    /// A column or a part of one, with the encoding that the current schema specifies.
    private struct Encoded {
        /// The name of the column, with the type of this part.
        let field: Field
        let name: Buffer
        var isKey = false
        /// The encoded members of a structure, or the encoding of the values in a list or a map.
        var parts: [Encoded] = []
        /// The unit of a time value, in nanoseconds.
        var unit: Int64?
        /// The scale of a decimal that is written in base64.
        var scale: Int?
        /// Whether every string contains a JSON document.
        var isDocument = false

        /// The type of the encoded value that a text column receives, if it is not a decimal.
        var textType: SQLType?

        /// Whether the values need rewriting, which those of a text column do only if the schema says so.
        var isEncoded: Bool = true

        /// Returns nil if Debezium does not encode values of the type.
        init?(_ name: String, _ type: SQLType, column: String) {
            guard
                type.isNumeric || type.isNested || DebeziumValues.encodedTypes.contains(type)
                    || type == .text && name == column
            else { return nil }
            self.isEncoded = type != .text
            (self.field, self.name) = (Field(column, type), Buffer(copying: TextConversion.json(name: name)))
            switch type {
            case .list(let value), .map(_, let value):
                self.parts = Encoded("", value, column: column).map { [$0] } ?? []
            case .structure(let members): self.parts = members.compactMap { Encoded($0.name, $0.type, column: column) }
            default: break
            }
        }

        mutating func adopt(_ schema: Bytes?) {
            let name = schema?.member("name")?.unquoted?.string ?? ""
            let isKnown = name.hasPrefix("io.debezium.") || name.hasPrefix("org.apache.kafka.connect.data.")
            self.isDocument = name == "io.debezium.data.Json"
            self.unit = isKnown ? name.split(separator: ".").last.flatMap { DebeziumValues.units[String($0)] } : nil
            self.scale =
                isKnown ? schema?.member("parameters")?.member("scale")?.unquoted?.integer.map { Int($0) } : nil
            if self.field.type == .text {
                let kinds: [(suffix: String, type: SQLType)] = [
                    ("Date", .date), ("Time", .time), ("Timestamp", .timestamp), ("Duration", .interval),
                ]
                self.textType = self.unit == nil ? nil : kinds.first { name.hasSuffix($0.suffix) }?.type
                self.isEncoded = self.textType != nil || isKnown && name.hasSuffix("Decimal")
            } else if case .structure = self.field.type {
                DebeziumValues.adopt(schema, members: &self.parts)
            } else if !self.parts.isEmpty {
                self.parts[0].adopt(schema?.member("items") ?? schema?.member("values"))
            }
        }
    }

    private static let units: [String: Int64] = [
        "Timestamp": 1_000_000, "MicroTimestamp": 1_000, "NanoTimestamp": 1,
        "Time": 1_000_000, "MicroTime": 1_000, "NanoTime": 1,
        "MicroDuration": 1_000, "NanoDuration": 1, "Date": 86_400_000_000_000,
    ]

    private static let encodedTypes: [SQLType] = [.timestamp, .timestamptz, .time, .interval, .bytea, .json]

    /// The numbers that stand for PostgreSQL's infinite timestamps, and which would be valid times in nanoseconds.
    private static let infinities: [Int64] = [9_223_372_036_825_200_000, -9_223_372_036_832_400_000]

    private var columns: [Encoded]
    private let declaredUnit: Int64?

    /// The receiver of the warning about a missing schema, until it has been sent.
    var warn: (@Sendable (String) -> Void)?
    private var schema = TextWriter()
    private var output = TextWriter()
    private var decoded = TextWriter()

    /// Creates a rewriter for the given fields, or returns nil if Debezium encodes none of them.
    init?(_ request: DecodeRequest, timeUnit: Int64?) {
        self.declaredUnit = timeUnit
        let fields = request.checksAllFields ? Array(request.fields.indices) : request.columns
        self.columns = fields.compactMap { index in
            let field = request.fields[index]
            var column = Encoded(field.name, field.type, column: field.name)
            column?.isKey = request.primaryKey.contains(index)
            return column
        }
        if self.columns.isEmpty { return nil }
        self.hasOnlyPlainNumbers = self.columns.allSatisfy {
            !$0.isEncoded || $0.field.type.isInteger || $0.field.type == .double
        }
    }

    /// Whether the rows of messages without a schema need no rewriting.
    private var hasOnlyPlainNumbers = false

    /// Sets the schema for subsequent rows, which is empty if their message has no schema.
    func adopt(schema: Bytes) {
        guard !schema.equals(self.schema.bytes) else { return }
        self.schema.count = 0
        self.schema.append(schema)
        let row = schema.member("fields")?.elements.first { $0.member("field")?.string == "\"after\"" }
        Self.adopt(row, members: &self.columns)
    }

    private static func adopt(_ structure: Bytes?, members: inout [Encoded]) {
        var schemas = [Bytes?](repeating: nil, count: members.count)
        for part in structure?.member("fields")?.elements ?? [] {
            if let name = part.member("field"), let index = Self.index(of: name, in: members) { schemas[index] = part }
        }
        for index in members.indices { members[index].adopt(schemas[index]) }
    }

    /// Returns the index of the member whose name matches the given JSON string, ignoring ASCII case.
    private static func index(of key: Bytes, in members: [Encoded]) -> Int? {
        var found: Int?
        for index in members.indices where members[index].name.byteCount == key.count {
            let name = members[index].name.bytes
            if name.equals(key) { return index }
            if (0..<key.count).allSatisfy({ name[$0].lowered == key[$0].lowered }) { found = found ?? index }
        }
        return found
    }

    /// Returns the rewritten row, which is valid until the next call.
    func rewritten(_ row: Bytes, onlyKey: Bool) throws(QueryError) -> Bytes {
        guard !self.hasOnlyPlainNumbers || self.schema.count > 0 else { return row }
        self.output.count = 0
        try self.append(container: row, parts: self.columns, areNamed: true, onlyKey: onlyKey)
        return self.output.bytes
    }

    /// Appends an object or an array, whose values have the encoding with their name or otherwise the first one.
    private func append(container: Bytes, parts: [Encoded], areNamed: Bool, onlyKey: Bool = false) throws(QueryError) {
        var (cursor, copied) = (TextCursor(container), 0)
        let isArray = cursor.next == UInt8(ascii: "[")
        while let (key, value) = isArray
            ? cursor.takeElement().map({ (key: Bytes.empty, value: $0) }) : cursor.takeMember()
        {
            guard let index = areNamed ? Self.index(of: key, in: parts) : 0, !onlyKey || parts[index].isKey else {
                continue
            }
            self.output.append(container[copied..<cursor.offset - value.count])
            copied = cursor.offset
            if try !self.append(value, of: parts[index]) { self.output.append(value) }
        }
        self.output.append(container[copied..<container.count])
    }

    /// Appends the converted value, or returns false if the value is not encoded.
    private func append(_ value: Bytes, of column: Encoded) throws(QueryError) -> Bool {
        func invalid(_ problem: String) -> QueryError {
            QueryError(
                "invalid-record",
                "\((value.unquoted ?? value).quoted) in the column '\(column.field.name)' \(problem)"
            )
        }
        guard column.isEncoded else { return false }
        let type: SQLType = column.textType ?? column.field.type
        if !column.parts.isEmpty, value.unquoted == nil {
            let areNamed = if case .structure = column.field.type { true } else { false }
            try self.append(container: value, parts: column.parts, areNamed: areNamed)
        } else if column.field.type == .json || column.field.type.isNested {
            return self.appendDocument(value, allowsScalars: column.isDocument)
        } else if type == .interval {
            guard value.unquoted == nil, !value.equals(Bytes("null")) else { return false }
            guard let number = value.integer,
                let length = Int64(exactly: Int128(number) * Int128(column.unit ?? 1_000) / 1_000)
            else { throw invalid("is not a valid duration; set interval.handling.mode=string") }
            self.output.append("\"")
            self.output.append(integer: length)
            self.output.append(" microseconds\"")
        } else if column.field.type == .bytea {
            // Weir's own sinks write bytes in hexadecimal with the prefix `\x`, and such values need no rewriting.
            guard let text = value.unquoted, text.count < 3 || text[2] != UInt8(ascii: "x") || text[0] != 0x5C else {
                return false
            }
            guard self.decode(base64: text) else { throw invalid("is not valid base64") }
            self.output.append("\"\\\\x")
            self.output.append(hex: self.decoded.bytes)
            self.output.append("\"")
        } else if type.isNumeric || type == .text {
            let variable = value[0] == UInt8(ascii: "{") ? value.member("scale")?.integer.map { Int($0) } : nil
            guard let text = (variable == nil ? value : value.member("value"))?.unquoted else { return false }
            guard let scale = variable ?? column.scale else {
                self.warnIfAmbiguous(text, in: column.field)
                guard text.count > 0, text[text.count - 1] == UInt8(ascii: "=") else { return false }
                throw invalid("is base64 with an unknown scale; enable schemas, or set decimal.handling.mode=string")
            }
            guard self.appendDecimal(base64: text, scale: scale) else { throw invalid("is not a valid decimal") }
        } else {
            guard let number = value.integer else { return false }
            guard !Self.infinities.contains(number) else { throw invalid("stands for infinity, which is out of range") }
            let isTime = type == .time
            guard let unit = column.unit ?? self.declaredUnit ?? (number == 0 ? 1 : nil) else {
                // The JSON reader infers the unit from 13, 16 or 19 digits. Debezium never writes seconds.
                if !isTime, number > 0, value.count >= 13, value.count % 3 == 1 { return false }
                throw invalid("has an unknown unit; enable schemas, or set the option time_unit to 'ms', 'us' or 'ns'")
            }
            guard self.appendTime(number, unit: unit, as: type) else { throw invalid("is out of range") }
        }
        return true
    }

    private func warnIfAmbiguous(_ text: Bytes, in field: Field) {
        guard self.warn != nil, self.schema.count == 0, text.count % 4 == 0, text.integer ?? -1 >= 0 else { return }
        self.warn.take()?(
            "\(text.quoted) in the column '\(field.name)' is read as a number, but could be base64, because the message "
                + "has no schema; check that Debezium has decimal.handling.mode=string"
        )
    }

    /// Appends the JSON document in a string, or returns false if the value is not such a string.
    private func appendDocument(_ value: Bytes, allowsScalars: Bool) -> Bool {
        guard value.unquoted != nil else { return false }
        self.decoded.count = 0
        self.decoded.append(unescaping: value)
        let (text, first) = (self.decoded.bytes, TextCursor(trimming: self.decoded.bytes).next)
        guard allowsScalars || first == UInt8(ascii: "{") || first == UInt8(ascii: "["), TextCursor.isJSON(text) else {
            return false
        }
        // A row must stay on one line.
        for index in 0..<text.count where text[index] != UInt8(ascii: "\n") { self.output.append(byte: text[index]) }
        return true
    }

    private func appendTime(_ number: Int64, unit: Int64, as type: SQLType) -> Bool {
        let isTimeOfDay: Bool = type == .time
        let nanoseconds = Int128(number) * Int128(unit)
        guard let time = Int64(exactly: nanoseconds / 1_000 - (nanoseconds % 1_000 < 0 ? 1 : 0)),
            time.magnitude < 1 << 62, !isTimeOfDay || time >= 0
        else { return false }
        self.output.append("\"")
        if isTimeOfDay {
            self.output.append(time: time.magnitude)
        } else {
            let (days, rest) = CivilDate.split(time)
            self.output.append(days: days, time: type == .date ? nil : rest)
        }
        self.output.append("\"")
        return true
    }

    /// Appends a decimal whose unscaled value is a big-endian integer in two's complement.
    private func appendDecimal(base64 text: Bytes, scale: Int) -> Bool {
        guard self.decode(base64: text), (1...16).contains(self.decoded.count),
            scale.magnitude <= SQLType.precisionLimit
        else { return false }
        let bytes = self.decoded.bytes
        var number: Int128 = bytes[0] < 0x80 ? 0 : -1
        for index in 0..<bytes.count { number = number &<< 8 | Int128(bytes[index]) }
        self.output.append(decimal: number, scale: max(scale, 0))
        for _ in 0..<max(-scale, 0) where number != 0 { self.output.append("0") }
        return true
    }

    private func decode(base64 text: Bytes) -> Bool {
        var (bits, count, end) = (0, 0, text.count)
        while end > 0, text[end - 1] == UInt8(ascii: "=") { end -= 1 }
        self.decoded.count = 0
        for index in 0..<end {
            // A slash may be escaped in JSON.
            if text[index] == UInt8(ascii: "\\"), index + 1 < end, text[index + 1] == UInt8(ascii: "/") { continue }
            guard let digit = TextCursor.base64Value(text[index]) else { return false }
            (bits, count) = ((bits << 6 | Int(digit)) & 0xFFFF, count + 6)
            guard count >= 8 else { continue }
            count -= 8
            self.decoded.append(byte: UInt8(truncatingIfNeeded: bits >> count))
        }
        return count < 6
    }
}

extension UInt8 {
    fileprivate var lowered: UInt8 { self &- 65 < 26 ? self | 32 : self }
}

extension TextCursor {
    /// Consumes the next member of a JSON object that has no white space between its tokens.
    fileprivate mutating func takeMember() -> (key: Bytes, value: Bytes)? {
        guard self.take("{") || self.take(","), let key = self.takeJSONValue(), self.take(":") else { return nil }
        return self.takeJSONValue().map { (key, $0) }
    }

    fileprivate mutating func takeElement() -> Bytes? { self.take("[") || self.take(",") ? self.takeJSONValue() : nil }
}

/// Access to the parts of a JSON value that has no white space between its tokens.
extension Bytes {
    fileprivate func member(_ name: StaticString) -> Bytes? {
        var cursor = TextCursor(self)
        while let (key, value) = cursor.takeMember() {
            if key.unquoted?.equals(Bytes(name)) == true { return value }
        }
        return nil
    }

    fileprivate var elements: [Bytes] {
        var (cursor, values) = (TextCursor(self), [Bytes]())
        while let value = cursor.takeElement() { values.append(value) }
        return values
    }

    fileprivate var unquoted: Bytes? {
        self.count > 1 && self[0] == UInt8(ascii: "\"") ? self[1..<self.count - 1] : nil
    }

    fileprivate var integer: Int64? {
        var cursor = TextCursor(self)
        let (isNegative, digits) = (cursor.takeSign(), cursor.takeDigits())
        guard cursor.isAtEnd, (1...19).contains(digits.count) else { return nil }
        let number = (0..<digits.count).reduce(Int128(0)) { $0 * 10 + Int128(digits[$1] - 48) }
        return Int64(exactly: isNegative ? -number : number)
    }
}
