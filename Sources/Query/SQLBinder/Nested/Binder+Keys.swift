internal import Columns
internal import Expressions
internal import QueryPlan

/// The rewriting of comparisons for values that can be equal although their bytes differ.
///
/// These are JSON values of a known shape or in the PostgreSQL dialect, and nested values that contain maps,
/// intervals or JSON.
extension Binder {
    /// The aggregates whose result shows that PostgreSQL removes duplicates by sorting.
    private static let listingAggregates: Set = ["array_agg", "string_agg", "json_agg"]

    private func isJSONB(_ value: Expression) -> Bool {
        value.type == .json && self.dialect == .postgres && self.shape(of: value) == nil
    }

    private func needsKey(_ value: Expression) -> Bool {
        guard value.type == .json else { return value.type.isNested && value.equalityKey.kind != value.kind }
        return self.isJSONB(value) || self.shape(of: value) != nil && self.usesGeneration(2)
    }

    private func key(_ value: Expression) -> Expression {
        self.isJSONB(value) ? value.jsonbKey : self.needsKey(value) ? value.equalityKey : value
    }

    private func key(_ key: SortKey) -> SortKey {
        key.mapExpression { value in
            let typed = self.typedValue(value)
            // `ORDER BY ALL` also sorts JSON values that cannot be ordered by value.
            guard typed.type.isNested, !typed.type.contains(where: { $0 == .json }) else { return value }
            return typed.equalityKey
        }
    }

    func comparingByValue(_ value: Expression) -> Expression {
        var result = value
        for index in value.arguments.indices { result.arguments[index] = self.comparingByValue(value.arguments[index]) }
        switch value.kind {
        case .compare(let test) where test != .equal && test != .notEqual && value.arguments.allSatisfy(self.isJSONB):
            let keys = result.arguments.map(\.jsonbKey)
            result.arguments = [.nested("jsonb_cmp", keys, .bigint, at: value.range), .bigint(0)]
        case .call("nullif") where value.arguments.allSatisfy(self.isJSONB):
            result.arguments = result.arguments.map(\.jsonbKey)
        case .compare, .isSame, .inList:
            guard value.arguments.contains(where: self.needsKey) else { break }
            let areJSONB = value.arguments.allSatisfy(self.isJSONB)
            result.arguments = result.arguments.map { areJSONB ? $0.jsonbKey : $0.equalityKey }
        default: break
        }
        return result
    }

    /// Returns a plan that compares, groups and sorts by keys; shared plans were rewritten when they were bound.
    func comparingByValue(in plan: LogicalPlan) -> LogicalPlan {
        guard
            self.nested.hasShapes || self.nested.needsPostgresKeys || self.context.identifiers.neededGeneration > 1
        else { return plan }
        return self.withKeys(plan).rewritten { self.comparingByValue($0) }
    }

    private func withKeys(_ plan: LogicalPlan) -> LogicalPlan {
        var plan = plan
        plan.inputs = plan.inputs.map(self.withKeys)
        switch plan.operation {
        case .values(let rows): plan.operation = .values(rows.map { $0.map { self.comparingByValue($0) } })
        case .sort(let keys): plan.operation = .sort(keys.map(self.key))
        case .window(var window):
            window.partition = window.partition.map(self.key)
            window.order = window.order.map(self.key)
            plan.operation = .window(window)
        case .aggregate(let keys, let calls): return self.grouped(plan, by: keys, calls.map(self.withKeys))
        default: break
        }
        return plan
    }

    private func withKeys(_ call: AggregateCall) -> AggregateCall {
        var call = call
        let isDistinct = call.isDistinct || call.function == "approx_count_distinct"
        if isDistinct, call.order.isEmpty, self.dialect == .postgres, Self.listingAggregates.contains(call.function) {
            call.order = [SortKey(call.arguments[0])]
        }
        if isDistinct { call.arguments = call.arguments.map(self.key) }
        call.order = call.order.map { call.isDistinct ? $0.mapExpression(self.key) : self.key($0) }
        return call
    }

    /// Groups by keys, and outputs one of the original values of each group.
    private func grouped(_ plan: LogicalPlan, by values: [Expression], _ calls: [AggregateCall]) -> LogicalPlan {
        var (result, calls) = (plan, calls)
        for (position, value) in values.enumerated() where self.needsKey(value) {
            calls.append(AggregateCall("any_value", [value], type: value.type))
            result.columns.append(plan.columns[position])
            result.columns[position] = self.makeColumn(self.name(of: plan.columns[position].id), value.type)
        }
        result.operation = .aggregate(keys: values.map(self.key), calls: calls)
        return result.columns.count == plan.columns.count ? result : result.selecting(plan.columns)
    }
}
