package import FluentSyntax
internal import Synchronization

/// A virtual machine that runs the functions of a ``CompiledProgram``.
///
/// Each thread needs its own machine.
///
/// A call's result is stored in the machine's arena, in the program or in the caller's memory. Neither the result nor
/// the caller's existing values move until the next ``beginRecord()``. A value that is emitted or passed to the host is
/// valid only until that host call returns.
@safe
package struct Machine<Host: MachineHost & ~Copyable>: ~Copyable {
    typealias Code = EvaluationError.Code

    /// A call frame, which saves the state of the running function's caller.
    @unsafe
    struct Frame: BitwiseCopyable {
        let returnAddress: UnsafePointer<Instruction>
        let base: Int
        let extent: Int
        let destination: Int
    }

    /// The error handler of an active `try` form.
    @unsafe
    struct Recovery: BitwiseCopyable {
        let target: UnsafePointer<Instruction>
        let depth: Int
        let base: Int
        let extent: Int
        let register: Int
        let isCleanup: Bool
        let takesAll: Bool
    }

    package let program: CompiledProgram
    package var workspace: Workspace
    let constants: Elements
    let sourceMap: SourceMap

    /// The native code of hot loops, and its counters, or nil if the machine only interprets.
    let nativeLoops: NativeLoops?
    let loopCounters: LoopCounters?

    var stack: UnsafeMutablePointer<Value>
    var stackCapacity: Int
    var frames: UnsafeMutablePointer<Frame>
    var frameCapacity: Int
    /// The number of active calls.
    var depth = 0
    /// The start of the running function's registers in the stack.
    ///
    /// `extent` is their end.
    var base = 1
    var extent = 1
    /// The address of the instruction after the running one.
    ///
    /// It is updated only for instructions that can fail.
    var next: UnsafePointer<Instruction>
    /// The object through which a ``FunctionProfile`` observes the machine, and the address of its position.
    private let cursor: MachineCursor
    private let position: UnsafeMutablePointer<Atomic<UInt>>
    var recoveries: [Recovery] = unsafe []
    var pendingErrors: [EvaluationError] = []
    /// The value of ``thrown`` for each pending error.
    var pendingValues: [Value] = []
    /// The value of the `throw` that is being propagated.
    var thrown = Value.nil
    let globals: UnsafeMutablePointer<Value>
    /// The callbacks that the host may call later, which are retained until ``beginRecord()``.
    var held: [Value] = []
    /// What the current call has read from each stream.
    var streams: [StreamProgress] = []
    /// Whether the caller's values stay valid during a call, which prevents its collections from growing in place.
    private var pinsValues: Bool = true
    /// The arena usage in bytes that triggers garbage collection.
    var collectionThreshold: Int
    /// The initial garbage collection threshold for each record.
    let firstThreshold: Int

    package var host: Host

    /// The evaluator for eventually consistent data, which is set only if this machine runs job functions that refer to
    /// such data.
    let jobData: (any JobDataCalls)?

    /// The counters and the log of a stream's subtask, or nil if its functions use neither.
    var notes: FunctionNotes?

    /// The host's cursor for appending emitted pairs directly, or `noPairs` if the host has none.
    private(set) var pairCursor: UnsafeMutablePointer<PairCursor>
    /// A placeholder cursor that rejects all pairs.
    private let noPairs: UnsafeMutablePointer<PairCursor>

    static var collectionBytesMinimum: Int { 1 << 20 }

    /// The number of spare stack slots after the running function's registers.
    ///
    /// They ensure that the stack never moves during a builtin.
    static var stackHeadroom: Int { 8 }

    package init(program: CompiledProgram, limits: MachineLimits = MachineLimits(), host: consuming Host) {
        self.program = program
        self.sourceMap = SourceMap(of: program)
        let body: SourceFile? = limits.sqlFunction.map { SourceFile(name: $0.name, text: $0.body) }
        let profile: FunctionProfile? = body == nil ? limits.warnings?.profile : .sql
        let cursor: MachineCursor = profile?.makeCursor(program, body: body) ?? MachineCursor(program)
        self.cursor = cursor
        unsafe self.position = cursor.position
        self.constants = unsafe Elements(start: program.constants, count: program.constantCount)
        let loops: NativeLoops? = limits.nativeCode.map { NativeLoops(program, $0) }
        self.nativeLoops = loops
        self.loopCounters = loops?.counters
        self.workspace = Workspace(limits: limits, regexes: program.regexes)
        self.jobData =
            program.references.contains(where: \.isEventual) ? limits.jobData?.makeCalls(program.references) : nil
        self.stackCapacity = 256
        unsafe self.stack = .allocate(capacity: self.stackCapacity)
        unsafe self.stack.initialize(repeating: .nil, count: self.stackCapacity)
        self.frameCapacity = 16
        unsafe self.frames = .allocate(capacity: self.frameCapacity)
        unsafe self.next = UnsafePointer(program.code)
        let globalCount = program.globalNames.count
        unsafe self.globals = .allocate(capacity: max(globalCount, 1))
        unsafe self.globals.initialize(repeating: Self.unsetGlobal, count: max(globalCount, 1))
        self.firstThreshold = limits.isStressed ? -1 : min(Self.collectionBytesMinimum, limits.memoryBytes / 4)
        self.collectionThreshold = self.firstThreshold
        unsafe self.noPairs = .allocate(capacity: 1)
        unsafe self.noPairs.initialize(to: PairCursor(keys: .allocate(capacity: 1), values: .allocate(capacity: 1)))
        unsafe self.pairCursor = self.noPairs
        self.host = host
        if let reference = unsafe self.host.pairCursor { unsafe self.pairCursor = reference.cursor }
    }

    deinit {
        self.cursor.isInUse.store(false, ordering: .releasing)
        unsafe self.noPairs.pointee.keys.deallocate()
        unsafe self.noPairs.pointee.values.deallocate()
        unsafe self.noPairs.deallocate()
        unsafe self.stack.deallocate()
        unsafe self.frames.deallocate()
        unsafe self.globals.deallocate()
    }

    /// Tells the profiler that the instruction before `next` is running, or that none is.
    @inline(__always)
    func show(_ next: UnsafePointer<Instruction>?) {
        unsafe self.position.pointee.store(UInt(bitPattern: next), ordering: .relaxed)
    }

    /// Frees all values of the previous record, and resets the limits for the next one.
    @inline(__always)
    package mutating func beginRecord() {
        self.workspace.arena.reset()
        self.beginCalls()
    }

    /// Resets the resource limits without freeing values.
    ///
    /// Use this if the record's values have already been created in the arena.
    @inline(__always)
    mutating func beginCalls() {
        self.workspace.allStepsLeft = self.workspace.limits.steps
        self.collectionThreshold = self.firstThreshold
        if !self.pendingErrors.isEmpty { self.forgetPending() }
        if !self.streams.isEmpty { self.streams.removeAll(keepingCapacity: true) }
        if !self.held.isEmpty { self.held.removeAll() }
        self.notes?.commit()
        // Clear any stale value, which would otherwise be a dangling pointer for the garbage collector to follow.
        if self.thrown.bits != 0 { self.thrown = .nil }
    }

    /// Does the same for calls after which the caller uses only the result, so that they can extend their arguments.
    mutating func beginConsumingCalls() {
        self.beginCalls()
        self.pinsValues = false
        let (usedBytes, limitBytes): (Int, Int) = (self.workspace.arena.usedBytes, self.workspace.limits.memoryBytes)
        self.collectionThreshold = Swift.min(usedBytes + self.firstThreshold, (usedBytes + limitBytes) / 2)
    }

    mutating func forgetPending() {
        self.pendingErrors.removeAll()
        self.pendingValues.removeAll()
    }

    /// Makes long-running lambdas poll `isCancelled` periodically, and fail when it returns true.
    package mutating func stop(when isCancelled: @escaping @Sendable () -> Bool) {
        self.workspace.isCancelled = isCancelled
    }

    /// Resets the step budget for the next top-level form of a program, and keeps all values.
    package mutating func beginForm() {
        self.workspace.allStepsLeft = self.workspace.limits.steps
        // If even the live values do not fit, the form fails as soon as it allocates.
        try? self.collectBetweenForms()
    }

    // MARK: Calls

    @inline(__always)
    package mutating func call(_ function: FunctionIndex) throws(EvaluationError) -> Value {
        try self.start(function, argumentCount: 0)
    }

    @inline(__always)
    package mutating func call(_ function: FunctionIndex, _ first: Value) throws(EvaluationError) -> Value {
        unsafe self.stack[1] = first
        return try self.start(function, argumentCount: 1)
    }

    @inline(__always)
    package mutating func call(
        _ function: FunctionIndex,
        _ first: Value,
        _ second: Value
    ) throws(EvaluationError) -> Value {
        unsafe self.stack[1] = first
        unsafe self.stack[2] = second
        return try self.start(function, argumentCount: 2)
    }

    @inline(__always)
    package mutating func call(
        _ function: FunctionIndex,
        _ first: Value,
        _ second: Value,
        _ third: Value
    ) throws(EvaluationError) -> Value {
        unsafe self.stack[1] = first
        unsafe self.stack[2] = second
        unsafe self.stack[3] = third
        return try self.start(function, argumentCount: 3)
    }

    package mutating func call(_ function: FunctionIndex, _ arguments: [Value]) throws(EvaluationError) -> Value {
        self.growStack(to: arguments.count + 1)
        for (index, argument) in arguments.enumerated() { unsafe self.stack[index + 1] = argument }
        return try self.start(function, argumentCount: arguments.count)
    }

    @inline(__always)
    mutating func call(_ function: FunctionIndex, with arguments: Elements) throws(EvaluationError) -> Value {
        if arguments.count >= self.stackCapacity { self.growStack(to: arguments.count + 1) }
        for index in 0..<arguments.count { unsafe self.stack[index &+ 1] = arguments[index] }
        return try self.start(function, argumentCount: arguments.count)
    }

    @inline(__always)
    private mutating func start(_ function: FunctionIndex, argumentCount: Int) throws(EvaluationError) -> Value {
        let entry = unsafe self.program.entries[function.rawValue]
        if unsafe entry.parameterCount != argumentCount {
            throw self.wrongCount(function, argumentCount)
        }
        let extent = unsafe 1 &+ entry.registerCount
        if extent &+ Self.stackHeadroom > self.stackCapacity { self.growStack(to: extent &+ Self.stackHeadroom) }
        // Values that earlier calls left in registers may point to freed memory.
        for index in (1 &+ argumentCount)..<Swift.max(extent, 1 &+ argumentCount) { unsafe self.stack[index] = .nil }
        self.base = 1
        self.extent = extent
        self.depth = 0
        if self.pinsValues { self.workspace.arena.pin() }
        unsafe self.next = entry.code
        return try self.runToEnd()
    }

    private func wrongCount(_ function: FunctionIndex, _ found: Int) -> EvaluationError {
        let called = self.program.functions[function.rawValue]
        let code = Code.argumentCount(function: called.name, expected: called.parameterCount, found: found)
        return EvaluationError(code, at: called.lambda?.range ?? SourceRange(start: 0, end: 0))
    }

    // MARK: Globals

    /// The sentinel that a global slot holds until its `define` has run.
    ///
    /// No language value uses this tag.
    static var unsetGlobal: Value { Value(bits: 0, meta: 0xFF) }

    /// Sets a global.
    ///
    /// The call is ignored if the program does not refer to that global.
    package mutating func setGlobal(_ name: String, to value: Value) {
        guard let slot = self.program.globalSlots[name] else { return }
        unsafe self.globals[slot] = value
    }

    /// Returns the value of a global, or nil if its `define` has not run yet.
    package func global(_ name: String) -> Value? {
        guard let slot = self.program.globalSlots[name] else { return nil }
        let value = unsafe self.globals[slot]
        return value.rawTag == Self.unsetGlobal.rawTag ? nil : value
    }

    // MARK: Memory

    mutating func growStack(to count: Int) {
        guard count > self.stackCapacity else { return }
        let capacity = Swift.max(count, self.stackCapacity * 2)
        let grown = UnsafeMutablePointer<Value>.allocate(capacity: capacity)
        unsafe grown.initialize(repeating: .nil, count: capacity)
        unsafe grown.update(from: self.stack, count: self.stackCapacity)
        unsafe self.stack.deallocate()
        unsafe self.stack = grown
        self.stackCapacity = capacity
    }

    mutating func growFrames() {
        let capacity = self.frameCapacity * 2
        let grown = UnsafeMutablePointer<Frame>.allocate(capacity: capacity)
        unsafe grown.update(from: self.frames, count: self.frameCapacity)
        unsafe self.frames.deallocate()
        unsafe self.frames = grown
        self.frameCapacity = capacity
    }
}
