internal import Columns
internal import Expressions
internal import QueryPlan

extension Binder {
    /// Refuses a plan that would apply the rules of text to an opaque value, if its own rules may differ.
    func checkOpaqueValues(in plan: LogicalPlan) {
        var search = OpaqueSearch()
        search.visit(plan)
        guard let use = search.uses.first, let id = use.columnIDs.filter({ search.columns[$0] != nil }).min() else {
            return
        }
        let name = self.context.identifiers.names[id]
        let message = "'\(name)' would be processed as text here, although its type in PostgreSQL has its own rules"
        let help =
            use.type.isNested
            ? "cast the array to text[] in the table's option query, to use the text of its elements"
            : search.columns[id] == .caseless
                ? "write lower(\(name)) or ILIKE to ignore case as citext does, or \(name)::TEXT to distinguish it"
                : "write \(name)::TEXT to use its text, or convert it in the table's option query"
        self.doubt(QueryError("text-semantics", message, help: help, at: use.range))
    }
}

/// A search that follows opaque columns through the operators that copy them.
private struct OpaqueSearch {
    /// The functions that give the same result for `citext` as for text.
    private static let plainFunctions: Set<String> = [
        "lower", "upper", "length", "char_length", "||", "concat", "concat_ws", "substring", "substr", "left", "right",
        "trim", "btrim", "ltrim", "rtrim", "md5", "ilike",
    ]

    /// The functions that search `citext` without regard to case, which matters only if they search for a letter.
    private static let searches: Set<String> = ["split_part", "strpos", "replace", "like"]

    private static let copyingCalls: Set<String> = ["lag", "lead", "first_value", "last_value", "nth_value"]

    var columns: [Int: TextRules] = [:]
    var sharedPlans: Set<Int> = []
    var uses: [Expression] = []

    /// Returns the rules of an opaque column, or of a choice among such columns.
    private func rules(of value: Expression) -> TextRules? {
        if let id = value.columnID { return self.columns[id] }
        guard [.coalesce, .conditional].contains(value.kind), case .opaque(let rules) = value.modifier else {
            return nil
        }
        return rules
    }

    /// Examines a value that may be opaque.
    private mutating func pass(_ value: Expression) {
        guard self.rules(of: value) != nil else { return self.use(value) }
        for argument in value.arguments { self.pass(argument) }
    }

    private static func ignoresCase(_ value: Expression) -> Bool {
        guard case .call(let name) = value.kind else { return false }
        guard Self.searches.contains(name) else { return Self.plainFunctions.contains(name) }
        return value.arguments.dropFirst().first?.stringValue?.contains(where: \.isCased) == false
    }

    private mutating func copy(_ values: [Expression], to outputs: [PlanColumn]) {
        for (value, output) in zip(values, outputs) {
            self.pass(value)
            if let rules = self.rules(of: value) { self.columns[output.id] = rules }
        }
    }

    private mutating func use(_ value: Expression) {
        if self.rules(of: value) != nil { return self.uses.append(value) }
        let isConversion = value.kind == .call("||") && value.arguments.last?.stringValue == ""
        // A literal can have another spelling than the database prints.
        let isEquality: Bool =
            [.compare(.equal), .compare(.notEqual)].contains(value.kind)
            && value.arguments.allSatisfy { self.rules(of: $0) == .canonical }
        let isPlain: Bool = Self.ignoresCase(value)
        for argument in value.arguments {
            let isExact: Bool =
                isConversion || isEquality || value.kind == .isNull || isPlain && self.rules(of: argument) == .caseless
            if isExact { self.pass(argument) } else { self.use(argument) }
        }
    }

    private mutating func aggregate(_ keys: [Expression], _ calls: [AggregateCall], to outputs: [PlanColumn]) {
        for (key, output) in zip(keys, outputs) {
            if self.rules(of: key) == .canonical { self.copy([key], to: [output]) } else { self.use(key) }
        }
        for call in calls {
            for key in call.order.map(\.expression) + [call.filter].compactMap(\.self) { self.use(key) }
            for value in call.arguments {
                let rules: TextRules? = self.rules(of: value)
                let isExact: Bool = call.function == "count" || call.function == "string_agg" && rules == .caseless
                if isExact, !call.isDistinct || rules == .canonical { self.pass(value) } else { self.use(value) }
            }
        }
    }

    private mutating func window(_ window: WindowSpecification, to outputs: [PlanColumn]) {
        for key in window.partition where self.rules(of: key) != .canonical { self.use(key) }
        for key in window.order { self.use(key.expression) }
        for (call, output) in zip(window.calls, outputs) {
            var values: ArraySlice<Expression> = call.expressions[...]
            if Self.copyingCalls.contains(call.call.function), let value = values.popFirst() {
                self.copy([value], to: [output])
                // A default can have another spelling than the database prints.
                if values.count > 1, self.columns[output.id] == .canonical { self.use(value) }
            } else if call.call.function == "count", !call.call.isDistinct, let value = values.popFirst() {
                self.pass(value)
            }
            for value in values { self.use(value) }
        }
    }

    private mutating func unite(_ plan: LogicalPlan) {
        for input in plan.inputs { self.copy(input.columns.map(\.expression), to: plan.columns) }
        for (position, column) in plan.columns.enumerated() where self.columns[column.id] == .canonical {
            if plan.inputs.contains(where: { self.columns[$0.columns[position].id] != .canonical }) {
                self.columns[column.id] = .unknown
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
        case .window(let window): self.window(window, to: plan.columns.suffix(window.calls.count))
        case .unionAll: self.unite(plan)
        case .recursion(let recursion):
            self.unite(plan)
            for value in plan.columns.map(\.expression)
            where recursion.isDistinct && self.rules(of: value) != .canonical {
                self.use(value)
            }
        case .shared(let shared):
            if self.sharedPlans.insert(shared.id).inserted { self.visit(shared.plan) }
            self.copy(shared.plan.columns.map(\.expression), to: plan.columns)
        default: for value in self.columns.isEmpty ? [] : plan.expressions { self.use(value) }
        }
    }
}
