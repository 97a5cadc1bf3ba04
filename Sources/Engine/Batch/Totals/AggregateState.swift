internal import FluentSyntax
internal import JobPlan

/// The partial aggregate of one key, which can be merged with the states of other subtasks in any order.
///
/// The same state supports every kind of aggregate. Integers are summed in 128 bits and floats in double-double
/// arithmetic, so that the merge order does not affect the printed digits.
///
/// Source: Dekker, "A floating-point technique for extending the available precision", 1971, for the float sum.
///
/// The fields that every value updates occupy the first 64 bytes, which is one cache line. The minimum and maximum
/// follow.
package struct AggregateState: BitwiseCopyable, Sendable {
    private(set) var integerSum: Int128 = 0
    private(set) var floatHigh = 0.0
    private(set) var floatLow = 0.0
    /// The uncompensated sum, which is the result if the exact sum is not finite.
    private(set) var floatPlain = 0.0
    package private(set) var count: Int64 = 0

    /// The number of nil values, which ``count`` includes and every other aggregate ignores.
    private var nilCount: Int64 = 0

    /// A bit set of the type tags of all non-numeric values that have been added.
    private var oddTags: UInt16 = 0
    private(set) var hasFloats = false
    private var hasNumber = false
    private var hasNaN = false

    /// Whether an integer wider than 64 bits was added.
    ///
    /// `isInexact` is set if such an integer could not be summed exactly.
    private(set) var hasLongs = false
    private var isInexact = false

    /// The smallest and largest values, which are nil until a value has been added.
    private var minimum = Value.nil
    private var maximum = Value.nil
    private var widths = TextWidths()

    package init() {}

    /// The size of all fields except the minimum and maximum, which come last.
    static let totalsBytes = 64

    /// Loads the fields that ``storeTotals(to:)`` stored.
    ///
    /// The minimum and maximum are nil.
    @inline(__always)
    init(totalsAt address: UnsafeRawPointer) {
        self.init()
        unsafe withUnsafeMutableBytes(of: &self) { bytes in
            unsafe bytes.copyMemory(from: UnsafeRawBufferPointer(start: address, count: Self.totalsBytes))
        }
    }

    /// Stores all fields except the minimum and maximum.
    @inline(__always)
    func storeTotals(to address: UnsafeMutableRawPointer) {
        unsafe withUnsafeBytes(of: self) { bytes in
            unsafe address.copyMemory(from: bytes.baseAddress.unsafelyUnwrapped, byteCount: Self.totalsBytes)
        }
    }

    /// Adds a value, whose string storage must outlive the state.
    ///
    /// The minimum and maximum are tracked only if `keepsExtremes` is set.
    @inline(__always)
    package mutating func add(_ value: Value, keepsExtremes: Bool = true) {
        self.count &+= 1
        switch value.tag {
        case .integer:
            self.integerSum &+= Int128(value.integer)
            if keepsExtremes { self.addExtremum(value) }
            self.hasNumber = true
        case .float:
            self.addFloat(high: value.float, low: 0)
            self.floatPlain += value.float
            self.hasNaN = self.hasNaN || value.float.isNaN
            self.hasFloats = true
            if keepsExtremes { self.addExtremum(value) }
            self.hasNumber = true
        case .longInteger:
            self.addLong(value, keepsExtremes: keepsExtremes)
        case .nil: self.nilCount &+= 1
        default:
            self.oddTags |= 1 << UInt16(value.rawTag)
            guard keepsExtremes, value.isTextual else { return }
            self.addExtremum(value)
            self.widths.bits |= TextWidths(value.text).bits
        }
    }

    @inline(never)
    private mutating func addLong(_ value: Value, keepsExtremes: Bool) {
        self.hasLongs = true
        if let integer = LongInteger.summand(value.text) {
            self.integerSum &+= integer
        } else {
            let nearest = LongInteger.float(value.text)
            self.addFloat(high: nearest, low: 0)
            self.floatPlain += nearest
            self.hasFloats = true
            self.isInexact = true
        }
        if keepsExtremes { self.addExtremum(value) }
        self.hasNumber = true
    }

    /// Adds `count` integers whose total is `sum`.
    ///
    /// The minimum and maximum may be nil if no aggregate needs them.
    mutating func add(sum: Int64, count: Int64, minimum: Int64?, maximum: Int64?) {
        self.count &+= count
        self.integerSum &+= Int128(sum)
        self.hasNumber = true
        if let minimum { self.addExtremum(Value(minimum)) }
        if let maximum { self.addExtremum(Value(maximum)) }
    }

    package mutating func merge(_ other: AggregateState) {
        self.count &+= other.count
        self.integerSum &+= other.integerSum
        self.addFloat(high: other.floatHigh, low: other.floatLow)
        self.floatPlain += other.floatPlain
        self.nilCount &+= other.nilCount
        self.hasFloats = self.hasFloats || other.hasFloats
        self.widths.bits |= other.widths.bits
        self.oddTags |= other.oddTags
        self.hasNumber = self.hasNumber || other.hasNumber
        self.hasNaN = self.hasNaN || other.hasNaN
        self.hasLongs = self.hasLongs || other.hasLongs
        self.isInexact = self.isInexact || other.isInexact
        if other.minimum.tag != .nil { self.addExtremum(other.minimum) }
        if other.maximum.tag != .nil { self.addExtremum(other.maximum) }
    }

    /// Adds a double-double number without losing the rounding error of either part.
    private mutating func addFloat(high: Double, low: Double) {
        let sum = self.floatHigh + high
        let virtual = sum - self.floatHigh
        let error = (self.floatHigh - (sum - virtual)) + (high - virtual)
        let rest = error + self.floatLow + low
        self.floatHigh = sum + rest
        self.floatLow = rest - (self.floatHigh - sum)
    }

    private mutating func addExtremum(_ value: Value) {
        guard self.minimum.tag != .nil else {
            self.minimum = value
            self.maximum = value
            return
        }
        if Self.isLess(value, self.minimum) || Value.winsTie(value, against: self.minimum, asMaximum: false) {
            self.minimum = value
        }
        if Self.isLess(self.maximum, value) || Value.winsTie(value, against: self.maximum, asMaximum: true) {
            self.maximum = value
        }
    }

    /// Orders numbers by value, followed by strings in byte order.
    ///
    /// NaN is unordered with respect to numbers.
    private static func isLess(_ left: Value, _ right: Value) -> Bool {
        switch (left.isTextual, right.isTextual) {
        case (true, true): Bytes.compare(left.text, right.text) < 0
        case (false, true): true
        case (true, false): false
        case (false, false): Self.isLessNumber(left, right)
        }
    }

    private static func isLessNumber(_ left: Value, _ right: Value) -> Bool {
        switch (left.tag, right.tag) {
        case (.integer, .integer): left.integer < right.integer
        case (.longInteger, _), (_, .longInteger):
            !left.isNaN && !right.isNaN && LongInteger.compare(left, right) < 0
        case (.integer, _): Self.compare(left.integer, right.float) < 0
        case (_, .integer): Self.compare(right.integer, left.float) > 0
        default: left.float < right.float
        }
    }

    /// Compares an integer with a float exactly.
    ///
    /// Returns -1, 0 or 1 if the integer is less than, equal to or greater than the float. Returns 0 if the float is
    /// NaN.
    private static func compare(_ integer: Int64, _ float: Double) -> Int {
        if float >= 9_223_372_036_854_775_808 { return -1 }
        if float < -9_223_372_036_854_775_808 { return 1 }
        guard !float.isNaN else { return 0 }
        let whole = Int64(float.rounded(.down))
        if integer != whole { return integer < whole ? -1 : 1 }
        return float > float.rounded(.down) ? -1 : 0
    }
}

