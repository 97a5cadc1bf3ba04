internal import Columns

extension CallSyntax {
    /// Returns the aggregate that collects the members for `json_object_agg`, or nil for any other call.
    package func objectEntries(_ syntax: ExpressionSyntax) -> ExpressionSyntax? {
        guard ["json_object_agg", "jsonb_object_agg", "json_objectagg"].contains(self.name.key),
            syntax.operands.count == 2
        else { return nil }
        var call = self
        call.name = Name("array_agg", at: self.name.range)
        return syntax.replaced(by: .call(call), [syntax.replaced(by: .row, syntax.operands)])
    }

    /// Rewrites a standard JSON aggregate or a quantile with a list of fractions, or returns nil for any other call.
    package func composedAggregate(_ syntax: ExpressionSyntax) -> ExpressionSyntax? {
        if self.name.key == "json_arrayagg", syntax.operands.count == 1 {
            var call = self
            let hasValue = syntax.replaced(by: .not, [syntax.replaced(by: .isNull, syntax.operands)])
            call.name = Name("json_agg", at: self.name.range)
            call.filter = self.filter.map { syntax.replaced(by: .and, [$0, hasValue]) } ?? hasValue
            return syntax.replaced(by: .call(call), syntax.operands)
        }
        guard self.name.key.hasPrefix("quantile") || self.name.key.hasPrefix("percentile_"),
            let list = syntax.operands.last, NestedSyntax(list) == .list, !list.operands.isEmpty
        else { return nil }
        let quantiles = list.operands.map { syntax.replaced(by: syntax.kind, syntax.operands.dropLast() + [$0]) }
        // The result is NULL if there are no values.
        let branches = [
            syntax.replaced(by: .isNull, [quantiles[0]]), syntax.replaced(by: .null),
            list.replaced(by: list.kind, quantiles),
        ]
        return syntax.replaced(byCallOf: "if", branches)
    }

    /// Rewrites a call such as `rank(value) WITHIN GROUP (ORDER BY key)` to counts of the rows before the value.
    ///
    /// Returns nil for any other call.
    package func hypotheticalRank(_ syntax: ExpressionSyntax) -> ExpressionSyntax? {
        guard self.isWithinGroup, self.order.count == 1, syntax.operands.count == 1, let key = self.order[0].expression
        else { return nil }
        func node(_ kind: ExpressionSyntax.Kind, _ operands: ExpressionSyntax...) -> ExpressionSyntax {
            syntax.replaced(by: kind, operands)
        }
        func count(_ conditions: ExpressionSyntax..., isDistinct: Bool = false) -> ExpressionSyntax {
            var call = CallSyntax(name: Name("count", at: self.name.range), isDistinct: isDistinct)
            call.filter = syntax.replaced(by: .and, conditions + [self.filter ?? node(.boolean(true))])
            return syntax.replaced(by: .call(call), isDistinct ? [key] : [])
        }
        let (value, order, one) = (syntax.operands[0], self.order[0], node(.number("1")))
        let byNulls = node(
            .compare(order.areNullsFirst ?? order.isDescending ? ">" : "<"),
            node(.isNull, key),
            node(.isNull, value)
        )
        let precedes = node(.or, byNulls, node(.compare(order.isDescending ? ">" : "<"), key, value))
        let total = node(.cast(.double, isLenient: false), count())
        switch self.name.key {
        case "rank": return node(.chain(["+"]), count(precedes), one)
        case "dense_rank":
            let nulls = syntax.replaced(byCallOf: "least", [count(precedes, node(.isNull, key)), one])
            return node(.chain(["+", "+"]), count(precedes, isDistinct: true), nulls, one)
        case "percent_rank":
            return node(.chain(["/"]), count(precedes), syntax.replaced(byCallOf: "greatest", [total, one]))
        case "cume_dist":
            let peers = count(node(.or, precedes, node(.isSame, key, value)))
            return node(.chain(["/"]), node(.chain(["+"]), peers, one), node(.chain(["+"]), total, one))
        default: return nil
        }
    }
}
