internal import FluentSyntax

/// The function through which native code has one instruction performed, which returns a ``DelegatedOutcome``.
private typealias Delegate =
    @convention(c) (_ workspace: UInt, _ registers: UInt, _ constants: UInt, _ spare: UInt, _ instruction: UInt64) ->
    Int

/// A compiled region, which takes and returns the position of the next instruction, relative to its start.
private typealias NativeRegion =
    @convention(c) (
        _ workspace: UInt, _ registers: UInt, _ constants: UInt, _ spare: UInt, _ entry: Int,
        _ collectionThreshold: Int, Delegate
    ) -> Int

enum DelegatedOutcome: Int {
    /// The machine must perform the instruction, or raise ``Workspace/delegatedFailure``.
    case declined
    case next
    case jump
}

extension Machine where Host: ~Copyable {
    /// Runs a hot loop as native code, if that is ready, and returns the instruction at which the machine continues.
    @inline(never)
    mutating func runNatively(from pc: UnsafePointer<Instruction>) throws(Code) -> UnsafePointer<Instruction> {
        guard let counters = self.loopCounters else { return unsafe pc }
        let (position, registers): (Int, Registers) = unsafe (pc - counters.code, Registers(self.stack + self.base))
        if unsafe counters.loops[position].address == 0 {
            let layout = unsafe WorkspaceLayout(&self.workspace)
            self.nativeLoops?.request(position, registers, layout)
        }
        let loop: LoopCounters.Loop = unsafe counters.loops[position]
        guard loop.address != 0 else { return unsafe pc }
        let (constants, spare, threshold) = (self.constants, self.spareRegisters, self.collectionThreshold)
        let exit: Int = unsafe loop.run(from: position, &self.workspace, registers, constants, spare, threshold)
        guard case .some = self.workspace.delegatedFailure, let failure = self.workspace.delegatedFailure.take() else {
            return unsafe counters.code + exit
        }
        unsafe self.next = counters.code + exit + 1
        throw failure
    }
}

extension LoopCounters.Loop {
    fileprivate func run(
        from position: Int,
        _ workspace: UnsafeMutablePointer<Workspace>,
        _ registers: Registers,
        _ constants: Elements,
        _ spare: Elements,
        _ collectionThreshold: Int
    ) -> Int {
        let start = Int(self.regionStart)
        let exit: Int = unsafe unsafeBitCast(self.address, to: NativeRegion.self)(
            UInt(bitPattern: workspace),
            UInt(bitPattern: registers.start),
            UInt(bitPattern: constants.start),
            UInt(bitPattern: spare.start),
            position - start,
            collectionThreshold,
            performDelegated
        )
        return start + exit
    }
}

private func performDelegated(
    _ workspace: UInt,
    _ registers: UInt,
    _ constants: UInt,
    _ spare: UInt,
    _ instruction: UInt64
) -> Int {
    func values(_ address: UInt) -> Elements { Value(.list, bits: UInt64(address)).elements }
    let workspace = unsafe UnsafeMutablePointer<Workspace>(bitPattern: workspace).unsafelyUnwrapped
    do throws(Workspace.Code) {
        let registers = unsafe Registers(values(registers).start)
        return unsafe try workspace.pointee.perform(
            Instruction(bits: instruction),
            registers,
            values(constants),
            values(spare)
        ).rawValue
    } catch {
        unsafe workspace.pointee.delegatedFailure = error
        return DelegatedOutcome.declined.rawValue
    }
}

extension Workspace {
    /// Performs an instruction as the machine does, unless it needs a stream, the host or the stack.
    @inline(__always)
    fileprivate mutating func perform(
        _ i: Instruction,
        _ registers: Registers,
        _ constants: Elements,
        _ spare: Elements
    ) throws(Code) -> DelegatedOutcome {
        switch i.opcode {
        case .field where registers.loadField(i, named: constants[Int(i.c)]): break
        case .builtin, .binary, .element, .field:
            return try self.performLocally(i, registers, constants, spare) ? .next : .declined
        case .jumpUnlessLess, .jumpUnlessLessOrEqual, .jumpUnlessGreater, .jumpUnlessGreaterOrEqual:
            return try self.compareSlowly(i, registers) ? .next : .jump
        case .jumpUnlessEqual where !registers[i.a].has(.stream) && !registers[i.b].has(.stream):
            return try self.areEqual(registers[i.a], registers[i.b], .equal) ? .next : .jump
        case .matchKey: return try self.matchKey(i, registers) ? .next : .jump
        case .rangeBegin: try self.beginRange(i, registers)
        case .makeClosure: registers[i.a] = try self.makeClosure(i, registers)
        case .storeOwned where !registers.slice(i.b, 3).hasStream: try self.storeOwned(i, registers)
        case .builderAppend, .sumAdd:
            guard registers[i.a].isShortBuilder, !registers[i.b].has(.stream) else { return .declined }
            registers[i.a] = try self.appending(registers[i.b], to: registers[i.a])
        case .sumFinish where registers[i.a].isShortBuilder && registers[i.a, 1].bits == 0:
            registers[i.a] = registers[i.a].finishedBuilder
            registers[i.a] = try self.perform(.sum, registers.slice(i.a, 1))
        default: return .declined
        }
        return .next
    }
}
