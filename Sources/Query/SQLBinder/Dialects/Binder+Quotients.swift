internal import Columns
internal import Expressions
internal import SQLSyntax

/// The warnings about divisions of integers whose fraction the query probably expects.
extension Binder {
    static let datePartFunctions: Set = ["date_part", "datepart"]

    /// The functions whose result has the origin of an argument.
    private static let originCarriers: Set = ["abs", "negate", "floor", "ceil", "round", "greatest", "least", "nullif"]

    /// Returns the date part or the integer quotient from which a number is computed.
    func origin(of value: Expression) -> TypeDetails.Origin? {
        guard value.type.isNumeric else { return nil }
        if let origin = value.details.origin { return origin == .cast ? nil : origin }
        switch value.kind {
        case .arithmetic, .cast: break
        case .call(let name) where Self.originCarriers.contains(name): break
        default: return nil
        }
        let origins = value.arguments.compactMap(self.origin)
        if origins.contains(.quotient) { return .quotient }
        return value.type == .bigint && value.kind != .arithmetic(.divide) ? origins.first : nil
    }

    /// Records the origin of a bound expression, and warns if it rounds an integer quotient to decimal places.
    func trackingOrigin(of value: Expression, _ syntax: ExpressionSyntax) -> Expression {
        var value = value
        switch syntax.kind {
        case .cast where value.type.isInteger || value.type == .text: value.details.origin = .cast
        case .cast where value.type.scale > 0 && syntax.typeName?.size != nil: self.warnIfQuotient(value)
        case .call(let call) where Self.datePartFunctions.contains(call.name.key):
            if value.type == .bigint, self.dialect == .weir { value.details.origin = .datePart }
        default: break
        }
        return value
    }

    func checkRounding(_ name: String, _ arguments: [Expression]) {
        guard ["round", "trunc", "truncate"].contains(name), arguments.count == 2,
            case .int64(1...) = arguments[1].literalValue
        else { return }
        self.warnIfQuotient(arguments[0])
    }

    private func warnIfQuotient(_ value: Expression) {
        // A remainder shows that the fraction is added separately.
        guard self.origin(of: value) == .quotient, !value.contains(where: { $0.kind == .arithmetic(.remainder) }) else {
            return
        }
        let message = "a division of integers drops the fraction before this value is rounded to decimal places"
        let help = "multiply the dividend by 1.0 to keep the fraction, or write // to drop it"
        self.warn(QueryError("integer-division", message, help: help, at: value.range))
    }

    /// Marks the result of `/` if its operands are integers, and warns if one of them is a date part.
    func trackingQuotient(_ result: Expression, of operands: [Expression], at range: Range<Int>) -> Expression {
        guard result.type.isInteger, !self.nested.isInMacro else { return result }
        if case .int64(let dividend) = operands[0].literalValue, case .int64(let divisor) = operands[1].literalValue,
            dividend.isMultiple(of: divisor)
        {
            return result
        }
        if operands.contains(where: { self.origin(of: $0) == .datePart }), self.dialect == .weir {
            let message = "a date part is an integer, so this division drops the fraction"
            let help = "cast it to DOUBLE or SET dialect = 'postgres' to keep the fraction, or write // to drop it"
            self.warn(QueryError("integer-division", message, help: help, at: range))
        }
        var result = result
        result.details.origin = .quotient
        return result
    }
}
