internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The condition of an `ASOF` join, with the expressions of the left input at index 0 and the others at index 1.
private struct AsOfCondition {
    var keys: [[Expression]] = [[], []]
    var times: [Expression] = []

    /// The conditions that a row must meet to have any match.
    var filters: [[Expression]] = [[], []]
    var comparison = Expression.Comparison.greaterOrEqual

    init(_ condition: Expression, left: Set<Int>, right: Set<Int>, at range: Range<Int>) throws(QueryError) {
        let message = "ASOF JOIN must compare its two sides with one inequality and any number of equalities"
        let help = "write a condition such as a.key = b.key AND a.time >= b.time, and move other tests to WHERE"
        for test in condition.conjuncts {
            guard test.readsAny(left), test.readsAny(right) else {
                self.filters[test.readsAny(right) ? 1 : 0].append(test)
                continue
            }
            let isSwapped = test.arguments[0].readsAny(right)
            let operands = isSwapped ? Array(test.arguments.reversed()) : test.arguments
            let error = QueryError("invalid-argument", message, help: help, at: test.range ?? range)
            guard operands.count == 2, !operands[0].readsAny(right), !operands[1].readsAny(left) else { throw error }
            switch test.kind {
            case .compare(.equal), .isSame: for side in 0...1 { self.keys[side].append(operands[side]) }
            case .compare(let comparison) where comparison != .notEqual && self.times.isEmpty:
                (self.times, self.comparison) = (operands, isSwapped ? comparison.mirrored : comparison)
            default: throw error
            }
            for side in 0...1 where test.kind != .isSame {
                self.filters[side].append(operands[side].isNullTest.negated)
            }
        }
        guard !self.times.isEmpty else { throw QueryError("invalid-argument", message, help: help, at: range) }
    }

    /// Returns whether a row is from the right input, its time, and its partition keys.
    func values(side: Int) -> [Expression] {
        // The rows of each input that cannot match have partitions of their own.
        let group = Expression(.conditional, [.all(self.filters[side]), .bigint(0), .bigint(side + 1)], type: .bigint)
        return [side == 1 ? .always : .never, self.times[side], group] + self.keys[side]
    }
}

extension Binder {
    /// Binds an `ASOF` or `POSITIONAL` join and makes `list` refer to its columns, or returns nil for any other join.
    func orderedJoin(
        _ left: @autoclosure () -> LogicalPlan,
        _ join: JoinSyntax,
        _ right: LogicalPlan,
        on condition: Expression,
        _ list: inout ColumnList,
        _ scope: Scope
    ) throws(QueryError) -> LogicalPlan? {
        let isPositional = if case .positional = join.condition { true } else { false }
        guard join.isAsOf || isPositional else { return nil }
        let (name, range) = (join.isAsOf ? "ASOF JOIN" : "POSITIONAL JOIN", join.right.range)
        guard let (first, second) = self.distribute(scope.takeAttachments(for: [condition]), left(), right),
            second.outerColumnIDs.isDisjoint(with: first.columnIDs)
        else { throw .unsupportedSyntax("\(name) with a subquery that uses both sides", "use JOIN LATERAL", at: range) }
        for input in [first, second] {
            try self.refuseStream(
                input,
                name,
                join.isAsOf ? "use JOIN … FOR SYSTEM_TIME AS OF" : "join on a key",
                at: range
            )
        }
        guard join.isAsOf else {
            let sides = [first, second].map { self.numbered($0, partition: [], order: []) }
            let numbers = sides.map { $0.addedColumns[0].expression }
            return sides[0].joined(.full, sides[1], on: numbers[0].equals(numbers[1]))
                .sorted(by: [SortKey(Expression(.coalesce, numbers, type: .bigint))])
        }
        let parts = try AsOfCondition(condition, left: first.columnIDs, right: second.columnIDs, at: range)
        let (plan, values) = self.asOfJoin([first, second], join.kind, parts)
        let replacements = Dictionary(zip((first.columns + second.columns).map(\.id), values)) { value, _ in value }
        var columns = list.columns
        for index in columns.indices { columns[index].value = columns[index].value.replacing(replacements) }
        list = ColumnList(columns)
        return plan
    }

    /// Sorts the rows of both inputs together, so that the match of a left row is the last right row before it.
    private func asOfJoin(
        _ inputs: [LogicalPlan],
        _ kind: JoinSyntax.Kind,
        _ condition: AsOfCondition
    ) -> (plan: LogicalPlan, values: [Expression]) {
        let all = inputs.flatMap(\.columns)
        let branches = inputs.enumerated().map { side, input in
            let own = input.columnIDs
            let values: [NamedValue] = all.map {
                (self.name(of: $0.id), own.contains($0.id) ? $0.expression : .literal(.null, $0.type))
            }
            return self.projection(input, values + condition.values(side: side).map { ("asof", $0) }).plan
        }
        // Each column of an input is NULL in the other branch.
        let columns = zip(branches[0].columns, branches[1].columns).enumerated().map { position, pair in
            self.makeCopy(of: position < inputs[0].columns.count ? pair.0 : pair.1)
        }
        let union = LogicalPlan(.unionAll, branches, columns: columns)
        let (values, leftCount) = (union.columns.map(\.expression), inputs[0].columns.count)
        let isRight = values[all.count]
        var calls = values[leftCount...all.count].map { value in
            var call = WindowCall(AggregateCall("last", [value], type: value.type))
            (call.call.filter, call.unit) = (isRight, .rows)
            return call
        }
        let keepsRight = kind == .right || kind == .full
        if keepsRight {
            calls.append(WindowCall(AggregateCall("lead", [isRight, .bigint(1), .always], type: .boolean)))
        }
        let order = [
            SortKey(values[all.count + 1], isDescending: [.less, .lessOrEqual].contains(condition.comparison)),
            SortKey(isRight, isDescending: [.lessOrEqual, .greaterOrEqual].contains(condition.comparison)),
        ]
        let (plan, results) = self.windowed(union, calls, partition: Array(values[(all.count + 2)...]), order: order)
        let isUnmatched = results[all.count - leftCount].isNullTest
        var test = isRight.negated
        if kind != .left, kind != .full { test = .all([test, kind == .anti ? isUnmatched : isUnmatched.negated]) }
        // A right row is unmatched unless a left row follows it directly.
        if keepsRight { test = .any([test, .all([isRight, results[results.count - 1]])]) }
        let outputs = zip(all, Array(values[..<leftCount]) + results).map { (self.name(of: $0.id), $1) }
        let joined = self.projection(plan.filtered(test), outputs).plan
        return (joined, joined.columns.map(\.expression))
    }
}
