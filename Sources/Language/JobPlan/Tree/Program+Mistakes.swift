package import FluentSyntax

extension Program {
    /// The mistakes that are visible in the program's text, and that would give a job a wrong result.
    ///
    /// They are checked when a program is run or submitted, and not when a stored one restarts.
    package var mistakes: [Diagnostic] {
        var check = JobCallCheck(definitions: self.definitions)
        for job in self.jobs { check.visit(job) }
        return self.silentFunctions + self.symbolsAsFields + self.contradictedCombiners + check.diagnostics
    }

    var jobs: [JobForm] { self.forms.compactMap { if case .defineJob(let job) = $0.kind { job } else { nil } } }

    var definitions: [String: Expression] {
        var definitions: [String: Expression] = [:]
        for form in self.forms {
            if case .define(let name, let value) = form.kind { definitions[name] = value }
        }
        return definitions
    }

    private var contradictedCombiners: [Diagnostic] {
        let definitions = self.definitions
        return self.jobs.compactMap { job in
            let option = { (name: String) in job.options.first { $0.name == name }?.value }
            if case .lambda(let combiner)? = option("combiner")?.kind,
                case .builtin(let builtin, _) = combiner.body.kind,
                [.mean, .median, .quantile, .variance, .standardDeviation].contains(builtin)
            {
                let message: String =
                    "\(builtin.name) cannot be a :combiner, because it would be applied to its own results"
                let help: String = "remove :combiner; the planner applies partial aggregation automatically"
                return Diagnostic(.error, "combiner-changes-result", message, help: help, at: combiner.body.range)
            }
            guard job.kind == .mapReduce, case .builtin(let combiner)? = option("combiner")?.constant,
                var reduce = option("reduce")
            else { return nil }
            if case .global(let name) = reduce.kind { reduce = definitions[name] ?? reduce }
            guard case .lambda(let lambda) = reduce.kind else { return nil }
            return lambda.contradiction(of: combiner)
        }
    }
}

extension Lambda {
    /// Returns the error for an aggregate of this reduce function whose result the combiner would change, if any.
    func contradiction(of combiner: Builtin) -> Diagnostic? {
        let aggregates: [Builtin] = [
            .sum, .min, .max, .count, .mean, .countDistinct, .quantile, .median, .variance, .standardDeviation,
            .frequencies,
        ]
        func isValues(_ expression: Expression) -> Bool {
            switch expression.kind {
            case .variable(let variable): variable == self.parameters.last
            case .builtin(.map, let arguments): isValues(arguments[1])
            // A builtin test of the type gives the same answer for a combined value.
            case .builtin(.filter, let arguments): arguments[0].constant == nil && isValues(arguments[1])
            case .forEach(_, let sequence, _, false): isValues(sequence)
            default: false
            }
        }
        func isDerived(_ expression: Expression) -> Bool { if case .variable = expression.kind { false } else { true } }
        var found: Diagnostic?
        // A combiner does not change whether a key has any values.
        var guards: Set<SourceRange> = []
        _ = self.body.containsAny { expression in
            guard case .builtin(let builtin, let arguments) = expression.kind else { return false }
            if builtin.compares, arguments.contains(where: { $0.constant == .integer(0) }) {
                for argument in arguments {
                    if case .builtin(.count, _) = argument.kind { guards.insert(argument.range) }
                }
            }
            guard builtin != combiner || builtin == .sum && arguments.contains(where: isDerived),
                aggregates.contains(builtin), arguments.contains(where: isValues),
                !guards.contains(expression.range)
            else { return false }
            found = Diagnostic(
                .error,
                "combiner-changes-result",
                "\(builtin.name) would receive the results of the :combiner \(combiner.name), not the emitted values",
                help: "remove :combiner; the planner applies partial aggregation automatically",
                at: expression.range
            )
            return true
        }
        return found
    }
}

/// A visitor that finds the calls in job functions that go wrong because they are made for each record or attempt.
private struct JobCallCheck {
    private let definitions: [String: Expression]
    private(set) var diagnostics: [Diagnostic] = []

    /// The code that remains to be visited, and whether it runs in a job instead of building a job's function.
    private var pending: [(code: Expression, isInJob: Bool)] = []
    private var visited: Set<String> = []

    /// The variables that have the same value for every record.
    private var fixed: Set<Variable> = []

    init(definitions: [String: Expression]) { self.definitions = definitions }

    mutating func visit(_ job: JobForm) {
        self.fixed.formUnion(job.parameters ?? [])
        self.pending = job.functions.map { ($0, false) }
        while let (code, isInJob) = self.pending.popLast() { self.visit(code, isInJob: isInJob) }
    }

    private mutating func visit(_ expression: Expression, isInJob: Bool) {
        switch expression.kind {
        case .lambda(let lambda): return self.visit(lambda.body, isInJob: true)
        case .global(let name):
            guard let value = self.definitions[name] else { return }
            // Any other value has been computed once, before the job started.
            if isInJob { guard case .lambda = value.kind else { return } }
            if self.visited.insert(name).inserted { self.pending.append((value, false)) }
        case .call(let function, _) where !isInJob:
            guard case .global(let name) = function.kind, case .lambda(let factory)? = self.definitions[name]?.kind,
                self.visited.insert("(\(name))").inserted
            else { return }
            return self.pending.append((factory.body, false))
        case .let(let bindings, _):
            for binding in bindings where self.isFixed(binding.value) { self.fixed.insert(binding.variable) }
        case .builtin(let builtin, let arguments) where isInJob: self.check(builtin, arguments, at: expression.range)
        default: break
        }
        expression.forEachChild { self.visit($0, isInJob: isInJob) }
    }

    private mutating func check(_ builtin: Builtin, _ arguments: [Expression], at range: SourceRange) {
        switch builtin {
        case .random, .randomInteger:
            guard self.isFixed(arguments[0]) else { return }
            let message = "this seed does not depend on the record, so \(builtin.name) always returns the same number"
            let help = "add the record or its ID to the seed, as in [42 (get record :id)]"
            self.diagnostics.append(Diagnostic(.error, "constant-seed", message, help: help, at: range))
        case .incrementCounter, .decrementCounter: self.reportRepeated(builtin.name, at: range)
        case .putEntry:
            guard case .global(let name) = arguments[0].kind else { return }
            let readsMap = arguments[2].containsAny { part in
                guard case .builtin(.get, let operands) = part.kind, case .global(name) = operands[0].kind else {
                    return false
                }
                let printer = ExpressionPrinter()
                return printer.text(operands[1]) == printer.text(arguments[1])
            }
            if readsMap { self.reportRepeated("this put! of a value that is computed from the old one", at: range) }
        default: break
        }
    }

    private mutating func reportRepeated(_ write: String, at range: SourceRange) {
        let message = "\(write) would be applied twice when a job retries or replays a record"
        let help = "aggregate the amounts and write the result to a sink, or use increment-counter in a batch job"
        self.diagnostics.append(Diagnostic(.error, "unrepeatable-write", message, help: help, at: range))
    }

    private func isFixed(_ expression: Expression) -> Bool {
        switch expression.kind {
        case .constant, .global: true
        case .variable(let variable): self.fixed.contains(variable)
        case .list(let elements): elements.allSatisfy(self.isFixed)
        case .builtin(let builtin, let arguments):
            (builtin.handler == .pure || builtin == .param) && arguments.allSatisfy(self.isFixed)
        default: false
        }
    }
}
