package import Columns
package import ConnectorKit
internal import TableKit

/// An encoder that turns typed rows into FluentAI records, each of which is a JSON object on its own line.
///
/// The checkpoints of a stream over typed files store offsets in this text, so it must never change.
package struct RecordLines {
    let fields: [Field]
    private let rules: RecordRules
    private let encoder: JSONRowEncoder

    /// Creates an encoder that follows options such as `:times`, and warns once about each column that loses values.
    package init(_ fields: [Field], _ call: ConnectorSettings, summary: String, warn: @escaping (String) -> Void) {
        self.fields = fields
        self.rules = RecordRules(call, summary: summary, warn: warn)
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
///
/// Isolation: one thread.
private final class RecordRules {
    private let times: String?
    private let decimals: String?
    private let bytes: String?
    private let floats: String?

    /// Whether nested values ignore the options and no loss is reported, which released jobs over Parquet rely on.
    private let isFrozen: Bool
    private let summary: String
    private let warn: (String) -> Void
    private var reported: Set<String> = []

    init(_ call: ConnectorSettings, summary: String, warn: @escaping (String) -> Void) {
        self.times = call.text("times")
        self.decimals = call.text("decimals")
        (self.bytes, self.floats) = (call.text("bytes"), call.text("floats"))
        (self.isFrozen, self.summary, self.warn) = (call.text("format") == "parquet", summary, warn)
    }

    /// Warns if a row loses its value, unless the program has chosen a representation with `option`.
    @inline(__always) private func check(
        _ column: Column,
        of field: Field,
        unless option: String?,
        _ loss: Loss,
        isLost: (Int) -> Bool
    ) {
        guard option == nil, !self.isFrozen, !self.reported.contains(field.name),
            (0..<column.count).contains(where: { isLost($0) && !column.isNull($0) })
        else { return }
        self.reported.insert(field.name)
        self.warn("the column '\(field.name)' of '\(self.summary)' has \(loss.rawValue)")
    }

    private enum Loss: String {
        case times = "times that are rounded down to milliseconds; give the source :times 'text to keep them"
        case digits = "numbers with more digits than a float preserves; give the source :decimals 'text to keep them"
        case floats =
            "NaN or infinite values, which sinks may write as null; give the source :floats 'text to keep them"
        case bytes = "bytes that are not plain text, which sinks may change; give the source :bytes 'hex to keep them"
    }

    /// Returns the JSON text of each value.
    func json(_ column: Column, of field: Field) throws(QueryError) -> Column {
        switch field.type {
        case .date, .time, .timestamp, .timestamptz:
            guard self.times != "text" else { break }
            if field.type != .date {
                self.check(column, of: field, unless: self.times, .times) { [times = column.int64s] in
                    times[$0] % 1_000 != 0
                }
            }
            return try self.instants(column, of: field)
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
            self.check(column, of: field, unless: self.floats, .floats) { [values = column.doubles] in
                !values[$0].isFinite
            }
            // The engine reads NaN and the infinities without quotes.
            return TextConversion.format(column, .double)
        case .bytea where self.bytes != "hex":
            self.check(column, of: field, unless: self.bytes, .bytes) { [texts = column.texts] in
                !texts.bytes(at: $0).isUTF8 || texts.bytes(at: $0).isHexLiteral
            }
            return try TextConversion.json(column, .text)
        case .json, .list, .map, .structure:
            if !self.isFrozen { return try self.documents(column, of: field) }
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
            self.check(json, of: field, unless: self.decimals == "scaled" ? nil : self.decimals, .digits) {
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
