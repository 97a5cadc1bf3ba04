internal import Columns
internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import TableKit

/// A CSV cell reader, which matches each file's columns to the table's columns by name.
///
/// Batches come from ``CSVBlockIndex`` or, after an irregular record, from ``CSVRecordParser``.
final class CSVCellReader: CellReader {
    private let input: TableInput
    private let settings: CSVSettings
    private let keys: [String]
    private let request: CellRequest
    private let starts: CSVSplitStarts
    private let window: TextWindow

    private var file: CSVFile?
    private var index: CSVBlockIndex?

    /// The number of fields that a record of the current file must have.
    private var fieldCount = 0

    /// For each requested column, its index in the records of the current file, or nil if the file lacks it.
    private var places: [Int?] = []
    private var split: Split?
    private var needsParser = false
    private var hasEmptyRow: Bool = false

    /// The offset of the end of the bytes whose last line has been checked.
    private var checkedEnd: Int64?

    /// The columns and record offsets of a batch that was read by the slow-path parser.
    private var parsed: (columns: [Column], offsets: [Int64])?
    private var unescaped = Arena(limitBytes: 4 * CellRequest.recordBytesLimit)

    private(set) var consumedBytes: Int64 = 0
    private(set) var rejectedCount: Int64 = 0
    var rejections: [Rejection] = []

    /// The total size of the completed splits, and the number of bytes read when the current split was opened.
    private var progress: (done: Int64, base: Int64) = (0, 0)

    init(_ input: TableInput, settings: CSVSettings, keys: [String], request: CellRequest, starts: CSVSplitStarts) {
        self.input = input
        self.settings = settings
        self.keys = keys
        self.request = request
        self.starts = starts
        self.window = TextWindow(blockBytes: request.blockBytes)
    }

    var offset: Int64 { self.window.offset }
    var separator: UInt8 { self.file?.layout.syntax.separator ?? 0 }

    func open(_ split: Split) throws(QueryError) {
        self.split = nil
        self.progress = (self.consumedBytes, self.window.consumedBytes)
        let isFirst = split.start == 0 || !self.input.isFiles
        if isFirst || self.file?.resource != split.resource {
            try self.window.open(isFirst ? split : split.moved(to: 0), of: self.input.source, framing: .stream)
            try self.begin(CSVFile(self.window, resource: split.resource, settings: self.settings))
        }
        guard let file = self.file else { return }
        if isFirst {
            self.window.index = file.firstRecord
        } else {
            let start = try self.starts.first(atOrAfter: split.start, in: file, mayGuess: self.request.isSampling)
            self.window.close()
            // A split that lies entirely within one long record has no rows.
            guard start < split.end ?? .max else { return self.consumedBytes += split.weightBytes }
            try self.window.open(split.moved(to: start), of: self.input.source, framing: .stream)
        }
        (self.split, self.checkedEnd) = (split, nil)
        self.needsParser = self.index == nil
    }

    private func begin(_ file: CSVFile) throws(QueryError) {
        self.file = nil
        try file.checkIsUnambiguous()
        let (places, fieldCount) = try self.match(file)
        self.places = self.request.columns.map { places[$0] }
        self.fieldCount = fieldCount
        self.file = file
        let isRegular: Bool =
            file.layout.syntax.escape == 0 && !file.layout.hasSpacedSeparators && fieldCount > 0
            && self.settings.dialect.skipsTotals != true
        self.index =
            isRegular ? CSVBlockIndex(file.layout.syntax, fieldCount: fieldCount, header: file.repetition) : nil
        if let start = file.layout.swallowingRecord { throw self.swallowedLines(at: Int64(start)) }
    }

