import FluentSyntax

/// A reader that validates the evaluated options of one job form and collects their problems.
struct JobOptionReader {
    let form: JobForm
    let values: [String: Constant]
    let range: SourceRange
    var problems: [Diagnostic] = []

    init(form: JobForm, values: [String: Constant], range: SourceRange) {
        self.form = form
        self.values = values
        self.range = range
    }

    /// Returns the definition, or nil if a required option is missing or invalid.
    mutating func definition() -> JobDefinition? {
        self.checkNames()
        let input = self.connector("input", noun: "a source", example: "(distributed-files \"books/*.txt\")")
        if let input, input.name == StreamSourceCall.union {
            let help = "pass several patterns to distributed-files; only streaming jobs can read a union"
            self.report("option-value", "a batch job cannot read a union", help: help, option: "input")
        }
        let output =
            self.actorSink(self.values["output"], option: "output")
            ?? self.connector("output", noun: "a sink", example: "(distributed-path \"results\")")
        let map = self.closure("map", parameterCounts: 1...2, isRequired: true)
        let reduce = self.closure("reduce", parameterCounts: 2...2, isRequired: false)
        let combiner = self.combiner()
        if case .builtin(let builtin)? = combiner, let reduce {
            let whole = Inliner.inlined(reduce, role: "reduce", in: Inliner.Context()).closure
            if let problem = whole.lambda.contradiction(of: builtin) { self.problems.append(problem) }
        }
        var settings = JobDefinition.Settings()
        settings.valueOrder = self.valueOrder()
        settings.partitions = self.partitions()
        settings.onError = self.errorPolicy()
        settings.memoryBytes = self.memory()
        if let input {
            let standard: RecordFormat = input.hasMessages ? .json : .text
            settings.format = self.format(of: input, fallback: self.values["format"], standard: standard)
        }
        if let output {
            settings.sinkFormat = self.sinkFormat(of: output)
                .naming(EmittedNames(in: (reduce ?? map)?.lambda, after: reduce == nil ? nil : map?.lambda))
            settings.isSorted = self.flag("sorted", of: output)
            if settings.isSorted, map != nil, self.form.options.allSatisfy({ $0.name != "reduce" }) {
                self.report(
                    "option-value",
                    "only the output of :reduce can be sorted, but job \(self.form.name) has no :reduce",
                    help: "add :reduce (lambda (key values) (for-each (lambda (v) (emit key v)) values)), or remove "
                        + ":sorted",
                    option: "output"
                )
            }
        }
        guard var input, var output, let map else { return nil }
        (input, settings.format) = self.batchSource(input, settings.format)
        (output, settings.sinkFormat) = self.batchSink(output, settings.sinkFormat)
        return JobDefinition(
            name: self.form.name,
            kind: self.form.kind,
            endpoints: (input, output),
            functions: (map, combiner, reduce),
            settings: settings,
            range: self.range
        )
    }

    private mutating func valueOrder() -> ValueOrder? {
        let (name, value): (String, Constant) = ("sort-values", self.values["sort-values"] ?? .nil)
        switch value {
        case .nil, .boolean(false): return nil
        case .boolean(true), .builtin(.less), .builtin(.greater): break
        default:
            self.report(
                "option-type",
                ":\(name) needs true, false, < or >, got \(value.typeName)",
                help: "to sort by a field, write :\(name) true and emit lists that start with that field",
                option: name
            )
            return nil
        }
        if self.values["reduce"] ?? .nil == .nil {
            let help: String = "remove it, or add :reduce (lambda (key values) …)"
            self.report("option-value", ":\(name) has no effect without :reduce", help: help, option: name)
        } else if self.values["combiner"] ?? .nil != .nil {
            let message: String = ":\(name) cannot be used with :combiner, which combines values before they are sorted"
            self.report("option-value", message, help: "remove one of them", option: name)
        }
        return value == .builtin(.greater) ? .descending : .ascending
    }

    mutating func report(_ code: String, _ message: String, help: String = "", option: String) {
        let place = self.form.options.first { $0.name == option }?.value.range ?? self.range
        self.problems.append(Diagnostic(.error, code, message, help: help, at: place))
    }

    mutating func checkNames() {
        let names = self.form.kind.optionNames
        var seen: Set<String> = []
        for option in self.form.options {
            let isClause = self.form.processor != nil && ProcessorForm.isClause(option.name)
            if !isClause, !names.contains(option.name) {
                self.report(
                    "unknown-option",
                    "\(self.form.kind.rawValue) has no option :\(option.name)",
                    help: "its options are \(names.map { ":\($0)" }.joined(separator: " "))",
                    option: option.name
                )
            }
            if !seen.insert(option.name).inserted {
                self.problems.append(
                    Diagnostic(
                        .error,
                        "repeated-option",
                        "option :\(option.name) is given twice",
                        help: "remove one of them",
                        at: option.value.range
                    )
                )
            }
        }
    }

    mutating func connector(_ name: String, noun: String, example: String, isRequired: Bool = true) -> ConnectorCall? {
        switch self.values[name] {
        case .some(.connector(let call)) where StreamSetting(rawValue: call.name) == nil:
            return call
        case .some(.nil) where !isRequired:
            return nil
        case .some(let other):
            self.report(
                "option-type",
                ":\(name) needs \(noun), got \(other.typeName)",
                help: "write \(example)",
                option: name
            )
            return nil
        case nil:
            guard isRequired else { return nil }
            self.report(
                "missing-option",
                "job \(self.form.name) has no :\(name)",
                help: "write \(example)",
                option: name
            )
            return nil
        }
    }

    mutating func closure(
        _ name: String,
        parameterCounts: ClosedRange<Int>,
        isRequired: Bool
    ) -> Closure? {
        let shape = name == "map" ? "(lambda (key record) …)" : "(lambda (key values) …)"
        switch self.values[name] {
        case .some(.builtin(let builtin)):
            if let closure = Closure(calling: builtin, parameterCounts: parameterCounts, range: self.place(of: name)) {
                return closure
            }
            self.report(
                "parameter-count",
                ":\(name) cannot be \(builtin.name), which takes a different number of arguments",
                help: "write \(shape)",
                option: name
            )
            return nil
        case .some(.function(let closure)):
            let count = closure.lambda.parameters.count
            if parameterCounts.contains(count) { return closure }
            let expected =
                name == "map"
                ? "one parameter (the record) or two (the key and the record)"
                : "two parameters (the key and the values)"
            self.report(
                "parameter-count",
                ":\(name) takes \(expected), not \(count)",
                help: "write \(shape)",
                option: name
            )
            return nil
        case .some(.nil) where !isRequired:
            return nil
        case .some(let other):
            self.report(
                "option-type",
                ":\(name) needs a function, got \(other.typeName)",
                help: "write \(shape)",
                option: name
            )
            return nil
        case nil:
            guard isRequired else { return nil }
            self.report("missing-option", "job \(self.form.name) has no :\(name)", help: "write \(shape)", option: name)
            return nil
        }
    }
}
