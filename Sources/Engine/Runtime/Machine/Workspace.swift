package import FluentSyntax
internal import RegularExpressions

/// The resources that builtins use: memory for values, scratch buffers and the step counter.
@safe
package struct Workspace: ~Copyable {
    package typealias Code = EvaluationError.Code

    package var arena: Arena
    package let limits: MachineLimits
    /// The number of steps left in the current slice of the step budget, until the next periodic check.
    ///
    /// If it is negative, ``refill()`` starts the next slice or throws.
    package private(set) var stepsLeft = 0
    /// The step budget that remains for the record after the current slice.
    private var stepsAfterSlice = 0
    /// The remaining step count at which the running function is preempted, or 0 if it runs to completion.
    private var preemptionMark = 0
    /// Whether the last error was a preemption at the end of a time slice rather than a real failure.
    var isPreempted = false
    /// A callback that checks for cancellation.
    ///
    /// It is called once per slice of steps, so that a long-running lambda can be interrupted.
    var isCancelled: (@Sendable () -> Bool)?
    /// The steps that the host has granted in addition to the limit, or nil if it grants none.
    var stepCredit: StepCredit?
    var scratch = ByteBuffer()
    var matcher = RegularExpressionMatcher()
    var times = TimeCache()
    let regexes: [RegularExpression]
    let routes: [BuiltinRoute] = BuiltinRoute.all

    /// The error of an instruction that native code has delegated, which the machine has yet to raise.
    var delegatedFailure: Code?

    /// Whether the replacement of an entry has copied a large map, which a ``DecodedState`` would avoid.
    var hasCopiedLargeMap: Bool = false

    init(limits: MachineLimits, regexes: [RegularExpression]) {
        self.arena = Arena(limitBytes: limits.memoryBytes)
        self.limits = limits
        self.regexes = regexes
        self.allStepsLeft = limits.steps
    }

    // MARK: Limits

    @inline(__always)
    mutating func count(_ steps: Int) throws(Code) {
        self.stepsLeft &-= steps
        if self.stepsLeft < 0 { try self.refill() }
    }

    /// The number of steps between calls to ``isCancelled``.
    ///
    /// Most lambdas execute this many steps in a few milliseconds.
    private static let sliceSteps = 1 << 16

    /// The remaining step budget for the current record, including the current slice.
    package internal(set) var allStepsLeft: Int {
        get { self.stepsLeft &+ self.stepsAfterSlice }
        set {
            self.stepsLeft = min(newValue &- self.preemptionMark, Self.sliceSteps)
            self.stepsAfterSlice = newValue &- self.stepsLeft
        }
    }

    /// Deducts steps from the budget without checking the limit.
    @inline(__always)
    mutating func countUnchecked(_ steps: Int = 1) { self.stepsLeft &-= steps }

    /// Deducts the steps of a traversal within the current slice, so that the check for cancellation is not postponed.
    @inline(__always)
    mutating func charge(_ walk: ValueWalk) { self.countUnchecked(self.allStepsLeft &- walk.stepsLeft) }

    /// Returns the address of the field with which native code counts its steps.
    mutating func stepsAddress() -> Int { unsafe Arena.address(&self.stepsLeft) }

    /// Starts the next slice of steps.
    @inline(never)
    mutating func refill() throws(Code) {
        // A preemptible function returns to its scheduler soon anyway, so it needs no cancellation check.
        if self.preemptionMark == 0, let isCancelled = self.isCancelled, isCancelled() { throw .cancelled }
        let left: Int = self.stepCredit?.adding(to: self.allStepsLeft, limit: self.limits.steps) ?? self.allStepsLeft
        guard left >= 0 else { throw self.stepLimit }
        self.allStepsLeft = left
    }

    /// Refills the step budget, or preempts the machine if its time slice has expired.
    ///
    /// The calling instruction is executed again on resumption, so it must not have changed any state yet.
    @inline(never)
    mutating func refillOrPreempt() throws(Code) {
        try self.refill()
        guard self.stepsLeft < 0 else { return }
        self.isPreempted = true
        throw .cancelled
    }

    /// Schedules preemption of the running function at the first call or loop iteration after the given number of
    /// steps.
    ///
    /// Pass nil to disable preemption.
    @inline(__always)
    mutating func setTimeSlice(steps: Int?) {
        let left = self.allStepsLeft
        self.preemptionMark = steps.map { max(0, left - $0) } ?? 0
        self.allStepsLeft = left
    }

    /// Charges the step budget for the given number of bytes that a builtin reads or produces.
    @inline(__always)
    mutating func count(bytes: Int) throws(Code) {
        try self.count(bytes / Self.bytesPerStep)
    }

    private static let bytesPerStep = 64

    var stepLimit: Code { .stepLimit(Int64(self.limits.steps)) }

    var memoryLimit: Code { .memoryLimit(bytes: Int64(self.limits.memoryBytes)) }

    /// Runs a traversal of values, and charges its steps to the current record's budget.
    @inline(__always)
    mutating func walk<Result>(
        _ builtin: Builtin,
        _ body: (inout ValueWalk) throws(ValueWalkError) -> Result
    ) throws(Code) -> Result {
        var walk = ValueWalk(stepsLeft: self.allStepsLeft)
        do throws(ValueWalkError) {
            let result = try body(&walk)
            self.charge(walk)
            return result
        } catch {
            throw self.failure(error, builtin)
        }
    }

    func failure(_ error: ValueWalkError, _ builtin: Builtin) -> Code {
        switch error {
        case .outOfSteps: self.stepLimit
        case .tooLarge, .headerMismatch, .newColumn: self.memoryLimit
        case .invalidText: .invalidArgument(operation: builtin.name, reason: ValueWalkError.textAdvice)
        case .tooDeep:
            .invalidArgument(
                operation: builtin.name,
                reason: "the value is nested more than \(ValueWalk.depthLimit) levels deep"
            )
        case .notStorable(let tag):
            .typeMismatch(
                operation: builtin.name,
                expected: builtin == .toJSON ? "a JSON value" : "a key",
                found: Value(tag, bits: 0).typeName
            )
        }
    }

    // MARK: Values

    @inline(__always)
    mutating func makeElements(_ count: Int) throws(Code) -> Elements {
        guard let elements = self.arena.makeElements(count) else { throw self.memoryLimit }
        return elements
    }

    mutating func makeList(_ values: [Value]) throws(Code) -> Value {
        let elements = try self.makeElements(values.count)
        for index in 0..<values.count { elements[index] = values[index] }
        return Value(.list, of: elements)
    }

    @inline(__always)
    mutating func makeString(_ bytes: Bytes) throws(Code) -> Value {
        guard let value = self.arena.makeText(.string, copying: bytes) else { throw self.memoryLimit }
        return value
    }

    mutating func makeString(_ text: String) throws(Code) -> Value {
        guard let value = self.arena.makeText(.string, utf8: text) else { throw self.memoryLimit }
        return value
    }

    /// Creates a string from the contents of the scratch buffer.
    mutating func takeScratch() throws(Code) -> Value {
        try self.count(bytes: self.scratch.count)
        guard let value = self.arena.makeText(.string, copying: self.scratch.bytes) else { throw self.memoryLimit }
        return value
    }

    mutating func key(_ value: Value, _ builtin: Builtin) throws(Code) -> Value {
        if value.isText || value.has(.integer) { return value }
        var walk = ValueWalk(stepsLeft: self.allStepsLeft)
        do throws(ValueWalkError) {
            return try value.normalisedKey(in: &self.arena, walk: &walk)
        } catch {
            throw self.failure(error, builtin)
        }
    }

    // MARK: Arguments

    func mismatch(_ builtin: Builtin, _ expected: String, _ found: Value) -> Code {
        .typeMismatch(operation: builtin.name, expected: expected, found: found.typeName)
    }

    @inline(__always)
    func text(_ value: Value, _ builtin: Builtin) throws(Code) -> Bytes {
        guard value.has(.string) else { throw self.mismatch(builtin, TypeName.string, value) }
        return value.text
    }

    @inline(__always)
    func integer(_ value: Value, _ builtin: Builtin) throws(Code) -> Int64 {
        guard value.has(.integer) else { throw self.mismatch(builtin, TypeName.integer, value) }
        return value.integer
    }

    @inline(__always)
    func number(_ value: Value, _ builtin: Builtin) throws(Code) -> Double {
        if value.has(.float) { return value.float }
        if value.has(.integer) { return Double(value.integer) }
        guard value.has(.longInteger) else { throw self.mismatch(builtin, TypeName.number, value) }
        return LongInteger.float(value.text)
    }

    /// Returns the elements of a sequence.
    ///
    /// The elements of a map are `[key value]` lists.
    @inline(__always)
    mutating func elements(_ value: Value, _ builtin: Builtin) throws(Code) -> Elements {
        let elements: Elements
        switch value.tag {
        case .list, .set: elements = value.elements
        case .nil: elements = try self.makeElements(0)
        case .map: elements = try self.makeEntries(of: value)
        default: throw self.mismatch(builtin, TypeName.sequence, value)
        }
        try self.count(elements.count)
        return elements
    }

    static func isSequence(_ value: Value) -> Bool {
        switch value.tag {
        case .list, .set, .map, .nil, .stream: true
        case .boolean, .integer, .longInteger, .float, .string, .symbol, .keyword, .function, .regex, .builtin, .handle:
            false
        }
    }

    private mutating func makeEntries(of map: Value) throws(Code) -> Elements {
        let pairs = map.pairs
        let lists = try self.makeElements(map.count)
        let copies = try self.makeElements(pairs.count)
        copies.copy(pairs)
        for index in 0..<map.count { lists[index] = Value(.list, of: copies.slice(2 * index, 2 * index + 2)) }
        return lists
    }
}
