internal import Columns
internal import Expressions
internal import QueryPlan

extension Binder {
    /// Warns if a plan does more with an opaque value than to copy it or to test it for NULL.
    func warnOfOpaqueValues(in plan: LogicalPlan) {
        var search = OpaqueSearch()
        search.visit(plan)
        guard let use = search.uses.first, let id = use.columnID else { return }
        let name = self.context.identifiers.names[id]
        let message =
            "'\(name)' is compared, processed and ordered as text, although its type in PostgreSQL has its own rules, "
            + "so the result may differ"
        let help =
            use.type.isNested
            ? "cast the array to text[] in the table's option query, to use the text of its elements"
            : "write x || '' to use the text of a value x, or lower(x || '') to ignore case as citext does"
        self.warn(QueryError("text-semantics", message, help: help, at: use.range))
    }
}

/// A search that follows opaque columns through the operators that copy them.
private struct OpaqueSearch {
    var columns: Set<Int> = []
    var sharedPlans: Set<Int> = []
    var uses: [Expression] = []

    private func isOpaque(_ value: Expression) -> Bool { value.columnID.map(self.columns.contains) ?? false }

    private mutating func copy(_ values: [Expression], to outputs: [PlanColumn]) {
        for (value, output) in zip(values, outputs) {
            if self.isOpaque(value) { self.columns.insert(output.id) } else { self.use(value) }
        }
    }

    private mutating func use(_ value: Expression) {
        if self.isOpaque(value) { return self.uses.append(value) }
        let isConversion = value.kind == .call("||") && value.arguments.last?.stringValue == ""
        for argument in value.arguments where argument.columnID == nil || !(isConversion || value.kind == .isNull) {
            self.use(argument)
        }
    }

    mutating func visit(_ plan: LogicalPlan) {
        for input in plan.inputs { self.visit(input) }
        defer { self.columns.formUnion(plan.columns.lazy.filter { $0.details.modifier == .opaque }.map(\.id)) }
        switch plan.operation {
        case .project(let values): self.copy(values, to: plan.columns)
        case .extend(let values): self.copy(values, to: plan.addedColumns)
        case .unionAll, .recursion:
            for input in plan.inputs { self.copy(input.columns.map(\.expression), to: plan.columns) }
        case .shared(let shared):
            if self.sharedPlans.insert(shared.id).inserted { self.visit(shared.plan) }
            self.copy(shared.plan.columns.map(\.expression), to: plan.columns)
        default: for value in self.columns.isEmpty ? [] : plan.expressions { self.use(value) }
        }
    }
}
