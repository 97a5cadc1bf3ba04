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

    /// Throws if a value is JSON, because JSON text does not sort by value: 10 would precede 9.
    func checkOrderable(_ value: Expression, at range: Range<Int>) throws(QueryError) {
        guard value.type == .json else { return }
        throw QueryError(
            "type-mismatch",
            "JSON values cannot be ordered",
            help: "cast the value, as in price::DOUBLE or name::TEXT",
            at: range
        )
    }

    /// Throws if an operand of an inequality is a list or a structure, which would be compared as JSON text.
    func refuseOrdering(_ operands: [Expression], at range: Range<Int>) throws(QueryError) {
        guard operands.contains(where: { self.nestedType(of: $0)?.isContainer == true }) else { return }
        let help = "compare their elements or fields"
        throw QueryError("type-mismatch", "lists and structures cannot be ordered", help: help, at: range)
    }

    /// Throws if all operands of a text concatenation are lists, because the expected result is a list.
    func refuseListsAsText(_ operands: [Expression], at range: Range<Int>?) throws(QueryError) {
        let isList = { (operand: Expression) in
            if case .list? = self.nestedType(of: operand)?.shape { true } else { false }
        }
        guard operands.count > 1, operands.allSatisfy(isList) else { return }
        let help = "use list_concat, or cast the lists to TEXT"
        throw QueryError("type-mismatch", "lists cannot be concatenated as text", help: help, at: range)
    }

    /// The functions that accept a list or a structure because they only pass it through or concatenate its text.
    private static let containerFunctions: Set = ["coalesce", "nullif", "ifnull", "if", "concat", "concat_ws"]

    /// Binds a function call on a list or structure.
    ///
    /// Length functions return the length of a list, and other functions that would treat the value as text are
    /// rejected.
    func containerCall(_ name: Name, _ arguments: [Expression], at range: Range<Int>?) throws(QueryError) -> Expression?
    {
        if name.key == "concat" { try self.refuseListsAsText(arguments, at: range) }
        guard let nested = arguments.lazy.compactMap(self.nestedType).first, !Self.containerFunctions.contains(name.key)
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
