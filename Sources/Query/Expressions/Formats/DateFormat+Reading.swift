internal import Calendars
package import Columns

extension DateFormat {
    /// Parses text, or returns nil if it does not match the pattern or is not a valid date.
    ///
    /// As in PostgreSQL, text for a pattern of `to_char` may have other separators, and may be shorter or longer.
    @inline(__always)
    func read(_ text: Bytes) -> WrittenTime? {
        guard let fixed = self.fixedLayout?.read(text) else { return self.readItems(text) }
        var written = WrittenTime()
        (written.days, written.time) = fixed
        return written
    }

    private func readItems(_ text: Bytes) -> WrittenTime? {
        var reading = DateReading(cursor: TextCursor(trimming: text), syntax: self.syntax)
        guard !reading.cursor.isAtEnd || self.syntax != .template else { return nil }
        for index in self.items.indices {
            if self.syntax == .template, reading.cursor.isAtEnd { break }
            let next = index + 1 < self.items.count ? self.items[index + 1].kind : nil
            guard reading.read(self.items[index], before: next) else { return nil }
        }
        return reading.cursor.isAtEnd || self.syntax == .template ? reading.result() : nil
    }

    /// Appends the ISO form of a date or timestamp, or returns false if the text does not match the pattern.
    package func rewrite(_ text: Bytes, hasTime: Bool, to output: inout TextWriter) -> Bool {
        guard let written = self.read(text), written.zoneName == nil, let days = written.days else { return false }
        output.append(days: days, time: hasTime ? written.time : nil)
        if hasTime, let offset = written.offset { output.append(offset: Int(offset / 1_000_000)) }
        return true
    }
}

/// The fields that have been parsed so far.
private struct DateReading {
    var cursor: TextCursor
    let syntax: DateFormat.Syntax
    var written = WrittenTime()
    var year: Int64?
    var century: Int64?
    var hasShortYear = false
    var isBeforeChrist = false
    var month: Int64 = 1
    var day: Int64?
    var dayOfYear: Int64?
    var isISO = false
    var week: (number: Int64, firstDay: Int64)?
    var weekday: Int64?
    var hour: Int64 = 0
    var isAfternoon: Bool?
    var offsetSign: Int64 = 1

    /// The microseconds since the start of the hour.
    var microseconds: Int64 = 0

    mutating func result() -> WrittenTime? {
        if let isAfternoon = self.isAfternoon {
            guard (1...12).contains(self.hour) else { return nil }
            self.hour = self.hour % 12 + (isAfternoon ? 12 : 0)
        }
        self.written.time = self.hour * 3_600_000_000 + self.microseconds
        self.written.days = self.written.days ?? self.days
        self.written.resolveAbbreviation()
        return self.written.days == nil ? nil : self.written
    }

    private var days: Int64? {
        var year = self.year ?? (self.syntax == .file ? 1_970 : 1_900)
        if let century = self.century, self.year == nil || self.hasShortYear {
            year = (century - 1) * 100 + ((self.year ?? 1) - 1).flooredRemainder(100) + 1
        }
        let date = CivilDate(year: self.isBeforeChrist ? 1 - year : year, month: self.month, day: self.day ?? 1)
        guard year != 0, date.isValid else { return nil }
        // The first week of an ISO year starts on the first Monday from 29 December on.
        let start = CivilDate(year: date.year, month: 1, day: 1).days - (self.isISO ? 3 : 0)
        if self.isISO || self.week != nil, self.day == nil {
            let (number, firstDay) = self.week ?? (1, 1)
            let first = start + (firstDay - DatePart.dayofweek.value(days: start)).flooredRemainder(7)
            let weekday = ((self.weekday ?? firstDay) - firstDay).flooredRemainder(7)
            return first + (self.dayOfYear.map { $0 - 1 } ?? (number - 1) * 7 + weekday)
        }
        guard let day = self.dayOfYear else { return date.days }
        return CivilDate(days: start + day - 1).year == date.year ? start + day - 1 : nil
    }

    mutating func read(_ item: DateFormat.Item, before next: DateFormat.Kind?) -> Bool {
        if case .byte(let byte) = item.kind { return self.read(byte: byte, before: next) }
        if self.syntax == .template || item.padding == 32 { self.cursor.skipSpaces() }
        switch item.kind {
        case .number(let quantity, let width): return self.read(quantity, width: width, item, before: next)
        case .fraction:
            guard self.cursor.isAtDigit else { return false }
            self.microseconds += self.cursor.takeMillionths()
        case .name(let part, let isShort): return self.readName(part, isShort: isShort)
        case .romanMonth:
            guard let index = CalendarNames.romanMonths.lastIndex(where: { self.cursor.take(word: $0) }) else {
                return false
            }
            self.month = Int64(index + 1)
        case .meridiem(let hasDots):
            self.isAfternoon = self.cursor.take(word: DateFormat.meridiem(isAfternoon: true, hasDots))
            return self.isAfternoon == true || self.cursor.take(word: DateFormat.meridiem(isAfternoon: false, hasDots))
        case .era(let hasDots):
            self.isBeforeChrist = self.cursor.take(word: DateFormat.era(isCurrent: false, hasDots))
            return self.isBeforeChrist || self.cursor.take(word: DateFormat.era(isCurrent: true, hasDots))
        case .groupedYear:
            guard let thousands = self.cursor.takeNumber(limit: 3), self.cursor.take(","),
                let rest = self.cursor.takeNumber(limit: 3)
            else { return false }
            self.year = thousands * 1_000 + rest
        case .offsetHour:
            self.offsetSign = self.cursor.takeSign() ? -1 : 1
            guard let hours = self.cursor.takeNumber(limit: 2), hours < 24 else { return false }
            self.written.offset = self.offsetSign * hours * 3_600_000_000
        case .offset, .zoneName:
            let start = self.cursor.offset
            guard let offset = self.cursor.takeZoneOffset() else { return false }
            if self.cursor.offset > start {
                if self.written.offset == nil || offset != 0 { self.written.offset = offset }
            } else if item.kind == .zoneName, self.cursor.isAtLetter {
                self.written.readZone(&self.cursor)
            }
            return self.cursor.offset > start || self.syntax != .file
        case .byte: break
        }
        return true
    }

