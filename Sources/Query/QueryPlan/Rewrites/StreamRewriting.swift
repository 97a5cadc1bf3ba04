package import Columns

/// The logical plans of a streaming query after rewriting.
///
/// The rewrites use no statistics, and reorder joins only to avoid cross products.
package struct RewrittenStream {
    package let roots: [LogicalPlan]

    /// The definition of each ``SharedPlan``, by ID.
    package let definitions: [Int: LogicalPlan]

    /// For each shared plan, the positions of the columns that are actually used.
    package let usedPositions: [Int: [Int]]

    /// Whether the written joins have a cross product that the newest generation avoids or recomputes less often.
    package let hasAvoidableProduct: Bool

    /// Whether generation 7 would store less or more exact state (see ``DistinctFrames`` and ``WideMoments``).
    package let hasImprovableAggregate: Bool

    /// Whether a join on an `OR` has been split, or could be.
    package let hasDisjunction: Bool

    /// Rewrites bound plans, or returns nil if they are too complex.
    ///
    /// Planner generation 4 reorders adjacent inner joins. Generation 5 also moves them across other operators.
    /// Generation 6 finds the keys in an `OR`, and reduces the counts of an `IN` subquery to booleans. `splitting` has the
    /// indexes of the plans whose joins on an `OR` are split.
    package init?(
        _ bound: [LogicalPlan],
        identifiers: PlanIdentifiers,
        generation: Int,
        splitting: Set<Int>,
        isStream: @escaping (any Table) -> Bool
    ) {
        let shared = SharedPlans(identifiers)
        let ordered = TieBreaking.rewrite(bound, identifiers: identifiers)
        var normaliser = Normaliser(ordered, shared: shared, isStream: true)
        var plans = ordered.map { normaliser.positional($0) }
        var hasImprovableAggregate: Bool = false
        shared.rewrite(&plans) { plan in
            guard DistinctFrames.applies(to: plan) else { return plan }
            hasImprovableAggregate = true
            return generation >= 7 ? DistinctFrames.rewrite(plan, identifiers: identifiers) : plan
        }
        shared.rewrite(&plans) { plan in
            guard let exact = WideMoments.rewrite(plan) else { return plan }
            hasImprovableAggregate = true
            return generation >= 7 ? exact : plan
        }
        self.hasImprovableAggregate = hasImprovableAggregate
        shared.rewrite(&plans) { FilterPushdown.rewriteInWrittenOrder($0, generation: identifiers.generation) }
        shared.rewrite(&plans, with: Decorrelation(shared: shared, isStream: true).rewrite)
        guard !identifiers.isExhausted else { return nil }
        shared.rewrite(&plans) { FilterPushdown.rewriteInWrittenOrder($0, generation: identifiers.generation) }
        var isChanged = false
        shared.rewrite(&plans) { plan in
            let connected = JoinConnection.rewrite(plan, by: JoinConnection.connects, isChanged: &isChanged)
            let assembled = JoinAssembly.rewrite(connected, isChanged: &isChanged)
            let test: JoinConnection.Test = JoinConnection.connectsThroughBranches
            let branched = JoinConnection.rewrite(assembled, by: test, isChanged: &isChanged)
            let keyed = ImpliedJoinKeys.rewrite(branched, isChanged: &isChanged)
            return generation >= 6 ? keyed : generation == 5 ? assembled : generation == 4 ? connected : plan
        }
        let marks = MarkLowering(shared: shared, reducesCounts: generation >= 6)
        shared.rewrite(&plans) { marks.rewrite($0, hasCounts: &isChanged) }
        let disjunctions = StreamDisjunctions(shared: shared, isStream: isStream)
        let hasDisjunction: Bool = disjunctions.rewrite(&plans, splitting: splitting)
        (self.hasDisjunction, self.hasAvoidableProduct) = (hasDisjunction, isChanged || hasDisjunction)
        self.roots = plans
        self.definitions = shared.definitions
        self.usedPositions = shared.usedPositions(below: plans)
    }
}

extension LogicalPlan {
    /// Rewrites this aggregate as equivalent operators without `DISTINCT` calls.
    package func withoutDistinctCalls(_ identifiers: PlanIdentifiers) -> LogicalPlan {
        DistinctLowering(identifiers: identifiers).lower(self)
    }

    /// Returns the plan with the given source range and view assigned to each operator that has none.
    package func located(at range: Range<Int>?, in view: String? = nil) -> LogicalPlan {
        guard (self.range == nil && range != nil) || (self.view == nil && view != nil) else { return self }
        var copy = self
        (copy.range, copy.view) = (self.range ?? range, self.view ?? view)
        copy.inputs = self.inputs.map { $0.located(at: range, in: view) }
        return copy
    }

    /// Returns the plan with the source range and the view of its top operator copied from another plan.
    func placed(like other: LogicalPlan) -> LogicalPlan {
        var copy = self
        (copy.range, copy.view) = (other.range, other.view)
        return copy
    }
}
