internal import CKernels
internal import Columns
internal import ConnectorKit
internal import Engine
internal import JobPlan
internal import TableKit

/// A reader for the top-level fields of JSON Lines files and JSON documents.
final class JSONCellReader: CellReader {
    /// The rule for converting a JSON value to the text of a cell.
    enum Form {
        /// The JSON text is kept, so that a string is rejected if the inferred type is, for example, BIGINT.
        case json
        /// A string is unquoted and unescaped.
        case content
    }

    /// The maximum number of distinct keys in a table.
    static let keyLimit = 4_096

    private let input: TableInput
    private let source: any Source
    private let request: CellRequest
    private let window: TextWindow
    private let ignoresCase: Bool
    private var forms: [Form]
    private var index = JSONMemberIndex()
    private var resource = ""
    private var unescaped = Arena(limitBytes: 4 * CellRequest.recordBytesLimit)

    /// The JSON key of each column.
    ///
    /// A sampling reader appends any new keys that it finds.
    private(set) var keys: [String]

    /// The column index for each raw JSON key, or -1 if the key is ignored.
    private var columns: [[UInt8]: Int] = [:]

    /// The keys and column indexes of the previous record's members, used to predict those of the next record.
    private var expected: [(key: Buffer, column: Int)] = []

    /// For each column, the ``JSONValueRange`` of each record, or nil if the column is not requested.
    private var members: [Buffer?]
    private static let rangesBytes = MemoryLayout<JSONValueRange>.stride * ColumnBatch.rowLimit

    /// The offset of each record of the batch.
    private let starts = Buffer(byteCount: 4 * ColumnBatch.rowLimit)

    private var template: JSONTemplate?

    /// The requested columns that the template does not contain.
    private var absentColumns: Set<Int> = []

    /// The number of batches that remain to be parsed after a mismatch before a new template is created.
    private var templateDelay = 0
    private static let mismatchDelay = 8
    private var rowCount = 0
    private(set) var rejectedCount: Int64 = 0
    var rejections: [Rejection] = []

    /// Whether the records come from a stream, which keeps its columns.
    private var isStreamed: Bool = false
    private(set) var seen = SeenKeys()

    init(_ input: TableInput, columns: [TextColumn], isDeclared: Bool, request: CellRequest) {
        self.input = input
        self.source = input.isFiles ? JSONDocumentSource(input.source, use: .fields) : input.source
        self.request = request
        self.window = TextWindow(blockBytes: request.blockBytes)
        self.ignoresCase = isDeclared
        self.keys = columns.map(\.key)
        self.forms = columns.map { column in
            let type = column.field.type
            return type == .json || column.isInferred && (type.isNumeric || type == .boolean) ? .json : .content
        }
        self.members = columns.map { _ in nil }
        for column in request.columns { self.members[column] = Buffer(byteCount: Self.rangesBytes) }
    }

    var offset: Int64 { self.window.offset }
    var separator: UInt8 { 0 }
    var consumedBytes: Int64 { self.window.consumedBytes }

    /// Whether the reader adds a column for each new key.
    private var discoversKeys: Bool { self.request.isSampling && !self.ignoresCase }

    func open(_ split: Split) throws(QueryError) {
        self.resource = split.resource
        try self.window.open(split, of: self.source, framing: .lines(lengthLimit: CellRequest.recordBytesLimit))
    }

