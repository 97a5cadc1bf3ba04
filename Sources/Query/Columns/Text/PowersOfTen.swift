/// Powers of ten for scaling decimals.
package enum PowersOfTen {
    /// Returns 10 to the given power, which must be from 0 to 38.
    package static func wide(_ exponent: Int) -> Int128 { self.table[exponent] }

    /// Returns 10 to the given power, which must be from 0 to 18.
    package static func narrow(_ exponent: Int) -> Int64 { Int64(self.table[exponent]) }

    private static let table: [Int128] = (0..<38).reduce(into: [1]) { table, index in table.append(table[index] * 10) }

    /// A lookup table of 10^0 to 10^19 as `UInt64`, for per-row loops.
    static let words: Buffer = {
        let buffer = Buffer(byteCount: 20 * 8)
        for exponent in 0..<20 { buffer.cells(UInt64.self)[exponent] = UInt64(Self.table[exponent]) }
        return buffer
    }()

    /// Returns the double that is nearest to `mantissa` times 10 to the power of `exponent`.
    ///
    /// The result is nil if the exponent is beyond ±19.
    @inline(__always) static func double(_ mantissa: UInt64, exponent: Int, _ powers: Cells<UInt64>) -> Double? {
        guard exponent >= -19, exponent <= 19 else { return nil }
        let power = powers[exponent < 0 ? 0 &- exponent : exponent]
        guard mantissa > 1 << 53 else {
            // Both operands are exact, so the result is correctly rounded (Clinger 1990).
            let value = Double(Int64(truncatingIfNeeded: mantissa))
            return exponent < 0 ? value / Double(power) : value * Double(power)
        }
        return exponent < 0 ? self.quotient(mantissa, power) : self.product(mantissa, power)
    }

    // Both functions keep at least 62 bits and use the lowest bit as a sticky bit, so the conversion rounds correctly.
    private static func quotient(_ mantissa: UInt64, _ power: UInt64) -> Double {
        let (up, down) = (mantissa.leadingZeroBitCount, power.leadingZeroBitCount)
        let normal = mantissa &<< up
        let result = (power &<< down).dividingFullWidth((high: normal >> 1, low: normal << 63))
        return Double(result.quotient | (result.remainder == 0 ? 0 : 1)) * self.powerOfTwo(down - up - 63)
    }

    private static func product(_ mantissa: UInt64, _ power: UInt64) -> Double {
        let (first, second) = (mantissa.leadingZeroBitCount, power.leadingZeroBitCount)
        let result = (mantissa &<< first).multipliedFullWidth(by: power &<< second)
        return Double(result.high | (result.low == 0 ? 0 : 1)) * self.powerOfTwo(64 - first - second)
    }

    private static func powerOfTwo(_ exponent: Int) -> Double { Double(bitPattern: UInt64(1_023 + exponent) << 52) }

    /// Converts a column of 128-bit decimals to the nearest doubles.
    package static func convert(_ decimals: Column, scale: Int, to doubles: Cells<Double>) {
        let (values, powers) = (decimals.int128s, self.words.cells(UInt64.self))
        for row in 0..<decimals.count {
            let value = values[row]
            if let mantissa = UInt64(exactly: value.magnitude),
                let magnitude = self.double(mantissa, exponent: -scale, powers)
            {
                doubles[row] = value < 0 ? -magnitude : magnitude
            } else {
                doubles[row] = Double("\(value)e-\(scale)") ?? .nan
            }
        }
    }
}
