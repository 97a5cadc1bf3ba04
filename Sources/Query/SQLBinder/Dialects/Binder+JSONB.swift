internal import Columns
internal import Expressions
internal import SQLSyntax

/// PostgreSQL's operators for `jsonb`, which Weir stores as JSON text.
extension Binder {
    /// Returns whether the operators take fields and elements as JSON, instead of reading them as text or numbers.
    func keepsJSON(_ operators: [String], _ operands: [Expression], _ syntax: ExpressionSyntax) -> Bool {
        if operators.contains(where: { symbol in ["->", "#>", "?", "@>", "<@"].contains(where: symbol.hasPrefix) }) {
            return true
        }
        guard self.dialect == .postgres, operators[0] == "-" || operators[0] == "||" else { return false }
        return zip(operands, syntax.operands).contains { value, operand in
            if case .element = operand.kind { value.modifier == .jsonb } else { false }
        }
    }

    /// Binds an operator on JSON, or returns nil if it has its ordinary meaning.
    func jsonOperator(
        _ symbol: String,
        _ left: Expression,
        _ right: Expression,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        guard left.type == .json || right.type == .json || symbol.hasPrefix("?") else { return nil }
        let range = self.range(of: syntax)
        func withKeys(_ name: String) throws(QueryError) -> Expression {
            try self.builtIn(name, [left, self.converted(right, to: .list(.text), at: range)], syntax, scope)
        }
        let hasList = self.typedValue(left).type.isList || self.typedValue(right).type.isList
        switch symbol {
        case "?": return try .makeCall("jsonb_exists", [left, right], at: range)
        case "?|": return try withKeys("jsonb_exists_any")
        case "?&": return try withKeys("jsonb_exists_all")
        case "@>" where !hasList: return try .makeCall("jsonb_contains", [left, right], at: range)
        case "<@" where !hasList: return try .makeCall("jsonb_contains", [right, left], at: range)
        case "#>", "#>>":
            guard right.stringValue?.contains(where: { $0 == "\"" || $0 == "\\" }) != false else { return nil }
            let value = try withKeys("_json_path")
            return symbol == "#>" ? value : try .makeCall("->>", [value, .literal(.text("$"), .text)], at: range)
        case "-" where self.dialect == .postgres && left.type == .json && right.type != .json:
            return right.type.isList
                ? try withKeys("_json_without") : try .makeCall("jsonb_delete", [left, right], at: range)
        case "||" where self.dialect == .postgres && !hasList:
            // Text that is not a JSON literal is concatenated as text.
            guard [left, right].allSatisfy({ $0.type == .json || $0.literalValue != nil }) else { return nil }
            return try? .makeCall("jsonb_concat", [left, right], at: range)
        default: return nil
        }
    }

    /// Returns whether PostgreSQL would give a JSON expression the type `jsonb`.
    func hasJSONBResult(_ value: Expression, _ syntax: ExpressionSyntax) -> Bool {
        func isJSONB(_ value: Expression) -> Bool {
            value.type == .json && (value.modifier == .jsonb || value.arguments.contains(where: isJSONB))
        }
        switch syntax.kind {
        case .call(let call) where call.name.key.contains("json"): return call.name.key.contains("jsonb")
        case .cast where isJSONB(value): return !self.usesGeneration(3)
        default: return isJSONB(value)
        }
    }
}
