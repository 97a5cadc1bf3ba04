internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The maximum number of arguments of `grouping`, whose result has one bit for each argument.
    private static let groupingArgumentLimit = 62

    /// The aggregate functions whose result is one of their input values.
    private static let selectingAggregates: Set = ["any_value", "first", "last", "min", "max", "arg_min", "arg_max"]

    /// The other aggregate and window functions whose result consists of input values, but has no known shape.
    private static let passingCalls: Set = [
        "array_agg", "mode", "quantile_disc", "lag", "lead", "first_value", "last_value", "nth_value",
    ]

    func call(_ call: CallSyntax, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        let name = call.name.key
        try self.refuseOverridden(call, syntax)
        if let value = try self.nestedSyntax(call, syntax, scope) { return value }
        if self.context.catalog.functions[name] == nil, let composed = call.composedAggregate(syntax) {
            return try self.expression(composed, scope)
        }
        if self.context.catalog.functions[name] == nil, let entries = call.objectEntries(syntax) {
            let list = try self.expression(entries, scope)
            return try self.builtIn(self.usesGeneration(3) ? "_json_object" : "_json_map", [list], syntax, scope)
        }
        let isAggregate = AggregateFunctions.isAggregate(name)
        if self.context.catalog.functions[name] == nil, isAggregate || AggregateFunctions.isWindowFunction(name) {
            if let window = call.window { return try self.windowCall(call, over: window, syntax, scope) }
            if isAggregate { return try self.aggregate(call, syntax, scope) }
            if let rank = call.hypotheticalRank(syntax) { return try self.expression(rank, scope) }
            let help = "add OVER (PARTITION BY … ORDER BY …)"
            throw QueryError(
                "misplaced-window",
                "\(name) is a window function and needs OVER",
                help: help,
                at: syntax.range
            )
        }
        if self.context.catalog.functions[name] == nil { try SQLParser.refuseSequenceFunction(call.name) }
        if let rows = try self.setCall(call, syntax, scope) { return rows }
        if name == "grouping" || name == "grouping_id" { return try self.groupingCall(syntax, scope) }
        if let property = try self.windowProperty(call.name, syntax, scope) { return property }
        if name == "unnest", syntax.operands.count == 1 { return try self.unnestCall(syntax, scope) }
        let hasStar = syntax.operands.contains {
            if case .star(let star) = $0.kind { star.table == nil } else { false }
        }
        let result = try self.scalarCall(
            call.name,
            hasStar ? [] : self.expressions(syntax.operands, scope),
            syntax,
            scope
        )
        if hasStar { _ = try self.expressions(syntax.operands, scope) }
        guard call.isDistinct || call.filter != nil || call.window != nil || !call.order.isEmpty || call.ignoresNulls
        else { return name.split(separator: "_").contains("json") ? result : self.typedResult(result) }
        let help = "only aggregate and window functions take DISTINCT, ORDER BY, FILTER or OVER"
        throw QueryError("syntax", "\(name) is a scalar function", help: help, at: syntax.range)
    }

    private func scalarCall(
        _ name: Name,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        var arguments = arguments
        let range = self.range(of: syntax)
        if arguments.isEmpty, let time = try self.clockCall(name.key, at: range) { return time }
        if let result = try self.systemCall(name.key, &arguments, syntax, scope) { return result }
        let timed = try self.timeCall(name.key, arguments, at: range) { function throws(QueryError) in
            try self.scalarCall(Name(function, at: name.range), [], syntax, scope)
        }
        if let timed { return timed }
        if let function = self.context.catalog.functions[name.key] {
            return try self.call(function, arguments, scope, at: range)
        }
        self.compareWithFlink(name.key, arguments, syntax)
        if let result = try self.rowListCall(name.key, arguments, syntax, scope) { return result }
        if name.key == "pg_typeof", arguments.count == 1 {
            return .literal(.text(arguments[0].type.postgresName), .text)
        }
        if name.key == "proctime", arguments.isEmpty { return self.runningClock(isArrivalTime: true, at: range) }
        if name.key == Expression.watermarkFunction { return try .makeWatermark(arguments, at: range) }
        for index in arguments.indices where name.key == "concat" || name.key == "concat_ws" {
            arguments[index] = try self.arrayText(arguments[index], syntax, scope) ?? arguments[index]
        }
        if let result = try self.listCall(name, arguments, syntax, scope) { return result }
        if !name.key.split(separator: "_").contains("json"), !name.key.hasPrefix("jsonb_"), name.key != "typeof" {
            if let length = try self.containerCall(name, arguments, at: range) { return length }
            arguments = try self.readingFields(arguments, syntax.operands, as: .text)
        }
        if name.key == "nullif", arguments.count == 2 {
            arguments = self.adaptingLiterals([try self.reusable(arguments[0], scope), arguments[1]])
            return self.taken(try .makeCall(name.key, arguments, at: range), from: arguments[0])
        }
        if ["greatest", "least"].contains(name.key) {
            let keys: [Expression] = try self.comparedArguments(arguments, of: name.key, isDistinct: false, at: range)
            if keys != arguments,
                let label = self.label(ranked: try .makeCall(name.key, keys, at: range), like: keys[0])
            {
                return label
            }
        }
        if let first = Self.choices[name.key], arguments.count > first + 1, first == 0 || arguments.count == 3 {
            return try self.choice(name.key, arguments, from: first, at: range)
        }
        self.checkRounding(name.key, arguments)
        if name.key == "error" { self.raisesErrors = true }
        if let result = try self.dialectCall(name.key, arguments, at: range) { return result }
        return try self.plainCall(name, arguments, at: range)
    }

    /// Binds a function of the function table, and suggests a similar name for an unknown one.
    private func plainCall(
        _ name: Name,
        _ arguments: [Expression],
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        do {
            return try .makeCall(name.key, arguments, at: range)
        } catch {
            guard error.code == "unknown-function" else { throw error }
            var error = error
            let names =
                self.context.catalog.functions.keys.sorted() + Array(ScalarFunctions.names) + AggregateFunctions.names
                + ["grouping", "now"]
            if let nearest = Spelling.nearest(to: name.text, among: names + Self.nestedFunctionNames) {
                error.help = "did you mean '\(nearest)'?"
            }
            error.range = name.range
            throw error
        }
    }

    private func clockCall(_ name: String, at range: Range<Int>) throws(QueryError) -> Expression? {
        guard self.context.catalog.functions[name] == nil, let time = self.clock(name) else { return nil }
        if self.defersClock, self.usesGeneration(2) {
            return try self.converted(self.deferredClock, to: time.type, at: range)
        }
        if !self.isUnbounded || !self.nested.lambdas.isEmpty { self.context.record.hidesClock = true }
        guard self.isUnbounded else { return time }
        guard self.context.clock != nil else {
            throw .unsupportedSyntax("\(name) in this stream", "use the event time of the row", at: range)
        }
        return try self.converted(
            self.runningClock(isArrivalTime: self.bindsWatermark, at: range),
            to: time.type,
            at: range
        )
    }

    /// Returns an expression for the processing time, which is evaluated for each row.
    func runningClock(isArrivalTime: Bool, at range: Range<Int>) -> Expression {
        let clock = self.context.clock
        let function = ExternalFunction("now", isVolatile: true, isArrivalTime: isArrivalTime) {
            { batch throws(QueryError) in
                guard let clock else {
                    throw .unsupportedSyntax("the value of PROCTIME() in this job", "select other columns", at: range)
                }
                return Column(.int64, repeating: .int64(clock()), count: batch.count)
            }
        }
        return Expression(.external(function), type: .timestamptz, at: range)
    }

    /// Returns the value of a function that reads the clock, or nil for any other function.
    func clock(_ name: String) -> Expression? {
        let now = TimeContext.current.local(self.context.nowMicroseconds)
        let length = Interval.dayMicroseconds
        let time = (now % length + length) % length
        switch name {
        case "now", "current_timestamp", "transaction_timestamp", "statement_timestamp":
            return .literal(.int64(self.context.nowMicroseconds), .timestamptz)
        case "localtimestamp": return .literal(.int64(now), .timestamp)
        case "current_date", "today": return .literal(.int64((now - time) / length), .date)
        case "current_time", "localtime": return .literal(.int64(time), .time)
        default: return nil
        }
    }

    func useAggregate(at range: Range<Int>, _ scope: Scope) throws(QueryError) {
        scope.aggregateUses += 1
        guard !scope.clause.allowsAggregates else { return }
        let help = scope.clause.name == "WHERE" ? "filter groups with HAVING" : "compute it in a subquery"
        throw QueryError(
            "misplaced-aggregate",
            "an aggregate function is not allowed in \(scope.clause.name)",
            help: help,
            at: range
        )
    }

    private func aggregate(
        _ call: CallSyntax,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        guard !call.ignoresNulls else {
            throw .unsupportedSyntax("IGNORE NULLS without OVER", "use FILTER (WHERE … IS NOT NULL)", at: syntax.range)
        }
        let clause = scope.clause
        scope.clause = Clause(name: "the arguments of an aggregate function")
        var bound = try self.aggregateCall(call, syntax, scope)
        scope.clause = clause
        if ["min", "max", "arg_min", "arg_max"].contains(bound.function), let key = bound.arguments.last {
            _ = try self.orderKey(key, at: self.range(of: syntax))
        }
        let owner = self.owner(of: bound.expressions, scope)
        try self.useAggregate(at: syntax.range, owner)
        bound = try self.separatingVolatileArguments(of: bound, in: owner.clause, owner)
        let column = owner.aggregateColumns[bound] ?? self.makeColumn(Self.label(syntax), bound.type)
        if owner.aggregateColumns.updateValue(column, forKey: bound) == nil { owner.aggregates.append((column, bound)) }
        let shape = Self.selectingAggregates.contains(bound.function) ? bound.arguments[0].details.nested : nil
        return self.aggregated(self.shaped(column.expression, as: shape), by: call, bound)
    }

    /// Returns a call whose volatile arguments are columns of their own, so that no other call shares their values.
    func separatingVolatileArguments(
        of call: AggregateCall,
        in clause: Clause,
        _ scope: Scope
    ) throws(QueryError) -> AggregateCall {
        guard call.arguments.contains(where: \.isVolatile) else { return call }
        // A sort key that repeats a selected call refers to the selected value.
        if clause.name == "ORDER BY", let selected = scope.volatileCalls[call] { return selected }
        var result = call
        for (index, argument) in call.arguments.enumerated() where argument.isVolatile {
            var value = argument
            if let condition = result.filter, argument.canFail {
                let filter = try self.reusable(condition, scope)
                value = Expression(.conditional, [filter, argument, .literal(.null, value.type)], type: value.type)
                result.filter = filter
            }
            result.arguments[index] = try self.reusable(value, scope)
            for key in result.order.indices where result.order[key].expression == argument {
                result.order[key].expression = result.arguments[index]
            }
        }
        if scope.volatileCalls[call] == nil { scope.volatileCalls[call] = result }
        return result
    }

    /// Returns the result of an aggregate or window function with the details of its type.
    func aggregated(_ result: Expression, by call: CallSyntax, _ bound: AggregateCall) -> Expression {
        if ["histogram", "collect"].contains(call.name.key) {
            return .nested("list_histogram", [result], .map(key: bound.arguments[0].type, value: .bigint))
        }
        if ["list", "array_agg"].contains(call.name.key), result.type == .json {
            return self.shaped(result, asListOf: bound.arguments.first)
        }
        if let label = self.label(ranked: result, like: bound.arguments.first) { return label }
        guard Self.selectingAggregates.contains(bound.function) || Self.passingCalls.contains(bound.function) else {
            return result
        }
        return self.taken(result, from: bound.arguments[0])
    }

    /// Returns the scope that an aggregate belongs to: the innermost query whose columns it reads.
    private func owner(of arguments: [Expression], _ scope: Scope) -> Scope {
        let ids = arguments.flatMap(\.columnIDs)
        return scope.chain.first { scope in ids.contains { scope.list.ids.contains($0) || scope.attachments[$0] != nil }
        } ?? scope
    }

    /// Binds the arguments and modifiers of an aggregate or window function.
    func aggregateCall(
        _ call: CallSyntax,
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> AggregateCall {
        let (name, range) = (call.name.key, self.range(of: syntax))
        let firstID = self.context.identifiers.names.count
        var arguments: [Expression] = []
        if name == "count", syntax.operands.count == 1, !call.isDistinct,
            let row = try self.wholeRow(syntax.operands[0], isCounted: true, scope)
        {
            arguments = [row]
        } else if !self.isCountOfRows(call, syntax) {
            for operand in syntax.operands { arguments.append(try self.clauseExpression(operand, scope)) }
        }
        self.compareWithFlink(name, arguments, syntax)
        if name.hasPrefix("json") || name == "string_agg" { arguments = try arguments.map(self.aliasName) }
        if name.hasPrefix("json") { arguments = try arguments.map(self.jsonOperand) }
        if ["sum", "avg", "string_agg"].contains(name) {
            arguments = try self.readingFields(arguments, syntax.operands, as: name == "string_agg" ? .text : .double)
        }
        if name == "count", !call.isDistinct { arguments = try self.nullableFields(arguments, syntax.operands) }
        arguments = try self.comparedArguments(arguments, of: name, isDistinct: call.isDistinct, at: range)
        var order = try self.sortKeys(call.order, at: syntax.range, scope)
        if call.isWithinGroup, !["string_agg", "listagg", "array_agg"].contains(name) {
            arguments = try self.orderedSetArguments(name, arguments, order, at: range)
            if name == "percentile_cont" || !order[0].isDescending { order = [] }
        }
        if name == "lag" || name == "lead", arguments.count == 3 {
            var values = [arguments[0], arguments[2]]
            let modifier = try self.unify(&values, at: range).modifier
            (arguments[0], arguments[2]) = (values[0], values[1])
            arguments[0].details.modifier = modifier
        }
        var made = try AggregateCall.make(name, arguments, at: range)
        if made == nil { made = try AggregateCall.makeWindowFunction(name, arguments, at: range) }
        guard var bound = made else { throw .unknown("function", call.name, among: AggregateFunctions.names) }
        bound = self.withNestedTypes(bound, named: name)
        bound.isDistinct = call.isDistinct
        bound.order = order
        if let filter = call.filter {
            let condition = try self.boolean(self.clauseExpression(filter, scope), filter, in: "FILTER")
            let branch = [condition, Expression(.call("arguments"), bound.arguments, type: .null), .never]
            self.guardSubqueries(in: Expression(.conditional, branch, type: .null), from: firstID, since: 3, scope)
            bound.filter = condition
        }
        if call.isDistinct, arguments.isEmpty {
            throw QueryError("syntax", "DISTINCT needs an argument", at: syntax.range)
        }
        if call.isDistinct, order.contains(where: { !arguments.contains($0.expression) }) {
            let message = "with DISTINCT, an aggregate function can be ordered only by its arguments"
            throw QueryError("invalid-argument", message, help: "remove duplicates in a subquery", at: syntax.range)
        }
        return bound
    }

    /// Makes a collecting aggregate return a list, and converts the JSON values that an aggregate orders.
    private func withNestedTypes(_ call: AggregateCall, named name: String) -> AggregateCall {
        var arguments = call.arguments
        if ["min", "max", "arg_min", "arg_max"].contains(call.function), let key = arguments.popLast(),
            key.type == .json
        {
            arguments.append(self.typedValue(key))
            return AggregateCall(call.function, arguments, type: arguments[0].type)
        }
        guard call.function == "json_agg", !name.hasPrefix("json"), let type = arguments.first?.type,
            name == "histogram" || name == "collect" || type != .json && self.usesGeneration(2)
                || arguments[0].modifier == .jsonb && self.usesGeneration(3)
        else { return call }
        return AggregateCall("array_agg", arguments, type: .list(type))
    }

    private func isCountOfRows(_ call: CallSyntax, _ syntax: ExpressionSyntax) -> Bool {
        guard call.name.key == "count", syntax.operands.count == 1, case .star(let star) = syntax.operands[0].kind
        else { return false }
        return star.table == nil && star.excluded.isEmpty && star.replaced.isEmpty
    }

    /// Converts a `WITHIN GROUP` call to the equivalent ordinary argument list.
    private func orderedSetArguments(
        _ name: String,
        _ arguments: [Expression],
        _ order: [SortKey],
        at range: Range<Int>
    ) throws(QueryError) -> [Expression] {
        let counts = ["mode": 0, "percentile_cont": 1, "percentile_disc": 1]
        guard counts[name] == arguments.count, order.count == 1 else {
            let help =
                "it applies to percentile_cont(fraction), percentile_disc(fraction) and mode(), with one sort key"
            throw .unsupportedSyntax("this use of WITHIN GROUP", help, at: range)
        }
        guard order[0].isDescending, name == "percentile_cont" else { return [order[0].expression] + arguments }
        return [order[0].expression, try .makeArithmetic(.subtract, .bigint(1), arguments[0], at: range)]
    }

    func sortKeys(_ order: [OrderSyntax], at range: Range<Int>, _ scope: Scope) throws(QueryError) -> [SortKey] {
        var keys: [SortKey] = []
        for key in order {
            guard let syntax = key.expression else {
                throw .unsupportedSyntax("ORDER BY ALL in a call", "list the keys", at: range)
            }
            let value = try self.clauseExpression(syntax, scope)
            keys.append(try self.sortKey(value, key))
        }
        return keys
    }

    func sortKey(_ value: Expression, _ syntax: OrderSyntax) throws(QueryError) -> SortKey {
        let key: Expression =
            if let written = syntax.expression { try self.orderKey(value, at: self.range(of: written)) } else {
                try self.comparisonKeys([value], isOrdering: true, at: nil)[0]
            }
        return SortKey(key, isDescending: syntax.isDescending, areNullsFirst: syntax.areNullsFirst)
    }

    private func groupingCall(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        guard (1...Self.groupingArgumentLimit).contains(syntax.operands.count) else {
            throw QueryError(
                "argument-count",
                "grouping takes 1 to \(Self.groupingArgumentLimit) arguments",
                at: syntax.range
            )
        }
        let clause = scope.clause
        scope.clause = Clause(name: "the arguments of grouping")
        let arguments = try self.expressions(syntax.operands, scope)
        scope.clause = clause
        let owner = self.owner(of: arguments, scope)
        try self.useAggregate(at: syntax.range, owner)
        if let known = owner.groupingCalls.first(where: { $0.arguments == arguments }) {
            return known.column.expression
        }
        let column = self.makeColumn(Self.label(syntax), .bigint)
        owner.groupingCalls.append((column, arguments))
        return column.expression
    }
}
