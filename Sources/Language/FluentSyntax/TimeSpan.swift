internal import Units

/// Parsing and formatting of durations, which programs write as milliseconds or as a string such as `"5 min"`.
package enum TimeSpan {
    /// The maximum duration, 36,525 days.
    ///
    /// Adding this duration to an event time cannot overflow 64 bits.
    package static let millisecondsLimit: Int64 = 36_525 * 86_400_000

    package static let advice = "write milliseconds, or a number and a unit, as in \(Self.examples)"

    /// An example duration for each unit, for use in error messages.
    package static let examples = "\"250 ms\", \"30 s\", \"5 min\", \"1.5 h\", \"1 d\" or \"1 w\""

    /// The units in which durations are displayed.
    private static let units: [(name: String, milliseconds: Int64)] = [
        ("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1),
    ]

    /// Returns a duration in milliseconds, or nil if the value is not a duration or exceeds ``millisecondsLimit``.
    package static func milliseconds(of value: Constant) -> Int64? {
        let milliseconds: Int64?
        switch value {
        case .integer(let count): milliseconds = count
        case .string(let text): milliseconds = Self.milliseconds(ofText: String(decoding: text, as: UTF8.self))
        default: milliseconds = nil
        }
        return milliseconds.flatMap { $0 > Self.millisecondsLimit ? nil : $0 }
    }

    /// Returns the error for an invalid duration, or nil if it is valid.
    ///
    /// The text follows the option name in the message, as in `cannot be shorter than 1 ms`.
    package static func problem(with value: Constant, atLeast minimum: Int64) -> String? {
        guard let milliseconds = Self.milliseconds(of: value) else {
            if let signed = Self.offsetMilliseconds(of: value), signed < 0 { return "cannot be negative" }
            let found = value.optionText.map { "\"\($0)\"" } ?? value.foundText
            return "needs a duration of at most 36525 days, found \(found)"
        }
        guard milliseconds < minimum else { return nil }
        return minimum == 0 ? "cannot be negative" : "cannot be shorter than \(minimum) ms"
    }

    package static let offsetAdvice =
        "write milliseconds, or a duration such as \"5 min\" or \"-1 h\"; :from must not be later than :to"

    /// Returns a signed duration in milliseconds, or nil if the value is not a duration or its magnitude exceeds
    /// ``millisecondsLimit``.
    package static func offsetMilliseconds(of value: Constant) -> Int64? {
        if case .string(let text) = value, text.first == UInt8(ascii: "-") {
            guard text.dropFirst().first != UInt8(ascii: " ") else { return nil }
            return Self.milliseconds(of: .string(Array(text.dropFirst()))).map { -$0 }
        }
        return Self.milliseconds(of: value).flatMap { $0 < -Self.millisecondsLimit ? nil : $0 }
    }

    /// Returns the error for an invalid signed duration, or nil if it is valid.
    package static func offsetProblem(with value: Constant) -> String? {
        guard Self.offsetMilliseconds(of: value) == nil else { return nil }
        let found = value.optionText.map { "\"\($0)\"" } ?? value.foundText
        return "needs a positive or negative duration of at most 36525 days, found \(found)"
    }

    /// Formats a duration in the shortest exact form, such as `5 min` or `1500 ms`.
    package static func text(of milliseconds: Int64) -> String {
        let unit = Self.units.first { milliseconds != 0 && milliseconds.isMultiple(of: $0.milliseconds) }
        guard let unit else { return "\(milliseconds) ms" }
        return "\(milliseconds / unit.milliseconds) \(unit.name)"
    }

    /// Returns the number of months in a calendar duration such as `1 month`, `2 quarters` or `1 year`.
    ///
    /// Returns nil for other values and for more than a century.
    package static func months(of value: Constant) -> Int64? {
        guard let amount = Self.amount(value) else { return nil }
        let count: Int64
        switch amount.unit {
        case "month", "months": count = 1
        case "quarter", "quarters": count = 3
        case "year", "years": count = 12
        default: return nil
        }
        guard let months = amount.converted(count), months.isExact, (1...1_200).contains(months.amount) else {
            return nil
        }
        return months.amount
    }

    /// Returns whether a duration is written in weeks, so that its windows start on a Monday.
    package static func isInWeeks(_ value: Constant) -> Bool {
        Self.amount(value).map { DurationText.unitMilliseconds($0.unit) == 7 * 86_400_000 } ?? false
    }

    private static func amount(_ value: Constant) -> MeasuredAmount? {
        guard case .string(let text) = value else { return nil }
        var rest = Substring(String(decoding: text, as: UTF8.self))
        return MeasuredAmount(from: &rest).flatMap { rest.isEmpty ? $0 : nil }
    }

    package static func milliseconds(ofText text: String) -> Int64? { DurationText.milliseconds(text) }
}
