/// An arbitrary-precision integer.
///
/// Each instance allocates memory, so this type is used only for values that do not fit in 64 bits.
///
/// Source: Knuth, The Art of Computer Programming, volume 2, 4.3.1, algorithms A, S, M and D.
struct WideInteger {
    /// The maximum number of digits in an operand, which roughly matches the range of `Double`.
    static let digitLimit = 300

    private static let base: UInt64 = 1_000_000_000
    private static let digitsPerLimb = 9

    private var isNegative: Bool

    /// The magnitude, as limbs of nine decimal digits each, least significant first.
    ///
    /// The last limb is never zero.
    private var limbs: [UInt64]

    private init(isNegative: Bool, _ limbs: [UInt64]) {
        let used = limbs.lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0
        self.limbs = Array(limbs[..<used])
        self.isNegative = isNegative && used > 0
    }

    init(_ integer: Int128) {
        var limbs: [UInt64] = []
        var rest = integer.magnitude
        while rest > 0 {
            limbs.append(UInt64(rest % UInt128(Self.base)))
            rest /= UInt128(Self.base)
        }
        self.init(isNegative: integer < 0, limbs)
    }

    /// Converts an integer or long integer, or returns nil if it has more digits than ``digitLimit``.
    init?(_ value: Value) {
        guard value.has(.longInteger) else {
            self.init(Int128(value.integer))
            return
        }
        let text = value.text
        let first = text[0] == UInt8(ascii: "-") ? 1 : 0
        guard text.count - first <= Self.digitLimit else { return nil }
        var limbs: [UInt64] = []
        var end = text.count
        while end > first {
            let start = max(first, end - Self.digitsPerLimb)
            limbs.append((start..<end).reduce(0) { $0 * 10 + UInt64(text[$1] - UInt8(ascii: "0")) })
            end = start
        }
        self.init(isNegative: first == 1, limbs)
    }

    var isZero: Bool { self.limbs.isEmpty }

    /// Converts the number to a `Value`, or returns nil if the arena is full.
    ///
    /// The result is a 64-bit integer if the number fits, and a long integer otherwise.
    func value(in arena: inout Arena) -> Value? {
        var buffer = ByteBuffer()
        self.append(to: &buffer)
        if let short = NumberText.integer(of: buffer.bytes) { return Value(short) }
        return arena.makeText(.longInteger, copying: buffer.bytes)
    }

    /// Appends the number in decimal.
    func append(to buffer: inout ByteBuffer) {
        if self.isNegative { buffer.append(UInt8(ascii: "-")) }
        guard let highest = self.limbs.last else { return buffer.append(UInt8(ascii: "0")) }
        NumberText.append(magnitude: highest, to: &buffer)
        for limb in self.limbs.dropLast().reversed() {
            var unit = Self.base / 10
            while unit > 0 {
                buffer.append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: limb / unit % 10))
                unit /= 10
            }
        }
    }

    /// Whether the number has more digits than ``digitLimit``.
    var isTooLong: Bool {
        guard let highest = self.limbs.last else { return false }
        let others = (self.limbs.count - 1) * Self.digitsPerLimb
        return others + String(highest).utf8.count > Self.digitLimit
    }
}

extension WideInteger {
    static prefix func - (number: WideInteger) -> WideInteger {
        WideInteger(isNegative: !number.isNegative, number.limbs)
    }

    static func + (left: WideInteger, right: WideInteger) -> WideInteger {
        guard left.isNegative != right.isNegative else {
            return WideInteger(isNegative: left.isNegative, self.sum(left.limbs, right.limbs))
        }
        return self.isLess(left.limbs, right.limbs)
            ? WideInteger(isNegative: right.isNegative, self.difference(right.limbs, left.limbs))
            : WideInteger(isNegative: left.isNegative, self.difference(left.limbs, right.limbs))
    }

    static func - (left: WideInteger, right: WideInteger) -> WideInteger { left + -right }

    static func * (left: WideInteger, right: WideInteger) -> WideInteger {
        var limbs = [UInt64](repeating: 0, count: left.limbs.count + right.limbs.count)
        for (place, factor) in left.limbs.enumerated() {
            var carry: UInt64 = 0
            for (index, limb) in right.limbs.enumerated() {
                let sum = limbs[place + index] + factor * limb + carry
                limbs[place + index] = sum % self.base
                carry = sum / self.base
            }
            limbs[place + right.limbs.count] = carry
        }
        return WideInteger(isNegative: left.isNegative != right.isNegative, limbs)
    }

    /// Returns the quotient, truncated towards zero, and the remainder, which has the sign of this number.
    func quotientAndRemainder(dividingBy divisor: WideInteger) -> (quotient: WideInteger, remainder: WideInteger) {
        precondition(!divisor.isZero, "the caller must check for a zero divisor")
        guard !Self.isLess(self.limbs, divisor.limbs) else { return (WideInteger(0), self) }
        let (quotient, remainder) = Self.divided(self.limbs, by: divisor.limbs)
        return (
            WideInteger(isNegative: self.isNegative != divisor.isNegative, quotient),
            WideInteger(isNegative: self.isNegative, remainder)
        )
    }

