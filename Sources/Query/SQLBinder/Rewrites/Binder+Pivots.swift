internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    /// The parts of a pivot column's name, and the conditions that select its rows.
    private typealias Heading = (names: [String], tests: [Expression])

    /// Rewrites `PIVOT` as an aggregation with one filtered call for each new column.
    func pivot(
        _ input: LogicalPlan,
        _ syntax: PivotSyntax,
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError) -> BoundQuery {
        let measures =
            syntax.keys.isEmpty && syntax.aggregates.isEmpty ? [] : try self.measures(syntax.aggregates, scope)
        scope.clause = Clause(name: "the keys of PIVOT")
        var (plan, used) = (input, scope.aggregates.flatMap(\.call.expressions))
        var headings: [Heading] = [([], [])]
        for key in syntax.keys {
            let values = try key.value.rowFields.map { field throws(QueryError) in
                try self.clauseExpression(field, scope)
            }
            used += values
            plan = scope.prepare(plan, for: values)
            let added = try self.headings(of: key, values, over: plan)
            guard headings.count * added.count * measures.count <= SQLLimits.pivotColumns else {
                let message = "the pivot would create more than \(SQLLimits.pivotColumns) columns"
                let help = "filter the rows, list the wanted values with IN (…), or use GROUP BY instead"
                throw QueryError("limit-exceeded", message, help: help, at: key.value.range)
            }
            headings = headings.flatMap { first in added.map { (first.names + $0.names, first.tests + $0.tests) } }
        }
        var outputs = syntax.groups == nil && !syntax.keys.isEmpty ? scope.list.values(without: used) : []
        for group in try self.expandingColumns(syntax.groups ?? [], scope) {
            let value = try self.clauseExpression(group, scope)
            outputs.append((scope.list.columns.first { $0.value == value }?.name ?? Self.label(group), value))
        }
        var grouping = Grouping()
        grouping.sets = [Set(outputs.map { grouping.add($0.value) })]
        let aggregates = scope.aggregates
        scope.aggregates = []
        for heading in headings {
            var results: [Int: Expression] = [:]
            for (column, original) in aggregates {
                var call = original
                if !heading.tests.isEmpty { call.filter = .all(heading.tests + (call.filter?.conjuncts ?? [])) }
                let copy = self.makeCopy(of: column)
                scope.aggregates.append((copy, call))
                results[column.id] = copy.expression
            }
            let isNamed = measures.count > 1 || syntax.keys.isEmpty || syntax.aggregates.first?.alias != nil
            for (name, value) in measures {
                let label = (heading.names + (isNamed ? [name] : [])).joined(separator: "_")
                outputs.append((label, value.replacing(results).with(value.details)))
            }
        }
        guard !outputs.isEmpty else {
            let message = "the pivot has no columns, because its key has no values"
            throw QueryError("column-count", message, help: "list the values with IN (…)", at: range)
        }
        var late = LateClauses(values: outputs.map(\.value))
        plan = try self.aggregate(plan, by: grouping, &late, scope)
        return self.projection(plan, zip(outputs, late.values).map { ($0.name, self.taken($1, from: $0.value)) })
    }

    /// Binds the aggregate expressions of a pivot, whose default is `count(*)`.
    private func measures(_ written: [AliasedSyntax], _ scope: Scope) throws(QueryError) -> [NamedValue] {
        guard !written.isEmpty else {
            let column = self.makeColumn("count(*)", .bigint)
            scope.aggregates = [(column, AggregateCall("count", [], type: .bigint))]
            return [("count(*)", column.expression)]
        }
        scope.clause = Clause(name: "PIVOT", allowsAggregates: true)
        var measures: [NamedValue] = []
        for item in written {
            for (syntax, name) in try self.expandingColumns(item.value, alias: item.alias, scope) ?? [
                (item.value, item.alias?.text)
            ] {
                let value = try self.clauseExpression(syntax, scope)
                guard value.readsColumns, value.readsOnly(Set(scope.aggregates.map(\.column.id))) else {
                    let message = "a value of PIVOT must be computed from aggregate functions"
                    throw QueryError("ungrouped-column", message, help: "use sum(…) or first(…)", at: syntax.range)
                }
                measures.append((name ?? Self.label(syntax), value))
            }
        }
        return measures
    }

    private func headings(
        of key: PivotSyntax.Key,
        _ values: [Expression],
        over input: LogicalPlan
    ) throws(QueryError) -> [Heading] {
        guard let listed = key.values else { return try self.foundHeadings(of: key, values, over: input) }
        var (headings, seen) = ([Heading](), Set<[Expression]>())
        for entry in listed {
            try self.checkCount(entry.value.rowFields.count, equals: values.count, at: entry.value.range)
            var heading: Heading = ([], [])
            for (value, written) in zip(values, entry.value.rowFields) {
                var syntax = written
                if case .column(let names) = syntax.kind, names.count == 1 {
                    syntax = syntax.replaced(by: .string(names[0].text))
                }
                let constant = try self.constant(syntax, as: nil, in: "a value of PIVOT")
                let text = try self.converted(constant, to: .text, at: syntax.range).folded()
                heading.names.append(text.literalValue?.string ?? "NULL")
                let pair = self.adaptingLiterals([value, value.type == .text ? text : constant])
                heading.tests.append(try .makeIsSame(pair[0], pair[1], at: self.range(of: syntax)))
            }
            guard seen.insert(heading.tests).inserted else {
                throw .duplicate("value", Name(heading.names.joined(separator: ", "), at: entry.value.range))
            }
            headings.append((entry.alias.map { [$0.text] } ?? heading.names, heading.tests))
        }
        return headings
    }

    /// Runs a query for the values of a key that are not listed.
    private func foundHeadings(
        of key: PivotSyntax.Key,
        _ values: [Expression],
        over input: LogicalPlan
    ) throws(QueryError) -> [Heading] {
        let (range, limit) = (key.value.range, SQLLimits.pivotColumns + 1)
        var plan = self.projection(input, [("value", values[0])]).plan
        if let query = key.query { plan = try self.query(query, outer: nil).plan }
        try self.checkCount(max(plan.columns.count, values.count), equals: 1, at: range)
        let value = try self.converted(plan.columns[0].expression, to: values[0].type, at: range)
        plan = plan.filtered(value.isNullTest.negated)
        var order = try self.converted(value, to: .text, at: range)
        if key.query != nil {
            plan = self.numbered(plan, partition: [], order: [])
            order = plan.addedColumns[0].expression
        }
        let columns = [self.makeColumn("value", value.type), self.makeColumn("position", order.type)]
        plan = LogicalPlan(
            .aggregate(keys: [value], calls: [AggregateCall("min", [order], type: order.type)]),
            [plan],
            columns: columns
        )
        plan = plan.sorted(by: [SortKey(columns[1].expression)]).limited(count: limit)
        let texts = try self.evaluate(plan, "PIVOT without a list of values", "list the values with IN (…)", at: range)
        return try texts.map { text throws(QueryError) -> Heading in
            let constant = try self.converted(.literal(.text(text), .text), to: value.type, at: range)
            return ([text], [try .makeIsSame(values[0], constant, at: nil)])
        }
    }

    private func checkCount(_ count: Int, equals expected: Int, at range: Range<Int>) throws(QueryError) {
        guard count != expected else { return }
        let message = "this entry has \(QueryError.count(count, "value")), but it needs \(expected)"
        throw QueryError("column-count", message, help: "write one value for each column", at: range)
    }

    /// Rewrites `UNPIVOT` as one copy of each row for each entry.
    func unpivot(
        _ input: LogicalPlan,
        _ syntax: UnpivotSyntax,
        at range: Range<Int>,
        _ scope: Scope
    ) throws(QueryError) -> BoundQuery {
        scope.clause = Clause(name: "UNPIVOT")
        var (labels, cells) = ([String](), syntax.values.map { _ in [Expression]() })
        for entry in syntax.entries {
            var rows = try self.expandingColumns([entry.value], scope)
            if case .star(let star) = entry.value.kind {
                rows = try self.columns(of: star, at: entry.value.range, scope).map { $0.syntax(at: entry.value) }
            }
            for row in rows {
                try self.checkCount(row.rowFields.count, equals: cells.count, at: row.range)
                var names: [String] = []
                for (position, written) in row.rowFields.enumerated() {
                    var field = written
                    if case .string(let name) = field.kind {
                        field = field.replaced(by: .column([Name(name, at: field.range)]))
                    }
                    let value = try self.clauseExpression(field, scope)
                    let ids = value.columnIDs
                    names.append(scope.list.columns.first { $0.value.readsAny(ids) }?.name ?? Self.label(field))
                    cells[position].append(value)
                }
                labels.append(entry.alias?.text ?? names.joined(separator: "_"))
            }
        }
        let used = cells.flatMap(\.self)
        let kept = scope.list.values(without: used)
        guard labels.count * kept.count <= Self.expansionLimit else {
            throw .limitExceeded(Self.expansionLimit, "values for each input row of UNPIVOT", at: range)
        }
        do throws(QueryError) {
            for position in cells.indices {
                let modifier = try self.unify(&cells[position], at: self.substituteRange ?? range).modifier
                for index in cells[position].indices { cells[position][index].details.modifier = modifier }
            }
        } catch {
            let help = "cast them to one type, as in COLUMNS(…)::TEXT"
            throw QueryError(error.code, "in the columns of UNPIVOT: \(error.message)", help: help, at: range)
        }
        let rows = labels.indices.map { index -> [Expression] in
            let label = Expression.literal(.text(labels[index]), .text)
            return kept.map(\.value) + [label] + cells.map { $0[index] }
        }
        var query = self.expansion(
            scope.prepare(input, for: used),
            rows,
            names: kept.map(\.name) + [syntax.name] + syntax.values
        )
        let tests = query.plan.columns.suffix(cells.count).map(\.expression.isNullTest.negated)
        if !syntax.includesNulls { query.plan = query.plan.filtered(.all(tests)) }
        return query
    }
}
