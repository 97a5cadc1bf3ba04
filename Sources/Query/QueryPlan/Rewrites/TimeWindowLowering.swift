internal import Columns
package import Expressions

/// A rewrite that implements time windows in batch queries using joins and window functions.
struct TimeWindowLowering {
    let identifiers: PlanIdentifiers

    func lower(_ plan: LogicalPlan, _ windowing: TimeWindowing) -> LogicalPlan {
        let column = windowing.time.columnID.map { " on '\(self.identifiers.names[$0])'" } ?? ""
        let help: String = "filter its input with IS NOT NULL, or give such rows a time with coalesce"
        let error = QueryError("null-time", "a window\(column) cannot place a row whose time is NULL", help: help)
        let time: Expression = windowing.time.observingNulls { () throws(QueryError) in throw error }
        let rows = plan.input.filtered(time.isNullTest.negated)
        let (start, end) = (plan.addedColumns[0], plan.addedColumns[1])
        if windowing.local != nil, case let lag = self.identifiers.makeColumn("lag", .interval),
            let local = LocalWindows(windowing, lag: lag.expression)
        {
            let copies =
                local.lags.count == 1
                ? rows.extended([(lag, local.lags[0])])
                : rows.joined(.inner, LogicalPlan(.values(local.lags.map { [$0] }), columns: [lag]))
            return copies.filtered(local.conditions).extended([(start, local.start), (end, local.end)])
        }
        switch windowing.kind {
        case .session(let gap): return self.sessions(of: rows, windowing, gap: gap, start: start, end: end)
        case .fixed(let size, let step, let offset) where windowing.isCumulative:
            let length = self.identifiers.makeColumn("length", .interval)
            let lengths = stride(from: step, through: size, by: Int(step)).map { [Expression.interval($0)] }
            let value = Expression(.arithmetic(.add), [start.expression, length.expression], type: end.type)
            return rows.extended([(start, windowing.time.floored(to: size, offset: offset))])
                .joined(.inner, LogicalPlan(.values(lengths), columns: [length]))
                .extended([(end, value)]).filtered(.less(windowing.time, end.expression))
        case .fixed(let size, let slide, let offset):
            let latest = windowing.time.floored(to: slide, offset: offset)
            var starts = rows.extended([(start, latest)])
            if size > slide {
                let (first, lag) = (self.identifiers.makeCopy(of: start), self.identifiers.makeColumn("lag", .interval))
                let lags = stride(from: 0, to: size, by: Int(slide)).map { [Expression.interval($0)] }
                let value = Expression(.arithmetic(.subtract), [first.expression, lag.expression], type: start.type)
                starts = rows.extended([(first, latest)]).joined(.inner, LogicalPlan(.values(lags), columns: [lag]))
                    .extended([(start, value)])
            }
            let windows = starts.extended([(end, start.expression.shifted(by: size))])
            return size % slide == 0 ? windows : windows.filtered(.less(windowing.time, end.expression))
        }
    }

    /// Assigns session numbers using a running count of session starts.
    private func sessions(
        of rows: LogicalPlan,
        _ windowing: TimeWindowing,
        gap: Int64,
        start: PlanColumn,
        end: PlanColumn
    ) -> LogicalPlan {
        let (time, order) = (windowing.time, [SortKey(windowing.time)])
        func window(_ input: LogicalPlan, _ specification: WindowSpecification, _ added: [PlanColumn]) -> LogicalPlan {
            LogicalPlan(.window(specification), [input], columns: input.columns + added)
        }
        let (previous, last) = (self.identifiers.makeCopy(of: start), self.identifiers.makeCopy(of: end))
        let number = self.identifiers.makeColumn("session", .bigint)
        var before = WindowCall(AggregateCall("max", [time], type: time.type))
        (before.unit, before.end) = (.rows, .offset(-1))
        var starts = WindowCall(.countRows)
        starts.call.filter = Expression.less(time, previous.expression.shifted(by: gap)).negated
        let limits = ["min", "max"].map { WindowCall(AggregateCall($0, [time], type: time.type)) }
        let keys = windowing.partition
        var plan = window(rows, WindowSpecification(partition: keys, order: order, calls: [before]), [previous])
        plan = window(plan, WindowSpecification(partition: keys, order: order, calls: [starts]), [number])
        let session = WindowSpecification(partition: keys + [number.expression], order: [], calls: limits)
        return window(plan, session, [start, last]).extended([(end, last.expression.shifted(by: gap))])
    }
}

extension Expression {
    package static func less(_ left: Expression, _ right: Expression) -> Expression {
        Expression(.compare(.less), [left, right], type: .boolean)
    }

    /// Whether this is the processing time itself, rather than a value that is computed from it.
    package var isClock: Bool {
        switch self.kind {
        case .external(let function): function.name == "now" && self.arguments.isEmpty
        case .cast: [.timestamp, .timestamptz].contains(self.type) && self.arguments[0].isClock
        default: false
        }
    }

    package static func interval(_ microseconds: Int64) -> Expression {
        let value = Interval(months: 0, days: 0, microseconds: microseconds)
        return .literal(value.map { .int128($0.packed) } ?? .null, .interval)
    }

    /// Returns this timestamp plus a number of microseconds.
    package func shifted(by microseconds: Int64) -> Expression {
        guard microseconds != 0 else { return self }
        let operation: Arithmetic = microseconds > 0 ? .add : .subtract
        return Expression(.arithmetic(operation), [self, .interval(abs(microseconds))], type: self.type)
    }

    /// Rounds this timestamp down to a multiple of `step` microseconds, measured from `offset`.
    package func floored(to step: Int64, offset: Int64) -> Expression {
        Expression(.call("date_bin"), [.interval(step), self, .literal(.int64(offset), self.type)], type: self.type)
    }
}
