internal import Calendars
internal import Columns

/// A date or time in any of the spellings that `CAST` accepts, such as `1/8/1999` or `Jan 8, 1999 4:05 PM PST`.
struct WrittenTime {
    private typealias Number = (value: Int64, length: Int)

    var days: Int64?
    var time: Int64?

    /// The offset from UTC in microseconds.
    var offset: Int64?
    var zoneName: Bytes?

    private var numbers: (Number, Number, Number) = ((0, 0), (0, 0), (0, 0))
    private var numberCount = 0
    private var month: Int64?
    private var isAfternoon: Bool?
    private var isBeforeChrist = false
    private var isInMoscow = false
    private var order = DateOrder.monthFirst

    /// The maximum length of the text, beyond which it is invalid.
    private static let lengthLimit = 128

    init() {}

    init?(_ text: Bytes, order: DateOrder = .monthFirst) {
        self.order = order
        var cursor = TextCursor(trimming: text)
        guard cursor.rest.count <= Self.lengthLimit, cursor.isAtDigit || cursor.isAtLetter else { return nil }
        guard !cursor.rest.spells("epoch") else {
            (self.days, self.offset) = (0, 0)
            return
        }
        while !cursor.isAtEnd {
            guard self.readToken(&cursor) else { return nil }
        }
        if let isAfternoon = self.isAfternoon {
            let half = Interval.dayMicroseconds / 2
            guard let time = self.time, time < half + 3_600_000_000 else { return nil }
            self.time = time % half + (isAfternoon ? half : 0)
        }
        guard self.fieldCount > 0 else { return }
        guard let date = self.date, date.isValid else { return nil }
        self.days = date.days
        self.resolveAbbreviation()
    }

    /// Applies the offset that the abbreviation of the zone had on the date.
    mutating func resolveAbbreviation() {
        guard self.isInMoscow, let instant = self.instant(in: nil) else { return }
        self.offset = Int64(ZoneAbbreviations.moscow.period(at: instant / 1_000_000).type.offset) * 1_000_000
    }

    /// Whether the date is in the order of ISO 8601, which is all that `TRY_CAST` accepts.
    var isStandard: Bool { self.numbers.0.length >= 4 && self.month == nil && self.isAfternoon == nil }

    var local: Int64? { self.days.flatMap { CivilDate.timestamp(days: $0, time: self.time ?? 0) } }

    /// Returns the instant, taking a time without an offset to be in the given zone, or in UTC.
    func instant(in zone: Zone?) -> Int64? {
        guard let zone, self.offset == nil else { return self.local?.checkedSum(-(self.offset ?? 0)) }
        return self.local.flatMap(zone.instant)
    }

    /// Returns the value in UTC, or nil if that requires the rules of a zone.
    func value(as type: SQLType) -> Int64? {
        guard self.zoneName == nil || (type != .timestamptz && self.zoneName?.find(Bytes("/")) != nil) else {
            return nil
        }
        return type == .date
            ? self.days : type == .time ? self.time : type == .timestamp ? self.local : self.instant(in: nil)
    }

    private var fieldCount: Int { self.numberCount + (self.month == nil ? 0 : 1) }

    private var date: CivilDate? {
        guard self.fieldCount == 3 else { return nil }
        let (first, second, third) = self.numbers
        let isYearFirst = first.length > 2 || self.order == .yearFirst && second.length <= 2
        var (year, month, day) = isYearFirst ? (first, second.value, third) : (third, first.value, second)
        if !isYearFirst, self.order == .dayFirst { (month, day) = (second.value, first) }
        if let named = self.month {
            (year, month, day) = isYearFirst ? (first, named, second) : (second, named, first)
        }
        if year.length <= 2, !self.isBeforeChrist { year.value += year.value < 70 ? 2_000 : 1_900 }
        guard year.value > 0 else { return nil }
        return CivilDate(year: self.isBeforeChrist ? 1 - year.value : year.value, month: month, day: day.value)
    }

