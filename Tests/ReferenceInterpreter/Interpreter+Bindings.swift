import FluentSyntax

/// A name or a pattern, and the form that it is bound to.
struct WrittenBinding {
    let target: SyntaxNode
    let value: SyntaxNode

    var name: String { self.target.symbol ?? "" }
}

extension Interpreter {
    /// Reads `((a 1) (b 2))`, `(a 1)` and `[a 1 b 2]`, with names or patterns.
    func bindings(_ node: SyntaxNode, in scope: Scope, mayAlternate: Bool) -> [WrittenBinding] {
        let items = node.sequence ?? []
        let pairs = items.compactMap { item -> WrittenBinding? in
            guard let pair = item.sequence, pair.count == 2, pair[0].boundNames != nil else { return nil }
            return WrittenBinding(target: pair[0], value: pair[1])
        }
        let alternating = stride(from: 0, to: items.count - 1, by: 2).map {
            WrittenBinding(target: items[$0], value: items[$0 + 1])
        }
        guard pairs.count == items.count else { return alternating }
        guard mayAlternate, items.count.isMultiple(of: 2), alternating.allSatisfy({ $0.target.boundNames != nil }),
            self.areDefined(in: alternating, scope)
        else { return pairs }
        return self.areDefined(in: pairs, scope) && items.allSatisfy { $0.elements == nil } ? pairs : alternating
    }

    /// Returns whether the names at the start of the values are defined when the bindings are made in order.
    private func areDefined(in bindings: [WrittenBinding], _ scope: Scope) -> Bool {
        var bound: Set<String> = []
        return bindings.allSatisfy { binding in
            defer { bound.formUnion(binding.target.boundNames ?? []) }
            let names = binding.value.boundNames ?? binding.value.sequence?.first?.boundNames ?? []
            return names.allSatisfy { name in
                bound.contains(name) || scope[name] != nil || self.globals[name] != nil || self.isGlobal(name)
                    || Builtin(name: name) != nil || SpecialForm(rawValue: name) != nil
            }
        }
    }

    /// Binds a name, or the names of a pattern to the parts of the value.
    func bind(_ target: SyntaxNode, to value: ReferenceValue, in scope: Scope) throws(EvaluationError) {
        func part(_ builtin: Builtin, _ arguments: ReferenceValue...) throws(EvaluationError) -> ReferenceValue {
            try self.perform(BuiltinCall(builtin: builtin, arguments: arguments, range: target.range))
        }
        switch target.kind {
        case .symbol(let name): scope.bind(name, to: value)
        case .vector(let items):
            for (index, item) in items.enumerated() {
                let position = ReferenceValue.integer(Int64(index))
                guard item.symbol != "&" else {
                    return try self.bind(items[index + 1], to: try part(.drop, position, value), in: scope)
                }
                try self.bind(item, to: try part(.nth, value, position, .nil), in: scope)
            }
        case .map(let items):
            for index in stride(from: 0, to: items.count, by: 2) {
                let (key, inner) = (items[index], items[index + 1])
                if case .keyword("keys") = key.kind, let names = inner.sequence {
                    for name in names.compactMap(\.symbol) {
                        scope.bind(name, to: try part(.get, value, .keyword(Text(name))))
                    }
                } else {
                    try self.bind(inner, to: try part(.get, value, try self.evaluate(key, in: scope)), in: scope)
                }
            }
        default: break
        }
    }
}

extension SyntaxNode {
    /// The names that this node binds as a binding target, or nil if it is not a valid target.
    fileprivate var boundNames: [String]? {
        let parts: [SyntaxNode]
        switch self.kind {
        case .symbol(let name): return [name]
        case .vector(let items): parts = items
        case .map(let items): parts = stride(from: 1, to: items.count, by: 2).map { items[$0] }
        default: return nil
        }
        let names = parts.compactMap(\.boundNames)
        return names.count == parts.count ? names.flatMap(\.self) : nil
    }
}
