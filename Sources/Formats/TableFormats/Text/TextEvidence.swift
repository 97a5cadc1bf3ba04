internal import Columns
internal import Engine
internal import SQLBinder

/// The sampled cells that show how the dates of a column are spelled, or that explain why it is read as text.
struct TextEvidence {
    /// A pattern in which the column's dates may be written.
    private struct Spelling {
        let pattern: String
        var mismatchCount = 0
        var firstMismatch: String?

        var hasTime: Bool { self.pattern.contains("%M") }
        var option: String { self.hasTime ? "timestampformat" : "dateformat" }
    }

    /// The number of leading values from which date patterns are derived.
    private static let probeCount = 4

    /// The maximum length of a date with a time.
    private static let dateBytesLimit = 48

    private var first: String?

    /// The first value that does not start and end with a digit, and so is neither a number nor a date.
    private var firstWord: String?

    /// The first value that does not start with an ISO date.
    private var firstNonDate: String?
    private var (valueCount, dateCount) = (0, 0)
    private var spellings: [Spelling] = []
    private var spelled = ""
    private var forms = UnorderedForms()

    mutating func add(_ cells: Column, isLoose: Bool) throws(QueryError) {
        // Later cells cannot change the explanation of ordinary text.
        guard
            self.valueCount < Self.probeCount || self.firstWord == nil || self.dateCount > 0 || !self.spellings.isEmpty
                || self.forms.hasAny
        else { return }
        let (texts, uncheckedCount) = (cells.texts, self.valueCount)
        for row in 0..<cells.count where texts[row].count > 0 {
            let text = texts.bytes(at: row).withoutBlanks
            guard text.count > 0 else { continue }
            let isWord = !text.isDigit(at: text[0] == UInt8(ascii: "-") ? 1 : 0) || !text.isDigit(at: text.count - 1)
            if isWord, isLoose, text.engineBytes.isMissingValue { continue }
            self.valueCount += 1
            if self.first == nil { self.first = text.excerpt }
            self.forms.add(text)
            guard !text.startsWithDate else {
                self.dateCount += 1
                continue
            }
            if self.firstNonDate == nil { self.firstNonDate = text.excerpt }
            if isWord, self.firstWord == nil { self.firstWord = text.excerpt }
            if self.valueCount <= Self.probeCount, self.spellings.isEmpty, text.count <= Self.dateBytesLimit {
                self.spelled = text.string
                self.spellings = Self.patterns(of: self.spelled).map {
                    Spelling(pattern: $0, mismatchCount: uncheckedCount)
                }
            }
        }
        for index in self.spellings.indices { try self.check(index, cells, isLoose: isLoose) }
        self.spellings.removeAll { [count = self.valueCount] in count > Self.probeCount && $0.mismatchCount >= count }
    }

    /// Counts the cells that the option would reject, so that the pattern is known to work for the others.
    private mutating func check(_ index: Int, _ cells: Column, isLoose: Bool) throws(QueryError) {
        let spelling = self.spellings[index]
        let given = [spelling.option: TableOption(.text(spelling.pattern))]
        let options = try FormatOptions(given, known: FormatOption.text, for: "reading").cellOptions(isLoose: isLoose)
        let column = TextColumn(field: Field("", spelling.hasTime ? .timestamp : .date), key: "", isInferred: true)
        var converter = CellConverter(column, options: options, separator: 0)
        let rows = try converter.convert(cells).invalidRows
        self.spellings[index].mismatchCount += rows.count
        self.spellings[index].firstMismatch =
            spelling.firstMismatch ?? rows.first.map { cells.texts.bytes(at: $0).excerpt }
    }

    /// Gives a column the pattern that alone fits all values, and the corresponding type unless it has been declared.
    func applyPattern(to column: inout TextColumn) {
        let fitting: [Spelling] = self.spellings.filter { $0.mismatchCount == 0 }
        guard fitting.count == 1, self.dateCount == 0 else { return }
        let type: SQLType = fitting[0].hasTime ? .timestamp : .date
        if column.isInferred, column.field.type == .text { column.field.type = type }
        if column.field.type == type { column.pattern = fitting[0].pattern }
    }

