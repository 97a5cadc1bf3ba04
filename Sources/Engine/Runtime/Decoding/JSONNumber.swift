internal import CKernels

/// The conversion of JSON numbers to values.
///
/// A number without a fraction or exponent is an integer, and any other is a float.
enum JSONNumber {
    /// The exponent of the largest power of ten that a float represents exactly.
    private static let exactPowerLimit = 22

    /// The number of decimal digits that a float always represents exactly.
    ///
    /// That many digits also fit in two 8-byte words.
    private static let exactDigitCount = 15

    /// Returns the value of the number from `start` to `end`, which ``JSONScan`` has validated.
    ///
    /// A long integer points to its digits in the text.
    @inline(__always)
    static func value(_ text: Bytes, _ start: Int, _ end: Int, limit: Int) -> Value {
        let isNegative = text[start] == UInt8(ascii: "-")
        let first = isNegative ? start &+ 1 : start
        let count = JSONScan.digitCount(text, first, limit: limit)
        if first &+ count == end, count <= 16 {
            let magnitude = Int64(bitPattern: self.integer(text, first, count))
            return Value(isNegative ? 0 &- magnitude : magnitude)
        }
        return self.rare(text, start, end, integerCount: count, limit: limit)
    }

    /// Parses a number that has no exponent and fits in one wide load, which is the common case.
    ///
    /// Returns the end offset, or 0 if the text is not such a number.
    @inline(__always)
    static func readShort(_ text: Bytes, _ start: Int, into value: inout Value) -> Int {
        let isNegative = text[start] == UInt8(ascii: "-")
        let first = isNegative ? start &+ 1 : start
        let stops = unsafe weir_digit_stops(text.start + first)
        let count = stops.trailingZeroBitCount
        guard Self.isWord(count), count == 1 || text[first] != UInt8(ascii: "0") else { return 0 }
        var end = first &+ count
        if text[end] == UInt8(ascii: ".") {
            let fractionCount = (stops >> UInt32(count &+ 1)).trailingZeroBitCount
            guard Self.isWord(fractionCount), count &+ fractionCount < Self.exactDigitCount else { return 0 }
            let fraction = self.integerOfEight(text, end &+ 1, fractionCount)
            let power = weir_exact_power_of_ten(fractionCount)
            end &+= 1 &+ fractionCount
            // All operands are exact integers, so only the division rounds.
            let magnitude = (Double(self.integerOfEight(text, first, count)) * power + Double(fraction)) / power
            value = Value(isNegative ? -magnitude : magnitude)
        } else {
            let magnitude = Int64(bitPattern: self.integerOfEight(text, first, count))
            value = Value(isNegative ? 0 &- magnitude : magnitude)
        }
        return text[end] | 0x20 == UInt8(ascii: "e") ? 0 : end
    }

    /// Returns the number from `start` to `end` if it consists only of digits that fit in one wide load.
    @inline(__always)
    static func shortInteger(_ text: Bytes, _ start: Int, _ end: Int) -> Int64? {
        let count = unsafe weir_digit_stops(text.start + start).trailingZeroBitCount
        guard start &+ count == end, count == 1 || (count > 1 && text[start] != UInt8(ascii: "0")) else { return nil }
        return Int64(bitPattern: self.integer(text, start, count))
    }

    /// Returns whether `count` is between 1 and 8, so that the digits fit in a word.
    @inline(__always)
    private static func isWord(_ count: Int) -> Bool { UInt(bitPattern: count &- 1) < 8 }

    private static func rare(_ text: Bytes, _ start: Int, _ end: Int, integerCount: Int, limit: Int) -> Value {
        // The only number that starts with a minus sign and has no digit is negative infinity.
        if integerCount == 0 { return Value(-Double.infinity) }
        if let float = self.exactFloat(text, start, end, integerCount, limit: limit) { return Value(float) }
        let isWhole = start &+ integerCount &+ (text[start] == UInt8(ascii: "-") ? 1 : 0) == end
        return self.value(of: text.slice(start, end), isWhole: isWhole)
    }

    /// Returns the value of a JSON number.
    ///
    /// `isWhole` indicates that it has no fraction or exponent.
    ///
    /// A number outside the range of floats becomes an infinity.
    static func value(of digits: Bytes, isWhole: Bool) -> Value {
        guard isWhole else { return Value(Double(digits.string) ?? .nan) }
        return NumberText.integer(of: digits).map { Value($0) } ?? Value(.longInteger, text: digits)
    }

    /// Parses a float with few digits on the fast path.
    ///
    /// The result is correctly rounded, because multiplying or dividing an exact integer by an exact power of ten
    /// rounds only once.
    private static func exactFloat(_ text: Bytes, _ start: Int, _ end: Int, _ count: Int, limit: Int) -> Double? {
        let isNegative = text[start] == UInt8(ascii: "-")
        let first = isNegative ? start &+ 1 : start
        guard count <= Self.exactDigitCount, first &+ count < end else { return nil }
        var digits = self.integer(text, first, count)
        var exponent = 0
        var offset = first &+ count
        if text[offset] == UInt8(ascii: ".") {
            let fractionCount = JSONScan.digitCount(text, offset &+ 1, limit: limit)
            guard count &+ fractionCount <= Self.exactDigitCount else { return nil }
            for index in 1...fractionCount { digits = digits &* 10 &+ UInt64(text[offset &+ index] &- 0x30) }
            exponent = -fractionCount
            offset &+= 1 &+ fractionCount
        }
        if offset < end {
            // Parse the exponent after the `e`. The exponent of an exactly representable power of ten needs at most
            // three characters.
            guard end &- offset <= 4, let power = NumberText.integer(of: text.slice(offset &+ 1, end)) else {
                return nil
            }
            exponent &+= Int(power)
        }
        guard exponent.magnitude <= Self.exactPowerLimit else { return nil }
        let power = weir_exact_power_of_ten(Int(exponent.magnitude))
        let magnitude = exponent < 0 ? Double(digits) / power : Double(digits) * power
        return isNegative ? -magnitude : magnitude
    }

    /// Parses at most 16 digits.
    @inline(__always)
    private static func integer(_ text: Bytes, _ first: Int, _ count: Int) -> UInt64 {
        if count <= 8 { return self.integerOfEight(text, first, count) }
        let lower = self.integerOfEight(text, first &+ count &- 8, 8)
        return self.integerOfEight(text, first, count &- 8) &* 100_000_000 &+ lower
    }

    /// Parses up to eight digits in a single 64-bit word (SWAR), combining adjacent digit groups in three steps.
    @inline(__always)
    private static func integerOfEight(_ text: Bytes, _ first: Int, _ count: Int) -> UInt64 {
        let loaded = unsafe UnsafeRawPointer(text.start + first).loadUnaligned(as: UInt64.self)
        // Missing digits become leading zeros.
        let word = (UInt64(littleEndian: loaded) &- 0x3030_3030_3030_3030) << UInt64(64 &- 8 &* count)
        let pairs = word &* 10 &+ word >> 8
        let lower = (pairs & 0x0000_00FF_0000_00FF) &* 0x000F_4240_0000_0064
        let upper = (pairs >> 16 & 0x0000_00FF_0000_00FF) &* 0x0000_2710_0000_0001
        return (lower &+ upper) >> 32
    }
}
