internal import Columns
internal import Engine
internal import FluentSyntax
internal import TableKit

extension Engine.Bytes {
    init(_ bytes: Columns.Bytes) {
        unsafe self.init(start: bytes.base.assumingMemoryBound(to: UInt8.self), count: bytes.count)
    }
}

extension Columns.Bytes {
    init(_ bytes: Engine.Bytes) { unsafe self.init(UnsafeRawPointer(bytes.start), count: bytes.count) }
}

extension Arena {
    /// The error for a value that exceeds the memory limit.
    var exhaustion: EvaluationError.Code { .memoryLimit(bytes: Int64(self.limitBytes)) }

    mutating func text(_ tag: Value.Tag, _ text: String) throws(EvaluationError.Code) -> Value {
        guard let value = self.makeText(tag, utf8: text) else { throw self.exhaustion }
        return value
    }

    mutating func integer(_ integer: Int128) throws(EvaluationError.Code) -> Value {
        if let narrow = Int64(exactly: integer) { return Value(narrow) }
        return try self.text(.longInteger, String(integer))
    }

    mutating func collection(_ tag: Value.Tag, of values: [Value]) throws(EvaluationError.Code) -> Value {
        guard let elements = self.makeElements(values.count) else { throw self.exhaustion }
        for (index, value) in values.enumerated() { unsafe elements.start[index] = value }
        return Value(tag, of: elements)
    }
}

extension Column {
    private static let millisecondsPerDay: Int64 = 86_400_000

    /// Converts one cell of the column to a Lisp value, whose text may point into the column.
    ///
    /// Dates and times become milliseconds, and decimals with a non-zero scale become floats.
    func value(at row: Int, _ type: SQLType, in arena: inout Arena) throws(EvaluationError.Code) -> Value {
        guard !self.isNull(row) else { return .nil }
        switch type {
        case .null: return .nil
        case .boolean: return Value(self.flags[row] != 0)
        case .integer, .bigint: return Value(self.int64s[row])
        case .double: return Value(self.doubles[row])
        case .text, .bytea: return Value(.string, text: Engine.Bytes(self.texts.bytes(at: row)))
        case .date: return try arena.integer(Int128(self.int64s[row]) * Int128(Self.millisecondsPerDay))
        case .time, .timestamp, .timestamptz: return Self.milliseconds(self.int64s[row])
        case .interval: return Self.milliseconds(Interval(packed: self.int128s[row]).totalMicroseconds)
        case .decimal(_, let scale):
            let unscaled = self.storage == .int64 ? Int128(self.int64s[row]) : self.int128s[row]
            guard scale > 0 else { return try arena.integer(unscaled) }
            // Dividing two exactly representable floats gives a correctly rounded result.
            guard unscaled.magnitude < 1 << 53, scale <= 22 else {
                return Value(Double("\(unscaled)e-\(scale)") ?? .nan)
            }
            return Value(Double(unscaled) / (0..<scale).reduce(1.0) { power, _ in power * 10 })
        case .list, .structure, .map: preconditionFailure("nested values are passed to Lisp as JSON")
        case .json:
            do { return try JSONReader.read(Engine.Bytes(self.texts.bytes(at: row)), in: &arena) } catch {
                throw .host(message: "cannot convert a JSON value: \(error)")
            }
        }
    }

    private static func milliseconds(_ microseconds: Int64) -> Value {
        let whole: Int64 = microseconds / 1_000 - (microseconds % 1_000 < 0 ? 1 : 0)
        guard microseconds % 1_000 != 0, whole.magnitude < RecordTime.exactLimit else { return Value(whole) }
        return Value(Double(microseconds) / 1_000)
    }
}

extension RowBuilder {
    /// The range of instants that SQL can represent, in milliseconds: the years 1 to 9999.
    private static let instants: ClosedRange<Int64> = -62_135_596_800_000...253_402_300_799_999

