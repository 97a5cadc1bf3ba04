internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The expressions of the clauses that are evaluated after grouping.
struct LateClauses {
    var having: Expression?
    var qualify: Expression?

    /// The select list, followed by the other values that `ORDER BY` and `DISTINCT ON` need.
    var values: [Expression] = []

    /// The `ORDER BY` keys, each with its index in ``values``.
    var order: [(position: Int, syntax: OrderSyntax)] = []
    var distinctOn: [Int] = []
}

extension Binder {
    /// The maximum length in bytes of a column name that is derived from an expression's text.
    private static let labelBytes = 256

    func select(_ syntax: SelectSyntax, order: [OrderSyntax], outer: Scope?) throws(QueryError) -> BoundQuery {
        let (rows, list) = try self.from(syntax.from, outer: outer)
        let input = try self.sampled(rows, syntax.sample)
        let scope = self.makeScope(list, parent: outer, clause: .select)
        try self.defineWindows(syntax.windows, scope)
        try self.defineGroupWindow(syntax.groups, scope)
        scope.subqueryKeys = Self.subqueryKeys(in: syntax.groups)
        try self.addItems(of: syntax, scope)
        return try self.clauses(syntax, order: order, input: input, scope)
    }

    private func addItems(of syntax: SelectSyntax, _ scope: Scope) throws(QueryError) {
        for (value, alias) in syntax.items {
            guard let expanded = try self.expandingColumns(value, alias: alias, scope) else {
                try self.addItem(value, alias: alias, scope)
                continue
            }
            for (value, name) in expanded {
                scope.items.append(try self.item(value, named: name, scope))
                // The copies have the same text, so later clauses must not find them by it.
                scope.items[scope.items.count - 1].syntax = nil
                if alias != nil, let name {
                    scope.aliases[name.lowercased(), default: []].append(scope.items.count - 1)
                }
            }
            guard scope.items.count <= SQLLimits.columns else {
                throw .limitExceeded(SQLLimits.columns, "columns", at: value.range)
            }
        }
    }

    /// Orders the result of a set operation, of `VALUES` or of a query in parentheses.
    func ordered(_ query: BoundQuery, by order: [OrderSyntax], outer: Scope?) throws(QueryError) -> BoundQuery {
        let columns = self.relation(query, named: nil).columns
        let scope = self.makeScope(ColumnList(columns), parent: outer, clause: .select)
        scope.items = columns.map { SelectItem(name: $0.name, value: $0.value) }
        var late = LateClauses(values: columns.map(\.value))
        scope.clause = Clause(name: "the ORDER BY of a set operation")
        try self.addOrder(order, to: &late, scope)
        return try self.output(query.plan, late, isDistinct: false, scope)
    }

    private func clauses(
        _ syntax: SelectSyntax,
        order: [OrderSyntax],
        input: LogicalPlan,
        _ scope: Scope
    ) throws(QueryError) -> BoundQuery {
        var plan = scope.filter(input, by: try self.condition(syntax.filter, in: Clause(name: "WHERE"), scope))
        let grouping = try self.grouping(syntax, scope)
        plan = self.applyGroupWindow(to: plan, grouping, scope)
        var late = LateClauses()
        late.having = try self.condition(syntax.having, in: .having, scope)
        late.qualify = try self.condition(syntax.qualify, in: .late("QUALIFY"), scope)
        late.values = scope.items.map(\.value)
        // Unnesting determines the row count even if the elements are never read, as in `typeof(unnest(x))`.
        if let element = scope.unnested?.element, grouping == nil { late.values.append(element.expression) }
        scope.clause = .late("ORDER BY")
        try self.addOrder(order, to: &late, scope)
        for key in try self.expandingColumns(syntax.distinctOn, scope) {
            late.distinctOn.append(try self.position(of: key, in: &late.values, scope))
        }
        // A later clause may have moved an aliased expression into its own column.
        late.values.replaceSubrange(scope.items.indices, with: scope.items.map(\.value))
        if let qualify = syntax.qualify, scope.windows.isEmpty {
            let message = "QUALIFY requires a window function, but the query has none"
            throw QueryError("misplaced-window", message, help: "use WHERE or HAVING", at: qualify.range)
        }
        if grouping != nil || late.having != nil || scope.aggregateUses > 0 {
            plan = self.groupingCaseless(try self.aggregate(plan, by: grouping ?? Grouping(), &late, scope))
            let written = scope.items.first(where: \.hasAggregate)?.syntax?.range
            plan.range = self.substituteRange ?? written ?? grouping?.keys.first?.range
        }
        plan = scope.filter(plan, by: late.having)
        for (columns, specification) in scope.windows {
            plan = scope.prepare(plan, for: specification.expressions)
            plan = LogicalPlan(.window(specification), [plan], columns: plan.columns + columns)
            plan.range = scope.windowRanges[columns[0].id]
        }
        return try self.output(scope.filter(plan, by: late.qualify), late, isDistinct: syntax.isDistinct, scope)
    }

