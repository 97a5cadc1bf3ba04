/// Human-readable formatting of timestamps in UTC.
package enum Timestamp {
    /// Formats a timestamp such as `2026-11-26T16:05:15Z`.
    ///
    /// Milliseconds are included only if they are not zero.
    package static func text(_ millisecondsSince1970: Int64) -> String {
        let day = self.floorDivision(Int(millisecondsSince1970), 86_400_000)
        let inDay = Int(millisecondsSince1970) - day * 86_400_000
        let (year, month, dayOfMonth) = self.date(ofDay: day)
        let fraction = inDay % 1_000 == 0 ? "" : "." + self.padded(inDay % 1_000, 3)
        let time = [inDay / 3_600_000, inDay / 60_000 % 60, inDay / 1_000 % 60].map { self.padded($0, 2) }
        let date = "\(self.padded(year, 4))-\(self.padded(month, 2))-\(self.padded(dayOfMonth, 2))"
        return "\(date)T\(time.joined(separator: ":"))\(fraction)Z"
    }

    private static func padded(_ number: Int, _ digits: Int) -> String {
        let text = String(number.magnitude)
        return (number < 0 ? "-" : "") + String(repeating: "0", count: max(0, digits - text.count)) + text
    }

    private static func floorDivision(_ number: Int, _ divisor: Int) -> Int {
        let quotient = number / divisor
        return number % divisor < 0 ? quotient - 1 : quotient
    }

    /// Returns the Gregorian date of a day counted from 1970-01-01.
    ///
    /// Source: Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms", 2013, which uses years that start in
    /// March and eras of 400 years.
    package static func date(ofDay day: Int) -> (year: Int, month: Int, day: Int) {
        let shifted = day + 719_468
        let era = self.floorDivision(shifted, 146_097)
        let inEra = shifted - era * 146_097
        let year = (inEra - inEra / 1_460 + inEra / 36_524 - inEra / 146_096) / 365
        let inYear = inEra - (365 * year + year / 4 - year / 100)
        let month = (5 * inYear + 2) / 153
        let dayOfMonth = inYear - (153 * month + 2) / 5 + 1
        let civilMonth = month < 10 ? month + 3 : month - 9
        return (year + era * 400 + (civilMonth <= 2 ? 1 : 0), civilMonth, dayOfMonth)
    }
}