/// The result of an aggregate over the values of a key.
package enum AggregateResult {
    case value(Value)
    /// A sum that needs more than 64 bits, which is allowed because at least one input was also wider than 64 bits.
    case long(Int128)
    /// The sum does not fit in 64 bits.
    case overflow
    /// One of the values had the wrong type.
    case wrongType(expected: String, found: Value.Tag)
}

extension AggregateState {
    /// Returns the sum of all numbers, or the reason why it cannot be computed.
    package func sum() -> AggregateResult {
        if let wrong = self.wrongType { return wrong }
        if self.isInexact { return .overflow }
        if self.hasFloats { return .value(Value(self.floatTotal)) }
        if let sum = Int64(exactly: self.integerSum) { return .value(Value(sum)) }
        return self.hasLongs ? .long(self.integerSum) : .overflow
    }

    /// Returns the mean as a float, or the language's nil value if there are no values.
    package func mean() -> AggregateResult {
        if let wrong = self.wrongType { return wrong }
        guard self.count > self.nilCount else { return .value(.nil) }
        let total = self.hasFloats ? self.floatTotal : Double(self.integerSum)
        return .value(Value(total / Double(self.count - self.nilCount)))
    }

    package func minimumValue() -> AggregateResult { self.extremum(self.minimum) }

    package func maximumValue() -> AggregateResult { self.extremum(self.maximum) }

    /// Throws if the minimum or maximum may be wrong, because numbers were compared as strings.
    func checkOrder(of extreme: Value, _ kind: AggregateKind, at range: SourceRange) throws(EvaluationError) {
        guard self.count - self.nilCount > 1 else { return }
        do { try self.widths.check(extreme, of: kind.rawValue) } catch { throw EvaluationError(error, at: range) }
    }

