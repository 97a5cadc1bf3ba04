internal import FluentSyntax

/// The implementation of `round` with a number of decimal digits.
///
/// Halves are rounded away from zero.
extension Workspace {
    /// The maximum number of decimal places to round to.
    ///
    /// No number has a digit this far from the decimal point, so larger values have the same effect.
    private static let roundedDigitLimit: Int64 = 1 << 40

    mutating func round(_ number: Value, digits: Value) throws(Code) -> Value {
        guard number.isNumber else { throw self.mismatch(.round, TypeName.number, number) }
        let limit = Self.roundedDigitLimit
        let digits = Int(min(max(try self.integer(digits, .round), -limit), limit))
        guard number.has(.float) else { return digits >= 0 ? number : try self.round(number, zeros: -digits) }
        guard number.float.isFinite else { return number }
        let magnitude = number.float.magnitude.rounded(decimalDigits: digits)
        guard magnitude.isFinite else {
            throw .invalidArgument(operation: Builtin.round.name, reason: "the result is too large for a float")
        }
        return Value(number.float < 0 && magnitude > 0 ? -magnitude : magnitude)
    }

    /// Rounds an integer to a multiple of a power of ten.
    private mutating func round(_ integer: Value, zeros: Int) throws(Code) -> Value {
        let isLong = integer.has(.longInteger)
        guard zeros <= (isLong ? integer.text.count : 19) else { return Value(Int64(0)) }
        guard isLong else {
            let unit = (0..<zeros).reduce(Int128(1)) { unit, _ in unit * 10 }
            let number = Int128(integer.integer)
            guard let result = Int64(exactly: (number + number.signum() * unit / 2) / unit * unit) else {
                throw .integerOverflow(operation: Builtin.round.name)
            }
            return Value(result)
        }
        let ten = Value(Int64(10))
        var result = integer
        for _ in 1..<zeros { result = try self.computeLong(.quotient, result, ten) }
        result = try self.computeLong(.add, result, Value(Int64(integer.text[0] == UInt8(ascii: "-") ? -5 : 5)))
        result = try self.computeLong(.quotient, result, ten)
        for _ in 0..<zeros { result = try self.computeLong(.multiply, result, ten) }
        return result
    }
}

extension Double {
    /// The powers of ten that a `Double` can represent exactly.
    private static let powersOfTen = Array(sequence(first: 1.0) { $0 * 10 }.prefix(23))

    /// Rounds a finite, non-negative number based on its printed form.
    ///
    /// For example, 2.675 becomes 2.68, although its binary value is slightly less than 2.675.
    fileprivate func rounded(decimalDigits digits: Int) -> Double {
        guard abs(digits) < Self.powersOfTen.count else { return self.roundedAsText(digits) }
        let power = Self.powersOfTen[abs(digits)]
        let lower = (digits >= 0 ? self * power : self / power).rounded(.down)
        // The midpoint between the two possible results is printed exactly if it has at most 15 digits, so comparing
        // floats is the same as comparing their printed forms.
        guard lower < 1e14 else { return self.roundedAsText(digits) }
        func unscaled(_ number: Double) -> Double { digits >= 0 ? number / power : number * power }
        return unscaled(self >= unscaled(lower + 0.5) ? lower + 1 : lower)
    }

    /// Rounds using the decimal string.
    ///
    /// This is the slow path for extreme exponents and results of more than 14 digits.
    @inline(never)
    private func roundedAsText(_ digits: Int) -> Double {
        let parts = self.description.utf8.split(separator: UInt8(ascii: "e"))
        let exponent = parts.count > 1 ? Int(String(decoding: parts[1], as: UTF8.self)) ?? 0 : 0
        let all = parts[0].filter { $0 != UInt8(ascii: ".") }
        let keptCount = parts[0].prefix { $0 != UInt8(ascii: ".") }.count + exponent + digits
        guard keptCount < all.count else { return self }
        guard keptCount >= 0 else { return 0 }
        let kept = all.prefix(keptCount).reduce(UInt64(0)) { $0 * 10 + UInt64($1 - UInt8(ascii: "0")) }
        return Double("\(all[keptCount] >= UInt8(ascii: "5") ? kept + 1 : kept)e\(-digits)") ?? .infinity
    }
}