    /// Returns the index of each table column in a file, and the number of fields in the file's records.
    private func match(_ file: CSVFile) throws(QueryError) -> ([Int?], Int) {
        let (names, start) = (file.names, "cannot read '\(file.resource)': ")
        guard file.hasHeader, !names.isEmpty, !self.settings.followsPostgres else {
            return (Array(self.keys.indices), self.keys.count)
        }
        let places = names.places(of: self.keys)
        let listed = "the header has " + names.listed
        if self.settings.declared != nil {
            guard let missing = places.firstIndex(of: nil) else { return (places, names.count) }
            let isRenamed = places.enumerated().allSatisfy { $0.element == nil || $0.element == $0.offset }
            if isRenamed, (file.usedFieldCount...names.count).contains(self.keys.count) {
                return (Array(self.keys.indices), self.keys.count)
            }
            let nearest = NearestName.of(self.keys[missing], among: names).map { "did you mean '\($0)'? " } ?? ""
            throw QueryError(
                "unknown-column",
                start + "it has no column '\(self.keys[missing])'",
                help: nearest + listed
            )
        }
        guard places.contains(where: { $0 != nil }) else {
            let message = start + "it has none of the columns of the other files"
            throw QueryError("unknown-column", message, help: listed + "; use a pattern that excludes the file")
        }
        if !self.request.isSampling {
            let read: [String] = self.request.usedColumns.map { self.keys[$0] }
            try self.settings.columnSets.check(names, of: file.resource, used: read)
        }
        let used = Set(places)
        if self.request.reportsUnknownFields, let extra = names.indices.first(where: { !used.contains($0) }) {
            let message = start + "it has the column '\(names[extra])', which the sampled files do not have"
            throw QueryError("unknown-field", message, help: "set union_by_name => true to examine all files")
        }
        return (places, names.count)
    }

    func advance() throws(QueryError) -> Int {
        self.parsed = nil
        guard let split = self.split, let file = self.file else { return 0 }
        let (window, end) = (self.window, self.input.isFiles ? split.end ?? .max : .max)
        while window.offset < end, window.index < window.count || !window.isAtEnd {
            let limit = Int(min(Int64(window.count), end - window.position))
            var count = 0
            if self.needsParser {
                count = try self.parseRecords(of: file, before: limit)
                self.needsParser = self.index == nil
            } else if window.index < limit {
                self.index?.build(window.bytes, starts: window.index..<limit)
                count = self.index?.rowCount ?? 0
                window.index = self.index?.start(ofRow: count) ?? window.index
                self.needsParser = self.index?.isBlocked == true || count == 0 && window.isAtEnd
                if count == 0, self.needsParser { continue }
            }
            self.consumedBytes = self.progress.done + min(split.weightBytes, window.consumedBytes - self.progress.base)
            if window.isNearEnd, window.position + Int64(window.count) <= end { try self.checkLastLine(of: file) }
            if count > 0 || !self.rejections.isEmpty { return count }
            if window.offset < end { try self.refill() }
        }
        if end < .max, window.offset >= end, !self.request.isSampling {
            self.starts.note(window.offset, in: file.resource)
        }
        self.consumedBytes = self.progress.done + split.weightBytes
        self.split = nil
        return 0
    }

    private func refill() throws(QueryError) {
        guard self.window.count - self.window.index > CellRequest.recordBytesLimit else {
            return try self.window.refill()
        }
        let help = "check for an unclosed quote, or set quote => '' if quotes are ordinary characters"
        throw self.error("the record is longer than 16 MiB", help: help, at: self.window.offset)
    }

    func cells(_ position: Int, rows: Selection?) -> Column {
        let column = self.writtenCells(position, rows: rows)
        guard self.settings.dialect.escapesFormulas else { return column }
        let texts = column.texts
        func isEscaped(_ row: Int) -> Bool { SpreadsheetFormula.isEscaped(texts.bytes(at: row).engineBytes) }
        guard (0..<column.count).contains(where: isEscaped) else { return column }
        var restored = CellColumn(capacity: column.count)
        for row in 0..<column.count {
            let text = texts.bytes(at: row)
            let view = restored.arena.store(text[(isEscaped(row) ? 1 : 0)..<text.count])
            if column.isNull(row) { restored.setNull(row) } else { restored.set(row, view) }
        }
        return restored.finish(count: column.count, owners: [])
    }

