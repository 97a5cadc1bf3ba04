internal import Columns
internal import Expressions

extension CostBasedRewrites {
    /// The maximum number of grouping sets or distinct argument lists that get stages of their own.
    static let branchLimit = 16

    /// Aggregates by all keys of the grouping sets first, so that groups are repeated for each set instead of rows.
    func aggregatingFinestSet(_ plan: LogicalPlan, _ keys: [Expression], _ calls: [AggregateCall]) -> LogicalPlan? {
        guard case .expand(let rows) = plan.input.operation, calls.allSatisfy(\.isSplittable),
            plan.input.expressions.allSatisfy({ $0.columnID != nil || $0.literalValue != nil }),
            keys.allSatisfy({ $0.columnID != nil }), self.applies(.groupingSets, to: plan)
        else { return nil }
        let input = plan.input.input
        let values = rows.map { Dictionary(zip(plan.input.columns.map(\.id), $0)) { first, _ in first } }
        let arguments = Set(calls.flatMap(\.expressions).flatMap(\.columnIDs))
        let sets = values.map { row in keys.map { $0.replacing(row) } }
        let finest = sets.flatMap(\.self).filter { $0.columnID != nil }.withoutDuplicates
        let groups = self.estimator.groupCount(of: finest, among: input.estimatedRows)
        guard !finest.isEmpty, values.allSatisfy({ row in arguments.allSatisfy { row[$0] == values[0][$0] } }),
            groups * Self.significantFactor <= input.estimatedRows || sets.contains(where: Set(finest).isSubset)
        else { return nil }
        var split = SplitAggregates(self.identifiers)
        for (column, call) in zip(plan.columns.suffix(calls.count), calls) {
            split.add(call.mapExpressions { $0.replacing(values[0]) }, as: column)
        }
        let grouping = self.identifiers.named(finest)
        let lower = self.improved(input.aggregated(by: grouping, split.lower))
        let renamed = Dictionary(zip(finest.compactMap(\.columnID), grouping.map(\.column))) { first, _ in first }
        let lists = sets.map { $0.map { $0.replacing(renamed) } }
        let isNumbered = keys.indices.contains { key in
            Set(sets.compactMap { $0[key].literalValue }).count == sets.count
        }
        if isNumbered, sets.count <= Self.branchLimit, groups * self.options.estimateScale >= StagePlanner.smallRowLimit
        {
            let branches = self.cascade(lists, from: lower, split.upper.map(\.call))
            return LogicalPlan(
                .unionAll,
                branches,
                columns: plan.columns.prefix(keys.count) + split.upper.map(\.column)
            )
            .extended(split.results)
        }
        let partials = split.upper.map { $0.call.arguments[0] }
        let columns = self.identifiers.named(keys + partials).map(\.column)
        let merges = zip(split.upper, columns.suffix(partials.count)).map {
            ($0.column, $0.call.merging($1.expression))
        }
        return LogicalPlan(.expand(lists.map { $0 + partials }), [lower], columns: columns)
            .aggregated(by: zip(plan.columns.prefix(keys.count), columns).map { ($0, $1.expression) }, merges)
            .extended(split.results)
    }

    /// Returns a union branch for each set, which is computed from the last and so the smallest set that contains it.
    private func cascade(_ sets: [[Expression]], from finest: LogicalPlan, _ merges: [AggregateCall]) -> [LogicalPlan] {
        let partials = merges.map { $0.arguments[0] }
        let keySets = sets.map { $0.filter { $0.columnID != nil }.withoutDuplicates }
        let all = keySets.flatMap(\.self).withoutDuplicates
        // The columns of each level are its keys followed by the partial results.
        var levels = [
            (keys: all, plan: self.reusable(finest.projected(self.identifiers.named(all + partials)), as: "groups"))
        ]
        func read(_ keys: [Expression]) -> (plan: LogicalPlan, keys: [Int: PlanColumn], partials: [Expression]) {
            let level = levels.last { Set(keys).isSubset(of: $0.keys) } ?? levels[0]
            let plan = level.plan.copy(self.identifiers)
            let columns = Dictionary(zip(level.keys.compactMap(\.columnID), plan.columns)) { first, _ in first }
            return (plan, columns, plan.columns.suffix(merges.count).map(\.expression))
        }
        for keys in keySets.sorted(by: { $0.count > $1.count })
        where !levels.contains(where: { Set($0.keys) == Set(keys) }) {
            let parent = read(keys)
            // A constant key keeps the result empty if the input is empty.
            let grouping = self.identifiers.named(keys.isEmpty ? [.bigint(0)] : keys.map { $0.replacing(parent.keys) })
            let calls = zip(self.identifiers.named(parent.partials), merges).map { ($0.column, $1.merging($0.value)) }
            levels.append((keys, self.reusable(parent.plan.aggregated(by: grouping, calls), as: "groups")))
        }
        return zip(sets, keySets).map { set, keys in
            let level = read(keys)
            return level.plan.projected(self.identifiers.named(set.map { $0.replacing(level.keys) } + level.partials))
        }
    }
}
