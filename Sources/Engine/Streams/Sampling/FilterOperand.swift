internal import Calendars

/// A number or a point in time, which a ``RecordFilter`` compares exactly, however it is spelt.
enum FilterOperand {
    case number(ExactNumber)
    case time(seconds: Int64, fraction: ExactNumber)

    init?(_ text: String) {
        guard let operand = ExactNumber(text[...]).map(Self.number) ?? Self.time(text[...]) else { return nil }
        self = operand
    }

    /// Returns -1, 0 or 1 if this operand is less than, equal to or greater than another, or nil if their kinds differ.
    func order(to other: FilterOperand) -> Int? {
        switch (self, other) {
        case (.number(let left), .number(let right)): left.order(to: right)
        case (.time(let left, let fraction), .time(let right, let otherFraction)):
            left == right ? fraction.order(to: otherFraction) : left < right ? -1 : 1
        default: nil
        }
    }

    /// Parses a date in ISO 8601 with an optional time and offset; the default offset is zero.
    private static func time(_ text: Substring) -> FilterOperand? {
        var rest: Substring = text
        func number(after marks: String, digits: ClosedRange<Int> = 2...2) -> Int64? {
            guard marks.isEmpty || rest.first.map({ marks.contains($0) }) == true else { return nil }
            let start: Substring = rest.dropFirst(marks.isEmpty ? 0 : 1)
            let found: Substring = start.prefix(digits.upperBound).prefix { ("0"..."9").contains($0) }
            guard digits.contains(found.count), let value = Int64(found) else { return nil }
            rest = start.dropFirst(found.count)
            return value
        }
        guard let year = number(after: "", digits: 4...7), let month = number(after: "-"), let day = number(after: "-"),
            case let date = CivilDate(year: year, month: month, day: day), date.isValid
        else { return nil }
        var (seconds, fraction): (Int64, Substring) = (date.days * 86_400, "0")
        if let hour = number(after: "T ") {
            seconds += hour * 3_600 + (number(after: ":") ?? 0) * 60 + (number(after: ":") ?? 0)
            if rest.first == "." {
                fraction = rest.prefix { $0 == "." || ("0"..."9").contains($0) }
                rest = rest.dropFirst(fraction.count)
            }
            let sign: Int64 = rest.first == "-" ? -1 : 1
            if let hours = number(after: "+-") { seconds -= sign * (hours * 3_600 + (number(after: ":") ?? 0) * 60) }
        }
        return rest.isEmpty || rest == "Z" ? ExactNumber(fraction).map { .time(seconds: seconds, fraction: $0) } : nil
    }
}

/// A decimal number of any precision.
struct ExactNumber {
    private let sign: Int

    /// The digits without zeros at either end, and the position of the decimal point after the start of them.
    private let digits: [UInt8]
    private let point: Int

    init?(_ text: Substring) {
        let unsigned: Substring = text.dropFirst(text.first == "-" || text.first == "+" ? 1 : 0)
        guard unsigned != "Infinity" else {
            (self.sign, self.digits, self.point) = (text.first == "-" ? -1 : 1, [], .max / 2)
            return
        }
        let parts: [Substring] = unsigned.split(maxSplits: 1, omittingEmptySubsequences: false) { "eE".contains($0) }
        let halves: [Substring] = parts[0].split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        var all: [UInt8] = halves.flatMap(\.utf8)
        let zero = UInt8(ascii: "0")
        guard !all.isEmpty, all.allSatisfy({ $0 &- zero < 10 }), let exponent = parts.count == 1 ? 0 : Int32(parts[1])
        else { return nil }
        while all.last == zero { all.removeLast() }
        self.digits = Array(all.drop { $0 == zero })
        self.point = halves[0].utf8.count - (all.count - self.digits.count) + Int(exponent)
        self.sign = self.digits.isEmpty ? 0 : text.first == "-" ? -1 : 1
    }

    func order(to other: ExactNumber) -> Int {
        guard self.sign == other.sign, self.sign != 0 else { return (self.sign - other.sign).signum() }
        guard self.point == other.point else { return self.sign * (self.point - other.point).signum() }
        guard self.digits != other.digits else { return 0 }
        return self.digits.lexicographicallyPrecedes(other.digits) ? -self.sign : self.sign
    }
}