    private mutating func readToken(_ cursor: inout TextCursor) -> Bool {
        if cursor.isAtDigit { return self.readNumber(&cursor) }
        if cursor.isAtLetter { return self.readWord(&cursor) }
        let byte = Unicode.Scalar(cursor.next)
        if byte == "+" || byte == "-", self.fieldCount == 3 || self.time != nil {
            guard self.offset == nil, self.zoneName == nil else { return false }
            self.offset = cursor.takeZoneOffset()
            return self.offset != nil
        }
        cursor.offset += 1
        let isSeparator = self.fieldCount < 3 && self.time == nil && (byte == "-" || byte == "/" || byte == ".")
        return isSeparator || byte == "," || TextCursor.isSpace(UInt8(byte.value))
    }

    private mutating func readNumber(_ cursor: inout TextCursor) -> Bool {
        let start = cursor.offset
        guard let value = cursor.takeNumber(limit: 8), !cursor.isAtDigit else { return false }
        let length = cursor.offset - start
        if cursor.take(":") {
            guard self.time == nil else { return false }
            cursor.offset = start
            self.time = cursor.takeTime()
            return self.time != nil
        }
        if self.fieldCount == 3 {
            let clock = length == 4 ? value * 100 : value
            let (hour, minute, second) = (clock / 10_000, clock / 100 % 100, clock % 100)
            guard self.time == nil, length == 4 || length == 6, hour < 24, minute < 60, second < 60 else {
                return false
            }
            let seconds = (hour * 60 + minute) * 60 + second
            self.time = seconds * 1_000_000 + (cursor.take(".") ? cursor.takeMillionths() : 0)
        } else if self.fieldCount == 0, length == 8 {
            self.numbers = ((value / 10_000, 3), (value / 100 % 100, 2), (value % 100, 2))
            self.numberCount = 3
        } else {
            switch self.numberCount {
            case 0: self.numbers.0 = (value, length)
            case 1: self.numbers.1 = (value, length)
            default: self.numbers.2 = (value, length)
            }
            self.numberCount += 1
        }
        return true
    }

    private mutating func readWord(_ cursor: inout TextCursor) -> Bool {
        let start = cursor.offset
        while cursor.isAtLetter { cursor.offset += 1 }
        let word = cursor.bytes[start..<cursor.offset]
        if let index = CalendarNames.index(of: word, in: CalendarNames.months) {
            return exchange(&self.month, with: Int64(index + 1)) == nil
        }
        if word.spells("am") || word.spells("pm") { return exchange(&self.isAfternoon, with: word.spells("pm")) == nil }
        if word.spells("bc") { return !exchange(&self.isBeforeChrist, with: true) }
        if word.spells("t") { return cursor.isAtDigit }
        if word.spells("ad") || word.spells("at") || CalendarNames.index(of: word, in: CalendarNames.weekdays) != nil {
            return true
        }
        guard self.offset == nil, self.zoneName == nil, self.fieldCount == 3 || self.time != nil else { return false }
        cursor.offset = start
        self.readZone(&cursor)
        return true
    }

    /// Consumes the name or abbreviation of a zone.
    mutating func readZone(_ cursor: inout TextCursor) {
        let start = cursor.offset
        while cursor.isAtLetter || cursor.isAtDigit || "/_+-:".utf8.contains(cursor.next) { cursor.offset += 1 }
        let name = cursor.bytes[start..<cursor.offset]
        self.offset = ZoneAbbreviations.offset(of: name).map { Int64($0) * 1_000_000 }
        if self.offset == nil { self.zoneName = name }
        self.isInMoscow = name.spells("msk")
    }
}

/// The English names of months and weekdays, in lower case.
enum CalendarNames {
    static let months: [StaticString] = [
        "january", "february", "march", "april", "may", "june", "july", "august", "september", "october", "november",
        "december",
    ]
    static let weekdays: [StaticString] = [
        "sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday",
    ]
    static let romanMonths: [StaticString] = ["i", "ii", "iii", "iv", "v", "vi", "vii", "viii", "ix", "x", "xi", "xii"]

    /// Returns the index of the name that starts with a word of at least three letters, ignoring case.
    static func index(of word: Bytes, in names: [StaticString]) -> Int? {
        guard word.count >= 3 else { return nil }
        return names.firstIndex { name in
            word.count <= name.utf8CodeUnitCount && (0..<word.count).allSatisfy { word[$0] | 32 == Bytes(name)[$0] }
        }
    }
}
