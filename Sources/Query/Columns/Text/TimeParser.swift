internal import Calendars

/// Parsers of dates, times and timestamps in ISO 8601 forms.
enum TimeParser {
    /// Parses the first 10 bytes as a date of the form `2024-01-31`, and returns its day number.
    @inline(__always) private static func plainDate(_ text: Bytes) -> Int64? {
        let head = text.word(at: 0) ^ 0x2D30_302D_3030_3030
        let tail = (text.word(at: 2) &>> 48) ^ 0x3030
        let digits = (head & 0xFFFF_FFFF) | ((head &>> 8) & 0xFFFF_0000_0000) | (tail &<< 48)
        let others = ((digits &+ 0x7676_7676_7676_7676) | digits) & 0x8080_8080_8080_8080
        guard others | (head & 0xFF00_00FF_0000_0000) == 0 else { return nil }
        let pairs = ((digits &* 2_561) &>> 8) & 0x00FF_00FF_00FF_00FF
        let date = CivilDate(
            year: Int64(truncatingIfNeeded: (pairs & 0xFF) &* 100 &+ ((pairs &>> 16) & 0xFF)),
            month: Int64(truncatingIfNeeded: (pairs &>> 32) & 0xFF),
            day: Int64(truncatingIfNeeded: pairs &>> 48)
        )
        return date.isValid && date.year != 0 ? date.days : nil
    }

    /// Parses the form `2024-01-31 12:30:45`, which may have a `T`, up to six fractional digits and a `Z`.
    @inline(__always) private static func plainTimestamp(_ text: Bytes) -> Int64? {
        guard text.count >= 19, text[10] == UInt8(ascii: " ") || text[10] == UInt8(ascii: "T") else { return nil }
        let end = text.count &- (text[text.count &- 1] == UInt8(ascii: "Z") ? 1 : 0)
        let clock = text.word(at: 11) ^ 0x3030_3A30_303A_3030
        var fraction: UInt64 = 0
        if end > 19 {
            guard end <= 26, text[19] == UInt8(ascii: ".") else { return nil }
            fraction =
                (text.word(at: 20) ^ 0x3030_3030_3030) & ((1 &<< UInt64(truncatingIfNeeded: 8 &* (end &- 20))) &- 1)
        }
        // The addends set the high bit of each byte that exceeds its limit, which is 5 for tens and 0 for a colon.
        let others = (clock &+ 0x767A_7F76_7A7F_7676) | clock | (fraction &+ 0x7676_7676_7676) | fraction
        let (units, pairs) = (clock &* 10 &+ clock &>> 8, fraction &* 10 &+ fraction &>> 8)
        guard others & 0x8080_8080_8080_8080 == 0, units & 0xFF < 24, let days = self.plainDate(text) else {
            return nil
        }
        let seconds = (units & 0xFF) &* 3_600 &+ ((units &>> 24) & 0xFF) &* 60 &+ ((units &>> 48) & 0xFF)
        let millionths = (pairs & 0xFF) &* 10_000 &+ ((pairs &>> 16) & 0xFF) &* 100 &+ ((pairs &>> 32) & 0xFF)
        return days &* Interval.dayMicroseconds &+ Int64(truncatingIfNeeded: seconds &* 1_000_000 &+ millionths)
    }

    /// Parses a date without a time of day.
    @inline(__always) static func date(_ text: Bytes) -> Int64? {
        if text.count == 10, let days = self.plainDate(text) { return days }
        guard let parts = self.parts(text), parts.time == nil else { return nil }
        return parts.days
    }

    /// Parses a timestamp.
    ///
    /// Its UTC offset is ignored unless `hasZone` is set.
    static func timestamp(_ text: Bytes, hasZone: Bool) -> Int64? {
        if let plain = self.plainTimestamp(text) { return plain }
        guard let parts = self.parts(text) else { return nil }
        return CivilDate.timestamp(days: parts.days, time: (parts.time ?? 0) - (hasZone ? parts.offset : 0))
    }

    static func time(_ text: Bytes) -> Int64? {
        var cursor = TextCursor(trimming: text)
        guard let time = self.time(&cursor), self.offset(&cursor) != nil, cursor.isAtEnd else { return nil }
        return time
    }

