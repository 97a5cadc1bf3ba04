internal import FluentSyntax

/// The state of each loop of a machine's program, by the position of its first instruction.
@safe
struct LoopCounters {
    struct Loop {
        /// The number of iterations until the machine leaves its main loop to run or request native code.
        var countdown: Int32

        /// The position of the first instruction of the compiled region.
        var regionStart: Int32 = 0
        var address: UInt = 0
    }

    let code: UnsafePointer<Instruction>
    let loops: UnsafeMutablePointer<Loop>

    @inline(__always)
    func isDue(_ pc: UnsafePointer<Instruction>) -> Bool {
        let loop = unsafe self.loops + (pc - self.code)
        if unsafe loop.pointee.countdown == 0 { return true }
        unsafe loop.pointee.countdown &-= 1
        return false
    }
}

/// The selection of the loops of one machine that run as native code (decision 0194).
final class NativeLoops {
    let counters: LoopCounters
    private let program: CompiledProgram
    private let source: NativeCodeSource

    /// The modules that are being compiled, by the start of their regions.
    private var modules: [Int: String] = [:]

    /// The maximum number of instructions that are compiled together, which limits the compilation time.
    private static var regionLimit: Int { 600 }

    /// The number of instructions above which a loop becomes hot after proportionally fewer iterations.
    private static var shortLoopLength: Int { 8 }

    /// The number of iterations between two requests for the progress of a compilation.
    private static var pollInterval: Int32 { 1 << 14 }

    /// The length from which a loop gains from native code even if the machine must finish its iterations.
    private static var partialLoopMinimum: Int { 16 }

    init(_ program: CompiledProgram, _ source: NativeCodeSource) {
        (self.program, self.source) = (program, source)
        self.counters = unsafe LoopCounters(code: program.code, loops: .allocate(capacity: program.codeCount))
        unsafe self.counters.loops.initialize(repeating: .init(countdown: source.threshold), count: program.codeCount)
        for end in 0..<program.codeCount where unsafe program.code[end].opcode == .jumpBack {
            let length: Int = unsafe -program.code[end].wide
            guard length > Self.shortLoopLength else { continue }
            let countdown = Int32(Int(source.threshold) * Self.shortLoopLength / length)
            unsafe self.counters.loops[end + 1 - length].countdown = countdown
        }
    }

    deinit { unsafe self.counters.loops.deallocate() }

    /// Requests native code for the largest loop that contains the hot loop at `start`.
    func request(_ start: Int, _ registers: Registers, _ layout: WorkspaceLayout) {
        unsafe self.counters.loops[start].countdown = .max
        let loops: [ClosedRange<Int>] = self.loops(around: start)
        guard let own = loops.last(where: { $0.lowerBound == start }), self.isProfitable(own, registers),
            let region = loops.last(where: { $0.contains(start) })
        else { return }
        let entries: [Int] = Set(loops.map(\.lowerBound)).filter { region.contains($0) }.sorted()
        let module: String =
            self.modules[region.lowerBound] ?? LoopTranslator(self.program, region, layout).module(entries: entries)
        let status: NativeCodeSource.Status = self.source.status(module)
        self.modules[region.lowerBound] = status == .pending ? module : nil
        if status == .pending { unsafe self.counters.loops[start].countdown = Self.pollInterval }
        guard case .compiled(let address) = status else { return }
        for entry in entries {
            unsafe self.counters.loops[entry] = .init(
                countdown: 0,
                regionStart: Int32(region.lowerBound),
                address: address
            )
        }
    }

    /// Returns the loops near a position that are short enough to be compiled, in the order of their ends.
    private func loops(around position: Int) -> [ClosedRange<Int>] {
        (max(position - Self.regionLimit, 0)..<min(position + Self.regionLimit, self.program.codeCount)).compactMap {
            end in
            let i: Instruction = unsafe self.program.code[end]
            return i.opcode == .jumpBack && -i.wide <= Self.regionLimit ? (end + 1 + i.wide)...end : nil
        }
    }

    private func isProfitable(_ loop: ClosedRange<Int>, _ registers: Registers) -> Bool {
        guard self.source.threshold > 0 else { return true }
        let first: Instruction = unsafe self.program.code[loop.lowerBound]
        if first.opcode == .iterateNext, !registers[first.a].has(.list) { return false }
        let exits: [Opcode] = [.call, .callValue, .applyValue, .emit, .emitConstant, .pushHandler]
        return loop.count >= Self.partialLoopMinimum
            || !loop.contains { exits.contains(unsafe self.program.code[$0].opcode) }
    }
}

/// The offsets of the fields of a workspace that native code uses.
struct WorkspaceLayout {
    let steps, usedBytes, cursor, end, lastEnd: Int

    init(_ workspace: UnsafeMutablePointer<Workspace>) {
        let (base, arena) = unsafe (Int(bitPattern: workspace), workspace.pointee.arena.fieldAddresses())
        self.steps = unsafe workspace.pointee.stepsAddress() - base
        (self.usedBytes, self.cursor) = (arena.usedBytes - base, arena.cursor - base)
        (self.end, self.lastEnd) = (arena.end - base, arena.lastEnd - base)
        let offsets: [Int] = [self.steps, self.usedBytes, self.cursor, self.end, self.lastEnd]
        precondition(
            offsets.allSatisfy { (0..<MemoryLayout<Workspace>.size).contains($0) },
            "the fields are stored in the workspace"
        )
    }
}
