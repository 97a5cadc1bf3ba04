internal import Columns
internal import Expressions

/// The pass that rewrites three-valued mark joins as joins whose mark column is only true or false.
///
/// `x IN (SELECT y …)` is true if some `x = y` is true, NULL if none is true but one is NULL, and otherwise false.
struct MarkLowering {
    let shared: SharedPlans

    /// Whether the counts of a subquery are reduced to booleans before they are joined.
    ///
    /// The counts change with each row of the subquery, and a stream would then join all left rows again.
    var reducesCounts = false

    func rewrite(_ plan: LogicalPlan) -> LogicalPlan {
        var hasCounts = false
        return self.rewrite(plan, hasCounts: &hasCounts)
    }

    /// Returns the rewritten plan, and sets `hasCounts` if it depends on ``reducesCounts``.
    func rewrite(_ original: LogicalPlan, hasCounts: inout Bool) -> LogicalPlan {
        let plan = original.mapInputs { self.rewrite($0, hasCounts: &hasCounts) }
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
        let (joined, isUnknown) = self.joinUnknown(right, to: found, on: condition, test: test, hasCounts: &hasCounts)
        let cases: [Expression] = [isFound.expression, .always, isUnknown, .literal(.null, .boolean), .never]
        return joined.extended([(mark, Expression(.conditional, cases, type: .boolean))])
    }

    /// Returns a plan and an expression that indicates whether the test is NULL for any matching row.
    private func joinUnknown(
        _ right: LogicalPlan,
        to left: LogicalPlan,
        on condition: Expression,
        test: Expression,
        hasCounts: inout Bool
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
        var counts = copy.aggregated(by: [], [(all, .countRows), (known, countValues)])
        var hasRows = Expression(.compare(.greater), [all.expression, .bigint(0)], type: .boolean)
        var hasNull = Expression(.compare(.greater), [all.expression, known.expression], type: .boolean)
        hasCounts = true
        if self.reducesCounts {
            let flags: [PlanColumn] = ["has_rows", "has_null"].map { identifiers.makeColumn($0, .boolean) }
            counts = counts.extended([(flags[0], hasRows), (flags[1], hasNull)])
            (hasRows, hasNull) = (flags[0].expression, flags[1].expression)
        }
        return (left.joined(.inner, counts), .any([hasNull, .all([hasRows, test.arguments[0].isNullTest])]))
    }
}
