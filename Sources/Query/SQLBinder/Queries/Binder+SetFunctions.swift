internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

// A set-returning function is bound as `unnest` of a function that returns its rows as a list.
extension Binder {
    /// Binds a set-returning function in an expression, or returns nil for any other function.
    func setCall(_ call: CallSyntax, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression? {
        let name = call.name.key
        if name == "unnest" || name == "len" || name.hasPrefix("list_") || name.hasPrefix("array_") {
            if let list = syntax.operands.first { self.listArguments.insert(list.range) }
        }
        guard let function = SetFunction(named: name), self.context.catalog.functions[name] == nil,
            function != .matches || self.dialect == .postgres
        else { return nil }
        guard !call.isDistinct, call.filter == nil, call.window == nil, call.order.isEmpty else {
            throw QueryError("syntax", "\(name) does not accept DISTINCT, ORDER BY, FILTER or OVER", at: syntax.range)
        }
        let list = try self.rowList(function, syntax)
        // As in DuckDB, a series is a list if only a list makes sense.
        let needsList = self.listArguments.contains(syntax.range) || scope.clause.name == Clause.from.name
        if function == .range || (function == .series && needsList) { return try self.expression(list, scope) }
        guard scope.clause.name == Clause.select.name, ![.members, .memberTexts, .records].contains(function) else {
            let help = function == .matches ? "use regexp_match, or the operator ~" : "call it in FROM"
            throw QueryError(
                "syntax",
                "\(name) returns rows, and is not allowed in \(scope.clause.name)",
                help: help,
                at: syntax.range
            )
        }
        let element = try self.expression(syntax.replaced(byCallOf: "unnest", [list]), scope)
        return try self.columns(of: function, element)[0].value
    }

    /// Binds a set-returning function in `FROM`, which can refer to the tables before it.
    func setTable(
        _ function: SetFunction,
        _ name: Name,
        _ call: ExpressionSyntax,
        hasOrdinality: Bool,
        _ syntax: FromSyntax,
        siblings: Scope
    ) throws(QueryError) -> Relation {
        var relation: Relation
        if function == .series || function == .range, !hasOrdinality, call.operands.allSatisfy(Self.isConstant),
            let series = try self.series(name, call, at: syntax.range)
        {
            try self.countTable(at: name.range)
            relation = self.relation(series, named: nil)
        } else {
            relation = try self.unnestedTable(
                self.rowList(function, call),
                hasOrdinality: hasOrdinality,
                syntax,
                siblings: siblings
            )
            relation.columns.removeAll { $0.visibility == .unlisted }
        }
        var columns = try self.columns(of: function, relation.columns[0].value)
        for index in columns.indices where name.key.hasPrefix("jsonb_") && self.dialect == .postgres {
            columns[index].value.details.modifier = self.details(of: columns[index].value.type, .jsonb).modifier
        }
        if function == .records { columns = try self.columns(of: syntax, record: columns[0].value, siblings) }
        relation.columns.replaceSubrange(
            0..<1,
            with: columns.map { ScopeColumn(name: $0.name ?? name.key, value: $0.value) }
        )
        if let alias = syntax.alias, syntax.columns.isEmpty, columns.count == 1, function != .records,
            alias.key != relation.columns[0].name
        {
            // PostgreSQL names the column after the alias and DuckDB after the function, so accept both names.
            relation.columns.append(relation.columns[0])
            let last = relation.columns.count - 1
            relation.columns[columns[0].name == nil ? 0 : last].name = alias.text
            relation.columns[last].visibility = .unlisted
        }
        for position in relation.columns.indices { relation.columns[position].table = name.key }
        return relation
    }

    private func columns(
        of syntax: FromSyntax,
        record: Expression,
        _ siblings: Scope
    ) throws(QueryError) -> [(name: String?, value: Expression)] {
        let scope = self.makeScope(parent: siblings, clause: .from)
        // The second branch raises the error for an element that is not an object.
        let isObject = try Expression.makeCall("json_typeof", [record]).equals(.literal(.text("object"), .text))
        let object = try Expression.makeConditional([
            isObject, record, .makeCall("json_entries", [record], at: record.range),
        ])
        return try syntax.definitions.map { name, member throws(QueryError) in
            let key = self.dialect == .postgres && !name.isQuoted ? name.key : name.text
            let values = [object, .literal(.text(key), .text)]
            return (key, try self.expression(member, naming: values, FromSyntax.recordParameters, scope))
        }
    }

    private static func isConstant(_ syntax: ExpressionSyntax) -> Bool {
        switch syntax.kind {
        case .column, .subquery, .exists, .quantified: false
        case .call(let call) where call.name.key == "random": false
        default: syntax.operands.allSatisfy(self.isConstant)
        }
    }

    /// Returns the expression for the list of a function's rows.
    private func rowList(_ function: SetFunction, _ call: ExpressionSyntax) throws(QueryError) -> ExpressionSyntax {
        switch function {
        case .series: return call.replaced(byCallOf: "series_list", call.operands)
        case .range: return call.replaced(byCallOf: "range_list", call.operands)
        case .subscripts:
            let length = call.replaced(byCallOf: "array_length", call.operands)
            return call.replaced(byCallOf: "series_list", [call.replaced(by: .number("1")), length])
        case .matches: return call.replaced(byCallOf: "regexp_match_list", call.operands)
        case .patternSplit: return call.replaced(byCallOf: "regexp_split_to_array", call.operands)
        case .textSplit: return call.replaced(byCallOf: "string_to_array", call.operands)
        case .keys, .members, .memberTexts: return call.replaced(byCallOf: "json_entries", call.operands)
        case .elements, .elementTexts, .records:
            guard call.operands.count == 1 else {
                throw QueryError("argument-count", "\(function.rawValue) takes 1 argument", at: call.range)
            }
            return call.replaced(byCallOf: "json_extract", call.operands + [call.replaced(by: .string("$"))])
        }
    }

    /// Returns the columns for an element of the list; a column without a name is named after the function.
    private func columns(
        of function: SetFunction,
        _ element: Expression
    ) throws(QueryError) -> [(name: String?, value: Expression)] {
        func part(_ symbol: String, _ selector: Expression) throws(QueryError) -> Expression {
            try .makeCall(symbol, [element, selector], at: element.range)
        }
        switch function {
        case .elements:
            return [("value", Expression(.coalesce, [element, .literal(.text("null"), .json)], type: .json))]
        case .elementTexts: return [("value", try part("->>", .literal(.text("$"), .text)))]
        case .keys: return [(nil, try part("->>", .bigint(0)))]
        case .members, .memberTexts:
            return [
                ("key", try part("->>", .bigint(0))),
                ("value", try part(function == .members ? "->" : "->>", .bigint(1))),
            ]
        default: return [(nil, element)]
        }
    }

    /// Binds a function that returns a series or capture groups as a list, or returns nil for any other function.
    func rowListCall(
        _ name: String,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        let range = self.range(of: syntax)
        switch name {
        case "regexp_match", "regexp_match_list":
            return try .makeCall(name, self.readingFields(arguments, syntax.operands, as: .text), at: range)
        case "series_list", "range_list":
            var values = try self.seriesArguments(
                name == "range_list" ? "range" : "generate_series",
                arguments,
                at: range
            )
            if name == "range_list" {
                values[2] = try self.reusable(values[2], scope)
                values[1] = try self.lastValue(before: values[1], step: values[2], at: range)
            }
            if values[0].type == .timestamptz, let zone = TimeContext.current.zone {
                values.append(.literal(.text(zone), .text))
            }
            return try .makeCall("series_list", values, at: range)
        default: return nil
        }
    }

    /// Converts the exclusive end of a series to an inclusive one.
    private func lastValue(
        before end: Expression,
        step: Expression,
        at range: Range<Int>
    ) throws(QueryError) -> Expression {
        let (zero, unit) = step.type == .interval ? ("0 seconds", "1 microsecond") : ("0", "1e-\(step.type.scale)")
        let distance =
            step.type.isInteger ? .bigint(1) : try Expression.makeCast(.literal(.text(unit), .text), to: step.type)
        let isAscending = try Expression.makeComparison(.greater, step, .literal(.text(zero), .text))
        let offset = try Expression.makeConditional([isAscending, distance, .makeCall("negate", [distance])])
        return try .makeCast(.makeArithmetic(.subtract, end, offset, at: range), to: end.type)
    }
}
