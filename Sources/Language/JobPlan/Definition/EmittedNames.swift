import FluentSyntax

/// What a program calls the keys and values that it emits: the names of columns.
///
/// | emitted                              | its name                                     |
/// | ------------------------------------ | -------------------------------------------- |
/// | a variable, a field of a record      | that of the variable or field                |
/// | `(sum …)`                            | `total`                                      |
/// | `(count …)` and other aggregates     | that of the function                         |
/// | `[a b]`                              | a column for each, named as they are         |
/// | anything else                        | `key`, `value`                               |
package struct EmittedNames: Hashable, Sendable {
    package let key: String?

    /// One for a value, or for each element of a list; nil where one of them has none.
    package let values: [String]?

    /// The name of each element, if it has one, of a key that is written as a list.
    package private(set) var keyParts: [String?]?

    package init(key: String?, values: [String]?) {
        self.key = key
        self.values = values
    }

    /// The names in the first `emit` of a function; nil where there is none.
    ///
    /// A reduce that passes its key on gets the parts of that key from `map`.
    init?(in function: Lambda?, after map: Lambda? = nil) {
        guard let function, let arguments = Self.firstEmission(in: function.body), arguments.count == 2 else {
            return nil
        }
        self.keyParts = Self.parts(of: arguments[0])
        if case .variable(let variable) = arguments[0].kind, variable == function.parameters.first, let map {
            self.keyParts = Self.firstEmission(in: map.body)?.first.flatMap { Self.parts(of: $0) }
        }
        self.key = Self.name(of: arguments[0])
        if case .list(let elements) = arguments[1].kind {
            let names = elements.compactMap { Self.name(of: $0) }
            self.values = names.count == elements.count ? names : nil
        } else {
            self.values = Self.name(of: arguments[1]).map { [$0] }
        }
    }

    private static func parts(of key: Expression) -> [String?]? {
        switch key.kind {
        case .list(let elements), .builtin(.list, let elements): elements.map { self.name(of: $0) }
        default: nil
        }
    }

    private static func firstEmission(in expression: Expression) -> [Expression]? {
        if case .builtin(.emit, let arguments) = expression.kind { return arguments }
        var found: [Expression]?
        _ = expression.mapChildren { child in
            if found == nil { found = self.firstEmission(in: child) }
            return child
        }
        return found
    }

    private static func name(of expression: Expression) -> String? {
        switch expression.kind {
        case .variable(let variable): return variable.name
        case .builtin(.get, let arguments): return arguments.count > 1 ? arguments[1].constant?.optionText : nil
        case .call(let function, _):
            guard case .constant(.keyword(let field)) = function.kind else { return nil }
            return field
        case .builtin(.sum, _): return "total"
        case .builtin(let builtin, _):
            let aggregates: [Builtin] = [.count, .countDistinct, .mean, .min, .max, .first, .last]
            return aggregates.contains(builtin) ? builtin.name : nil
        default: return nil
        }
    }
}

extension RecordFormat {
    /// The same with names for columns that the program gives none.
    func naming(_ names: EmittedNames?) -> RecordFormat {
        guard case .csv(var dialect) = self, dialect.hasHeader else { return self }
        dialect.emittedNames = names
        return .csv(dialect)
    }
}
