/// Operations on integers wider than 64 bits, which are stored as decimal digits to avoid losing precision.
///
/// The canonical form has an optional minus sign and no leading zeros. ``WideInteger`` implements the arithmetic.
package enum LongInteger {
    /// Extracts the digits of an integer that has the form `[+-]?[0-9]+` and is too large for
    /// ``NumberText/integer(of:)``.
    ///
    /// - Returns: The digits without leading zeros, or nil for any other text. If `isWhole` is false, the caller must
    ///   prepend a minus sign.
    static func digits(of text: Bytes) -> (digits: Bytes, isWhole: Bool)? {
        let isNegative = text.count > 0 && text[0] == UInt8(ascii: "-")
        var first = isNegative || text.count > 0 && text[0] == UInt8(ascii: "+") ? 1 : 0
        while first < text.count, text[first] == UInt8(ascii: "0") { first += 1 }
        let digits = text.slice(isNegative && first == 1 ? 0 : first, text.count)
        guard self.isCanonical(digits) else { return nil }
        return (digits, !isNegative || first == 1)
    }

    /// Returns whether the text is the canonical form of an integer that does not fit in 64 bits.
    package static func isCanonical(_ text: Bytes) -> Bool {
        let first = text.count > 0 && text[0] == UInt8(ascii: "-") ? 1 : 0
        guard text.count - first >= 19, text[first] != UInt8(ascii: "0") else { return false }
        for index in first..<text.count where text[index] &- UInt8(ascii: "0") > 9 { return false }
        return NumberText.integer(of: text) == nil
    }

    /// Returns the nearest float, or an infinity if the integer is out of range.
    @inline(never)
    static func float(_ digits: Bytes) -> Double { Double(digits.string) ?? .nan }

    /// The maximum number of digits that an integer may have and still be summed exactly.
    ///
    /// This limit prevents the 128-bit sum from overflowing.
    static let summandDigitLimit = 27

    /// Converts the digits to an `Int128` for exact summation, or returns nil if there are more than
    /// ``summandDigitLimit``.
    @inline(never)
    static func summand(_ digits: Bytes) -> Int128? {
        let first = digits[0] == UInt8(ascii: "-") ? 1 : 0
        guard digits.count - first <= self.summandDigitLimit else { return nil }
        var magnitude: Int128 = 0
        for index in first..<digits.count { magnitude = magnitude * 10 + Int128(digits[index] - UInt8(ascii: "0")) }
        return first == 1 ? -magnitude : magnitude
    }

    /// Returns whether a long integer equals another value.
    ///
    /// When compared as keys, a long integer never equals a float, because the float's key would then have to be
    /// encoded as decimal digits.
    @inline(never)
    static func areEqual(_ left: Value, _ right: Value, asKeys: Bool) -> Bool {
        if right.has(.longInteger) { return Bytes.areEqual(left.text, right.text) }
        return !asKeys && right.has(.float) && !right.float.isNaN && self.compare(left, right) == 0
    }

    /// Compares two numbers exactly.
    ///
    /// At least one must be a long integer, and neither may be NaN.
    @inline(never)
    static func compare(_ left: Value, _ right: Value) -> Int {
        guard left.has(.longInteger) else { return -self.compare(right, left) }
        let isNegative = left.text[0] == UInt8(ascii: "-")
        // Any 64-bit integer is closer to zero than a long integer.
        if right.has(.integer) { return isNegative ? -1 : 1 }
        if right.has(.longInteger) { return self.compareDigits(left.text, right.text) }
        let nearest = self.float(left.text)
        if nearest != right.float { return nearest < right.float ? -1 : 1 }
        // An infinity has a greater magnitude than any integer. All other floats that reach this point are integral.
        guard nearest.isFinite, nearest.magnitude >= 0x1p53 else { return isNegative ? 1 : -1 }
        let exact = self.digits(of: right.float)
        return self.compareDigits(left.text, exact.bytes)
    }

    private static func compareDigits(_ left: Bytes, _ right: Bytes) -> Int {
        let isNegative = left[0] == UInt8(ascii: "-")
        guard isNegative == (right[0] == UInt8(ascii: "-")) else { return isNegative ? -1 : 1 }
        let order = left.count == right.count ? Bytes.compare(left, right) : left.count &- right.count
        return isNegative ? -order : order
    }

    /// The base of a limb, which holds nine decimal digits.
    private static let limbBase: UInt64 = 1_000_000_000

    /// Returns the exact decimal digits of a finite float of at least 2⁵³, which is always integral.
    private static func digits(of float: Double) -> ByteBuffer {
        var limbs = [float.significandBitPattern | 1 << 52]
        var shift = Int(float.exponent) - 52
        while shift > 0 {
            // After the first step, a limb has at most 30 bits.
            let step = min(shift, limbs.count == 1 ? 10 : 29)
            shift -= step
            var carry: UInt64 = 0
            for index in limbs.indices {
                let product = limbs[index] << UInt64(step) + carry
                limbs[index] = product % self.limbBase
                carry = product / self.limbBase
            }
            while carry > 0 {
                limbs.append(carry % self.limbBase)
                carry /= self.limbBase
            }
        }
        var buffer = ByteBuffer()
        if float < 0 { buffer.append(UInt8(ascii: "-")) }
        NumberText.append(magnitude: limbs[limbs.count - 1], to: &buffer)
        for limb in limbs.dropLast().reversed() {
            var unit = self.limbBase / 10
            while unit > 0 {
                buffer.append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: limb / unit % 10))
                unit /= 10
            }
        }
        return buffer
    }
}

extension Value {
    /// Whether the value is an integer of any size.
    @inline(__always)
    var isWholeNumber: Bool { self.has(.integer) || self.has(.longInteger) }

    /// Whether the value is a string or a long integer, both of which are stored out of line as plain bytes.
    @inline(__always)
    var isStringOrLongInteger: Bool { self.has(.string) || self.has(.longInteger) }
}
