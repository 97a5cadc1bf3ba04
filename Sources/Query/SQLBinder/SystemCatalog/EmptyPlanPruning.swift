internal import Columns
internal import Expressions
internal import QueryPlan

/// The pass that removes the parts of a bound plan that read empty tables.
///
/// Clients join many system tables that have no rows in Weir. The pass is not part of the optimiser, because workers of
/// different versions must agree on the plans of all other queries.
struct EmptyPlanPruning {
    private let identifiers: PlanIdentifiers
    private var sharedPlans: [Int: SharedPlan] = [:]

    /// The columns that are always NULL, because they are on the empty side of an outer join.
    private var nullIDs: Set<Int> = []

    init(identifiers: PlanIdentifiers) {
        self.identifiers = identifiers
    }

    /// Returns an equivalent plan with the same columns.
    mutating func rewrite(_ original: LogicalPlan) -> LogicalPlan {
        var plan = original
        for index in plan.inputs.indices { plan.inputs[index] = self.rewrite(plan.inputs[index]) }
        let isEmpty: Bool
        switch plan.operation {
        case .filter(let condition): isEmpty = plan.input.hasNoRows || self.isNeverTrue(condition)
        case .project, .expand, .window, .unnest, .sort, .limit: isEmpty = plan.input.hasNoRows
        case .aggregate(let keys, _): isEmpty = plan.input.hasNoRows && !keys.isEmpty
        case .unionAll: isEmpty = plan.inputs.allSatisfy(\.hasNoRows)
        case .join(let kind, let condition): return self.join(plan, kind, condition)
        case .recursion(let recursion): return plan.inputs[1].readsWorkingTable(recursion.id) ? plan : original
        case .shared(let old):
            let shared =
                self.sharedPlans[old.id]
                ?? self.identifiers.makeShared(old.name, self.rewrite(old.plan), isMaterialised: old.isMaterialised)
            (self.sharedPlans[old.id], plan.operation) = (shared, .shared(shared))
            isEmpty = shared.plan.hasNoRows
        default: isEmpty = false
        }
        return isEmpty ? plan.withoutRows : plan
    }

    private func isNeverTrue(_ condition: Expression) -> Bool {
        guard !self.nullIDs.isEmpty, !condition.columnIDs.isDisjoint(with: self.nullIDs) else { return false }
        let known = condition.replacingColumns { self.nullIDs.contains($0) ? .literal(.null, $1) : nil }
        return known.folded().conjuncts.contains { $0.literalValue == .null || $0 == .never }
    }

    private mutating func join(_ plan: LogicalPlan, _ kind: JoinKind, _ condition: Expression) -> LogicalPlan {
        guard kind != .right, kind != .full else { return plan }
        let left = plan.input
        guard !left.hasNoRows else { return plan.withoutRows }
        guard plan.inputs[1].hasNoRows || self.isNeverTrue(condition) else { return plan }
        let kept = left.columns.map { (column: $0, value: $0.expression) }
        switch kind {
        case .anti: return left
        case .mark(let column, _): return left.projected(kept + [(column: column, value: .never)])
        case .left, .single:
            self.nullIDs.formUnion(plan.inputs[1].columnIDs)
            return left.projected(kept + plan.inputs[1].columns.map { (column: $0, value: .literal(.null, $0.type)) })
        default: return plan.withoutRows
        }
    }
}

extension LogicalPlan {
    fileprivate var hasNoRows: Bool { if case .values(let rows) = self.operation { rows.isEmpty } else { false } }
    fileprivate var withoutRows: LogicalPlan { LogicalPlan(.values([]), columns: self.columns) }
}
