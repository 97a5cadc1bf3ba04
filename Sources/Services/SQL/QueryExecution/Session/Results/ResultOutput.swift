internal import Columns
internal import Expressions
internal import Locks
internal import TableFormats

/// The format in which query results are printed.
package enum ResultFormat: String, CaseIterable, Sendable {
    case table
    /// CSV with a header.
    case csv
    /// One JSON object per line.
    case json
}

/// The destination and format of query results.
package struct ResultOutput: Sendable {
    let format: ResultFormat

    /// The maximum number of rows that a table shows, or nil to show all.
    package var rowLimit: Int?

    /// The maximum length of a table's lines in terminal columns, or nil to show all columns in full.
    package var widthLimit: Int?

    /// The terminal on which a streaming result is redrawn in place, or nil to print the changes instead.
    package var screen: (any ResultScreen)?

    /// The time zone in which instants are printed, or nil for UTC.
    var time: TimeContext?

    private let send: @Sendable ([UInt8]) -> Bool

    /// Creates an output that passes whole lines to `send`, on one thread at a time.
    ///
    /// `send` returns false if the output is closed, which stops the query.
    package init(_ format: ResultFormat, send: @escaping @Sendable ([UInt8]) -> Bool) {
        self.format = format
        self.send = send
    }

    func write(_ bytes: [UInt8]) throws(QueryError) {
        guard self.send(bytes) else { throw QueryError("output", "the output was closed", cause: .readerGone) }
    }
}

/// A printer for one query result.
///
/// It writes nothing until it receives rows or is finished.
final class ResultPrinter: Sendable {
    private let encoder: Mutex<any TableEncoder>
    private let output: ResultOutput

    /// The types of the numbers that are printed without trailing zeros, by position.
    private let trimmed: [Int: SQLType]

    /// Creates a printer.
    ///
    /// If `isLive` is set, each batch is written immediately and without truncation.
    init(
        _ fields: [Field],
        trimming: [Int] = [],
        to output: ResultOutput,
        formats: FormatCatalog,
        isLive: Bool = false
    ) throws(QueryError) {
        self.output = output
        // JSON needs quotes around a double that is not finite.
        let positions = trimming.filter { output.format != .json || fields[$0].type != .double }
        self.trimmed = Dictionary(uniqueKeysWithValues: positions.map { ($0, fields[$0].type) })
        var fields = fields
        for position in positions where output.format != .table { fields[position].type = .json }
        self.encoder = Mutex(try Self.makeEncoder(fields, output, formats, isLive: isLive))
    }

    private static func makeEncoder(
        _ fields: [Field],
        _ output: ResultOutput,
        _ formats: FormatCatalog,
        isLive: Bool
    ) throws(QueryError) -> sending any TableEncoder {
        if case let local = output.localFields(fields), local != fields {
            return LocalTimeEncoder(
                fields,
                output,
                encoder: try self.makeEncoder(local, output, formats, isLive: isLive)
            )
        }
        guard output.format == .table else {
            return try formats.makeEncoder(format: output.format.rawValue, fields: fields)
        }
        if isLive { return AlignedTable(fields, rowLimit: nil, widthLimit: nil, isLive: true) }
        return AlignedTable(fields, rowLimit: output.rowLimit, widthLimit: output.widthLimit)
    }

    func show(_ batch: ColumnBatch) throws(QueryError) {
        let columns = batch.columns.enumerated().map { self.trimmed[$0].map($1.trimmedText) ?? $1 }
        let batch = ColumnBatch(columns, count: batch.count)
        try self.encoder.withLock { encoder throws(QueryError) in try encoder.encode(batch, to: self.write) }
    }

    func finish() throws(QueryError) {
        try self.encoder.withLock { encoder throws(QueryError) in try encoder.finish(to: self.write) }
    }

    private func write(_ bytes: Bytes) throws(QueryError) {
        if bytes.count > 0 { try self.output.write(bytes.array) }
    }
}
