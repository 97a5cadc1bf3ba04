internal import FluentSyntax

/// The interpreter loop.
extension Machine where Host: ~Copyable {
    /// Runs until the outermost call returns.
    ///
    /// Errors are passed to the innermost `try`.
    mutating func runToEnd() throws(EvaluationError) -> Value {
        unsafe self.show(self.next + 1)
        defer { unsafe self.show(nil) }
        while true {
            do throws(Code) {
                return try self.run()
            } catch {
                try self.recover(from: error)
            }
        }
    }

    /// Runs from `next` until the outermost call returns.
    ///
    /// Instructions that cannot fail are implemented inline, with pointers in local variables. All others call a
    /// method, after saving their position in `next` so that an error can report its source range.
    private mutating func run() throws(Code) -> Value {
        var pc = unsafe self.next
        var registers = unsafe Registers(self.stack + self.base)
        let constants = unsafe UnsafePointer(self.constants.start)
        while true {
            let i = unsafe pc.pointee
            unsafe pc += 1
            switch i.opcode {
            case .loadConstant: registers[i.a] = unsafe constants[i.wide]
            case .move: registers[i.a] = registers[i.b]
            case .loadCaptured: registers[i.a] = registers.closure.closureCaptures[Int(i.b)]
            case .jump: unsafe pc += i.wide
            case .jumpBack:
                unsafe try self.countRound(pc)
                unsafe pc += i.wide
                if unsafe self.loopCounters?.isDue(pc) == true { unsafe pc = try self.runNatively(from: pc) }
            case .jumpIfFalse: if !registers[i.a].isTruthy { unsafe pc += i.wide }
            case .jumpIfTrue: if registers[i.a].isTruthy { unsafe pc += i.wide }
            case .jumpUnlessLess, .jumpUnlessLessOrEqual, .jumpUnlessGreater, .jumpUnlessGreaterOrEqual:
                let left = registers[i.a]
                let right = registers[i.b]
                if left.has(.integer), right.has(.integer) {
                    if !Self.compare(i.opcode, left.integer, right.integer) { unsafe pc += i.jump }
                } else {
                    unsafe self.next = pc
                    if try !self.workspace.compareSlowly(i, registers) { unsafe pc += i.jump }
                }
            case .jumpUnlessEqual:
                let left = registers[i.a]
                let right = registers[i.b]
                if left.has(.integer), right.has(.integer) {
                    if left.bits != right.bits { unsafe pc += i.jump }
                } else {
                    unsafe self.next = pc
                    if try !self.areEqual(left, right) { unsafe pc += i.jump }
                }
            case .add:
                if registers.compute(i, { $0.addingReportingOverflow($1) }, +) { continue }
                unsafe self.next = pc
                registers[i.a] = try self.workspace.arithmetic(.add, registers[i.b], registers[i.c])
            case .subtract:
                if registers.compute(i, { $0.subtractingReportingOverflow($1) }, -) { continue }
                unsafe self.next = pc
                registers[i.a] = try self.workspace.arithmetic(.subtract, registers[i.b], registers[i.c])
            case .multiply:
                if registers.compute(i, { $0.multipliedReportingOverflow(by: $1) }, *) { continue }
                unsafe self.next = pc
                registers[i.a] = try self.workspace.arithmetic(.multiply, registers[i.b], registers[i.c])
            case .addImmediate:
                let left = registers[i.b]
                let (sum, overflowed) = left.integer.addingReportingOverflow(Int64(i.jump))
                if left.has(.integer), !overflowed {
                    registers[i.a] = Value(sum)
                } else {
                    unsafe self.next = pc
                    registers[i.a] = try self.workspace.addImmediate(i, left)
                }
            case .emit: unsafe try self.emit(registers[i.a], registers[i.b], &pc, registers)
            case .emitConstant: unsafe try self.emitRounds(registers, i.a, constants[i.wide], &pc)
            case .iterateNext:
                if !self.nextElement(i, registers) {
                    unsafe self.next = pc
                    if try !self.nextElementSlowly(i, registers) { unsafe pc += i.jump }
                }
            case .splitBegin:
                unsafe self.next = pc
                try self.workspace.beginSplit(i, registers)
            case .splitNext: if unsafe try !self.nextPiece(i, registers, pc) { unsafe pc += i.jump }
            case .splitAgain:
                unsafe try self.countRound(pc)
                if unsafe try self.nextPiece(i, registers, pc) { unsafe pc += i.jump }
            case .rangeNext: if !Self.nextNumber(i, registers) { unsafe pc += i.jump }
            case .sumAdd: if !registers.addToSum(i) { fallthrough }
            case .builderAppend:
                unsafe self.next = pc
                try self.append(self.settled(registers[i.b]), to: i.a, registers)
            case .jumpUnlessList:
                if unsafe try !self.isList(i, count: Int(i.b), registers, pc) { unsafe pc += i.jump }
            case .jumpUnlessHead: if !Self.isName(registers[i.a], like: registers[i.b]) { unsafe pc += i.jump }
            case .jumpUnlessMessage: if unsafe try !self.isMessage(i, registers, constants, pc) { unsafe pc += i.jump }
            case .loadElement: registers[i.a] = registers[i.b].elements[Int(i.c)]
            case .jumpUnlessMap: if !registers[i.a].has(.map) { unsafe pc += i.wide }
            case .matchKey:
                unsafe self.next = pc
                if try !self.workspace.matchKey(i, registers) { unsafe pc += i.jump }
            case .call, .callValue, .applyValue:
                unsafe self.next = pc
                try self.enter(i, registers)
                unsafe pc = self.next
                unsafe registers = Registers(self.stack + self.base)
            case .returnValue:
                let value = registers[i.a]
                if self.depth == 0 { return value }
                unsafe pc = self.leave()
                unsafe registers = Registers(self.stack + self.base)
                registers[self.returned] = value
            case .builtin: unsafe try self.perform(i, registers, pc)
            case .binary: if !registers.takeModulo(i) { unsafe try self.perform(i, registers, pc) }
            case .element: if !registers.loadElement(i) { unsafe try self.perform(i, registers, pc) }
            case .field:
                if unsafe !registers.loadField(i, named: constants[Int(i.c)]) {
                    unsafe try self.perform(i, registers, pc)
                }
            case .zipNext: if !registers.loadZipped(i) { unsafe pc += i.jump }
            case .actorOperation: registers[i.a] = unsafe try self.performActorOperation(i, registers, pc)
            case .makeList:
                unsafe self.next = pc
                registers[i.a] = try self.makeList(registers.slice(i.b, Int(i.c)))
            case .loadGlobal, .storeGlobal, .makeClosure, .patchCapture, .makeMap, .builderBegin,
                .builderAppendAll, .builderFinish, .iterateBegin, .rangeBegin, .checkFunction, .noMatch, .pushHandler,
                .pushCleanup, .popHandler, .rethrow, .connector, .beginTransaction, .endTransaction, .failTransaction,
                .makeRecord, .storeOwned, .zipBegin, .sumFinish, .makeJob:
                unsafe self.next = pc
                try self.performRarely(i, registers)
            }
        }
    }

