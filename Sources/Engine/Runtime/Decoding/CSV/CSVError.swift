package import JobPlan

/// An error in parsing CSV.
///
/// Offsets are relative to the start of the resource.
package enum CSVError: Error, Hashable, Sendable {
    /// A closing quote is followed by something other than a separator or line terminator.
    ///
    /// `isEscaped` is set if a backslash precedes the quote.
    case textAfterQuote(offset: Int64, isEscaped: Bool)
    /// The resource ends inside a quoted field of the record that starts at `offset`.
    case unclosedQuote(offset: Int64)
    /// A record has a different number of fields than the header.
    ///
    /// `headerLine` is set if the real header seems to be on another line.
    case fieldCount(expected: Int, actual: Int, headerLine: Int?)
    /// A multi-line record exceeds the length limit.
    case recordTooLong(offset: Int64, limitBytes: Int)
    case lineTooLong(limitBytes: Int)
    /// The header lacks a column that the program reads.
    case missingColumn(String, names: [String], nearest: String?, likelySeparator: UInt8?)
    /// The program declares a type for a column that is not in the header.
    case untypedColumn(String, names: [String])
    /// A column name contains a carriage return, because some lines end in a carriage return and others in a newline.
    case bareCarriageReturn(offset: Int64)
    /// The header does not fit in the first block of a resource that is divided into splits.
    case headerTooLong(limitBytes: Int)
    /// A cell does not match its column's type, which may have been inferred from earlier records.
    case cell(String, column: String, type: CSVCellType, isInferred: Bool, advice: String)
    /// Types cannot be inferred for messages, because they arrive one at a time.
    case inferredMessage
    /// A cell, or else the header, is not UTF-8.
    case invalidText(column: String?)
    case tooManyColumns
    /// A later line has the names of the header in another order.
    case reorderedHeader(offset: Int64)
    /// The resource is an HTML or XML document.
    case markup
    case ambiguousSeparator(UInt8, UInt8)
    /// The lines of a quoted field could be separate records.
    case swallowedLines(offset: Int64)
    /// The last line could be the sum of the others.
    case totalLine(String)
    /// The point in a cell such as `1.250` could be a decimal or a thousands separator.
    case ambiguousPoint(CellExample, column: String)
    case outOfMemory
}

extension CSVError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .textAfterQuote(let offset, let isEscaped):
            "text follows a closing quote at byte \(offset); "
                + (isEscaped
                    ? "set :escape \"\\\\\" if quotes inside fields are escaped with a backslash"
                    : "double the quotes inside fields, or \(Self.quoteAdvice)")
        case .unclosedQuote(let offset):
            "the file ends inside a quoted field of the record that starts at byte \(offset); close the quote, or "
                + Self.quoteAdvice
        case .fieldCount(let expected, let actual, let headerLine): Self.text(expected, actual, headerLine)
        case .recordTooLong(let offset, let limitBytes):
            "cannot read the CSV record at byte \(offset): it is longer than \(limitBytes) bytes; check for an "
                + "unclosed quote, or \(Self.quoteAdvice)"
        case .lineTooLong(let limitBytes): "the line is longer than \(limitBytes) bytes; check that the file is CSV"
        case .missingColumn(let name, let names, let nearest, let separator): Self.text(name, names, nearest, separator)
        case .untypedColumn(let name, let names):
            "cannot set the type of the column '\(name)': it is not in the header, which has \(Self.list(names)); "
                + "correct :types"
        case .bareCarriageReturn(let offset):
            "cannot read the CSV header: some lines end in a bare carriage return (the first at byte \(offset)), and "
                + "others in newlines; convert them all to newlines, for example with tr '\\r' '\\n'"
        case .headerTooLong(let limitBytes):
            "cannot read the CSV header: it is longer than \(limitBytes) bytes; check for an unclosed quote"
        case .cell(let text, let column, let type, let isInferred, let advice):
            "'\(text)' in the column '\(column)' is not a valid \(type.rawValue)"
                + (isInferred ? ", the type that was inferred from earlier records" : "") + "; \(advice)"
        case .inferredMessage:
            "cannot infer column types for messages, because they arrive one at a time; declare the types, as in "
                + ":types {:price 'float}, or :types {:column2 'float} if there is no header"
        case .invalidText(let column):
            "\(column.map { "the column '\($0)'" } ?? "the header") is not valid UTF-8; specify the encoding of the "
                + "file, as in :encoding \"windows-1252\""
        case .tooManyColumns:
            "the header has more than \(TableEvidence.columnLimit) columns; check that the file is CSV"
        case .reorderedHeader(let offset):
            "the record at byte \(offset) consists of the column names in another order; read concatenated files "
                + "separately, because the first header names the columns of all records"
        case .markup: "the file starts like an HTML or XML document; if it is a table, set :skip 0"
        case .ambiguousSeparator(let first, let second):
            "the records split evenly at two separators; set :separator \(Self.literal(first)) or :separator "
                + Self.literal(second)
        case .swallowedLines(let offset):
            "the record at byte \(offset) has a quoted field whose lines look like separate records; "
                + "\(Self.quoteAdvice), or :quote true if they enclose fields"
        case .totalLine(let line):
            "the last line, '\(line)', looks like a total; set :skip-totals true to skip it, or :skip-totals false to "
                + "read it as a record"
        case .ambiguousPoint(let cell, let column):
            "the point in \(cell) of the column '\(column)' could be a decimal or a thousands separator; set "
                + ":decimal \".\" to read a fraction, or :decimal \",\" to read thousands"
        case .outOfMemory: "the values of the record exceed the memory limit; make the record smaller"
        }
    }

    private static let quoteAdvice = "set :quote false if quotes are ordinary characters"

    /// Returns a separator as a string literal for use in a program.
    static func literal(_ separator: UInt8) -> String {
        separator == UInt8(ascii: "\t") ? "\"\\t\"" : "\"\(UnicodeScalar(separator))\""
    }

    private static func text(_ expected: Int, _ actual: Int, _ headerLine: Int?) -> String {
        let fields = actual == 1 ? "1 field" : "\(actual) fields"
        let start = "the record has \(fields) but the header has \(expected)"
        if let headerLine {
            return "\(start); if the column names are on line \(headerLine), set :skip \(headerLine - 1)"
        }
        return actual < expected
            ? "\(start); add the missing fields, or set :short-rows true if trailing fields may be missing"
            : "\(start); remove the extra fields, or quote the fields that contain a separator"
    }

    private static func text(_ name: String, _ names: [String], _ nearest: String?, _ separator: UInt8?) -> String {
        var text = "there is no column '\(name)': the header has \(self.list(names))"
        if let separator {
            return "\(text); set :separator \(Self.literal(separator)) if that is the field separator"
        }
        if let nearest { text += "; did you mean '\(nearest)'?" }
        return text
            + " (if the column is optional, give a default value, as in (get row \(CSVHeader.literal(name)) nil))"
    }

    /// The maximum number of names to list.
    ///
    /// Further names are only counted.
    private static let nameLimit = 20
    private static let nameCharacterLimit = 60

    private static func list(_ names: [String]) -> String {
        let shown = names.prefix(self.nameLimit).map { name in
            name.count > self.nameCharacterLimit ? "'\(name.prefix(self.nameCharacterLimit))…'" : "'\(name)'"
        }
        let more = names.count > shown.count ? " and \(names.count - shown.count) more" : ""
        return shown.joined(separator: ", ") + more
    }
}
