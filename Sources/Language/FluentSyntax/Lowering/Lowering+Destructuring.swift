/// Destructuring patterns in `let`, `for` and parameter lists, which are lowered to calls of `nth`, `drop` and `get`.
extension Lowering {
    /// The state that is accumulated while the patterns of one form are bound.
    struct Destructuring {
        var warnsWhenUnused = true
        /// The bindings of the destructured parts, in evaluation order.
        fileprivate(set) var bindings: [Binding] = []
        /// The names bound so far, which must not be bound again.
        var names: Set<String> = []

        func wrapping(_ body: Expression) -> Expression {
            self.bindings.isEmpty ? body : Expression(.let(self.bindings, body: body), range: body.range)
        }
    }

    /// Binds the names of a pattern, and returns the variable that must receive the whole value.
    mutating func bindPattern(_ pattern: SyntaxNode, _ state: inout Destructuring) -> Variable {
        let whole = self.temporary("whole", at: pattern.range)
        self.bindParts(of: pattern, from: whole, &state)
        return whole
    }

    private mutating func bindParts(of pattern: SyntaxNode, from whole: Variable, _ state: inout Destructuring) {
        let value = Expression(.variable(whole), range: pattern.range)
        let parts: [(SyntaxNode, Expression.Kind)] =
            switch pattern.kind {
            case .vector(let items): self.listParts(items, of: value)
            case .map(let items): self.mapParts(items, of: value)
            default: []
            }
        for (node, kind) in parts {
            let part = Expression(kind, range: pattern.range)
            if node.isPattern {
                let inner = self.temporary("part", at: node.range)
                state.bindings.append(Binding(inner, part))
                self.bindParts(of: node, from: inner, &state)
                continue
            }
            if let name = node.symbol, !name.hasPrefix("_"), !state.names.insert(name).inserted {
                let help = "give each part a unique name; only _ may be repeated"
                self.diagnostics.error("duplicate-name", "\(name) is bound twice", help: help, at: node.range)
            }
            let variable = self.bind(node, what: "a part of the value", warnsWhenUnused: state.warnsWhenUnused)
            if let variable { state.bindings.append(Binding(variable, part)) }
        }
    }

    private mutating func listParts(_ items: [SyntaxNode], of value: Expression) -> [(SyntaxNode, Expression.Kind)] {
        func constant(_ constant: Constant) -> Expression { Expression(.constant(constant), range: value.range) }
        let count = items.firstIndex(where: \.isRestMarker) ?? items.count
        var parts: [(SyntaxNode, Expression.Kind)] = items[..<count].enumerated().map { index, item in
            (item, .builtin(.nth, arguments: [value, constant(.integer(Int64(index))), constant(.nil)]))
        }
        guard count < items.count else { return parts }
        if items[count].symbol != "&" || items.count != count + 2 {
            let message = "a rest pattern must be & followed by one name, at the end of the pattern"
            self.diagnostics.error("malformed-form", message, help: "write [a b & others]", at: items[count].range)
        }
        let others = Expression.Kind.builtin(.drop, arguments: [constant(.integer(Int64(count))), value])
        parts += items[count...].filter { !$0.isRestMarker }.map { ($0, others) }
        return parts
    }

    private mutating func mapParts(_ items: [SyntaxNode], of value: Expression) -> [(SyntaxNode, Expression.Kind)] {
        func lookup(_ key: Constant) -> Expression.Kind {
            .builtin(.get, arguments: [value, Expression(.constant(key), range: value.range)])
        }
        var parts: [(SyntaxNode, Expression.Kind)] = []
        for index in stride(from: 0, to: items.count - 1, by: 2) {
            let (key, target) = (items[index], items[index + 1])
            if key.keywordName == "keys", case .vector(let names) = target.kind, !names.contains(where: \.isPattern) {
                parts += names.map { ($0, lookup(.keyword($0.symbol ?? ""))) }
            } else if ["as", "or"].contains(key.keywordName) {
                // In Clojure these keywords are destructuring options. Treating them as fields would silently bind nil.
                self.diagnostics.error(
                    "malformed-form",
                    "patterns do not support the option \(key.description)",
                    help: "bind the map to a name and use (get map key default); to match a field with this name, "
                        + "write the key as a string",
                    at: key.range
                )
                self.refusedNames.formUnion(target.patternNames)
            } else if let constant = self.patternKey(key) {
                parts.append((target, lookup(constant)))
            } else {
                self.refusedNames.formUnion(key.patternNames + target.patternNames)
            }
        }
        return parts
    }

