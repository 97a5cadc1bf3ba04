internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    func useWindow(at range: Range<Int>, _ scope: Scope) throws(QueryError) {
        scope.windowUses += 1
        guard !scope.clause.allowsWindows else { return }
        let isFilter = scope.clause.name == "WHERE" || scope.clause.name == "HAVING"
        let help = isFilter ? "filter by its result with QUALIFY" : "compute it in a subquery"
        throw QueryError(
            "misplaced-window",
            "a window function is not allowed in \(scope.clause.name)",
            help: help,
            at: range
        )
    }

    func defineWindows(_ windows: [(name: Name, window: WindowSyntax)], _ scope: Scope) throws(QueryError) {
        for (name, window) in windows {
            guard scope.namedWindows[name.key] == nil else { throw .duplicate("window", name) }
            scope.namedWindows[name.key] = try self.completed(window, scope)
        }
    }

    /// Returns a window definition merged with the clauses that it inherits from a named window.
    private func completed(_ window: WindowSyntax, _ scope: Scope) throws(QueryError) -> WindowSyntax {
        guard let name = window.parent else { return window }
        guard var result = scope.namedWindows[name.key] else {
            throw .unknown(
                "window",
                name,
                among: scope.namedWindows.keys.sorted(),
                otherwise: "define it in a WINDOW clause"
            )
        }
        guard window.partition.isEmpty, window.order.isEmpty || result.order.isEmpty,
            window.frame == nil || result.frame == nil
        else {
            let message = "a window that extends '\(name.text)' cannot replace its partitioning, ordering or frame"
            throw QueryError("syntax", message, help: "write a complete window definition instead", at: name.range)
        }
        result.order += window.order
        result.frame = window.frame ?? result.frame
        return result
    }

    func windowCall(
        _ call: CallSyntax,
        over window: WindowSyntax,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        try self.useWindow(at: syntax.range, scope)
        let window = try self.completed(window, scope)
        if let frame = window.frame, frame.exclusion != nil {
            return try self.excluding(call, window, frame, syntax, scope)
        }
        let clause = scope.clause
        scope.clause = Clause(
            name: "another window function",
            allowsAggregates: true,
            followsGrouping: clause.followsGrouping
        )
        defer { scope.clause = clause }
        let written = try self.aggregateCall(call, syntax, scope)
        var bound = WindowCall(try self.separatingVolatileArguments(of: written, in: clause, scope))
        bound.ignoresNulls = call.ignoresNulls
        try self.checkModifiers(of: bound, call, at: syntax.range)
        var partition: [Expression] = []
        for key in window.partition { partition.append(self.partitionKey(try self.clauseExpression(key, scope))) }
        var order = try self.sortKeys(window.order, at: syntax.range, scope)
        if let frame = window.frame { try self.setFrame(frame, of: &bound, order: &order, scope) }
        try self.lowerDistinct(&bound, partition: partition, order: &order, syntax, scope)
        if bound.call.isDistinct, bound.call.function == "count", bound.call.arguments.count == 1 {
            return try self.distinctCount(bound, partition: partition, order: order, syntax, scope)
        }
        let result = try self.add(bound, partition: partition, order: order, syntax, scope)
        return self.aggregated(result, by: call, bound.call)
    }

    private func checkModifiers(of bound: WindowCall, _ call: CallSyntax, at range: Range<Int>) throws(QueryError) {
        let name = bound.call.function
        if !bound.call.order.isEmpty {
            throw .unsupportedSyntax("ORDER BY in the arguments of a window function", "put it in OVER (…)", at: range)
        }
        if AggregateFunctions.isWindowFunction(name), call.isDistinct || call.filter != nil {
            throw QueryError(
                "syntax",
                "\(name) does not accept DISTINCT or FILTER",
                help: "filter the rows in a subquery",
                at: range
            )
        }
        if call.ignoresNulls, !["lag", "lead", "first_value", "last_value", "nth_value"].contains(name) {
            let help = "IGNORE NULLS applies only to lag, lead, first_value, last_value and nth_value"
            throw .unsupportedSyntax("IGNORE NULLS with \(name)", help, at: range)
        }
    }

    /// Adds a call to the window operator that has the same partitioning and ordering, and returns the call's column.
    func add(
        _ call: WindowCall,
        partition: [Expression],
        order: [SortKey],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        let known = scope.windows.firstIndex {
            $0.specification.partition == partition && $0.specification.order == order
        }
        let index = known ?? scope.windows.count
        if known == nil {
            guard index < SQLLimits.nesting else { throw .nestedTooDeeply(at: syntax.range) }
            scope.windows.append(([], WindowSpecification(partition: partition, order: order, calls: [])))
        }
        if let position = scope.windows[index].specification.calls.firstIndex(of: call) {
            return scope.windows[index].columns[position].expression
        }
        guard scope.windows[index].columns.count < SQLLimits.windowCalls else {
            throw .limitExceeded(SQLLimits.windowCalls, "functions over one window", at: syntax.range)
        }
        let column = self.makeColumn(Self.label(syntax), call.call.type)
        scope.windows[index].columns.append(column)
        scope.windowRanges[column.id] = self.range(of: syntax)
        scope.windows[index].specification.calls.append(call)
        return column.expression
    }

    private func setFrame(
        _ frame: FrameSyntax,
        of call: inout WindowCall,
        order: inout [SortKey],
        _ scope: Scope
    ) throws(QueryError) {
        switch (frame.start, frame.end) {
        case (.following(nil), _), (_, .preceding(nil)), (.following, .currentRow), (.following, .preceding),
            (.currentRow, .preceding):
            throw QueryError(
                "invalid-frame",
                "the frame ends before it starts",
                help: "write the earlier bound first",
                at: frame.range
            )
        default: break
        }
        if frame.unit == .groups, order.isEmpty {
            throw QueryError(
                "invalid-frame",
                "a GROUPS frame needs ORDER BY",
                help: "add ORDER BY to the window",
                at: frame.range
            )
        }
        call.unit = frame.unit == .rows ? .rows : frame.unit == .range ? .range : .groups
        var bounds = [
            try self.bound(frame.start, frame, &order, scope), try self.bound(frame.end, frame, &order, scope),
        ]
        let values = bounds.compactMap { if case .value(let value) = $0 { value } else { nil } }
        if !values.isEmpty {
            // Widen the sort key, because narrowing a frame bound such as `day - INTERVAL '1 hour'` would change its
            // value.
            var unified = try Expression.unify([order[0].expression] + values, at: self.substituteRange ?? frame.range)[
                ...
            ]
            order[0].expression = unified.removeFirst()
            for index in bounds.indices {
                if case .value = bounds[index] { bounds[index] = .value(unified.removeFirst()) }
            }
        }
        (call.start, call.end) = (bounds[0], bounds[1])
    }

    private func bound(
        _ bound: FrameSyntax.Bound,
        _ frame: FrameSyntax,
        _ order: inout [SortKey],
        _ scope: Scope
    ) throws(QueryError) -> WindowCall.FrameBound {
        let syntax: ExpressionSyntax
        var isPreceding = false
        switch bound {
        case .currentRow: return .currentRow
        case .preceding(nil), .following(nil): return .unbounded
        case .preceding(let distance?): (syntax, isPreceding) = (distance, true)
        case .following(let distance?): syntax = distance
        }
        guard frame.unit == .range else {
            guard case .int64(let count) = try self.frameDistance(syntax, as: .bigint).literalValue else {
                return .currentRow
            }
            // Clamp the offset so that adding it to a position cannot overflow. No real partition has this many rows.
            return .offset(min(count, .max / 2) * (isPreceding ? -1 : 1))
        }
        let type = order.first?.expression.type ?? .null
        guard order.count == 1, type.isNumeric || [.date, .timestamp, .timestamptz, .interval].contains(type) else {
            let message =
                "a RANGE frame with an offset needs exactly one sort key, which must be a number, date or timestamp"
            throw QueryError("invalid-frame", message, help: "use ROWS or GROUPS", at: frame.range)
        }
        var distance = try self.frameDistance(syntax, as: nil)
        if distance.type == .text { distance = try self.frameDistance(syntax, as: type.isNumeric ? type : .interval) }
        order[0].expression = try self.reusable(order[0].expression, scope)
        let range = self.range(of: syntax)
        let key = try self.converted(order[0].expression, to: type == .integer ? .bigint : type, at: range)
        return .value(
            try .makeArithmetic(isPreceding != order[0].isDescending ? .subtract : .add, key, distance, at: range)
        )
    }

    private func frameDistance(_ syntax: ExpressionSyntax, as type: SQLType?) throws(QueryError) -> Expression {
        let distance = try self.constant(syntax, as: type, in: "the offset of a frame")
        let isValid =
            switch distance.literalValue {
            case .int64(let value): value >= 0
            case .int128(let value): value >= 0
            case .double(let value): value >= 0
            default: distance.literalValue != .null
            }
        guard isValid else {
            let message = "the offset of a frame cannot be negative or NULL"
            throw QueryError(
                "invalid-frame",
                message,
                help: "use a non-negative offset, and choose the direction with PRECEDING or FOLLOWING",
                at: syntax.range
            )
        }
        return distance
    }
}
