internal import Columns
internal import Expressions

/// The pass that replaces a cross product of two streams with one join for each branch of an `OR` of equalities.
struct StreamDisjunctions {
    let shared: SharedPlans
    let isStream: (any Table) -> Bool

    /// Splits the joins that only the roots at `indexes` use, and returns whether any root has such a join.
    func rewrite(_ roots: inout [LogicalPlan], splitting indexes: Set<Int>) -> Bool {
        let kept = Set(self.shared.order(below: roots.indices.filter { !indexes.contains($0) }.map { roots[$0] }))
        var isFound = false
        for id in self.shared.order(below: roots) {
            guard let definition = self.shared.definitions[id] else { continue }
            let rewritten = self.rewrite(definition, splits: !kept.contains(id), isFound: &isFound)
            self.shared.definitions[id] = rewritten
        }
        roots = roots.enumerated().map { self.rewrite($1, splits: indexes.contains($0), isFound: &isFound) }
        return isFound
    }

    private func rewrite(_ original: LogicalPlan, splits: Bool, isFound: inout Bool) -> LogicalPlan {
        let plan = original.mapInputs { self.rewrite($0, splits: splits, isFound: &isFound) }
        guard case .join(let kind, let condition) = plan.operation, condition.isRepeatable,
            let index = Self.disjunction(in: condition.conjuncts, plan.input.columnIDs, plan.inputs[1].columnIDs),
            plan.inputs.allSatisfy({ !$0.isVersions && $0.outerColumnIDs.isEmpty && self.readsStream($0) }),
            !self.shared.identifiers.isExhausted
        else { return plan }
        if case .single = kind { return plan }
        // The marks of a split semi join would turn append-only rows into updates.
        guard kind != .semi else { return plan }
        isFound = true
        guard splits else { return plan }
        let split = self.shared.identifiers.split(plan, kind, on: condition, at: index) {
            self.shared.share($0, as: "branch")
        }
        return split.located(at: plan.range, in: plan.view)
    }

    /// Returns the position of an `OR` that has a key in each branch, if nothing else connects the sides.
    static func disjunction(in conjuncts: [Expression], _ left: Set<Int>, _ right: Set<Int>) -> Int? {
        guard !JoinConnection.connects(conjuncts, left, right) else { return nil }
        return conjuncts.firstIndex { conjunct in
            let branches: [Expression] = conjunct.disjuncts
            // A key is computed for every row, and a time range would make a branch drop late rows.
            return branches.count <= CostBasedRewrites.branchLimit && !conjunct.canFail
                && branches.allSatisfy { branch in
                    branch.conjuncts.contains { $0.keyPair(left: left, right: right) != nil }
                        && JoinConnection.timeBoundCount(branch.conjuncts, left, right) == 0
                }
        }
    }

    /// Returns false for a lookup table, whose join must keep the order of the stream's rows.
    private func readsStream(_ plan: LogicalPlan) -> Bool {
        var isFound = false
        for root in [plan] + self.shared.order(below: [plan]).compactMap({ self.shared.definitions[$0] }) {
            root.forEach { if case .scan(let table, _) = $0.operation, self.isStream(table) { isFound = true } }
        }
        return isFound
    }
}
