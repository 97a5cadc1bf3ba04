/// The lowering of `fnil`, the only builtin that returns a variadic function.
extension Lowering {
    /// Lowers `(fnil f default…)` to a closure that follows the convention of ``Lambda/packedArgumentsMarker``.
    ///
    /// The result is an ordinary lambda of the program, so it is optimised and sent to workers like any other.
    mutating func lowerFnil(_ arguments: [Expression], range: SourceRange) -> Expression {
        func make(_ kind: Expression.Kind) -> Expression { Expression(kind, range: range) }
        func call(_ builtin: Builtin, _ arguments: Expression...) -> Expression {
            make(.builtin(builtin, arguments: arguments))
        }
        func replacingNil(_ value: Expression, by fallback: Expression) -> Expression {
            make(.if(condition: call(.isNil, value), then: fallback, else: value))
        }
        let captured = arguments.map { _ in self.temporary("fnil", at: range) }
        let parameter = self.temporary(Lambda.packedArguments, at: range)
        let list = self.temporary("list", at: range)
        let function = make(.variable(captured[0]))
        let defaults = captured.dropFirst().map { make(.variable($0)) }

        let leading = defaults.enumerated().map { index, fallback in
            let argument = call(.nth, make(.variable(list)), make(.constant(.integer(Int64(index)))), fallback)
            return replacingNil(argument, by: fallback)
        }
        let others = call(.drop, make(.constant(.integer(Int64(defaults.count)))), make(.variable(list)))
        let several = call(.apply, function, call(.concat, make(.list(leading)), others))
        let only = replacingNil(make(.variable(parameter)), by: defaults[0])
        let single = make(.call(function: function, arguments: [only] + defaults.dropFirst()))
        let clauses = [
            MatchClause(.message(head: parameter.name, [.binding(list)]), several), MatchClause(.any, single),
        ]
        let body = make(.match(make(.variable(parameter)), clauses))
        let lambda = Lambda(name: "", parameters: [parameter], body: body, captured: captured, range: range)
        return make(.let(zip(captured, arguments).map { Binding($0, $1) }, body: make(.lambda(lambda))))
    }

    /// Creates a temporary variable that the program cannot refer to.
    mutating func temporary(_ name: String, at range: SourceRange) -> Variable {
        let mark = self.scope.mark
        defer { self.leaveScope(mark) }
        return self.scope.bind(Self.hidden(name), at: range, warnsWhenUnused: false)
    }
}

extension Lambda {
    fileprivate static let packedArguments = "packed arguments"

    /// The symbol that marks packed arguments, or nil if the function is not variadic.
    ///
    /// A variadic function has one parameter, and a call with one argument is an ordinary call. For any other argument
    /// count, the caller passes the list `[marker arguments]`.
    package var packedArgumentsMarker: String? {
        guard self.parameters.count == 1, self.parameters[0].name == Self.marker else { return nil }
        return Self.marker
    }

    private static let marker = Lowering.hidden(Self.packedArguments)
}
