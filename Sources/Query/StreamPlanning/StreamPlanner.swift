package import Columns
package import QueryPlan
package import StreamQuery

/// One query of a streaming job, together with the kinds of changes that its destination accepts.
package struct StreamRoot: Sendable {
    /// The kinds of changes that a destination accepts.
    ///
    /// Keys are given as positions in the query's columns.
    package enum Destination: Hashable, Sendable {
        case appends
        case upserts(keys: [Int])
        /// A changelog of insertions and retractions, with the declared key if there is one.
        case changes(keys: [Int]?)
        /// Any result, whether append-only or updating.
        ///
        /// The terminal, for example, accepts both.
        case anything
    }

    package var plan: LogicalPlan

    /// The name of the destination, which is also used to name the query's state.
    package var name: String
    package var destination: Destination

    package init(plan: LogicalPlan, name: String, destination: Destination) {
        self.plan = plan
        self.name = name
        self.destination = destination
    }
}

/// The properties that the planner has inferred for the result of a ``StreamRoot``.
package struct RootProperties: Sendable {
    /// The event-time columns of the result, each with a flag that is set if an outer join can make it NULL.
    package let times: [(time: EventTime, isNullable: Bool)]

    /// The operator that causes updates and advice on avoiding them, or nil if the result is append-only.
    package let updates: (cause: String, help: String)?

    fileprivate init(_ node: Node) {
        self.times = node.plan.columns.enumerated().compactMap { position, column in
            node.facts.times[column.id].map { (EventTime(position, shift: $0.shift), $0.isNullable) }
        }
        self.updates = node.facts.cause.map { ($0.subject, $0.help) }
    }
}

