/// The lowering of `define-invariant`, which declares a condition that must always hold when the program is simulated.
extension Lowering {
    mutating func lowerInvariant(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        guard items.count == 3 else {
            for item in items.dropFirst(2) { _ = self.lower(item) }
            return self.malformed(.invariant, "define-invariant takes a name and a function", at: items[0].range)
        }
        guard let name = self.definedName(items[1]) else { return Expression(.constant(.nil), range: range) }
        let function = self.lowerJobFunction(items[2])
        let shape = FunctionShape(counts: 0...0, usage: "(lambda () condition)")
        self.checkJobFunction("define-invariant", function, shape)
        let text = Expression(.constant(.string(Array(name.utf8))), range: items[1].range)
        let definition = Expression(.builtin(.invariant, arguments: [text, function]), range: range)
        return Expression(.define(name, definition), range: range)
    }
}
