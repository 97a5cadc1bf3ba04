internal import Columns
internal import Engine
internal import JobPlan
internal import TableKit

/// The options for reading the CSV files of a table.
struct CSVSettings: Sendable {
    var dialect = CSVDialect()

    /// Whether the files have a header, or nil if that must be detected.
    var hasHeader: Bool?
    var nulls = NullTexts([""])

    /// Whether records with only empty fields are skipped, or nil to read them with a warning.
    var skipsEmptyRows: Bool?

    /// Whether the statement leaves it to the first file to determine ``hasHeader``.
    var isHeaderDetected = false

    /// Whether the files are read as PostgreSQL reads them, which detects nothing and matches columns by position.
    private(set) var followsPostgres = false

    /// Whether a first line that PostgreSQL would load is data, unless it has the names of the columns.
    var prefersData: Bool = false

    /// The columns of the sampled files, unless they are united by name.
    var columnSets = ColumnSets()

    /// The user-specified columns, if any.
    var declared: [Field]?
    var declaredNames: [String]? { self.declared?.map(\.name) }

    /// Replaces detection with the defaults of PostgreSQL's `COPY`.
    mutating func followPostgres() {
        (self.followsPostgres, self.hasHeader) = (true, self.hasHeader ?? false)
        self.dialect.separator = self.dialect.separator ?? CSVDialect.standardSeparator
        self.dialect.escape = self.dialect.escape ?? CSVDialect.quote
        self.dialect.quotes = self.dialect.quotes ?? true
        self.dialect.skippedLines = self.dialect.skippedLines ?? 0
        self.dialect.skipsTotals = self.dialect.skipsTotals ?? false
    }
}

/// A parser for individual CSV records, which accepts the same syntax as the CSV reader for FluentAI jobs.
struct CSVRecordParser: ~Copyable {
    private(set) var scanner: CSVScanner
    private(set) var fields = CSVFieldList()

    /// The most recently parsed record, without its line terminator.
    private(set) var record: Columns.Bytes

    init(_ syntax: CSVSyntax, empty: Columns.Bytes) {
        self.scanner = CSVScanner(syntax)
        self.record = empty
    }

    /// Parses the record at `start`, and returns the index after it, or nil if it is incomplete.
    mutating func parse(_ text: Columns.Bytes, from start: Int, isAtEnd: Bool) -> Int? {
        guard start < text.count else { return nil }
        self.fields.removeAll()
        self.scanner.beginRecord()
        let found = self.scanner.scan(text.engineBytes, from: start, position: -start, into: &self.fields)
        guard found != nil || isAtEnd else { return nil }
        if found == nil { self.scanner.finish(at: text.count - start, into: &self.fields) }
        let line = text[start..<(found ?? text.count)]
        self.record = line[0..<line.engineBytes.withoutLineEnd(self.scanner.syntax.lineEnd).count]
        self.fields.endLast(at: self.record.count)
        return found ?? text.count
    }

    var found: CSVRecord { CSVRecord(bytes: self.record.engineBytes, escape: self.scanner.syntax.escape) }

    /// The number of fields, excluding trailing empty fields.
    var usedFieldCount: Int {
        var count = self.fields.count
        while count > 0, self.fields[count - 1].start >= self.fields[count - 1].end { count -= 1 }
        return count
    }

    /// The fields as strings.
    ///
    /// This is not intended for the hot path.
    var texts: [String] { CSVHeader.written(self.found, self.fields, self.scanner.syntax) }
}

/// The dialect and the header of one CSV file, which are detected from its first bytes.
struct CSVFile {
    /// A record at the start of the file.
    private struct Line {
        let range: Range<Int>
        let texts: [String]
    }

    /// The number of records that are examined to find the header.
    private static let lineLimit = 32

    /// The maximum number of columns in a file.
    static let columnLimit = 65_536

    let resource: String
    private(set) var layout: CSVLayout
    private(set) var hasHeader: Bool

    /// The names in the header, or positional names if there is none.
    private(set) var names: [String] = []

