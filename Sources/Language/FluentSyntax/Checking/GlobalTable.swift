/// The top-level definitions of a program, collected before lowering so that functions can be used before their
/// definition.
struct GlobalTable {
    enum Role {
        case function(parameterCount: Int)
        case value
        case job
        case actor
        /// A name that is introduced by an unrecognised defining form.
        ///
        /// The form has already been reported as an error.
        case unavailable
    }

    struct Global {
        let role: Role
        let range: SourceRange
    }

    private(set) var globals: [String: Global] = [:]
    /// The names in order of definition.
    private(set) var names: [String] = []
    /// The definitions that repeat an earlier name.
    private(set) var redefinitions: [(name: String, range: SourceRange)] = []
    private(set) var actors = ActorTable()
    private(set) var healthChecks: Set<String> = []
    private(set) var jobsWithParameters: Set<String> = []

    init(_ forms: [SyntaxNode]) {
        // If the program defines a name that is also a built-in form, its own definition wins, even if it appears after
        // the first use.
        let bound = Set(forms.lazy.compactMap(\.nameBoundByDefine))
        for form in forms { self.collect(form, bound: bound) }
    }

    subscript(name: String) -> Global? { self.globals[name] }

    private mutating func collect(_ form: SyntaxNode, bound: Set<String>) {
        guard case .list(let items) = form.kind, items.count >= 2 else { return }
        guard let head = items[0].symbol else { return }
        if let defining = DefiningForm(rawValue: head) {
            guard !bound.contains(head) else { return }
            let definition = defining.definition
            if case .job = definition.role, case .list(let signature) = items[1].kind, let name = signature.first {
                self.jobsWithParameters.insert(name.symbol ?? "")
                return self.add(name, .function(parameterCount: signature.count - 1))
            }
            self.add(items[1], definition.role)
            definition.declare?(&self.actors, items)
            if defining == .healthCheck, let name = items[1].symbol { self.healthChecks.insert(name) }
        } else if head == SpecialForm.define.rawValue {
            self.collectDefine(items)
        } else if head.hasPrefix("define-") {
            self.add(items[1], .unavailable)
        }
    }

    private mutating func collectDefine(_ items: [SyntaxNode]) {
        if case .list(let signature) = items[1].kind {
            if let name = signature.first, signature.contains(where: \.isRestMarker) {
                self.add(name, .value)
            } else if let name = signature.first {
                self.add(name, .function(parameterCount: signature.count - 1))
            }
        } else if items.count == 3, let parameters = items[2].lambdaParameters {
            self.add(items[1], .function(parameterCount: parameters.count))
        } else {
            self.add(items[1], .value)
        }
    }

    private mutating func add(_ node: SyntaxNode, _ role: Role) {
        guard let name = node.symbol else { return }
        guard self.globals[name] == nil else {
            self.redefinitions.append((name, node.range))
            return
        }
        self.globals[name] = Global(role: role, range: node.range)
        self.names.append(name)
    }
}

extension SyntaxNode {
    fileprivate var nameBoundByDefine: String? {
        guard case .list(let items) = self.kind, items.count >= 2, items[0].symbol == SpecialForm.define.rawValue else {
            return nil
        }
        return items[1].symbol ?? items[1].headSymbol
    }

    var symbol: String? {
        if case .symbol(let name) = self.kind { name } else { nil }
    }

    /// The parameters of a `lambda` or `fn`, or nil for other forms and for functions without a fixed argument count.
    var lambdaParameters: [SyntaxNode]? {
        guard case .list(let items) = self.kind, items.count >= 2 else { return nil }
        guard let head = items[0].symbol, head == "lambda" || head == "fn" else { return nil }
        guard let parameters = items[1].elements, !parameters.contains(where: \.isRestMarker) else { return nil }
        return parameters
    }

    /// Whether this is a symbol that other Lisps use to introduce variadic parameters.
    var isRestMarker: Bool {
        switch self.symbol {
        case "&", ".", "&rest", "&optional", "&key", "&body": true
        default: false
        }
    }

    /// The elements of a list or vector.
    var elements: [SyntaxNode]? {
        switch self.kind {
        case .list(let items), .vector(let items): items
        default: nil
        }
    }
}