    // MARK: Binding syntax

    /// Returns whether bindings alternate between targets and values, instead of being `(target value)` pairs.
    ///
    /// `[[a b] (f x)]` is ambiguous, so the interpretation in which all names are defined is chosen. If both qualify,
    /// it is a pattern if `b` is a builtin, as in `[[word count] (first xs)]`, and otherwise an error. `[[a b] [c d]]`
    /// is two pairs if `c` is a builtin.
    mutating func areAlternating(_ items: [SyntaxNode]) -> Bool {
        guard let first = items.first, first.elements != nil else { return true }
        let targets = stride(from: 0, to: items.count, by: 2).map { items[$0] }
        guard first.isPattern, items.count.isMultiple(of: 2), targets.allSatisfy(\.isBindable) else { return false }
        let pairs = items.compactMap { $0.elements.flatMap { $0.count == 2 && $0[0].isBindable ? $0 : nil } }
        guard pairs.count == items.count else { return true }
        var (boundAsPairs, boundAsPatterns) = (Set<String>(), Set<String>())
        var (fitsPairs, fitsPatterns) = (true, true)
        for index in stride(from: 0, to: items.count, by: 2) {
            let (even, odd) = (pairs[index], pairs[index + 1])
            fitsPatterns = fitsPatterns && self.areDefined(odd[0].patternNames, orIn: boundAsPatterns)
            fitsPairs = fitsPairs && self.areDefined(even[1].patternNames, orIn: boundAsPairs)
            boundAsPairs.formUnion(even[0].patternNames + odd[0].patternNames)
            boundAsPatterns.formUnion(items[index].patternNames)
        }
        guard fitsPairs == fitsPatterns else { return fitsPatterns }
        let isMixed = !items.allSatisfy(\.isPattern)
        guard fitsPairs else { return isMixed }
        let isOwn = pairs[0][1].patternNames.allSatisfy { self.scope.contains($0) || self.globals[$0] != nil }
        if isMixed, !isOwn { return true }
        // A binding may hide a builtin, as in [[head xs] [count n]], but a value does not start with one.
        if isMixed || pairs[1][0].patternNames.allSatisfy({ self.scope.contains($0) || self.globals[$0] != nil }) {
            let help = "put each binding in parentheses: ((name value)…) or (([a b] value)…)"
            let message = "this can be a name followed by a value, or a pattern"
            self.mistakes.error("ambiguous-binding", message, help: help, at: first.range)
        }
        return false
    }

    private func areDefined(_ names: [String], orIn bound: Set<String>) -> Bool {
        names.allSatisfy { name in
            bound.contains(name) || self.scope.contains(name) || self.globals[name] != nil || Builtin(name: name) != nil
                || SpecialForm.isForm(name) || ConnectorName(rawValue: name) != nil || DataForm(rawValue: name) != nil
                || StreamSetting(rawValue: name) != nil
        }
    }
}

extension SyntaxNode {
    /// Whether the node destructures a value when it is the target of a binding.
    var isPattern: Bool {
        switch self.kind {
        case .vector, .map: true
        default: false
        }
    }

    /// An upper bound on the number of bindings that the node introduces when it is used as a pattern.
    var partCount: Int {
        switch self.kind {
        case .vector(let items), .map(let items): items.reduce(items.count) { $0 + $1.partCount }
        default: 0
        }
    }

    /// Whether the node is a name, or a pattern that consists of names.
    fileprivate var isBindable: Bool {
        switch self.kind {
        case .symbol: true
        case .vector(let items): items.allSatisfy(\.isBindable)
        case .map(let items): stride(from: 1, to: items.count, by: 2).allSatisfy { items[$0].isBindable }
        default: false
        }
    }

    fileprivate var patternNames: [String] {
        switch self.kind {
        case .symbol(let name): [name]
        case .vector(let items), .map(let items): items.flatMap(\.patternNames)
        default: []
        }
    }
}
