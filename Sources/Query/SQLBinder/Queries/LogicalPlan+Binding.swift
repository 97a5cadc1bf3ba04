internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension LogicalPlan {
    func attaching(_ attachments: [Attachment]) -> LogicalPlan {
        attachments.reduce(self) { plan, attachment in
            switch attachment {
            case .subquery(let kind, let subquery, let condition): plan.joined(kind, subquery, on: condition)
            case .unnest(let element, let position, let array):
                LogicalPlan(.unnest(array, keepsEmpty: false), [plan], columns: plan.columns + [element, position])
            case .value(let column, let value):
                plan.projected(plan.columns.map { ($0, $0.expression) } + [(column, value)])
            }
        }
    }

    /// Returns the plan with every expression transformed, except in shared plans, which are never correlated.
    func rewritten(_ transform: (Expression) -> Expression) -> LogicalPlan {
        var copy = self
        copy.operation = self.rewrittenOperation(transform)
        copy.inputs = self.inputs.map { $0.rewritten(transform) }
        return copy
    }

    func rewrittenOperation(_ transform: (Expression) -> Expression) -> Operation {
        switch self.operation {
        case .filter(let condition): .filter(transform(condition))
        case .project(let values): .project(values.map(transform))
        case .expand(let rows): .expand(rows.map { $0.map(transform) })
        case .join(.mark(let column, let test), let condition):
            .join(.mark(column, test: transform(test)), condition: transform(condition))
        case .join(let kind, let condition): .join(kind, condition: transform(condition))
        case .aggregate(let keys, let calls):
            .aggregate(keys: keys.map(transform), calls: calls.map { $0.mapExpressions(transform) })
        case .window(let specification): .window(specification.mapExpressions(transform))
        case .sort(let keys): .sort(keys.map { $0.mapExpression(transform) })
        case .unnest(let array, let keepsEmpty): .unnest(transform(array), keepsEmpty: keepsEmpty)
        case .timeWindow(let windowing): .timeWindow(windowing.mapExpressions(transform))
        default: self.operation
        }
    }
}

extension Attachment {
    /// The IDs of the columns that this auxiliary operator reads, including those that it defines itself.
    var referencedIDs: Set<Int> {
        switch self {
        case .value(_, let value), .unnest(_, _, let value): return value.columnIDs
        case .subquery(let kind, let plan, let condition):
            var ids = condition.columnIDs
            if case .mark(_, let test) = kind { test.addColumnIDs(to: &ids) }
            _ = plan.rewritten { expression in
                expression.addColumnIDs(to: &ids)
                return expression
            }
            return ids
        }
    }
}

extension Expression {
    /// Returns whether the expression is within the given size and depth limits.
    ///
    /// The check stops as soon as a limit is exceeded.
    func fits(nodes: Int, levels: Int) -> Bool {
        var remaining = nodes
        return self.fits(remaining: &remaining, levels: levels)
    }

    private func fits(remaining: inout Int, levels: Int) -> Bool {
        remaining -= 1
        guard remaining >= 0, levels > 0 else { return false }
        for argument in self.arguments where !argument.fits(remaining: &remaining, levels: levels - 1) { return false }
        return true
    }

    var readsColumns: Bool { self.contains { $0.columnID != nil } }

    static func bigint(_ value: Int) -> Expression { .literal(.int64(Int64(value)), .bigint) }

    /// Returns an equality comparison with another expression of the same type.
    func equals(_ other: Expression) -> Expression { Expression(.compare(.equal), [self, other], type: .boolean) }
}

extension ExpressionSyntax {
    var hasSubquery: Bool {
        switch self.kind {
        case .subquery, .exists, .quantified: true
        default: self.operands.contains(where: \.hasSubquery)
        }
    }
}
