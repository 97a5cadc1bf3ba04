/// A detector of text that a spreadsheet would evaluate when it opens a CSV file.
package enum SpreadsheetFormula {
    /// A bit set of `=`, `+`, `-`, `'`, tab and carriage return.
    ///
    /// `@` is byte 64, so it is tested separately.
    private static let firstBytes: UInt64 = 1 << 61 | 1 << 43 | 1 << 45 | 1 << 39 | 1 << 9 | 1 << 13

    /// Returns whether the text could be a formula.
    ///
    /// Only the first byte is tested, which is cheap enough to do for every field.
    @inline(__always)
    static func mayMatch(_ text: Bytes) -> Bool {
        text.count > 1 && (text[0] < 64 ? Self.firstBytes &>> UInt64(text[0]) & 1 != 0 : text[0] == UInt8(ascii: "@"))
    }

    /// Returns whether the text must be escaped with an apostrophe.
    ///
    /// A signed number is not a formula. A formula that already follows apostrophes gets another one, so that a reader
    /// can always remove the first.
    package static func matches(_ text: Bytes) -> Bool {
        var start = 0
        while start < text.count, text[start] == UInt8(ascii: "'") { start += 1 }
        let rest = text.slice(start, text.count)
        return self.mayMatch(rest) && CellClass(rest)?.isNumeric != true
    }

    /// Returns whether a cell starts with an apostrophe that a reader removes.
    @inline(__always)
    package static func isEscaped(_ cell: Bytes) -> Bool {
        cell.count > 2 && cell[0] == UInt8(ascii: "'") && self.matches(cell)
    }
}
