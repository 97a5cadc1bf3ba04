internal import CKernels
internal import CoreTypes
internal import FluentSyntax

/// The transcendental functions, the operations on bits and the seeded random numbers.
extension Workspace {
    func performMathematics(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        let x: Double = try self.number(arguments[0], builtin)
        if builtin == .arcTangent2 { return Value(weir_atan2(x, try self.number(arguments[1], builtin))) }
        let (result, domain): (Double, StaticString) =
            switch builtin {
            case .logarithm: (x == 0 ? .nan : weir_log(x), "positive")
            case .decimalLogarithm: (x == 0 ? .nan : weir_log10(x), "positive")
            case .exponential: (weir_exp(x), "")
            case .sine: (weir_sin(x), "finite")
            case .cosine: (weir_cos(x), "finite")
            case .tangent: (weir_tan(x), "finite")
            case .arcSine: (weir_asin(x), "between -1 and 1")
            case .arcCosine: (weir_acos(x), "between -1 and 1")
            default: (weir_atan(x), "")
            }
        guard x.isNaN || !result.isNaN else {
            throw .invalidArgument(operation: builtin.name, reason: "the number must be \(domain)")
        }
        return Value(result)
    }

    func performBitwise(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        var result: Int64 = try self.integer(arguments[0], builtin)
        if builtin == .bitNot { return Value(~result) }
        for index in 1..<arguments.count {
            guard let next = Self.combineBits(builtin, result, try self.integer(arguments[index], builtin)) else {
                throw .invalidArgument(operation: builtin.name, reason: "the count must be between 0 and 63")
            }
            result = next
        }
        return Value(result)
    }

    /// Returns the result of a binary operation on bits, or nil for an invalid shift or any other builtin.
    @inline(__always)
    static func combineBits(_ builtin: Builtin, _ left: Int64, _ right: Int64) -> Int64? {
        let isCount: Bool = UInt64(bitPattern: right) < 64
        return switch builtin {
        case .bitAnd: left & right
        case .bitOr: left | right
        case .bitXor: left ^ right
        case .shiftLeft where isCount: left &<< right
        case .shiftRight where isCount: left &>> right
        case .shiftRightUnsigned where isCount: Int64(bitPattern: UInt64(bitPattern: left) &>> right)
        default: nil
        }
    }

    /// Returns the number for a seed, which must remain the same in every release.
    mutating func performRandom(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value {
        _ = try self.key(arguments[0], builtin)
        let seed: Bytes = try self.shown(arguments[0], builtin)
        try self.count(bytes: seed.count)
        // This is the hash function FNV-1a.
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for index in 0..<seed.count { hash = (hash ^ UInt64(seed[index])) &* 0x100_0000_01B3 }
        var generator = SplitMix64(seed: hash)
        guard builtin == .randomInteger else { return Value(Double(generator.next() >> 11) * 0x1p-53) }
        let limit: Int64 = try self.integer(arguments[1], builtin)
        guard limit > 0 else { throw .invalidArgument(operation: builtin.name, reason: "the limit must be positive") }
        return Value(Int64(generator.next(in: 0..<Int(limit))))
    }
}