    private func writtenCells(_ position: Int, rows: Selection?) -> Column {
        if let column = self.parsed?.columns[position] { return rows.map(column.gathered) ?? column }
        guard let place = self.places[position], let index = self.index else {
            return Column(.bytes, repeating: .null, count: rows?.count ?? self.index?.rowCount ?? 0)
        }
        return index.cells(place, rows: rows, of: self.window, nulls: self.settings.nulls)
    }

    func offset(ofRow row: Int) -> Int64 {
        self.parsed?.offsets[row] ?? self.window.position + Int64(self.index?.start(ofRow: row) ?? 0)
    }

    func record(ofRow row: Int) -> [UInt8] {
        guard let file = self.file else { return [] }
        var parser = CSVRecordParser(file.layout.syntax, empty: self.window.bytes)
        _ = parser.parse(self.window.bytes, from: Int(self.offset(ofRow: row) - self.window.position), isAtEnd: true)
        return parser.record.array
    }

    private func error(_ problem: String, help: String, at offset: Int64) -> QueryError {
        let place = self.input.location(of: offset, in: self.file?.resource ?? "")
        return QueryError("invalid-record", "cannot read \(place): \(problem)", help: help)
    }

    /// Throws if the window ends in a line that could be the sum of the others.
    private func checkLastLine(of file: CSVFile) throws(QueryError) {
        let (text, end) = (self.window.bytes.engineBytes, self.window.position + Int64(self.window.count))
        guard self.settings.dialect.skipsTotals == nil, exchange(&self.checkedEnd, with: end) != end else { return }
        var total = TotalLine()
        total.examine(text, after: text.slice(0, 0), isFirst: self.window.position == 0, file.layout.syntax)
        guard let line = total.text else { return }
        throw QueryError(
            "ambiguous-input",
            "cannot read '\(file.resource)': its last line, '\(line)', looks like a total",
            help: "set skip_totals => true to skip it, or skip_totals => false to read it as a row"
        )
    }

    private func swallowedLines(at offset: Int64) -> QueryError {
        let help: String = "set quote => '' if quotes are ordinary characters, or quote => '\"' if they enclose fields"
        return self.error("the lines of a quoted field look like separate records", help: help, at: offset)
    }
}

// MARK: - Irregular records

extension CSVCellReader {
    /// Reads a batch of the complete records that start before the index `limit`.
    private func parseRecords(of file: CSVFile, before limit: Int) throws(QueryError) -> Int {
        let (window, text) = (self.window, self.window.bytes)
        var parser = CSVRecordParser(file.layout.syntax, empty: text)
        let capacity = max(1, min(ColumnBatch.rowLimit, (1 << 18) / max(1, self.places.count)))
        var columns = self.places.map { _ in CellColumn(capacity: capacity) }
        var offsets: [Int64] = []
        while offsets.count < capacity, window.index < limit {
            guard let end = parser.parse(text, from: window.index, isAtEnd: window.isAtEnd) else { break }
            if let (problem, help) = self.problem(with: parser, file) {
                // Return the records before the bad one first, so that a query with a limit may finish without hitting
                // the error.
                guard self.request.skipsErrors || offsets.isEmpty else { break }
                guard self.request.skipsErrors else { throw self.error(problem, help: help, at: window.offset) }
                self.rejectedCount += 1
                if self.request.keepsRejections {
                    self.rejections.append(
                        Rejection(offset: window.offset, bytes: parser.record.array, reason: problem)
                    )
                }
            } else if try self.isRecord(parser, file) {
                for position in columns.indices {
                    self.set(&columns[position], row: offsets.count, to: self.places[position], of: parser, file)
                }
                offsets.append(window.offset)
            }
            window.index = end
        }
        guard !offsets.isEmpty else { return 0 }
        self.parsed = (columns.map { $0.finish(count: offsets.count, owners: [window.buffer]) }, offsets)
        return offsets.count
    }