    func condition(_ syntax: ExpressionSyntax?, in clause: Clause, _ scope: Scope) throws(QueryError) -> Expression? {
        guard var syntax else { return nil }
        if let copies = try self.expandingColumns(syntax, alias: nil, scope) {
            syntax = syntax.replaced(by: .and, copies.map(\.value))
        }
        scope.clause = clause
        let condition = try self.boolean(self.clauseExpression(syntax, scope), syntax, in: clause.name)
        // From this generation on, the optimiser applies a match before the joins whose keys it may protect.
        if self.tableCount > 1, condition.contains(where: \.isConstantMatch) { _ = self.usesGeneration(3) }
        return condition
    }

    /// Projects the select list, removes duplicates and sorts.
    private func output(
        _ input: LogicalPlan,
        _ late: LateClauses,
        isDistinct: Bool,
        _ scope: Scope
    ) throws(QueryError) -> BoundQuery {
        let names = scope.items.map(\.name)
        let values = isDistinct ? Array(late.values.prefix(names.count)) : late.values
        let columns = values.enumerated().map { position, value in
            guard position < names.count else {
                return self.makeColumn(value.columnID.map(self.name) ?? "key", value.type, value.details)
            }
            // Grouping has replaced the item by an equal key, which may lack its casts.
            var details = scope.items[position].value.details
            details.origin = self.origin(of: scope.items[position].value)
            return self.makeColumn(names[position], value.type, details)
        }
        for (column, item) in zip(columns, scope.items) where item.syntax?.typeName?.word == "oid" {
            if column.type == .bigint { self.system.types[column.id] = .oid }
        }
        let rows = scope.prepare(input, for: values)
        if !isDistinct, let sorted = try self.sortedBeforeCancelling(rows, late) {
            let outputs = Array(columns.prefix(names.count))
            return BoundQuery(
                LogicalPlan(.project(Array(values.prefix(names.count))), [sorted], columns: outputs),
                names: names
            )
        }
        var plan = LogicalPlan(.project(values), [rows], columns: columns)
        if isDistinct { plan = self.distinct(plan) }
        let outputs = plan.columns
        var keys: [SortKey] = []
        for (position, syntax) in late.order {
            let value =
                position < outputs.count
                ? outputs[position].expression : try self.distinctKey(late.values[position], values, outputs, syntax)
            keys.append(try self.sortKey(value, syntax))
        }
        if !late.distinctOn.isEmpty {
            let partition = late.distinctOn.map { outputs[$0].expression }
            plan = self.numbered(plan, partition: partition, order: keys.filter { !partition.contains($0.expression) })
            plan = plan.filtered(plan.columns[outputs.count].expression.equals(.bigint(1)))
        }
        plan = plan.sorted(by: keys)
        if let first = late.order.first?.syntax.expression { plan.range = self.range(of: first) }
        return BoundQuery(plan.selecting(Array(outputs.prefix(names.count))), names: names)
    }

    /// Sorts the input of a select list that cancels clients, so that `LIMIT` also limits the calls, as in PostgreSQL.
    private func sortedBeforeCancelling(_ rows: LogicalPlan, _ late: LateClauses) throws(QueryError) -> LogicalPlan? {
        guard let call = late.values.first(where: \.cancelsClients) else { return nil }
        guard late.distinctOn.isEmpty else {
            throw .unsupportedSyntax("cancelling clients with DISTINCT ON", "select them in a subquery", at: call.range)
        }
        guard !late.order.contains(where: { late.values[$0.position].cancelsClients }) else { return nil }
        var keys: [SortKey] = []
        for (position, syntax) in late.order {
            let value = late.values[position]
            keys.append(try self.sortKey(value, syntax))
        }
        return rows.sorted(by: keys)
    }

    /// Rewrites a sort key of `SELECT DISTINCT` in terms of the selected values.
    private func distinctKey(
        _ key: Expression,
        _ values: [Expression],
        _ outputs: [PlanColumn],
        _ syntax: OrderSyntax
    ) throws(QueryError) -> Expression {
        guard key.readsColumns else { return key }
        if let position = values.firstIndex(of: key) { return outputs[position].expression }
        guard key.columnID == nil else {
            throw QueryError(
                "ungrouped-column",
                "with SELECT DISTINCT, ORDER BY can use only the selected values",
                help: "select this value too, or use GROUP BY or DISTINCT ON",
                at: syntax.expression?.range
            )
        }
        var result = key
        for index in key.arguments.indices {
            result.arguments[index] = try self.distinctKey(key.arguments[index], values, outputs, syntax)
        }
        return result
    }

    private func addOrder(_ order: [OrderSyntax], to late: inout LateClauses, _ scope: Scope) throws(QueryError) {
        var used: Set<Int> = []
        for key in order {
            var positions = Array(scope.items.indices)
            if let written = key.expression {
                positions = []
                for value in try self.expandingColumns([written], scope) {
                    positions.append(try self.position(of: value, in: &late.values, scope))
                }
            }
            for position in positions where used.insert(position).inserted { late.order.append((position, key)) }
        }
    }

