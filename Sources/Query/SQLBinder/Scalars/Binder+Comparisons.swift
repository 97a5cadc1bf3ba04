internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// Binds a comparison, `IS NOT DISTINCT FROM` or `IN` with a list, whose operands may be rows.
    func comparison(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        var rows: [[Expression]] = []
        for operand in syntax.operands {
            if let width = rows.first?.count, width > 1, case .subquery(let query) = operand.kind {
                let plan = try self.query(query, outer: scope).plan
                try self.checkWidth(plan.columns.count, equals: width, at: operand.range)
                _ = try self.attach(
                    .subquery(.single(self.range(of: operand)), plan),
                    as: plan.columns[0],
                    at: operand.range,
                    scope
                )
                rows.append(plan.columns.map(\.expression))
                continue
            }
            rows.append(try self.row(operand, scope))
        }
        if rows.allSatisfy({ $0.count == 1 }) { rows = try self.comparingOIDs(rows.map { $0[0] }).map { [$0] } }
        if zip(rows, syntax.operands).contains(where: {
            !$1.isRow && $0.count == 1 && self.typedValue($0[0]).type.members != nil
        }) {
            rows = zip(rows, syntax.operands).map { $1.isRow ? [self.structure($0)] : $0 }
        }
        for (row, operand) in zip(rows, syntax.operands) {
            try self.checkWidth(row.count, equals: rows[0].count, at: operand.range)
        }
        if rows[0].count == 1 { rows = try self.adaptingFields(rows.map { $0[0] }, syntax.operands).map { [$0] } }
        if rows[0].count == 1 { rows = try self.adaptingFolders(rows.map { $0[0] }).map { [$0] } }
        return try self.comparison(syntax, of: rows, scope)
    }

    private func comparison(
        _ syntax: ExpressionSyntax,
        of rows: [[Expression]],
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let range = self.range(of: syntax)
        var tests: [Expression] = []
        switch syntax.kind {
        case .compare(let symbol):
            return try self.compare(
                rows[0],
                Expression.Comparison(rawValue: symbol) ?? .equal,
                rows[1],
                at: range,
                scope
            )
        case .isSame:
            for operands in zip(rows[0], rows[1]).map({ self.adaptingLiterals([$0, $1]) }) {
                let pair: [Expression] = try self.comparisonKeys(operands, isOrdering: false, at: range)
                tests.append(try .makeIsSame(pair[0], pair[1], at: range))
            }
            return .all(tests)
        default:
            var tested: [Expression] = []
            for value in rows[0] { tested.append(try self.reusable(value, scope)) }
            if tested.count == 1 {
                let operands: [Expression] = self.adaptingLiterals(tested + rows.dropFirst().map { $0[0] })
                let values: [Expression] = try self.comparisonKeys(operands, isOrdering: false, at: range)
                return try .makeInList(values[0], Array(values.dropFirst()), at: range)
            }
            for item in rows.dropFirst() { tests.append(try self.compare(tested, .equal, item, at: range, scope)) }
            return .any(tests)
        }
    }

    private func row(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> [Expression] {
        guard case .row = syntax.kind else { return [try self.expression(syntax, scope)] }
        return try self.expressions(syntax.operands, scope)
    }

    private func checkWidth(_ width: Int, equals expected: Int, at range: Range<Int>) throws(QueryError) {
        guard width != expected else { return }
        let message = "this operand has \(QueryError.count(width, "column")), but it is compared with \(expected)"
        throw QueryError("column-count", message, help: "give both sides the same number of columns", at: range)
    }

    /// Compares two rows of equal width.
    ///
    /// For an ordering comparison, the first pair of values that differ determines the result.
    private func compare(
        _ left: [Expression],
        _ comparison: Expression.Comparison,
        _ right: [Expression],
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        var (tests, left, right) = ([Expression](), left, right)
        for index in left.indices {
            let isOrdering = comparison != .equal && comparison != .notEqual
            let operands = try self.adaptingLiterals(self.comparingOIDs([left[index], right[index]]))
            let pair = try self.comparedValues(operands, isOrdering: isOrdering, at: range)
            (left[index], right[index]) = (pair[0], pair[1])
        }
        if left.count == 1 || comparison == .equal || comparison == .notEqual {
            for (first, second) in zip(left, right) {
                tests.append(try .makeComparison(comparison, first, second, at: range))
            }
            return comparison == .equal ? .all(tests) : .any(tests)
        }
        for (first, second) in zip(left, right).dropLast() {
            let (first, second) = (try self.reusable(first, scope), try self.reusable(second, scope))
            let isEqual = try Expression.makeComparison(.equal, first, second, at: range)
            tests.append(try .makeIsSame(isEqual, .always, at: range).negated)
            tests.append(try .makeComparison(comparison, first, second, at: range))
        }
        tests.append(try .makeComparison(comparison, left[left.count - 1], right[right.count - 1], at: range))
        return try .makeConditional(tests, at: range)
    }

    /// Binds a subquery by registering a join with the scope, and returns a reference to the join's result column.
    func subquery(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        switch syntax.kind {
        case .quantified(let symbol, let query, let isAll):
            var left = try self.row(syntax.operands[0], scope)
            for index in left.indices { left[index] = try self.reusable(left[index], scope) }
            let plan = try self.query(query, outer: scope).plan
            try self.checkWidth(plan.columns.count, equals: left.count, at: query.range)
            let comparison = Expression.Comparison(rawValue: symbol) ?? .equal
            let right = plan.columns.map(\.expression)
            let test = try self.compare(
                left,
                isAll ? comparison.negated : comparison,
                right,
                at: self.range(of: syntax),
                scope
            )
            let mark = try self.mark("any", plan, test: self.checked(test, syntax), syntax, scope)
            return isAll ? mark.negated : mark
        case .exists(let query):
            return try self.mark("exists", self.query(query, outer: scope).plan, test: .always, syntax, scope)
        case .subquery(let query):
            let plan = try self.query(query, outer: scope).plan
            guard plan.columns.count == 1 else {
                let message =
                    "a subquery that is used as a value must have one column, but this subquery has "
                    + "\(plan.columns.count)"
                throw QueryError(
                    "column-count",
                    message,
                    help: "select one column, or use IN or a join",
                    at: syntax.range
                )
            }
            return try self.attach(
                .subquery(.single(self.range(of: syntax)), plan),
                as: plan.columns[0],
                at: syntax.range,
                scope
            )
        default: return try self.expression(syntax, scope)
        }
    }

    private func mark(
        _ name: String,
        _ plan: LogicalPlan,
        test: Expression,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let column = self.makeColumn(name, .boolean)
        return try self.attach(.subquery(.mark(column, test: test), plan), as: column, at: syntax.range, scope)
    }
}

extension ExpressionSyntax {
    fileprivate var isRow: Bool { if case .row = self.kind { true } else { false } }
}
