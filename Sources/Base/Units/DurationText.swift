/// The parser of durations in programs, SQL options and command lines.
package enum DurationText {
    package static func unitMilliseconds(_ name: String) -> Int64? {
        switch name {
        case "ms", "msec", "msecs", "milli", "millis", "millisecond", "milliseconds": 1
        case "s", "sec", "secs", "second", "seconds": 1000
        case "m", "min", "mins", "minute", "minutes": 60_000
        case "h", "hr", "hrs", "hour", "hours": 3_600_000
        case "d", "day", "days": 86_400_000
        case "w", "week", "weeks": 7 * 86_400_000
        default: nil
        }
    }

    /// Parses a duration such as `10s`, `1.5 h` or `1h30m`.
    ///
    /// Returns nil unless it is a whole number of milliseconds.
    package static func milliseconds(_ text: String) -> Int64? {
        var rest = Substring(text)
        var sum: Int64 = 0
        var smallest = Int64.max
        repeat {
            guard let amount = MeasuredAmount(from: &rest), let unit = Self.unitMilliseconds(amount.unit),
                // Reject `1M`, because it could mean a month.
                !(amount.isCapital && amount.unit == "m"), unit < smallest,
                let part = amount.converted(unit), part.isExact
            else { return nil }
            let (next, isOverflow) = sum.addingReportingOverflow(part.amount)
            if isOverflow { return nil }
            sum = next
            smallest = unit
        } while !rest.isEmpty
        return sum
    }
}
