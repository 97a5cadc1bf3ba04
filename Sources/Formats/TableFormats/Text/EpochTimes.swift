internal import Columns

/// Conversions for JSON timestamps that are written as integer offsets from the Unix epoch.
enum EpochTimes {
    /// Converts a number with 10, 13, 16 or 19 digits to microseconds.
    ///
    /// These lengths cover the years 2001 to 2286 in seconds, milliseconds, microseconds and nanoseconds. The unit of
    /// any other number cannot be determined reliably.
    private static func microseconds(_ number: Int64, digitCount: Int) -> Int64? {
        switch digitCount {
        case 10: number &* 1_000_000
        case 13: number &* 1_000
        case 16: number
        case 19: number / 1_000
        default: nil
        }
    }

    /// The largest day number that is accepted as a date, corresponding to the end of the year 9999.
    private static let dayLimit: Int64 = 2_932_896

    /// Parses a numeric timestamp or date to its stored value, or returns nil if the text is not such a number.
    static func value(of text: Bytes, isDate: Bool) -> Int64? {
        let first = isDate && text.count > 1 && text[0] == UInt8(ascii: "-") ? 1 : 0
        guard (1...19).contains(text.count) else { return nil }
        var digits: UInt64 = 0
        var start = first
        while start &+ 8 <= text.count {
            guard let part = self.eightDigits(text.word(at: start)) else { return nil }
            (digits, start) = (digits &* 100_000_000 &+ part, start &+ 8)
        }
        for index in start..<text.count {
            guard text.isDigit(at: index) else { return nil }
            digits = digits &* 10 &+ UInt64(text[index] &- 0x30)
        }
        guard let number = Int64(exactly: digits) else { return nil }
        guard !isDate else { return number > self.dayLimit ? nil : first == 1 ? -number : number }
        return text[0] == UInt8(ascii: "0") ? nil : self.microseconds(number, digitCount: text.count)
    }

    /// Parses eight ASCII digits as a number, or returns nil if a byte is not a digit.
    private static func eightDigits(_ word: UInt64) -> UInt64? {
        let digits = word &- 0x3030_3030_3030_3030
        guard (digits | (word &+ 0x4646_4646_4646_4646)) & 0x8080_8080_8080_8080 == 0 else { return nil }
        let pairs = (digits &* 10 &+ digits &>> 8) & 0x00FF_00FF_00FF_00FF
        let quads = (pairs &* 100 &+ pairs &>> 16) & 0x0000_FFFF_0000_FFFF
        return (quads &* 10_000 &+ quads &>> 32) & 0xFFFF_FFFF
    }

    /// Converts the numeric cells, and returns their values together with the non-numeric rows.
    ///
    /// Returns nil if no cell is numeric.
    static func convert(_ cells: Column, isDate: Bool) -> (values: Column, otherRows: Selection)? {
        var values = Column(.int64, count: cells.count)
        var others = Selection(capacity: cells.count)
        let (texts, numbers, otherRows) = (cells.texts, values.int64s, others.rows)
        var convertedCount = 0
        for row in 0..<cells.count {
            let text = texts.bytes(at: row)
            let number = text.startsWithDate ? nil : self.value(of: text, isDate: isDate)
            numbers[row] = number ?? 0
            if number != nil {
                convertedCount &+= 1
            } else if !cells.isNull(row) {
                otherRows[others.count] = UInt32(truncatingIfNeeded: row)
                others.count &+= 1
            }
        }
        values.nulls = cells.nulls
        return convertedCount > 0 ? (values, others) : nil
    }
}
