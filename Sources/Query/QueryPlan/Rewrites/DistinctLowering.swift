internal import Columns
internal import Expressions

/// The rewrite that replaces `DISTINCT` in aggregate calls with a second aggregate, which can be partitioned and spilled.
///
/// The lower aggregate also groups by the distinct arguments. If the calls need different sets of rows, each input row
/// is repeated once for each set, with a number that identifies the set.
struct DistinctLowering {
    let identifiers: PlanIdentifiers

    /// The arguments and filter of a `DISTINCT` aggregate call.
    struct DistinctSet: Hashable {
        let values: [Expression]
        let filter: Expression?

        init(_ call: AggregateCall) {
            self.values =
                (call.arguments + call.order.map(\.expression)).filter { $0.literalValue == nil }.withoutDuplicates
            self.filter = call.filter
        }
    }

    func lower(_ plan: LogicalPlan) -> LogicalPlan {
        guard case .aggregate(let keys, let calls) = plan.operation, calls.contains(where: \.isDistinct) else {
            return plan
        }
        var sets: [DistinctSet] = []
        for call in calls where call.isDistinct && !sets.contains(DistinctSet(call)) { sets.append(DistinctSet(call)) }
        guard sets.count == 1, sets[0].filter == nil, !sets[0].values.isEmpty, calls.allSatisfy(\.isDistinct) else {
            return self.expanded(plan, keys, calls, sets)
        }
        let lower = (keys + sets[0].values).withoutDuplicates.map {
            (column: self.identifiers.makeColumn(for: $0), value: $0)
        }
        func column(_ value: Expression) -> Expression { lower.first { $0.value == value }?.column.expression ?? value }
        let upper = calls.map { Self.withoutDistinct($0, filter: nil) { $0.literalValue == nil ? column($0) : $0 } }
        return LogicalPlan(
            .aggregate(keys: keys.map(column), calls: upper),
            [plan.input.aggregated(by: lower)],
            columns: plan.columns
        )
    }

    static func withoutDistinct(
        _ call: AggregateCall,
        filter: Expression?,
        _ transform: (Expression) -> Expression
    ) -> AggregateCall {
        var plain = call.mapExpressions(transform)
        plain.isDistinct = false
        plain.filter = filter
        return plain
    }

    private func expanded(
        _ plan: LogicalPlan,
        _ keys: [Expression],
        _ calls: [AggregateCall],
        _ sets: [DistinctSet]
    ) -> LogicalPlan {
        let plain = calls.filter { !$0.isDistinct }
        let read = plain.flatMap(\.expressions).reduce(into: Set<Int>()) { $1.addColumnIDs(to: &$0) }
        let passed = plan.input.columns.filter { read.contains($0.id) }
        let rows = Self.rows(keys: keys, sets: sets, passed: passed, hasPlainCalls: !plain.isEmpty)
        let columns = rows[0].map { self.identifiers.makeColumn("distinct", $0.type) }
        let inputs = Dictionary(zip(passed.map(\.id), columns.suffix(passed.count))) { first, _ in first }
        let grouping = columns.dropLast(passed.count).map {
            (column: self.identifiers.makeCopy(of: $0), value: $0.expression)
        }
        let number = grouping[keys.count].column.expression
        var lower: [(column: PlanColumn, call: AggregateCall)] = []
        let upper = calls.map { call in
            guard call.isDistinct, let index = sets.firstIndex(of: DistinctSet(call)) else {
                var partial = call.mapExpressions { $0.replacing(inputs) }
                partial.filter = .all(
                    [.equal(columns[keys.count].expression, .bigint(0))] + (partial.filter?.conjuncts ?? [])
                )
                let column = self.identifiers.makeColumn(call.function, call.type)
                lower.append((column, partial))
                var pick = AggregateCall("any_value", [column.expression], type: call.type)
                pick.filter = .equal(number, .bigint(0))
                return pick
            }
            let first = sets[..<index].reduce(keys.count + 1) { $0 + $1.values.count }
            return Self.withoutDistinct(call, filter: .equal(number, .bigint(index + 1))) { value in
                sets[index].values.firstIndex(of: value).map { grouping[first + $0].column.expression } ?? value
            }
        }
        let results = plan.columns.suffix(calls.count).map { (final: $0, raw: self.identifiers.makeCopy(of: $0)) }
        return LogicalPlan(.expand(rows), plan.inputs, columns: columns)
            .aggregated(by: grouping, lower)
            .aggregated(
                by: zip(plan.columns.prefix(keys.count), grouping).map { ($0, $1.column.expression) },
                Array(zip(results.map(\.raw), upper))
            )
            .extended(zip(results, calls).map { ($0.final, $1.result(from: $0.raw)) })
    }

    /// Returns the expansion of an input row, with one copy per `DISTINCT` set.
    ///
    /// Each copy contains the keys, the set number, the values of all sets, and the pass-through columns. Calls without
    /// `DISTINCT` use set number 0. The set number is NULL if the set's filter rejects the row.
    private static func rows(
        keys: [Expression],
        sets: [DistinctSet],
        passed: [PlanColumn],
        hasPlainCalls: Bool
    ) -> [[Expression]] {
        ((hasPlainCalls ? 0 : 1)...sets.count).map { number in
            func selected(_ value: Expression, isUsed: Bool = true) -> Expression {
                let null = Expression.literal(.null, value.type)
                guard isUsed else { return null }
                guard number > 0, let filter = sets[number - 1].filter else { return value }
                return Expression(.conditional, [filter, value, null], type: value.type)
            }
            let values = sets.enumerated().flatMap { index, set in
                set.values.map { selected($0, isUsed: index + 1 == number) }
            }
            return keys + [selected(.bigint(number))] + values
                + passed.map { selected($0.expression, isUsed: number == 0) }
        }
    }
}
