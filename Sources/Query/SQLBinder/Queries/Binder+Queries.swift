internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// Binds a query, which may refer to columns in `outer` and its enclosing scopes.
    func query(_ syntax: QuerySyntax, outer: Scope?) throws(QueryError) -> BoundQuery {
        try self.descend(at: syntax.range)
        let visible = self.commonTables
        defer {
            self.depth -= 1
            self.commonTables = visible
        }
        try self.define(syntax.commonTables, outer: outer)
        let cancelCount = self.system.cancelCount
        var result = try self.orderedBody(syntax, outer: outer)
        if self.system.cancelCount > cancelCount { try self.checkCancelling(result.plan, syntax) }
        if syntax.limit != nil || syntax.offset != nil {
            try self.addLimit(of: syntax, to: &result)
        }
        try self.checkDepth(of: result.plan, at: syntax.range)
        result.plan = result.plan.located(at: self.substituteRange ?? syntax.range)
        if self.depth == 1, self.activeViews.isEmpty { result.plan = self.comparingByValue(in: result.plan) }
        if self.depth == 1, self.activeViews.isEmpty { try self.finishSystemQuery(&result) }
        return self.withNestedTypes(result)
    }

    /// Refuses a query that could cancel other clients than those of its rows, because calls are pruned and batched.
    private func checkCancelling(_ plan: LogicalPlan, _ syntax: QuerySyntax) throws(QueryError) {
        func cancels(_ plan: LogicalPlan) -> Bool {
            plan.expressions.contains(where: \.cancelsClients) || plan.inputs.contains(where: cancels)
        }
        let isLimited = syntax.limit != nil || syntax.offset != nil
        guard self.depth > 1 || isLimited && plan.inputs.contains(where: cancels) else { return }
        let help = "select the clients in a subquery, and call the function in the outermost select list"
        throw .unsupportedSyntax("cancelling clients in a subquery or before LIMIT", help, at: syntax.range)
    }

    private func addLimit(of syntax: QuerySyntax, to result: inout BoundQuery) throws(QueryError) {
        let count = try self.rowCount(syntax.limit, clause: "LIMIT")
        let offset = try self.rowCount(syntax.offset, clause: "OFFSET") ?? 0
        if syntax.keepsTies, let count {
            result.plan = try self.keepingTies(result.plan, count: count, offset: offset, syntax)
        } else if count != nil || offset > 0 {
            result.plan = result.plan.limited(count: count, offset: offset)
            result.plan.range = (syntax.limit ?? syntax.offset).map(self.range)
        }
    }

    /// Limits a sorted plan for `FETCH FIRST … WITH TIES`.
    private func keepingTies(
        _ plan: LogicalPlan,
        count: Int,
        offset: Int,
        _ syntax: QuerySyntax
    ) throws(QueryError) -> LogicalPlan {
        try self.refuseStream(plan, "WITH TIES", "use QUALIFY rank() OVER (ORDER BY …) <= count", at: syntax.range)
        let sort = if case .project = plan.operation { plan.input } else { plan }
        guard !syntax.order.isEmpty, case .sort(let keys) = sort.operation else {
            throw QueryError("syntax", "WITH TIES needs ORDER BY", help: "add ORDER BY", at: syntax.limit?.range)
        }
        let rank = WindowCall(AggregateCall("rank", [], type: .bigint))
        let (ranked, ranks) = self.windowed(sort.input, [rank], order: keys)
        let kept = ranked.filtered(try .makeComparison(.lessOrEqual, ranks[0], .bigint(count + offset), at: nil))
        let limited = kept.sorted(by: keys).limited(count: count == 0 ? 0 : nil, offset: offset)
        guard case .project = plan.operation else { return limited.selecting(plan.columns) }
        return LogicalPlan(plan.operation, [limited], columns: plan.columns)
    }

    private func orderedBody(_ syntax: QuerySyntax, outer: Scope?) throws(QueryError) -> BoundQuery {
        let body: BoundQuery
        switch syntax.body {
        case .select(let select): return try self.select(select, order: syntax.order, outer: outer)
        case .values(let rows): body = try self.values(rows, types: nil, outer: outer)
        case .nested(let query): body = try self.query(query, outer: outer)
        case .combined(let first, let rest): body = try self.setOperations(first, rest, outer: outer)
        }
        return syntax.order.isEmpty ? body : try self.ordered(body, by: syntax.order, outer: outer)
    }

    func define(_ tables: [CommonTableSyntax], outer: Scope?) throws(QueryError) {
        var keys: Set<String> = []
        for table in Self.inDependencyOrder(tables) {
            guard keys.insert(table.name.key).inserted else { throw .duplicate("common table expression", table.name) }
            try self.countTable(at: table.name.range)
            let (firstScope, oldest) = (self.scopeCount, self.oldestReferencedScope)
            self.oldestReferencedScope = .max
            let query = try self.commonTable(table, outer: outer)
            let isCorrelated = self.oldestReferencedScope < firstScope
            self.oldestReferencedScope = min(oldest, self.oldestReferencedScope)
            let shared =
                isCorrelated ? nil : self.makeShared(table.name.text, query, isMaterialised: table.isMaterialised)
            self.commonTables = CommonTables(table, next: self.commonTables, outer: outer, shared: shared)
        }
    }

    /// Renames the first columns of a query.
    func renamed(_ query: BoundQuery, to names: [Name]) throws(QueryError) -> BoundQuery {
        try self.checkAliases(names, columnCount: query.fields.count)
        var query = query
        for (position, name) in names.enumerated() { query.fields[position].name = name.text }
        return query
    }

    func checkAliases(_ names: [Name], columnCount: Int) throws(QueryError) {
        guard names.count > columnCount else { return }
        let message = "\(names.count) names were given for \(QueryError.count(columnCount, "column"))"
        throw QueryError("column-count", message, help: "remove the extra names", at: names[columnCount].range)
    }

    /// Replaces an integer expression that contains a subquery with its value.
    private func evaluatingSubqueries(
        in syntax: ExpressionSyntax,
        clause: String
    ) throws(QueryError) -> ExpressionSyntax {
        guard syntax.hasSubquery else { return syntax }
        let scope = self.makeScope(parent: nil, clause: Clause(name: clause))
        let value = try self.converted(self.clauseExpression(syntax, scope), to: .bigint, at: self.range(of: syntax))
        let plan = self.projection(scope.prepare(.singleRow, for: [value]), [("count", value)]).plan
        let result = try self.evaluate(plan, "a subquery in \(clause)", "write a constant", at: syntax.range)
        return syntax.replaced(by: result.first.map { .number($0) } ?? .null)
    }

    /// Returns the value of `LIMIT` or `OFFSET`, or nil if it is absent or NULL.
    func rowCount(_ syntax: ExpressionSyntax?, clause: String) throws(QueryError) -> Int? {
        guard let syntax else { return nil }
        let value = try self.evaluatingSubqueries(in: syntax, clause: clause)
        guard case .int64(let count) = try self.constant(value, as: .bigint, in: clause).literalValue else {
            return nil
        }
        guard count >= 0 else {
            throw QueryError("invalid-argument", "\(clause) cannot be negative, but it is \(count)", at: syntax.range)
        }
        // Clamp the count so that limit plus offset cannot overflow. No real input has this many rows.
        return min(Int(count), Int.max / 1_024)
    }
}

