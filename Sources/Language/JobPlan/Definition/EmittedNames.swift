import FluentSyntax

/// The output column names derived from the keys and values that a program emits.
///
/// | emitted expression                   | column name                                  |
/// | ------------------------------------ | -------------------------------------------- |
/// | a variable, a field of a record      | the name of the variable or field            |
/// | `(sum …)`                            | `total`                                      |
/// | `(count …)` and other aggregates     | the name of the function                     |
/// | `[a b]`                              | one column per element, by these rules       |
/// | anything else                        | `key`, `value`                               |
package struct EmittedNames: Hashable, Sendable {
    package let key: String?

    /// The column name of the emitted value, or of each element if the value is a list.
    ///
    /// This is nil if any name cannot be derived.
    package let values: [String]?

    /// The column name of each element if the emitted key is a list, with nil for an element that has no name.
    package private(set) var keyParts: [String?]?

    package init(key: String?, values: [String]?) {
        self.key = key
        self.values = values
    }

    /// Derives the names from the first `emit` in the given function, and fails if there is none.
    ///
    /// If a reduce function emits its key unchanged, the names of the key's elements come from `map`.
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
    /// Returns this format with default names for the columns that the program does not name explicitly.
    func naming(_ names: EmittedNames?) -> RecordFormat {
        guard case .csv(var dialect) = self, dialect.hasHeader else { return self }
        dialect.emittedNames = names
        return .csv(dialect)
    }
}
