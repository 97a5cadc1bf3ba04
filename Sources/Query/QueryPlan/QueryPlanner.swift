package import Columns

/// The settings used to plan a query.
package struct PlannerOptions: Hashable, Sendable {
    /// The number of subtasks of a large stage.
    package var parallelism: Int

    /// The memory limit of each process.
    package var memoryBytes: Int

    /// Whether the optional rewrites run.
    ///
    /// Tests turn them off to check that they do not change results.
    package var optimises = true

    /// The optimisations that the user has switched off.
    package var disabled: Set<Optimisation> = []

    /// A scale factor for all size estimates, which lets tests produce the plans for large inputs from small inputs.
    package var estimateScale = 1.0

    /// Whether ties in a top-N query are broken by the remaining columns, as they are in streaming queries.
    ///
    /// Batch and streaming results then agree, provided that the same statements are planned together.
    package var breaksTies = false

    /// Whether the job's manager may adapt stages to the summaries of earlier ones, which it does only for workers.
    package var adapts = false

    /// The destinations whose parts are read in the order of their numbers, and which can therefore be sorted in ranges.
    package var orderedSinks: Set<Int> = []

    package init(parallelism: Int, memoryBytes: Int) {
        self.parallelism = parallelism
        self.memoryBytes = memoryBytes
    }

    func uses(_ optimisation: Optimisation) -> Bool { self.optimises && !self.disabled.contains(optimisation) }
}

/// The optimiser, which turns bound queries into the stages of one job.
package enum QueryPlanner {
    /// Plans a list of queries.
    ///
    /// The query at index `i` writes to destination `i`.
    ///
    /// A single output is written by one subtask, in the order of the query's rows. The same input always gives the
    /// same graph, so each worker can plan the queries independently.
    package static func plan(
        _ roots: [(plan: LogicalPlan, isSingleOutput: Bool)],
        identifiers: PlanIdentifiers,
        options: PlannerOptions
    ) throws(QueryError) -> QueryGraph {
        try Interruption.check()
        let shared = SharedPlans(identifiers)
        var bound = roots.map(\.plan)
        if options.breaksTies || identifiers.hasVersions {
            bound = TieBreaking.rewrite(bound, identifiers: identifiers)
        }
        var normaliser = Normaliser(bound, shared: shared)
        var plans = bound.map { normaliser.positional($0) }
        if options.optimises { shared.rewrite(&plans) { DistinctFrames.rewrite($0, identifiers: identifiers) } }
        shared.rewrite(&plans) { WideMoments.rewrite($0) ?? $0 }
        // Push filters down first, so that a subquery's outer rows are filtered before they are materialised for
        // sharing.
        if options.uses(.filterPushdown) { shared.rewrite(&plans, with: FilterPushdown.rewrite) }
        shared.rewrite(&plans, with: Decorrelation(shared: shared).rewrite)
        guard !identifiers.isExhausted else {
            throw QueryError(
                "too-complex",
                "the query is too complex to plan",
                help: "store the result of an inner subquery in a table"
            )
        }
        if options.uses(.filterPushdown) { shared.rewrite(&plans, with: FilterPushdown.rewrite) }
        if options.uses(.sharedPlans) { shared.pushConsumerFilters(of: plans) }
        if options.uses(.subqueryFilters) { shared.rewrite(&plans, with: shared.addingSubqueryFilters) }
        if options.uses(.memberPushdown) {
            shared.rewrite(&plans) { MemberPushdown.rewrite($0, identifiers: identifiers) }
        }
        shared.rewrite(&plans, with: MarkLowering(shared: shared).rewrite)
        let ordering = JoinOrdering(shared: shared, reorders: options.uses(.joinOrder))
        shared.rewrite(&plans, with: CostBasedRewrites(shared: shared, ordering: ordering, options: options).rewrite)
        try Interruption.check()
        let planner = StagePlanner(plans, shared: shared, estimator: ordering.estimator, options: options)
        for (index, plan) in plans.enumerated() {
            planner.addRoot(plan, sink: index, isSingleOutput: roots[index].isSingleOutput)
        }
        try Interruption.check()
        if let error = planner.error { throw error }
        var graph = QueryGraph(stages: planner.stages, isRepeatable: planner.stages.areRepeatable)
        (graph.weighsKeyFilters, graph.isParallel) = (options.uses(.workerKeyFilters), options.parallelism > 1)
        graph.packsRows = options.adapts
        return graph
    }
}
