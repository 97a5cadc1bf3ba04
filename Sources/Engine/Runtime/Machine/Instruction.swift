/// An 8-byte instruction of a compiled function.
///
/// `a`, `b` and `c` are registers unless the opcode specifies otherwise. Jumps are relative to the next instruction.
/// The jump distance is in `c` if the instruction has two registers, and in `b` and `c` together (`wide`) if it has at
/// most one.
@frozen
package struct Instruction: BitwiseCopyable, Sendable {
    /// The opcode, `extra`, `a`, `b` and `c`, packed starting from the lowest byte.
    ///
    /// With a single word, each instruction extracts only the operands that it needs. Separate fields would all be
    /// loaded before dispatch, and reassembled for a call.
    let bits: UInt64

    init(bits: UInt64) { self.bits = bits }

    init(_ opcode: Opcode, extra: UInt8 = 0, a: Int = 0, b: Int = 0, c: Int = 0) {
        self.bits =
            UInt64(opcode.rawValue) | UInt64(extra) << 8 | UInt64(UInt16(truncatingIfNeeded: a)) << 16
            | UInt64(UInt16(truncatingIfNeeded: b)) << 32 | UInt64(UInt16(truncatingIfNeeded: c)) << 48
    }

    init(_ opcode: Opcode, a: Int = 0, wide: Int) {
        self.init(opcode, a: a, b: wide, c: wide >> 16)
    }

    @inline(__always)
    package var opcode: Opcode {
        // Only the initialiser writes this byte, so it is always a valid enum case.
        unsafe unsafeBitCast(UInt8(truncatingIfNeeded: self.bits), to: Opcode.self)
    }

    /// A small operand: an argument count, or the builtin to name in an error.
    @inline(__always)
    package var extra: UInt8 { UInt8(truncatingIfNeeded: self.bits >> 8) }

    @inline(__always)
    package var a: UInt16 { UInt16(truncatingIfNeeded: self.bits >> 16) }

    @inline(__always)
    package var b: UInt16 { UInt16(truncatingIfNeeded: self.bits >> 32) }

    @inline(__always)
    package var c: UInt16 { UInt16(truncatingIfNeeded: self.bits >> 48) }

    @inline(__always)
    var wide: Int { Int(Int32(truncatingIfNeeded: self.bits >> 32)) }

    @inline(__always)
    var jump: Int { Int(truncatingIfNeeded: Int64(bitPattern: self.bits) >> 48) }

    /// Returns a copy of the instruction with a different jump distance in `wide`.
    func jumping(wide distance: Int) -> Instruction {
        Instruction(self.opcode, extra: self.extra, a: Int(self.a), b: distance, c: distance >> 16)
    }

    /// Returns a copy of the instruction with a different jump distance in `c`.
    func jumping(_ distance: Int) -> Instruction {
        Instruction(self.opcode, extra: self.extra, a: Int(self.a), b: Int(self.b), c: distance)
    }
}

