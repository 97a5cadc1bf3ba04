package import Columns
package import ConnectorKit
internal import TableKit

/// An encoder that turns typed rows into FluentAI records, each of which is a JSON object on its own line.
package struct RecordLines {
    let fields: [Field]
    private let rules: RecordRules
    private let encoder: JSONRowEncoder

    /// What happens to a value whose text in 0.6.0 and earlier lost a part of it, unless an option decides.
    package enum Losses: Sendable {
        /// The value is kept if FluentAI can represent it, and is otherwise an error.
        case avoided
        case refused
        case accepted
    }

    /// Creates an encoder that follows options such as `:times`.
    package init(_ fields: [Field], _ call: ConnectorSettings, losses: Losses = .avoided) {
        self.fields = fields
        self.rules = RecordRules(call, losses: losses)
        self.encoder = JSONRowEncoder(fields.map { Field($0.name, .json) }, isArray: false, keepsNames: true)
    }

    package func encode(_ batch: ColumnBatch, to output: (Bytes) throws(QueryError) -> Void) throws(QueryError) {
        let columns = try zip(batch.columns, self.fields).map { column, field throws(QueryError) in
            try self.rules.json(column, of: field)
        }
        try self.encoder.encode(ColumnBatch(columns, count: batch.count), to: output)
    }
}

/// The rules for converting typed SQL values to the values of a FluentAI record.
private struct RecordRules {
    private let times: String?
    private let decimals: String?
    private let bytes: String?
    private let floats: String?
    private let allowsFractions: Bool

    init(_ call: ConnectorSettings, losses: RecordLines.Losses) {
        let isLossy: Bool = losses == .accepted
        self.times = call.text("times") ?? (isLossy ? "millis" : nil)
        self.decimals = call.text("decimals") ?? (isLossy ? "rounded" : nil)
        self.bytes = call.text("bytes") ?? (isLossy ? "string" : nil)
        (self.floats, self.allowsFractions) = (call.text("floats"), losses == .avoided)
    }

    /// Throws at the first row that would lose its value.
    @inline(__always) private static func check(
        _ column: Column,
        of field: Field,
        has problem: String,
        help: String,
        isLost: (Int) -> Bool
    ) throws(QueryError) {
        guard let row = (0..<column.count).first(where: { !column.isNull($0) && isLost($0) }) else { return }
        var error = QueryError("inexact-value", "the column '\(field.name)' has \(problem)", help: help)
        error.row = row
        throw error
    }

    /// Returns the JSON text of each value.
    func json(_ column: Column, of field: Field) throws(QueryError) -> Column {
        switch field.type {
        case .date, .time, .timestamp, .timestamptz:
            guard self.times != "text" else { break }
            let times = column.int64s
            guard field.type != .date, self.times == nil, (0..<column.count).contains(where: { times[$0] % 1_000 != 0 })
            else { return try self.instants(column, of: field) }
            return try self.fractionalInstants(column, of: field)
        case .decimal(let precision, let scale):
            if self.decimals == "scaled" {
                return try TextConversion.json(column, .decimal(precision: precision, scale: 0))
            }
            let text = TextConversion.format(column, field.type)
            if self.decimals == "text" { return try TextConversion.json(text, .text) }
            if scale > 0, precision > FloatDigits.limit, self.decimals == nil {
                try Self.checkDigits(text, of: field)
            }
            return text
        case .double where self.floats != "text":
            // The engine reads NaN and the infinities without quotes.
            return TextConversion.format(column, .double)
        case .bytea where self.bytes != "hex":
            // A typed sink would decode such bytes.
            let (texts, help) = (column.texts, "give the source :bytes 'hex to keep them, or :bytes 'string")
            try Self.check(column, of: field, has: "bytes that look like hexadecimal text", help: help) {
                self.bytes == nil && texts.bytes(at: $0).isHexLiteral
            }
            return try TextConversion.json(column, .text)
        case .json, .list, .map, .structure: return try self.documents(column, of: field)
        default: break
        }
        return try TextConversion.json(column, field.type)
    }