    func advance() throws(QueryError) -> Int {
        let window = self.window
        while window.index < window.count || !window.isAtEnd {
            guard window.index < window.count else {
                try window.refill()
                continue
            }
            // Concatenated files may have a byte order mark on any line.
            if window.bytes.word(at: window.index) & 0xFF_FFFF == 0xBF_BBEF { window.index += 3 }
            let located = try self.locateRecords()
            window.index = located.end
            guard self.rowCount == 0 else { return self.rowCount }
            guard let end = located.invalidLineEnd, window.bytes.word(at: window.index) & 0xFF_FFFF != 0xBF_BBEF
            else { continue }
            guard self.request.skipsErrors else { throw self.error(in: window.bytes[window.index..<end]) }
            self.rejectedCount += 1
            if self.request.keepsRejections {
                let line: Columns.Bytes = window.bytes[window.index..<end]
                let bytes: [UInt8] = line.engineBytes.withoutLineEnd(UInt8(ascii: "\n")).array
                self.rejections.append(Rejection(offset: window.offset, bytes: bytes, reason: self.problem(in: line)))
            }
            window.index = end
            if !self.rejections.isEmpty { return 0 }
        }
        // Files are checked when they are sampled.
        for column in self.request.columns where !self.input.isFiles {
            if self.request.usedColumns.contains(column), !self.request.isSampling,
                let text = self.seen.misspelling(of: self.keys[column], in: "of '\(self.resource)'")
            {
                throw QueryError("ambiguous-input", text)
            }
            guard let warning = self.seen.warning(about: self.keys[column], in: "of '\(self.resource)'") else {
                continue
            }
            self.input.warnings.report(warning, about: "column \(column)")
        }
        return 0
    }

    private func problem(in line: Columns.Bytes) -> String {
        defer { self.unescaped.reset() }
        var problem = "'\(line.excerpt)' is not a JSON object"
        do throws(JSONError) {
            _ = try JSONReader.read(line.engineBytes, in: &self.unescaped)
        } catch {
            problem = "\(JSONRecordError(error, in: line.engineBytes, isLine: true))"
        }
        return problem
    }

    private func error(in line: Columns.Bytes) -> QueryError {
        let problem = self.problem(in: line)
        let message = "cannot read \(self.input.location(of: self.window.offset, in: self.resource)): \(problem)"
        let isTable = ["csv", "tsv"].contains(FileName(self.resource).formatExtension)
        let help = isTable ? "if the file is CSV, read it with read_csv" : "set on_error => 'skip' to skip such records"
        return QueryError("invalid-record", message, help: help)
    }

    /// Locates the records and values of the batch that starts at the window's index.
    private func locateRecords() throws(QueryError) -> (end: Int, invalidLineEnd: Int?) {
        let (text, starts) = (self.window.bytes, self.starts.cells(Int32.self))
        defer { self.seen.recordCount += Int64(self.rowCount) }
        if let template = self.template {
            if let found = template.scan(text, from: self.window.index, starts: starts) {
                self.rowCount = found.count
                for column in self.absentColumns { self.clearRanges(of: column) }
                return (found.end, nil)
            }
            (self.template, self.templateDelay) = (nil, Self.mismatchDelay)
        }
        self.index.build(text.engineBytes, from: self.window.index, recordLimit: ColumnBatch.rowLimit)
        let records = self.index.records
        self.rowCount = records.count
        for row in 0..<records.count { starts[row] = records[row].start }
        try self.assignMembers()
        if self.templateDelay > 0 {
            self.templateDelay -= 1
        } else if !self.request.isSampling, self.columns.count < Self.cachedKeyLimit {
            self.absentColumns = Set(self.request.columns)
            self.template = JSONTemplate(self.index, in: text) { key in
                guard let column = self.columns[key.array], column >= 0 else { return nil }
                self.absentColumns.remove(column)
                return self.members[column]?.cells()
            }
        }
        return (self.index.end, self.index.invalidLineEnd)
    }

    private func clearRanges(of column: Int) {
        _ = unsafe self.members[column]?.base.initializeMemory(as: UInt64.self, repeating: 0, count: self.rowCount)
    }

    /// Locates the JSON member for each requested column in each record.
    private func assignMembers() throws(QueryError) {
        for column in self.members.indices { self.clearRanges(of: column) }
        let (text, members, records) = (self.window.bytes, self.index.members, self.index.records)
        var targets = self.members.map { $0?.cells(JSONValueRange.self) }
        var guesses = self.expected.map { (key: $0.key.bytes, column: $0.column) }
        var first = 0
        for row in 0..<records.count {
            let end = Int(records[row].memberEnd)
            for number in first..<end {
                let (key, place) = (text[Int(members[number].keyStart)..<Int(members[number].keyEnd)], number &- first)
                var column: Int
                if place < guesses.count, guesses[place].key.equals(key) {
                    column = guesses[place].column
                } else if let other = guesses.firstIndex(where: { $0.key.equals(key) }) {
                    column = guesses[other].column
                    if place < other { self.expected.swapAt(place, other) }
                    if place < other { guesses.swapAt(place, other) }
                } else {
                    column = try self.column(of: key, row: row)
                    if targets.count < self.members.count { targets.append(self.members[column]?.cells()) }
                    if let last = self.expected.last, guesses.count < self.expected.count {
                        guesses.append((last.key.bytes, last.column))
                    }
                }
                guard column >= 0 else { continue }
                targets[column]?[row] = JSONValueRange(start: members[number].valueStart, end: members[number].valueEnd)
            }
            first = end
        }
    }

