/// Number parsers, which may read up to 8 bytes past the end of the text.
///
/// Each parser has a fast path for plain notation, which handles eight digits at a time.
enum NumberParser {
    /// Parses up to `limit` leading ASCII digits from a 64-bit word, and returns their value and count.
    @inline(__always) static func digits(_ word: UInt64, limit: Int) -> (value: UInt64, count: Int) {
        let values = word ^ 0x3030_3030_3030_3030
        // Only a non-digit byte can cause a carry, so a carry cannot hide the first non-digit.
        let others = ((values &+ 0x7676_7676_7676_7676) | values) & 0x8080_8080_8080_8080
        let count = min(others.trailingZeroBitCount &>> 3, limit)
        let half = UInt64(truncatingIfNeeded: 32 &- 4 &* count)
        return (self.value(ofDigits: (values &<< half) &<< half), count)
    }

    /// Converts eight digits, stored one per byte of a word, to a number.
    ///
    /// The lowest byte is the most significant digit.
    @inline(__always) private static func value(ofDigits word: UInt64) -> UInt64 {
        let pairs = ((word &* 2_561) &>> 8) & 0x00FF_00FF_00FF_00FF
        let quads = ((pairs &* 6_553_601) &>> 16) & 0x0000_FFFF_0000_FFFF
        return (quads &* 42_949_672_960_001) &>> 32
    }

    /// Parses an unsigned number of 1 to 8 characters using a single word load, skipping any decimal point.
    @inline(__always) private static func short(_ text: Bytes) -> Plain? {
        let values = (text.word(at: 0) ^ 0x3030_3030_3030_3030) &<< (64 &- 8 &* text.count)
        let others = ((values &+ 0x7676_7676_7676_7676) | values) & 0x8080_8080_8080_8080
        guard others != 0 else {
            return Plain(
                mantissa: self.value(ofDigits: values),
                wholeCount: text.count,
                fractionCount: 0,
                isNegative: false
            )
        }
        let point = others &>> 7
        guard others & (others &- 1) == 0, values & (point &* 0xFF) == point &* 0x1E, text.count > 1 else { return nil }
        let joined = (values & (point &- 1)) &<< 8 | values & (0 &- (point &<< 8))
        let places = others.leadingZeroBitCount &>> 3
        let whole = text.count &- 1 &- places
        return Plain(
            mantissa: self.value(ofDigits: joined),
            wholeCount: whole,
            fractionCount: places,
            isNegative: false
        )
    }

    /// Reads up to 16 digits at an offset.
    @inline(__always) private static func run(_ text: Bytes, at offset: Int, _ powers: Cells<UInt64>) -> (UInt64, Int) {
        let rest = text.count &- offset
        let first = self.digits(text.word(at: offset), limit: rest)
        guard first.count == 8, rest > 8 else { return first }
        let second = self.digits(text.word(at: offset &+ 8), limit: rest &- 8)
        return (first.value &* powers[second.count] &+ second.value, 8 &+ second.count)
    }

    /// A number of the form `-123.45` with 1 to 18 digits.
    private struct Plain {
        let mantissa: UInt64
        let wholeCount: Int
        let fractionCount: Int
        let isNegative: Bool
    }

    @inline(__always) private static func plain(_ text: Bytes, _ powers: Cells<UInt64>) -> Plain? {
        guard text.count > 0 else { return nil }
        if text.count <= 8, let short = self.short(text) { return short }
        let start = text[0] == UInt8(ascii: "-") ? 1 : 0
        let (whole, count) = self.run(text, at: start, powers)
        let point = start &+ count
        guard count > 0 else { return nil }
        guard point < text.count else {
            return Plain(mantissa: whole, wholeCount: count, fractionCount: 0, isNegative: start == 1)
        }
        let (fraction, places) = self.run(text, at: point &+ 1, powers)
        guard text[point] == UInt8(ascii: "."), point &+ 1 &+ places == text.count, count &+ places <= 18 else {
            return nil
        }
        let mantissa = whole &* powers[places] &+ fraction
        return Plain(mantissa: mantissa, wholeCount: count, fractionCount: places, isNegative: start == 1)
    }

    @inline(__always) static func integer(_ text: Bytes, _ powers: Cells<UInt64>) -> Int64? {
        guard text.count > 0 else { return nil }
        let start = text[0] == UInt8(ascii: "-") ? 1 : 0
        let (value, count) = self.run(text, at: start, powers)
        guard count > 0, start &+ count == text.count else { return self.generalInteger(text) }
        return Int64(truncatingIfNeeded: start == 1 ? 0 &- value : value)
    }

    @inline(never) private static func generalInteger(_ text: Bytes) -> Int64? {
        var cursor = TextCursor(trimming: text)
        let isNegative = cursor.takeSign()
        let digits = cursor.takeDigits()
        guard digits.count > 0, cursor.isAtEnd else { return nil }
        var value: UInt64 = 0
        for index in 0..<digits.count {
            guard value < 1_000_000_000_000_000_000 else { return nil }
            value = value &* 10 &+ UInt64(digits[index] &- 48)
        }
        return Int64(exactly: isNegative ? -Int128(value) : Int128(value))
    }

