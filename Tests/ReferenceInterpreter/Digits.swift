import FluentSyntax

/// An integer stored as decimal digits, with schoolbook arithmetic.
struct Digits {
    let isNegative: Bool

    /// The digits, least significant first.
    ///
    /// Zero has no digits.
    private let digits: [Int]

    private init(isNegative: Bool, _ digits: [Int]) {
        self.digits = Array(digits.prefix(digits.lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0))
        self.isNegative = isNegative && !self.digits.isEmpty
    }

    /// Parses text that matches `[+-]?[0-9]+`.
    init(_ text: String) {
        self.init(isNegative: text.hasPrefix("-"), text.reversed().compactMap(\.wholeNumberValue))
    }

    init?(_ number: Number) {
        switch number {
        case .integer(let integer): self.init(String(integer))
        case .longInteger(let digits): self.init(digits)
        case .float: return nil
        }
    }

    var isZero: Bool { self.digits.isEmpty }
    var count: Int { self.digits.count }

    var number: Number {
        let magnitude = self.isZero ? "0" : self.digits.reversed().map(String.init).joined()
        let text = (self.isNegative ? "-" : "") + magnitude
        return Int64(text).map { .integer($0) } ?? .longInteger(text)
    }

    static func + (left: Digits, right: Digits) -> Digits {
        let signed = (0...max(left.count, right.count)).map { left.digit($0) + right.digit($0) }
        // The most significant nonzero digit determines the sign of the sum.
        let isNegative = signed.last { $0 != 0 }.map { $0 < 0 } ?? false
        var carry = 0
        let digits = signed.map { digit in
            let sum = (isNegative ? -digit : digit) + carry
            carry = sum < 0 ? -1 : sum / 10
            return sum - carry * 10
        }
        return Digits(isNegative: isNegative, digits)
    }

    static func - (left: Digits, right: Digits) -> Digits { left + Digits(isNegative: !right.isNegative, right.digits) }

    static func * (left: Digits, right: Digits) -> Digits {
        var columns = [Int](repeating: 0, count: left.count + right.count + 1)
        for (place, digit) in left.digits.enumerated() {
            for (index, other) in right.digits.enumerated() { columns[place + index] += digit * other }
        }
        for index in columns.indices.dropLast() {
            columns[index + 1] += columns[index] / 10
            columns[index] %= 10
        }
        return Digits(isNegative: left.isNegative != right.isNegative, columns)
    }

    /// Returns the quotient truncated towards zero, and the remainder, which has the sign of this number.
    func divided(by divisor: Digits) -> (quotient: Digits, remainder: Digits) {
        let step = Digits(isNegative: false, divisor.digits)
        var rest = Digits("0")
        var quotient: [Int] = []
        for digit in self.digits.reversed() {
            rest = Digits(isNegative: false, [digit] + rest.digits)
            var times = 0
            while !(rest - step).isNegative {
                rest = rest - step
                times += 1
            }
            quotient.insert(times, at: 0)
        }
        return (
            Digits(isNegative: self.isNegative != divisor.isNegative, quotient),
            Digits(isNegative: self.isNegative, rest.digits)
        )
    }

    private func digit(_ place: Int) -> Int {
        place < self.count ? (self.isNegative ? -self.digits[place] : self.digits[place]) : 0
    }
}

extension BuiltinCall {
    func checkDigits(_ numbers: Digits...) throws(EvaluationError) {
        guard numbers.contains(where: { $0.count > 300 }) else { return }
        throw self.invalid(
            "arithmetic is not supported on integers of more than 300 digits; use floats if approximate values are "
                + "acceptable"
        )
    }
}