    /// Returns the position of an `ORDER BY` or `DISTINCT ON` key among the values, adding the key if necessary.
    private func position(
        of syntax: ExpressionSyntax,
        in values: inout [Expression],
        _ scope: Scope
    ) throws(QueryError) -> Int {
        if let position = try self.ordinal(syntax, scope) { return position }
        if case .column(let names) = syntax.kind, names.count == 1 {
            let key = names[0].key
            let named = scope.items.indices.filter { scope.items[$0].name.lowercased() == key }
            if let position = try self.onlyItem(among: named, named: names[0], scope) { return position }
        }
        if let position = scope.items.firstIndex(where: { $0.syntax?.source == syntax.source }) { return position }
        let value = try self.clauseExpression(syntax, scope)
        if let position = values.firstIndex(of: value) { return position }
        guard values.count < SQLLimits.columns else {
            throw .limitExceeded(SQLLimits.columns, "columns", at: syntax.range)
        }
        values.append(value)
        return values.count - 1
    }

    /// Returns the select-list position that a number refers to, or nil if the expression is not a constant.
    func ordinal(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Int? {
        switch syntax.kind {
        case .number(let digits):
            if let number = Int(digits), number >= 1, number <= scope.items.count { return number - 1 }
            let help = "the select list has \(QueryError.count(scope.items.count, "column")), numbered from 1"
            throw QueryError("unknown-column", "there is no column at position \(digits)", help: help, at: syntax.range)
        case .string, .parameter:
            let message = "a string in \(scope.clause.name) is a constant and does not name a column"
            throw QueryError("syntax", message, help: "write the name without single quotes", at: syntax.range)
        default: return nil
        }
    }

    /// Resolves a name to one of the select-list items that have that name, or returns nil if there are none.
    func onlyItem(among positions: [Int], named name: Name, _ scope: Scope) throws(QueryError) -> Int? {
        let found = positions.preferring { scope.items[$0].name == name.text }
        guard let first = found.first else { return nil }
        guard found.dropFirst().contains(where: { scope.items[$0].value != scope.items[first].value }) else {
            return first
        }
        let help =
            "it matches the selected columns \(QueryError.list(found.map { String($0 + 1) })); rename one of them"
        throw QueryError("ambiguous-name", "the name '\(name.text)' is ambiguous", help: help, at: name.range)
    }

    private func addItem(_ syntax: ExpressionSyntax, alias: Name?, _ scope: Scope) throws(QueryError) {
        guard scope.items.count < SQLLimits.columns else {
            throw .limitExceeded(SQLLimits.columns, "columns", at: syntax.range)
        }
        if case .star(let star) = syntax.kind, alias == nil { return try self.addStar(star, syntax, scope) }
        let item = try self.item(syntax, named: self.dialectName(syntax, alias: alias) ?? alias?.text, scope)
        if try self.addMembers(of: item, scope) { return }
        if let alias { scope.aliases[alias.key, default: []].append(scope.items.count) }
        scope.items.append(item)
    }

    private func item(_ syntax: ExpressionSyntax, named name: String?, _ scope: Scope) throws(QueryError) -> SelectItem
    {
        let uses = (aggregates: scope.aggregateUses, windows: scope.windowUses)
        var value = try self.clauseExpression(syntax, scope)
        if case .cast = syntax.kind { self.declare(syntax, on: &value, isSelected: true) }
        return SelectItem(
            name: name ?? self.outputName(syntax, scope),
            value: value,
            syntax: syntax,
            hasAggregate: scope.aggregateUses > uses.aggregates,
            hasWindow: scope.windowUses > uses.windows
        )
    }

    /// Returns the output name of an item without an alias: the column name as declared in its table, or else the
    /// item's text.
    private func outputName(_ syntax: ExpressionSyntax, _ scope: Scope) -> String {
        guard case .column(let names) = syntax.kind, let last = names.last else { return Self.label(syntax) }
        let found = names.count > 2 ? [] : scope.list.matches(last, of: names.count == 2 ? names[0] : nil)
        return found.first.map { scope.list.columns[$0].name } ?? last.text
    }

    /// Returns the text of an expression on one line.
    static func label(_ syntax: ExpressionSyntax) -> String {
        let words = syntax.source.prefix(Self.labelBytes).split { $0 <= 0x20 }
        let text = String(decoding: Array(words.joined(separator: [0x20])), as: UTF8.self)
        return syntax.source.count > Self.labelBytes ? text.dropLast() + "…" : text
    }

    private func addStar(_ star: StarSyntax, _ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) {
        for entry in try self.columns(of: star, at: syntax.range, scope) {
            if let replacement = entry.replacement {
                scope.items.append(try self.item(replacement, named: entry.name, scope))
                continue
            }
            var value = entry.column.value
            value.range = self.range(of: syntax)
            scope.items.append(SelectItem(name: entry.name, value: value))
        }
    }
}
