internal import Columns
internal import Expressions
internal import QueryPlan

extension Binder {
    /// Refuses a plan that would apply the rules of text to an opaque value, if its own rules may differ.
    func checkOpaqueValues(in plan: LogicalPlan) {
        var search = OpaqueSearch()
        search.visit(plan)
        guard let use = search.uses.first, let id = use.columnID else { return }
        let name = self.context.identifiers.names[id]
        let message = "'\(name)' would be processed as text here, although its type in PostgreSQL has its own rules"
        let help =
            use.type.isNested
            ? "cast the array to text[] in the table's option query, to use the text of its elements"
            : search.columns[id] == .caseless
                ? "write lower(\(name)) to ignore case as citext does, or \(name)::TEXT to distinguish it"
                : "write \(name)::TEXT to use its text, or convert it in the table's option query"
        self.doubt(QueryError("text-semantics", message, help: help, at: use.range))
    }
}

/// A search that follows opaque columns through the operators that copy them.
private struct OpaqueSearch {
    /// The functions that give the same result for `citext` as for text.
    private static let plainFunctions: Set<String> = [
        "lower", "upper", "length", "char_length", "||", "concat", "concat_ws", "substring", "substr", "left", "right",
        "trim", "ltrim", "rtrim", "md5", "ilike",
    ]

    var columns: [Int: TextRules] = [:]
    var sharedPlans: Set<Int> = []
    var uses: [Expression] = []

    private func rules(of value: Expression) -> TextRules? { value.columnID.flatMap { self.columns[$0] } }

    private mutating func copy(_ values: [Expression], to outputs: [PlanColumn]) {
        for (value, output) in zip(values, outputs) {
            if let rules = self.rules(of: value) { self.columns[output.id] = rules } else { self.use(value) }
        }
    }

    private mutating func use(_ value: Expression) {
        if self.rules(of: value) != nil { return self.uses.append(value) }
        let isConversion = value.kind == .call("||") && value.arguments.last?.stringValue == ""
        // A literal can have another spelling than the database prints.
        let isEquality: Bool =
            [.compare(.equal), .compare(.notEqual)].contains(value.kind)
            && value.arguments.allSatisfy { self.rules(of: $0) == .canonical }
        let isPlain: Bool = if case .call(let name) = value.kind { Self.plainFunctions.contains(name) } else { false }
        for argument in value.arguments {
            let isExact: Bool =
                isConversion || isEquality || value.kind == .isNull || isPlain && self.rules(of: argument) == .caseless
            if argument.columnID == nil || !isExact { self.use(argument) }
        }
    }

    private mutating func aggregate(_ keys: [Expression], _ calls: [AggregateCall], to outputs: [PlanColumn]) {
        for (key, output) in zip(keys, outputs) {
            if self.rules(of: key) == .canonical { self.copy([key], to: [output]) } else { self.use(key) }
        }
        for call in calls {
            for value in call.expressions {
                let rules: TextRules? = call.function == "count" ? self.rules(of: value) : nil
                if rules == nil || call.isDistinct && rules != .canonical { self.use(value) }
            }
        }
    }

    mutating func visit(_ plan: LogicalPlan) {
        for input in plan.inputs { self.visit(input) }
        defer {
            for column in plan.columns {
                if case .opaque(let rules) = column.details.modifier { self.columns[column.id] = rules }
            }
        }
        switch plan.operation {
        case .project(let values): self.copy(values, to: plan.columns)
        case .extend(let values): self.copy(values, to: plan.addedColumns)
        case .aggregate(let keys, let calls): self.aggregate(keys, calls, to: plan.columns)
        case .unionAll, .recursion:
            for input in plan.inputs { self.copy(input.columns.map(\.expression), to: plan.columns) }
        case .shared(let shared):
            if self.sharedPlans.insert(shared.id).inserted { self.visit(shared.plan) }
            self.copy(shared.plan.columns.map(\.expression), to: plan.columns)
        default: for value in self.columns.isEmpty ? [] : plan.expressions { self.use(value) }
        }
    }
}
