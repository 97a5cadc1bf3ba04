internal import FluentSyntax

/// A builder that accumulates the bytecode of one function.
struct FunctionBuilder {
    /// The location of a variable's value.
    enum Location {
        case register(Int)
        /// A captured value of the running closure.
        case captured(Int)
        /// A constant that is known at compile time.
        case constant(Int)
    }

    /// The source range for instructions of generated functions, which have no source text.
    static let nowhere = SourceRange(start: -1, end: -1)
    static let registerLimit = 60_000
    /// The maximum code length, which is limited by the range of a conditional jump.
    static let codeLimit = 32_000

    let scope: Int
    let name: String
    let parameterCount: Int
    /// The variable or global through which the function calls itself recursively.
    let selfVariable: Int?
    let selfGlobal: String?

    private(set) var code: [Instruction] = []
    private(set) var ranges: [SourceRange] = []
    private(set) var registerCount: Int
    var nextRegister: Int
    var locations: [Int: Location] = [:]

    /// The registers of the parts of each variable whose list or map is never built.
    var parts: [Int: [Constant: Int]] = [:]

    /// The flag register of ``Opcode/storeOwned`` for each accumulator that may be updated in place.
    var ownership: [Int: Int] = [:]

    init(scope: Int, name: String, parameterCount: Int, selfVariable: Int? = nil, selfGlobal: String? = nil) {
        self.scope = scope
        self.name = name
        self.parameterCount = parameterCount
        self.selfVariable = selfVariable
        self.selfGlobal = selfGlobal
        self.registerCount = parameterCount
        self.nextRegister = parameterCount
    }

    /// Allocates the next `count` registers, which stay reserved until ``nextRegister`` is reset.
    mutating func allocate(_ count: Int = 1) -> Int {
        let first = self.nextRegister
        self.nextRegister += count
        self.registerCount = max(self.registerCount, self.nextRegister)
        return first
    }

    @discardableResult
    mutating func emit(_ instruction: Instruction, _ range: SourceRange) -> Int {
        self.code.append(instruction)
        self.ranges.append(range)
        return self.code.count - 1
    }

    var position: Int { self.code.count }

    /// Patches the jump at `index` to go to the next instruction.
    mutating func land(_ index: Int) {
        let distance = self.code.count - index - 1
        switch self.code[index].opcode {
        case .jump, .jumpIfFalse, .jumpIfTrue, .jumpUnlessMap, .pushHandler, .pushCleanup:
            self.code[index] = self.code[index].jumping(wide: distance)
        default:
            self.code[index] = self.code[index].jumping(distance)
        }
    }

    mutating func land(_ indexes: [Int]) {
        for index in indexes { self.land(index) }
    }

    mutating func jumpBack(to target: Int, _ range: SourceRange) {
        self.emit(Instruction(.jumpBack, wide: target - self.code.count - 1), range)
    }

    /// Emits the instruction that ends an iteration of a loop over the tokens of a split string.
    ///
    /// `target` is the start of the loop body.
    mutating func splitAgain(state: Int, element: Int, to target: Int, _ range: SourceRange) {
        let distance = target - self.code.count - 1
        self.emit(Instruction(.splitAgain, a: state, b: element, c: distance), range)
    }

    mutating func move(_ source: Int, to destination: Int, _ range: SourceRange) {
        if source != destination { self.emit(Instruction(.move, a: destination, b: source), range) }
    }
}