    /// The maximum number of keys that are compared one by one before a hash table is consulted.
    private static let expectedKeyLimit = 256

    private static let cachedKeyLimit = 4 * JSONCellReader.keyLimit

    private func column(of key: Columns.Bytes, row: Int) throws(QueryError) -> Int {
        let bytes = key.array
        if let known = self.columns[bytes] { return known }
        let name = JSONText.unescaped(key.engineBytes, in: &self.unescaped)?.text.string ?? key.string
        self.unescaped.reset()
        var column = self.keys.firstIndex(of: name)
        if column == nil, self.ignoresCase { column = self.keys.firstIndex { $0.lowercased() == name.lowercased() } }
        if column == nil, self.discoversKeys {
            guard self.keys.count < Self.keyLimit else {
                let message =
                    "cannot read '\(self.resource)': its records have more than \(Self.keyLimit) different keys"
                throw QueryError("invalid-record", message, help: "list the fields to read in the option 'columns'")
            }
            column = self.keys.count
            self.keys.append(name)
            self.forms.append(.json)
            self.members.append(Buffer(byteCount: Self.rangesBytes, isZeroed: true))
        }
        self.seen.add(name, column: column.map { self.keys[$0] })
        if column == nil, self.request.reportsUnknownFields { try self.report(unknown: name, row: row) }
        if self.columns.count < Self.cachedKeyLimit { self.columns[bytes] = column ?? -1 }
        if self.expected.count < Self.expectedKeyLimit { self.expected.append((Buffer(copying: bytes), column ?? -1)) }
        return column ?? -1
    }

    private func report(unknown name: String, row: Int) throws(QueryError) {
        let problem = "the field '\(name)' did not occur in the sample, so the table has no column for it"
        guard self.input.isFiles else {
            let warning = "\(self.input.summary): \(problem); declare the columns"
            return self.input.warnings.report(warning, about: "unknown field")
        }
        let help = "set sample_size => -1 to sample all records, or list the fields to read in the option 'columns'"
        let place = { self.input.location(of: self.offset(ofRow: row), in: self.resource) }
        guard self.isStreamed else {
            throw QueryError("unknown-field", "cannot read \(place()): \(problem)", help: help)
        }
        self.input.warnings.report("\(place()): \(problem); \(help)", about: "unknown field")
    }

    func cells(_ position: Int, rows: Selection?) -> Column {
        let column = self.request.isSampling ? position : self.request.columns[position]
        let (count, selected) = (rows?.count ?? self.rowCount, rows?.rows)
        guard let ranges = self.members[column]?.cells(JSONValueRange.self) else {
            return Column(.bytes, repeating: .null, count: count)
        }
        let (text, form) = (self.window.bytes, self.forms[column])
        var cells = CellColumn(capacity: count)
        for index in 0..<count {
            let range = ranges[selected.map { Int($0[index]) } ?? index]
            guard range.start > 0, text[Int(range.start)] != UInt8(ascii: "n") else {
                cells.setNull(index)
                continue
            }
            let value = text[Int(range.start)..<Int(range.end)]
            let view = self.cell(value, form: form, in: &cells.arena)
            cells.set(index, view)
        }
        return cells.finish(count: count, owners: [self.window.buffer])
    }

    /// Unquotes and unescapes the strings in a column of JSON values.
    func contents(of values: Column) -> Column {
        var cells = CellColumn(capacity: values.count)
        for row in 0..<values.count {
            guard !values.isNull(row) else {
                cells.setNull(row)
                continue
            }
            let view = self.cell(values.texts.bytes(at: row), form: .content, in: &cells.arena)
            cells.set(row, view)
        }
        return cells.finish(count: values.count, owners: values.owners)
    }

