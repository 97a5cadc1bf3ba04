package import Columns
internal import ConnectorKit
package import SQLBinder
internal import StreamQuery
internal import TableFormats
internal import TableKit

/// The options with which a file replaces the transport of a table, whose key, envelope and decoding remain.
package struct Fixture {
    /// The option by which the records of a file replace or delete earlier ones.
    static let changesOption = "weir.fixture-changes"

    /// The option by which a record without an event time is malformed, as it is in a stream.
    static let timedOption = "weir.fixture-timed"

    /// The options that apply whatever the encoding is.
    private static let generalOptions: Set = [
        "columns", "types", "dtypes", "column_types", "hive_types", "filename", "hive_partitioning", "folders",
        "hive_types_autocast", "union_by_name", "recursive", "idle_after", "future_limit",
    ]
    private static let separatorOptions: Set = ["delim", "sep", "delimiter", "separator"]

    /// The new options, as text.
    package private(set) var added: [String]
    private var kept = Self.generalOptions

    /// Chooses the options for a table with the given columns, by the name and the first lines of the file.
    package init(_ path: String, for table: TableReference, columns: [String], _ formats: StreamFormats) {
        let options = Dictionary(table.options.map { (StreamOptions.name(of: $0), $1.text ?? "") }) { max($0, $1) }
        let own = table.format ?? options["format"]?.lowercased() ?? table.paths.first.flatMap(FormatCatalog.formatName)
        let head = formats.head(of: path)
        // A pipe has no head, and detecting its format would consume it.
        let detected = head.isEmpty ? nil : try? formats.formats.formatName(of: TableReference(paths: [path]))
        let format = detected ?? FormatCatalog.formatName(ofPath: path) ?? "csv"
        let first = head.prefix { !$0.isNewline }.lowercased()
        let hasNames = !columns.isEmpty && columns.allSatisfy { first.contains($0.lowercased()) }
        self.added = ["path = " + path.asQuotedText]
        self.kept.formUnion((try? FormatCatalog.optionNames(ofFormat: format)) ?? [])
        self.kept.subtract(["format", "compression"])
        // Plain rows with commas and a header remain valid for a table whose own records have neither.
        for name in Self.separatorOptions where head.contains(",") {
            if let text = options[name], !head.contains(text == "\\t" ? "\t" : text) { self.kept.remove(name) }
        }
        if hasNames { self.kept.subtract(["header", "skip"]) }
        if options["dead_letter_path"] != nil, self.kept.remove("on_error") != nil {
            self.added.append("on_error = 'skip'")
        }
        let hasEnvelopes =
            own?.hasPrefix("debezium") == true && head.contains("\"op\"")
            && (head.contains("\"after\"") || head.contains("\"before\""))
        if hasEnvelopes {
            self.added.append("format = 'debezium-json'")
            self.kept.insert("time_unit")
        } else if own == "raw", !head.isEmpty, columns.count == 1, !FormatCatalog.isTyped(format),
            !Self.has(columns[0], first)
        {
            self.added += ["format = 'csv'", "header = false", "delim = chr(1)", "quote = ''"]
        } else if own == "csv", !head.isEmpty, !table.isOfFiles, format == "csv", options["header"] == nil,
            !columns.contains(where: { Self.has($0, first) })
        {
            self.added.append("header = false")
        }
        let hasUpserts = formats.formats.connector(of: table).traits.hasUpserts
        if hasUpserts || own?.hasPrefix("debezium") == true {
            self.added.append(Self.changesOption.asQuotedText + " = true")
        }
    }

    /// Makes event times mandatory, if the original table, which has a watermark, is read as a stream.
    package mutating func requireTimes(of table: TableReference, _ formats: StreamFormats) {
        guard (try? formats.options(of: table))?.isUnbounded == true else { return }
        self.added.append(Self.timedOption.asQuotedText + " = true")
    }

    /// Returns whether a line has the name of a column as a JSON key or as a field of a header.
    private static func has(_ column: String, _ line: String) -> Bool {
        line.split { "\",;|\t".contains($0) }.contains(column.lowercased()[...])
    }

    /// Returns whether an option of the original table applies to the file.
    package func keeps(_ option: String) -> Bool { self.kept.contains(StreamOptions.name(of: option)) }
}

extension StreamFormats {
    private static let headBytes = 256 << 10

