internal import Columns
internal import Expressions
internal import QueryPlan

/// The comparisons with the processing time that are not terms of a filter, and therefore become columns.
extension Analyser {
    /// Returns the node of an operator whose expressions contain such a comparison, or nil for any other plan.
    func timedFlags(_ plan: LogicalPlan, _ place: Place) throws(QueryError) -> Node? {
        let comparisons: [TimedComparison] = TimedComparison.all(in: plan.expressions)
        guard !comparisons.isEmpty else { return nil }
        if case .extend([comparisons[0].condition]) = plan.operation {
            return try self.flag(comparisons[0], plan, place)
        }
        if let separated = Self.separatingTimedTerms(plan) { return try self.analyse(separated, place) }
        var (inputs, flags): ([LogicalPlan], [Expression: Expression]) = (plan.inputs, [:])
        for condition in comparisons.map(\.condition) {
            guard let side = inputs.firstIndex(where: { condition.readsOnly($0.columnIDs) }) else {
                throw Self.unfollowed(at: condition.range ?? place.range)
            }
            let column: PlanColumn = self.identifiers.makeColumn(for: condition)
            inputs[side] = LogicalPlan(.extend([condition]), [inputs[side]], columns: inputs[side].columns + [column])
            flags[condition] = column.expression
        }
        let replaced: LogicalPlan = plan.mapExpressions { value in
            TimedComparison.replacing(in: value) { flags[$0.condition] ?? $0.condition }
        }
        return try self.analyse(replaced.over(inputs).selecting(plan.columns), place)
    }

    /// Applies the other terms of a filter or an inner join first, so that fewer rows wait, or returns nil if it has none.
    private static func separatingTimedTerms(_ plan: LogicalPlan) -> LogicalPlan? {
        let terms: [Expression] = plan.expressions.flatMap(\.conjuncts)
        let timed: [Expression] = terms.filter { !TimedComparison.all(in: [$0]).isEmpty }
        var rest: LogicalPlan = plan
        switch plan.operation {
        case .filter where timed.count < terms.count:
            rest.operation = .filter(.all(terms.filter { !timed.contains($0) }))
            return rest.filtered(.all(timed))
        case .join(.inner, _):
            let later: [Expression] = timed.filter { term in !plan.inputs.contains { term.readsOnly($0.columnIDs) } }
            rest.operation = .join(.inner, condition: .all(terms.filter { !later.contains($0) }))
            return later.isEmpty ? nil : rest.filtered(.all(later))
        default: return nil
        }
    }

    private func flag(_ timed: TimedComparison, _ plan: LogicalPlan, _ place: Place) throws(QueryError) -> Node {
        let input: Node = try self.analyse(plan.input, place)
        // A comparison with a NULL bound is NULL, which only the search finds.
        let direct =
            timed.condition.contains { $0.literalValue == .null } ? [] : LifespanMethod.all(in: timed.condition)
        guard var method = direct.first ?? LifespanMethod.all(in: timed.againstClock).first else {
            throw Self.unfollowed(at: place.range)
        }
        method.flag = (plan.addedColumns[0], timed.condition)
        self.lineage.record(plan)
        self.followedComparisons.insert(timed.condition)
        return Node(plan, [input], place, .lifespan(method), input.facts.afterLifespan(at: place.range))
    }

    /// Throws if an operator has consumed a comparison without following it, which would then be evaluated only once.
    func checkFollowedComparisons() throws(QueryError) {
        var values: [Expression] = []
        for plan in self.rewritten.roots + self.rewritten.definitions.values {
            plan.forEach { values += $0.expressions }
        }
        for timed in TimedComparison.all(in: values) where !self.followedComparisons.contains(timed.condition) {
            throw Self.unfollowed(at: timed.condition.range)
        }
    }

    private static func unfollowed(at range: Range<Int>?) -> QueryError {
        let message: String = "this comparison with the current time cannot be updated as that time passes"
        return QueryError("unsupported", message, help: "move it to the WHERE clause", at: range)
    }
}
