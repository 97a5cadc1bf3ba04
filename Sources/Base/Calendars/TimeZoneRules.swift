/// The past and future UTC offsets of a time zone, as recorded in `/usr/share/zoneinfo`.
///
/// Source: RFC 8536, "The Time Zone Information Format (TZif)".
@usableFromInline
package struct TimeZoneRules: Hashable, Sendable {
    /// The offset and abbreviation that apply from one transition to the next.
    @usableFromInline package struct ClockType: Hashable, Sendable {
        /// The offset from UTC in seconds.
        @usableFromInline package let offset: Int
        package let abbreviation: String
    }

    /// The interval between two transitions, in seconds since 1970, together with its UTC offset and abbreviation.
    @usableFromInline package struct Period: Hashable, Sendable {
        @usableFromInline package var start: Int64
        /// The first second after the period.
        @usableFromInline package var end: Int64
        @usableFromInline package var type: ClockType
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
    package private(set) var types: [ClockType] = []
    /// The rule that applies after the last transition.
    private var rule: YearlyClockRule?

    /// The maximum size of a time zone file.
    ///
    /// Real files are smaller than 4 KiB.
    package static let byteLimit = 64 << 10

    /// The earliest and latest supported times, in seconds.
    ///
    /// They still fit in 64 bits when converted to milliseconds.
    package static let beginning: Int64 = -(1 << 50)
    package static let end: Int64 = 1 << 50

    /// An exclusive upper bound on the offset from UTC, in seconds.
    package static let offsetLimit = 26 * 3_600

    /// The offset from UTC in seconds outside daylight saving time, according to the latest rule.
    package var standardOffset: Int { (self.rule?.standard ?? self.types[self.types.count - 1]).offset }

    /// Whether the offset never changes.
    package var isFixed: Bool { self.changes.isEmpty && self.period(at: 0).end == Self.end }

    /// Creates a zone from a POSIX rule such as `EST5` or `CET-1CEST,M3.5.0,M10.5.0/3`, unless the rule is invalid.
    package init?(rule text: String) {
        guard let rule = YearlyClockRule(Array(text.utf8)) else { return nil }
        self.name = text
        self.types = [rule.standard]
        self.rule = rule
    }

    /// Creates a zone with a fixed offset.
    package init(name: String, offset: Int) {
        self.name = name
        self.types = [ClockType(offset: offset, abbreviation: name)]
    }

    /// Creates a zone whose offset is fixed except during one period.
    package init(name: String, offset: Int, except period: Range<Int64>, offset other: Int) {
        self.name = name
        self.changes = [period.lowerBound, period.upperBound]
        self.types = [offset, other, offset].map { ClockType(offset: $0, abbreviation: name) }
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
    @usableFromInline package func period(at second: Int64) -> Period {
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
    @inlinable package static func second(of milliseconds: Int64) -> Int64 {
        let rest = milliseconds % 1_000
        return (milliseconds - (rest < 0 ? rest + 1_000 : rest)) / 1_000
    }
}
