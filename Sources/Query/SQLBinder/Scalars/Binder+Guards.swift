internal import Columns
internal import Expressions
internal import QueryPlan

extension Binder {
    /// The maximum size, in nodes, of a condition that is copied into the join of a subquery.
    private static let guardNodeLimit = 64

    /// The maximum number of conditions that are copied for one subquery.
    private static let guardLimit = 32

    /// Restricts the scalar subqueries in a `CASE` or `COALESCE` to the rows for which their branch is evaluated.
    ///
    /// Otherwise a subquery that returns several rows would fail in a branch that is not taken. Only columns with an
    /// identifier of `firstID` or higher are affected, because earlier columns are also used outside the expression.
    /// Omitting a condition is always safe.
    func guardSubqueries(in choice: Expression, from firstID: Int, _ scope: Scope) {
        // Adding a branch condition could make the subquery depend on both sides of an outer join.
        guard scope.clause.name != "ON" else { return }
        let arguments = choice.arguments
        let ids = arguments.map { $0.columnIDs.filter { $0 >= firstID } }
        var uses: [Int: Int] = [:]
        for id in ids.joined() { uses[id, default: 0] += 1 }
        var reached: [Expression] = []
        for (index, argument) in arguments.enumerated() {
            let isResult = choice.kind == .conditional && index % 2 == 1
            let taken = isResult && Self.isRepeatable(arguments[index - 1]) ? [arguments[index - 1]] : []
            for id in ids[index] where uses[id] == 1 { self.restrict(id, to: taken + reached, scope) }
            guard reached.count < Self.guardLimit else { continue }
            if choice.kind == .coalesce, Self.isRepeatable(argument) { reached.append(argument.isNullTest) }
            reached += taken.map { Expression(.isSame, [$0, .always], type: .boolean).negated }
        }
    }

    private static func isRepeatable(_ value: Expression) -> Bool {
        value.fits(nodes: Self.guardNodeLimit, levels: Self.guardNodeLimit) && !value.needsGuard
    }

    private func restrict(_ id: Int, to conditions: [Expression], _ scope: Scope) {
        guard !conditions.isEmpty, case .subquery(.single(let range), var plan, let old) = scope.attachments[id],
            !plan.hasAtMostOneRow, old.fits(nodes: Self.guardLimit * Self.guardNodeLimit, levels: Self.guardNodeLimit)
        else { return }
        // Even rows that skip the subquery are compared with all its rows, and two suffice to detect the error.
        if old == .always, plan.outerColumnIDs.isEmpty { plan = plan.limited(count: 2) }
        // Do not split the conditions into conjuncts, because a whole condition may be a GROUP BY key.
        let all = ((old == .always ? [] : [old]) + conditions)
        scope.attachments[id] = .subquery(.single(range), plan, condition: .all(all))
    }
}
