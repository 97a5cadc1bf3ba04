package import Columns
package import ConnectorKit

/// An encoder that turns typed rows into FluentAI records, each of which is a JSON object on its own line.
///
/// The checkpoints of a stream over typed files store offsets in this text, so it must never change.
package struct RecordLines {
    let fields: [Field]
    private let rules: RecordRules
    private let encoder: JSONRowEncoder

    /// Creates an encoder that follows the options `:times` and `:decimals` of a call.
    package init(_ fields: [Field], _ call: ConnectorSettings) {
        self.fields = fields
        self.rules = RecordRules(call)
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
struct RecordRules: Sendable {
    private let times: String?
    private let decimals: String?

    /// The number of significant digits that a float always preserves.
    private static let floatDigitLimit = 15

    init(_ call: ConnectorSettings) {
        self.times = call.text("times")
        self.decimals = call.text("decimals")
    }

    /// Returns the JSON text of each value.
    func json(_ column: Column, of field: Field) throws(QueryError) -> Column {
        switch field.type {
        case .date, .time, .timestamp, .timestamptz:
            guard self.times != "text" else { break }
            return try self.instants(column, of: field)
        case .decimal(let precision, let scale):
            if self.decimals == "scaled" {
                return try TextConversion.json(column, .decimal(precision: precision, scale: 0))
            }
            let text = TextConversion.format(column, field.type)
            if self.decimals == "text" { return try TextConversion.json(text, .text) }
            if scale > 0, precision > Self.floatDigitLimit, self.decimals == nil {
                try Self.checkDigits(text, of: field)
            }
            return text
        // The engine reads NaN and the infinities without quotes.
        case .double: return TextConversion.format(column, .double)
        case .bytea: return try TextConversion.json(column, .text)
        default: break
        }
        return try TextConversion.json(column, field.type)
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
        for row in 0..<text.count where texts[row].count > self.floatDigitLimit {
            let number = texts.bytes(at: row)
            var (digitCount, significantCount) = (0, 0)
            for index in 0..<number.count where number.isDigit(at: index) {
                if digitCount > 0 || number[index] != UInt8(ascii: "0") { digitCount += 1 }
                if number[index] != UInt8(ascii: "0") { significantCount = digitCount }
            }
            guard significantCount > self.floatDigitLimit else { continue }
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
