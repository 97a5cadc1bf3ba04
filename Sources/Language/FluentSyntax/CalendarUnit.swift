/// A calendar unit accepted by `add-time` and `truncate-time`.
package enum CalendarUnit: String, CaseIterable, Sendable {
    case millisecond, second, minute, hour, day, week, month, quarter, year

    /// Parses the name of a unit in the singular or plural.
    package init?(name: String) {
        self.init(rawValue: name.hasSuffix("s") ? String(name.dropLast()) : name)
    }

    package static let advice = "use one of " + Self.allCases.map { "'" + $0.rawValue }.joined(separator: " ")
}
