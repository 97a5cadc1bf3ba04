/// The CSV settings that a program specifies.
///
/// Unspecified settings are detected from the start of each input file.
package struct CSVDialect: Hashable, Sendable {
    /// Whether a header line names the fields.
    ///
    /// If so, records are maps; otherwise they are lists.
    package var hasHeader: Bool

    /// The separator, an ASCII character other than the quote or a line ending.
    ///
    /// If nil, it is detected on input and is a comma on output.
    package var separator: UInt8?

    /// The character that escapes a quote inside a quoted field.
    ///
    /// If it is the quote character, quotes are escaped only by doubling.
    package var escape: UInt8?

    /// Whether fields may be enclosed in quotes.
    ///
    /// If nil, quoting is enabled, and a quoted field whose lines could be separate records is an error.
    package var quotes: Bool?

    /// Whether text that a spreadsheet would evaluate as a formula is written with an apostrophe, and read without it.
    package var escapesFormulas = true

    /// The number of lines to skip at the start of each file.
    package var skippedLines: Int?

    /// The character that starts a comment line.
    package var comment: UInt8?

    /// Whether fields may be missing at the end of a record.
    package var allowsShortRows = false

    /// Whether lines with a label such as `Total` are skipped.
    ///
    /// If nil, they are records, but a last line that could be the sum of the others is an error.
    package var skipsTotals: Bool?

    package var types = CSVTypes.text

    /// The decimal separator in typed columns, which is a point or a comma.
    ///
    /// If nil, it is detected from the file.
    package var decimal: UInt8?

    /// The columns that the program reads without giving a default value.
    package var requiredNames: [String] = []

    /// The column names for the output header.
    ///
    /// If nil, the emitted names are used.
    package var names: [String]?

    /// The column names derived from the program's `emit` call.
    package var emittedNames: EmittedNames?

    /// Whether all output parts are printed one after another, so that a part without records needs no header.
    package var isPrinted = false

    package static let standardSeparator = UInt8(ascii: ",")

    /// The highest column number allowed in a positional name such as `column5`.
    private static let positionLimit = 65_536

    /// Returns the column index for a name such as `column5` in a table without a header.
    package static func position(named name: String) -> Int? {
        guard name.hasPrefix("column"), let number = Int(name.dropFirst("column".count)) else { return nil }
        return (1...Self.positionLimit).contains(number) && name == "column\(number)" ? number - 1 : nil
    }

    package init(hasHeader: Bool = false, separator: UInt8? = nil) {
        self.hasHeader = hasHeader
        self.separator = separator
    }
}

/// The types of the columns of a CSV file.
package enum CSVTypes: Hashable, Sendable {
    /// All columns are text.
    case text
    /// Types are inferred from the cells of all files of the source.
    case inferred
    /// Types are given by column name, and all other columns are text.
    case named([String: CSVCellType])
}

package enum CSVCellType: String, Hashable, Sendable, CaseIterable {
    case string
    case integer
    case float
    case boolean
}
