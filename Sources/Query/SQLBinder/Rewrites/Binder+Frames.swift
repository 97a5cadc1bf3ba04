internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// Replaces `DISTINCT` in a frame that starts with its partition by a filter for the first row of each value.
    func lowerDistinct(
        _ window: inout WindowCall,
        partition: [Expression],
        order: inout [SortKey],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) {
        guard window.call.isDistinct, window.start == .unbounded else { return }
        // A ROWS frame can end between peers, which both windows must therefore order in the same way.
        let splitsPeers = window.unit == .rows && window.end != .unbounded
        // A stream can number its rows only by time, and has always run these functions without the filter.
        let ignoresDuplicates = ["min", "max", "bool_and", "bool_or", "bit_and", "bit_or"].contains(
            window.call.function
        )
        if self.readsStream, ignoresDuplicates || splitsPeers || window.end == .unbounded || order.isEmpty { return }
        let call = WindowCall(AggregateCall("row_number", [], type: .bigint))
        if splitsPeers { order.append(SortKey(try self.add(call, partition: partition, order: order, syntax, scope))) }
        let (number, filter) = (self.makeColumn("row_number", .bigint), window.call.filter?.conjuncts ?? [])
        let first = WindowSpecification(
            partition: partition + window.call.arguments + filter,
            order: order,
            calls: [call]
        )
        let users = scope.windows.firstIndex {
            $0.specification.partition == partition && $0.specification.order == order
        }
        scope.windows.insert(([number], first), at: splitsPeers ? users ?? scope.windows.count : 0)
        (window.call.isDistinct, window.call.filter) = (false, .all(filter + [number.expression.equals(.bigint(1))]))
    }

    /// Binds `count(DISTINCT …)` over a sliding frame, by collecting the frame's values for each row.
    func distinctCount(
        _ window: WindowCall,
        partition: [Expression],
        order: [SortKey],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        var values = window
        values.call = AggregateCall("array_agg", window.call.arguments, type: .list(window.call.arguments[0].type))
        values.call.filter = window.call.filter
        let list = try self.add(values, partition: partition, order: order, syntax, scope)
        let count = try self.converted(self.builtIn("list_unique", [list], syntax, scope), to: .bigint, at: nil)
        return Expression(.coalesce, [count, .bigint(0)], type: .bigint)
    }

    /// Binds a call whose frame has `EXCLUDE`, by combining its results for the rows before and after the gap.
    func excluding(
        _ call: CallSyntax,
        _ window: WindowSyntax,
        _ frame: FrameSyntax,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let range = self.range(of: syntax)
        guard ["count", "sum", "avg", "min", "max"].contains(call.name.key), !call.isDistinct,
            let frames = frame.parts(one: syntax.replaced(by: .number("1")))
        else {
            let help = "use count, sum, avg, min or max, with ROWS for EXCLUDE CURRENT ROW and otherwise with GROUPS"
            throw .unsupportedSyntax("this use of EXCLUDE in a frame", help, at: frame.range)
        }
        func combined(_ function: String) throws(QueryError) -> Expression {
            var (call, window, values) = (call, window, [Expression]())
            call.name = Name(function, at: call.name.range)
            for part in frames {
                window.frame = part
                values.append(try self.windowCall(call, over: window, syntax, scope))
            }
            var result = values[0]
            for value in values.dropFirst() {
                let both: Expression =
                    function == "min" || function == "max"
                    ? try .makeCall(function == "min" ? "least" : "greatest", [result, value], at: range)
                    : try .makeArithmetic(.add, result, value, at: range)
                result = try .makeCall("coalesce", [both, result, value], at: range)
            }
            return result
        }
        guard call.name.key == "avg" else { return try combined(call.name.key) }
        let sum = try combined("sum")
        let count = try Expression.makeCall("nullif", [combined("count"), .bigint(0)], at: range)
        return try .makeArithmetic(
            .divide,
            self.converted(sum, to: sum.type.isNumeric ? .double : sum.type, at: range),
            count,
            at: range
        )
    }
}

extension FrameSyntax {
    /// Returns frames without `EXCLUDE` that together have the same rows, or nil if there are none.
    fileprivate func parts(one: ExpressionSyntax) -> [FrameSyntax]? {
        var frame = self
        (frame.unit, frame.exclusion) = (self.exclusion == .currentRow ? .rows : .groups, nil)
        switch (self.start, self.end) {
        case (.following, _), (_, .preceding), (.currentRow, .currentRow): return nil
        case (.preceding(nil), .following(nil)): break
        case (.preceding(nil), .currentRow), (.currentRow, .following(nil)):
            guard (self.unit == .rows) == (frame.unit == .rows) else { return nil }
        default: guard self.unit == frame.unit else { return nil }
        }
        var (before, after, own, parts) = (frame, frame, frame, [FrameSyntax]())
        (before.end, after.start) = (.preceding(one), .following(one))
        (own.unit, own.start, own.end) = (.rows, .currentRow, .currentRow)
        if case .preceding = self.start { parts.append(before) }
        if case .following = self.end { parts.append(after) }
        return self.exclusion == .ties ? parts + [own] : parts
    }
}
