extension Lowering {
    /// Lowers a job whose name is written as `(name parameter…)`, and whose options may use those parameters.
    mutating func lowerJobWithParameters(_ form: DefiningForm, _ items: [SyntaxNode], range: SourceRange) -> Expression
    {
        guard let signature = items[1].elements, let name = signature.first else {
            return self.malformed(form, "\(form.rawValue) needs a name before its parameters", at: items[1].range)
        }
        let mark: Int = self.scope.mark
        defer { self.leaveScope(mark) }
        var parameters: [Variable] = []
        for node in signature.dropFirst() {
            if node.isRestMarker || parameters.contains(where: { $0.name == node.symbol && $0.name != "_" }) {
                self.diagnostics.error("malformed-form", "each parameter of a job needs its own name", at: node.range)
            }
            parameters.append(self.bind(node, what: "a parameter of a job") ?? self.scope.bind("_", at: node.range))
        }
        let lowered: Expression = form.definition.lower(&self, [items[0], name] + items[2...], range)
        guard case .defineJob(var job) = lowered.kind else { return lowered }
        guard !job.isStream else {
            return self.fail(
                "malformed-form",
                "only a batch job can have parameters, because a stream's state belongs to its name",
                help: "write \(job.name) without parentheses, and use (param …) for its settings",
                at: items[1].range
            )
        }
        job.parameters = parameters
        return Expression(.defineJob(job), range: range)
    }

    /// Reports a job with parameters that is submitted without being called.
    mutating func checkHasArguments(job: Expression) {
        guard case .global(let name) = job.kind, self.globals.jobsWithParameters.contains(name) else { return }
        self.diagnostics.error(
            "argument-count",
            "the job \(name) has parameters, so it must be called",
            help: "write (submit-job (\(name) argument…))",
            at: job.range
        )
    }
}
