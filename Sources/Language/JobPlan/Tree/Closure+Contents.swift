package import FluentSyntax

extension Expression {
    /// The names of the globals that the expression refers to, including those inside lambdas, in evaluation order.
    var globalNames: [String] {
        if case .global(let name) = self.kind { return [name] }
        var names: [String] = []
        if case .constant(let constant) = self.kind { names = constant.closures.flatMap(\.reachableGlobalNames) }
        self.forEachChild { names += $0.globalNames }
        return names
    }
}

extension Constant {
    /// The closures that the constant contains.
    package var closures: [Closure] {
        switch self {
        case .function(let closure): [closure]
        case .list(let elements), .set(let elements): elements.flatMap(\.closures)
        case .map(let entries): entries.flatMap { $0.key.closures + $0.value.closures }
        case .nil, .boolean, .integer, .longInteger, .float, .string, .symbol, .keyword, .regex, .builtin, .connector:
            []
        }
    }
}

extension Closure {
    /// The globals that the closure or its captured functions refer to.
    package var reachableGlobalNames: [String] {
        self.lambda.body.globalNames + self.captured.flatMap(\.closures).flatMap(\.reachableGlobalNames)
    }

    /// The largest variable id in the closure and in the functions that it refers to.
    var largestVariableID: Int {
        let inner = (self.captured + Array(self.globals.values)).flatMap(\.closures).map(\.largestVariableID)
        return max(self.lambda.largestVariableID, inner.max() ?? 0)
    }
}