    /// The number of fields in the first record, excluding trailing empty fields.
    private(set) var usedFieldCount = 0

    private(set) var repetition = RepeatedHeader()

    /// The position of the first record after the header.
    private(set) var firstRecord = 0

    /// Whether the first line could be either a header or a row.
    private var hasAmbiguousHeader: Bool = false

    /// Detects the layout from a read buffer positioned at the start of the file, without advancing it.
    init(_ window: TextWindow, resource: String, settings: CSVSettings) throws(QueryError) {
        while window.count < CSVLayout.headBytes, !window.isAtEnd { try window.refill() }
        self.resource = resource
        var dialect = settings.dialect
        dialect.hasHeader = settings.hasHeader ?? true
        self.layout = CSVLayout(dialect, names: settings.declaredNames ?? [], of: window.bytes.engineBytes)
        self.hasHeader = dialect.hasHeader
        var lines = try self.lines(in: window)
        // The values of a single column may contain any separator, unless a header selects it from several columns.
        if settings.prefersData, dialect.separator == nil, let names = settings.declaredNames, names.count == 1,
            case let first = lines.first?.texts ?? [], first.count == 1 || first.places(of: names) == [nil]
        {
            dialect.separator = CSVDialect.standardSeparator
            self.layout = CSVLayout(dialect, names: names, of: window.bytes.engineBytes)
            lines = try self.lines(in: window)
        }
        if let other = self.layout.otherSeparator, let count = settings.declared?.count {
            // The number of declared columns may fit only one of the separators.
            let (own, fitsOwn) = (self.layout.syntax.separator, lines.first?.texts.count == count)
            var rival: CSVFile = self
            var otherDialect: CSVDialect = dialect
            otherDialect.separator = other
            rival.layout = CSVLayout(otherDialect, names: [], of: window.bytes.engineBytes)
            if try (rival.lines(in: window).first?.texts.count == count) != fitsOwn {
                dialect.separator = fitsOwn ? own : other
                self.layout = CSVLayout(dialect, names: settings.declaredNames ?? [], of: window.bytes.engineBytes)
                lines = try self.lines(in: window)
            }
        }
        if self.hasHeader, dialect.skippedLines == nil { lines.removeFirst(Self.titleCount(of: lines)) }
        if settings.hasHeader == nil, !self.startsWithHeader(lines, settings) {
            dialect.hasHeader = false
            self.hasHeader = false
            self.layout = CSVLayout(dialect, names: [], of: window.bytes.engineBytes)
            lines = try self.lines(in: window)
        }
        guard let first = lines.first else {
            self.firstRecord = window.count
            return
        }
        self.usedFieldCount = (first.texts.lastIndex { !$0.isEmpty } ?? -1) + 1
        self.names = first.texts.indices.map { CSVHeader.positionalName($0) }
        self.firstRecord = self.layout.start
        guard self.hasHeader else { return }
        try self.readHeader(first, in: window)
        if settings.followsPostgres { self.repetition = RepeatedHeader() }
        if settings.isHeaderDetected, let fields = settings.declared {
            self.hasAmbiguousHeader = FirstLine(first.texts, fields).mayBeRow(settings)
        }
    }

    /// Throws if the start of the file is not a table, or has two readings.
    func checkIsUnambiguous() throws(QueryError) {
        func refusal(_ problem: String, help: String) -> QueryError {
            QueryError("ambiguous-input", "cannot read '\(self.resource)': \(problem)", help: help)
        }
        func shown(_ separator: UInt8) -> String {
            separator == UInt8(ascii: "\t") ? "'\\t'" : "'\(Unicode.Scalar(separator))'"
        }
        if self.layout.isMarkup {
            throw refusal("it starts like an HTML or XML document", help: "if it is a table, set skip => 0")
        }
        if let other = self.layout.otherSeparator {
            let problem: String =
                "its records split evenly at both \(shown(self.layout.syntax.separator)) and \(shown(other))"
            throw refusal(problem + "; set delim to one of them", help: "")
        }
        guard self.hasAmbiguousHeader else { return }
        throw refusal(
            "its first line could be a header or a row",
            help: "set header => true if it names the columns, or header => false if it does not"
        )
    }

