/// The lowering of `assert`, which is a form because its error quotes the condition.
///
/// The name is not reserved, so a program's own binding takes precedence.
extension Lowering {
    static let assertName = "assert"
    static let assertUsage = "(assert condition) or (assert condition message)"

    /// The maximum number of bytes of a condition that its error quotes.
    private static let quotedBytesLimit = 200

    mutating func lowerAssert(_ items: [SyntaxNode], range: SourceRange) -> Expression {
        guard (2...3).contains(items.count) else {
            let message = "assert takes a condition and an optional message, got \(Self.counted(items.count - 1))"
            return self.fail("malformed-form", message, help: "write \(Self.assertUsage)", at: range)
        }
        func make(_ kind: Expression.Kind) -> Expression { Expression(kind, range: range) }
        func text(_ text: String) -> Expression { make(.constant(.string(Array(text.utf8)))) }
        func check(_ condition: Expression, _ reason: [Expression]) -> Expression {
            let message = make(.builtin(.str, arguments: [text("assertion failed: ")] + reason))
            let failure = make(.builtin(.throwValue, arguments: [message]))
            return make(.if(condition: condition, then: make(.constant(.nil)), else: failure))
        }
        let condition = self.lower(items[1])
        guard items.count == 2 else { return check(condition, [self.lower(items[2])]) }
        let written = self.source.bytes[items[1].range.start..<items[1].range.end]
        let quoted = String(decoding: written.prefix(Self.quotedBytesLimit), as: UTF8.self)
            .split(whereSeparator: \.isWhitespace).joined(separator: " ")
        let shown = quoted + (written.count > Self.quotedBytesLimit ? "…" : "")
        guard case .builtin(.equal, let operands) = condition.kind, operands.count == 2 else {
            return check(condition, [text(shown)])
        }
        let variables = operands.map { _ in self.temporary(Self.assertName, at: range) }
        let values = variables.map { make(.variable($0)) }
        // In a list, a string keeps its quotes, so that "1" differs from 1.
        let reason = [text(shown + "; the values are "), make(.list(values))]
        let body = check(make(.builtin(.equal, arguments: values)), reason)
        return make(.let(zip(variables, operands).map { Binding($0, $1) }, body: body))
    }
}
