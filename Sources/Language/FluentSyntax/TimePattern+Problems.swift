/// Checks for patterns that are syntactically valid but would misinterpret a time.
extension TimePattern {
    /// A component of a date and time.
    ///
    /// The cases are ordered from largest to smallest.
    package enum Component: Int, CaseIterable, Sendable {
        case year, month, day, hour, minute, second, fraction

        fileprivate var letters: String { ["yyyy", "MM", "dd", "HH", "mm", "ss", "SSS"][self.rawValue] }
    }

    /// The reason why the pattern can format times but cannot parse them, if any.
    package var readingProblem: Problem? {
        self.confusedLetter ?? self.halfDayProblem ?? self.missingComponent ?? self.ambiguousWidths
    }

    /// Whether the pattern has a month but no year, so that parsed dates fall in 1970.
    var lacksYear: Bool { self.has(.month) && !self.has(.year) }

    /// The error for a pattern letter that has the wrong case, as in `yyyy-mm-dd`, `HH:MM` or `mm:SS`, if any.
    ///
    /// The mistake is detected from the neighbouring fields.
    var confusedLetter: Problem? {
        let indices = self.fields.indices.filter { self.fields[$0].component != nil }
        let components = indices.map { self.fields[$0].component }
        let monthCount = components.count { $0 == .month }
        for (position, index) in indices.enumerated() {
            let previous = components[..<position].last ?? nil
            let next = components[(position + 1)...].first ?? nil
            let touchesDate = [previous, next].contains { $0 == .year || $0 == .day }
            let followsColon = self.fields[..<index].last == .literal(UInt8(ascii: ":"))
            switch self.fields[index] {
            case .minute where previous != .hour && next != .second && touchesDate:
                return Problem(message: "contains the minute field 'mm' inside a date", help: "write MM for the month")
            case .month where previous == .hour && (followsColon || (monthCount > 1 && next != .day)):
                return Problem(message: "contains the month field 'MM' after the hour", help: "write mm for the minute")
            case .fraction where previous == .minute && !self.has(.second):
                return Problem(
                    message: "contains the fractional-second field 'SS' after the minute",
                    help: "write ss for the second"
                )
            default: continue
            }
        }
        return nil
    }

    private func has(_ component: Component) -> Bool { self.fields.contains { $0.component == component } }

    private var halfDayProblem: Problem? {
        let hasHalfDayHour = self.fields.contains { if case .halfDayHour = $0 { true } else { false } }
        guard hasHalfDayHour != self.fields.contains(.halfDay) else { return nil }
        guard hasHalfDayHour else {
            return Problem(
                message: "contains the AM/PM marker 'a' but not the 12-hour field 'hh'",
                help: "write hh for hours from 1 to 12"
            )
        }
        return Problem(
            message: "contains the 12-hour field 'hh' but not the AM/PM marker 'a'",
            help: "write HH for hours from 0 to 23"
        )
    }

    /// The error for a pattern that omits an intermediate component, such as the month between year and day, if any.
    private var missingComponent: Problem? {
        let present = Component.allCases.filter(self.has)
        for (larger, smaller) in zip(present, present.dropFirst()) where smaller.rawValue > larger.rawValue + 1 {
            let missing = Component.allCases[larger.rawValue + 1]
            return Problem(
                message: "contains the \(larger) and the \(smaller), but not the \(missing)",
                help: "write \(missing.letters) for the \(missing)"
            )
        }
        return nil
    }

    /// The error for two variable-width numbers without a separator, if any.
    ///
    /// For example, with `yyyyMd`, `2024111` could be in January or November.
    private var ambiguousWidths: Problem? {
        let runs = self.fields.split { !$0.isNumeric }
        guard runs.contains(where: { $0.count(where: \.hasVariableWidth) > 1 }) else { return nil }
        return Problem(
            message: "contains two adjacent variable-width numeric fields, which is ambiguous",
            help: "use two-letter fields, as in yyyyMMdd"
        )
    }
}

extension TimePattern.Field {
    fileprivate var component: TimePattern.Component? {
        switch self {
        case .year: .year
        case .month, .monthName: .month
        case .day: .day
        case .hour, .halfDayHour: .hour
        case .minute: .minute
        case .second: .second
        case .fraction, .decimals: .fraction
        case .literal, .halfDay, .weekday, .offset, .zoneAbbreviation, .zoneName: nil
        }
    }

    /// Whether the field's text starts with a digit.
    var isNumeric: Bool {
        switch self {
        case .year, .month, .day, .hour, .halfDayHour, .minute, .second, .fraction: true
        case .literal(let byte): (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
        case .decimals, .monthName, .halfDay, .weekday, .offset, .zoneAbbreviation, .zoneName: false
        }
    }

    fileprivate var hasVariableWidth: Bool {
        switch self {
        case .month(false), .day(false), .hour(false), .halfDayHour(false), .minute(false), .second(false): true
        default: false
        }
    }
}
