package import Columns

extension Expression {
    /// Returns a comparison, in which a constant is converted to the other operand's type if the conversion is exact.
    package static func makeComparison(
        _ comparison: Comparison,
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        Expression(.compare(comparison), try self.comparable(left, right, at: range), type: .boolean, at: range)
    }

    /// Returns `left IS NOT DISTINCT FROM right`.
    package static func makeIsSame(
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        Expression(.isSame, try self.comparable(left, right, at: range), type: .boolean, at: range)
    }

    /// Returns the expression `value IN (items)`.
    ///
    /// Items that cannot be stored in the constant list become separate equality tests.
    package static func makeInList(
        _ value: Expression,
        _ items: [Expression],
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        var (exact, inexact, alternatives): ([Expression], [Expression], [Expression]) = ([], [], [])
        for item in items {
            let constant = try item.typed(like: value.type).foldedIfConstant
            if let literal = constant.exactLiteral(as: value.type) {
                exact.append(literal)
                continue
            }
            let equality = try self.makeComparison(.equal, value, item, at: item.range ?? range)
            let isListed = constant.literalValue != nil && constant.type.isNumeric && value.type.isNumeric
            if isListed { inexact.append(constant) } else { alternatives.append(equality) }
        }
        for list in [inexact, exact] where !list.isEmpty {
            let arguments = try self.unify([value] + list, at: range)
            if arguments.dropFirst().allSatisfy({ $0.literalValue != nil }) {
                let kind: Kind = list.count == 1 ? .compare(.equal) : .inList
                alternatives.insert(Expression(kind, arguments, type: .boolean, at: range), at: 0)
            } else {
                for item in list { alternatives.append(try self.makeComparison(.equal, value, item, at: range)) }
            }
        }
        var result = Expression.any(alternatives)
        result.range = range
        return result
    }

    /// Returns a `CASE` expression from pairs of conditions and results, optionally followed by a default result.
    package static func makeConditional(
        _ arguments: [Expression],
        at range: Range<Int>? = nil
    ) throws(QueryError) -> Expression {
        var arguments = arguments.count.isMultiple(of: 2) ? arguments + [.literal(.null, .null)] : arguments
        let last = arguments.count - 1
        let positions = Array(stride(from: 1, to: last, by: 2)) + [last]
        for (position, result) in zip(positions, try self.unify(positions.map { arguments[$0] }, at: range)) {
            arguments[position] = result
        }
        for position in stride(from: 0, to: last, by: 2) {
            arguments[position] = try self.makeImplicitCast(arguments[position], to: .boolean, at: range)
        }
        return last == 0 ? arguments[0] : Expression(.conditional, arguments, type: arguments[last].type, at: range)
    }

    static func comparable(
        _ left: Expression,
        _ right: Expression,
        at range: Range<Int>?
    ) throws(QueryError) -> [Expression] {
        guard left.type != right.type else { return [left, right] }
        let first = try left.typed(like: right.type).foldedIfConstant
        let second = try right.typed(like: left.type).foldedIfConstant
        if let literal = second.exactLiteral(as: first.type) { return [first, literal] }
        if let literal = first.exactLiteral(as: second.type) { return [literal, second] }
        guard let type = SQLType.common(first.type, second.type) else {
            throw QueryError(
                "type-mismatch",
                "cannot compare \(left.type) with \(right.type)",
                help: "convert one side with CAST",
                at: range
            )
        }
        return [try self.makeCast(first, to: type), try self.makeCast(second, to: type)]
    }
}
