package import FluentSyntax

extension Program {
    /// The diagnostics for lookups such as `(get record 'user)`, which use a symbol and so never match a field name.
    ///
    /// Maps may have symbol keys, so a symbol that also occurs elsewhere in the program is not reported. It is an error
    /// in a program with jobs, unless the store could supply such a map.
    package var symbolsAsFields: [Diagnostic] {
        var finder = SymbolFinder()
        for form in self.forms { finder.visitForm(form) }
        guard !finder.makesSymbols else { return [] }
        let severity: Diagnostic.Severity = self.jobs.isEmpty || self.keepsData ? .warning : .error
        return finder.reads.filter { !finder.others.contains($0.symbol) }.map { read in
            let name = read.symbol.hasSuffix("'") ? String(read.symbol.dropLast()) : read.symbol
            return Diagnostic(
                severity,
                "symbol-as-field",
                "'\(read.symbol) is a symbol, so it never matches a field name",
                help: "did you mean :\(name) or \"\(name)\"?",
                at: read.range
            )
        }
    }
}

/// A visitor that separates the symbols used as lookup keys from all other symbols.
private struct SymbolFinder {
    private(set) var reads: [(symbol: String, range: SourceRange)] = []
    private(set) var others: Set<String> = []

    /// Whether the program creates symbols from strings.
    private(set) var makesSymbols = false

    mutating func visitForm(_ form: Expression) {
        guard case .defineJob(let job) = form.kind else { return self.visit(form) }
        for option in job.options { self.visit(option.value) }
    }

    private mutating func visit(_ expression: Expression) {
        switch expression.kind {
        case .constant(let constant): self.note(constant)
        case .builtin(.get, let arguments):
            self.visit(arguments[0])
            self.visitKey(arguments[1])
            for argument in arguments.dropFirst(2) { self.visit(argument) }
        case .builtin(.getIn, let arguments):
            self.visit(arguments[0])
            switch arguments[1].kind {
            case .list(let keys): keys.forEach { self.visitKey($0) }
            case .constant(.list(let keys)):
                keys.forEach { self.visitKey(Expression(.constant($0), range: arguments[1].range)) }
            default: self.visit(arguments[1])
            }
            for argument in arguments.dropFirst(2) { self.visit(argument) }
        case .match(_, let clauses):
            for clause in clauses { self.note(clause.pattern) }
            self.visitChildren(of: expression)
        default:
            if case .builtin(.symbol, _) = expression.kind { self.makesSymbols = true }
            self.visitChildren(of: expression)
        }
    }

    private mutating func visitChildren(of expression: Expression) {
        var found = self
        expression.forEachChild { found.visit($0) }
        self = found
    }

    private mutating func visitKey(_ key: Expression) {
        guard case .constant(.symbol(let symbol)) = key.kind else { return self.visit(key) }
        self.reads.append((symbol, key.range))
    }

    private mutating func note(_ constant: Constant) {
        switch constant {
        case .symbol(let symbol): self.others.insert(symbol)
        case .list(let elements), .set(let elements): elements.forEach { self.note($0) }
        case .map(let entries):
            for entry in entries {
                self.note(entry.key)
                self.note(entry.value)
            }
        case .builtin(.symbol): self.makesSymbols = true
        default: break
        }
    }

    private mutating func note(_ pattern: Pattern) {
        switch pattern {
        case .any, .binding: break
        case .constant(let constant): self.note(constant)
        case .list(let parts): parts.forEach { self.note($0) }
        case .message(let head, let parts):
            self.others.insert(head)
            parts.forEach { self.note($0) }
        case .map(let entries):
            for entry in entries {
                self.note(entry.key)
                self.note(entry.pattern)
            }
        case .guarded(let inner, _): self.note(inner)
        }
    }
}
