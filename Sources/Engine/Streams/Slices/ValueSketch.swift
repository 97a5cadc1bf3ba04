internal import Glibc

/// A HyperLogLog sketch that estimates distinct counts with a standard error of 1.6 %, using 4 KiB per key.
///
/// Source: Flajolet et al., "HyperLogLog: the analysis of a near-optimal cardinality estimation algorithm", 2007, with
/// linear counting for small numbers.
enum ValueSketch {
    /// The number of hash bits that select a register.
    private static let indexBits: UInt64 = 12
    static let registerCount = 1 << 12

    /// The maximum value of a register.
    static let rankMaximum = UInt8(64 - indexBits) + 1

    /// Returns a hash in which every bit depends on the entire value.
    static func hash(_ key: KeyWords, _ bytes: Bytes) -> UInt64 {
        let hash = KeyWords.mix(key.hash ^ 0xA076_1D64_78BD_642F, 0xE703_7ED1_A0B4_28DB)
        return hash ^ hash >> 32
    }

    static func add(_ hash: UInt64, to registers: UnsafeMutablePointer<UInt8>) {
        let index = Int(hash >> (64 - Self.indexBits))
        let rank = UInt8(min((hash << Self.indexBits).leadingZeroBitCount, 64 - Int(Self.indexBits))) + 1
        if unsafe registers[index] < rank { unsafe registers[index] = rank }
    }

    static func merge(_ other: UnsafePointer<UInt8>, into registers: UnsafeMutablePointer<UInt8>) {
        for index in 0..<Self.registerCount { unsafe registers[index] = max(registers[index], other[index]) }
    }

    static func estimate(_ registers: UnsafePointer<UInt8>) -> Int64 {
        let count = Double(Self.registerCount)
        var (sum, zeroCount): (Double, Int) = (0, 0)
        for start in stride(from: 0, to: Self.registerCount, by: 8) {
            guard unsafe UnsafeRawPointer(registers + start).loadUnaligned(as: UInt64.self) != 0 else {
                (sum, zeroCount) = (sum + 8, zeroCount &+ 8)
                continue
            }
            var part: Double = 0
            for index in start..<start &+ 8 {
                // This is 2 to the power of minus the rank.
                part += Double(bitPattern: unsafe (1_023 &- UInt64(registers[index])) &<< 52)
                zeroCount &+= unsafe registers[index] == 0 ? 1 : 0
            }
            sum += part
        }
        let raw = 0.7213 / (1 + 1.079 / count) * count * count / sum
        if raw <= 2.5 * count, zeroCount > 0 { return Int64((count * log(count / Double(zeroCount))).rounded()) }
        // Cap the estimate, because it would overflow if the registers were saturated.
        return Int64(min(raw.rounded(), Double(1 << 62)))
    }
}
