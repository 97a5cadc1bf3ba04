internal import Columns

extension Leaf {
    /// The Julian day number of 1970-01-01.
    private static var epochJulianDay: Int64 { 2_440_588 }

    static let powersOfTen: [Int128] = Array(sequence(first: 1) { $0 > Int128.max / 10 ? nil : $0 * 10 })

    /// Converts stored numbers and writes them to a column, starting at `offset`.
    ///
    /// 8-byte numbers may be converted in place.
    func convert(numbers source: Bytes, into column: Column, at offset: Int) throws(QueryError) {
        let count = source.count / self.width
        switch (self.physicalType, column.storage) {
        case (.double, _): column.doubles.dropping(offset).copy(source)
        case (.float, _):
            let to = column.doubles.dropping(offset)
            for index in 0..<count { to[index] = Double(source.load(Float.self, at: index &* 4)) }
        case (.int32, .int64):
            let to = column.int64s.dropping(offset)
            if self.annotation == .unsigned {
                for index in 0..<count { to[index] = Int64(source.load(UInt32.self, at: index &* 4)) }
            } else {
                for index in 0..<count { to[index] = Int64(source.load(Int32.self, at: index &* 4)) }
            }
            try self.adjust(to, count: count)
        case (_, .int64):
            column.int64s.dropping(offset).copy(source)
            try self.adjust(column.int64s.dropping(offset), count: count)
        default:
            for index in 0..<count {
                let word = source.word(at: index &* self.width)
                let signed = self.width == 4 ? Int64(Int32(truncatingIfNeeded: word)) : Int64(bitPattern: word)
                let value = self.annotation == .unsigned ? Int128(word) : Int128(signed)
                guard column.storage == .int128 else {
                    column.doubles[offset &+ index] = Double(value) / self.divisor
                    continue
                }
                // Any 64-bit integer has at most 19 digits, so it fits the precision.
                column.int128s[offset &+ index] = value
            }
        }
    }

    /// Converts times to microseconds, and checks the range of times and decimals.
    private func adjust(_ values: Cells<Int64>, count: Int) throws(QueryError) {
        switch self.annotation {
        case .decimal(let precision, _):
            let limit = Int64(Self.powersOfTen[precision] - 1)
            guard Self.allLie(values, count, from: -limit, through: limit) else { throw self.tooManyDigits }
        case .time(let unit), .timestamp(let unit, _):
            if unit == .milliseconds {
                guard Self.allLie(values, count, from: .min / 1000, through: .max / 1000) else { throw self.outOfRange }
                for index in 0..<count { values[index] &*= 1000 }
            } else if unit == .nanoseconds {
                if !self.mayRound, (0..<count).contains(where: { values[$0] % 1000 != 0 }) {
                    throw Self.lostNanoseconds
                }
                for index in 0..<count { values[index] = Self.microseconds(roundingDown: values[index]) }
            }
            guard self.type != .time || Self.allLie(values, count, from: 0, through: Interval.dayMicroseconds) else {
                throw self.outOfRange
            }
        default: break
        }
        try self.calendar?.rebase(values, count: count)
    }

    private static func allLie(_ values: Cells<Int64>, _ count: Int, from low: Int64, through high: Int64) -> Bool {
        var signs: Int64 = 0
        for index in 0..<count { signs |= (values[index] &- low) | (high &- values[index]) }
        return signs >= 0
    }

    private static func microseconds(roundingDown nanoseconds: Int64) -> Int64 {
        nanoseconds / 1000 &- (nanoseconds % 1000 < 0 ? 1 : 0)
    }

    private static var lostNanoseconds: QueryError {
        let help: String =
            "to round it down, declare the column's type, as in types => {'name': 'TIMESTAMP'}, or set :times in FluentAI"
        return QueryError("parquet-value", "a value has nanoseconds, but times have only microseconds", help: help)
    }

    static let roundingHelp: String =
        "to round it, declare the column, as in types => {'name': 'DOUBLE'}, or set :decimals 'rounded in FluentAI"

    private var tooManyDigits: QueryError {
        let problem: String = "a value has more digits than its type \(self.type) allows"
        return self.isWideDecimal
            ? QueryError("parquet-value", problem, help: Self.roundingHelp) : .invalidValue(problem)
    }

    private var outOfRange: QueryError { .invalidValue("a value is out of range for the type \(self.type)") }

