internal import Calendars
internal import FluentSyntax

extension TimePattern {
    /// Formats a local time and appends it to the buffer.
    ///
    /// The time is in the zone of `clock`, or in UTC if `clock` is nil. `day` is the local day number, counted from
    /// 1970-01-01.
    func append(_ time: CalendarTime, day: Int64, clock: ZoneClock?, to buffer: inout ByteBuffer) {
        for field in self.fields {
            switch field {
            case .literal(let byte): buffer.append(byte)
            case .year(let isShort): buffer.append(isShort ? time.year % 100 : time.year, digits: isShort ? 2 : 4)
            case .month(let isPadded): buffer.append(time.month, digits: isPadded ? 2 : 1)
            case .day(let isPadded): buffer.append(time.day, digits: isPadded ? 2 : 1)
            case .hour(let isPadded): buffer.append(time.hour, digits: isPadded ? 2 : 1)
            case .halfDayHour(let isPadded): buffer.append((time.hour + 11) % 12 + 1, digits: isPadded ? 2 : 1)
            case .minute(let isPadded): buffer.append(time.minute, digits: isPadded ? 2 : 1)
            case .second(let isPadded): buffer.append(time.second, digits: isPadded ? 2 : 1)
            case .halfDay: buffer.append(time.hour < 12 ? "AM" : "PM")
            case .fraction(let count): buffer.append(fractionOf: time, digits: count)
            case .decimals(let separator, let count):
                buffer.append(separator)
                buffer.append(fractionOf: time, digits: count)
            case .monthName(let isFull): buffer.append(CalendarTime.monthNames[time.month - 1], isFull: isFull)
            case .weekday(let isFull):
                buffer.append(CalendarTime.weekdayNames[CalendarTime.weekday(ofDay: day)], isFull: isFull)
            case .offset(let hasMinutes, let hasColon, let hasLetter):
                let offset = clock?.offset ?? 0
                if offset == 0, hasLetter {
                    buffer.append(UInt8(ascii: "Z"))
                } else {
                    buffer.append(offset: offset, hasMinutes: hasMinutes, hasColon: hasColon)
                }
            case .zoneAbbreviation: buffer.append(utf8: clock?.abbreviation ?? "UTC")
            case .zoneName: buffer.append(utf8: clock?.rules.name ?? "UTC")
            }
        }
    }
}

extension ByteBuffer {
    fileprivate mutating func append(_ number: Int, digits: Int) {
        var digitCount = 1
        var rest = number / 10
        while rest > 0 {
            digitCount += 1
            rest /= 10
        }
        for _ in digitCount..<max(digitCount, digits) { self.append(0x30) }
        NumberText.append(magnitude: UInt64(number), to: &self)
    }

    /// Appends fractional seconds.
    ///
    /// Digits beyond microsecond precision are written as zeros.
    fileprivate mutating func append(fractionOf time: CalendarTime, digits count: Int) {
        var fraction: Int = time.millisecond * 1_000 + time.microsecond
        for _ in min(count, 6)..<6 { fraction /= 10 }
        self.append(fraction, digits: min(count, 6))
        for _ in 6..<max(count, 6) { self.append(0x30) }
    }

    fileprivate mutating func append(_ name: String, isFull: Bool) {
        for byte in name.utf8.prefix(isFull ? .max : 3) { self.append(byte) }
    }

    /// Appends a UTC offset.
    ///
    /// Seconds are included if the offset has any, because the text would otherwise denote a different time.
    fileprivate mutating func append(offset: Int, hasMinutes: Bool, hasColon: Bool) {
        self.append(UInt8(ascii: offset < 0 ? "-" : "+"))
        let minutes = abs(offset) / 60
        self.append(minutes / 60, digits: 2)
        guard hasMinutes || offset % 3_600 != 0 else { return }
        if hasColon { self.append(UInt8(ascii: ":")) }
        self.append(minutes % 60, digits: 2)
        guard offset % 60 != 0 else { return }
        if hasColon { self.append(UInt8(ascii: ":")) }
        self.append(abs(offset) % 60, digits: 2)
    }
}
