/// How separated values are written, as far as a program says it.
///
/// What it doesn't say is told by the beginning of each file that is read.
package struct CSVDialect: Hashable, Sendable {
    /// Whether a line names the fields; records are maps then, and lists otherwise.
    package var hasHeader: Bool

    /// One ASCII character that is neither the quote nor a line's end; nil: as the file has it, in output a comma.
    package var separator: UInt8?

    /// What stands before a quote inside of quotes where that isn't doubled; the quote itself: nothing does.
    package var escape: UInt8?

    /// Whether quotes can enclose fields; nil means that they can, with a warning if that looks wrong.
    package var quotes: Bool?

    /// Whether written text that a spreadsheet would evaluate gets a leading apostrophe; nil means no, with a warning.
    package var escapesFormulas: Bool?

    /// Lines above the table.
    package var skippedLines: Int?

    /// What lines begin with that are left out.
    package var comment: UInt8?

    /// Whether fields may be missing at the end of a record.
    package var allowsShortRows = false

    package var types = CSVTypes.text

    /// What stands before the fraction of a number where columns have types: a point or a comma; nil: as the file has it.
    package var decimal: UInt8?

    /// Columns that a program reads without saying what stands for them where they aren't there.
    package var requiredNames: [String] = []

    /// What the first line of output calls the columns; nil: as they are emitted.
    package var names: [String]?

    /// What the program calls what it emits.
    package var emittedNames: EmittedNames?

    package static let quote = UInt8(ascii: "\"")
    package static let standardSeparator = UInt8(ascii: ",")

    /// The highest column number that a name such as `column5` may have.
    private static let positionLimit = 65_536

    /// The index of the column that a name such as `column5` stands for in a table without a header.
    package static func position(named name: String) -> Int? {
        guard name.hasPrefix("column"), let number = Int(name.dropFirst("column".count)) else { return nil }
        return (1...Self.positionLimit).contains(number) && name == "column\(number)" ? number - 1 : nil
    }

    package init(hasHeader: Bool = false, separator: UInt8? = nil) {
        self.hasHeader = hasHeader
        self.separator = separator
    }
}

/// What the fields of a table are.
package enum CSVTypes: Hashable, Sendable {
    /// Text, all of them.
    case text
    /// Inferred from the cells of all files of the source.
    case inferred
    /// By the names of their columns; all others are text.
    case named([String: CSVCellType])
}

package enum CSVCellType: String, Hashable, Sendable, CaseIterable {
    case string
    case integer
    case float
    case boolean
}
