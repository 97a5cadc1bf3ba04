package import FluentSyntax

extension Closure {
    /// The record fields that this map function may pass to `min` or `max` without conversion, for use in a warning.
    ///
    /// These are the fields in the arguments of `min` and `max` and in the emitted values.
    package var comparedFields: [String] {
        var finder = ComparedFields()
        finder.visit(self.lambda.body)
        return finder.names
    }
}

private struct ComparedFields {
    private(set) var names: [String] = []
    private var bound: [Variable: [String]] = [:]

    private static let nameLimit = 8

    mutating func visit(_ expression: Expression) {
        switch expression.kind {
        case .let(let bindings, _):
            for binding in bindings { self.bound[binding.variable] = self.fields(in: binding.value) }
        case .forEach(let variable, let sequence, _, _): self.bound[variable] = self.fields(in: sequence)
        case .builtin(.emit, let arguments): self.add(Array(arguments.suffix(1)))
        case .builtin(.min, let arguments), .builtin(.max, let arguments): self.add(arguments)
        default: break
        }
        var finder = self
        expression.forEachChild { finder.visit($0) }
        self = finder
    }

    private mutating func add(_ expressions: [Expression]) {
        for name in expressions.flatMap({ self.fields(in: $0) }) where !self.names.contains(name) {
            if self.names.count < Self.nameLimit { self.names.append(name) }
        }
    }

    private func fields(in expression: Expression) -> [String] {
        switch expression.kind {
        case .variable(let variable): return self.bound[variable] ?? []
        case .builtin(.get, let arguments) where arguments.count > 1:
            if let name = arguments[1].constant?.optionText { return [name] }
            if case .integer(let index)? = arguments[1].constant { return ["\(index)"] }
        case .builtin(.getIn, let arguments) where arguments.count > 1:
            let path = arguments[1].elements?.compactMap { $0.value.constant?.optionText } ?? []
            if !path.isEmpty { return [path.joined(separator: ".")] }
        case .builtin(let builtin, _) where builtin.shape(for: []) == .number: return []
        case .call(let function, _):
            if case .constant(.keyword(let name)) = function.kind { return [name] }
        default: break
        }
        var names: [String] = []
        expression.forEachChild { names += self.fields(in: $0) }
        return Array(names.prefix(Self.nameLimit))
    }
}