/// The operation that an instruction performs.
@frozen
package enum Opcode: UInt8, Sendable {
    /// a ← constant number `wide`
    case loadConstant = 0
    /// a ← b
    case move
    /// a ← captured value number b of the running closure
    case loadCaptured
    /// a ← global slot `wide`
    case loadGlobal
    /// global slot `wide` ← a
    case storeGlobal
    case jump
    /// Jumps backwards, after charging one step to the step budget and possibly collecting garbage.
    case jumpBack
    case jumpIfFalse
    case jumpIfTrue
    /// Jumps by c unless a < b.
    case jumpUnlessLess
    case jumpUnlessLessOrEqual
    case jumpUnlessGreater
    case jumpUnlessGreaterOrEqual
    case jumpUnlessEqual
    /// a ← b + c
    case add
    case subtract
    case multiply
    /// a ← b plus the signed number c.
    ///
    /// `extra` is the builtin that appears in the source.
    case addImmediate
    /// a ← builtin number c, called with `extra` arguments starting at b
    case builtin
    /// Emits key a with value b.
    case emit
    /// Emits key a with constant number `wide` as the value.
    case emitConstant
    /// a ← function number c, called with arguments starting at b.
    ///
    /// The callee's registers start at b.
    case call
    /// a ← function value b, called with `extra` arguments starting at b + 1
    case callValue
    /// a ← function value b, called with the elements of list b + 1.
    ///
    /// `extra` is the builtin that makes the call.
    case applyValue
    case returnValue
    /// a ← closure of function number b, capturing `extra` values starting at c
    case makeClosure
    /// captured value number b of closure a ← c
    case patchCapture
    /// a ← list of c values starting at b
    case makeList
    /// a ← map of c pairs starting at b
    case makeMap
    /// a ← empty list builder
    case builderBegin
    /// Appends b to the list builder a.
    case builderAppend
    /// Appends all elements of list b to the list builder a.
    case builderAppendAll
    /// Converts the list builder a to a list.
    case builderFinish
    /// Registers a, a + 1 ← state of an iteration over b.
    ///
    /// `extra` is the operation to name in an error.
    case iterateBegin
    /// b ← next element of iteration a.
    ///
    /// Jumps by c if no elements remain.
    case iterateNext
    /// Registers a … a + 3 ← state of splitting text b at separator c.
    case splitBegin
    /// b ← next token from the split state in a.
    ///
    /// Jumps by c if no tokens remain.
    case splitNext
    /// Ends one iteration of a loop over the tokens of a split string, and charges a step like ``jumpBack``.
    ///
    /// If the split state in a has another token, stores it in b and jumps by c.
    case splitAgain
    /// Registers a … a + 2 ← state of a range whose start, end and step are in b … b + 2.
    case rangeBegin
    case rangeNext
    /// Fails unless a is a function.
    ///
    /// `extra` is the builtin that requires the function.
    case checkFunction
    /// Jumps by c unless a is a list of b elements.
    case jumpUnlessList
    /// Jumps by c unless a is a symbol or keyword whose name equals the text of b.
    case jumpUnlessHead
    /// a ← element number c of list b
    case loadElement
    /// Jumps by `wide` unless a is a map.
    case jumpUnlessMap
    /// a ← value of key a in map b.
    ///
    /// Jumps by c if the key is missing.
    case matchKey
    case noMatch
    /// Installs a handler: later errors jump by `wide`, with the thrown value in a.
    case pushHandler
    /// Installs a cleanup handler, which receives the number of the pending error in a.
    ///
    /// If `extra` is 1, it also runs for uncatchable errors.
    case pushCleanup
    case popHandler
    /// Rethrows the pending error number a.
    case rethrow
    /// a ← connector number c of the program, built from the arguments and options starting at b
    case connector
    /// a ← the job that the host defines from the list in b, which has its name, its arguments and its options
    case makeJob
    /// Starts a transaction.
    ///
    /// `extra` is the builtin that started it, and register a holds its timeout.
    case beginTransaction
    /// a ← whether the transaction committed.
    ///
    /// If it did not, it must be retried.
    case endTransaction
    /// a ← whether the transaction must be retried after failing with pending error number b.
    case failTransaction
    /// a ← ``ActorOperation`` number c, called with `extra` arguments starting at b
    case actorOperation
    /// Jumps by c unless a is a list of `extra` elements that starts with the name in constant number b.
    case jumpUnlessMessage

    /// a ← builtin `extra`, called with b and c
    case binary

    /// a ← element number c of b, or nil.
    ///
    /// `extra` is the builtin that appears in the source.
    case element

    /// a ← value of b for the text in constant number c
    case field

    /// a ← map with the keys of constant number c, and values starting at b
    case makeRecord

    /// a ← map b with key b + 1 set to b + 2, for builtin `extra`.
    ///
    /// The map is not used again. Register c records whether it is a private copy, which may be overwritten.
    case storeOwned

    /// Registers a … a + 2 ← state of an iteration over b and c in parallel.
    case zipBegin

    /// b, b + 1 ← next elements of iteration a.
    ///
    /// Jumps by c if no elements remain.
    case zipNext

    /// Adds b to the integer a + 1, or appends it to the list builder a if the result would not be a 64-bit integer.
    case sumAdd

    /// a ← sum of the list builder a and the integer a + 1
    case sumFinish
}