    @inline(__always)
    private static func compare(_ opcode: Opcode, _ left: Int64, _ right: Int64) -> Bool {
        switch opcode {
        case .jumpUnlessLess: left < right
        case .jumpUnlessLessOrEqual: left <= right
        case .jumpUnlessGreater: left > right
        default: left >= right
        }
    }

    @inline(__always)
    private mutating func emit(
        _ key: Value,
        _ value: Value,
        _ pc: inout UnsafePointer<Instruction>,
        _ registers: Registers
    ) throws(Code) {
        if unsafe self.pairCursor.append(key: key, value: value) {
            _ = unsafe self.splitAgain(&pc, registers)
        } else {
            unsafe self.next = pc
            try self.emitToHost(key, value)
        }
    }

    /// Emits a pair.
    ///
    /// If the enclosing loop only emits the tokens of a split string, also runs further iterations on the fast path.
    ///
    /// If the pair does not fit in the buffer, it is passed to the host.
    @inline(__always)
    private mutating func emitRounds(
        _ registers: Registers,
        _ key: UInt16,
        _ value: Value,
        _ pc: inout UnsafePointer<Instruction>
    ) throws(Code) {
        guard unsafe self.pairCursor.append(key: registers[key], value: value) else {
            unsafe self.next = pc
            return try self.emitToHost(registers[key], value)
        }
        let again = unsafe pc.pointee
        guard again.opcode == .splitAgain else { return }
        // A jump of -2 means that the loop body consists only of the emit.
        if again.b == key, again.jump == -2 { self.emitPieces(again, value, registers) }
        _ = unsafe self.splitAgain(&pc, registers)
    }

