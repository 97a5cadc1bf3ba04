/// The rules for indenting the continuation lines of a form and for breaking it if it is too long.
struct FormatStyle {
    enum Indentation {
        /// An indent of two columns, for forms with a body or options.
        case body
        /// Like ``body``, but aligned with a first option that follows the head on its line.
        case options
        /// Alignment with the first argument.
        case arguments
        /// An indent of one column, for the elements of a data literal.
        case elements
    }

    /// The role of a form within its enclosing form.
    enum Role {
        case code
        /// Quoted data or a pattern, which contains no calls.
        case elements
        case parameters
        /// A condition or pattern, followed by its body.
        case clause(hasPattern: Bool)
        /// A binding list, written either as bracketed pairs or as alternating names and values.
        case bindings
    }

    let indentation: Indentation
    /// The number of elements that stay on the same line as the head when the form is split across lines.
    let headerCount: Int
    /// Whether each keyword starts a new line, together with its value.
    let breaksBeforeOptions: Bool
    /// Whether the elements form pairs.
    let isPaired: Bool

    init(_ node: SyntaxNode, role: Role) {
        guard case .code = role, case .list(let items) = node.kind, let head = items.first?.symbol else {
            self.init(indentation: .elements, headerCount: 0, isPaired: Self.isPaired(node, role))
            return
        }
        if head.hasPrefix("define-") {
            self.init(indentation: .body, headerCount: 1, breaksBeforeOptions: true)
        } else if head == "aggregate" {
            self.init(indentation: .options, headerCount: 0)
        } else if let count = Self.bodyForms[head] {
            self.init(indentation: .body, headerCount: count)
        } else if head == "join", items.count > 1, items[1].elements?.first?.keywordName != nil {
            self.init(indentation: .body, headerCount: 2)
        } else if head == "flow" || head == "source", items.count > 3, items[1].symbol != nil {
            self.init(indentation: .body, headerCount: 2)
        } else if head == "group-by", items.last?.headSymbol == "aggregate" {
            self.init(indentation: .body, headerCount: 1)
        } else if head.contains(":") || head.hasPrefix("with-") || items.contains(where: { $0.keywordName != nil }) {
            self.init(indentation: .body, headerCount: 1)
        } else {
            self.init(indentation: .arguments, headerCount: 1)
        }
    }

    private init(
        indentation: Indentation,
        headerCount: Int,
        breaksBeforeOptions: Bool = false,
        isPaired: Bool = false
    ) {
        self.indentation = indentation
        self.headerCount = headerCount
        self.breaksBeforeOptions = breaksBeforeOptions
        self.isPaired = isPaired
    }

    /// For each form that has a body, the number of elements between the head and the body.
    private static let bodyForms = [
        "define": 1, "lambda": 1, "fn": 1, "let": 1, "letrec": 1, "for": 1, "when": 1, "unless": 1, "match": 1,
        "catch": 1, "window": 1, "process": 1, "deduplicate": 1, "on-event": 0, "on-timer": 0, "cond": 0, "do": 0,
        "begin": 0, "try": 0, "finally": 0, "receive": 0,
        "on-failure": 1, "distributed-transaction": 0,
    ]

    private static func isPaired(_ node: SyntaxNode, _ role: Role) -> Bool {
        if case .map = node.kind { return true }
        guard case .bindings = role else { return false }
        return !Self.bindsInBrackets(node)
    }

    /// Returns whether bindings are written as `((a 1) (b 2))` rather than `[a 1 b 2]`.
    private static func bindsInBrackets(_ node: SyntaxNode) -> Bool {
        node.elements?.first?.elements != nil
    }

    /// Returns the role of the element at `index` in a form that itself has the given role.
    static func role(at index: Int, of node: SyntaxNode, role: Role) -> Role {
        switch role {
        case .elements, .parameters: return .elements
        case .clause(let hasPattern): return hasPattern && index == 0 ? .elements : .code
        case .bindings: return self.bindsInBrackets(node) ? .clause(hasPattern: false) : .code
        case .code: break
        }
        switch (node.headSymbol, index) {
        case ("lambda", 1), ("fn", 1), ("define", 1): return .parameters
        case ("let", 1), ("letrec", 1), ("for", 1): return .bindings
        case ("cond", 1...): return .clause(hasPattern: false)
        case ("receive", 1...), ("match", 2...): return .clause(hasPattern: true)
        case ("quote", 1): return .elements
        default: return .code
        }
    }
}
