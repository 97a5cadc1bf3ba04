internal import FluentSyntax

/// The translation of a loop, with the loops inside it, to LLVM IR.
///
/// After each instruction, the registers, the step counter and the arena are exactly as the machine would leave them,
/// so the machine can take over anywhere. An instruction changes nothing before its last test has passed. The module
/// contains no address, so all machines that run the same code can share it.
struct LoopTranslator {
    typealias Operand = IRWriter.Operand
    typealias Label = IRWriter.Label

    let ir = IRWriter()
    let program: CompiledProgram
    let layout: WorkspaceLayout
    private let region: ClosedRange<Int>

    /// The position of the current instruction, relative to the region.
    private var position: Int = 0

    init(_ program: CompiledProgram, _ region: ClosedRange<Int>, _ layout: WorkspaceLayout) {
        (self.program, self.region, self.layout) = (program, region, layout)
    }

    var i: Instruction { unsafe self.program.code[self.region.lowerBound + self.position] }
    var next: Label { "at\(self.position + 1)" }

    /// The block that delegates the current instruction to the workspace, or else to the machine.
    var slow: Label { "slow\(self.position)" }
    var target: Label { "at\(self.targetPosition)" }

    private var targetPosition: Int {
        switch self.i.opcode {
        case .jump, .jumpBack, .jumpIfFalse, .jumpIfTrue, .jumpUnlessMap: self.position + 1 + self.i.wide
        case .jumpUnlessLess, .jumpUnlessLessOrEqual, .jumpUnlessGreater, .jumpUnlessGreaterOrEqual, .jumpUnlessEqual,
            .iterateNext, .rangeNext, .zipNext, .jumpUnlessList, .matchKey:
            self.position + 1 + self.i.jump
        default: self.position + 1
        }
    }

    subscript(register: UInt16, offset: Int = 0) -> IRValue {
        get { self.ir["%registers", Int(register) + offset] }
        nonmutating set { self.ir["%registers", Int(register) + offset] = newValue }
    }

    /// Stores the result in register a, and continues with the next instruction.
    func finish(_ result: IRValue) {
        self[self.i.a] = result
        self.ir.jump(self.next)
    }

    consuming func module(entries: [Int]) -> String {
        let cases: [String] = entries.map { $0 - self.region.lowerBound }.map { "i64 \($0), label %at\($0)" }
        self.ir.line("switch i64 %entry, label %at0 [\(cases.joined(separator: " "))]")
        var targets: Set<Int> = [self.region.count]
        for position in 0..<self.region.count {
            self.position = position
            targets.insert(self.targetPosition)
            self.ir.begin("at\(position)")
            self.translate()
            self.writeSlowPath()
        }
        for exit in targets.sorted() where !(0..<self.region.count).contains(exit) {
            self.ir.line("at\(exit):\nret i64 \(exit)")
        }
        return """
            define i64 @loop(ptr noalias %workspace, ptr noalias %registers, ptr noalias %constants, i64 %spare, i64 %entry,
                i64 %threshold, ptr %delegate) nounwind {
            \(self.ir.text)}
            \(IRWriter.declarations)
            """
    }

    private func writeSlowPath() {
        self.ir.begin(self.slow)
        switch self.i.opcode {
        case .builtin, .binary, .element, .field, .jumpUnlessLess, .jumpUnlessLessOrEqual, .jumpUnlessGreater,
            .jumpUnlessGreaterOrEqual, .jumpUnlessEqual, .matchKey, .rangeBegin, .makeClosure, .storeOwned,
            .builderAppend, .sumAdd, .sumFinish:
            let pointers: String = "ptr nocapture %workspace, ptr nocapture %registers, ptr nocapture %constants"
            let outcome: Operand = self.ir(
                "call i64 %delegate(\(pointers), i64 %spare, i64 \(Int64(bitPattern: self.i.bits)))"
            )
            self.ir.attempt { declined in
                self.ir.require(self.ir("icmp ne", outcome, DelegatedOutcome.declined.rawValue), else: declined)
                self.ir.branch(
                    self.ir("icmp eq", outcome, DelegatedOutcome.next.rawValue),
                    self.next,
                    else: self.target
                )
            }
        default: break
        }
        self.ir.line("ret i64 \(self.position)")
    }