    private mutating func readHeader(_ line: Line, in window: TextWindow) throws(QueryError) {
        var parser = CSVRecordParser(self.layout.syntax, empty: window.bytes)
        _ = parser.parse(window.bytes, from: line.range.lowerBound, isAtEnd: true)
        let start = "cannot read the header of '\(self.resource)': "
        guard parser.scanner.fault == nil else {
            let help = "correct it, or set quote => '' if quotes are ordinary characters"
            throw QueryError("invalid-record", start + "it has a misplaced quote", help: help)
        }
        guard parser.record.isUTF8 else {
            let help = "specify the encoding of the file, as in encoding => 'windows-1252'"
            throw QueryError("invalid-record", start + "it is not valid UTF-8", help: help)
        }
        for index in 0..<parser.fields.count where !parser.fields[index].isQuoted {
            guard line.texts[index].utf8.contains(UInt8(ascii: "\r")) else { continue }
            let message = start + "some lines end in a carriage return, and others in a newline"
            throw QueryError("invalid-record", message, help: "convert all line endings to newlines")
        }
        self.names = CSVHeader.distinct(line.texts)
        self.repetition = RepeatedHeader(parser.record.engineBytes, parser.fields)
        self.firstRecord = line.range.upperBound
    }

    /// Returns the first non-empty records, reading more input until at least one is complete.
    private func lines(in window: TextWindow) throws(QueryError) -> [Line] {
        var parser = CSVRecordParser(self.layout.syntax, empty: window.bytes)
        var (lines, start) = ([Line](), self.layout.start)
        while lines.count < Self.lineLimit, lines.isEmpty || start < CSVLayout.headBytes {
            // The result must not depend on the block size, so only the first record may extend beyond the initial
            // sample.
            let text = lines.isEmpty ? window.bytes : window.bytes[0..<min(window.count, CSVLayout.headBytes)]
            let isWhole = lines.isEmpty ? window.isAtEnd : window.count < CSVLayout.headBytes
            guard let end = parser.parse(text, from: start, isAtEnd: isWhole) else {
                guard lines.isEmpty, !window.isAtEnd else { break }
                guard window.count <= CellRequest.recordBytesLimit else {
                    let message = "cannot read '\(self.resource)': its first record is longer than 16 MiB"
                    throw QueryError("invalid-record", message, help: "check for an unclosed quote")
                }
                try window.refill()
                continue
            }
            guard parser.fields.count <= Self.columnLimit || !lines.isEmpty else {
                let message = "cannot read '\(self.resource)': it has more than \(Self.columnLimit) columns"
                throw QueryError("invalid-record", message, help: "check that the file is CSV")
            }
            guard parser.fields.count <= Self.columnLimit else { break }
            if !parser.scanner.isComment, parser.record.count >= parser.fields.count {
                lines.append(Line(range: start..<end, texts: parser.texts))
            }
            start = end
        }
        return lines
    }

    /// Returns the number of leading title lines, which spreadsheets pad with separators to the table's width.
    private static func titleCount(of lines: [Line]) -> Int {
        let count = lines.prefix { $0.texts.count > 2 && $0.texts.dropFirst().allSatisfy(\.isEmpty) }.count
        guard count < lines.count else { return 0 }
        let names = lines[count].texts
        return names.allSatisfy { self.isValue($0) == false } ? count : 0
    }

    /// Returns whether a cell is a number, a boolean or a date, or nil if it is empty.
    static func isValue(_ text: String) -> Bool? {
        let buffer = Buffer(copying: Array(text.utf8))
        defer { withExtendedLifetime(buffer) {} }
        return CellClass(buffer.bytes.engineBytes).map { $0.form != .text || buffer.bytes.startsWithDate }
    }

