internal import FluentSyntax

/// The common cases of instructions that only read and write registers.
///
/// Each method returns false, and changes nothing, for any other case.
extension Registers {
    /// Stores the result of an operation on two integers or two floats in register a.
    @inline(__always)
    func compute(
        _ i: Instruction,
        _ integers: (Int64, Int64) -> (Int64, Bool),
        _ floats: (Double, Double) -> Double
    ) -> Bool {
        let (left, right): (Value, Value) = (self[i.b], self[i.c])
        if left.has(.integer), right.has(.integer) {
            let (result, overflowed) = integers(left.integer, right.integer)
            if overflowed { return false }
            self[i.a] = Value(result)
            return true
        }
        guard left.has(.float), right.has(.float) else { return false }
        self[i.a] = Value(floats(left.float, right.float))
        return true
    }

    @inline(__always)
    func loadElement(_ i: Instruction) -> Bool {
        guard self[i.b].has(.list), Int(i.c) < self[i.b].count else { return false }
        self[i.a] = self[i.b].elements[Int(i.c)]
        return true
    }

    /// Performs `mod` for integers that are not negative, and returns false in any other case.
    @inline(__always)
    func takeModulo(_ i: Instruction) -> Bool {
        let (left, right): (Value, Value) = (self[i.b], self[i.c])
        guard i.operation == .modulo, left.has(.integer), right.has(.integer), left.integer >= 0, right.integer > 0
        else { return false }
        self[i.a] = Value(left.integer % right.integer)
        return true
    }

    @inline(never)
    func loadField(_ i: Instruction, named key: Value) -> Bool {
        guard self[i.b].has(.map), self[i.b].count < CollectionBuffer.minimumCount else { return false }
        self[i.a] = self[i.b].entry(key.text) ?? .nil
        return true
    }

    @inline(__always)
    func addToSum(_ i: Instruction) -> Bool {
        let (sum, overflowed) = self[i.a, 1].integer.addingReportingOverflow(self[i.b].integer)
        guard self[i.b].has(.integer), !overflowed else { return false }
        self[i.a, 1] = Value(sum)
        return true
    }

    @inline(__always)
    func loadZipped(_ i: Instruction) -> Bool {
        let index = Int(self[i.a, 2].integer)
        guard index < self[i.a].count, index < self[i.a, 1].count else { return false }
        (self[i.b], self[i.b, 1]) = (self[i.a].elements[index], self[i.a, 1].elements[index])
        self[i.a, 2].bits &+= 1
        return true
    }
}
