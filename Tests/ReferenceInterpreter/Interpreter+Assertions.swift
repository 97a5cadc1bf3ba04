import FluentSyntax

extension Interpreter {
    func evaluateAssertion(
        _ node: SyntaxNode,
        _ parts: [SyntaxNode],
        in scope: Scope
    ) throws(EvaluationError) -> ReferenceValue {
        var reason = Self.spelling(of: parts[0])
        if parts.count == 1, case .list(let items) = parts[0].kind, items.count == 3, items[0].symbol == "=" {
            let values = try self.evaluateAll(items.dropFirst(), in: scope)
            if values[0].isSame(as: values[1], .value) { return .nil }
            reason += "; the values are \(ReferenceValue.list(values).written.string)"
        } else {
            if try self.evaluate(parts[0], in: scope).isTrue { return .nil }
            if parts.count > 1 { reason = try self.evaluate(parts[1], in: scope).printed.string }
        }
        let message = ReferenceValue.string(Text("assertion failed: \(reason)"))
        return try self.perform(BuiltinCall(builtin: .throwValue, arguments: [message], range: node.range))
    }

    private static func spelling(of node: SyntaxNode) -> String {
        guard case .list(let items) = node.kind else { return Self.constant(node).written.string }
        return "(" + items.map(Self.spelling).joined(separator: " ") + ")"
    }
}