    /// Returns whether a line contains only white space or the legacy end-of-file control character.
    private func isBlank(_ parser: borrowing CSVRecordParser) -> Bool {
        let record = parser.record
        guard self.fieldCount > 1 else { return record.count == 1 && record[0] == 0x1A }
        return parser.fields.count == 1 && (0..<record.count).allSatisfy { record[$0] <= UInt8(ascii: " ") }
    }

    private func problem(with parser: borrowing CSVRecordParser, _ file: CSVFile) -> (String, help: String)? {
        let (count, expected) = (parser.fields.count, self.fieldCount)
        let skip = "set on_error => 'skip' to skip such records"
        if let fault = parser.scanner.fault {
            let help = "set quote => '' if quotes are ordinary characters, or \(skip)"
            guard fault.kind == .textAfterQuote else { return ("a quoted field is not closed", "close it, " + help) }
            return (
                "there is text after a closing quote", "double the quotes inside fields, set escape => '\\', " + help
            )
        }
        guard count != expected, !parser.scanner.isComment, !self.isBlank(parser), parser.record.count >= count else {
            return nil
        }
        if self.isSkippedTotal(parser, file) { return nil }
        if count < expected ? self.settings.dialect.allowsShortRows : parser.usedFieldCount <= expected { return nil }
        var help =
            count < expected
            ? "set null_padding => true if fields may be missing" : "quote the fields that contain separators"
        if let line = file.layout.likelyHeaderLine { help = "set skip => \(line - 1) if the header is on line \(line)" }
        let problem = "the record has \(count) field\(count == 1 ? "" : "s"), but the table has \(expected)"
        return (problem, "\(help), or \(skip)")
    }

    private func isSkippedTotal(_ parser: borrowing CSVRecordParser, _ file: CSVFile) -> Bool {
        self.settings.dialect.skipsTotals == true && TotalLine.isLabelled(parser.record.engineBytes, file.layout.syntax)
    }

    /// Returns whether a well-formed line is a data row.
    private func isRecord(_ parser: borrowing CSVRecordParser, _ file: CSVFile) throws(QueryError) -> Bool {
        guard !parser.scanner.isComment, !self.isBlank(parser), !self.isSkippedTotal(parser, file) else { return false }
        let (record, syntax, offset) = (parser.record.engineBytes, file.layout.syntax, self.window.offset)
        guard record.count >= parser.fields.count else {
            guard self.settings.skipsEmptyRows == nil else { return self.settings.skipsEmptyRows == false }
            guard !self.request.isSampling, !exchange(&self.hasEmptyRow, with: true) else { return true }
            self.input.warnings.report(
                "\(self.input.location(of: offset, in: file.resource)) has no values and is read as a row of NULLs; "
                    + "set skip_empty_rows => true to skip such lines, or false to keep them",
                about: "empty"
            )
            return true
        }
        // A sample may start inside a quoted field.
        let isExact: Bool = !self.request.isSampling
        if syntax.distrustsQuotes, isExact, syntax.swallowsLines(record, fieldCount: parser.fields.count) {
            throw self.swallowedLines(at: offset)
        }
        let match: RepeatedHeader.Match =
            file.repetition.mayMatch(record) ? file.repetition.match(record, syntax) : .other
        guard match == .similar, isExact else { return match == .other }
        let help: String =
            "read concatenated files separately, because the first header names the columns of all records"
        throw self.error("the record consists of the column names in another order", help: help, at: offset)
    }