    private func extremum(_ value: Value) -> AggregateResult {
        let onlyText = !self.hasNumber && self.oddTags == 1 << UInt16(Value.Tag.string.rawValue)
        if !onlyText, let wrong = self.wrongType { return wrong }
        if !onlyText, self.hasNaN { return .value(Value(Double.nan)) }
        return .value(value)
    }

    private var wrongType: AggregateResult? {
        guard self.oddTags != 0 else { return nil }
        // If several types are invalid, report the one with the highest tag, so that the message does not depend on
        // input order.
        let highest = UInt8(15 - self.oddTags.leadingZeroBitCount)
        guard let tag = Value.Tag(rawValue: highest) else { return nil }
        return .wrongType(expected: "a number", found: tag)
    }

    private var floatTotal: Double {
        guard self.floatHigh.isFinite else { return self.floatPlain }
        var total = self
        let word = Int64(truncatingIfNeeded: self.integerSum)
        if Int128(word) == self.integerSum, word.magnitude < 1 << 53 {
            total.addFloat(high: Double(word), low: 0)
            return total.floatHigh + total.floatLow
        }
        let whole = Double(self.integerSum)
        let rest = Double(self.integerSum - (Int128(exactly: whole) ?? self.integerSum))
        total.addFloat(high: whole, low: rest)
        return total.floatHigh + total.floatLow
    }
}

/// The binary encoding of a state: 60 bytes, followed by the minimum and maximum.
///
/// | offset | bytes | field                                                                         |
/// | -----: | ----: | ----------------------------------------------------------------------------- |
/// |      0 |    16 | sum of the integers, LE; without numbers, the bits of ``TextWidths``          |
/// |     16 |    24 | sum of the floats: high and low part, then the plain sum; IEEE bit patterns   |
/// |     40 |     8 | number of values, LE                                                          |
/// |     48 |     8 | positive if any is a float, LE                                                |
/// |     56 |     4 | tags of non-numeric values, one bit each; bits 28 to 31: see ``flags``        |
/// |     60 |     – | the smallest, then the largest value: u32 LE length, then the encoded value   |
///
/// The number of nil values follows in 8 bytes if it is positive. A window skips nil, so checkpoints never have it.
extension AggregateState {
    package func encode(into buffer: inout ByteBuffer) {
        buffer.append(littleEndian: self.hasNumber ? self.integerSum : Int128(self.widths.bits))
        for bits in [self.floatHigh.bitPattern, self.floatLow.bitPattern, self.floatPlain.bitPattern] {
            buffer.append(littleEndian: bits)
        }
        buffer.append(littleEndian: self.count)
        buffer.append(littleEndian: Int64(self.hasFloats ? 1 : 0))
        buffer.append(littleEndian: UInt32(self.oddTags) | self.flags)
        for extremum in [self.minimum, self.maximum] {
            let start = buffer.count
            buffer.append(littleEndian: UInt32(0))
            // The minimum and maximum are nil, numbers or strings, so encoding them cannot fail.
            try? ValueCodec.encode(extremum, into: &buffer)
            buffer.replace(at: start, littleEndian: UInt32(buffer.count - start - 4))
        }
        if self.nilCount > 0 { buffer.append(littleEndian: self.nilCount) }
    }

    private static let fixedBytes = 60
    private static let numberFlag: UInt32 = 1 << 31
    private static let nanFlag: UInt32 = 1 << 30
    private static let longsFlag: UInt32 = 1 << 29
    private static let inexactFlag: UInt32 = 1 << 28
    private static let allFlags = Self.numberFlag | Self.nanFlag | Self.longsFlag | Self.inexactFlag

    /// The state's Boolean properties, packed into flag bits for encoding.
    private var flags: UInt32 {
        (self.hasNumber ? Self.numberFlag : 0) | (self.hasNaN ? Self.nanFlag : 0)
            | (self.hasLongs ? Self.longsFlag : 0) | (self.isInexact ? Self.inexactFlag : 0)
    }

    /// An upper bound for validating decoded sums.
    ///
    /// It is far above any sum that a job could produce, but still fits in 128 bits.
    private static let integerSumLimit = Int128(1) << 126

    /// A mask of the bits for all non-numeric type tags.
    private static let oddTagsMask: UInt32 =
        (1 << (UInt32(Value.Tag.handle.rawValue) + 1) - 1)
        & ~(1 << UInt32(Value.Tag.integer.rawValue) | 1 << UInt32(Value.Tag.float.rawValue))

