internal import FluentSyntax
internal import JobPlan

/// Windows one after the other that follow the clocks of a zone: days of 23 and 25 hours, and months.
///
/// A window begins when the clock first shows a multiple of its size, or is set to behind one. Those of an hour or less
/// never last longer than they say: an hour that the clock shows twice is two.
struct ClockGrid: Hashable, Sendable {
    private let length: ClockWindow.Length
    private let offset: Int64
    private let zone: TimeZoneRules

    /// How many of these a sliding window has.
    private let count: Int64

    /// Other rules of the same zone are no other windows: they only begin and end elsewhere from now on.
    var shape: String {
        let count = self.count == 1 ? "" : " in \(self.count)"
        return "window \(self.length) from \(self.offset) by the clock of \(self.zone.name)\(count)"
    }

    /// What clocks are mostly set forward and back by.
    private static let shortLimit: Int64 = 3_600_000

    init(_ window: ClockWindow, in zone: TimeZoneRules) {
        self.length = window.length
        self.offset = window.offset
        self.zone = zone
        self.count = window.count
    }

    /// The end of the last sliding window that holds a time.
    func lastEnd(holding time: Int64) -> Int64 {
        var end = self.window(holding: time).upperBound
        for _ in 1..<self.count { end = self.window(holding: end).upperBound }
        return end
    }

    /// Where the sliding window begins that ends then.
    func start(ofWindowEnding end: Int64) -> Int64 {
        var start = self.window(holding: end - 1).lowerBound
        for _ in 1..<self.count { start = self.window(holding: start - 1).lowerBound }
        return start
    }

    /// The window that a time lies in, as milliseconds since 1970; the end isn't in it.
    func window(holding time: Int64) -> Range<Int64> {
        let period = self.zone.period(at: TimeZoneRules.second(of: time))
        let local = time + Int64(period.type.offset) * 1_000
        if case .span(let size) = self.length, size <= Self.shortLimit {
            let distance = local - self.offset
            var start = time - (distance % size + size) % size
            var end = start + size
            if start < period.start * 1_000, self.isCut(at: period.start, size) { start = period.start * 1_000 }
            if end > period.end * 1_000, self.isCut(at: period.end, size) { end = period.end * 1_000 }
            return start..<end
        }
        var number = self.number(of: local)
        var start = self.moment(self.beginning(of: number))
        var end = self.moment(self.beginning(of: number + 1))
        // Where the clock was set back over the beginning of a window, that one goes on.
        while end <= time {
            number += 1
            (start, end) = (end, self.moment(self.beginning(of: number + 1)))
        }
        // Rules that contradict themselves shall not trap.
        return min(start, time)..<end
    }

    /// Whether windows of a size begin elsewhere after a change of the clock.
    private func isCut(at second: Int64, _ size: Int64) -> Bool {
        let change = self.zone.period(at: second).type.offset - self.zone.period(at: second - 1).type.offset
        return Int64(change) * 1_000 % size != 0
    }

    // MARK: The clock

    /// Which window the clock shows.
    private func number(of local: Int64) -> Int64 {
        let shifted = local - self.offset
        switch self.length {
        case .span(let size): return (shifted - (shifted % size + size) % size) / size
        case .months(let count):
            let month = CalendarTime.month(of: CalendarTime.day(of: shifted))
            return (month - (month % count + count) % count) / count
        }
    }

    /// What the clock shows when a window begins.
    private func beginning(of number: Int64) -> Int64 {
        switch self.length {
        case .span(let size): return number * size + self.offset
        case .months(let count):
            return CalendarTime.firstDay(ofMonth: number * count) * CalendarTime.millisecondsPerDay + self.offset
        }
    }

    /// When the clock first shows a time, or a later one.
    private func moment(_ local: Int64) -> Int64 {
        // No clock is further from UTC than 26 hours, nor changed often within two days.
        var period = self.zone.period(at: TimeZoneRules.second(of: local) - 93_600)
        for _ in 0..<8 {
            let moment = max(local - Int64(period.type.offset) * 1_000, period.start * 1_000)
            if moment < period.end * 1_000 { return moment }
            period = self.zone.period(at: period.end)
        }
        return local - Int64(period.type.offset) * 1_000
    }
}

extension ClockWindow {
    /// - Throws: Nobody knows its zone.
    func grid(_ zones: TimeZones, at range: SourceRange) throws(CompilationError) -> SliceGrid {
        guard let rules = zones.rules(named: self.zone) else {
            let message = "there is no time zone \"\(self.zone)\" here"
            throw CompilationError("unknown-zone", message, help: TimeZones.advice, at: range)
        }
        let size =
            switch self.length {
            case .span(let size): size
            case .months(let count): count * 30 * CalendarTime.millisecondsPerDay
            }
        return SliceGrid(ClockGrid(self, in: rules), size: size * self.count, slide: size)
    }
}

extension CalendarTime {
    /// The month that a day lies in, counted from January 1970.
    fileprivate static func month(of day: Int64) -> Int64 {
        // Twelve months later are 365 days later, or 366: the estimate is one too far at most.
        var month = (day * 4_800 / 146_097) - 1
        while self.firstDay(ofMonth: month + 1) <= day { month += 1 }
        while self.firstDay(ofMonth: month) > day { month -= 1 }
        return month
    }

    fileprivate static func firstDay(ofMonth month: Int64) -> Int64 {
        let inYear = (month % 12 + 12) % 12
        return self.days(1_970 + Int((month - inYear) / 12), Int(inYear) + 1, 1)
    }
}