    /// Returns the remainder with the sign of the divisor.
    func modulo(_ divisor: WideInteger) -> WideInteger {
        let remainder = self.quotientAndRemainder(dividingBy: divisor).remainder
        return remainder.isZero || remainder.isNegative == divisor.isNegative ? remainder : remainder + divisor
    }

    // MARK: Magnitudes

    private static func isLess(_ left: [UInt64], _ right: [UInt64]) -> Bool {
        left.count == right.count
            ? left.reversed().lexicographicallyPrecedes(right.reversed()) : left.count < right.count
    }

    private static func sum(_ left: [UInt64], _ right: [UInt64]) -> [UInt64] {
        var limbs: [UInt64] = []
        var carry: UInt64 = 0
        for index in 0..<max(left.count, right.count) {
            let sum = (index < left.count ? left[index] : 0) + (index < right.count ? right[index] : 0) + carry
            limbs.append(sum % self.base)
            carry = sum / self.base
        }
        return limbs + [carry]
    }

    /// Returns `left - right`.
    ///
    /// `left` must not be less than `right`.
    private static func difference(_ left: [UInt64], _ right: [UInt64]) -> [UInt64] {
        var limbs = left
        var borrow: UInt64 = 0
        for index in limbs.indices {
            let taken = (index < right.count ? right[index] : 0) + borrow
            borrow = limbs[index] < taken ? 1 : 0
            limbs[index] = limbs[index] + borrow * self.base - taken
        }
        return limbs
    }

    private static func scaled(_ limbs: [UInt64], by factor: UInt64) -> [UInt64] {
        var carry: UInt64 = 0
        let scaled = limbs.map { limb in
            let product = limb * factor + carry
            carry = product / self.base
            return product % self.base
        }
        return scaled + [carry]
    }

    private static func divided(_ limbs: [UInt64], by divisor: UInt64) -> (quotient: [UInt64], remainder: UInt64) {
        var quotient = limbs
        var remainder: UInt64 = 0
        for index in limbs.indices.reversed() {
            let part = remainder * self.base + limbs[index]
            quotient[index] = part / divisor
            remainder = part % divisor
        }
        return (quotient, remainder)
    }

    private static func divided(_ left: [UInt64], by right: [UInt64]) -> (quotient: [UInt64], remainder: [UInt64]) {
        guard right.count > 1 else {
            let (quotient, remainder) = self.divided(left, by: right[0])
            return (quotient, [remainder])
        }
        // Normalise the divisor so that its top limb is large, which makes each estimated quotient digit at most 2 too
        // high.
        let scale = self.base / (right[right.count - 1] + 1)
        var rest = self.scaled(left, by: scale)
        let divisor = Array(self.scaled(right, by: scale).dropLast())
        var quotient = [UInt64](repeating: 0, count: left.count - right.count + 1)
        for place in quotient.indices.reversed() {
            var digit = self.guess(rest[place...], by: divisor)
            if self.subtract(digit, times: divisor, from: &rest, at: place) {
                digit -= 1
                self.add(divisor, to: &rest, at: place)
            }
            quotient[place] = digit
        }
        return (quotient, self.divided(rest, by: scale).quotient)
    }

    /// Estimates the next quotient digit from the top limbs of `rest`.
    ///
    /// The estimate is exact or one too high.
    private static func guess(_ rest: ArraySlice<UInt64>, by divisor: [UInt64]) -> UInt64 {
        let count = divisor.count
        let start = rest.startIndex
        let part = rest[start + count] * self.base + rest[start + count - 1]
        var digit = part / divisor[count - 1]
        var remainder = part % divisor[count - 1]
        while digit >= self.base
            || digit * divisor[count - 2] > remainder * self.base + rest[start + count - 2]
        {
            digit -= 1
            remainder += divisor[count - 1]
            if remainder >= self.base { break }
        }
        return digit
    }

    /// Subtracts `digit * divisor` from `rest`.
    ///
    /// Returns true on underflow, in which case the caller must add `divisor` back.
    private static func subtract(
        _ digit: UInt64,
        times divisor: [UInt64],
        from rest: inout [UInt64],
        at place: Int
    ) -> Bool {
        var borrow: UInt64 = 0
        for index in 0...divisor.count {
            let taken = (index < divisor.count ? digit * divisor[index] : 0) + borrow
            let lacking = rest[place + index] < taken ? (taken - rest[place + index] + self.base - 1) / self.base : 0
            rest[place + index] = rest[place + index] + lacking * self.base - taken
            borrow = lacking
        }
        return borrow > 0
    }

    private static func add(_ divisor: [UInt64], to rest: inout [UInt64], at place: Int) {
        var carry: UInt64 = 0
        for index in 0...divisor.count {
            let sum = rest[place + index] + (index < divisor.count ? divisor[index] : 0) + carry
            rest[place + index] = sum % self.base
            carry = sum / self.base
        }
    }
}
