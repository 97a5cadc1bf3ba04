internal import Columns
internal import Expressions

extension CostBasedRewrites {
    /// The number of pairs per input row and branch below which testing all pairs is cheaper than several joins.
    private static let pairsPerRowLimit = 8.0

    /// Replaces a join on an `OR` with one join for each branch, if each branch can use an index.
    func splittingDisjunction(_ plan: LogicalPlan, _ kind: JoinKind, _ condition: Expression) -> LogicalPlan? {
        guard self.options.uses(.disjunctiveJoin), !self.identifiers.isExhausted,
            let index = self.disjunction(in: plan, condition.conjuncts), condition.isRepeatable
        else { return nil }
        return self.identifiers.split(plan, kind, on: condition, at: index) { self.reusable($0, as: "joined rows") }
    }

    /// Returns the position of the conjunct that is worth splitting, if there is one.
    private func disjunction(in plan: LogicalPlan, _ conjuncts: [Expression]) -> Int? {
        for (index, conjunct) in conjuncts.enumerated() where conjunct.kind == .or && !conjunct.needsGuard {
            let analysis = BoundAnalysis(probe: plan.input.columnIDs, build: plan.inputs[1].columnIDs)
            func isIndexed(_ branch: Expression) -> Bool {
                branch.conjuncts.contains { $0.keyPair(left: analysis.probe, right: analysis.build) != nil }
                    || !analysis.bounds(impliedBy: branch).isEmpty
            }
            let branches = conjunct.disjuncts
            // Every pair that a branch without a comparison between the sides finds is a match.
            guard branches.count <= Self.branchLimit, branches.contains(where: isIndexed), !isIndexed(conjunct),
                branches.allSatisfy({ isIndexed($0) || $0.conjuncts.allSatisfy(analysis.isOneSided) })
            else { continue }
            let others = conjuncts.filter { $0.kind != .or && isIndexed($0) }
            let pairs = self.estimator.rows(ofJoin: plan, .inner, .all(others)) * self.options.estimateScale
            let rows = plan.input.estimatedRows + plan.inputs[1].estimatedRows
            // Without another index, an estimate that is too low would make the join quadratic.
            let isRisky =
                others.isEmpty && rows >= StagePlanner.smallRowLimit && !plan.inputs.contains(where: \.hasAtMostOneRow)
            if isRisky || pairs > rows * Double(branches.count) * Self.pairsPerRowLimit { return index }
        }
        return nil
    }
}

extension PlanIdentifiers {
    /// Replaces a join with one for each branch of the conjunct at `index`, which is an `OR`.
    ///
    /// The result determines the stored state of streams, so a change to it needs a new planner generation.
    func split(
        _ plan: LogicalPlan,
        _ kind: JoinKind,
        on condition: Expression,
        at index: Int,
        reusable: (LogicalPlan) -> LogicalPlan
    ) -> LogicalPlan {
        let branches: [Expression] = condition.conjuncts[index].disjuncts
        func conditions(areExclusive: Bool) -> [Expression] {
            branches.indices.map { branch in
                var conjuncts = condition.conjuncts
                let earlier = branches.prefix(areExclusive ? branch : 0).map {
                    Expression(.coalesce, [$0, .never], type: .boolean).negated
                }
                conjuncts.replaceSubrange(index...index, with: branches[branch].conjuncts + earlier)
                return .all(conjuncts)
            }
        }
        let (right, tests) = (reusable(plan.inputs[1]), conditions(areExclusive: false))
        func chain(_ kinds: [JoinKind], _ input: LogicalPlan, _ other: LogicalPlan) -> LogicalPlan {
            zip(kinds, tests).reduce(input) { plan, step in
                let (copy, columns) = self.copy(other)
                return plan.joined(step.0, copy, on: step.1.replacing(columns))
            }
        }
        let marks = tests.map { _ in self.makeColumn("found", .boolean) }
        let (antis, marking) = (tests.map { _ in JoinKind.anti }, marks.map { JoinKind.mark($0, test: .always) })
        switch kind {
        case .anti: return chain(antis, plan.input, right)
        case .semi: return chain(marking, plan.input, right).filtered(.any(marks.map(\.expression)))
        case .mark(let mark, _):
            return chain(marking, plan.input, right).extended([(mark, .any(marks.map(\.expression)))])
        default: break
        }
        let left = reusable(plan.input)
        if case .single = kind {
            // The matches of the distinct left values are joined back, so that a second match is still an error.
            let read = left.columns.filter { condition.readsAny([$0.id]) }
            let keys = self.named(read.map(\.expression))
            let renamed = Dictionary(zip(read.map(\.id), keys.map(\.column))) { first, _ in first }
            let parts = conditions(areExclusive: true).map {
                left.aggregated(by: keys).joined(.inner, right, on: $0.replacing(renamed))
            }
            let matches = self.union(of: parts, columns: parts[0].columns)
            return left.joined(kind, matches, on: .all(keys.map { .same($0.value, $0.column.expression) }))
        }
        var parts = conditions(areExclusive: true).map { left.joined(.inner, right, on: $0) }
        if kind == .left || kind == .full { parts.append(chain(antis, left, right)) }
        if kind == .right || kind == .full { parts.append(chain(antis, right, left)) }
        return self.union(of: parts, columns: plan.columns)
    }

    /// Returns the union of copies of the plans, with NULL for the columns that a plan lacks.
    private func union(of parts: [LogicalPlan], columns: [PlanColumn]) -> LogicalPlan {
        let branches = parts.map { part in
            let (copy, renamed) = self.copy(part)
            return copy.projected(self.named(columns.map { renamed[$0.id]?.expression ?? .literal(.null, $0.type) }))
        }
        return LogicalPlan(.unionAll, branches, columns: columns)
    }
}