    private func translate() {
        let (i, ir): (Instruction, IRWriter) = (self.i, self.ir)
        switch i.opcode {
        case .loadConstant:
            let value: Value = unsafe self.program.constants[i.wide]
            self.finish(
                value.isScalar ? IRValue(value) : IRValue(bits: ir["%constants", i.wide].bits, meta: "\(value.meta)")
            )
        case .move: self.finish(self[i.b])
        case .loadCaptured: self.finish(ir[ir.pointer(ir("add", self[0, -1].bits, Value.closureHeaderBytes)), Int(i.b)])
        case .loadElement: self.finish(ir[ir.pointer(self[i.b].bits), Int(i.c)])
        case .jump: ir.jump(self.target)
        case .jumpBack:
            let steps: Operand = ir.load("%workspace", self.layout.steps)
            ir.require(ir("icmp sgt", steps, 0), else: self.slow)
            ir.require(ir("icmp sle", ir.load("%workspace", self.layout.usedBytes), "%threshold"), else: self.slow)
            ir.store(ir("sub", steps, 1), "%workspace", self.layout.steps)
            ir.jump(self.target)
        case .jumpIfFalse: ir.branch(ir.isFalse(self[i.a]), self.target, else: self.next)
        case .jumpIfTrue: ir.branch(ir.isFalse(self[i.a]), self.next, else: self.target)
        case .jumpUnlessMap: ir.branch(ir.has(self[i.a], .map), self.next, else: self.target)
        case .jumpUnlessList:
            ir.requireNoStream(self[i.a], else: self.slow)
            ir.require([self[i.a]], are: .list, else: self.target)
            ir.branch(ir("icmp eq", ir.count(self[i.a]), i.b), self.next, else: self.target)
        case .jumpUnlessLess, .jumpUnlessLessOrEqual, .jumpUnlessGreater, .jumpUnlessGreaterOrEqual, .jumpUnlessEqual:
            self.compare(i.operation, self[i.a], self[i.b]) { ir.branch($0, self.next, else: self.target) }
        case .add: self.call(.add, [self[i.b], self[i.c]])
        case .subtract: self.call(.subtract, [self[i.b], self[i.c]])
        case .multiply: self.call(.multiply, [self[i.b], self[i.c]])
        case .addImmediate:
            let isNegative: Bool = i.operation == .subtract || i.operation == .decrement
            self.call(
                isNegative ? .subtract : .add,
                [self[i.b], IRValue(.integer, "\(isNegative ? -i.jump : i.jump)")]
            )
        case .binary: self.call(i.operation, [self[i.b], self[i.c]])
        case .builtin where (1...Self.operandLimit).contains(Int(i.extra)):
            self.call(i.operation, (0..<Int(i.extra)).map { self[i.b, $0] })
        case .element: self.call(.nth, [self[i.b], IRValue(.integer, "\(i.c)")])
        case .iterateBegin, .iterateNext, .rangeBegin, .rangeNext, .zipBegin, .zipNext: self.translateIteration()
        default: self.translateCollection()
        }
    }

    /// The maximum number of arguments or elements for which code is generated.
    static var operandLimit: Int { 16 }

    private func translateIteration() {
        let (i, ir): (Instruction, IRWriter) = (self.i, self.ir)
        let width: Int = i.opcode == .zipBegin || i.opcode == .zipNext ? 2 : 1
        switch i.opcode {
        case .iterateBegin, .zipBegin:
            let lists: [IRValue] = [i.b, i.c].prefix(width).map { self[$0] }
            ir.require(lists, are: .list, else: self.slow)
            for (offset, value) in (lists + [IRValue(.integer, "0")]).enumerated() { self[i.a, offset] = value }
        case .iterateNext, .zipNext:
            if width == 1 { ir.require([self[i.a]], are: .list, else: self.slow) }
            let index: Operand = self[i.a, width].bits
            let elements: [IRValue] = (0..<width).map { ir.element(index, of: self[i.a, $0], else: self.target) }
            for (offset, element) in elements.enumerated() { self[i.b, offset] = element }
            self.setBits(i.a, width, ir("add", index, 1))
        case .rangeBegin:
            guard i.extra < 3 else { return ir.jump(self.slow) }
            let bounds: [IRValue] = i.extra == 1 ? [IRValue(.integer, "0"), self[i.b]] : [self[i.b], self[i.b, 1]]
            ir.require(bounds, are: .integer, else: self.slow)
            for (offset, value) in (bounds + [IRValue(.integer, "1")]).enumerated() { self[i.a, offset] = value }
        default:
            let begin: Instruction = unsafe self.program.code[self.region.lowerBound + self.position - 1]
            let (current, end): (Operand, Operand) = (self[i.a].bits, self[i.a, 1].bits)
            let step: Operand = begin.opcode == .rangeBegin && begin.extra < 3 ? "1" : self[i.a, 2].bits
            let isRising: Operand = ir("icmp sgt", step, 0)
            ir.require(
                ir("icmp slt", ir.select(isRising, current, end), ir.select(isRising, end, current)),
                else: self.target
            )
            self.setBits(i.a, 0, ir.checked("add", current, step, overflow: self.slow))
            self[i.b] = IRValue(.integer, current)
        }
        ir.jump(self.next)
    }

    func setBits(_ register: UInt16, _ offset: Int, _ bits: Operand) {
        self.ir.store(bits, "%registers", 16 * (Int(register) + offset))
    }
}