    /// Decodes a state whose strings point into `bytes`.
    ///
    /// Throws if the bytes are not exactly one encoded state, or if no sequence of values could produce that state.
    package init(decoding bytes: Bytes, in arena: inout Arena) throws(ValueDecodingError) {
        guard bytes.count >= Self.fixedBytes else { throw .truncated(offset: bytes.count) }
        self.integerSum = bytes.littleEndian(Int128.self, at: 0)
        self.floatHigh = Double(bitPattern: bytes.littleEndian(UInt64.self, at: 16))
        self.floatLow = Double(bitPattern: bytes.littleEndian(UInt64.self, at: 24))
        self.floatPlain = Double(bitPattern: bytes.littleEndian(UInt64.self, at: 32))
        self.count = bytes.littleEndian(Int64.self, at: 40)
        let floatCount = bytes.littleEndian(Int64.self, at: 48)
        let flags = bytes.littleEndian(UInt32.self, at: 56)
        (self.oddTags, self.hasFloats) = (UInt16(truncatingIfNeeded: flags), floatCount > 0)
        self.hasNaN = flags & Self.nanFlag != 0
        self.hasLongs = flags & Self.longsFlag != 0
        self.isInexact = flags & Self.inexactFlag != 0
        self.hasNumber = flags & Self.numberFlag != 0
        var offset = Self.fixedBytes
        self.minimum = try Self.extremum(of: bytes, at: &offset, in: &arena)
        self.maximum = try Self.extremum(of: bytes, at: &offset, in: &arena)
        if bytes.count - offset == 8 {
            self.nilCount = bytes.littleEndian(Int64.self, at: offset)
            guard self.nilCount > 0, self.nilCount <= self.count else { throw .impossible(offset: offset) }
            offset += 8
        }
        guard offset == bytes.count else { throw .trailingBytes(offset: offset) }
        try self.checkTotals(floatCount: floatCount, tags: flags & ~Self.allFlags)
        try self.checkExtremes()
        guard !self.hasNumber else { return }
        (self.widths.bits, self.integerSum) = (UInt32(truncatingIfNeeded: self.integerSum), 0)
    }

    private static func extremum(
        of bytes: Bytes,
        at offset: inout Int,
        in arena: inout Arena
    ) throws(ValueDecodingError) -> Value {
        guard bytes.count - offset >= 4 else { throw .truncated(offset: offset) }
        let count = Int(bytes.littleEndian(UInt32.self, at: offset))
        offset += 4
        guard count <= bytes.count - offset else { throw .truncated(offset: offset) }
        defer { offset += count }
        return try ValueCodec.decode(bytes.slice(offset, offset + count), in: &arena, text: .borrowed)
    }

    private func checkTotals(floatCount: Int64, tags: UInt32) throws(ValueDecodingError) {
        guard (-Self.integerSumLimit...Self.integerSumLimit).contains(self.integerSum) else {
            throw .impossible(offset: 0)
        }
        guard self.count >= 0, (0...self.count).contains(floatCount) else { throw .impossible(offset: 40) }
        let isPossible =
            tags & ~Self.oddTagsMask == 0
            && (self.count > 0 || self.oddTags == 0 && !self.hasNumber)
            && (!self.hasFloats || self.hasNumber)
            && (self.hasFloats || !self.hasNaN && !self.isInexact)
            && (self.hasNumber || !self.hasLongs)
        guard isPossible else { throw .impossible(offset: 56) }
    }

    /// Checks that the minimum and maximum are both present or both absent, and that their types are among those added
    /// to the state.
    private func checkExtremes() throws(ValueDecodingError) {
        guard (self.minimum.tag == .nil) == (self.maximum.tag == .nil) else {
            throw .impossible(offset: Self.fixedBytes)
        }
        let hasText = self.oddTags & 1 << UInt16(Value.Tag.string.rawValue) != 0
        for extremum in [self.minimum, self.maximum] {
            let isSeen =
                switch extremum.tag {
                case .nil: true
                case .integer: self.hasNumber
                case .float: self.hasFloats
                // States written by earlier versions counted long integers as floats.
                case .longInteger: self.hasLongs || self.hasFloats
                case .string: hasText
                case .boolean, .symbol, .keyword, .list, .map, .set, .function, .regex, .builtin, .stream, .handle:
                    false
                }
            guard isSeen else { throw .impossible(offset: Self.fixedBytes) }
        }
    }
}

extension AggregateState {
    /// The out-of-line bytes of the minimum, if it is a string or a long integer.
    ///
    /// They are stored outside the state, and must be copied when the state moves.
    var minimumText: Bytes? { self.minimum.isStringOrLongInteger ? self.minimum.text : nil }
    var maximumText: Bytes? { self.maximum.isStringOrLongInteger ? self.maximum.text : nil }

    mutating func moveTexts(minimum: Bytes?, maximum: Bytes?) {
        if let minimum { self.minimum = Value(self.minimum.tag, text: minimum) }
        if let maximum { self.maximum = Value(self.maximum.tag, text: maximum) }
    }
}

extension Value {
    /// Whether the value is a string, which is the only type that is ordered as text.
    var isTextual: Bool { self.rawTag == Tag.string.rawValue }
}
