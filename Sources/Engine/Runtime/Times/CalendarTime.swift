internal import Calendars

/// A local date and time of day in the Gregorian calendar, without a time zone.
struct CalendarTime: Hashable {
    var year = 1_970
    var month = 1
    var day = 1
    var hour = 0
    var minute = 0
    var second = 0
    var millisecond = 0

    /// The microseconds within the millisecond.
    var microsecond = 0

    static let millisecondsPerDay: Int64 = 86_400_000

    static let monthNames = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November",
        "December",
    ]

    /// The names of the weekdays, starting with Thursday, which was the first day of 1970.
    static let weekdayNames = ["Thursday", "Friday", "Saturday", "Sunday", "Monday", "Tuesday", "Wednesday"]

    init() {}

    /// Converts local milliseconds since 1970 to a date and time.
    ///
    /// Returns nil outside the years 0 to 9999.
    init?(milliseconds: Int64) {
        guard Self.isNear(milliseconds) else { return nil }
        let days = Self.day(of: milliseconds)
        var rest = Int(milliseconds - days * Self.millisecondsPerDay)
        let date = CivilDate(days: days)
        (self.year, self.month, self.day) = (Int(date.year), Int(date.month), Int(date.day))
        guard (0...9_999).contains(self.year) else { return nil }
        self.millisecond = rest % 1_000
        rest /= 1_000
        self.second = rest % 60
        rest /= 60
        self.minute = rest % 60
        self.hour = rest / 60
    }

    /// Returns whether a timestamp could fall within the years 0 to 9999 in some time zone.
    ///
    /// Arithmetic on such a time cannot overflow.
    static func isNear(_ milliseconds: Int64) -> Bool {
        (-800_000 * self.millisecondsPerDay..<3_000_000 * self.millisecondsPerDay).contains(milliseconds)
    }

    /// The local milliseconds since 1970, or nil if a component is out of range, as in 30 February.
    var milliseconds: Int64? {
        guard (1...12).contains(self.month), (1...Self.dayCount(self.year, self.month)).contains(self.day),
            (0...23).contains(self.hour), (0...59).contains(self.minute), (0...59).contains(self.second)
        else { return nil }
        let seconds = Int64((self.hour * 60 + self.minute) * 60 + self.second)
        return (Self.days(self.year, self.month, self.day) * 86_400 + seconds) * 1_000 + Int64(self.millisecond)
    }

    /// Returns the number of days from 1970-01-01 to a valid date.
    static func days(_ year: Int, _ month: Int, _ day: Int) -> Int64 {
        CivilDate(year: Int64(year), month: Int64(month), day: Int64(day)).days
    }

    /// Returns the day number of the given time, counted from 1970-01-01.
    static func day(of milliseconds: Int64) -> Int64 {
        milliseconds >= 0
            ? milliseconds / self.millisecondsPerDay : -((-(milliseconds + 1)) / self.millisecondsPerDay) - 1
    }

    /// Returns the index of a day's weekday in ``weekdayNames``.
    static func weekday(ofDay day: Int64) -> Int { Int((day % 7 + 7) % 7) }

    static func isLeapYear(_ year: Int) -> Bool { self.dayCount(year, 2) == 29 }

    static func dayCount(_ year: Int, _ month: Int) -> Int {
        Int(CivilDate(year: Int64(year), month: Int64(month), day: 1).daysInMonth)
    }
}
