internal import Columns
internal import Expressions

/// The rewrite that counts the distinct values of a window frame without collecting them for each row.
///
/// The binder writes such a count as the length of a list, because streams before planner generation 7 store that.
enum DistinctFrames {
    /// Returns whether the plan counts the distinct elements of a window function's result.
    static func applies(to root: LogicalPlan) -> Bool {
        var (results, isFound): (Set<Int>, Bool) = ([], false)
        root.forEach { if case .window = $0.operation { results.formUnion($0.addedColumns.map(\.id)) } }
        guard !results.isEmpty else { return false }
        func counts(_ value: Expression) -> Bool { value.countedList.map { results.contains($0.column) } == true }
        root.forEach { plan in isFound = isFound || plan.expressions.contains { $0.contains(where: counts) } }
        return isFound
    }

    static func rewrite(_ root: LogicalPlan, identifiers: PlanIdentifiers) -> LogicalPlan {
        var counts: [CountedList: PlanColumn] = [:]
        func collect(_ value: Expression) {
            guard let list = value.countedList else { return value.arguments.forEach(collect) }
            counts[list] = counts[list] ?? identifiers.makeColumn(identifiers.names[list.column], .bigint)
        }
        root.forEach { $0.expressions.forEach(collect) }
        guard !counts.isEmpty else { return root }
        func rewrite(_ original: LogicalPlan) -> LogicalPlan {
            var plan = original.mapInputs(rewrite)
            let visible = Set(plan.inputs.flatMap(\.columnIDs))
            func replace(_ value: Expression) -> Expression {
                guard value.kind == .coalesce, value.arguments.count == 2, value.arguments[1].literalValue == .int64(0),
                    let count = value.arguments[0].countedList.flatMap({ counts[$0] }), visible.contains(count.id)
                else {
                    var copy = value
                    copy.arguments = value.arguments.map(replace)
                    return copy
                }
                return count.expression
            }
            plan = plan.mapExpressions(replace)
            guard case .window(var window) = plan.operation else { return plan }
            for (column, var counting) in zip(plan.addedColumns, window.calls)
            where counting.call.function == "array_agg" {
                guard
                    let (list, count) = counts.filter({ $0.key.column == column.id }).min(by: {
                        $0.value.id < $1.value.id
                    })
                else { continue }
                if list.tested.columnID == nil {
                    let tested = list.tested.replacing([0: counting.call.arguments[0]])
                    counting.call.filter = .all((counting.call.filter?.conjuncts ?? []) + [tested.isNullTest.negated])
                }
                (counting.call.function, counting.call.type, counting.call.isDistinct) = ("count", .bigint, true)
                counting.call.arguments = counting.call.arguments.map(\.equalityKey)
                window.calls.append(counting)
                plan.columns.append(count)
            }
            plan.operation = .window(window)
            return plan
        }
        return rewrite(root)
    }
}

private struct CountedList: Hashable {
    let column: Int

    /// The element, or for JSON its text, which must not be NULL for the element to count.
    let tested: Expression
}

extension Expression {
    /// The column of lists whose distinct elements other than NULL this expression counts, if it does so.
    fileprivate var countedList: CountedList? {
        if case .cast = self.kind, self.type == .bigint { return self.arguments[0].countedList }
        guard self.kind == .call("list_length"), self.arguments[0].kind == .call("list_deduplicate"),
            case let lists = self.arguments[0].arguments, lists[1] == lists[0].equalityKey,
            case .external(let filter) = lists[0].kind, filter.name == ListLambda.filter.rawValue,
            let body = filter.body, body.kind == .not, body.arguments[0].kind == .isNull,
            case let tested = body.arguments[0].arguments[0], tested.columnIDs == [0],
            tested.columnID != nil || tested.kind == .call("->>") && tested.arguments[0].columnID != nil
        else { return nil }
        return lists[0].arguments[0].columnID.map { CountedList(column: $0, tested: tested) }
    }
}