    @inline(__always)
    private mutating func isMessage(
        _ i: Instruction,
        _ registers: Registers,
        _ constants: UnsafePointer<Value>,
        _ pc: UnsafePointer<Instruction>
    ) throws(Code) -> Bool {
        guard unsafe try self.isList(i, count: Int(i.extra), registers, pc) else { return false }
        return Self.isName(registers[i.a].elements[0], like: unsafe constants[Int(i.b)])
    }

    /// Returns whether the head of a list is a symbol or keyword whose text equals `name`.
    @inline(__always)
    private static func isName(_ head: Value, like name: Value) -> Bool {
        (head.has(.symbol) || head.has(.keyword)) && head.text.matches(name.text)
    }

    /// Returns whether register a holds a list of `count` elements.
    @inline(__always)
    private mutating func isList(
        _ i: Instruction,
        count: Int,
        _ registers: Registers,
        _ pc: UnsafePointer<Instruction>
    ) throws(Code) -> Bool {
        if registers[i.a].has(.stream) {
            unsafe self.next = pc
            registers[i.a] = try self.materialise(registers[i.a])
        }
        return registers[i.a].has(.list) && registers[i.a].count == count
    }

    @inline(never)
    private mutating func areEqual(_ left: Value, _ right: Value) throws(Code) -> Bool {
        let (first, second) = (try self.settled(left), try self.settled(right))
        return try self.workspace.areEqual(first, second, .equal)
    }

    @inline(never)
    private mutating func emitToHost(_ key: Value, _ value: Value) throws(Code) {
        let (key, value) = (try self.settled(key), try self.settled(value))
        do throws(EvaluationError) {
            try self.host.emit(key: key, value: value)
        } catch {
            throw error.code
        }
    }

    /// Executes the next instruction inline if it is a `splitAgain` whose token is ready.
    ///
    /// Returns whether `pc` is now at the start of the loop.
    ///
    /// This helps because many loops end with an `emit`, and dispatching through the switch costs as much as finding
    /// the token.
    @inline(__always)
    private mutating func splitAgain(_ pc: inout UnsafePointer<Instruction>, _ registers: Registers) -> Bool {
        let i = unsafe pc.pointee
        guard i.opcode == .splitAgain, self.workspace.stepsLeft > 0,
            self.workspace.arena.usedBytes <= self.collectionThreshold, Registers.takePiece(i, registers)
        else { return false }
        self.workspace.countUnchecked()
        unsafe pc += 1 &+ i.jump
        return true
    }

    /// Charges one step for the loop iteration that ends before `pc`, and collects garbage if the threshold is
    /// exceeded.
    @inline(__always)
    private mutating func countRound(_ pc: UnsafePointer<Instruction>) throws(Code) {
        unsafe self.show(pc)
        self.workspace.countUnchecked()
        if self.workspace.stepsLeft < 0 || self.workspace.arena.usedBytes > self.collectionThreshold {
            unsafe self.next = pc
            try self.finishRound()
        }
    }

    /// Loads the next token of a split string.
    ///
    /// Returns false if no tokens remain.
    @inline(__always)
    private mutating func nextPiece(
        _ i: Instruction,
        _ registers: Registers,
        _ pc: UnsafePointer<Instruction>
    ) throws(Code) -> Bool {
        if Registers.takePiece(i, registers) { return true }
        if registers[i.a, 2].has(.integer) { return Registers.nextPieceByClass(i, registers) }
        unsafe self.next = pc
        return try self.workspace.nextPiece(i, registers)
    }

    /// Loads the next element of a list or set.
    ///
    /// Returns false at the end, and for any other kind of sequence.
    @inline(__always)
    private func nextElement(_ i: Instruction, _ registers: Registers) -> Bool {
        let sequence = registers[i.a]
        let index = registers[i.a, 1].bits
        guard sequence.has(.list), index < UInt64(sequence.count) else { return false }
        registers[i.b] = sequence.elements[Int(index)]
        registers[i.a, 1].bits = index &+ 1
        return true
    }
}
