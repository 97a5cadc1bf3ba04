package import FluentSyntax

/// An incremental aggregate that a program defines with `accumulate`.
package struct Accumulator: Hashable, Sendable {
    /// A function without parameters that returns the total of no values.
    package let initial: Closure
    package let add: Closure
    package let merge: Closure
    package let result: Closure?

    /// A hash of everything that determines the meaning of a stored total, which excludes ``result``.
    ///
    /// It is 0 until the stream is planned.
    package var fingerprint: UInt64 = 0

    var functions: [Closure] { [self.initial, self.add, self.merge] + (self.result.map { [$0] } ?? []) }

    func inlined(parameters: [String: String]?) -> Accumulator {
        func inlined(_ closure: Closure) -> Closure {
            Inliner.inlined(closure, role: "accumulate", in: Inliner.Context(parameters: parameters)).closure
        }
        return Accumulator(
            initial: self.initial,
            add: inlined(self.add),
            merge: inlined(self.merge),
            result: self.result.map(inlined),
            fingerprint: StateFingerprints.whole([self.initial, self.add, self.merge], parameters: parameters ?? [:])
        )
    }
}

extension WindowAggregate {
    package var accumulator: Accumulator? {
        guard case .accumulate(let accumulator) = self.function else { return nil }
        return accumulator
    }

    func inlined(parameters: [String: String]?) -> WindowAggregate {
        guard let accumulator = self.accumulator else { return self }
        let function = Function.accumulate(accumulator.inlined(parameters: parameters))
        return Self(function, column: self.column, input: self.input, skipsNil: self.skipsNil, range: self.range)
    }
}

extension JobOptionReader {
    /// Reads the options of an `accumulate`, and returns nil after an error.
    mutating func accumulator(at index: Int) -> Accumulator? {
        let option: String = ProcessorForm.accumulatorOption(index, .initial)
        let (value, range) = (self.values[option] ?? .nil, self.place(of: option))
        guard value.isStorable else {
            let help = "use numbers, strings or collections of them"
            self.report("option-type", ":initial must be a value that can be stored", help: help, option: option)
            return nil
        }
        let lambda = Lambda(name: "", parameters: [], body: .constant(value, at: range), captured: [], range: range)
        let hasResult: Bool = self.values[ProcessorForm.accumulatorOption(index, .result)] != nil
        let result: Closure? = hasResult ? self.part(.result, at: index) : nil
        guard let add = self.part(.add, at: index), let merge = self.part(.merge, at: index) else { return nil }
        let initial = Closure(lambda: lambda, captured: [], globals: [:])
        return Accumulator(initial: initial, add: add, merge: merge, result: result)
    }

    private mutating func part(_ part: AccumulatorPart, at index: Int) -> Closure? {
        let (option, count) = (ProcessorForm.accumulatorOption(index, part), part.parameterCount)
        switch self.values[option] {
        case .some(.function(let closure)) where closure.lambda.parameters.count == count: return closure
        case .some(.builtin(let builtin)):
            let place: SourceRange = self.place(of: option)
            if let closure = Closure(calling: builtin, parameterCounts: count...count, range: place) { return closure }
        default: break
        }
        let message = ":\(part.rawValue) needs a function of \(count == 1 ? "one parameter" : "two parameters")"
        self.report("option-type", message, help: "write \(part.usage)", option: option)
        return nil
    }
}

extension Constant {
    fileprivate var isStorable: Bool {
        switch self {
        case .function, .builtin, .connector, .regex: false
        case .list(let elements), .set(let elements): elements.allSatisfy(\.isStorable)
        case .map(let entries): entries.allSatisfy { $0.key.isStorable && $0.value.isStorable }
        case .nil, .boolean, .integer, .longInteger, .float, .string, .symbol, .keyword: true
        }
    }
}

extension RecordFunction {
    /// Returns the function whose result is the record itself.
    static func identity(at range: SourceRange) -> RecordFunction {
        let record = Variable(id: 0, name: "record")
        let body = Expression(.variable(record), range: range)
        let lambda = Lambda(name: "", parameters: [record], body: body, captured: [], range: range)
        return RecordFunction(.closure(Closure(lambda: lambda, captured: [], globals: [:])), range: range)
    }
}
