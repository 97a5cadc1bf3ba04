internal import Columns
internal import Expressions
internal import SQLSyntax

extension Binder {
    /// Converts each operand that is written as `value.field` or `value[index]` to the type of the other operands.
    ///
    /// This makes `address.city = 'Paris'` and `item.price > 5` work even though fields have type JSON.
    func adaptingFields(_ operands: [Expression], _ syntaxes: [ExpressionSyntax]) throws(QueryError) -> [Expression] {
        guard let other = operands.first(where: { $0.type != .json && $0.type != .null })?.type else { return operands }
        return try self.readingFields(operands, syntaxes, as: Self.fieldType(comparedWith: other))
    }

    static func fieldType(comparedWith other: SQLType) -> SQLType {
        // A JSON number may have a fraction, and a DOUBLE cannot hold every BIGINT.
        other == .bigint ? .decimal(precision: 38, scale: 18) : other.isNumeric ? .double : other
    }

    /// Converts each operand of the form `value.field` or `value[index]` from JSON, removing the quotes from strings.
    func readingFields(
        _ operands: [Expression],
        _ syntaxes: [ExpressionSyntax],
        as type: SQLType
    ) throws(QueryError) -> [Expression] {
        var results = type == .text ? try operands.map(self.unquotingMixed) : operands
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

    /// Returns the key by which a value is ordered.
    ///
    /// - Throws: An error if the value is JSON, because JSON text does not sort by value: 10 would precede 9.
    func orderKey(_ value: Expression, at range: Range<Int>) throws(QueryError) -> Expression {
        guard self.typedValue(value).type.contains(where: { $0 == .json }) else {
            return try self.comparisonKeys([value], isOrdering: true, at: range)[0]
        }
        throw QueryError(
            "type-mismatch",
            "JSON values cannot be ordered",
            help: "cast the value, as in price::DOUBLE or name::TEXT",
            at: range
        )
    }

    /// Converts JSON operands of a known shape to nested types, if they are ordered or compared with such a type.
    func comparedValues(
        _ operands: [Expression],
        isOrdering: Bool,
        at range: Range<Int>
    ) throws(QueryError) -> [Expression] {
        let operands: [Expression] = try self.comparisonKeys(operands, isOrdering: isOrdering, at: range)
        guard isOrdering || operands.contains(where: \.type.isNested) else { return operands }
        let values = operands.map(self.typedValue)
        guard values.contains(where: \.type.isNested) else { return operands }
        for value in values where isOrdering {
            _ = try self.orderKey(value, at: range)
            guard value.type == .text, value.literalValue == nil else { continue }
            throw QueryError(
                "type-mismatch",
                "a nested value and text cannot be ordered",
                help: "convert one side with CAST",
                at: range
            )
        }
        return values.contains { $0.type.contains { $0 == .json } } ? operands : values
    }

    /// Converts each JSON operand of the form `value.field` or `value[index]` so that `null` becomes NULL.
    func nullableFields(_ operands: [Expression], _ syntaxes: [ExpressionSyntax]) throws(QueryError) -> [Expression] {
        guard operands.first?.type == .json else { return operands }
        let texts = try self.readingFields(operands, syntaxes, as: .text)
        return texts != operands && self.usesGeneration(2) ? texts : operands
    }

    /// The functions that accept a list or a structure because they only pass it through or concatenate its text.
    private static let containerFunctions: Set = [
        "coalesce", "nullif", "ifnull", "if", "concat", "concat_ws", "nvl", "iif", "format", "printf",
    ]

    /// Binds a function call on a list or structure.
    ///
    /// Length functions return the length of a list, and other functions that would treat the value as text are
    /// rejected.
    func containerCall(_ name: Name, _ arguments: [Expression], at range: Range<Int>?) throws(QueryError) -> Expression?
    {
        if ["greatest", "least"].contains(name.key), !arguments.contains(where: { $0.type == .json }) { return nil }
        guard
            let nested = arguments.lazy.compactMap({ $0.type.isNested ? self.shape(of: $0) : self.nestedType(of: $0) })
                .first, !Self.containerFunctions.contains(name.key)
        else {
            return nil
        }
        if case .list = nested.shape, ["length", "len"].contains(name.key) {
            return try .makeCall("json_array_length", arguments, at: range)
        }
        let help = "use unnest for the elements of a list, or cast the value to TEXT"
        throw QueryError("type-mismatch", "\(name.text) does not take a list or a structure", help: help, at: range)
    }
}