    /// Returns the start of a file, or an empty text if it cannot be read, which its table will report.
    fileprivate func head(of path: String) -> String {
        guard let call = FormatCatalog.filesCall(of: TableReference(paths: [path])),
            let source = try? self.connectors.makeSource(call), let split = source.sampleSplits().first,
            let reader = try? source.makeReader(for: split, framing: .stream)
        else { return "" }
        defer { reader.close() }
        let block = SourceBlock(capacity: Self.headBytes)
        _ = try? reader.poll(into: block)
        return String(decoding: unsafe Bytes(block.base, count: block.count).array, as: UTF8.self)
    }

    /// Opens a fixture whose records change earlier ones, or returns nil for any other table.
    package func changingFixture(
        _ reference: TableReference,
        opening open: (TableReference) throws(QueryError) -> any Table
    ) throws(QueryError) -> (any Table)? {
        guard reference.options[Fixture.changesOption] != nil,
            try self.options(of: reference).isDebezium || !reference.primaryKey.isEmpty
        else { return nil }
        // A file has its metadata as ordinary fields.
        var plain = reference
        plain.metadata = [:]
        return FixtureLog(try self.table(plain, opening: open), self.connectors, warn: self.formats.warn)
    }
}

/// The rows that remain after the records of a fixture have been applied in order.
private final class FixtureLog: ChangeLog {
    let table: StreamInputTable
    let warn: @Sendable (String) -> Void
    private let connectors: any ConnectorResolver

    init(_ table: StreamInputTable, _ connectors: any ConnectorResolver, warn: @escaping @Sendable (String) -> Void) {
        self.warn = warn
        (self.table, self.connectors) = (table, connectors)
    }

    func splits(for request: ScanRequest) -> [TableSplit] {
        [TableSplit(resource: self.summary, start: 0, end: nil, weightBytes: 0)]
    }

    func makeReader(for request: ScanRequest) -> any TableReader { LatestRowReader(self, columns: request.columns) }

    func apply(_ split: TableSplit, to rows: inout LatestRows) throws(QueryError) -> Int64 {
        guard let stored = self.table.stored else { return try self.applyEnvelopes(to: &rows) }
        let request = ScanRequest(columns: rows.fields)
        let (reader, keys) = (
            try stored.makeReader(for: request), self.table.streaming.primaryKey.compactMap(rows.fields.firstIndex)
        )
        var keyless = 0
        for part in try stored.splits(for: request).sorted(by: { ($0.resource, $0.start) < ($1.resource, $1.start) }) {
            try reader.open(part)
            while case let count = try reader.advance(), count > 0 {
                let columns = try rows.fields.indices.map { position throws(QueryError) in
                    try reader.column(position, rows: nil)
                }
                let keyed = Selection((0..<count).filter { row in !keys.contains { columns[$0].isNull(row) } })
                guard keyed.count == count || self.table.onError != .fail else {
                    let message = "cannot read '\(part.resource)': the primary key of a record is NULL"
                    throw QueryError("invalid-record", message, help: "set on_error = 'skip' to skip such records")
                }
                keyless += count - keyed.count
                guard keyed.count > 0 else { continue }
                try rows.apply(ChangeBatch(ColumnBatch(columns, count: count).gathered(keyed)), records: keyed, of: nil)
            }
        }
        return reader.rejectedCount + Int64(keyless)
    }

    private func applyEnvelopes(to rows: inout LatestRows) throws(QueryError) -> Int64 {
        func reading<Value>(_ body: () throws(ConnectorError) -> Value) throws(QueryError) -> Value {
            do { return try body() } catch { throw QueryError(error) }
        }
        let (decoder, framing) = (try self.table.makeDecoder(fields: rows.fields), self.table.framing)
        let source = try reading { () throws(ConnectorError) in
            try self.connectors.makeSource(self.table.sourceSettings)
        }
        let files = try reading { () throws(ConnectorError) in
            try source.enumerateSplits(framing: framing, targetBytes: .max)
        }
        let block = SourceBlock(capacity: ChangeDecoder.batchBytes)
        var rejectedCount: Int64 = 0
        for file in files.sorted(by: { ($0.resource, $0.start) < ($1.resource, $1.start) }) {
            let reader = try reading { () throws(ConnectorError) in try source.makeReader(for: file, framing: framing) }
            defer { reader.close() }
            while try reading({ () throws(ConnectorError) in try reader.poll(into: block) }) == .block {
                decoder.begin(block, of: file)
                while let decoded = try decoder.next() {
                    try decoded.check(self.table.onError) {
                        "the record at byte \(block.position + Int64($0)) of '\(file.resource)'"
                    }
                    rejectedCount += Int64(decoded.rejected.count)
                    if decoded.changes.count > 0 { try rows.apply(decoded.changes, records: decoded.records, of: nil) }
                }
            }
        }
        return rejectedCount
    }
}
