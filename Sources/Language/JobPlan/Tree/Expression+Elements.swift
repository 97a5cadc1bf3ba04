import FluentSyntax

extension Expression {
    /// The variables whose fields the expression reads unconditionally.
    var fieldOwners: Set<Variable> {
        var owners: Set<Variable> = []
        if case .builtin(.get, let arguments) = self.kind, case .variable(let owner) = arguments[0].kind,
            case .some(.field) = arguments[1].constant.flatMap(ElementKey.init)
        {
            owners.insert(owner)
        }
        for child in self.certainChildren { owners.formUnion(child.fieldOwners) }
        return owners
    }

    /// Whether the expression is a map or list literal.
    var isCollection: Bool {
        switch self.kind {
        case .map, .list, .constant(.map), .constant(.list): true
        default: false
        }
    }

    /// Whether the expression is a list literal.
    var isList: Bool {
        switch self.kind {
        case .list, .constant(.list): true
        default: false
        }
    }

    /// Returns whether the expression is `(get variable FIELD)`, which fails for a list.
    func readsField(of variable: Variable) -> Bool {
        guard case .builtin(.get, let arguments) = self.kind, arguments.count == 2,
            case .variable(variable) = arguments[0].kind,
            case .some(.field) = arguments[1].constant.flatMap(ElementKey.init)
        else { return false }
        return true
    }

    /// The elements of a list literal, or of a map literal whose keys are all field names.
    var elements: [(key: ElementKey, value: Expression)]? {
        switch self.kind {
        case .map(let entries):
            let keyed = entries.compactMap { entry -> (key: ElementKey, value: Expression)? in
                guard let key = entry.key.constant.flatMap(ElementKey.init), case .field = key else { return nil }
                return (key, entry.value)
            }
            return keyed.count == entries.count ? keyed : nil
        case .list(let elements): return elements.enumerated().map { (.position(Int64($0)), $1) }
        case .constant(.map(let entries)):
            let range = self.range
            let literal = entries.map { entry in
                MapEntry(Self(.constant(entry.key), range: range), Self(.constant(entry.value), range: range))
            }
            return Expression(.map(literal), range: range).elements
        case .constant(.list(let elements)):
            return elements.enumerated().map { (.position(Int64($0)), Expression(.constant($1), range: self.range)) }
        default: return nil
        }
    }

    func replacing(_ variable: Variable, with value: Expression) -> Expression {
        if case .variable(variable) = self.kind { return value }
        return self.mapChildren { $0.replacing(variable, with: value) }
    }

    /// Returns the expression with each `(get variable KEY)` replaced by the matching element, or by its default if
    /// there is none.
    func replacingElements(of variable: Variable, _ elements: [(key: ElementKey, value: Expression)]) -> Expression {
        if case .builtin(.get, let arguments) = self.kind, case .variable(variable) = arguments[0].kind,
            let key = arguments[1].constant.flatMap(ElementKey.init),
            arguments.count == 2 || arguments[2].constant != nil
        {
            let found = elements.last { $0.key == key }?.value
            let missing = arguments.dropFirst(2).first ?? Expression(.constant(.nil), range: self.range)
            return found ?? missing
        }
        return self.mapChildren { $0.replacingElements(of: variable, elements) }
    }
}

/// The key argument of `get`.
enum ElementKey: Hashable {
    /// A field name.
    ///
    /// A keyword and a string with the same text are the same key.
    case field(String)
    case position(Int64)

    init?(_ constant: Constant) {
        switch constant {
        case .keyword(let name): self = .field(name)
        case .string(let text): self = .field(String(decoding: text, as: UTF8.self))
        case .integer(let position): self = .position(position)
        default: return nil
        }
    }
}
