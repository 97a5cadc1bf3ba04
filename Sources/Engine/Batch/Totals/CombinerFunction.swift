internal import FluentSyntax

/// An executor for a job's combiner function, which reduces the values of one key to a single value.
struct CombinerFunction: ~Copyable {
    private var machine: Machine<CombinerHost>
    private let function: FunctionIndex
    private let range: SourceRange
    private var result = ByteBuffer()

    init(_ function: FunctionIndex, of program: CompiledProgram, limits: MachineLimits) {
        self.machine = Machine(program: program, limits: limits, host: CombinerHost())
        self.function = function
        self.range = program.functions[function.rawValue].lambda?.range ?? SourceRange(start: 0, end: 0)
    }

    /// Calls the function with the given values as a sequence.
    ///
    /// - Parameter values: The values of one key.
    /// - Returns: The encoded result, which is valid until the next call.
    /// - Throws: The function's error, or an error if its result cannot be serialised.
    mutating func combine(_ values: ValueChain) throws(EvaluationError) -> Bytes {
        self.machine.beginRecord()
        self.machine.host = CombinerHost(first: values, next: values)
        var value = try self.machine.call(self.function, Value(.stream, bits: 0))
        self.result.removeAll()
        do throws(EvaluationError.Code) {
            if value.has(.stream) { value = try self.machine.materialise(value) }
            try self.encode(value)
        } catch {
            throw EvaluationError(error, at: self.range)
        }
        return self.result.bytes
    }

    private mutating func encode(_ value: Value) throws(EvaluationError.Code) {
        do throws(ValueWalkError) {
            try ValueCodec.encode(value, into: &self.result)
        } catch {
            throw error.code(operation: "combiner", expected: "a serialisable value")
        }
    }
}

/// The interpreter host for a combiner function, which provides access only to the current key's values.
private struct CombinerHost: MachineHost {
    var first = ValueChain(address: 0)
    var next = ValueChain(address: 0)

    mutating func emit(key: Value, value: Value) throws(EvaluationError) {
        throw EvaluationError(.host(message: "a combiner cannot emit"), at: SourceRange(start: 0, end: 0))
    }

    mutating func next(of stream: Int, in arena: inout Arena) throws(EvaluationError) -> Value? {
        try self.next.next(in: &arena)
    }

    mutating func rewind(_ stream: Int) throws(EvaluationError) {
        self.next = self.first
    }
}
