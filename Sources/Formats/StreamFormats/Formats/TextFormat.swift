internal import Columns
internal import ConnectorKit
internal import Expressions
internal import TableFormats
internal import TableKit

/// JSON and CSV messages, which follow the same rules as the records of files.
struct TextFormat: MessageFormat {
    static let names = ["json", "csv", "jsonl", "ndjson", "tsv"]

    var names: [String] { Self.names }
    let options: [OptionDeclaration] = []
    let catalog: FormatCatalog

    /// The options of the file format, which validates them itself.
    var given: [String: TableOption] = [:]

    /// Whether each CSV message starts with a header line.
    var hasHeader = false

    /// The columns whose types come from a sample, so that no value may be converted to fit them.
    var inferredNames: Set<String> = []

    /// Whether the records are the lines of files, in which CSV escapes formulas by default.
    var isOfFiles = false

    func makeCodec(_ context: MessageContext) -> any MessageCodec {
        TextCodec(format: self, name: context.formatName, summary: context.summary)
    }
}

struct TextCodec: MessageCodec {
    let format: TextFormat
    let name: String
    let summary: String

    /// The batch table whose files are decoded, if there is one.
    var stored: (any Table)?

    /// The time zone of the statement, because decoders and encoders are created on other threads.
    var time = TimeContext.current

    var isJSON: Bool { self.name != "csv" && self.name != "tsv" }

    func fields(sample: () throws(QueryError) -> [[UInt8]]) throws(QueryError) -> [Field]? {
        guard self.isJSON else { return nil }
        return try self.format.catalog.fields(ofJSON: sample(), options: self.format.given, summary: self.summary)
    }

    func makeDecoder(_ request: DecodeRequest) throws(QueryError) -> any MessageDecoder {
        TextDecoder(try self.records(request), hasHeader: self.format.hasHeader, summary: self.summary)
    }

    func records(_ request: DecodeRequest, hasEpochDates: Bool = false) throws(QueryError) -> TextRecordDecoder {
        let table = try self.time.apply { () throws(QueryError) -> any Table in
            if let stored = self.stored { return stored }
            return try self.format.catalog.recordTable(
                format: self.name,
                fields: request.fields,
                options: self.format.given,
                inferredNames: self.format.inferredNames,
                isOfFiles: self.format.isOfFiles,
                summary: self.summary
            )
        }
        let decoder = TextRecordDecoder(
            table,
            fields: request.columns,
            checksAllFields: request.checksAllFields,
            hasEpochDates: hasEpochDates
        )
        if let decoder { return decoder }
        throw QueryError(
            "unsupported",
            "cannot read '\(self.summary)' as a stream: on_error is supported only for JSON and CSV without "
                + "columns that are derived from folder names",
            help: "convert the files with COPY, or use the table as the lookup side of a join"
        )
    }

    func checkWritable(_ fields: [Field]) throws(QueryError) { _ = try self.makeEncoder(fields, primaryKey: []) }

    func makeEncoder(_ fields: [Field], primaryKey: [Int]) throws(QueryError) -> any MessageEncoder {
        try self.format.catalog.recordEncoders(
            format: self.name,
            fields: fields,
            options: self.format.given,
            isOfFiles: self.format.isOfFiles
        )()
    }
}

/// A decoder of JSON or CSV, which can also decode the lines of a file.
final class TextDecoder: MessageDecoder {
    static let tooLong = "the record is longer than \(StreamInputTable.recordBytesLimit >> 20) MiB"
    private static let separatorAdvice = "; if the separator is not a comma, set the option delim"

    let records: TextRecordDecoder
    var envelopes: DebeziumJSON?
    private let hasHeader: Bool
    private let summary: String

    /// The CSV header in use, which is empty if the messages have no header.
    private var header: [UInt8]?

    /// The average size of the previous messages, from which the next buffer is sized.
    private var averageBytes = 0

    init(_ records: TextRecordDecoder, hasHeader: Bool, summary: String) {
        self.records = records
        self.hasHeader = hasHeader
        self.summary = summary
    }

    /// Decodes records, which are numbered from 0.
    func decode(lines: RecordText) throws(QueryError) -> DecodedMessages {
        if let envelopes = self.envelopes { return try envelopes.decode(lines, rows: self.records) }
        let decoded = try self.records.decode(lines)
        return DecodedMessages(ChangeBatch(decoded.rows), records: decoded.records, malformed: decoded.malformed)
    }

    func decode(_ block: MessageBlock, in range: Range<Int>) throws(QueryError) -> DecodedMessages {
        var text = RecordText(expectedBytes: min(self.averageBytes * range.count, 2 * ChangeDecoder.batchBytes))
        var (tombstones, malformed) = ([Int](), [MalformedRecord]())
        let isCSV = self.records.isCSV
        for index in range {
            let message = block[index]
            guard let value = unsafe message.value.map(Bytes.init) else {
                text.append(.empty)
                continue
            }
            if value.count == 0 || message.exceededLimit != 0 || value.count > StreamInputTable.recordBytesLimit {
                malformed.append(MalformedRecord(index, value.count == 0 ? "the message is empty" : Self.tooLong))
                text.append(.empty)
            } else if isCSV {
                guard try self.append(csv: value, at: index, to: &text, malformed: &malformed) else { break }
            } else if value.equals(Bytes("null")) {
                // Some producers serialise a missing value as the JSON text `null`.
                tombstones.append(index)
                text.append(.empty)
            } else {
                text.append(json: value)
            }
        }
        self.averageBytes = (text.byteCount + text.byteCount / 8) / text.count + 1
        var decoded = try self.decode(lines: text)
        decoded.renumber(by: Selection(range: range))
        decoded.reject(malformed)
        (decoded.end, decoded.tombstones) = (range.lowerBound + text.count, tombstones)
        return decoded
    }

    /// Appends a CSV message, or returns false if its header differs from that of the earlier messages in the batch.
    private func append(
        csv value: Bytes,
        at index: Int,
        to text: inout RecordText,
        malformed: inout [MalformedRecord]
    ) throws(QueryError) -> Bool {
        let headerEnd = self.hasHeader ? value.firstNewline(from: 0) ?? value.count : 0
        let header = value[0..<headerEnd]
        let isKnown = unsafe self.header?.withUnsafeBytes { unsafe Bytes($0).equals(header) } ?? false
        if !isKnown {
            guard text.count == 0 || !self.hasHeader else { return false }
            self.header = nil
            do {
                try self.records.adoptHeader(headerEnd == 0 ? nil : header, of: self.summary)
            } catch {
                malformed.append(MalformedRecord(index, error.message + Self.separatorAdvice))
                text.append(.empty)
                try self.records.adoptHeader(nil, of: self.summary)
                return false
            }
            self.header = header.array
        }
        text.append(value[min(headerEnd == 0 ? 0 : headerEnd + 1, value.count)..<value.count])
        return true
    }
}