    private mutating func startsWithHeader(_ lines: [Line], _ settings: CSVSettings) -> Bool {
        guard let first = lines.first else { return true }
        let kinds = first.texts.map(Self.isValue)
        // These columns have text above numbers, booleans or dates.
        let labelled = kinds.indices.filter { index in
            guard kinds[index] == false else { return false }
            let below = lines.dropFirst().compactMap { index < $0.texts.count ? Self.isValue($0.texts[index]) : nil }
            return 2 * below.count(where: { $0 }) > below.count
        }
        guard let fields = settings.declared else {
            guard labelled.isEmpty, kinds.contains(true) else { return true }
            let isHeader: Bool? = PeriodNames(first.texts, above: lines.dropFirst().map(\.texts)).isHeader
            self.hasAmbiguousHeader = isHeader == nil
            return isHeader == true
        }
        let line = FirstLine(first.texts, fields)
        // A line that contains other typed values is more likely a row with an invalid cell than a header.
        let labels = kinds.contains(true) ? [] : labelled
        guard line.hasHalfOfNames || !labels.isEmpty else { return false }
        if line.isHeader(labels: labels, settings) { return true }
        self.hasAmbiguousHeader = true
        return false
    }
}

/// A comparison of the first line of a file with the declared columns.
private struct FirstLine {
    private let cells: [String]
    private let fields: [Field]

    /// The columns whose names are in the line.
    private let named: [Field]

    init(_ cells: [String], _ fields: [Field]) {
        func key(_ name: String) -> String { name.lowercased().filter { $0 != " " && $0 != "_" && $0 != "-" } }
        let keys = Set(cells.map(key))
        (self.cells, self.fields, self.named) = (cells, fields, fields.filter { keys.contains(key($0.name)) })
    }

    var hasHalfOfNames: Bool { !self.named.isEmpty && 2 * self.named.count >= self.fields.count }

    /// Whether the line has all names, or no values and the name of a column that cannot contain text.
    var isCertainHeader: Bool {
        self.named.count == self.fields.count
            || self.named.contains { $0.type != .text } && !self.cells.contains { CSVFile.isValue($0) == true }
    }

    /// Returns whether a line that is taken for a header is also a valid row, which no name distinguishes from one.
    func mayBeRow(_ settings: CSVSettings) -> Bool {
        let hasNames: Bool =
            2 * self.named.count > self.fields.count
            || !self.named.isEmpty && !self.cells.contains { CSVFile.isValue($0) == true }
        return !hasNames && self.cells.count == self.fields.count
            && self.cells.indices.allSatisfy { self.isValid(at: $0, settings) }
    }

    private func isValid(at index: Int, _ settings: CSVSettings) -> Bool {
        let cell = Column(.bytes, [.text(self.cells[index])])
        let options = CellOptions(isLoose: true, hasWrittenDates: true)
        var converter = CellConverter(TextColumn(field: self.fields[index], key: ""), options: options, separator: 0)
        return settings.nulls.contains(cell.texts.bytes(at: 0)) || (try? converter.convert(cell))?.invalidRows == []
    }

    /// Decides on a line that has half of the names, or that has text above other values in the columns `labels`.
    func isHeader(labels: [Int], _ settings: CSVSettings) -> Bool {
        if self.isCertainHeader || 2 * self.named.count > self.fields.count { return true }
        let typed = labels.filter { $0 >= self.fields.count || self.fields[$0].type != .text }
        guard settings.prefersData else {
            // Text with a digit, such as a postcode, is probably a value of a text column.
            return !self.named.isEmpty || !typed.isEmpty
                || labels.contains { !self.cells[$0].contains(where: \.isNumber) }
        }
        // A line that PostgreSQL would load is data, and so is a line with a mistyped number.
        return typed.contains { index in
            let cell = self.cells[index]
            guard index >= self.fields.count || !self.isValid(at: index, settings) else { return false }
            return cell.first?.isLetter == true || cell.count(where: \.isLetter) > cell.count(where: \.isNumber)
        }
    }
}
