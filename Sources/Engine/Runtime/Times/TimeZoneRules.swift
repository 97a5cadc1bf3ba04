/// What the clocks of a place showed and will show, as `/usr/share/zoneinfo` has it.
///
/// Source: RFC 8536, "The Time Zone Information Format (TZif)".
package struct TimeZoneRules: Hashable, Sendable {
    /// What holds from one change to the next.
    struct ClockType: Hashable, Sendable {
        /// Seconds ahead of UTC.
        let offset: Int
        let abbreviation: String
    }

    /// A time between two changes, in seconds since 1970, and what holds in it.
    struct Period: Hashable, Sendable {
        var start: Int64
        /// The first second that isn't in it.
        var end: Int64
        var type: ClockType
    }

    /// What isn't a file of rules, as far as it can be read.
    package struct Problem: Error, Hashable, Sendable {
        package let message: String
    }

    package let name: String
    private var changes: [Int64] = []
    /// One more than ``changes``: the first holds before all of them.
    private var types: [ClockType] = []
    /// What holds behind the last change.
    private var rule: YearlyClockRule?

    /// The largest file has less than 4 KiB.
    package static let byteLimit = 64 << 10

    /// Before and behind all times, and in milliseconds still a number of 64 bits.
    static let beginning: Int64 = -(1 << 50)
    static let end: Int64 = 1 << 50

    /// A zone whose clocks never change.
    package init(name: String, offset: Int) {
        self.name = name
        self.types = [ClockType(offset: offset, abbreviation: name)]
    }

    /// Reads the bytes of a file.
    package init(name: String, data: [UInt8]) throws(Problem) {
        self.name = name
        var reader = TimeZoneReader(data)
        // Times of 32 bits come first, and are there for old programs.
        let short = try reader.header()
        guard short.version >= 2 else {
            throw Problem(message: "it is of version 1, which ends in 2038; install a newer tzdata")
        }
        try reader.skip(short.byteCount(timeBytes: 4))
        let header = try reader.header()
        guard header.leapCount == 0 else {
            throw Problem(message: "its times include leap seconds; write the name without right/")
        }
        (self.changes, self.types) = try reader.table(header)
        self.rule = try reader.rule()
    }

    /// The period that a time lies in.
    func period(at second: Int64) -> Period {
        guard let last = self.changes.last, second < last else {
            let start = self.changes.last ?? Self.beginning
            let type = self.types[self.types.count - 1]
            return self.rule?.period(at: second, from: start) ?? Period(start: start, end: Self.end, type: type)
        }
        var (low, high) = (0, self.changes.count)
        while low < high {
            let middle = (low + high) / 2
            if self.changes[middle] <= second { low = middle + 1 } else { high = middle }
        }
        return Period(
            start: low == 0 ? Self.beginning : self.changes[low - 1],
            end: self.changes[low],
            type: self.types[low]
        )
    }

    /// The second that a time in milliseconds lies in.
    static func second(of milliseconds: Int64) -> Int64 {
        let rest = milliseconds % 1_000
        return (milliseconds - (rest < 0 ? rest + 1_000 : rest)) / 1_000
    }

    /// The offset of the period with this abbreviation that is nearest to a local time, within a year of it.
    ///
    /// The offset of an abbreviation can change: `MSK` was four hours ahead of UTC from 2011 to 2014.
    func offset(of abbreviation: TimeWord, nearLocal local: Int64) -> Int? {
        let second = Self.second(of: local)
        return self.offset(of: abbreviation, near: second, within: Int64(YearlyClockRule.offsetLimit))
            ?? self.offset(of: abbreviation, near: second, within: 366 * 86_400)
    }

    private func offset(of abbreviation: TimeWord, near local: Int64, within seconds: Int64) -> Int? {
        var nearest: (distance: Int64, offset: Int)?
        var period = self.period(at: local - seconds)
        for _ in 0..<Self.searchedPeriodLimit {
            if TimeWord(period.type.abbreviation) == abbreviation {
                let moment = local - Int64(period.type.offset)
                let distance = max(period.start - moment, moment - period.end + 1, 0)
                if distance < nearest?.distance ?? .max { nearest = (distance, period.type.offset) }
            }
            guard period.end <= local + seconds else { break }
            period = self.period(at: period.end)
        }
        return nearest?.offset
    }

    /// More periods than any zone has had in two years.
    private static let searchedPeriodLimit = 32

    /// Whether the zone has ever used an abbreviation for a different offset.
    func uses(_ abbreviation: TimeWord, forOtherOffsetThan offset: Int) -> Bool {
        self.types.contains { $0.offset != offset && TimeWord($0.abbreviation) == abbreviation }
    }
}

/// A zone's rules, and what held at the time that was asked for last: the next one is mostly near.
package struct ZoneClock: Sendable {
    package let rules: TimeZoneRules
    private var period: TimeZoneRules.Period

    package init(_ rules: TimeZoneRules) {
        self.rules = rules
        self.period = rules.period(at: 0)
    }

    /// Seconds ahead of UTC, at the time that ``set(to:)`` was called with last.
    var offset: Int { self.period.type.offset }

    var abbreviation: String { self.period.type.abbreviation }

    /// Moves to a time in milliseconds since 1970, and gives what the clock shows then, in the same unit.
    @inline(__always)
    package mutating func set(to milliseconds: Int64) -> Int64 {
        let second = TimeZoneRules.second(of: milliseconds)
        if second < self.period.start || second >= self.period.end { self.period = self.rules.period(at: second) }
        return milliseconds + Int64(self.period.type.offset) * 1_000
    }

    /// The first time at which the clock shows `local`; where it skips that, the time as far behind the change.
    package func moment(ofLocal local: Int64) -> Int64 {
        // No clock is further from UTC than 26 hours.
        var period = self.rules.period(at: TimeZoneRules.second(of: local) - 93_600)
        var before = period.type.offset
        for _ in 0..<Self.changesNearby {
            let moment = local - Int64(period.type.offset) * 1_000
            if moment < period.end * 1_000 {
                return moment >= period.start * 1_000 ? moment : local - Int64(before) * 1_000
            }
            before = period.type.offset
            period = self.rules.period(at: period.end)
        }
        return local - Int64(before) * 1_000
    }

    /// The start of the period that contains the time last passed to ``set(to:)``, in milliseconds.
    var periodStart: Int64 { self.period.start * 1_000 }

    /// Like ``moment(ofLocal:)``, but a repeated time keeps the current offset if it can.
    func moment(ofLocalKeepingOffset local: Int64) -> Int64 {
        let moment = local - Int64(self.offset) * 1_000
        let second = TimeZoneRules.second(of: moment)
        if second >= self.period.start, second < self.period.end { return moment }
        return self.rules.period(at: second).type.offset == self.offset ? moment : self.moment(ofLocal: local)
    }

    /// The first time at which the clock shows `local` or a later time.
    func firstMoment(reaching local: Int64) -> Int64 {
        let moment = self.moment(ofLocal: local)
        let period = self.rules.period(at: TimeZoneRules.second(of: moment))
        return moment + Int64(period.type.offset) * 1_000 == local ? moment : period.start * 1_000
    }

    /// More than any clock has been changed within two days.
    private static let changesNearby = 8
}
