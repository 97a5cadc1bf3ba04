internal import FluentSyntax

/// A test harness that calls a job's combiner and reduce functions with arbitrary values.
struct CombinerTrial: ~Copyable {
    private var machine: Machine<TrialHost>
    private let combiner: FunctionIndex
    private let reduce: FunctionIndex

    /// The resource limits for one call, which are low because the test inputs are small.
    private static let limits = MachineLimits(steps: 1_000_000, memoryBytes: 64 << 20)

    init(combiner: Closure, reduce: Closure) throws(CompilationError) {
        var compiler = ProgramCompiler()
        let functions = (combiner: try compiler.add(combiner), reduce: try compiler.add(reduce))
        self.combiner = functions.combiner
        self.reduce = functions.reduce
        self.machine = Machine(program: compiler.finish(), limits: Self.limits, host: TrialHost())
    }

    /// Returns the result of combining the values.
    mutating func combined(_ values: [Constant]) throws(EvaluationError) -> Constant {
        self.begin(values)
        var result = try self.machine.call(self.combiner, Value(.stream, bits: 0))
        let range = self.machine.program.functions[self.combiner.rawValue].lambda?.range
        let place = range ?? SourceRange(start: 0, end: 0)
        if result.has(.stream) {
            do throws(EvaluationError.Code) {
                result = try self.machine.materialise(result)
            } catch {
                throw EvaluationError(error, at: place)
            }
        }
        guard let constant = Constant(result) else {
            throw EvaluationError(
                .typeMismatch(
                    operation: "combiner",
                    expected: "a serialisable value",
                    found: result.tag.typeName
                ),
                at: place
            )
        }
        return constant
    }

    /// Returns the pairs that the reduce function emits for the given values, each as a list of key and value.
    mutating func reduced(_ values: [Constant], key: Constant) throws(EvaluationError) -> [Constant] {
        self.begin(values)
        guard let key = self.machine.workspace.arena.makeValue(key) else {
            preconditionFailure("generated keys are always serialisable")
        }
        _ = try self.machine.call(self.reduce, key, Value(.stream, bits: 0))
        return self.machine.host.emitted
    }

    private mutating func begin(_ values: [Constant]) {
        self.machine.beginRecord()
        self.machine.host = TrialHost(values: values)
    }
}

/// A machine host that supplies generated values and collects the emitted pairs.
private struct TrialHost: MachineHost {
    var values: [Constant] = []
    var position = 0
    var emitted: [Constant] = []

    /// The maximum number of pairs that one call may emit, which is low because the test inputs are small.
    private static let emittedLimit = 100_000

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        let nowhere = SourceRange(start: 0, end: 0)
        guard let key = Constant(key), let value = Constant(value) else {
            throw EvaluationError(
                .typeMismatch(operation: "emit", expected: "a serialisable value", found: value.tag.typeName),
                at: nowhere
            )
        }
        guard self.emitted.count < Self.emittedLimit else {
            throw EvaluationError(.stepLimit(Int64(Self.emittedLimit)), at: nowhere)
        }
        self.emitted.append(.list([key, value]))
    }

    /// Ignores counters, which are not part of the output that a trial compares.
    mutating func perform(
        _ builtin: Builtin,
        _ arguments: UnsafeBufferPointer<Value>,
        at range: SourceRange,
        in arena: inout Arena
    ) throws(EvaluationError) -> Value {
        guard builtin == .incrementJobCounter else {
            throw unsafe EvaluationError.refusing(builtin, arguments, at: range)
        }
        return .nil
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        guard self.position < self.values.count else { return nil }
        guard let value = arena.makeValue(self.values[self.position]) else {
            throw EvaluationError(.memoryLimit(bytes: Int64(arena.limitBytes)), at: SourceRange(start: 0, end: 0))
        }
        self.position += 1
        return value
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) { self.position = 0 }
}