    /// Ten to the power of a decimal's scale.
    private var divisor: Double {
        guard case .decimal(_, let scale) = self.annotation else { return 1 }
        return (0..<scale).reduce(1) { product, _ in product * 10 }
    }

    /// Converts stored byte strings and writes them to a column, starting at `offset`.
    ///
    /// If ``keepsBytes`` is true, the views are already in the column and are only validated.
    func convert(
        views: Cells<TextView>,
        count: Int,
        isUTF8: Bool,
        into column: inout Column,
        at offset: Int
    ) throws(QueryError) {
        switch self.annotation {
        case .text, .json:
            guard !isUTF8 else { return }
            for index in 0..<count where !views.bytes(at: index).isValidUTF8 {
                throw .invalidValue("a string is not valid UTF-8")
            }
        case .decimal(let precision, let scale) where scale > self.type.scale && self.type != .double:
            let limit: UInt128 = Self.powersOfTen[min(precision, SQLType.precisionLimit)].magnitude
            for index in 0..<count {
                guard let value = Self.integer(views.bytes(at: index), droppingZeros: scale - self.type.scale),
                    value.magnitude < limit
                else { throw self.tooManyDigits }
                column.int128s[offset &+ index] = value
            }
        case .decimal(let precision, _):
            let digits: Int = min(precision, SQLType.precisionLimit)
            try self.convertDecimals(views, count: count, precision: digits, into: column, at: offset)
        case .uuid: Self.convertUUIDs(views, count: count, into: &column, at: offset)
        case .float16:
            for index in 0..<count {
                column.doubles[offset &+ index] = Self.double(half: views.bytes(at: index).load(UInt16.self, at: 0))
            }
        case .interval:
            for index in 0..<count {
                let bytes = views.bytes(at: index)
                let (months, days) = (Int64(bytes.load(Int32.self, at: 0)), Int64(bytes.load(Int32.self, at: 4)))
                let microseconds = Int64(bytes.load(UInt32.self, at: 8)) * 1000
                guard let value = Interval(months: months, days: days, microseconds: microseconds) else {
                    throw self.outOfRange
                }
                column.int128s[offset &+ index] = value.packed
            }
        default:
            guard self.physicalType == .int96 else { return }
            if !self.mayRound, (0..<count).contains(where: { views.bytes(at: $0).load(Int64.self, at: 0) % 1000 != 0 })
            {
                throw Self.lostNanoseconds
            }
            for index in 0..<count {
                // Undo the wraparound that Spark's day calculation produces for extreme years.
                let bytes = views.bytes(at: index)
                let days = Int64(bytes.load(Int32.self, at: 8)) - Self.epochJulianDay
                let time = Self.microseconds(roundingDown: bytes.load(Int64.self, at: 0))
                guard abs(days + Self.epochJulianDay) <= Int64.max / Interval.dayMicroseconds else {
                    throw self.outOfRange
                }
                column.int64s[offset &+ index] = days &* Interval.dayMicroseconds &+ time
            }
            try self.calendar?.rebase(column.int64s.dropping(offset), count: count)
        }
    }

    /// Converts big-endian integers in two's complement, which may have any length.
    private func convertDecimals(
        _ views: Cells<TextView>,
        count: Int,
        precision: Int,
        into column: Column,
        at offset: Int
    ) throws(QueryError) {
        if column.storage == .double {
            let divisor = self.divisor
            for index in 0..<count {
                column.doubles[offset &+ index] = Self.double(integer: views.bytes(at: index)) / divisor
            }
            return
        }
        let (limit, isNarrow) = (Self.powersOfTen[precision].magnitude, column.storage == .int64)
        let (narrow, wide) = (column.values.cells(Int64.self), column.values.cells(Int128.self))
        for index in 0..<count {
            guard let value = Self.integer(views.bytes(at: index)), value.magnitude < limit else {
                throw self.tooManyDigits
            }
            if isNarrow {
                narrow[offset &+ index] = Int64(truncatingIfNeeded: value)
            } else {
                wide[offset &+ index] = value
            }
        }
    }

    @inline(__always) private static func integer(_ bytes: Bytes) -> Int128? {
        guard bytes.count > 0 else { return 0 }
        let first = Int64(bitPattern: bytes.word(at: 0).byteSwapped)
        guard bytes.count > 8 else { return Int128(first &>> Int64(truncatingIfNeeded: 64 &- 8 &* bytes.count)) }
        let excess = max(bytes.count &- 16, 0)
        let high = Int64(bitPattern: bytes.word(at: excess).byteSwapped) &>> Int64(128 &- 8 &* (bytes.count &- excess))
        for offset in 0..<excess where bytes[offset] != (high < 0 ? 0xFF : 0) { return nil }
        return Int128(high) << 64 | Int128(bytes.word(at: bytes.count &- 8).byteSwapped)
    }

