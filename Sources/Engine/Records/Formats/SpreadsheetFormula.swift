/// A detector of text that a spreadsheet would evaluate when it opens a CSV file.
package enum SpreadsheetFormula {
    /// A bit set of `=`, `+`, `-`, tab and carriage return.
    ///
    /// `@` is byte 64, so it is tested separately.
    private static let firstBytes: UInt64 = 1 << 61 | 1 << 43 | 1 << 45 | 1 << 9 | 1 << 13

    /// Returns whether the text could be a formula.
    ///
    /// Only the first byte is tested, which is cheap enough to do for every field.
    @inline(__always)
    static func mayMatch(_ text: Bytes) -> Bool {
        text.count > 1 && (text[0] < 64 ? Self.firstBytes &>> UInt64(text[0]) & 1 != 0 : text[0] == UInt8(ascii: "@"))
    }

    /// Returns whether the text is a formula.
    ///
    /// A signed number is not treated as a formula.
    package static func matches(_ text: Bytes) -> Bool { self.mayMatch(text) && CellClass(text)?.isNumeric != true }

    static func warning(about text: Bytes) -> String {
        let shown = text.slice(0, min(text.count, CellExample.byteLimit)).string.filter { !$0.isNewline }
        return "the CSV output contains text that a spreadsheet would evaluate as a formula, such as '\(shown)'; set "
            + ":escape-formulas true to put an apostrophe before such text, or :escape-formulas false to keep it"
    }
}
