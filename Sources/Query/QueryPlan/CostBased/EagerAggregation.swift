internal import Columns
internal import Expressions

extension CostBasedRewrites {
    /// The cost of shuffling and merging one group, where 1 is the cost of joining a row or of hashing an integer key.
    static let groupCost = 20.0

    /// The number of groups above which a hash table no longer fits in the cache.
    private static let cachedGroupLimit = 32_000.0

    /// Aggregates the input of a join that provides all arguments, if that greatly reduces the work above it.
    ///
    /// Source: Yan and Larson, "Eager Aggregation and Lazy Aggregation", VLDB 1995.
    func aggregatingBelowJoins(_ plan: LogicalPlan, _ keys: [Expression], _ original: [AggregateCall]) -> LogicalPlan? {
        let calls = original.map(\.withCaseAsFilter)
        // The arguments are also evaluated for rows that the joins would have removed.
        guard calls.allSatisfy({ $0.isSplittable && !$0.arguments.contains(where: \.canFail) && !$0.canOverflow }),
            self.applies(.eagerAggregation, to: plan),
            let (path, needed) = self.cheapestPosition(below: plan, keys, calls),
            let input = path.last.map({ $0.plan.inputs[$0.side] })
        else { return nil }
        var split = SplitAggregates(self.identifiers)
        let grouping = self.identifiers.named(needed.map(\.expression))
        let renamed = Dictionary(zip(needed.map(\.id), grouping.map(\.column))) { first, _ in first }
        for (column, var call) in zip(plan.columns.suffix(calls.count), calls) {
            let filter = call.filter(unavailableIn: input.columnIDs)
            if filter != nil { call.filter = nil }
            split.add(call, as: column, upperFilter: filter?.replacing(renamed))
        }
        let joined = path.reversed().reduce(input.aggregated(by: grouping, split.lower)) { below, step in
            var inputs = step.plan.inputs
            inputs[step.side] = below
            return step.plan.mapExpressions { $0.replacing(renamed) }.over(inputs)
        }
        return joined.aggregated(by: zip(plan.columns, keys).map { ($0, $1.replacing(renamed)) }, split.upper).extended(
            split.results
        )
    }

    /// The operators between two aggregates, each with the index of the input that leads to the lower one.
    private typealias Path = [(plan: LogicalPlan, side: Int)]

    private func cheapestPosition(
        below plan: LogicalPlan,
        _ keys: [Expression],
        _ calls: [AggregateCall]
    ) -> (Path, keys: [PlanColumn])? {
        let arguments = Set(calls.flatMap(\.arguments).flatMap(\.columnIDs))
        var (node, path, read) = (plan.input, Path(), Set(keys.flatMap(\.columnIDs)))
        var costAbove = self.cost(ofGrouping: node, by: keys, width: calls.count + 3 * calls.count { $0.filter != nil })
        var (best, bestSaving, isBelowJoin): ((Path, keys: [PlanColumn])?, Double, Bool) = (nil, 0, false)
        while node.expressions.allSatisfy(\.isRepeatable) {
            let sides: [Int] =
                switch node.operation {
                case .join(.inner, _): node.input.estimatedRows < node.inputs[1].estimatedRows ? [1, 0] : [0, 1]
                case .join(.left, _), .join(.semi, _), .join(.anti, _), .filter, .extend: [0]
                default: []
                }
            guard let side = sides.first(where: { arguments.isSubset(of: node.inputs[$0].columnIDs) }) else { break }
            path.append((node, side))
            read.formUnion(node.readColumnIDs)
            costAbove += node.estimatedRows * Double(max(node.readColumnIDs.count, 2)) / 2
            isBelowJoin = isBelowJoin || node.inputs.count > 1
            node = node.inputs[side]
            let ids = node.columnIDs
            let needed = read.union(calls.compactMap { $0.filter(unavailableIn: ids) }.flatMap(\.columnIDs))
            let columns = node.columns.filter { needed.contains($0.id) }
            guard isBelowJoin, !columns.isEmpty, columns.allSatisfy(\.type.hasCanonicalValues) else { continue }
            let groups = self.estimator.groupCount(of: columns.map(\.expression), among: node.estimatedRows)
            let width =
                Set(calls.map(\.arguments)).count + 4 * calls.count { $0.filter != $0.filter(unavailableIn: ids) }
            let cost =
                self.cost(ofGrouping: node, by: columns.map(\.expression), width: width) + groups * Self.groupCost
            // A quarter of the cost is a margin for wrong estimates.
            let saving = costAbove * (0.75 - groups / node.estimatedRows) - cost
            if saving > bestSaving { (best, bestSaving) = ((path, columns), saving) }
        }
        return best
    }

    private func cost(ofGrouping input: LogicalPlan, by keys: [Expression], width: Int) -> Double {
        let isCached = self.estimator.groupCount(of: keys, among: input.estimatedRows) <= Self.cachedGroupLimit
        let keyCost = keys.reduce(isCached ? 0.0 : 4.0) { $0 + ($1.type.storage == .bytes ? 3 : 1) }
        return input.estimatedRows * (keyCost + Double(width) / 2)
    }
}

extension AggregateCall {
    /// The call with an argument `CASE WHEN c THEN x END` turned into `x` and `FILTER (WHERE c)`.
    fileprivate var withCaseAsFilter: AggregateCall {
        guard self.isSplittable, self.filter == nil, let value = self.arguments.first, value.kind == .conditional,
            value.arguments.count == 3, value.arguments[2].literalValue == .null
        else { return self }
        var call = self
        (call.filter, call.arguments) = (value.arguments[0], [value.arguments[1]])
        return call
    }

    /// Whether a sum of a realistic number of rows can exceed the highest precision.
    fileprivate var canOverflow: Bool {
        guard ["sum", "avg"].contains(self.function), case .decimal(let precision, _) = self.arguments[0].type else {
            return false
        }
        return precision > SQLType.precisionLimit - 4
    }

    /// Returns the filter if it cannot be evaluated safely over the given columns.
    fileprivate func filter(unavailableIn ids: Set<Int>) -> Expression? {
        self.filter.flatMap { $0.readsOnly(ids) && !$0.canFail ? nil : $0 }
    }
}