extension Binder {
    /// Binds `VALUES`, converting each column to the given type or else to the common type of its values.
    ///
    /// `plain` has the positions of the types that were declared as `NUMERIC` without a precision.
    func values(
        _ rows: [[ExpressionSyntax]],
        types: [SQLType]?,
        plain: [Int] = [],
        outer: Scope?
    ) throws(QueryError) -> BoundQuery {
        var cells = [[Expression]](repeating: [], count: rows[0].count)
        var scopes: [Int: Scope] = [:]
        var scope = self.makeScope(parent: outer, clause: Clause(name: "VALUES"))
        guard cells.count <= SQLLimits.columns else {
            throw .limitExceeded(SQLLimits.columns, "columns", at: rows[0][0].range)
        }
        for (number, row) in rows.enumerated() {
            guard row.count == cells.count else {
                let message =
                    "this row has \(QueryError.count(row.count, "value")), but the first row has \(cells.count)"
                throw QueryError("column-count", message, help: "write NULL for a missing value", at: row[0].range)
            }
            for (position, syntax) in row.enumerated() {
                cells[position].append(
                    try self.cell(syntax, type: types?[position], isPlain: plain.contains(position), scope)
                )
            }
            guard cells.contains(where: { $0[number].readsColumns }) else { continue }
            scopes[number] = scope
            scope = self.makeScope(parent: outer, clause: scope.clause)
        }
        let names = cells.indices.map { "column\($0 + 1)" }
        var columns: [PlanColumn] = []
        for position in cells.indices {
            let range = self.range(of: rows[0][position])
            let details = types == nil ? try self.unify(&cells[position], at: range) : TypeDetails()
            columns.append(self.makeColumn(names[position], cells[position][0].type, details))
        }
        let bound = rows.indices.map { number in cells.map { $0[number] } }
        guard !scopes.isEmpty else { return BoundQuery(LogicalPlan(.values(bound), columns: columns), names: names) }
        let inputs = bound.enumerated().map { number, row in
            let input = scopes[number]?.prepare(.singleRow, for: row) ?? .singleRow
            return LogicalPlan(.project(row), [input], columns: columns.map(self.makeCopy))
        }
        return BoundQuery(
            inputs.count == 1 ? inputs[0] : LogicalPlan(.unionAll, inputs, columns: columns),
            names: names
        )
    }