/// The planner that turns bound queries into the stages of one streaming job.
package enum StreamPlanner {
    /// The settings used to plan a streaming query.
    package struct Options: Sendable {
        /// The streaming form of each batch table that can supply the history of a union.
        package var backfills: [ObjectIdentifier: any StreamTable] = [:]

        /// Whether window functions that have no incremental operator are recomputed instead of being refused.
        package var recomputesWindows = false

        /// Whether rows enter and leave as time passes, if a condition compares them with the processing time.
        package var followsClock = false

        /// Whether every ``TimedComparison`` is updated in that way, wherever it occurs.
        package var flagsTimes: Bool = false

        /// The value of `state_ttl` in milliseconds.
        package var stateTimeToLive: Int64?

        /// The generation whose rules the planner follows, which starts every stage's state signature (`shape`).
        package let generation: Int

        /// Creates the options of a stream that was bound by the rules of the given generation, by default the first.
        ///
        /// An unknown generation is replaced by the newest, so its state is refused because the signatures differ.
        package init(stateTimeToLive: Int64? = nil, generation: Int? = nil) {
            let known = StreamPlanner.generations
            self.stateTimeToLive = stateTimeToLive
            self.generation = generation.map { known.contains($0) ? $0 : known.upperBound } ?? known.lowerBound
        }
    }

    /// The versions of the planning rules that this planner implements.
    ///
    /// A change to the names, signatures or meaning of stored state adds a generation, and applies only from that
    /// ``Options/generation`` on. Generation 2 has nested types where generation 1 has JSON.
    private static let generations = 1...8

    /// Returns whether any of the plans reads an unbounded table.
    package static func isStream(_ plans: [LogicalPlan]) -> Bool {
        var (pending, seen) = (plans, Set<Int>())
        while let plan = pending.popLast() {
            pending += plan.inputs
            if case .shared(let shared) = plan.operation, seen.insert(shared.id).inserted {
                pending.append(shared.plan)
            }
            if case .scan(let table as any StreamTable, _) = plan.operation, !table.streaming.isBounded { return true }
        }
        return false
    }

    /// Plans a list of queries.
    ///
    /// The query at index `i` writes to destination `i`.
    ///
    /// The same input always gives the same plan, so each worker can plan the queries independently.
    package static func plan(
        _ roots: [StreamRoot],
        identifiers: PlanIdentifiers,
        options: Options = Options()
    ) throws(QueryError) -> StreamQuery {
        try self.planWithProperties(roots, identifiers: identifiers, options: options).query
    }

    /// Plans queries, and also returns the properties of each result.
    package static func planWithProperties(
        _ roots: [StreamRoot],
        identifiers: PlanIdentifiers,
        options: Options = Options()
    ) throws(QueryError) -> (query: StreamQuery, results: [RootProperties]) {
        let whole = try self.plan(roots, identifiers, options, splitting: [])
        guard options.generation >= 6, whole.hasDisjunction else { return whole.planned }
        func split(_ roots: [StreamRoot], _ indexes: Set<Int>, replacing written: Planned) -> Planned? {
            let planned: Planned? = try? self.plan(roots, identifiers, options, splitting: indexes).planned
            return planned?.query.mayReplace(written.query) == true ? planned : nil
        }
        // Each query decides alone, so that adding one to a job does not change the state of the others.
        let indexes: [Int] = roots.indices.filter { index in
            guard roots.count > 1 else { return true }
            guard let own = try? self.plan([roots[index]], identifiers, options, splitting: []) else { return false }
            return own.hasDisjunction && split([roots[index]], [0], replacing: own.planned) != nil
        }
        return split(roots, Set(indexes), replacing: whole.planned) ?? whole.planned
    }

    private typealias Planned = (query: StreamQuery, results: [RootProperties])

    private static func plan(
        _ roots: [StreamRoot],
        _ identifiers: PlanIdentifiers,
        _ options: Options,
        splitting: Set<Int>
    ) throws(QueryError) -> (planned: Planned, hasDisjunction: Bool) {
        let (plans, generation) = (roots.map(\.plan), options.generation)
        let rewritten = RewrittenStream(plans, identifiers: identifiers, generation: generation, splitting: splitting) {
            ($0 as? any StreamTable)?.streaming.isBounded == false
        }
        guard let rewritten else { throw .tooComplex }
        // Each rule changes the choice of operators, so a query that runs without it keeps its plan and state.
        var (rules, missingWatermark) = (Analyser.Rules(), QueryError?.none)
        (rules.followsClock, rules.flagsTimes) = (options.followsClock, options.flagsTimes)
        while true {
            do {
                let planned = try self.plan(roots, Analyser(rewritten, identifiers: identifiers, rules: rules), options)
                return (planned, rewritten.hasDisjunction)
            } catch {
                switch error.code {
                case "missing-watermark" where rules.backfills == nil, "updating-result" where rules.backfills == nil:
                    rules.backfills = options.backfills
                case "missing-watermark" where !rules.updatesWindows:
                    (rules.updatesWindows, missingWatermark) = (true, error)
                case "unproved-key" where !rules.usesLookupKeys: rules.usesLookupKeys = true
                case "unproved-key" where !rules.keepsDependencies: rules.keepsDependencies = true
                case "updating-result": throw missingWatermark ?? error
                case _ where options.recomputesWindows && !rules.recomputesWindows: rules.recomputesWindows = true
                default: throw error
                }
            }
        }
    }

    private static func plan(
        _ roots: [StreamRoot],
        _ analyser: Analyser,
        _ options: Options
    ) throws(QueryError) -> (query: StreamQuery, results: [RootProperties]) {
        var nodes: [Node] = []
        for (root, plan) in zip(roots, analyser.rewritten.roots) {
            nodes.append(try analyser.analyse(plan, Place(scope: root.name, range: root.plan.range)))
        }
        if options.flagsTimes { try analyser.checkFollowedComparisons() }
        let lowering = Lowering(analyser, options: options)
        // Names must not depend on the order of the statements.
        let keys = zip(roots, nodes).map { ([$0.name] + $1.facts.tables.sorted()).joined(separator: " ") }
        for index in roots.indices.sorted(by: { (keys[$0], $0) < (keys[$1], $1) }) {
            try lowering.addSink(index, roots[index], nodes[index])
        }
        var query = try lowering.finish()
        let results = nodes.map(RootProperties.init)
        query.lookups += analyser.keyChecks.map(\.plan)
        query.usesLookupKeys = !analyser.keyChecks.isEmpty
        query.hasAvoidableProduct = analyser.rewritten.hasAvoidableProduct
        query.hasImprovableAggregate = analyser.rewritten.hasImprovableAggregate
        query.windowColumns = lowering.windowColumns
        for (index, result) in results.enumerated() where result.updates == nil {
            query.resultTimes[index] = result.times.first { !$0.isNullable }?.time
        }
        return (query, results)
    }
}

extension QueryError {
    static let tooComplex = QueryError(
        "too-complex",
        "the query is too complex to plan",
        help: "write an intermediate result to a topic, and read it in another job"
    )
}
