/// The plans that a query computes once and reads several times.
final class SharedPlans {
    let identifiers: PlanIdentifiers

    /// The current definition of each ``SharedPlan``, by ID.
    var definitions: [Int: LogicalPlan] = [:]

    init(_ identifiers: PlanIdentifiers) {
        self.identifiers = identifiers
    }

    /// Registers a plan that is not correlated, and returns a reference with the same columns to use in its place.
    func share(_ plan: LogicalPlan, as name: String) -> LogicalPlan {
        let copy = plan.copy(self.identifiers)
        let definition = copy.projected(copy.columns.map { ($0, $0.expression) })
        let shared = self.identifiers.makeShared(name, definition)
        self.definitions[shared.id] = definition
        return LogicalPlan(.shared(shared), columns: plan.columns)
    }

    /// Returns the identifiers of the plans that the roots use, in dependency order.
    func order(below roots: [LogicalPlan]) -> [Int] {
        var (order, seen) = ([Int](), Set<Int>())
        func visit(_ root: LogicalPlan) {
            root.forEach { plan in
                guard case .shared(let shared) = plan.operation, seen.insert(shared.id).inserted else { return }
                if let definition = self.definitions[shared.id] { visit(definition) }
                order.append(shared.id)
            }
        }
        roots.forEach(visit)
        return order
    }

    /// Applies a rewrite to every shared plan and then to the roots.
    func rewrite(_ roots: inout [LogicalPlan], with transform: (LogicalPlan) -> LogicalPlan) {
        for id in self.order(below: roots) {
            let rewritten = self.definitions[id].map(transform)
            self.definitions[id] = rewritten
        }
        roots = roots.map(transform)
    }
}