    private func cell(
        _ syntax: ExpressionSyntax,
        type: SQLType?,
        isPlain: Bool,
        _ scope: Scope
    ) throws(QueryError) -> Expression {
        guard let type else { return try self.clauseExpression(syntax, scope) }
        if case .column(let names) = syntax.kind, names.count == 1, !names[0].isQuoted, names[0].key == "default" {
            return .literal(.null, type)
        }
        let value = try self.clauseExpression(syntax, scope)
        if isPlain { self.checkDigits(of: value, keptBy: type, at: self.range(of: syntax)) }
        if let cast = try self.dialectConversion(value, to: type, at: self.range(of: syntax)) { return cast }
        return try self.converted(value, to: type, at: self.range(of: syntax))
    }

    func converted(_ value: Expression, to type: SQLType, at range: Range<Int>?) throws(QueryError) -> Expression {
        guard value.type != type else { return value }
        guard OIDAlias(value.type) != nil else { return try .makeCast(value, to: type, at: range) }
        return try .makeCast(
            type.leaves[0].isNumeric ? self.aliasOID(value) : self.aliasName(value),
            to: type,
            at: range
        )
    }

    /// Returns a plan that computes new values for its columns.
    ///
    /// A column whose value is unchanged keeps its identifier.
    func replacingColumns(of plan: LogicalPlan, with values: [Expression]) -> LogicalPlan {
        guard values != plan.columns.map(\.expression) else { return plan }
        let columns = zip(plan.columns, values).map { column, value in
            value == column.expression ? column : self.makeColumn(self.name(of: column.id), value.type)
        }
        return LogicalPlan(.project(values), [plan], columns: columns)
    }
}

extension Binder {
    func setOperations(
        _ first: QuerySyntax,
        _ rest: [SetOperationSyntax],
        outer: Scope?
    ) throws(QueryError) -> BoundQuery {
        let head = try self.query(first, outer: outer)
        guard !rest.isEmpty else { return head }
        var names = head.names
        // Flatten consecutive unions into one operator. One deduplication step covers all the unions before it.
        var (operands, isDistinct) = ([head.plan], false)
        for operation in rest {
            let query = try self.query(operation.query, outer: outer)
            var right = query.plan
            let range = self.substituteRange ?? operation.query.range
            if operation.isByName {
                let (previous, known) = (names, Set(names.map { $0.lowercased() }))
                names += query.names.filter { !known.contains($0.lowercased()) }
                for index in operands.indices {
                    operands[index] = try self.aligned(
                        BoundQuery(operands[index], names: previous),
                        to: names,
                        at: range
                    )
                }
                right = try self.aligned(query, to: names, at: range)
            }
            guard right.columns.count == names.count else {
                let (keyword, count) = (
                    operation.kind.rawValue.uppercased(), QueryError.count(right.columns.count, "column")
                )
                let message = "this side of \(keyword) has \(count), but the other has \(names.count)"
                throw QueryError("column-count", message, help: "select NULL for a missing column", at: range)
            }
            if operation.kind != .union || (operation.isAll && isDistinct) {
                (operands, isDistinct) = ([try self.union(operands, isDistinct: isDistinct, at: range)], false)
                try self.checkDepth(of: operands[0], at: range)
            }
            if operation.kind == .union {
                operands.append(right)
                isDistinct = !operation.isAll
            } else {
                operands = [try self.compared(operands[0], right, by: operation, at: range)]
            }
        }
        let range = self.substituteRange ?? rest[rest.count - 1].query.range
        return BoundQuery(try self.union(operands, isDistinct: isDistinct, at: range), names: names)
    }

