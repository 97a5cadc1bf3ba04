/// Integers beyond 64 bits, held as their digits so that different ones stay different.
///
/// Digits are canonical: a minus or none, and no zero in front. ``WideInteger`` computes with them.
package enum LongInteger {
    /// The digits of `[+-]?[0-9]+` that ``NumberText/integer(of:)`` found not to fit; nil for other text.
    ///
    /// - Returns: The digits without zeros in front. Where `isWhole` is false, a minus belongs before them.
    static func digits(of text: Bytes) -> (digits: Bytes, isWhole: Bool)? {
        let isNegative = text.count > 0 && text[0] == UInt8(ascii: "-")
        var first = isNegative || text.count > 0 && text[0] == UInt8(ascii: "+") ? 1 : 0
        while first < text.count, text[first] == UInt8(ascii: "0") { first += 1 }
        let digits = text.slice(isNegative && first == 1 ? 0 : first, text.count)
        guard self.isCanonical(digits) else { return nil }
        return (digits, !isNegative || first == 1)
    }

    /// Whether these are the digits of an integer that doesn't fit 64 bits, written as it is held.
    package static func isCanonical(_ text: Bytes) -> Bool {
        let first = text.count > 0 && text[0] == UInt8(ascii: "-") ? 1 : 0
        guard text.count - first >= 19, text[first] != UInt8(ascii: "0") else { return false }
        for index in first..<text.count where text[index] &- UInt8(ascii: "0") > 9 { return false }
        return NumberText.integer(of: text) == nil
    }

    /// The nearest float, an infinity where it is beyond all.
    @inline(never)
    static func float(_ digits: Bytes) -> Double { Double(digits.string) ?? .nan }

    /// Digits of the longest integers that sums add up exactly: beyond any number of them, 128 bits don't overflow.
    static let summandDigitLimit = 27

    /// What a sum adds exactly; nil where there are more digits than ``summandDigitLimit``.
    @inline(never)
    static func summand(_ digits: Bytes) -> Int128? {
        let first = digits[0] == UInt8(ascii: "-") ? 1 : 0
        guard digits.count - first <= self.summandDigitLimit else { return nil }
        var magnitude: Int128 = 0
        for index in first..<digits.count { magnitude = magnitude * 10 + Int128(digits[index] - UInt8(ascii: "0")) }
        return first == 1 ? -magnitude : magnitude
    }

    /// Whether a long integer equals another value; as a key it equals no float, which would have to be written as its digits.
    @inline(never)
    static func areEqual(_ left: Value, _ right: Value, asKeys: Bool) -> Bool {
        if right.has(.longInteger) { return Bytes.areEqual(left.text, right.text) }
        return !asKeys && right.has(.float) && !right.float.isNaN && self.compare(left, right) == 0
    }

    /// Numbers of which one at least is a long integer and none is NaN, by exact value.
    @inline(never)
    static func compare(_ left: Value, _ right: Value) -> Int {
        guard left.has(.longInteger) else { return -self.compare(right, left) }
        let isNegative = left.text[0] == UInt8(ascii: "-")
        // The other one is nearer to zero, whatever it is.
        if right.has(.integer) { return isNegative ? -1 : 1 }
        if right.has(.longInteger) { return self.compareDigits(left.text, right.text) }
        let nearest = self.float(left.text)
        if nearest != right.float { return nearest < right.float ? -1 : 1 }
        // An infinity is beyond all digits; the other floats that come here have no fraction.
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

    /// What a limb is less than: nine digits fit.
    private static let limbBase: UInt64 = 1_000_000_000

    /// All digits of a finite float of at least 2⁵³, which has no fraction.
    private static func digits(of float: Double) -> ByteBuffer {
        var limbs = [float.significandBitPattern | 1 << 52]
        var shift = Int(float.exponent) - 52
        while shift > 0 {
            // A limb has 30 bits, after the first step.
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
    /// An integer of any length.
    @inline(__always)
    var isWholeNumber: Bool { self.has(.integer) || self.has(.longInteger) }

    /// Whether its bytes lie outside of it and are all there is to it: a string or a long integer.
    @inline(__always)
    var isStringOrLongInteger: Bool { self.has(.string) || self.has(.longInteger) }
}