    /// Returns why the column is text although at least half of its values are dates, times or amounts.
    func doubt(about name: String) -> String? {
        let start = "the column '\(name)' is read as text, because "
        if let cause = self.forms.cause(amongCount: self.valueCount, column: name) { return start + cause }
        let fewest = self.spellings.map(\.mismatchCount).min()
        let best = self.spellings.filter { $0.mismatchCount == fewest && 2 * $0.mismatchCount <= self.valueCount }
        guard let spelling = best.first else {
            guard 2 * self.dateCount > self.valueCount, let cell = self.firstNonDate else { return nil }
            return start + "'\(cell)' is not an ISO date like most of its values; correct it, or declare the type "
                + "with the option types and set on_error"
        }
        let patterns = best.map { "'\($0.pattern)'" }.joined(separator: " or ")
        let ambiguity = best.count > 1 ? " (the sample does not show which order is right)" : ""
        let mismatch = spelling.firstMismatch.map { " and correct '\($0)', which does not match it" } ?? ""
        return start
            + "dates such as '\(self.spelled)' do not fit exactly one pattern; set "
            + "\(spelling.option) => \(patterns)\(ambiguity)\(mismatch), or keep the text with types => {'\(name)': 'TEXT'}"
    }

    /// Returns the reason why a column is not a number or a date.
    func reason(about name: String, isJSON: Bool) -> String {
        let cell = self.firstWord ?? self.firstNonDate ?? self.first
        let cause =
            cell.map { "it contains \(isJSON ? "the string " : "")'\($0)'" } ?? "the sample has no values for it"
        return "the column '\(name)' is read as text, because \(cause); the option types declares another type"
    }

    /// Returns the patterns that have the same shape as a cell, such as `%d/%m/%Y` and `%m/%d/%Y` for `1/2/2024`.
    private static func patterns(of text: String) -> [String] {
        var (words, gaps, rest) = ([Substring](), [String](), text[...])
        while let first = rest.first {
            let word = rest.prefix { first.isNumber ? $0.isNumber : $0.isLetter }
            let gap = rest[word.endIndex...].prefix { !$0.isNumber && !$0.isLetter }
            guard !word.isEmpty, gap.allSatisfy({ " ,./-:+".contains($0) }) else { return [] }
            words.append(word)
            gaps.append(String(gap))
            rest = rest[gap.endIndex...]
        }
        guard words.count >= 3, !gaps[0].contains(":") else { return [] }
        let hasName = words[..<2].contains { Int($0) == nil }
        // Without these rules, version numbers such as 1.2.10 would look like dates.
        let allowsShortYear = hasName || gaps[0] == "/" || words[..<3].allSatisfy { $0.count == 2 }
        guard hasName || gaps[0] == gaps[1], let time = Self.timePattern(words[3...], gaps[2...]) else { return [] }
        return (words[0].count == 4 ? ["ymd"] : hasName ? ["dmy", "mdy"] : ["dmy", "mdy", "ymd"]).compactMap { order in
            let fields = zip(order, words).compactMap { field, word -> String? in
                guard Int(word) != nil else { return field != "m" ? nil : word.count == 3 ? "%b" : "%B" }
                guard field == "y" else { return word.count <= 2 ? "%\(field)" : nil }
                return word.count == 4 ? "%Y" : word.count == 2 && allowsShortYear ? "%y" : nil
            }
            return fields.count == 3 ? [fields[0], gaps[0], fields[1], gaps[1], fields[2], time].joined() : nil
        }
    }

    /// Returns the pattern of the words that follow a date, each of which is preceded by a gap.
    private static func timePattern(_ words: ArraySlice<Substring>, _ gaps: ArraySlice<String>) -> String? {
        guard words.isEmpty || gaps.dropFirst().contains(":") else { return nil }
        let halfDay = words.first { ["am", "pm"].contains($0.lowercased()) }
        var fields = [halfDay == nil ? "%H" : "%I", "%M", "%S", "%f"][...]
        var pattern = ""
        for (gap, word) in zip(gaps, words) {
            if fields.count < 3, gap.last == "+" || gap.last == "-" { return "\(pattern)\(gap.dropLast())%z" }
            guard let field = Int(word) != nil ? fields.popFirst() : word == halfDay ? "%p" : word == "T" ? "T" : nil
            else { return nil }
            pattern += gap + field
        }
        return pattern + (gaps.last ?? "")
    }
}

extension TextColumn {
    /// Whether the column is declared as a date or a timestamp, whose spelling no option or setting determines.
    func needsPattern(_ options: CellOptions) -> Bool {
        guard !self.isInferred, !options.hasWrittenDates else { return false }
        return self.field.type == .date && options.dateFormat == nil
            || self.field.type == .timestamp && options.timestampFormat == nil
    }
}

extension TextTable: InferredTable {
    var inference: InferenceNotes {
        var notes: InferenceNotes = self.schema.inference
        notes.hasDayFirstDates = self.schema.columns.contains { $0.pattern?.hasPrefix("%d") == true }
        return notes
    }
}
