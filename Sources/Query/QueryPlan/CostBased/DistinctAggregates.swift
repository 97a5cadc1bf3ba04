internal import Columns
internal import Expressions

extension CostBasedRewrites {
    private typealias NamedCall = (column: PlanColumn, call: AggregateCall)

    /// The number of scans up to which workers parse a file again, instead of exchanging its rows for each of them.
    private static let scanLimit = 3

    /// Deduplicates each list of `DISTINCT` arguments in a narrow hash table of its own, and combines the results.
    func separatingDistinct(_ plan: LogicalPlan, _ keys: [Expression], _ calls: [AggregateCall]) -> LogicalPlan? {
        let all: [NamedCall] = Array(zip(plan.columns.suffix(calls.count), calls))
        let plain = all.filter { !$0.call.isDistinct }
        var sets: [DistinctLowering.DistinctSet] = []
        for call in calls where call.isDistinct && !sets.contains(.init(call)) { sets.append(.init(call)) }
        guard sets.count <= Self.branchLimit, sets.allSatisfy({ !$0.values.isEmpty }),
            self.applies(.distinctAggregates, to: plan)
        else { return nil }
        let (extended, columns) = self.computing(keys, over: plan.input)
        // A second scan is cheaper than carrying the other calls through a large table of distinct values.
        if sets.count == 1, sets[0].filter == nil,
            plain.isEmpty || (plain.allSatisfy(\.call.isSplittable) && !extended.isCheapToRepeat)
        {
            return self.aggregatingTwice(plan.input, by: Array(zip(plan.columns, keys)), all)
        }
        guard plain.allSatisfy({ $0.call.ignoresOrder }) || extended.isCheapToRepeat else { return nil }
        let scansAgain =
            self.options.adapts && sets.count + min(plain.count, 1) <= Self.scanLimit && extended.isNarrowScan
        let input = scansAgain ? extended : self.reusable(extended, as: "aggregated rows")
        var parts = sets.map { set in
            (filter: set.filter, calls: all.filter { $0.call.isDistinct && .init($0.call) == set })
        }
        // At least one branch must produce every group.
        if !plain.isEmpty || (!keys.isEmpty && sets.allSatisfy { $0.filter != nil }) { parts.append((nil, plain)) }
        let branches = parts.map { part -> LogicalPlan in
            let (copy, renamed) = self.identifiers.copy(input.filtered(part.filter ?? .always))
            let grouping = self.identifiers.named(columns.map { $0.replacing(renamed) })
            let own: [NamedCall] = part.calls.map {
                (self.identifiers.makeCopy(of: $0), $1.mapExpressions { $0.replacing(renamed) })
            }
            let results = all.map { column, _ in
                part.calls.firstIndex { $0.column == column }.map { own[$0].column.expression }
                    ?? .literal(.null, column.type)
            }
            return self.aggregatingTwice(self.ordering.rewrite(copy), by: grouping, own)
                .projected(self.identifiers.named(grouping.map(\.column.expression) + results))
        }
        let union = LogicalPlan(.unionAll, branches, columns: plan.columns.map(self.identifiers.makeCopy))
        let picks: [NamedCall] = union.columns.suffix(calls.count).map {
            (self.identifiers.makeCopy(of: $0), AggregateCall("any_value", [$0.expression], type: $0.type))
        }
        return union.aggregated(
            by: zip(plan.columns.prefix(keys.count), union.columns).map { ($0, $1.expression) },
            picks
        )
        .extended(zip(all, picks).map { ($0.column, $0.call.result(from: $1.column)) })
    }

    /// Plans calls with at most one list of `DISTINCT` arguments, whose filter has been applied to the input.
    private func aggregatingTwice(
        _ input: LogicalPlan,
        by keys: [(column: PlanColumn, value: Expression)],
        _ calls: [NamedCall]
    ) -> LogicalPlan {
        guard let distinct = calls.first(where: \.call.isDistinct) else { return input.aggregated(by: keys, calls) }
        let grouping = self.identifiers.named(
            (keys.map(\.value) + DistinctLowering.DistinctSet(distinct.call).values).withoutDuplicates
        )
        func grouped(_ value: Expression) -> Expression {
            grouping.first { $0.value == value }?.column.expression ?? value
        }
        var split = SplitAggregates(self.identifiers)
        for (column, call) in calls {
            if call.isDistinct {
                split.upper.append(
                    (
                        column,
                        DistinctLowering.withoutDistinct(call, filter: nil) {
                            $0.literalValue == nil ? grouped($0) : $0
                        }
                    )
                )
            } else {
                split.add(call, as: column)
            }
        }
        return self.improved(input.aggregated(by: grouping, split.lower))
            .aggregated(by: keys.map { ($0.column, grouped($0.value)) }, split.upper).extended(split.results)
    }
}

extension LogicalPlan {
    /// The number of columns up to which parsing a record costs about as much as sending some of them to a worker.
    private static let narrowFieldLimit = 12

    fileprivate var isNarrowScan: Bool {
        switch self.operation {
        case .scan(let table, _): table.canBeScannedAgain && table.fields.count <= Self.narrowFieldLimit
        case .extend(let values): values.allSatisfy(\.isCheap) && self.input.isNarrowScan
        default: false
        }
    }
}
