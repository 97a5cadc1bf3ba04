internal import Columns
internal import Environment
internal import FluentSyntax
internal import Platform
internal import QueryExecution

/// The names that can replace the word before the cursor.
struct Completion {
    /// The maximum number of names that are listed.
    private static let listedLimit = 60

    private static let keywords = """
        ANALYZE BETWEEN CASE CAST COPY CREATE CROSS DESC DESCRIBE DISTINCT DROP ELSE EXCEPT EXISTS EXPLAIN FALSE FILTER
        FORMAT FROM FULL FUNCTION GROUP HAVING ILIKE INNER INSERT INTERSECT INTERVAL INTO JOIN LATERAL LEFT LIKE LIMIT NULL
        OFFSET ORDER OUTER OVER PARTITION QUALIFY REPLACE RIGHT SELECT SHOW TABLE THEN TRUE UNION USING VALUES VIEW
        WHEN WHERE WINDOW WITH
        """.split(whereSeparator: \.isWhitespace).map(String.init)

    private static let tableFunctions = ["generate_series(", "range(", "read_csv(", "read_json(", "read_parquet("]
    private static let wordsBeforeTables: Set = [
        "from", "join", "into", "table", "view", "describe", "summarize", "copy", ".schema", "\\d", "\\d+",
    ]

    /// The text before the cursor that is replaced.
    private(set) var word: Substring
    private var names: [String] = []

    /// Finds the names for a cursor between two parts of a statement.
    init(before: String, after: String, session: QuerySession) {
        let quote = Self.openQuote(in: before)
        if let quote, before[quote] == "'" {
            let path = before[quote...].dropFirst()
            self.word = path.suffix { $0 != "/" }
            self.names = Self.files(in: String(path[..<self.word.startIndex]), startingWith: self.word)
            return
        }
        self.word = quote.map { before[$0...] } ?? before.suffix { $0.isLetter || $0.isNumber || "_.\\".contains($0) }
        let previous = before[..<self.word.startIndex].split(whereSeparator: \.isWhitespace).last?.lowercased()
        let keywords = Self.keywords.map { [word] in word.contains(where: \.isUppercase) ? $0 : $0.lowercased() }
        if previous == nil {
            self.names = self.matches(Prompt.commands + keywords)
        } else if Self.wordsBeforeTables.contains(previous ?? "") {
            self.names = self.identifiers(session.tableNames, allowing: "_.")
            if self.names.isEmpty { self.names = self.matches(Self.tableFunctions + keywords) }
        } else {
            let isQualified = quote == nil && self.word.contains(".")
            if isQualified { self.word = self.word.suffix { $0 != "." } }
            let columns = session.columnNames(for: "\(before[..<self.word.startIndex]) \(after)")
            self.names = self.identifiers(columns + (isQualified ? [] : session.tableNames), allowing: "_")
            guard !isQualified, quote == nil else { return }
            self.names += self.matches(keywords)
            // There are so many functions that they would make most prefixes of other names ambiguous.
            if self.names.isEmpty { self.names = self.matches(session.functionNames.map { $0 + "(" }) }
        }
    }

    /// Finds the names that complete the last word of a FluentAI form.
    init(formBefore before: String, among names: [String]) {
        self.word = before.suffix { !$0.isWhitespace && !"()[]{}'\"".contains($0) }
        self.names = self.matches(names)
    }

    /// The longest text with which all names start, or the word itself if that text adds nothing.
    var replacement: String {
        let common = self.names.reduce(self.names.first ?? "") { common, name in
            String(zip(common, name).prefix { $0.lowercased() == $1.lowercased() }.map(\.0))
        }
        return self.names.count == 1 || common.count > self.word.count ? common : String(self.word)
    }

    /// The names to show if the word cannot be extended, or an empty string.
    var listing: String {
        guard self.names.count > 1, self.replacement == self.word else { return "" }
        let rest = self.names.count > Self.listedLimit ? ["and \(self.names.count - Self.listedLimit) more"] : []
        return (self.names.prefix(Self.listedLimit) + rest).joined(separator: "  ").escapingControls()
    }

    private func matches(_ names: [String]) -> [String] {
        let start = self.word.drop { $0 == "\"" }.lowercased()
        return Set(names.filter { $0.lowercased().hasPrefix(start) }).sorted()
    }

    private func identifiers(_ names: [String], allowing signs: String) -> [String] {
        self.matches(names).map { name in
            let isPlain =
                name.first?.isNumber == false && name.allSatisfy { $0.isLetter || $0.isNumber || signs.contains($0) }
            let needsQuotes = !isPlain || self.word.first == "\"" || Self.keywords.contains(name.uppercased())
            return needsQuotes ? name.asQuotedName : name
        }
    }

    private static func files(in folder: String, startingWith start: Substring) -> [String] {
        let disk = LocalDisk()
        let names = ((try? disk.list(folder.isEmpty ? "." : folder)) ?? []).sorted().filter {
            $0.hasPrefix(start) && (!start.isEmpty || !$0.hasPrefix("."))
        }
        let end = names.count != 1 ? "" : (try? disk.list(folder + names[0])) == nil ? "'" : "/"
        return names.map { $0.escaping("'") + end }
    }

    private static func openQuote(in text: String) -> String.Index? {
        text.indices.reduce(nil) { open, index in
            guard let open else { return "'\"".contains(text[index]) ? index : nil }
            return text[index] == text[open] ? nil : open
        }
    }
}

extension StringProtocol {
    fileprivate func suffix(while isIncluded: (Character) -> Bool) -> SubSequence {
        self.suffix(self.reversed().prefix(while: isIncluded).count)
    }
}
