internal import FluentSyntax
internal import JobPlan

/// Escape analysis, which finds the collections that need not be built or copied.
extension Expression {
    /// The collection and the position or field name, if the expression reads a fixed part that is nil if it is missing.
    var fixedAccess: (builtin: Builtin, collection: Expression, part: Constant)? {
        guard case .builtin(let builtin, let arguments) = self.kind, !arguments.isEmpty else { return nil }
        switch builtin {
        case .first, .second: return (builtin, arguments[0], .integer(builtin == .first ? 0 : 1))
        case .nth where arguments.count == 3:
            guard case .constant(.integer(let index)) = arguments[1].kind, case .constant(.nil) = arguments[2].kind
            else { return nil }
            return (builtin, arguments[0], .integer(index))
        case .get where arguments.count == 2: return arguments[1].fieldName.map { (builtin, arguments[0], $0) }
        default: return nil
        }
    }

    /// The text of a constant keyword or string, which are equal as keys.
    var fieldName: Constant? {
        switch self.kind {
        case .constant(.keyword(let name)): .string(Array(name.utf8))
        case .constant(.string(let bytes)): .string(bytes)
        default: nil
        }
    }

    /// The parts of a short list literal, or of a short map literal with distinct field names.
    var literalParts: [(key: Constant, value: Expression)]? {
        switch self.kind {
        case .list(let elements) where elements.count < CollectionBuffer.minimumCount:
            return elements.enumerated().map { (.integer(Int64($0)), $1) }
        case .map(let entries) where entries.count < CollectionBuffer.minimumCount:
            let keys: [Constant] = entries.compactMap(\.key.fieldName)
            return Set(keys).count == entries.count ? zip(keys, entries).map { ($0, $1.value) } : nil
        default: return nil
        }
    }

    var variableID: Int? { if case .variable(let variable) = self.kind { variable.id } else { nil } }

    func onlyReads(_ parts: [Constant], of variable: Variable) -> Bool {
        self.uses(variable) {
            $0.fixedAccess.map { $0.collection.variableID == variable.id && parts.contains($0.part) } ?? false
        }
    }

    /// Returns whether the expression only searches a map, and then returns it, with at most one entry changed.
    func consumes(_ map: Variable) -> Bool {
        switch self.kind {
        case .variable: self.variableID == map.id
        case .let(let bindings, let body): bindings.allSatisfy { $0.value.onlySearches(map) } && body.consumes(map)
        case .sequence(let forms):
            forms.dropLast().allSatisfy { $0.onlySearches(map) } && forms.last?.consumes(map) == true
        case .if(let condition, let then, let otherwise):
            condition.onlySearches(map) && then.consumes(map) && otherwise.consumes(map)
        case .builtin(.assoc, let arguments), .builtin(.update, let arguments):
            arguments[0].variableID == map.id && arguments.dropFirst().allSatisfy { $0.onlySearches(map) }
        default: false
        }
    }

    private func onlySearches(_ map: Variable) -> Bool {
        self.uses(map) { expression in
            guard case .builtin(let builtin, let arguments) = expression.kind else { return false }
            return [.get, .contains, .count, .isEmpty].contains(builtin) && arguments[0].variableID == map.id
        }
    }

    /// Returns whether no lambda captures a variable, and `isAllowed` accepts the parent of each of its occurrences.
    private func uses(_ variable: Variable, onlyIn isAllowed: (Expression) -> Bool) -> Bool {
        var balance: Int = 0
        let isCaptured: Bool = self.containsAny { expression in
            balance += expression.variableID == variable.id ? 1 : isAllowed(expression) ? -1 : 0
            return switch expression.kind {
            case .lambda(let lambda): lambda.captured.contains { $0.id == variable.id }
            case .letrec(let bindings, _): bindings.contains { $0.lambda.captured.contains { $0.id == variable.id } }
            default: false
            }
        }
        return !isCaptured && balance == 0
    }
}
