internal import ConnectorKit
internal import JobPlan

/// A column that a program reads.
package struct CSVColumn: Sendable {
    package let name: String

    /// Whether it is an error for the input to lack this column.
    package let isRequired: Bool

    package init(_ name: String, isRequired: Bool = true) {
        self.name = name
        self.isRequired = isRequired
    }
}

/// The column names of a CSV file.
///
/// They are taken from the header, with surrounding whitespace, including non-breaking spaces, removed. An unnamed
/// column is named after its position, as in `column5`, and a duplicate name is numbered, as in `name_2`.
package struct CSVHeader {
    private(set) var names: [String] = []

    init() {}

    init(_ record: CSVRecord, of fields: borrowing CSVFieldList, _ syntax: CSVSyntax) {
        self.names = Self.distinct(Self.written(record, fields, syntax))
    }

    /// Makes the column names unique.
    ///
    /// The first column with a given name keeps it.
    package static func distinct(_ written: [String]) -> [String] {
        let reserved = Set(written)
        var taken: Set<String> = []
        var numbers: [String: Int] = [:]
        return written.enumerated().map { index, text in
            let base = text.isEmpty ? Self.positionalName(index) : text
            var name = base
            var number = numbers[base] ?? 1
            while taken.contains(name) || name != text && reserved.contains(name) {
                number += 1
                name = "\(base)_\(number)"
            }
            numbers[base] = number
            taken.insert(name)
            return name
        }
    }

    package static func positionalName(_ index: Int) -> String { "column\(index + 1)" }

    /// Returns a name as it is written in a program: a keyword if possible, and otherwise a string.
    static func literal(_ name: String) -> String {
        let isWord = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == "-") }
        if isWord, name.first?.isLetter == true { return ":\(name)" }
        let escapes: [Unicode.Scalar: String] = ["\"": "\\\"", "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t"]
        return "\"\(name.unicodeScalars.map { escapes[$0] ?? String($0) }.joined())\""
    }

    /// Returns the fields of a line, such as the names in a header, without making them unique.
    static func fields(in line: Bytes, _ syntax: CSVSyntax) -> [String] {
        var scanner = CSVScanner(syntax)
        var fields = CSVFieldList()
        let end = scanner.scan(line, from: 0, position: 0, into: &fields)
        if end == nil { scanner.finish(at: line.count, into: &fields) }
        let record = CSVRecord(bytes: line.withoutLineEnd(syntax.lineEnd), escape: syntax.escape)
        fields.endLast(at: record.bytes.count)
        return Self.written(record, fields, syntax)
    }

    /// Returns the fields of a line as names.
    package static func written(_ record: CSVRecord, _ fields: borrowing CSVFieldList, _ syntax: CSVSyntax) -> [String]
    {
        var names: [String] = []
        for index in 0..<fields.count {
            var field = fields[index]
            let text = record.bytes.slice(Int(field.start), Int(field.end))
            if syntax.escapesFormulas, SpreadsheetFormula.isEscaped(text) {
                field = CSVField(
                    start: field.start + 1,
                    end: field.end,
                    isEscaped: field.isEscaped,
                    isQuoted: field.isQuoted
                )
            }
            names.append(Self.trimmed(record.text(of: field)))
        }
        return names
    }

    package static func trimmed(_ name: String) -> String {
        let scalars = name.unicodeScalars
        guard let first = scalars.firstIndex(where: { !Self.isBlank($0) }) else { return "" }
        let last = scalars.lastIndex { !Self.isBlank($0) } ?? first
        return String(scalars[first...last])
    }

    /// Returns whether a character is invisible.
    ///
    /// Text copied from web pages and documents often contains such characters.
    private static func isBlank(_ scalar: Unicode.Scalar) -> Bool {
        [" ", "\t", "\u{A0}", "\u{200B}", "\u{202F}", "\u{FEFF}"].contains(scalar)
    }

    func column(of name: String) -> Int? {
        let name = Self.trimmed(name)
        return self.names.firstIndex(of: name)
    }

    /// Returns the error for a missing column.
    func missing(_ name: String, separator: UInt8) -> CSVError {
        let nearest =
            self.names.first { $0.lowercased() == Self.trimmed(name).lowercased() }
            ?? NearestName.of(name, among: self.names)
        var likelySeparator: UInt8?
        if self.names.count == 1 {
            likelySeparator = Array(";\t|,: ".utf8).first { $0 != separator && self.names[0].utf8.contains($0) }
        }
        return .missingColumn(name, names: self.names, nearest: nearest, likelySeparator: likelySeparator)
    }
}
