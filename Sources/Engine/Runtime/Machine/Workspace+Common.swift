internal import FluentSyntax

/// The common cases of frequent builtins, whose general dispatch would cost more than the operation.
extension Workspace {
    /// Performs a builtin call if it needs neither the host nor the machine, and returns whether it has done so.
    ///
    /// `spare` has space for three values.
    @inline(never)
    mutating func performLocally(
        _ i: Instruction,
        _ registers: Registers,
        _ constants: Elements,
        _ spare: Elements
    ) throws(Code) -> Bool {
        let (builtin, arguments) = i.call(registers, constants, spare)
        if let value = try self.performCommon(builtin, arguments) {
            registers[i.a] = value
            return true
        }
        let route: BuiltinRoute = self.routes[Int(builtin.rawValue)]
        guard route == .workspace || route == .hostForDistributedMap && !arguments[0].has(.handle),
            !arguments.hasStream
        else { return false }
        registers[i.a] = try self.perform(builtin, arguments)
        return true
    }

    @inline(__always)
    private mutating func performCommon(_ builtin: Builtin, _ arguments: Elements) throws(Code) -> Value? {
        guard arguments.count > 0 else { return nil }
        let first: Value = arguments[0]
        switch builtin {
        case .not: return Value(!first.isTruthy)
        case .isNil: return Value(first.has(.nil))
        case .count where first.isCollection: return Value(Int64(first.count))
        case .isEmpty where first.isCollection: return Value(first.count == 0)
        case .last where first.has(.list) && first.count > 0: return first.elements[first.count &- 1]
        case .nth, .get:
            let isInside: Bool =
                first.has(.list) && arguments[1].has(.integer) && arguments[1].bits < UInt64(first.count)
            return isInside ? first.elements[Int(arguments[1].integer)] : nil
        case .append, .conj:
            guard first.has(.list), arguments.count == 2, !arguments[1].has(.stream) else { return nil }
            return try self.adding(arguments[1], to: first)
        case .cons, .take, .drop:
            guard arguments[1].has(.list), !first.has(.stream) else { return nil }
            return try self.performSequence(builtin, arguments)
        case .parseInt where first.has(.string) && first.count < 32:
            return NumberText.integer(of: first.text).map { Value($0) }
        case .sum where first.has(.list):
            guard let sum = Self.fold(first.elements, { $0.addingReportingOverflow($1) }) else { return nil }
            try self.count(first.count)
            return sum
        case .min: return Self.fold(arguments) { (min($0, $1), false) }
        case .max: return Self.fold(arguments) { (max($0, $1), false) }
        default:
            guard arguments.count == 2, first.has(.integer), arguments[1].has(.integer) else { return nil }
            return Self.compute(builtin, first.integer, arguments[1].integer)
        }
    }

    /// Combines integers, or returns nil after an overflow or for any other values.
    @inline(__always)
    private static func fold(_ values: Elements, _ combine: (Int64, Int64) -> (Int64, Bool)) -> Value? {
        guard values.count > 0, values[0].has(.integer) else { return nil }
        var result: Int64 = values[0].integer
        for index in 1..<values.count {
            let (next, overflowed) = combine(result, values[index].integer)
            guard values[index].has(.integer), !overflowed else { return nil }
            result = next
        }
        return Value(result)
    }

    @inline(__always)
    private static func compute(_ builtin: Builtin, _ left: Int64, _ right: Int64) -> Value? {
        switch builtin {
        case .quotient where right > 0: Value(left / right)
        case .remainder where right > 0, .modulo where right > 0 && left >= 0: Value(left % right)
        case .equal: Value(left == right)
        case .notEqual: Value(left != right)
        case .less: Value(left < right)
        case .lessOrEqual: Value(left <= right)
        case .greater: Value(left > right)
        case .greaterOrEqual: Value(left >= right)
        default: Self.combineBits(builtin, left, right).map { Value($0) }
        }
    }
}

extension Elements {
    @inline(__always)
    var hasStream: Bool { (0..<self.count).contains { self[$0].has(.stream) } }
}

extension Instruction {
    /// The builtin that the instruction calls or stands for.
    @inline(__always)
    var operation: Builtin {
        // The compiler emits only valid builtins, and `init(rawValue:)` would be a call into another module.
        unsafe unsafeBitCast(self.opcode == .builtin ? self.c : UInt16(self.extra), to: Builtin.self)
    }

    /// Returns the builtin call that the instruction stands for, whose arguments may be in `spare`.
    @inline(__always)
    func call(_ registers: Registers, _ constants: Elements, _ spare: Elements) -> (Builtin, Elements) {
        let builtin: Builtin = self.operation
        if self.opcode == .builtin { return (builtin, registers.slice(self.b, Int(self.extra))) }
        spare[0] = registers[self.b]
        guard self.opcode == .element else {
            spare[1] = self.opcode == .field ? constants[Int(self.c)] : registers[self.c]
            return (builtin, spare.slice(0, 2))
        }
        (spare[1], spare[2]) = (Value(Int64(self.c)), .nil)
        return (builtin, spare.slice(0, builtin == .nth ? 3 : 1))
    }
}