    /// Arranges the columns of an operand of `UNION BY NAME`, with NULL for those that it lacks.
    private func aligned(
        _ query: BoundQuery,
        to names: [String],
        at range: Range<Int>
    ) throws(QueryError) -> LogicalPlan {
        guard names.count <= SQLLimits.columns else { throw .limitExceeded(SQLLimits.columns, "columns", at: range) }
        var (input, values) = (query.plan, query.plan.columns.map(\.expression))
        // Replacing a projection keeps its literals untyped, and the plan of a long union shallow.
        if case .project(let outputs) = input.operation { (input, values) = (input.input, outputs) }
        var found: [String: Expression] = [:]
        for (name, value) in zip(query.names, values) where found.updateValue(value, forKey: name.lowercased()) != nil {
            throw .duplicate("column", Name(name, at: range))
        }
        guard query.names != names else { return query.plan }
        return self.projection(input, names.map { ($0, found[$0.lowercased()] ?? .literal(.null, .null)) }).plan
    }

    private func union(_ plans: [LogicalPlan], isDistinct: Bool, at range: Range<Int>) throws(QueryError) -> LogicalPlan
    {
        guard plans.count > 1 else { return plans[0] }
        let (inputs, details) = try self.unified(plans, at: range)
        var columns = inputs[0].columns.map(self.makeCopy)
        for position in columns.indices { columns[position].details = details[position] }
        let union = LogicalPlan(.unionAll, inputs, columns: columns)
        return isDistinct ? self.distinct(union) : union
    }

    /// Returns the plan for `INTERSECT` or `EXCEPT`.
    ///
    /// With `ALL`, duplicate rows are numbered, so that each one matches at most one row on the other side.
    private func compared(
        _ left: LogicalPlan,
        _ right: LogicalPlan,
        by operation: SetOperationSyntax,
        at range: Range<Int>
    ) throws(QueryError) -> LogicalPlan {
        var (inputs, details) = try self.unified([left, right], at: range)
        // The result consists of left values, which keep their details unless they were literals or have been converted.
        for (position, column) in inputs[0].columns.enumerated() where column.details.modifier == nil {
            inputs[0].columns[position].details.modifier = details[position].modifier
        }
        var sides = inputs
        if operation.isAll {
            sides = inputs.map { self.numbered($0, partition: $0.columns.map(\.expression), order: []) }
        }
        let tests = zip(sides[0].columns, sides[1].columns).map {
            Expression(.isSame, [$0.expression, $1.expression], type: .boolean)
        }
        let joined = sides[0].joined(operation.kind == .intersect ? .semi : .anti, sides[1], on: .all(tests))
        return operation.isAll ? joined.selecting(inputs[0].columns) : self.distinct(joined)
    }

    /// Converts the columns at each position to their common type, and returns the details of that type.
    func unified(
        _ plans: [LogicalPlan],
        at range: Range<Int>
    ) throws(QueryError) -> (plans: [LogicalPlan], details: [TypeDetails]) {
        var (values, details) = (plans.map { $0.columns.map(\.expression) }, [TypeDetails]())
        for position in plans[0].columns.indices {
            let columns = values.map { $0[position] }
            // A literal stays untyped, as in `SELECT day FROM t UNION SELECT '2024-01-31'`.
            let written = zip(plans, columns).map { plan, column in
                guard case .project(let outputs) = plan.operation, outputs[position].literalValue != nil else {
                    return column
                }
                return outputs[position]
            }
            var operands = written
            do { details.append(try self.unify(&operands, at: range)) } catch {
                var error = error
                error.message = "in column \(position + 1) of the set operation: \(error.message)"
                throw error
            }
            if operands[0].type == .json { details[position].nested = self.commonShape(of: columns) }
            for (input, value) in operands.enumerated() where value != written[input] {
                values[input][position] = value
            }
        }
        return (zip(plans, values).map { self.replacingColumns(of: $0, with: $1) }, details)
    }

    func distinct(_ plan: LogicalPlan) -> LogicalPlan {
        let operation = LogicalPlan.Operation.aggregate(keys: plan.columns.map(\.expression), calls: [])
        let columns: [PlanColumn] = plan.columns.map(self.makeCopy)
        return self.groupingCaseless(LogicalPlan(operation, [plan], columns: columns)).selecting(columns)
    }

    /// Returns the plan with an extra column that holds each row's number within its partition.
    func numbered(_ plan: LogicalPlan, partition: [Expression], order: [SortKey]) -> LogicalPlan {
        let call = WindowCall(AggregateCall("row_number", [], type: .bigint))
        let specification = WindowSpecification(
            partition: partition.map(self.partitionKey),
            order: order,
            calls: [call]
        )
        return LogicalPlan(
            .window(specification),
            [plan],
            columns: plan.columns + [self.makeColumn("row_number", .bigint)]
        )
    }
}