    /// Divides an integer by a power of ten, or returns nil if that leaves a remainder or exceeds 128 bits.
    private static func integer(_ bytes: Bytes, droppingZeros zeros: Int) -> Int128? {
        let isNegative: Bool = bytes.count > 0 && bytes[0] >= 0x80
        return unsafe withUnsafeTemporaryAllocation(of: UInt8.self, capacity: bytes.count) { digits in
            // The complement of a negative number is its magnitude minus one, whose remainders are the largest ones.
            for index in 0..<bytes.count { unsafe digits[index] = isNegative ? ~bytes[index] : bytes[index] }
            for done in stride(from: 0, to: zeros, by: 15) {
                let divisor = UInt64(Self.powersOfTen[min(zeros - done, 15)])
                var rest: UInt64 = 0
                for index in 0..<bytes.count {
                    let part: UInt64 = unsafe rest << 8 | UInt64(digits[index])
                    unsafe digits[index] = UInt8(part / divisor)
                    rest = part % divisor
                }
                guard rest == (isNegative ? divisor - 1 : 0) else { return nil }
            }
            var value: Int128 = 0
            for index in 0..<bytes.count {
                guard value >> 119 == 0 else { return nil }
                value = unsafe value << 8 | Int128(digits[index])
            }
            return isNegative ? ~value : value
        }
    }

    private static func double(integer bytes: Bytes) -> Double {
        // Accumulate the leading bytes as an exact integer, so that the value is rounded only once.
        var (leading, factor): (Int128, Double) = (bytes.count > 0 && bytes[0] >= 0x80 ? -1 : 0, 1)
        for offset in 0..<bytes.count {
            if leading.magnitude >> 112 == 0 { leading = leading << 8 | Int128(bytes[offset]) } else { factor *= 256 }
        }
        return Double(leading) * factor
    }

    private static func double(half bits: UInt16) -> Double {
        let (exponent, fraction) = (Int(bits >> 10 & 31), Double(bits & 1023))
        let sign: FloatingPointSign = bits >> 15 == 0 ? .plus : .minus
        guard exponent < 31 else { return fraction > 0 ? .nan : sign == .plus ? .infinity : -.infinity }
        return Double(
            sign: sign,
            exponent: max(exponent, 1) - 25,
            significand: exponent == 0 ? fraction : fraction + 1024
        )
    }

    private static func convertUUIDs(_ views: Cells<TextView>, count: Int, into column: inout Column, at offset: Int) {
        let block = Buffer(byteCount: count * 36)
        column.owners.append(block)
        let (text, to, dash) = (block.bytes, column.texts.dropping(offset), UInt64(UInt8(ascii: "-")))
        let base = unsafe block.base
        for index in 0..<count {
            let (digits, start): (SIMD4<UInt64>, Int) = (Self.hexadecimal(views.bytes(at: index)), index &* 36)
            func store(_ word: UInt64, at position: Int) {
                unsafe base.storeBytes(of: word, toByteOffset: start &+ position, as: UInt64.self)
            }
            store(digits.x, at: 0)
            store(dash | digits.y << 8, at: 8)
            store(dash | (digits.y >> 32) << 8, at: 13)
            store(dash | digits.z << 8, at: 18)
            store(dash | (digits.z >> 32) << 8, at: 23)
            store(digits.w, at: 28)
            to[index] = TextView(padded: text.slice(at: start, count: 36))
        }
    }

    /// Returns the digits of 16 bytes, without branches, which random digits would mispredict.
    @inline(__always) private static func hexadecimal(_ bytes: Bytes) -> SIMD4<UInt64> {
        let wide = unsafe SIMD16<UInt16>(truncatingIfNeeded: bytes.base.loadUnaligned(as: SIMD16<UInt8>.self))
        let values: SIMD16<UInt16> = (wide &>> 4 | wide &<< 8) & 0x0F0F
        let letters: SIMD16<UInt16> = (values &+ 0x0606) &>> 4 & 0x0101
        return unsafe unsafeBitCast(values &+ 0x3030 &+ letters &* 39, to: SIMD4<UInt64>.self)
    }
}
