internal import Calendars
internal import Columns

/// A converter between instants and local times in microseconds, which returns nil if a result is out of range.
///
/// Isolation: one thread.
package final class Zone {
    private var clock: ZoneClock

    init(_ rules: TimeZoneRules) { self.clock = ZoneClock(rules) }

    /// The offset from UTC in seconds at the instant last passed to ``local(_:)``.
    var offset: Int { self.clock.offset }
    var abbreviation: String { self.clock.abbreviation }

    func local(_ instant: Int64) -> Int64? { Self.convert(instant) { self.clock.set(to: $0) } }

    /// Converts a local time as PostgreSQL does: a skipped time moves forward, and a repeated time is the later one.
    func instant(_ local: Int64) -> Int64? { Self.convert(local) { self.clock.lastMoment(ofLocal: $0) } }

    /// Converts a local time as Java does, for which a repeated time is the earlier one.
    func earlierInstant(_ local: Int64) -> Int64? { Self.convert(local) { self.clock.moment(ofLocal: $0) } }

    package func firstInstant(reaching local: Int64) -> Int64? {
        Self.convert(local) { self.clock.firstMoment(reaching: $0) }
    }
    package func latestLocal(upTo instant: Int64) -> Int64? {
        Self.convert(instant) { self.clock.latestLocal(upTo: $0) }
    }

    /// Adds the months and then the days to the local time, and the rest to the instant.
    func adding(_ step: Interval, to instant: Int64, sign: Int64) -> Int64? {
        func add(months: Int32, days: Int32, to instant: Int64?) -> Int64? {
            guard months != 0 || days != 0 else { return instant }
            let step = Interval(months: Int64(months), days: Int64(days), microseconds: 0)
            return instant.flatMap(self.local).flatMap { step?.added(to: $0, sign: sign) }.flatMap(self.instant)
        }
        let moved = add(months: 0, days: step.days, to: add(months: step.months, days: 0, to: instant))
        return moved.flatMap { Int64(exactly: Int128($0) + Int128(sign) * Int128(step.microseconds)) }
    }

    @inline(__always) private static func convert(_ time: Int64, milliseconds: (Int64) -> Int64) -> Int64? {
        let whole = time.flooredQuotient(1_000)
        return time.checkedSum((milliseconds(whole) - whole) * 1_000)
    }
}

/// The zones that one function call has used.
///
/// Isolation: one thread.
final class ZoneCache {
    /// The maximum number of cached names, at which the cache is emptied.
    private static let countLimit = 2_048

    private let context: TimeContext
    private var zones: [UInt64: (name: [UInt8], zone: Zone)] = [:]
    private var last: (name: [UInt8], zone: Zone)?

    init(for call: Expression) {
        let context: TimeContext? = if case .external(let function) = call.kind { function.zones } else { nil }
        self.context = context ?? TimeContext(nil)
    }

    func zone(named name: Bytes, isJava: Bool = false) -> Zone? {
        func matches(_ known: [UInt8]) -> Bool {
            known.count == name.count && known.indices.allSatisfy { known[$0] == name[$0] }
        }
        if let last = self.last, matches(last.name) { return last.zone }
        let key = (0..<name.count).reduce(UInt64(0)) { $0 &* 1_099_511_628_211 &+ UInt64(name[$1]) }
        self.last = self.zones[key]
        if let last = self.last, matches(last.name) { return last.zone }
        let text = isJava ? self.context.name(ofJava: name.string) : name.string
        guard let rules = self.context.rules(named: text) else { return nil }
        if self.zones.count >= Self.countLimit { self.zones = [:] }
        self.last = (name.array, Zone(rules))
        self.zones[key] = self.last
        return self.last?.zone
    }

    func error(for name: Bytes) -> QueryError { self.context.unknownZone(name.string) }
}

/// The common abbreviations of time zones, with the meanings that PostgreSQL gives them by default.
enum ZoneAbbreviations {
    private static let minutes: [(Int, String)] = [
        (-600, "hst"), (-540, "akst"), (-480, "pst akdt"), (-420, "mst pdt"), (-360, "cst mdt"), (-300, "est cdt cot"),
        (-240, "ast edt"), (-210, "nst"), (-180, "adt brt"), (-150, "ndt"), (-120, "brst"),
        (0, "z zulu ut utc gmt wet"),
        (60, "cet met mez bst wat"), (120, "cest mest mesz eet sast ist"), (180, "eest eat idt msk"), (300, "pkt"),
        (345, "npt"), (420, "ict"), (480, "awst hkt sgt pht myt"), (540, "jst kst"), (570, "acst"), (600, "aest"),
        (630, "acdt"), (660, "aedt"), (720, "nzst"), (780, "nzdt"),
    ]

    /// The rules of `MSK`, which was four hours ahead of UTC from March 2011 to October 2014.
    static let moscow = TimeZoneRules(
        name: "MSK",
        offset: 10_800,
        except: 1_301_180_400..<1_414_274_400,
        offset: 14_400
    )

    private static let offsets: [UInt64: Int] = Dictionary(
        uniqueKeysWithValues: Self.minutes.flatMap { minutes, names in
            names.split(separator: " ").map { (Self.key($0.utf8), minutes * 60) }
        }
    )

    private static func key(_ letters: some Collection<UInt8>) -> UInt64 {
        letters.count > 8 ? 0 : letters.reduce(0) { $0 << 8 | UInt64($1 | 32) }
    }

    /// Returns the offset from UTC in seconds.
    static func offset(of name: String) -> Int? { self.offsets[self.key(name.utf8)] }
    static func offset(of name: Bytes) -> Int? { self.offsets[self.key((0..<name.count).lazy.map { name[$0] })] }
}

extension Row {
    /// Returns the zone that an argument names, or raises an error.
    func zone(_ argument: Int, isJava: Bool = false) -> Zone? { self.zone(named: self.text(argument), isJava: isJava) }

    func zone(named name: Bytes, isJava: Bool = false) -> Zone? {
        if let zone = self.call.zones.zone(named: name, isJava: isJava) { return zone }
        self.call.fail(self.call.zones.error(for: name).at(row: self.index))
        return nil
    }
}

extension Int64 {
    /// Returns the sum, or nil if it overflows.
    @inline(__always) func checkedSum(_ other: Int64) -> Int64? {
        let (sum, overflows) = self.addingReportingOverflow(other)
        return overflows ? nil : sum
    }
}

extension TextWriter {
    /// Appends an offset from UTC in seconds, as in `+01` or `-03:30`.
    mutating func append(offset: Int, hasMinutes: Bool = false) {
        let seconds = UInt64(offset.magnitude)
        self.append(byte: UInt8(ascii: offset < 0 ? "-" : "+"))
        self.append(digits: seconds / 3_600, width: 2)
        guard hasMinutes || seconds % 3_600 != 0 else { return }
        self.append(":")
        self.append(digits: seconds / 60 % 60, width: 2)
        guard seconds % 60 != 0 else { return }
        self.append(":")
        self.append(digits: seconds % 60, width: 2)
    }
}
