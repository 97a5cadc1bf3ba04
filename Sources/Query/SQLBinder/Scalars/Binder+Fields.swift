internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// Converts each operand that is written as `value.field` or `value[index]` to the type of the other operands.
    ///
    /// This makes `address.city = 'Paris'` and `item.price > 5` work although a field has the type JSON.
    func adaptingFields(_ operands: [Expression], _ syntaxes: [ExpressionSyntax]) throws(QueryError) -> [Expression] {
        guard let other = operands.first(where: { $0.type != .json && $0.type != .null })?.type else { return operands }
        // A JSON number may have a fraction, and a DOUBLE cannot hold every BIGINT.
        let type = other == .bigint ? .decimal(precision: 38, scale: 18) : other.isNumeric ? .double : other
        return try self.readingFields(operands, syntaxes, as: type)
    }

    /// Converts each operand that is written as `value.field` or `value[index]`, without the quotes of a JSON string.
    func readingFields(
        _ operands: [Expression],
        _ syntaxes: [ExpressionSyntax],
        as type: SQLType
    ) throws(QueryError) -> [Expression] {
        var results = operands
        for (index, operand) in operands.enumerated() where operand.type == .json && operand.kind == .call("->") {
            switch syntaxes[index].kind {
            case .column, .element:
                let text = try Expression.makeCall("->>", operand.arguments, at: operand.range)
                results[index] = try self.converted(text, to: type, at: operand.range)
            default: break
            }
        }
        return results
    }
}