    @inline(never) static func parts(_ text: Bytes) -> (days: Int64, time: Int64?, offset: Int64)? {
        var cursor = TextCursor(trimming: text)
        let isNegative = cursor.take("-")
        let start = cursor.offset
        guard let year = cursor.takeNumber(limit: 7), cursor.offset &- start >= 4 else { return nil }
        let separator: Unicode.Scalar = cursor.next == UInt8(ascii: "/") ? "/" : "-"
        guard cursor.take(separator), let month = cursor.takeNumber(limit: 2), cursor.take(separator),
            let day = cursor.takeNumber(limit: 2), year != 0
        else { return nil }
        var date = CivilDate(year: isNegative ? -year : year, month: month, day: day)
        var (time, offset): (Int64?, Int64) = (nil, 0)
        let end = cursor.offset
        let hasLetter = cursor.take("T") || cursor.take("t")
        if !hasLetter { cursor.skipSpaces() }
        if hasLetter || (cursor.offset > end && cursor.isAtDigit) {
            guard let found = self.time(&cursor), let zone = self.offset(&cursor) else { return nil }
            (time, offset) = (found, zone)
        }
        if !cursor.isAtEnd {
            cursor.skipSpaces()
            guard !isNegative, cursor.take(word: "bc") || cursor.take(word: "(bc)"), cursor.isAtEnd else { return nil }
            date.year = 1 - year
        }
        return date.isValid ? (date.days, time, offset) : nil
    }

    fileprivate static func time(_ cursor: inout TextCursor) -> Int64? {
        guard let hour = cursor.takeNumber(limit: 2), cursor.take(":"), let minute = cursor.takeNumber(limit: 2) else {
            return nil
        }
        var microseconds: Int64 = 0
        if cursor.take(":") {
            // A leap second becomes the first second of the next minute.
            guard let second = cursor.takeNumber(limit: 2), second <= 60 else { return nil }
            microseconds = second * 1_000_000 + (cursor.take(".") ? cursor.takeMillionths() : 0)
        }
        let time = (hour * 60 + minute) * 60_000_000 + microseconds
        return minute < 60 && time <= Interval.dayMicroseconds ? time : nil
    }

    /// Consumes an optional offset from UTC, and returns it in microseconds, or nil if it is malformed.
    static func offset(_ cursor: inout TextCursor) -> Int64? {
        cursor.skipSpaces()
        if cursor.isAtEnd || cursor.take(word: "z") || cursor.take(word: "utc") || cursor.take(word: "gmt") { return 0 }
        let isNegative = cursor.take("-")
        guard isNegative || cursor.take("+") else { return 0 }
        guard let hours = cursor.takeNumber(limit: 2), hours < 24 else { return nil }
        var seconds = hours * 3_600
        if cursor.take(":") || cursor.isAtDigit {
            guard let minutes = cursor.takeNumber(limit: 2), minutes < 60 else { return nil }
            seconds += minutes * 60
            if cursor.take(":") {
                guard let rest = cursor.takeNumber(limit: 2), rest < 60 else { return nil }
                seconds += rest
            }
        }
        return (isNegative ? -seconds : seconds) * 1_000_000
    }
}

/// A parser for intervals in PostgreSQL and ISO 8601 formats.
struct IntervalParser {
    private enum Unit {
        case months(Int128)
        case days(Int128)
        case microseconds(Int128)
    }

    /// The maximum length of an interval's text, which also keeps the accumulated totals from overflowing.
    private static let lengthLimit = 1_000

    /// The fixed-point representation of the quantity 1.
    private static let one: Int128 = 1_000_000_000_000

    private static let units: [(names: [StaticString], unit: Unit)] = [
        (["d", "day"], .days(1)),
        (["mon", "month"], .months(1)),
        (["y", "yr", "year"], .months(12)),
        (["h", "hr", "hour"], .microseconds(3_600_000_000)),
        (["m", "min", "minute"], .microseconds(60_000_000)),
        (["s", "sec", "second"], .microseconds(1_000_000)),
        (["ms", "msec", "millisecond"], .microseconds(1_000)),
        (["us", "usec", "microsecond"], .microseconds(1)),
        (["w", "week"], .days(7)),
        (["quarter"], .months(3)),
        (["decade"], .months(120)),
        (["century", "centuries"], .months(1_200)),
        (["millennium", "millennia"], .months(12_000)),
    ]

    private var cursor: TextCursor
    private var months: Int128 = 0
    private var days: Int128 = 0
    private var microseconds: Int128 = 0

    static func parse(_ text: Bytes) -> Interval? {
        guard text.count <= self.lengthLimit else { return nil }
        var parser = IntervalParser(cursor: TextCursor(trimming: text))
        guard parser.cursor.take(word: "p") ? parser.readStandardForm() : parser.readWords(),
            let months = Int64(exactly: parser.months), let days = Int64(exactly: parser.days),
            let microseconds = Int64(exactly: parser.microseconds)
        else { return nil }
        return Interval(months: months, days: days, microseconds: microseconds)
    }

    private init(cursor: TextCursor) {
        self.cursor = cursor
    }

