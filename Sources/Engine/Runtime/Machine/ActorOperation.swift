internal import FluentSyntax

/// A builtin that actors call so often that it has its own instruction.
@frozen
package enum ActorOperation: UInt8, Sendable, CaseIterable {
    case become
    case send
    case address
    case ownAddress
    case ownKey

    var builtin: Builtin {
        switch self {
        case .become: .become
        case .send: .send
        case .address: .actorAddress
        case .ownAddress: .selfAddress
        case .ownKey: .groupKey
        }
    }
}

extension Instruction {
    /// The operation of an ``Opcode/actorOperation`` instruction.
    @inline(__always)
    var actorOperation: ActorOperation {
        // Only the compiler writes this operand, so it is always a valid enum case.
        unsafe unsafeBitCast(UInt8(truncatingIfNeeded: self.c), to: ActorOperation.self)
    }

    /// Returns the instruction that calls a builtin with `count` arguments, starting at register `first`.
    static func calling(_ builtin: Builtin, _ count: UInt8, from first: Int, to destination: Int) -> Instruction {
        guard let operation = ActorOperation.allCases.first(where: { $0.builtin == builtin }) else {
            return Instruction(.builtin, extra: count, a: destination, b: first, c: Int(builtin.rawValue))
        }
        return Instruction(.actorOperation, extra: count, a: destination, b: first, c: Int(operation.rawValue))
    }
}
