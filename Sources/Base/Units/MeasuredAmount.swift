/// A number followed by a unit, such as `1.5 h` or `512MiB`.
package struct MeasuredAmount {
    /// The maximum number of decimal places.
    ///
    /// More digits would be meaningless for bytes or milliseconds.
    private static let fractionDigitLimit = 9

    private let whole: Int64
    private let fraction: Int64
    /// The denominator of `fraction`.
    private let scale: Int64
    /// The unit in lower case, or an empty string if there is none.
    package let unit: String
    /// Whether the unit is a single capital letter, which may denote a different unit from its lower-case form.
    package let isCapital: Bool

    /// Consumes an amount and the spaces around it from the start of `rest`.
    ///
    /// Fails if `rest` does not start with a number.
    package init?(from rest: inout Substring) {
        rest = rest.drop { $0 == " " }
        guard let whole = Self.number(from: &rest) else { return nil }
        var fraction: (value: Int64, scale: Int64) = (0, 1)
        if rest.first == "." {
            rest.removeFirst()
            guard let part = Self.number(from: &rest), part.digitCount <= Self.fractionDigitLimit else { return nil }
            fraction = (part.value, (0..<part.digitCount).reduce(1) { scale, _ in scale * 10 })
        }
        rest = rest.drop { $0 == " " }
        let unit = rest.prefix { $0.isLetter }
        rest = rest.dropFirst(unit.count).drop { $0 == " " }
        self.whole = whole.value
        (self.fraction, self.scale) = fraction
        self.unit = unit.lowercased()
        self.isCapital = unit.count == 1 && unit != self.unit
    }

    /// Converts the amount to a smaller unit.
    ///
    /// - Parameter count: The number of smaller units in this amount's unit.
    /// - Returns: The amount, or nil if it exceeds 64 bits. If a fraction is truncated, `isExact` is false.
    package func converted(_ count: Int64) -> (amount: Int64, isExact: Bool)? {
        let parts = Int128(self.fraction) * Int128(count)
        let sum = Int128(self.whole) * Int128(count) + parts / Int128(self.scale)
        return Int64(exactly: sum).map { ($0, parts % Int128(self.scale) == 0) }
    }

    private static func number(from rest: inout Substring) -> (value: Int64, digitCount: Int)? {
        let digits = rest.prefix { $0.isASCII && $0.isNumber }
        guard let value = Int64(digits) else { return nil }
        rest = rest.dropFirst(digits.count)
        return (value, digits.count)
    }
}
