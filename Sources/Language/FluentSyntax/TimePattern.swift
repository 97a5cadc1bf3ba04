/// A pattern for `parse-time` and `format-time`, in which letters denote fields and other characters are literal.
///
/// The letters are those of Unicode date formats, as used by Java, log4j and Spark.
package struct TimePattern: Hashable, Sendable {
    package enum Field: Hashable, Sendable {
        case literal(UInt8)
        /// The year with four digits, or with two if `isShort` is true.
        case year(isShort: Bool)
        /// The month number.
        ///
        /// This and the following numeric fields are padded to two digits if `isPadded` is true.
        case month(isPadded: Bool)
        case day(isPadded: Bool)
        case hour(isPadded: Bool)
        /// The hour from 1 to 12.
        case halfDayHour(isPadded: Bool)
        case minute(isPadded: Bool)
        case second(isPadded: Bool)
        /// `AM` or `PM`.
        case halfDay
        /// The fraction of a second, with a fixed number of digits.
        case fraction(digits: Int)
        /// A decimal point or comma and the fraction after it.
        ///
        /// When parsing, it is optional and may have any number of digits.
        case decimals(separator: UInt8, digits: Int)
        /// The month name, such as `Feb` or `February`.
        case monthName(isFull: Bool)
        /// The weekday name, such as `Thu` or `Thursday`.
        case weekday(isFull: Bool)
        /// A UTC offset such as `+01`.
        ///
        /// Minutes are included if `hasMinutes` is true or they are non-zero. UTC is written as `Z` if `hasLetter` is
        /// true.
        case offset(hasMinutes: Bool, hasColon: Bool, hasLetter: Bool)
        /// A time zone abbreviation, such as `CET`.
        case zoneAbbreviation
        /// A time zone name, such as `Europe/Berlin`.
        case zoneName
    }

    /// An error in a pattern.
    package struct Problem: Error, Hashable, Sendable {
        /// The text that follows the pattern in the error message, such as `has an unclosed quote`.
        package let message: String
        package let help: String
    }

    package static let letters = "yyyy yy MM M MMM MMMM dd d HH H hh h a mm ss SSS EEE EEEE Z X XX XXX z VV"

    package private(set) var fields: [Field] = []

    package init(_ pattern: [UInt8]) throws(Problem) {
        var rest = pattern[...]
        while let first = rest.first {
            if first == UInt8(ascii: "'") {
                try self.addQuoted(&rest)
                continue
            }
            let run = rest.prefix { $0 == first }
            rest = rest.dropFirst(run.count)
            if TextByte.isLetter(first) {
                self.fields.append(try Self.field(first, run.count))
            } else {
                self.fields += run.map { .literal($0) }
            }
        }
        self.mergeDecimals()
    }

    /// Merges a decimal separator and the fraction of a second into one field, unless a number follows directly.
    private mutating func mergeDecimals() {
        var merged: [Field] = []
        for (index, field) in self.fields.enumerated() {
            guard case .fraction(let digits) = field, case .literal(let separator)? = merged.last,
                separator == UInt8(ascii: ".") || separator == UInt8(ascii: ","),
                case .second? = merged.dropLast().last, self.fields[(index + 1)...].first?.isNumeric != true
            else {
                merged.append(field)
                continue
            }
            merged[merged.count - 1] = .decimals(separator: separator, digits: digits)
        }
        self.fields = merged
    }

    private mutating func addQuoted(_ rest: inout ArraySlice<UInt8>) throws(Problem) {
        let quote = rest.removeFirst()
        guard let end = rest.firstIndex(of: quote) else {
            throw Problem(message: "has an unclosed quote", help: "write '' for a literal quote")
        }
        // Two consecutive quotes denote a literal quote.
        self.fields += end == rest.startIndex ? [.literal(quote)] : rest[..<end].map { .literal($0) }
        rest = rest[(end + 1)...]
    }

    private static func field(_ letter: UInt8, _ count: Int) throws(Problem) -> Field {
        let field: Field? =
            switch (Character(UnicodeScalar(letter)), count) {
            case ("y", 2), ("u", 2): .year(isShort: true)
            case ("y", 1), ("y", 4), ("u", 1), ("u", 4): .year(isShort: false)
            case ("M", 1...2): .month(isPadded: count == 2)
            case ("M", 3...4): .monthName(isFull: count == 4)
            case ("d", 1...2): .day(isPadded: count == 2)
            case ("H", 1...2): .hour(isPadded: count == 2)
            case ("h", 1...2): .halfDayHour(isPadded: count == 2)
            case ("m", 1...2): .minute(isPadded: count == 2)
            case ("s", 1...2): .second(isPadded: count == 2)
            case ("a", 1): .halfDay
            case ("S", 1...9): .fraction(digits: count)
            case ("E", 1...4): .weekday(isFull: count == 4)
            case ("Z", 1...3): .offset(hasMinutes: true, hasColon: false, hasLetter: false)
            case ("X", 1...3), ("x", 1...3):
                .offset(hasMinutes: count > 1, hasColon: count == 3, hasLetter: letter == UInt8(ascii: "X"))
            case ("z", 1...3): .zoneAbbreviation
            case ("V", 2): .zoneName
            default: nil
            }
        guard let field else { throw self.problem(letter, count) }
        return field
    }

    private static func problem(_ letter: UInt8, _ count: Int) -> Problem {
        let letter = Character(UnicodeScalar(letter))
        let written = String(repeating: letter, count: min(count, 10))
        let help: String =
            switch letter {
            case "Y": "write yyyy for the year"
            case "D": "write dd for the day of the month"
            case "T": "write 'T' for a literal T"
            case "n", "N", "f": "write SSS for milliseconds, SSSSSS for microseconds"
            default: "use the fields \(Self.letters), and quote literal letters, as in 'T'"
            }
        let message =
            self.letters.contains(letter)
            ? "contains \(written), which has the wrong number of letters for the field \(letter)"
            : "contains the letter \(letter)\(count == 1 ? "" : " in \(written)"), which is not a valid field"
        return Problem(message: message, help: help)
    }
}

extension TextByte {
    fileprivate static func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
    }
}
