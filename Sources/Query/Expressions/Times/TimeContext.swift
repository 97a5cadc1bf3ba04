internal import Calendars
package import Columns
internal import CoreTypes

/// A source of time zone files, which returns the same contents every time.
package protocol ZoneDatabase: Sendable {
    /// The names of the available zones.
    var names: [String] { get }

    /// Returns the official name and the TZif file of a zone, ignoring case.
    func file(named name: String) -> (name: String, data: [UInt8])?
}

/// The time zone and the clock with which expressions are built.
///
/// The context is read only while a statement is bound. An expression that depends on the zone has the zone's name as
/// an argument (`docs/decisions/0127-the-time-zone-is-bound-into-expressions.md`).
package struct TimeContext: Hashable, Sendable {
    let database: (any ZoneDatabase)?

    /// The name of the session's time zone, or nil for UTC.
    package let zone: String?

    package var dateOrder = DateOrder.monthFirst

    /// The value of the literal `'now'`.
    private(set) var nowMicroseconds: Int64?

    private static let scope = TaskLocal(wrappedValue: TimeContext(nil))

    /// The context of the statement that this thread is binding.
    package static var current: TimeContext { self.scope.get() }

    package init(_ database: (any ZoneDatabase)?, zone: String? = nil) {
        self.database = database
        self.zone = zone
    }

    package static func == (left: TimeContext, right: TimeContext) -> Bool { left.zone == right.zone }

    package func hash(into hasher: inout Hasher) { hasher.combine(self.zone) }

    /// Returns a converter for one thread, or nil for UTC.
    package func makeZone() -> Zone? { self.rules.map(Zone.init) }

    /// Returns the context for a statement that starts at the given time.
    package func at(_ nowMicroseconds: Int64) -> TimeContext {
        var copy = self
        copy.nowMicroseconds = nowMicroseconds
        return copy
    }

    /// Runs `body` with this context as the current one.
    package func apply<Value>(_ body: () throws(QueryError) -> Value) throws(QueryError) -> Value {
        try Self.scope.withValue(self) { Result(catching: body) }.get()
    }

    var rules: TimeZoneRules? { self.zone.flatMap { self.rules(named: $0) } }

    /// The name of the session's time zone, as `SHOW TimeZone` prints it.
    package var displayName: String { self.rules?.name ?? "UTC" }

    /// Whether the offset of the session's time zone has ever changed.
    package var hasTransitions: Bool { self.rules?.isFixed == false }

    /// The offset of the session's time zone outside daylight saving time.
    package var standardOffsetMicroseconds: Int64 { Int64(self.rules?.standardOffset ?? 0) * 1_000_000 }

    /// Returns the local time of an instant in the session's time zone.
    package func local(_ instant: Int64) -> Int64 { self.rules.flatMap { Zone($0).local(instant) } ?? instant }

    // MARK: Names

    private static let universalNames = ["utc", "etc/utc", "gmt", "etc/gmt", "z", "zulu", "uct", "universal"]

    /// Returns whether a name always means UTC.
    package static func isUniversal(_ name: String) -> Bool { self.universalNames.contains(name.lowercased()) }

    /// Returns the rules for an abbreviation, a name or a POSIX rule, which are tried in that order as in PostgreSQL.
    ///
    /// A leading colon selects the zone if an abbreviation has the same name, such as `CET`.
    func rules(named name: String) -> TimeZoneRules? {
        guard !Self.isUniversal(name) else { return TimeZoneRules(name: "UTC", offset: 0) }
        if name.uppercased() == ZoneAbbreviations.moscow.name { return ZoneAbbreviations.moscow }
        if let offset = ZoneAbbreviations.offset(of: name) {
            return TimeZoneRules(name: name.uppercased(), offset: offset)
        }
        if let file = self.database?.file(named: String(name.drop { $0 == ":" })) {
            return try? TimeZoneRules(name: file.name, data: file.data)
        }
        return TimeZoneRules(rule: name) ?? (name.first?.isLetter == false ? TimeZoneRules(rule: "UTC" + name) : nil)
    }

    /// Returns the POSIX rule for a number of seconds east of Greenwich, such as `<+05:30>-05:30`.
    static func name(ofOffset seconds: Int) -> String {
        var writer = TextWriter()
        writer.append("<")
        writer.append(offset: seconds)
        writer.append(">")
        writer.append(offset: -seconds)
        return withExtendedLifetime(writer) { writer.bytes.string }
    }

    /// Converts a zone as Java writes it, in which `GMT+08:00` is east of Greenwich, to a name for ``rules(named:)``.
    func name(ofJava text: String) -> String {
        let upper = text.uppercased()
        let rest = upper.dropFirst(upper.hasPrefix("GMT") || upper.hasPrefix("UTC") ? 3 : 0)
        guard rest.first == "+" || rest.first == "-", let rule = TimeZoneRules(rule: "UTC" + rest) else {
            return self.name(preferringZone: text)
        }
        return Self.name(ofOffset: -rule.standardOffset)
    }

    private func name(preferringZone text: String) -> String {
        guard let name = self.database?.file(named: text)?.name else { return text }
        return ZoneAbbreviations.offset(of: name) == nil ? name : ":" + name
    }

    /// Returns the canonical name of the zone that a `SET` statement selects, or nil for UTC.
    package func zone(forSetting text: String, isJava: Bool) throws(QueryError) -> String? {
        guard !Self.isUniversal(text), !["default", "local"].contains(text.lowercased()) else { return nil }
        var name = isJava ? self.name(ofJava: text) : self.name(preferringZone: text)
        if let hours = Double(text), hours.magnitude < 24 { name = Self.name(ofOffset: Int((hours * 3_600).rounded())) }
        guard let rules = self.rules(named: name) else { throw self.unknownZone(text) }
        return rules.isFixed && rules.standardOffset == 0 ? nil : name
    }

    func unknownZone(_ name: String, at range: Range<Int>? = nil) -> QueryError {
        let names = self.database?.names ?? []
        let (shown, city) = (String(name.prefix(60)), "/" + String(name.lowercased().map { $0 == " " ? "_" : $0 }))
        let nearest =
            names.first { $0.lowercased().hasSuffix(city) }
            ?? EditDistance.nearest(to: shown, among: names, limit: shown.count / 4) { Array($0.lowercased().utf8) }
        var help = nearest.map { "did you mean '\($0)'?" } ?? "use a name such as 'Europe/Berlin' or 'UTC'"
        if names.isEmpty { help = "install the package tzdata" }
        if let file = self.database?.file(named: name) {
            do { _ = try TimeZoneRules(name: name, data: file.data) } catch { help = error.message }
        }
        return QueryError("unknown-zone", "there is no time zone '\(shown)'", help: help, at: range)
    }
}
