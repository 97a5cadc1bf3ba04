package import JobPlan

/// The format of a CSV resource, as detected from its first bytes.
///
/// All splits of the resource detect the same format.
package struct CSVLayout: Hashable, Sendable {
    /// The number of bytes that are inspected at the start of a resource.
    package static let headBytes = 64 << 10

    /// The number of records that are inspected to detect the separator and title lines.
    private static let recordLimit = 100

    package private(set) var syntax: CSVSyntax

    /// The offset at which the table starts, including its header if it has one.
    package private(set) var start = 0

    /// Whether every separator is followed by a space, which is then not part of any field.
    package private(set) var hasSpacedSeparators = false

    /// The 1-based number of the line that probably holds the column names, if the first line does not seem to.
    package private(set) var likelyHeaderLine: Int?

    /// Another separator that fits the first records and the required columns equally well, if there is one.
    package private(set) var otherSeparator: UInt8?

    /// The position of the first record in which an unbalanced quote seems to have merged subsequent records into one
    /// field.
    package private(set) var swallowingRecord: Int?

    /// Whether the resource starts like an HTML or XML document, such as a login page that was saved instead of a table.
    package private(set) var isMarkup = false

    private static let openingTags = [
        "<!doctype", "<!--", "<?xml", "<html", "<head>", "<head ", "<body", "<meta ", "<script", "<table",
    ]
    private static let separators = Array(",;\t|".utf8)

    /// Creates a layout directly from the program's options, without detection, for parsing a single message.
    init(_ dialect: CSVDialect) {
        self.syntax = CSVSyntax(dialect)
        self.decideOnQuotes(dialect)
    }

    /// Creates the layout from the program's options and the start of a resource.
    ///
    /// `names` lists the required columns. `block` is the resource's first block, which has at least ``headBytes``
    /// bytes unless the resource is shorter.
    package init(_ dialect: CSVDialect, names: [String], of block: Bytes) {
        self.syntax = CSVSyntax(dialect)
        let isWhole = block.count < Self.headBytes
        let head = block.slice(0, min(block.count, Self.headBytes))
        self.start = head.hasPrefix([0xEF, 0xBB, 0xBF]) ? 3 : 0
        self.findLineEnd(in: head)
        let opening = head.slice(self.start, min(head.count, 1 << 10)).array.drop { $0 <= UInt8(ascii: " ") }.prefix(16)
        let hasTag: Bool = Self.openingTags.contains(
            where: String(decoding: opening, as: UTF8.self).lowercased().hasPrefix
        )
        let hasSeparatorLine = self.readSeparatorLine(in: head, dialect)
        self.skip(dialect.skippedLines ?? 0, in: head)
        var survey = self.survey(head, isWhole: isWhole)
        if dialect.separator == nil, !hasSeparatorLine {
            survey = self.findSeparator(in: head, survey, hasHeader: dialect.hasHeader, isWhole: isWhole)
            survey = self.weighOtherSeparators(in: head, survey, names, isWhole: isWhole)
        }
        self.isMarkup = hasTag && dialect.skippedLines == nil && (survey.columnCount == nil || survey.records.count < 2)
        if dialect.escape == nil { self.findEscape(in: head, isWhole: isWhole) }
        if dialect.hasHeader, dialect.skippedLines == nil, !survey.records.isEmpty {
            self.findHeader(in: head, survey, names)
        }
        self.hasSpacedSeparators = self.findsSpaces(in: head, survey)
        self.decideOnQuotes(dialect)
        if dialect.quotes == nil { self.findSwallowingRecord(in: head, survey) }
    }

    /// Looks for a stray quote, unless other records prove that quotes enclose fields.
    private mutating func findSwallowingRecord(in head: Bytes, _ survey: CSVSurvey) {
        let syntax: CSVSyntax = self.syntax
        let records: [CSVSurvey.Record] = survey.records.filter { $0.start >= self.start }
        let suspect: CSVSurvey.Record? = records.first {
            syntax.swallowsLines(head.slice($0.start, $0.end), fieldCount: $0.fieldCount)
        }
        guard suspect != nil || syntax.distrustsQuotes else { return }
        var literal: CSVSyntax = syntax
        literal.hasQuotes = false
        let isProven: Bool = records.contains { record in
            let text: Bytes = head.slice(record.start, record.end)
            guard record.fault == nil, text.contains(CSVDialect.quote),
                !syntax.swallowsLines(text, fieldCount: record.fieldCount)
            else { return false }
            let lines = CSVSurvey(text, from: 0, literal, isWhole: true, limit: Self.recordLimit)
            if lines.records.contains(where: { $0.fieldCount != record.fieldCount }) { return true }
            // Files with tabs often have quotations in their text, but not in their first line.
            return (record.start == self.start || !syntax.distrustsQuotes)
                && CSVHeader.fields(in: text, literal).contains { $0.hasPrefix("\"") }
        }
        if isProven { self.syntax.distrustsQuotes = false } else { self.swallowingRecord = suspect?.start }
    }

    private mutating func decideOnQuotes(_ dialect: CSVDialect) {
        let separator = self.syntax.separator
        self.syntax.distrustsQuotes =
            dialect.quotes == nil && (separator == UInt8(ascii: "\t") || separator == UInt8(ascii: "|"))
    }

    /// Compares the separator with any other that yields a consistent table, and returns the records of the better one.
    private mutating func weighOtherSeparators(
        in head: Bytes,
        _ survey: CSVSurvey,
        _ names: [String],
        isWhole: Bool
    ) -> CSVSurvey {
        guard let first = survey.records.first.map({ head.slice($0.start, $0.end) }) else { return survey }
        // A character between quotes is not a separator.
        let parts: [ArraySlice<UInt8>] = first.array.split(
            separator: CSVDialect.quote,
            omittingEmptySubsequences: false
        )
        let unquoted = Set<UInt8>(stride(from: 0, to: parts.count, by: 2).flatMap { parts[$0] })
        for separator in Self.separators where separator != self.syntax.separator && unquoted.contains(separator) {
            var other: CSVLayout = self
            other.syntax.separator = separator
            let rival: CSVSurvey = other.survey(head, isWhole: isWhole)
            guard rival.columnCount != nil, !rival.hasFault else { continue }
            let (own, theirs) = (self.support(in: head, survey, names), other.support(in: head, rival, names))
            if own > theirs { continue }
            if own == theirs { self.otherSeparator = separator } else { self.syntax = other.syntax }
            return own == theirs ? survey : rival
        }
        return survey
    }

    /// Ranks a separator: 2 if it yields the required columns, 1 if it yields a column of numbers, and otherwise 0.
    private func support(in head: Bytes, _ survey: CSVSurvey, _ names: [String]) -> Int {
        if !names.isEmpty, let first = survey.records.first, self.has(names, in: first, of: head) { return 2 }
        let rows: [[String]] = survey.records.dropFirst().map {
            CSVHeader.fields(in: head.slice($0.start, $0.end), self.syntax)
        }
        let hasNumbers: Bool = (rows.first ?? []).indices.contains { column in
            rows.allSatisfy { column < $0.count && ($0[column].isEmpty || !$0[column].numbers.isEmpty) }
                && rows.contains { !$0[column].isEmpty }
        }
        return hasNumbers ? 1 : 0
    }

    /// Returns whether every separator is followed by a space.
    ///
    /// Leading spaces in only one column are not sufficient.
    private func findsSpaces(in head: Bytes, _ survey: CSVSurvey) -> Bool {
        let records = survey.records.filter { $0.start >= self.start && $0.fieldCount > 1 }
        guard self.syntax.separator != UInt8(ascii: " "), records.count > 1 else { return false }
        return records.allSatisfy { record in
            var separatorCount = 0
            var isQuoted = false
            for index in record.start..<record.end - 1 {
                if head[index] == CSVDialect.quote, self.syntax.hasQuotes {
                    // A quote in the middle of an unquoted field is an ordinary character.
                    let opens =
                        index == record.start
                        || [UInt8(ascii: " "), CSVDialect.quote, self.syntax.separator].contains(head[index - 1])
                    isQuoted = !isQuoted && opens
                }
                guard head[index] == self.syntax.separator, !isQuoted else { continue }
                separatorCount += 1
                // Writers omit the space before the end of a line, and some before a quote.
                let mayOmit: Bool = [self.syntax.lineEnd, UInt8(ascii: "\r"), CSVDialect.quote].contains(
                    head[index + 1]
                )
                guard head[index + 1] == UInt8(ascii: " ") || mayOmit && record.start > self.start else { return false }
            }
            return separatorCount == record.fieldCount - 1
        }
    }

    private func survey(_ head: Bytes, isWhole: Bool, limit: Int = Self.recordLimit) -> CSVSurvey {
        CSVSurvey(head, from: self.start, self.syntax, isWhole: isWhole, limit: limit)
    }

    /// Detects legacy CR-only line endings, which are assumed if there is a carriage return outside quotes and no
    /// newline.
    private mutating func findLineEnd(in head: Bytes) {
        let newline = UInt8(ascii: "\n")
        let carriageReturn = UInt8(ascii: "\r")
        guard !head.contains(newline), head.contains(carriageReturn) else { return }
        var isQuoted = false
        for index in 0..<head.count - 1 {
            if head[index] == CSVDialect.quote, self.syntax.hasQuotes { isQuoted.toggle() }
            if head[index] == carriageReturn, !isQuoted { return self.syntax.lineEnd = carriageReturn }
        }
    }

    /// Parses the `sep=;` line that Excel writes before the table, and returns whether it was present.
    private mutating func readSeparatorLine(in head: Bytes, _ dialect: CSVDialect) -> Bool {
        let line = head.slice(self.start, self.lineEnd(in: head, from: self.start))
        let text = line.withoutLineEnd(self.syntax.lineEnd)
        guard text.count == 5, text.hasPrefix(Array("sep=".utf8)), text[4] < 0x80, text[4] != CSVDialect.quote else {
            return false
        }
        if dialect.separator == nil { self.syntax.separator = text[4] }
        self.start += line.count
        return true
    }

    private mutating func skip(_ lineCount: Int, in head: Bytes) {
        for _ in 0..<lineCount where self.start < head.count { self.start = self.lineEnd(in: head, from: self.start) }
    }

    /// Returns the index after the line terminator.
    private func lineEnd(in head: Bytes, from start: Int) -> Int {
        var index = start
        while index < head.count, head[index] != self.syntax.lineEnd { index += 1 }
        return min(index + 1, head.count)
    }

    // MARK: Detecting unspecified options

    /// Detects the field separator.
    ///
    /// A separator other than the comma is chosen only if it yields a consistent table and the comma does not.
    private mutating func findSeparator(
        in head: Bytes,
        _ commas: CSVSurvey,
        hasHeader: Bool,
        isWhole: Bool
    ) -> CSVSurvey {
        if commas.columnCount != nil { return commas }
        // Without a header, records may have any number of fields.
        if !hasHeader, commas.records.contains(where: { $0.fieldCount > 1 }) { return commas }
        var best: (survey: CSVSurvey, separator: UInt8, columnCount: Int, rowCount: Int)?
        if hasHeader, let first = commas.firstOfTable {
            let count = commas.records[first].fieldCount
            best = (commas, CSVDialect.standardSeparator, count, commas.records.count - first)
        }
        for separator in Self.separators.dropFirst() {
            var other = self
            other.syntax.separator = separator
            let survey = other.survey(head, isWhole: isWhole)
            let isUniform = survey.columnCount != nil
            guard isUniform || hasHeader, let first = isUniform ? 0 : survey.firstOfTable else { continue }
            let found = (survey.records[first].fieldCount, survey.records.count - first)
            if let best, (best.rowCount, best.columnCount) >= (found.1, found.0) { continue }
            best = (survey, separator, found.0, found.1)
        }
        guard let best else { return commas }
        self.syntax.separator = best.separator
        return best.survey
    }

    /// Treats the backslash as an escape character if the table cannot be parsed correctly otherwise.
    private mutating func findEscape(in head: Bytes, isWhole: Bool) {
        let escape = UInt8(ascii: "\\")
        guard head.contains(escape), self.survey(head, isWhole: isWhole, limit: .max).hasFault else { return }
        var other = self
        other.syntax.escape = escape
        if !other.survey(head, isWhole: isWhole, limit: .max).hasFault { self.syntax = other.syntax }
    }

    /// Finds the header row after any title lines, which are recognised by their different field count.
    ///
    /// A line is accepted as the header if it has all required columns. If none are required, the title lines must
    /// contain no separator.
    private mutating func findHeader(in head: Bytes, _ survey: CSVSurvey, _ names: [String]) {
        let records = survey.records
        if !names.isEmpty, let named = self.headerBelowTitles(in: head, records, names) {
            self.start = records[named].start
            return
        }
        guard let first = survey.firstOfTable, first > 0 else { return }
        let columnCount = records[first].fieldCount
        guard records[..<first].allSatisfy({ $0.fieldCount != columnCount }) else { return }
        let isHeader =
            names.isEmpty
            ? columnCount > 2 && records[..<first].allSatisfy { $0.fieldCount == 1 }
            : self.has(names, in: records[first], of: head) && !self.has(names, in: records[0], of: head)
        if isHeader {
            self.start = records[first].start
        } else {
            var line = 1
            for index in 0..<records[first].start where head[index] == self.syntax.lineEnd { line += 1 }
            self.likelyHeaderLine = line
        }
    }

    /// The maximum number of leading lines to search for the header by column name.
    ///
    /// The field count cannot always identify title lines, because spreadsheets pad every line with separators.
    private static let titleLimit = 20

    private func headerBelowTitles(in head: Bytes, _ records: [CSVSurvey.Record], _ names: [String]) -> Int? {
        guard let first = records.first, !self.has(names, in: first, of: head) else { return nil }
        return records.prefix(Self.titleLimit).firstIndex { $0.fault == nil && self.has(names, in: $0, of: head) }
    }

    private func has(_ names: [String], in record: CSVSurvey.Record, of head: Bytes) -> Bool {
        let known = Set<String>(CSVHeader.fields(in: head.slice(record.start, record.end), self.syntax))
        return names.allSatisfy { known.contains(CSVHeader.trimmed($0)) }
    }
}

extension Bytes {
    func hasPrefix(_ prefix: [UInt8]) -> Bool {
        self.count >= prefix.count && prefix.indices.allSatisfy { self[$0] == prefix[$0] }
    }

    func contains(_ byte: UInt8) -> Bool { unsafe self.buffer.contains(byte) }
}