    private mutating func readWords() -> Bool {
        _ = self.cursor.take("@")
        repeat {
            self.cursor.skipSpaces()
            let sign: Int128 = self.cursor.takeSign() ? -1 : 1
            self.cursor.skipSpaces()
            guard let quantity = self.quantity() else { return false }
            if self.cursor.take(":") {
                guard self.readClock(hours: quantity, sign: sign) else { return false }
            } else if self.cursor.take("-") {
                guard let months = self.cursor.takeNumber(limit: 2), months < 12, quantity % Self.one == 0 else {
                    return false
                }
                self.add(sign * (quantity * 12 + Int128(months) * Self.one), .months(1))
            } else {
                self.cursor.skipSpaces()
                guard let unit = self.unit(), self.add(sign * quantity, unit) else { return false }
            }
            _ = self.cursor.take(",")
            self.cursor.skipSpaces()
            if self.cursor.take(word: "ago") {
                (self.months, self.days, self.microseconds) = (-self.months, -self.days, -self.microseconds)
                return self.cursor.isAtEnd
            }
        } while !self.cursor.isAtEnd
        return true
    }

    private mutating func readClock(hours: Int128, sign: Int128) -> Bool {
        guard hours % Self.one == 0, let minutes = self.cursor.takeNumber(limit: 2), minutes < 60 else { return false }
        var seconds: Int128 = 0
        if self.cursor.take(":") {
            guard let found = self.quantity(), found <= 60 * Self.one else { return false }
            seconds = found
        }
        guard self.cursor.isAtEnd || TextCursor.isSpace(self.cursor.next) else { return false }
        return self.add(sign * ((hours * 60 + Int128(minutes) * Self.one) * 60 + seconds), .microseconds(1_000_000))
    }

    private mutating func readStandardForm() -> Bool {
        var isTime = false
        repeat {
            if self.cursor.take(word: "t") { isTime = true }
            let sign: Int128 = self.cursor.takeSign() ? -1 : 1
            guard let quantity = self.quantity() else { return false }
            let unit: Unit
            switch (Unicode.Scalar(self.cursor.next | 32), isTime) {
            case ("y", false): unit = .months(12)
            case ("m", false): unit = .months(1)
            case ("w", false): unit = .days(7)
            case ("d", false): unit = .days(1)
            case ("h", true): unit = .microseconds(3_600_000_000)
            case ("m", true): unit = .microseconds(60_000_000)
            case ("s", true): unit = .microseconds(1_000_000)
            default: return false
            }
            self.cursor.offset += 1
            guard self.add(sign * quantity, unit) else { return false }
        } while !self.cursor.isAtEnd
        return true
    }

    private mutating func quantity() -> Int128? {
        let whole = self.cursor.takeNumber(limit: 18)
        guard !self.cursor.isAtDigit else { return nil }
        var (value, place) = (Int128(whole ?? 0) * Self.one, Self.one)
        guard self.cursor.take(".") else { return whole == nil ? nil : value }
        let digits = self.cursor.takeDigits()
        for index in 0..<digits.count {
            place /= 10
            value += Int128(digits[index] - 48) * place
        }
        return whole == nil && digits.count == 0 ? nil : value
    }

    /// Consumes a time unit.
    ///
    /// An omitted unit means seconds at the end of the text, and days if a time of day follows.
    private mutating func unit() -> Unit? {
        if self.cursor.isAtEnd { return .microseconds(1_000_000) }
        var ahead = self.cursor
        _ = ahead.takeSign()
        if ahead.takeDigits().count > 0 { return ahead.take(":") ? .days(1) : nil }
        for (names, unit) in Self.units {
            for name in names {
                ahead = self.cursor
                guard ahead.take(word: name) else { continue }
                if name.utf8CodeUnitCount > 1 { _ = ahead.take(word: "s") }
                guard !ahead.isAtLetter else { continue }
                self.cursor = ahead
                return unit
            }
        }
        return nil
    }

    /// Adds a quantity and carries its fraction into smaller units, or returns false if it is far out of range.
    @discardableResult
    private mutating func add(_ quantity: Int128, _ unit: Unit) -> Bool {
        switch unit {
        case .months(1):
            self.months += quantity / Self.one
            return self.add(quantity % Self.one, .days(30))
        case .months(let factor):
            self.months += Self.rounded(quantity * factor)
        case .days(let factor):
            self.days += quantity * factor / Self.one
            return self.add(quantity * factor % Self.one, .microseconds(Int128(Interval.dayMicroseconds)))
        case .microseconds(let factor):
            guard quantity.magnitude < (Self.one << 64).magnitude / factor.magnitude else { return false }
            self.microseconds += Self.rounded(quantity * factor)
        }
        return true
    }

    private static func rounded(_ quantity: Int128) -> Int128 {
        (quantity + quantity.signum() * self.one / 2) / self.one
    }
}

extension TextCursor {
    /// Consumes a time of day, and returns it in microseconds, or nil if it is malformed.
    package mutating func takeTime() -> Int64? { TimeParser.time(&self) }

    /// Consumes an optional offset from UTC, and returns it in microseconds, or nil if it is malformed.
    package mutating func takeZoneOffset() -> Int64? { TimeParser.offset(&self) }
}