    private func set(
        _ column: inout CellColumn,
        row: Int,
        to place: Int?,
        of parser: borrowing CSVRecordParser,
        _ file: CSVFile
    ) {
        guard let place, place < parser.fields.count else { return column.setNull(row) }
        let field = parser.fields[place]
        var text = parser.record[Int(field.start)..<Int(field.end)]
        if field.isEscaped, let value = try? parser.found.value(of: field, in: &self.unescaped) {
            let view = unsafe column.arena.store(Columns.Bytes(value.text.start, count: value.text.count))
            column.set(row, view)
            return self.unescaped.reset()
        }
        guard !field.isQuoted else { return column.set(row, TextView(padded: text)) }
        while file.layout.hasSpacedSeparators, !self.settings.followsPostgres, place > 0, text.count > 0,
            text[0] == UInt8(ascii: " ")
        {
            text = text[1..<text.count]
        }
        if self.settings.nulls.contains(text) { column.setNull(row) } else { column.set(row, TextView(padded: text)) }
    }
}

// MARK: - Individual records

extension CSVCellReader: RecordCellReader {
    /// Detects the layout of a split's file, and returns the position of its first record.
    func adoptLayout(of split: Split) throws(QueryError) -> Int64 {
        defer { self.window.close() }
        let whole = Split(id: split.id, resource: split.resource, start: 0, end: nil, weightBytes: split.weightBytes)
        try self.window.open(whole, of: self.input.source, framing: .stream)
        let file = try CSVFile(self.window, resource: split.resource, settings: self.settings)
        try self.begin(file)
        self.checkedEnd = nil
        if self.window.isNearEnd { try self.checkLastLine(of: file) }
        return Int64(file.firstRecord)
    }

    /// Sets the header for subsequent records.
    ///
    /// Nil means that their fields are in the table's column order.
    func adoptHeader(_ header: Columns.Bytes?, of resource: String) throws(QueryError) {
        var settings = self.settings
        let separator = settings.dialect.separator ?? CSVDialect.standardSeparator
        settings.hasHeader = header != nil
        settings.dialect.separator = separator
        settings.dialect.quotes = settings.dialect.quotes ?? true
        settings.dialect.skippedLines = 0
        let sample = Buffer(copying: Array(self.keys.map { _ in [UInt8(ascii: "1")] }.joined(separator: [separator])))
        var text = RecordText(expectedBytes: 0)
        withExtendedLifetime(sample) { text.append(header ?? sample.bytes) }
        self.window.load(text)
        try self.begin(CSVFile(self.window, resource: resource, settings: settings))
    }

    func read(_ text: RecordText, next: inout Int, malformed: inout [MalformedRecord]) throws(QueryError) -> Selection {
        guard let file = self.file else { preconditionFailure("the layout must be set before records are read") }
        self.window.load(text)
        var parser = CSVRecordParser(file.layout.syntax, empty: self.window.bytes)
        var columns = self.places.map { _ in CellColumn(capacity: text.count) }
        var records: [Int] = []
        for record in next..<text.count {
            let line = self.window.bytes[text.start(of: record)..<text.ends[record]]
            let end = parser.parse(line, from: 0, isAtEnd: true) ?? line.count
            if parser.scanner.fault != nil, parser.scanner.fault?.kind != .textAfterQuote {
                let reason = "a quoted field is not closed; a stream reads one record from each line of a file"
                malformed.append(MalformedRecord(record, reason))
            } else if let (problem, _) = self.problem(with: parser, file) {
                let isShort: Bool = (2..<max(self.fieldCount, 2)).contains(parser.fields.count)
                malformed.append(
                    MalformedRecord(record, problem + (isShort ? " (set null_padding to allow that)" : ""))
                )
            } else if (end..<line.count).contains(where: { line[$0] > UInt8(ascii: " ") }) {
                malformed.append(MalformedRecord(record, "the message contains several CSV records"))
            } else if try self.isRecord(parser, file) {
                for position in columns.indices {
                    self.set(&columns[position], row: records.count, to: self.places[position], of: parser, file)
                }
                records.append(record)
            }
        }
        next = text.count
        self.parsed = (columns.map { $0.finish(count: records.count, owners: [text.buffer]) }, [])
        return Selection(records)
    }
}
