package import Columns
package import ConnectorKit

/// The adapters through which FluentAI jobs read and write Parquet files as JSON records.
package enum ParquetRecords {
    /// Wraps a source in a Parquet decoder if its settings specify the Parquet format.
    package static func wrapping(_ source: any Source, of call: ConnectorSettings) -> any Source {
        guard call.text("format") == "parquet", let files = source as? any FileSource else { return source }
        return ParquetRecordSource(files, rules: RecordRules(call))
    }

    /// Wraps a sink in a Parquet encoder if its settings specify the Parquet format.
    package static func wrapping(_ sink: any Sink, of call: ConnectorSettings) throws(ConnectorError) -> any Sink {
        guard call.text("format") == "parquet", let files = sink as? any FileSink else { return sink }
        return try ParquetRecordSink(files, call: call)
    }

    /// Wraps a stream sink in a Parquet encoder if its settings specify the Parquet format.
    package static func wrapping(
        stream sink: any StreamSink,
        of call: ConnectorSettings
    ) throws(ConnectorError) -> any StreamSink {
        guard call.text("format") == "parquet", let files = sink as? any FileStreamSink else { return sink }
        return files.encoding(with: ParquetParts(try ParquetRecordLayout(call), summary: sink.summary))
    }
}

extension ConnectorError {
    package init(_ error: QueryError) {
        let domain: Domain = error.cause == .query ? .user : .external
        self.init(domain, retry: error.cause == .transient ? .after(.seconds(1)) : .never, error.description)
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
