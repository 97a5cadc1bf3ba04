/// The past and future UTC offsets of a time zone, as recorded in `/usr/share/zoneinfo`.
///
/// Source: RFC 8536, "The Time Zone Information Format (TZif)".
package struct TimeZoneRules: Hashable, Sendable {
    /// The offset and abbreviation that apply from one transition to the next.
    struct ClockType: Hashable, Sendable {
        /// The offset from UTC in seconds.
        let offset: Int
        let abbreviation: String
    }

    /// The interval between two transitions, in seconds since 1970, together with its UTC offset and abbreviation.
    struct Period: Hashable, Sendable {
        var start: Int64
        /// The first second after the period.
        var end: Int64
        var type: ClockType
    }

    /// An error that occurred while reading a time zone file.
    package struct Problem: Error, Hashable, Sendable {
        package let message: String
    }

    package let name: String
    private var changes: [Int64] = []
    /// The offset and abbreviation of each period.
    ///
    /// This array has one more element than ``changes``, because the first element applies before the first transition.
    private var types: [ClockType] = []
    /// The rule that applies after the last transition.
    private var rule: YearlyClockRule?

    /// The maximum size of a time zone file.
    ///
    /// Real files are smaller than 4 KiB.
    package static let byteLimit = 64 << 10

    /// The earliest and latest supported times, in seconds.
    ///
    /// They still fit in 64 bits when converted to milliseconds.
    static let beginning: Int64 = -(1 << 50)
    static let end: Int64 = 1 << 50

    /// Creates a zone with a fixed offset.
    package init(name: String, offset: Int) {
        self.name = name
        self.types = [ClockType(offset: offset, abbreviation: name)]
    }

    /// Parses the contents of a TZif file.
    package init(name: String, data: [UInt8]) throws(Problem) {
        self.name = name
        var reader = TimeZoneReader(data)
        // Skip the leading block of 32-bit times, which exists only for legacy readers.
        let short = try reader.header()
        guard short.version >= 2 else {
            throw Problem(
                message: "it uses format version 1, which cannot represent times after 2038; install a newer tzdata"
            )
        }
        try reader.skip(short.byteCount(timeBytes: 4))
        let header = try reader.header()
        guard header.leapCount == 0 else {
            throw Problem(message: "its times include leap seconds; use the zone name without the right/ prefix")
        }
        (self.changes, self.types) = try reader.table(header)
        self.rule = try reader.rule()
    }

    /// Returns the period that contains a time.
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

    /// Converts milliseconds to seconds, rounding down.
    static func second(of milliseconds: Int64) -> Int64 {
        let rest = milliseconds % 1_000
        return (milliseconds - (rest < 0 ? rest + 1_000 : rest)) / 1_000
    }

    /// Returns the UTC offset that the abbreviation stood for around the given local time, searching up to one year in
    /// each direction.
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

    /// The maximum number of periods to search, which is more than any zone has had in two years.
    private static let searchedPeriodLimit = 32

    /// Returns whether the zone has ever used the given abbreviation for an offset other than `offset`.
    func uses(_ abbreviation: TimeWord, forOtherOffsetThan offset: Int) -> Bool {
        self.types.contains { $0.offset != offset && TimeWord($0.abbreviation) == abbreviation }
    }
}

/// A time zone's rules, with a cache of the most recently used period.
///
/// The cache is effective because successive timestamps are usually close together.
package struct ZoneClock: Sendable {
    package let rules: TimeZoneRules
    private var period: TimeZoneRules.Period

    package init(_ rules: TimeZoneRules) {
        self.rules = rules
        self.period = rules.period(at: 0)
    }

    /// The offset from UTC in seconds at the time last passed to ``set(to:)``.
    var offset: Int { self.period.type.offset }

    var abbreviation: String { self.period.type.abbreviation }

    /// Sets the clock to the given time in milliseconds since 1970, and returns the local time in the same unit.
    @inline(__always)
    package mutating func set(to milliseconds: Int64) -> Int64 {
        let second = TimeZoneRules.second(of: milliseconds)
        if second < self.period.start || second >= self.period.end { self.period = self.rules.period(at: second) }
        return milliseconds + Int64(self.period.type.offset) * 1_000
    }

    /// Returns the first instant with the given local time.
    ///
    /// A local time that falls in a daylight saving gap is moved forward by the length of the gap.
    package func moment(ofLocal local: Int64) -> Int64 {
        // No zone is more than 26 hours from UTC.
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

    /// Converts a local time to an instant like ``moment(ofLocal:)``, but prefers the current offset if the time is
    /// ambiguous.
    func moment(ofLocalKeepingOffset local: Int64) -> Int64 {
        let moment = local - Int64(self.offset) * 1_000
        let second = TimeZoneRules.second(of: moment)
        if second >= self.period.start, second < self.period.end { return moment }
        return self.rules.period(at: second).type.offset == self.offset ? moment : self.moment(ofLocal: local)
    }

    /// Returns the first instant at which the local time is `local` or later.
    func firstMoment(reaching local: Int64) -> Int64 {
        let moment = self.moment(ofLocal: local)
        let period = self.rules.period(at: TimeZoneRules.second(of: moment))
        return moment + Int64(period.type.offset) * 1_000 == local ? moment : period.start * 1_000
    }

    /// The maximum number of transitions to search, which is more than any zone has had in two days.
    private static let changesNearby = 8
}