    private mutating func read(byte: UInt8, before next: DateFormat.Kind?) -> Bool {
        let start = self.cursor.offset
        if TextCursor.isSpace(byte) {
            self.cursor.skipSpaces()
            if self.syntax != .template {
                return self.cursor.offset > start || self.syntax != .file
                    || start > 0 && TextCursor.isSpace(self.cursor.bytes[start - 1])
            }
        } else if !self.cursor.isAtEnd, self.cursor.take(Unicode.Scalar(byte)) {
            return true
        }
        guard self.syntax == .template else { return false }
        self.cursor.skipSpaces()
        switch next {
        case .offset, .offsetHour, .zoneName: return true
        case .byte(self.cursor.next): return true
        default: break
        }
        // A letter in the pattern skips any character, and a separator skips any separator.
        let isLetter = (97...122).contains(byte | 32) && self.cursor.offset == start
        if !self.cursor.isAtEnd, isLetter || !(self.cursor.isAtDigit || self.cursor.isAtLetter) {
            self.cursor.offset += 1
        }
        return true
    }

    private mutating func readName(_ part: DatePart, isShort: Bool) -> Bool {
        let names = part == .month ? CalendarNames.months : CalendarNames.weekdays
        guard self.cursor.rest.count >= 3, let index = CalendarNames.index(of: self.cursor.rest.prefix(3), in: names)
        else { return false }
        if part == .month { self.month = Int64(index + 1) } else { self.weekday = Int64(index) }
        if !isShort || self.syntax == .file, self.cursor.take(word: names[index]) { return true }
        self.cursor.offset += 3
        return isShort || self.syntax == .file
    }

    private mutating func read(
        _ quantity: DateFormat.Quantity,
        width: Int,
        _ item: DateFormat.Item,
        before next: DateFormat.Kind?
    ) -> Bool {
        var limit = self.syntax == .template ? 9 : width
        switch next {
        case .number, .fraction, .byte(48...57): limit = width
        default: break
        }
        let start = self.cursor.offset
        guard var value = self.cursor.takeNumber(limit: limit) else { return false }
        let length = self.cursor.offset - start
        for _ in 0..<2 where item.ordinal != nil && self.cursor.isAtLetter { self.cursor.offset += 1 }
        switch quantity {
        case .part(let part): return self.set(part, to: value) && (self.syntax != .file || part != .year || length == 4)
        case .last(let part):
            self.hasShortYear = length < 4
            if length < 4 { value += value < 69 ? 2_000 : value < 100 ? 1_900 : value < 520 ? 2_000 : 1_000 }
            return self.set(part, to: value)
        case .hour12:
            if self.syntax != .file { self.isAfternoon = self.isAfternoon ?? false }
            return self.set(.hour, to: value)
        case .secondOfDay:
            self.microseconds += value * 1_000_000
            return value < 86_400
        case .julianDay: self.written.days = value - DateFormat.julianEpoch
        case .weekOfMonth: self.day = self.day ?? value * 7 - 6
        case .weekOfYear: self.dayOfYear = value * 7 - 6
        case .isoDayOfYear:
            (self.dayOfYear, self.isISO) = (value, true)
            return (1...371).contains(value)
        case .offsetMinute:
            self.written.offset = (self.written.offset ?? 0) + self.offsetSign * value * 60_000_000
            return value < 60
        case .americanWeek, .americanWeekYear: return false
        case .weekdayFromOne: self.weekday = value - 1
        case .week(let firstDay):
            self.week = (value, firstDay)
            return value <= 53
        }
        return true
    }

    /// Sets a field, or returns false if the value is out of range.
    private mutating func set(_ part: DatePart, to value: Int64) -> Bool {
        // Files may contain 24:00 and leap seconds.
        let extra: Int64 = self.syntax == .file && part != .minute ? 1 : 0
        switch part {
        case .year: self.year = value
        case .isoyear: (self.year, self.isISO) = (value, true)
        case .century: self.century = value
        case .month: self.month = value
        case .day: self.day = value
        case .dayofyear: self.dayOfYear = value
        case .dayofweek, .isodow: self.weekday = value
        case .week:
            (self.week, self.isISO) = ((value, 1), true)
            return (1...53).contains(value)
        case .hour:
            self.hour = value
            return value < 24 + extra
        case .minute, .second:
            self.microseconds += value * (part.microseconds ?? 0)
            return value < 60 + extra
        default: break
        }
        return true
    }
}
