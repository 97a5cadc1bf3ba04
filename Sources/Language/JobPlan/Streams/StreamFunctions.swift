import FluentSyntax

/// The functions of a stream, in a form that is common to streaming jobs and processors.
struct StreamFunctions {
    let map: Closure
    let columnCount: Int
    let combiner: Constant?
    var stages: [StreamStage] = []
    let reduce: WindowReduce?

    /// A canonical description of the window's grouping key.
    ///
    /// See ``StreamDefinition/grouping``.
    let grouping: String

    /// What determines each stateful operator's state, apart from the source.
    var stateInputs: [String: StateInputs] = [:]
    var traces: [StepTrace] = []
}

extension JobOptionReader {
    /// Returns the functions of a `define-streaming-job`.
    mutating func jobFunctions() -> StreamFunctions? {
        let map = self.closure("map", parameterCounts: 1...2, isRequired: true)
        let reduce = self.closure("reduce", parameterCounts: 2...2, isRequired: false)
        let combiner = self.combiner()
        guard let map else { return nil }
        return StreamFunctions(
            map: map,
            columnCount: 1,
            combiner: combiner,
            reduce: .general(reduce ?? Self.passingReduce(at: self.range)),
            grouping: map.emissionText,
            stateInputs: [
                StreamDefinition.windowOperatorID: StateInputs(
                    functions: [map.emittedPart] + (reduce.map { [$0.aggregatedPart] } ?? []),
                    selection: [StateInputs.Part("map", map)]
                )
            ]
        )
    }

    /// Returns the default reduce function, which emits each value under its key.
    private static func passingReduce(at range: SourceRange) -> Closure {
        let (key, values, value) = (
            Variable(id: 0, name: "key"), Variable(id: 1, name: "values"), Variable(id: 2, name: "value")
        )
        let use = { (variable: Variable) in Expression(.variable(variable), range: range) }
        let emission = Expression(.builtin(.emit, arguments: [use(key), use(value)]), range: range)
        let loop = Expression(
            .forEach(value, sequence: use(values), body: emission, isNested: false),
            range: range
        )
        let lambda = Lambda(name: "", parameters: [key, values], body: loop, captured: [], range: range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }

    /// Builds the functions from the clauses of a `define-stream-processor`.
    mutating func functions(of form: ProcessorForm) -> StreamFunctions? {
        self.processing(of: form, reserved: ProcessorForm.windowFields)?.functions
    }

    /// Evaluates the clauses of a stream processor.
    ///
    /// Its keys must not use the field names in `reserved`.
    mutating func processing(of form: ProcessorForm, reserved: [String]) -> StreamProcessing? {
        let problemCount = self.problems.count
        let steps = form.steps.indices.compactMap { self.step(form.steps[$0], at: $0) }
        let stages = form.stages.enumerated().compactMap { self.stage($1, at: $0) }
        let keyOptions = (0..<form.keyCount).map { ProcessorForm.keyOption($0) }
        let keys = keyOptions.compactMap { self.recordFunction($0, label: "group-by") }
        let names = self.fieldNames(of: form, keyOptions, reserved: reserved)
        var aggregates: [StreamProcessing.Aggregate] = []
        for (index, aggregate) in form.aggregates.enumerated() where aggregate.function != .pane {
            let option = ProcessorForm.inputOption(index)
            var input = aggregate.hasInput ? self.recordFunction(option, label: aggregate.function.rawValue) : nil
            if aggregate.function == .accumulate { input = input ?? .identity(at: aggregate.range) }
            guard let function = self.function(of: aggregate, at: index) else { continue }
            aggregates.append(
                StreamProcessing.Aggregate(
                    name: aggregate.name,
                    function: function,
                    input: input,
                    range: aggregate.range
                )
            )
        }
        guard self.problems.count == problemCount else { return nil }
        return StreamProcessing(
            steps: steps,
            stages: stages,
            group: RecordGroup(keys: zip(names, keys).map { ($0, $1) }, isList: form.hasKeyList),
            aggregates: aggregates,
            paneFields: form.aggregates.enumerated().filter { $1.function == .pane }.map { ($1.name, $0) },
            range: self.range
        )
    }

    private mutating func fieldNames(of form: ProcessorForm, _ keyOptions: [String], reserved: [String]) -> [String] {
        let names = self.keyNames(keyOptions)
        var seen = Set(reserved + form.aggregates.map(\.name))
        for (name, option) in zip(names, keyOptions) where !seen.insert(name).inserted {
            self.report(
                "duplicate-name",
                "an output record would have two fields named \(name)",
                help: "choose another name",
                option: option
            )
        }
        return names
    }

    func keyNames(_ keyOptions: [String]) -> [String] {
        ProcessorForm.keyNames(keyOptions.map { self.values[$0] ?? .nil }).map { $0 ?? "" }
    }

    private mutating func function(
        of aggregate: ProcessorForm.Aggregate,
        at index: Int
    ) -> WindowAggregate.Function? {
        if aggregate.function == .accumulate { return self.accumulator(at: index).map { .accumulate($0) } }
        let option = ProcessorForm.parameterOption(index)
        let parameter = self.values[option] ?? .nil
        if let problem = aggregate.function.problem(withParameter: parameter) {
            self.report("option-value", problem.message, help: problem.help, option: option)
            return nil
        }
        return WindowAggregate.Function(aggregate.function, parameter: parameter)
    }

    /// Returns an option's value as a record function.
    ///
    /// The value must be a one-parameter function or a keyword that names a field.
    mutating func recordFunction(_ option: String, label: String) -> RecordFunction? {
        guard let value = self.values[option], value != .nil else { return nil }
        let place = self.place(of: option)
        switch value {
        case .keyword(let name): return RecordFunction(.field(name), range: place)
        case .builtin(let builtin):
            if let closure = Closure(calling: builtin, parameterCounts: 1...1, range: place) {
                return RecordFunction(.closure(closure), range: place)
            }
            self.reportShape(option, "\(label) cannot be \(builtin.name), which takes a different number of arguments")
        case .function(let closure):
            let count = closure.lambda.parameters.count
            if count == 1 { return RecordFunction(.closure(closure), range: place) }
            self.reportShape(
                option,
                "the function for \(label) must take one parameter, the record, but takes \(count)"
            )
        default:
            self.report(
                "option-type",
                "\(label) needs a field or a function, got \(value.typeName)",
                help: "write :field or (lambda (record) …)",
                option: option
            )
        }
        return nil
    }

    private mutating func reportShape(_ option: String, _ message: String) {
        self.report("parameter-count", message, help: "write (lambda (record) …)", option: option)
    }
}

extension WindowAggregate.Function {
    fileprivate init(_ name: AggregateName, parameter: Constant) {
        switch name {
        case .count: self = .count
        case .countDistinct: self = .countDistinct
        case .countDistinctApproximate: self = .countDistinctApproximate
        case .sum: self = .sum
        case .min: self = .min
        case .max: self = .max
        case .mean: self = .mean
        case .first: self = .first
        case .last: self = .last
        case .collect: self = .collect
        case .accumulate, .pane: preconditionFailure("the aggregate is not a built-in function")
        case .top:
            guard case .integer(let count) = parameter else {
                preconditionFailure("the parameter must have been validated")
            }
            self = .top(Int(count))
        case .quantile:
            switch parameter {
            case .float(let fraction): self = .quantile(fraction)
            case .integer(let fraction): self = .quantile(Double(fraction))
            default: preconditionFailure("the parameter must have been validated")
            }
        }
    }
}