    /// Appends a value as a cell of a SQL type, or returns false if it is not a valid value of that type.
    ///
    /// Strings are accepted for SQL types that have no Lisp equivalent. If `parsesText` is set, they are accepted for
    /// all types, and an empty string is NULL, as in a CSV file.
    func append(_ value: Value, as type: SQLType, parsesText: Bool) throws(ValueWalkError) -> Bool {
        switch (type, value.tag) {
        case (_, .nil): self.appendNull()
        case (.boolean, .boolean): self.append(word: value.bits)
        case (.bigint, .integer), (.double, .float): self.append(word: value.bits)
        case (.integer, .integer) where Int32(exactly: value.integer) != nil: self.append(word: value.bits)
        case (.double, .integer): self.append(word: Double(value.integer).bitPattern)
        case (.integer, .float), (.bigint, .float):
            guard let whole = Int64(exactly: value.float) else { return false }
            return try self.append(Value(whole), as: type, parsesText: false)
        case (.bytea, .string): self.append(bytes: value.text)
        case (.text, .string), (.text, .keyword), (.text, .symbol):
            guard value.text.isASCII || String(validating: value.text.array, as: UTF8.self) != nil else { return false }
            self.append(bytes: value.text)
        case (.json, _):
            try self.appendBytes { buffer throws(ValueWalkError) in
                var json = ValueJSON()
                try json.append(value, to: &buffer)
            }
        case (.date, .integer), (.time, .integer), (.timestamp, .integer), (.timestamptz, .integer),
            (.interval, .integer):
            return self.append(milliseconds: value.integer, as: type)
        case (.date, .float), (.time, .float), (.timestamp, .float), (.timestamptz, .float):
            guard let time = RecordTime.microseconds(of: value.float) else { return false }
            let whole = Int64(value.float.rounded(.down))
            return self.append(milliseconds: whole, plus: time - whole * 1_000, as: type)
        case (.decimal, .integer): return self.append(parsing: Array(String(value.integer).utf8), as: type)
        case (.decimal, .float): return self.append(parsing: Array(String(value.float).utf8), as: type)
        case (.decimal, .longInteger), (.double, .longInteger): return self.append(parsing: value.text.array, as: type)
        case (_, .string) where parsesText && value.count == 0: self.appendNull()
        case (.boolean, .string), (.integer, .string), (.bigint, .string), (.double, .string):
            return parsesText && self.append(parsing: value.text.array, as: type)
        case (_, .string): return self.append(parsing: value.text.array, as: type)
        default: return false
        }
        return true
    }

    private func append(milliseconds: Int64, plus fraction: Int64 = 0, as type: SQLType) -> Bool {
        let day: Int64 = 86_400_000
        switch type {
        case .interval:
            let (microseconds, overflows) = milliseconds.multipliedReportingOverflow(by: 1_000)
            guard !overflows, let span = Interval(months: 0, days: 0, microseconds: microseconds) else { return false }
            self.append(wide: span.packed)
        case .time where !(0..<day).contains(milliseconds): return false
        case _ where !Self.instants.contains(milliseconds): return false
        case .date: self.append(word: UInt64(bitPattern: milliseconds / day - (milliseconds % day < 0 ? 1 : 0)))
        default: self.append(word: UInt64(bitPattern: milliseconds * 1_000 + fraction))
        }
        return true
    }

    private func append(parsing text: [UInt8], as type: SQLType) -> Bool {
        switch (try? TextConversion.parse(Column(.bytes, [.bytes(text)]), as: type, isLenient: false))?[0] {
        case .boolean(let flag): self.append(word: flag ? 1 : 0)
        case .int64(let integer): self.append(word: UInt64(bitPattern: integer))
        case .int128(let integer): self.append(wide: integer)
        case .double(let float): self.append(word: float.bitPattern)
        case .bytes, .null, nil: return false
        }
        return true
    }
}

extension Value {
    private static let excerptLimit = 120

    /// A truncated JSON representation of the value, for error messages.
    var excerpt: String {
        var buffer = ByteBuffer()
        var json = ValueJSON(byteLimit: 64 << 10)
        let isWhole = (try? json.append(self, to: &buffer)) != nil
        let text = buffer.bytes.string
        return isWhole && text.count <= Self.excerptLimit ? text : text.prefix(Self.excerptLimit) + "…"
    }
}
