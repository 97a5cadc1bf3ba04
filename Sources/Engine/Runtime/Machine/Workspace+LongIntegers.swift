internal import FluentSyntax

/// Exact arithmetic on integers wider than 64 bits.
extension Workspace {
    /// Performs `+`, `-`, `*`, `/`, `quot`, `rem` or `mod` on two integers, at least one of which is wider than 64
    /// bits.
    @inline(never)
    mutating func computeLong(_ builtin: Builtin, _ left: Value, _ right: Value) throws(Code) -> Value {
        let a = try self.wide(left, builtin)
        let b = try self.wide(right, builtin)
        let result: WideInteger
        switch builtin {
        case .add, .increment: result = a + b
        case .subtract, .decrement: result = a - b
        case .multiply: result = a * b
        default:
            if b.isZero { throw .divisionByZero(operation: builtin.name) }
            if builtin == .modulo { return try self.make(a.modulo(b), builtin) }
            let (quotient, remainder) = a.quotientAndRemainder(dividingBy: b)
            if builtin == .divide, !remainder.isZero {
                return Value(try self.number(left, builtin) / self.number(right, builtin))
            }
            result = builtin == .remainder ? remainder : quotient
        }
        return try self.make(result, builtin)
    }

    /// Returns the absolute value of a long integer.
    mutating func absoluteLong(_ value: Value) throws(Code) -> Value {
        let text = value.text
        return text[0] == UInt8(ascii: "-") ? try self.computeLong(.subtract, Value(Int64(0)), value) : value
    }

    /// Raises a long integer to a non-negative power.
    mutating func powerOfLong(_ base: Value, _ exponent: Int64) throws(Code) -> Value {
        // The 16th power of a number with 19 or more digits exceeds the digit limit.
        guard exponent < 16 else { throw Self.tooLong(.power) }
        let factor = try self.wide(base, .power)
        var result = WideInteger(1)
        for _ in 0..<exponent { result = result * factor }
        return try self.make(result, .power)
    }

    mutating func makeLong(_ integer: Int128, _ builtin: Builtin) throws(Code) -> Value {
        try self.make(WideInteger(integer), builtin)
    }

    private func wide(_ value: Value, _ builtin: Builtin) throws(Code) -> WideInteger {
        guard let wide = WideInteger(value) else { throw Self.tooLong(builtin) }
        return wide
    }

    private mutating func make(_ result: WideInteger, _ builtin: Builtin) throws(Code) -> Value {
        guard !result.isTooLong else { throw Self.tooLong(builtin) }
        // The work is proportional to the number of digits, which is bounded.
        try self.count(bytes: WideInteger.digitLimit)
        guard let value = result.value(in: &self.arena) else { throw self.memoryLimit }
        return value
    }

    private static func tooLong(_ builtin: Builtin) -> Code {
        .invalidArgument(
            operation: builtin.name,
            reason: "arithmetic is not supported on integers of more than \(WideInteger.digitLimit) digits; use floats "
                + "if approximate values are acceptable"
        )
    }
}
