internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// Binds a comparison in which the date `infinity`, which no value can hold, stands for a very distant date.
    func withInfinity(
        _ syntax: ExpressionSyntax,
        _ bind: (ExpressionSyntax) throws(QueryError) -> Expression
    ) throws(QueryError) -> Expression {
        // Only the error shows that the text is meant as a date.
        do { return try bind(syntax) } catch {
            guard error.message.hasSuffix(TextConversion.infinityReason), !self.hasMisplacedInfinity else {
                throw error
            }
            do { return try bind(syntax.replaced(by: syntax.kind, syntax.operands.map(Self.bounded))) } catch {
                self.hasMisplacedInfinity = true
                throw error
            }
        }
    }

    /// Replaces `infinity` wherever it can become the value of an expression without being computed with.
    private static func bounded(_ syntax: ExpressionSyntax) -> ExpressionSyntax {
        switch syntax.kind {
        case .string(let text) where ["infinity", "+infinity", "-infinity"].contains(text.lowercased()):
            return syntax.replaced(by: .string((text.hasPrefix("-") ? "-" : "") + "200000-01-01"))
        case .cast(let type, _) where type.isPointInTime: break
        case .call(let call) where Self.choices[call.name.key] != nil: break
        case .conditional, .row: break
        default: return syntax
        }
        return syntax.replaced(by: syntax.kind, syntax.operands.map(self.bounded))
    }
}
