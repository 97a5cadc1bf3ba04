package import FluentSyntax

extension Program {
    /// The errors for `:map` and `:reduce` functions that return their result instead of emitting it.
    package var silentFunctions: [Diagnostic] {
        let definitions = self.definitions
        return self.jobs.flatMap { job -> [Diagnostic] in
            job.options.compactMap { option in
                var followed: Set<String> = []
                guard let consequence = Self.consequences[option.name], !option.value.mayAct(definitions),
                    // An argument of the job may be the function that emits.
                    option.value.freeVariables.isEmpty || !self.forms.contains(where: { $0.mayAct([:]) }),
                    option.value.returnsValue(definitions, &followed)
                else { return nil }
                return Diagnostic(
                    .error,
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
    /// The number of functions after which the search for a result gives up, which bounds its recursion.
    private static let followedLimit = 64

    /// Returns whether the function, or the code that the expression evaluates, can end with a result other than nil.
    fileprivate func returnsValue(_ definitions: [String: Expression], _ followed: inout Set<String>) -> Bool {
        switch self.kind {
        case .constant(.nil), .builtin(.throwValue, _): return false
        case .lambda(let lambda): return lambda.body.returnsValue(definitions, &followed)
        case .let(_, let body), .letrec(_, let body): return body.returnsValue(definitions, &followed)
        case .sequence(let forms): return forms.last?.returnsValue(definitions, &followed) ?? false
        case .if(_, let then, let otherwise):
            return then.returnsValue(definitions, &followed) || otherwise.returnsValue(definitions, &followed)
        case .call(let function, _): return function.returnsValue(definitions, &followed)
        case .global(let name):
            return followed.count < Self.followedLimit && followed.insert(name).inserted
                && definitions[name]?.returnsValue(definitions, &followed) ?? true
        default: return true
        }
    }

    /// Returns whether the expression, or a global that it refers to, may emit, alert, count or write.
    ///
    /// `definitions` contains the definitions of globals.
    fileprivate func mayAct(_ definitions: [String: Expression]) -> Bool {
        var seen: Set<String> = []
        var pending = [self]
        while let expression = pending.popLast() {
            let acts = expression.containsAny { part in
                switch part.kind {
                case .builtin(let builtin, _), .constant(.builtin(let builtin)):
                    return !builtin.effects.isDisjoint(with: [.emits, .writes])
                case .global(let name):
                    if let value = definitions[name], seen.insert(name).inserted { pending.append(value) }
                    return false
                default: return false
                }
            }
            if acts { return true }
        }
        return false
    }
}
