internal import Columns
internal import Expressions

/// The pass that gives a stream's cross product the keys that all branches of an `OR` imply.
///
/// The usual example is `a = b OR (a IS NULL AND b IS NULL)`. The `OR` remains in the condition. The keys determine
/// stored state, so a change to them needs a new planner generation.
enum ImpliedJoinKeys {
    /// Returns the rewritten plan, and sets `isChanged` if it has fewer cross products.
    static func rewrite(_ original: LogicalPlan, isChanged: inout Bool) -> LogicalPlan {
        let plan = original.mapInputs { self.rewrite($0, isChanged: &isChanged) }
        guard case .join(let kind, let condition) = plan.operation, !plan.inputs.contains(where: \.isVersions) else {
            return plan
        }
        let (conjuncts, left, right) = (condition.conjuncts, plan.input.columnIDs, plan.inputs[1].columnIDs)
        guard !JoinConnection.connects(conjuncts, left, right) else { return plan }
        let keys: [Expression] = self.keys(of: conjuncts, left, right)
        guard !keys.isEmpty else { return plan }
        isChanged = true
        return plan.input.joined(kind, plan.inputs[1], on: .all(keys + conjuncts)).placed(like: plan)
    }

    static func keys(of conjuncts: [Expression], _ left: Set<Int>, _ right: Set<Int>) -> [Expression] {
        let keys = conjuncts.flatMap { self.keys(impliedBy: $0.disjuncts.map(\.conjuncts), left, right) }
        // An equality of event times would make an interval join, which drops late rows.
        return JoinConnection.timeBoundCount(keys, left, right) == 0 ? keys : []
    }

    private static func keys(impliedBy branches: [[Expression]], _ left: Set<Int>, _ right: Set<Int>) -> [Expression] {
        let equalities: [[Expression]] = branches.map { branch in
            // A key is computed for every row, including those for which its branch is not evaluated.
            branch.filter { $0.kind == .compare(.equal) && !$0.canFail }
                .compactMap { $0.keyPair(left: left, right: right) }.map { .equal($0.left, $0.right) }
        }
        return (equalities.first { !$0.isEmpty } ?? []).compactMap { key -> Expression? in
            let others = zip(branches, equalities).filter { !$1.contains(key) }.map(\.0)
            guard !others.isEmpty else { return key }
            let areNull = others.allSatisfy { branch in key.arguments.allSatisfy { self.isNull($0, given: branch) } }
            return areNull ? .same(key.arguments[0], key.arguments[1]) : nil
        }
    }

    private static func isNull(_ value: Expression, given conditions: [Expression]) -> Bool {
        let nulls = conditions.filter { $0.kind == .isNull }.map { $0.arguments[0] }
        return nulls.contains(value) || value.isNull(ifNull: Set(nulls.compactMap(\.columnID)))
    }
}
