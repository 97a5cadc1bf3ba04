internal import Columns
internal import Expressions

extension SharedPlans {
    /// The maximum number of consumers whose conditions are combined.
    private static let consumerLimit = 32

    /// Filters each shared plan by the disjunction of its consumers' conditions, which the consumers also keep.
    func pushConsumerFilters(of roots: [LogicalPlan]) {
        var consumers: [Int: [[Expression]]] = [:]
        func collect(_ plan: LogicalPlan, under conditions: [Expression]) {
            if case .shared(let shared) = plan.operation, let definition = self.definitions[shared.id] {
                let values = Dictionary(zip(plan.columns.map(\.id), definition.expressions)) { first, _ in first }
                let safe = conditions.filter { !$0.canFail && !$0.isVolatile && $0.readsOnly(plan.columnIDs) }
                consumers[shared.id, default: []].append(safe.map { $0.replacing(values) })
            }
            var own: [Expression] = []
            if case .filter(let condition) = plan.operation { own = condition.conjuncts }
            for input in plan.inputs { collect(input, under: own) }
        }
        for root in roots { collect(root, under: []) }
        for id in self.order(below: roots).reversed() {
            guard var definition = self.definitions[id] else { continue }
            if case .project = definition.operation, let lists = consumers[id], lists.count <= Self.consumerLimit,
                !lists.contains(where: \.isEmpty)
            {
                // A condition on a single column can pass operators that block the whole disjunction.
                let whole = Expression.any(lists.map(Expression.all).withoutDuplicates)
                let parts = whole.columnIDs.sorted().compactMap { whole.weakened(to: [$0]) }
                definition = FilterPushdown.rewrite(
                    definition.over([definition.input.filtered(parts.isEmpty ? [whole] : parts)])
                )
                self.definitions[id] = definition
            }
            collect(definition, under: [])
        }
    }

    /// Lets a comparison with an uncorrelated scalar subquery filter the inputs of the inner joins below it.
    ///
    /// The additional condition accepts every row if the subquery has several, so that the query still fails.
    func addingSubqueryFilters(to plan: LogicalPlan) -> LogicalPlan {
        self.addingSubqueryFilter(to: plan.mapInputs(self.addingSubqueryFilters))
    }

    @inline(never) private func addingSubqueryFilter(to plan: LogicalPlan) -> LogicalPlan {
        guard case .filter(let condition) = plan.operation, case .join(.single, .always) = plan.input.operation,
            case .join(.inner, _) = plan.input.input.operation
        else { return plan }
        let test = Expression.all(condition.conjuncts.filter { !$0.canFail && !$0.isVolatile })
        guard test != .always else { return plan }
        let subquery = self.share(plan.input.inputs[1], as: "subquery")
        let (copy, count) = (subquery.copy(self.identifiers), self.identifiers.makeColumn("rows", .bigint))
        let picks = copy.columns.map {
            (
                column: self.identifiers.makeCopy(of: $0),
                call: AggregateCall("any_value", [$0.expression], type: $0.type)
            )
        }
        let values = Dictionary(zip(subquery.columns.map(\.id), picks.map(\.column))) { first, _ in first }
        let isAmbiguous = Expression(.compare(.greater), [count.expression, .bigint(1)], type: .boolean)
        let filtered = plan.input.input.joined(
            .inner,
            copy.aggregated(by: [], picks + [(count, .countRows)]),
            on: Expression(.conditional, [isAmbiguous, .always, test.replacing(values)], type: .boolean)
        )
        return plan.over([plan.input.over([filtered, subquery])])
    }
}
