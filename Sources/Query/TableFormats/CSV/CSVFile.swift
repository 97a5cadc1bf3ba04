internal import Columns
internal import Engine
internal import JobPlan

/// The options for reading the CSV files of a table.
struct CSVSettings: Sendable {
    var dialect = CSVDialect()

    /// Whether the files have a header, or nil if that must be detected.
    var hasHeader: Bool?
    var nulls = NullTexts([""])

    /// Whether records with only empty fields are skipped, or nil to read them with a warning.
    var skipsEmptyRows: Bool?

    /// The user-specified column names, if any.
    var declaredNames: [String]?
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
    var texts: [String] {
        var texts: [String] = []
        for index in 0..<self.fields.count { texts.append(CSVHeader.trimmed(self.found.text(of: self.fields[index]))) }
        return texts
    }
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

    /// The header without its line terminator, or an empty array if there is no header.
    private(set) var headerBytes: [UInt8] = []
    private(set) var repetition = RepeatedHeader()

    /// The position of the first record after the header.
    private(set) var firstRecord = 0

    /// Whether the first record was treated as data although it contains text.
    private(set) var isHeaderDoubtful = false

    /// Detects the layout from a read buffer positioned at the start of the file, without advancing it.
    init(_ window: TextWindow, resource: String, settings: CSVSettings) throws(QueryError) {
        while window.count < CSVLayout.headBytes, !window.isAtEnd { try window.refill() }
        self.resource = resource
        var dialect = settings.dialect
        dialect.hasHeader = settings.hasHeader ?? true
        self.layout = CSVLayout(dialect, names: settings.declaredNames ?? [], of: window.bytes.engineBytes)
        self.hasHeader = dialect.hasHeader
        var lines = try self.lines(in: window)
        if self.hasHeader, dialect.skippedLines == nil { lines.removeFirst(Self.titleCount(of: lines)) }
        if settings.hasHeader == nil, !self.startsWithHeader(lines, declared: settings.declaredNames) {
            dialect.hasHeader = false
            self.hasHeader = false
            self.layout = CSVLayout(dialect, names: [], of: window.bytes.engineBytes)
            lines = try self.lines(in: window)
        }
        guard let first = lines.first else {
            self.firstRecord = window.count
            return
        }
        guard first.texts.count <= Self.columnLimit else {
            let message = "cannot read '\(resource)': it has more than \(Self.columnLimit) columns"
            throw QueryError("invalid-record", message, help: "check that the file is CSV")
        }
        self.usedFieldCount = (first.texts.lastIndex { !$0.isEmpty } ?? -1) + 1
        self.names = first.texts.indices.map { CSVHeader.positionalName($0) }
        self.firstRecord = self.layout.start
        if self.hasHeader { try self.readHeader(first, in: window) }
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
        self.headerBytes = parser.record.array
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
    private static func isValue(_ text: String) -> Bool? {
        let buffer = Buffer(copying: Array(text.utf8))
        defer { withExtendedLifetime(buffer) {} }
        return CellClass(buffer.bytes.engineBytes).map { $0.form != .text || buffer.bytes.startsWithDate }
    }

    private mutating func startsWithHeader(_ lines: [Line], declared: [String]?) -> Bool {
        guard let first = lines.first else { return true }
        let known = Set((declared ?? []).map { $0.lowercased() })
        let matchCount = first.texts.count { known.contains($0.lowercased()) }
        if matchCount > 0, 2 * matchCount >= known.count { return true }
        let kinds = first.texts.map(Self.isValue)
        for (index, kind) in kinds.enumerated() where kind == false {
            let below = lines.dropFirst().compactMap { index < $0.texts.count ? Self.isValue($0.texts[index]) : nil }
            guard 2 * below.count(where: { $0 }) > below.count else { continue }
            // If the columns are declared, a record that contains other typed values is more likely a data row with an
            // invalid cell than a header.
            if declared == nil || !kinds.contains(true) { return true }
        }
        guard declared != nil || kinds.contains(true) else { return true }
        self.isHeaderDoubtful = declared == nil && kinds.contains(false)
        return false
    }
}
