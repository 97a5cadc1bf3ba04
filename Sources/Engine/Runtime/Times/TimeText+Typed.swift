/// Parses year-first dates in the informal formats that are typed by hand or exported from spreadsheets.
extension TimeText {
    /// Parses formats such as `2024-2-9 9:05`, `2024/2/9 2:30 PM` and the camera timestamp `2024:02:29 12:30:00`.
    mutating func typed() -> TimeReading? {
        var date = CalendarTime()
        guard self.cursor.digits(4, into: &date.year) else { return nil }
        let separator = self.cursor.next
        guard [UInt8(ascii: "-"), UInt8(ascii: "/"), UInt8(ascii: ":")].contains(separator),
            self.cursor.take(separator), self.cursor.oneOrTwoDigits(into: &date.month), self.cursor.take(separator),
            self.cursor.oneOrTwoDigits(into: &date.day), (1...12).contains(date.month), date.day >= 1,
            date.day <= CalendarTime.dayCount(date.year, date.month)
        else { return nil }
        let midnight = CalendarTime.days(date.year, date.month, date.day) * CalendarTime.millisecondsPerDay
        // Camera timestamps always include a time of day. Without one, colon-separated numbers may not be a date.
        if self.cursor.isAtEnd { return separator == UInt8(ascii: ":") ? nil : TimeReading(local: midnight) }
        guard self.cursor.take(UInt8(ascii: " ")) || self.cursor.take(UInt8(ascii: "T")) else { return nil }
        self.cursor.skipSpaces()
        guard var time = self.typedTime() else { return nil }
        self.cursor.skipSpaces()
        var afternoon = self.cursor
        if let half = afternoon.word(), half == .morning || half == .afternoon {
            guard (3_600_000..<46_800_000).contains(time) else { return nil }
            time = time % 43_200_000 + (half == .afternoon ? 43_200_000 : 0)
            self.cursor = afternoon
        }
        guard self.zone(), self.cursor.isAtEnd else { return nil }
        return self.reading(local: midnight + Int64(time))
    }

    /// Reads a time of day whose hour may have one digit.
    private mutating func typedTime() -> Int? {
        guard self.cursor.digitCount == 1 else { return self.timeOfDay() }
        var (hour, minute, second, fraction) = (0, 0, 0, 0)
        guard self.cursor.digits(1, into: &hour), self.cursor.take(UInt8(ascii: ":")),
            self.cursor.digits(2, into: &minute), minute < 60
        else { return nil }
        if self.cursor.take(UInt8(ascii: ":")) {
            guard self.cursor.digits(2, into: &second), second < 60 else { return nil }
            if self.cursor.take(UInt8(ascii: ".")) || self.cursor.take(UInt8(ascii: ",")),
                !self.cursor.fraction(of: 1_000, into: &fraction)
            {
                return nil
            }
        }
        return ((hour * 60 + minute) * 60 + second) * 1_000 + fraction
    }

    /// Skips Go's monotonic clock reading, such as ` m=+0.000012`, after a time with a known offset.
    mutating func processClock() -> Bool {
        guard self.offset != nil, self.cursor.take(UInt8(ascii: "m")), self.cursor.take(UInt8(ascii: "=")) else {
            return false
        }
        _ = self.cursor.take(UInt8(ascii: "+")) || self.cursor.take(UInt8(ascii: "-"))
        var seconds = 0
        while self.cursor.isAtDigit { self.cursor.skip(1) }
        return self.cursor.isAtEnd
            || self.cursor.take(UInt8(ascii: ".")) && self.cursor.fraction(of: 1, into: &seconds) && self.cursor.isAtEnd
    }
}