    /// Parses a decimal on the fast path and returns its unscaled value.
    ///
    /// Returns nil if the text is not in plain notation, needs rounding, or has more than 18 digits after scaling.
    @inline(__always) static func plainDecimal(
        _ text: Bytes,
        wholeLimit: Int,
        scale: Int,
        _ powers: Cells<UInt64>
    ) -> Int64? {
        guard let plain = self.plain(text, powers), plain.fractionCount <= scale, plain.wholeCount <= wholeLimit else {
            return nil
        }
        let value = plain.mantissa &* powers[scale &- plain.fractionCount]
        return Int64(truncatingIfNeeded: plain.isNegative ? 0 &- value : value)
    }

    /// A parsed number in any notation, with its digits split into `whole` and `fraction`.
    private struct General {
        let isNegative: Bool
        let whole: Bytes
        let fraction: Bytes
        var exponent = 0

        /// The magnitude to which exponents are clamped.
        ///
        /// It exceeds the maximum text length.
        static let exponentLimit = 1 << 40

        var count: Int { self.whole.count &+ self.fraction.count }

        subscript(index: Int) -> UInt8 {
            (index < self.whole.count ? self.whole[index] : self.fraction[index &- self.whole.count]) &- 48
        }

        init?(_ text: Bytes) {
            var cursor = TextCursor(trimming: text)
            self.isNegative = cursor.takeSign()
            self.whole = cursor.takeDigits()
            self.fraction = cursor.take(".") ? cursor.takeDigits() : text[0..<0]
            if cursor.take("e") || cursor.take("E") {
                let isNegative = cursor.takeSign()
                let digits = cursor.takeDigits()
                guard digits.count > 0 else { return nil }
                for index in 0..<digits.count {
                    self.exponent = min(self.exponent * 10 + Int(digits[index] &- 48), Self.exponentLimit)
                }
                if isNegative { self.exponent = -self.exponent }
            }
            guard self.count > 0, cursor.isAtEnd else { return nil }
        }
    }

    static func isNumber(_ text: Bytes) -> Bool { General(text) != nil }

    /// Returns the unscaled value, rounded half away from zero.
    @inline(never) static func decimal(_ text: Bytes, precision: Int, scale: Int) -> Int128? {
        guard let number = General(text) else { return nil }
        let kept = number.whole.count + number.exponent + scale
        let tenth = PowersOfTen.wide(precision - 1)
        var value: Int128 = 0
        var index = 0
        while index < kept, index < number.count || value != 0 {
            guard value < tenth else { return nil }
            value = value &* 10 &+ Int128(index < number.count ? number[index] : 0)
            index &+= 1
        }
        if kept >= 0, kept < number.count, number[kept] >= 5 { value += 1 }
        guard value < tenth &* 10 else { return nil }
        return number.isNegative ? -value : value
    }

    @inline(__always) static func double(_ text: Bytes, _ powers: Cells<UInt64>) -> Double? {
        guard let plain = self.plain(text, powers),
            let value = PowersOfTen.double(plain.mantissa, exponent: 0 &- plain.fractionCount, powers)
        else { return self.generalDouble(text, powers) }
        return plain.isNegative ? -value : value
    }

    @inline(never) private static func generalDouble(_ text: Bytes, _ powers: Cells<UInt64>) -> Double? {
        guard let number = General(text) else { return self.specialDouble(text) }
        var mantissa: UInt64 = 0
        var index = 0
        while index < number.count, mantissa < 1_000_000_000_000_000_000 {
            mantissa = mantissa &* 10 &+ UInt64(number[index])
            index &+= 1
        }
        let exponent = mantissa == 0 ? 0 : number.exponent - number.fraction.count
        if index == number.count, let value = PowersOfTen.double(mantissa, exponent: exponent, powers) {
            return number.isNegative ? -value : value
        }
        guard let value = Double(TextCursor(trimming: text).rest.string), value.isFinite, value != 0 else { return nil }
        return value
    }

    private static func specialDouble(_ text: Bytes) -> Double? {
        var cursor = TextCursor(trimming: text)
        let isNegative = cursor.takeSign()
        if cursor.take(word: "nan") { return cursor.isAtEnd ? .nan : nil }
        guard cursor.take(word: "infinity") || cursor.take(word: "inf"), cursor.isAtEnd else { return nil }
        return isNegative ? -.infinity : .infinity
    }

    static func boolean(_ text: Bytes) -> UInt8? {
        var cursor = TextCursor(trimming: text)
        if cursor.take(word: "true") || cursor.take(word: "t") || cursor.take("1") { return cursor.isAtEnd ? 1 : nil }
        if cursor.take(word: "false") || cursor.take(word: "f") || cursor.take("0") { return cursor.isAtEnd ? 0 : nil }
        if cursor.take(word: "yes") || cursor.take(word: "y") || cursor.take(word: "on") {
            return cursor.isAtEnd ? 1 : nil
        }
        let isFalse = cursor.take(word: "no") || cursor.take(word: "n") || cursor.take(word: "off")
        return isFalse && cursor.isAtEnd ? 0 : nil
    }
}
