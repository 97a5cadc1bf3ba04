/// The time zones that a program names, with their rules: the same wherever its jobs run.
package struct TimeZones: Hashable, Sendable {
    /// The bytes that the rules were read from, by the name of the zone: how they travel.
    package private(set) var data: [String: [UInt8]] = [:]
    private var rules: [String: TimeZoneRules] = [:]

    package static let advice =
        "write one like \"Europe/Berlin\", \"UTC\" or \"+01:00\"; "
        + "one that a job computes must be written somewhere in the program"

    package init() {}

    /// Leaves out what can't be read: whoever loads them says so.
    package init(data: [String: [UInt8]]) {
        for (name, bytes) in data {
            guard let rules = try? TimeZoneRules(name: name, data: bytes) else { continue }
            self.data[name] = bytes
            self.rules[name] = rules
        }
    }

    /// The rules of a zone; also of `UTC` and of offsets such as `+01:00`, which everybody knows.
    package func rules(named name: String) -> TimeZoneRules? {
        self.rules[name] ?? Self.offset(of: name).map { TimeZoneRules(name: name, offset: $0) }
    }

    /// Seconds ahead of UTC, for names that say them.
    package static func offset(of name: String) -> Int? {
        if ["UTC", "GMT", "Z", "Etc/UTC", "Etc/GMT"].contains(name) { return 0 }
        var offset: Int?
        var name = name
        let isRead = name.withUTF8 { buffer -> Bool in
            guard let start = buffer.baseAddress else { return false }
            var cursor = unsafe TimeCursor(Bytes(start: start, count: buffer.count))
            return cursor.zoneOffset(into: &offset) && cursor.isAtEnd
        }
        return isRead ? offset : nil
    }
}
