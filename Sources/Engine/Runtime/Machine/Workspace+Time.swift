internal import Calendars
internal import FluentSyntax

/// The builtins for timestamps, which are milliseconds since 1970 in UTC.
extension Workspace {
    /// Performs `parse-time` or `format-time`, which take a value and optionally a pattern and a time zone.
    mutating func performTime(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        if builtin == .formatTime { return try self.formatTime(arguments) }
        let text = try self.text(arguments[0], builtin)
        var clock: ZoneClock?
        if arguments.count == 3 { clock = try self.clock(arguments[2], builtin) }
        let reading: TimeReading?
        if arguments.count > 1, !arguments[1].has(.nil) {
            let pattern = try self.timePattern(arguments[1], builtin)
            reading = pattern.reading(of: text, in: clock?.rules)
        } else {
            reading = TimeText.reading(of: text)
        }
        return reading?.moment(in: clock).map { Value($0) } ?? .nil
    }

    private mutating func formatTime(_ arguments: Elements) throws(Code) -> Value {
        let milliseconds = try self.milliseconds(arguments[0], .formatTime)
        var pattern = TimeCache.standardPattern
        if arguments.count > 1, !arguments[1].has(.nil) { pattern = try self.timePattern(arguments[1], .formatTime) }
        if arguments.count == 3 { self.times.clock = try self.clock(arguments[2], .formatTime) }
        let hasZone = arguments.count == 3
        guard CalendarTime.isNear(milliseconds),
            case let local = hasZone ? self.times.setClock(to: milliseconds) : milliseconds,
            var time = CalendarTime(milliseconds: local)
        else {
            throw .invalidArgument(
                operation: Builtin.formatTime.name,
                reason: "the year is outside the range 0 to 9999"
            )
        }
        if arguments[0].has(.float) {
            time.microsecond = min(Int(((arguments[0].float - Double(milliseconds)) * 1_000).rounded()), 999)
        }
        self.scratch.removeAll()
        pattern.append(
            time,
            day: CalendarTime.day(of: local),
            clock: hasZone ? self.times.clock : nil,
            to: &self.scratch
        )
        return try self.takeScratch()
    }

    /// Performs `(add-time time amount unit [zone])` or `(truncate-time time unit [zone])`.
    mutating func performCalendar(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        let time = try self.milliseconds(arguments[0], builtin)
        let amount = builtin == .addTime ? try self.integer(arguments[1], builtin) : nil
        let unitIndex = amount == nil ? 1 : 2
        let unit = try self.calendarUnit(arguments[unitIndex], builtin)
        let zone = try self.clock(arguments.count > unitIndex + 1 ? arguments[unitIndex + 1] : .nil, builtin)
        var clock = zone ?? TimeCache.universalClock
        let result = if let amount { clock.adding(amount, unit, to: time) } else { clock.truncating(time, to: unit) }
        // Retain the clock's cached period, because the next record probably falls in the same one.
        if zone != nil { self.times.clock = clock }
        guard let result else {
            throw .invalidArgument(operation: builtin.name, reason: "the year is outside the range 0 to 9999")
        }
        guard amount != nil, arguments[0].has(.float) else { return Value(result) }
        return Value(Double(result) + (arguments[0].float - Double(time)))
    }

    /// Returns the whole milliseconds of a time, which is a float if it has microseconds.
    private func milliseconds(_ time: Value, _ builtin: Builtin) throws(Code) -> Int64 {
        if time.has(.float), let whole = Int64(exactly: time.float.rounded(.down)) { return whole }
        return try self.integer(time, builtin)
    }

    private mutating func calendarUnit(_ value: Value, _ builtin: Builtin) throws(Code) -> CalendarUnit {
        guard value.isText else { throw self.mismatch(builtin, TypeName.symbol, value) }
        if let known = self.times.units.first(where: { value.text.equals($0.name) }) { return known.unit }
        guard let unit = CalendarUnit(name: value.text.string) else {
            let reason = "unknown unit \(value.text.string); \(CalendarUnit.advice)"
            throw .invalidArgument(operation: builtin.name, reason: reason)
        }
        self.times.units.append((value.text.array, unit))
        return unit
    }

    /// Returns the compiled pattern.
    ///
    /// It is cached, because it is usually the same for every record.
    private mutating func timePattern(_ value: Value, _ builtin: Builtin) throws(Code) -> TimePattern {
        let text = try self.text(value, builtin)
        if let known = self.times.pattern, text.equals(self.times.patternText), self.times.patternReader == builtin {
            return known
        }
        let pattern: TimePattern
        do throws(TimePattern.Problem) {
            pattern = try TimePattern(text.array)
            if builtin == .parseTime, let problem = pattern.readingProblem { throw problem }
        } catch {
            let reason = "the pattern \"\(text.string)\" \(error.message); \(error.help)"
            throw .invalidArgument(operation: builtin.name, reason: reason)
        }
        (self.times.pattern, self.times.patternText, self.times.patternReader) = (pattern, text.array, builtin)
        return pattern
    }

    /// Returns the clock for a time zone argument.
    ///
    /// Returns nil, which means UTC, if the argument is nil.
    private mutating func clock(_ value: Value, _ builtin: Builtin) throws(Code) -> ZoneClock? {
        if value.has(.nil) { return nil }
        let text = try self.text(value, builtin)
        if let known = self.times.clock, text.equals(self.times.clockText) { return known }
        guard let rules = self.limits.timeZones.rules(named: text.string) else {
            let reason = "the time zone \"\(text.string)\" is not available; \(TimeZones.advice)"
            throw .invalidArgument(operation: builtin.name, reason: reason)
        }
        let clock = ZoneClock(rules)
        (self.times.clock, self.times.clockText) = (clock, text.array)
        return clock
    }
}

/// A cache of the most recently used time pattern and time zone.
struct TimeCache {
    var pattern: TimePattern?
    var patternText: [UInt8] = []
    /// The builtin for which the cached pattern was validated.
    var patternReader = Builtin.formatTime
    var clock: ZoneClock?
    var clockText: [UInt8] = []
    /// A cache of calendar units, keyed by name.
    ///
    /// Each unit has two spellings.
    var units: [(name: [UInt8], unit: CalendarUnit)] = []

    static let universalClock = ZoneClock(TimeZoneRules(name: "UTC", offset: 0))

    /// The default pattern, which produces `2024-02-29T12:30:00.000Z`.
    static let standardPattern: TimePattern = {
        guard let pattern = try? TimePattern(Array("yyyy-MM-dd'T'HH:mm:ss.SSSXXX".utf8)) else {
            preconditionFailure("the standard time pattern must be valid")
        }
        return pattern
    }()

    mutating func setClock(to milliseconds: Int64) -> Int64 { self.clock?.set(to: milliseconds) ?? milliseconds }
}

extension Bytes {
    func equals(_ other: [UInt8]) -> Bool {
        guard self.count == other.count else { return false }
        return unsafe self.buffer.elementsEqual(other)
    }
}
