internal import Columns
internal import Expressions

/// The pass that rewrites three-valued mark joins as joins whose mark column is only true or false.
///
/// `x IN (SELECT y …)` is true if some `x = y` is true, NULL if none is true but one is NULL, and otherwise false.
struct MarkLowering {
    let shared: SharedPlans

    func rewrite(_ original: LogicalPlan) -> LogicalPlan {
        let plan = original.mapInputs(self.rewrite)
        guard case .join(.mark(let mark, let test), let condition) = plan.operation, test != .always else {
            return plan
        }
        let (left, rows) = (plan.inputs[0], plan.inputs[1])
        let matches = Expression.all(condition.conjuncts + test.conjuncts)
        guard !test.isNeverNull(given: left.nonNullColumnIDs.union(rows.nonNullColumnIDs)) else {
            return left.joined(.mark(mark, test: .always), rows, on: matches)
        }
        let identifiers = self.shared.identifiers
        let right = self.shared.share(rows, as: "subquery")
        let isFound = identifiers.makeColumn("found", .boolean)
        let found = left.joined(.mark(isFound, test: .always), right, on: matches)
        let (joined, isUnknown) = self.joinUnknown(right, to: found, condition: condition, test: test)
        let cases: [Expression] = [isFound.expression, .always, isUnknown, .literal(.null, .boolean), .never]
        return joined.extended([(mark, Expression(.conditional, cases, type: .boolean))])
    }

    /// Returns a plan and an expression that indicates whether the test is NULL for any matching row.
    private func joinUnknown(
        _ right: LogicalPlan,
        to left: LogicalPlan,
        condition: Expression,
        test: Expression
    ) -> (LogicalPlan, Expression) {
        let identifiers = self.shared.identifiers
        let copy = right.copy(identifiers)
        let columns = Dictionary(zip(right.columns.map(\.id), copy.columns)) { first, _ in first }
        guard condition == .always, case .compare = test.kind, test.arguments[0].readsOnly(left.columnIDs),
            test.arguments[1].readsOnly(right.columnIDs)
        else {
            let isUnknown = identifiers.makeColumn("unknown", .boolean)
            let matches = Expression.all(condition.conjuncts + [test.isNullTest]).replacing(columns)
            return (left.joined(.mark(isUnknown, test: .always), copy, on: matches), isUnknown.expression)
        }
        // Counting all rows and non-NULL rows gives the same result as comparing every pair of rows.
        let (all, known) = (identifiers.makeColumn("rows", .bigint), identifiers.makeColumn("values", .bigint))
        let countValues = AggregateCall("count", [test.arguments[1].replacing(columns)], type: .bigint)
        let counts = copy.aggregated(by: [], [(all, .countRows), (known, countValues)])
        let hasRows = Expression(.compare(.greater), [all.expression, .bigint(0)], type: .boolean)
        let hasNull = Expression(.compare(.greater), [all.expression, known.expression], type: .boolean)
        return (left.joined(.inner, counts), .any([hasNull, .all([hasRows, test.arguments[0].isNullTest])]))
    }
}
