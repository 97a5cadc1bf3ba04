internal import FluentSyntax

extension TimePattern {
    /// What a text says that fits exactly, or nil; the names of `zone` are known beside those that mean one everywhere.
    func reading(of text: Bytes, in zone: TimeZoneRules?) -> TimeReading? {
        var reader = PatternReader(text, zone)
        for field in self.fields {
            guard reader.read(field) else { return nil }
        }
        return reader.reading
    }
}

/// Reads the fields of a ``TimePattern`` one after the other.
private struct PatternReader {
    private var cursor: TimeCursor
    private let zone: TimeZoneRules?
    private var time = CalendarTime()
    private var offset: Int?
    private var weekday: Int?
    private var halfDayHour: Int?
    private var isAfternoon = false

    init(_ text: Bytes, _ zone: TimeZoneRules?) {
        self.cursor = TimeCursor(text)
        self.zone = zone
    }

    /// Nil where something is left, or the parts are no time together.
    var reading: TimeReading? {
        var time = self.time
        if let hour = self.halfDayHour {
            guard (1...12).contains(hour) else { return nil }
            time.hour = hour % 12 + (self.isAfternoon ? 12 : 0)
        }
        guard self.cursor.isAtEnd, let local = time.milliseconds else { return nil }
        if let weekday = self.weekday, weekday != CalendarTime.weekday(ofDay: CalendarTime.day(of: local)) {
            return nil
        }
        return TimeReading(local: local, offset: self.offset)
    }

    mutating func read(_ field: TimePattern.Field) -> Bool {
        switch field {
        case .literal(UInt8(ascii: " ")): return self.cursor.takeSpaces()
        case .literal(let byte): return self.cursor.take(byte)
        case .year(let isShort):
            guard self.cursor.digits(isShort ? 2 : 4, into: &self.time.year) else { return false }
            if isShort { self.time.year = CalendarTime.fullYear(self.time.year) }
            return true
        case .month(let isPadded): return self.cursor.number(isPadded, into: &self.time.month)
        case .day(let isPadded): return self.cursor.number(isPadded, into: &self.time.day)
        case .hour(let isPadded): return self.cursor.number(isPadded, into: &self.time.hour)
        case .minute(let isPadded): return self.cursor.number(isPadded, into: &self.time.minute)
        case .second(let isPadded): return self.cursor.number(isPadded, into: &self.time.second)
        case .halfDayHour(let isPadded):
            var hour = 0
            guard self.cursor.number(isPadded, into: &hour) else { return false }
            self.halfDayHour = hour
            return true
        case .halfDay:
            let word = self.cursor.word()
            self.isAfternoon = word == .afternoon
            return self.isAfternoon || word == .morning
        case .fraction(let count):
            return self.cursor.digitCount >= count && self.cursor.fraction(count, into: &self.time.millisecond)
        case .monthName(let isFull):
            guard let place = self.cursor.name(isFull, in: TimeWord.months) else { return false }
            self.time.month = place + 1
            return true
        case .weekday(let isFull):
            self.weekday = self.cursor.name(isFull, in: TimeWord.weekdays)
            return self.weekday != nil
        case .offset:
            if self.cursor.take(UInt8(ascii: "Z")) { self.offset = 0 }
            return self.offset != nil || self.cursor.zoneOffset(into: &self.offset)
        case .zoneAbbreviation, .zoneName: return self.readZone()
        }
    }

    /// A name or an offset.
    private mutating func readZone() -> Bool {
        if self.cursor.next == UInt8(ascii: "+") || self.cursor.next == UInt8(ascii: "-") {
            return self.cursor.zoneOffset(into: &self.offset)
        }
        // The zone that is meant anyway says more than an offset.
        if let zone = self.zone, self.cursor.take(zone.name) { return true }
        let start = self.cursor
        guard let word = self.cursor.word() else { return false }
        self.offset =
            self.zone?.offset(abbreviated: start.text.slice(start.offset, self.cursor.offset)) ?? word.zoneOffset
        return self.offset != nil
    }
}

extension TimeCursor {
    /// One or more, of which several in a pattern are one: old programs pad days with them, as in `Feb  9`.
    fileprivate mutating func takeSpaces() -> Bool {
        let start = self.offset
        self.skipSpaces()
        return self.offset > start || start > 0 && self.text[start - 1] == UInt8(ascii: " ")
    }

    fileprivate mutating func number(_ isPadded: Bool, into number: inout Int) -> Bool {
        isPadded ? self.digits(2, into: &number) : self.oneOrTwoDigits(into: &number)
    }

    /// So many digits of a second's fraction.
    fileprivate mutating func fraction(_ count: Int, into milliseconds: inout Int) -> Bool {
        var digits = 0
        guard self.digits(count, into: &digits) else { return false }
        for _ in count..<max(count, 3) { digits *= 10 }
        for _ in 3..<max(count, 3) { digits /= 10 }
        milliseconds = digits
        return true
    }

    /// The place of the name that comes next: as long as the pattern says, since other letters may follow.
    fileprivate mutating func name(_ isFull: Bool, in names: [(short: TimeWord, full: TimeWord)]) -> Int? {
        for (index, name) in names.enumerated() where self.take(isFull ? name.full : name.short) { return index }
        return nil
    }

    private mutating func take(_ name: TimeWord) -> Bool {
        var word = TimeWord()
        for index in 0..<name.count { _ = word.append(self.byte(after: index) | 0x20) }
        guard word == name else { return false }
        self.skip(name.count)
        return true
    }

    fileprivate mutating func take(_ name: String) -> Bool {
        let bytes = name.utf8
        guard !bytes.isEmpty, zip(0..., bytes).allSatisfy({ self.byte(after: $0) == $1 }) else { return false }
        self.skip(bytes.count)
        return true
    }
}
