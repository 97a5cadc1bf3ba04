package import FluentSyntax

extension Program {
    /// The warnings for `:map` and `:reduce` functions that never call `emit` and therefore produce no output.
    package var silentFunctions: [Diagnostic] {
        var definitions: [String: Expression] = [:]
        for form in self.forms {
            if case .define(let name, let value) = form.kind { definitions[name] = value }
        }
        return self.forms.flatMap { form -> [Diagnostic] in
            guard case .defineJob(let job) = form.kind else { return [] }
            return job.options.compactMap { option in
                guard let consequence = Self.consequences[option.name],
                    !option.value.mayEmit(definitions)
                else { return nil }
                return Diagnostic(
                    .warning,
                    "never-emits",
                    "this :\(option.name) never emits, so \(consequence)",
                    help: "call (emit key value) for each result; the return value of the function is ignored",
                    at: option.value.range
                )
            }
        }
    }

    private static let consequences = [
        "map": "it produces no records", "reduce": "the job writes nothing",
    ]
}

extension Expression {
    /// Returns whether the expression, or a global that it refers to, may emit.
    ///
    /// `definitions` contains the definitions of globals.
    fileprivate func mayEmit(_ definitions: [String: Expression]) -> Bool {
        var seen: Set<String> = []
        var pending = [self]
        while let expression = pending.popLast() {
            let emits = expression.containsAny { part in
                switch part.kind {
                case .builtin(let builtin, _), .constant(.builtin(let builtin)): return builtin.effects.contains(.emits)
                case .global(let name):
                    if let value = definitions[name], seen.insert(name).inserted { pending.append(value) }
                    return false
                default: return false
                }
            }
            if emits { return true }
        }
        return false
    }
}