    /// Returns the JSON text of nested values, to whose numbers `:decimals` applies.
    private func documents(_ column: Column, of field: Field) throws(QueryError) -> Column {
        let type =
            self.decimals == "text" || self.decimals == "scaled" ? Self.withDecimalsAsJSON(field.type) : field.type
        let values = try column.converted(from: field.type, to: type) { leaf, own, _ throws(QueryError) in
            try self.json(leaf, of: Field(field.name, own))
        }
        let json = try TextConversion.json(values, type)
        guard type.leaves.contains(where: { $0 == .json || $0.isDecimal }) else { return json }
        defer { extendLifetime(json) }
        let texts = json.texts
        guard self.decimals == "text" else {
            // A number in a JSON value has no scale, so `'scaled` does not apply to it.
            guard self.decimals != "rounded" else { return json }
            let help = "give the source :decimals 'text to keep them, or :decimals 'rounded"
            try Self.check(json, of: field, has: "numbers with more digits than a float preserves", help: help) {
                FloatDigits.firstInexactNumber(in: texts.bytes(at: $0)) != nil
            }
            return json
        }
        return try .nested(count: json.count, nulls: json.nulls) { row, writer in
            var rest = texts.bytes(at: row)
            while let number = FloatDigits.firstInexactNumber(in: rest) {
                writer.append(rest[0..<number.lowerBound])
                writer.append(jsonString: rest[number])
                rest = rest[number.upperBound..<rest.count]
            }
            writer.append(rest)
        }
    }

    private static func withDecimalsAsJSON(_ type: SQLType) -> SQLType {
        switch type {
        case .decimal: .json
        case .list(let element): .list(self.withDecimalsAsJSON(element))
        case .map(let key, let value): .map(key: key, value: self.withDecimalsAsJSON(value))
        case .structure(let members): .structure(members.map { .init($0.name, self.withDecimalsAsJSON($0.type)) })
        default: type
        }
    }

    /// Returns milliseconds, of which those with microseconds have three decimal places.
    private func fractionalInstants(_ column: Column, of field: Field) throws(QueryError) -> Column {
        let (times, help) = (column.int64s, "give the source :times 'text or 'micros to keep them, or :times 'millis")
        let limit = self.allowsFractions ? UInt64(RecordTime.exactLimit) * 1_000 : 0
        try Self.check(column, of: field, has: "microseconds that would be lost", help: help) {
            times[$0] % 1_000 != 0 && times[$0].magnitude >= limit
        }
        return try .nested(count: column.count, nulls: column.nulls) { row, writer in
            let (whole, fraction) = times[row].magnitude.quotientAndRemainder(dividingBy: 1_000)
            if times[row] < 0 { writer.append("-") }
            writer.append(integer: Int64(whole))
            guard fraction > 0 else { return }
            writer.append(".")
            if fraction < 100 { writer.append("0") }
            if fraction < 10 { writer.append("0") }
            writer.append(integer: Int64(fraction))
        }
    }

    private func instants(_ column: Column, of field: Field) throws(QueryError) -> Column {
        var result = Column(.int128, count: column.count)
        result.nulls = column.nulls
        let (from, to) = (column.int64s, result.int128s)
        let (isDate, isExact) = (field.type == .date, self.times == "micros")
        let day = Int128(Interval.dayMicroseconds / (isExact ? 1 : 1_000))
        for row in 0..<column.count {
            let value = from[row]
            // Round down to whole milliseconds, even for times before 1970.
            let milliseconds = value / 1_000 - (value % 1_000 < 0 ? 1 : 0)
            to[row] = isDate ? Int128(value) * day : Int128(isExact ? value : milliseconds)
        }
        return try TextConversion.json(result, .decimal(precision: SQLType.precisionLimit, scale: 0))
    }

    private static func checkDigits(_ text: Column, of field: Field) throws(QueryError) {
        let texts = text.texts
        for row in 0..<text.count where texts[row].count > FloatDigits.limit {
            let number = texts.bytes(at: row)
            var (digitCount, significantCount) = (0, 0)
            for index in 0..<number.count where number.isDigit(at: index) {
                if digitCount > 0 || number[index] != UInt8(ascii: "0") { digitCount += 1 }
                if number[index] != UInt8(ascii: "0") { significantCount = digitCount }
            }
            guard significantCount > FloatDigits.limit else { continue }
            var error = QueryError(
                "inexact-decimal",
                "the decimal \(number.string) in the column '\(field.name)' has more digits than a float preserves",
                help: "set :decimals 'text, 'scaled or 'rounded"
            )
            error.row = row
            throw error
        }
    }
}