    /// Returns whether the content of a valid string has an escape sequence.
    @inline(__always) private static func hasEscape(_ content: Columns.Bytes) -> Bool {
        var offset = 0
        while offset < content.count {
            let stops = unsafe weir_string_stops(content.address(offset))
            guard stops == 0 else { return offset &+ stops.trailingZeroBitCount < content.count }
            offset &+= 32
        }
        return false
    }

    @inline(__always) private func cell(_ value: Columns.Bytes, form: Form, in arena: inout TextArena) -> TextView {
        // The ASCII codes of `[` and `{` differ in only one bit, so this matches both.
        if value[0] | 0x20 == UInt8(ascii: "{") { return Self.compacted(value, in: &arena) }
        guard form == .content, value[0] == UInt8(ascii: "\"") else { return TextView(padded: value) }
        let content = value[1..<value.count &- 1]
        guard Self.hasEscape(content),
            let text = JSONText.unescaped(content.engineBytes, in: &self.unescaped)?.text
        else { return TextView(padded: content) }
        defer { self.unescaped.reset() }
        return unsafe arena.store(Columns.Bytes(text.start, count: text.count))
    }

    /// Removes the white space between tokens, so that equal values have equal text regardless of the file's
    /// formatting.
    private static func compacted(_ value: Columns.Bytes, in arena: inout TextArena) -> TextView {
        var least = UInt8.max
        for index in 0..<value.count { least = min(least, value[index]) }
        guard least <= UInt8(ascii: " ") else { return TextView(padded: value) }
        let output = arena.reserve(value.count)
        var (count, isInString, isEscaped) = (0, false, false)
        for index in 0..<value.count {
            let byte = value[index]
            guard isInString || byte > UInt8(ascii: " ") else { continue }
            output[count] = byte
            count &+= 1
            if byte == UInt8(ascii: "\""), !isEscaped { isInString.toggle() }
            isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
        }
        return arena.commit(count)
    }

    func offset(ofRow row: Int) -> Int64 { self.window.position + Int64(self.starts.cells(Int32.self)[row]) }

    func record(ofRow row: Int) -> [UInt8] {
        let (text, start) = (self.window.bytes, Int(self.starts.cells(Int32.self)[row]))
        let line: Columns.Bytes = text[start..<(text.firstNewline(from: start) ?? text.count)]
        return line.engineBytes.withoutLineEnd(UInt8(ascii: "\n")).array
    }
}

extension JSONCellReader: RecordCellReader {
    func read(_ text: RecordText, next: inout Int, malformed: inout [MalformedRecord]) throws(QueryError) -> Selection {
        let window = self.window
        self.isStreamed = true
        window.load(text)
        window.index = text.start(of: next)
        if window.bytes.word(at: window.index) & 0xFF_FFFF == 0xBF_BBEF { window.index += 3 }
        let (end, invalidLineEnd) = try self.locateRecords()
        let (starts, ends) = (self.starts.cells(Int32.self), text.ends)
        var records = Selection(capacity: self.rowCount)
        let (numbers, first) = (records.rows, next)
        records.count = self.rowCount
        for row in 0..<self.rowCount {
            while ends[next] <= starts[row] { next &+= 1 }
            numbers[row] = UInt32(truncatingIfNeeded: next)
            if row > 0, numbers[row &- 1] == numbers[row] {
                malformed.append(MalformedRecord(next, "the record contains several JSON objects"))
            }
        }
        while next < ends.count, ends[next] <= end { next += 1 }
        guard next < ends.count else { return records }
        // The next call reads any record that starts with a byte order mark or is beyond the row limit.
        let isUnread =
            end == text.start(of: next) && window.bytes.word(at: end) & 0xFF_FFFF == 0xBF_BBEF
        if next == first || invalidLineEnd != nil && !isUnread {
            malformed.append(MalformedRecord(next, self.problem(in: text[next])))
            next += 1
        }
        return records
    }
}
