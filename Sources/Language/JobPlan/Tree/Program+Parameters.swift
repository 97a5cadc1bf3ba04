package import FluentSyntax

/// The command-line parameters that a program may read on any execution path.
package struct ProgramParameters: Hashable, Sendable {
    /// The parameter names that appear as literals, sorted.
    package let names: [String]

    /// Whether `names` is complete, because no parameter name is computed at run time.
    package let isComplete: Bool

    package init(names: [String], isComplete: Bool) {
        self.names = names
        self.isComplete = isComplete
    }
}

extension Program {
    /// The parameters that the program reads with `param`, including those in job definitions.
    package var parameters: ProgramParameters {
        var search = ParameterSearch()
        for form in self.forms { search.visit(form) }
        return ProgramParameters(names: search.names.sorted(), isComplete: search.isComplete)
    }
}

private struct ParameterSearch {
    var names: Set<String> = []
    var isComplete = true

    mutating func visit(_ expression: Expression) {
        switch expression.kind {
        case .builtin(.param, let arguments): self.note(arguments.first?.constant?.optionText)
        // If `param` is passed as a value, it may be called with any name.
        case .constant(.builtin(.param)): self.isComplete = false
        case .defineJob(let form):
            for option in form.options {
                self.visit(option.value)
                if DataflowForm.localName(of: option.name) == DataflowForm.queryOption {
                    self.visit(query: option.value)
                }
            }
        default: break
        }
        expression.forEachChild { self.visit($0) }
    }

    /// Records each `$name` parameter that appears in a dataflow's SQL query.
    private mutating func visit(query: Expression) {
        guard let text = query.constant?.optionText else { return self.note(nil) }
        for rest in text.split(separator: "$", omittingEmptySubsequences: false).dropFirst() {
            let name = rest.prefix { $0.isLetter || $0.isNumber || $0 == "_" }
            if !name.isEmpty { self.note(String(name)) }
        }
    }

    private mutating func note(_ name: String?) {
        guard let name else {
            self.isComplete = false
            return
        }
        self.names.insert(name)
    }
}

extension PlannedJob {
    /// The required parameters that have neither a value nor a default, each with the location of its first use.
    ///
    /// A parameter is required if the job's functions read it unconditionally. A missing parameter that is read only in
    /// a branch is detected when the branch is taken.
    package var unsetParameters: [(name: String, range: SourceRange)] {
        UnsetParameters.find(in: self.lambdas)
    }

    private var lambdas: [Lambda] {
        self.optimised.operators.flatMap { kind -> [Lambda] in
            switch kind {
            case .map(let function): [function.closure.lambda]
            case .combine(.closure(let closure)), .reduce(.general(let closure)): [closure.lambda]
            case .reduce(.aggregates(let reduce)): [reduce.closure.lambda]
            default: []
            }
        }
    }
}

extension StreamPlan {
    /// The required parameters that have neither a value nor a default.
    ///
    /// See ``PlannedJob/unsetParameters``.
    package var unsetParameters: [(name: String, range: SourceRange)] {
        let graph = self.graph
        var lambdas = graph.sources.flatMap { [$0.map.closure.lambda] + ($0.time.map { [$0.whole.lambda] } ?? []) }
        for (index, stage) in graph.stages.enumerated() {
            lambdas += graph.outputs(of: .stage(index)).map { graph.edges[$0].map.lambda }
            lambdas += stage.keyed?.operation.emittingFunctions.map(\.lambda) ?? []
            switch stage.window?.reduce {
            case nil: break
            case .general(let closure): lambdas.append(closure.lambda)
            case .aggregates(let aggregates, let closure):
                lambdas += ([closure] + aggregates.flatMap { $0.accumulator?.functions ?? [] }).map(\.lambda)
            }
        }
        return UnsetParameters.find(in: lambdas)
    }
}

/// A search for unconditional `(param "name")` calls that have neither a value nor a default.
private enum UnsetParameters {
    static func find(in lambdas: [Lambda]) -> [(name: String, range: SourceRange)] {
        var found: [(name: String, range: SourceRange)] = []
        for lambda in lambdas { self.addUnset(in: lambda.body, to: &found) }
        return found
    }

    private static func addUnset(in expression: Expression, to found: inout [(name: String, range: SourceRange)]) {
        if case .builtin(.param, let arguments) = expression.kind, arguments.count == 1,
            let name = arguments[0].constant?.optionText, !found.contains(where: { $0.name == name })
        {
            found.append((name, expression.range))
        }
        for child in expression.certainChildren { self.addUnset(in: child, to: &found) }
    }
}
