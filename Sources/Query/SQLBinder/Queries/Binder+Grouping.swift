internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The keys and grouping sets of `GROUP BY`.
struct Grouping {
    private(set) var keys: [Expression] = []
    private(set) var positions: [Expression: Int] = [:]

    /// The positions of the keys in each set.
    var sets: [Set<Int>] = [[]]

    /// Returns the position of a key, adding the key if it is new.
    mutating func add(_ key: Expression) -> Int {
        if let position = self.positions[key] { return position }
        self.positions[key] = self.keys.count
        self.keys.append(key)
        return self.keys.count - 1
    }
}

extension Binder {
    /// The maximum number of values that the expansion of grouping sets may compute for each input row.
    static let expansionLimit = 1 << 20

    /// Returns the texts of the keys that contain a subquery.
    static func subqueryKeys(in groups: [GroupingSyntax]) -> Set<ArraySlice<UInt8>> {
        groups.reduce(into: []) { texts, group in
            switch group {
            case .keys(let keys): texts.formUnion(keys.filter(\.hasSubquery).map(\.source))
            case .sets(let groups): texts.formUnion(self.subqueryKeys(in: groups))
            case .rollup(let lists), .cube(let lists): texts.formUnion(self.subqueryKeys(in: lists.map { .keys($0) }))
            }
        }
    }

    /// Binds a key that contains a subquery only once, because two copies would not compare as equal.
    func groupedSubquery(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression? {
        guard !scope.subqueryKeys.isEmpty, scope.clause.name != "WHERE", self.nested.parameters.isEmpty,
            scope.subqueryKeys.remove(syntax.source) != nil
        else { return nil }
        defer { scope.subqueryKeys.insert(syntax.source) }
        if let known = scope.boundKeys[syntax.source] { return self.usesGeneration(3) ? known : nil }
        let uses = scope.aggregateUses + scope.windowUses
        let key = try self.expression(syntax, scope)
        if scope.aggregateUses + scope.windowUses == uses { scope.boundKeys[syntax.source] = key }
        return key
    }

    /// Binds `GROUP BY`, or returns nil if the query has none.
    func grouping(_ syntax: SelectSyntax, _ scope: Scope) throws(QueryError) -> Grouping? {
        guard syntax.groupsByAll || !syntax.groups.isEmpty else { return nil }
        scope.clause = Clause(name: "GROUP BY")
        var grouping = Grouping()
        if syntax.groupsByAll {
            var keys = scope.items.filter { !$0.hasAggregate && !$0.hasWindow }.map(\.value)
            // If the query has aggregates, drop constant grouping keys, so that an empty input still produces a row.
            if scope.aggregateUses > 0 { keys.removeAll { !$0.readsColumns } }
            for key in keys { _ = grouping.add(key) }
            grouping.sets = [Set(grouping.keys.indices)]
        }
        for element in syntax.groups {
            let sets = try self.sets(of: element, &grouping, scope)
            try self.checkSets(grouping.sets.count * sets.count, grouping)
            if sets.count == 1 {
                for index in grouping.sets.indices { grouping.sets[index].formUnion(sets[0]) }
            } else {
                grouping.sets = grouping.sets.flatMap { set in sets.map(set.union) }
            }
        }
        var seen: Set<Set<Int>> = []
        if syntax.hasDistinctSets { grouping.sets.removeAll { !seen.insert($0).inserted } }
        self.addLocalWindowEnds(to: &grouping, scope)
        var ids: Set<Int> = []
        for key in grouping.keys { key.addColumnIDs(to: &ids) }
        scope.groupedIDs = ids
        return grouping
    }

    private func checkSets(_ count: Int, _ grouping: Grouping, extraColumns: Int = 0) throws(QueryError) {
        let range = grouping.keys.last?.range
        guard count <= SQLLimits.groupingSets else {
            throw .limitExceeded(SQLLimits.groupingSets, "grouping sets", at: range)
        }
        guard count * (grouping.keys.count + extraColumns) <= Self.expansionLimit else {
            throw .limitExceeded(Self.expansionLimit, "columns in all its grouping sets", at: range)
        }
    }

    private func sets(
        of syntax: GroupingSyntax,
        _ grouping: inout Grouping,
        _ scope: Scope
    ) throws(QueryError) -> [Set<Int>] {
        var sets: [Set<Int>] = []
        switch syntax {
        case .keys(let keys): return [try self.keys(keys, &grouping, scope)]
        case .sets(let elements):
            for element in elements {
                sets += try self.sets(of: element, &grouping, scope)
                try self.checkSets(sets.count, grouping)
            }
        case .rollup(let elements), .cube(let elements):
            sets = [[]]
            for element in elements {
                let keys = try self.keys(element, &grouping, scope)
                let extended = if case .cube = syntax { sets } else { [sets[0]] }
                try self.checkSets(sets.count + extended.count, grouping)
                sets = extended.map(keys.union) + sets
            }
        }
        return sets
    }

    private func keys(
        _ keys: [ExpressionSyntax],
        _ grouping: inout Grouping,
        _ scope: Scope
    ) throws(QueryError) -> Set<Int> {
        var positions: Set<Int> = []
        for syntax in try self.expandingColumns(keys, scope) {
            guard self.windowFunction(of: syntax) != nil else {
                positions.insert(grouping.add(try self.groupingKey(syntax, scope)))
                continue
            }
            guard let window = scope.groupWindow else {
                throw .unsupportedSyntax(
                    "a window in a grouping set",
                    "use the window function in the FROM clause instead",
                    at: syntax.range
                )
            }
            positions.formUnion([grouping.add(window.start.expression), grouping.add(window.end.expression)])
        }
        return positions
    }

    private func groupingKey(_ syntax: ExpressionSyntax, _ scope: Scope) throws(QueryError) -> Expression {
        var position = try self.ordinal(syntax, scope)
        if case .column(let names) = syntax.kind {
            if names.count == 1, scope.list.matches(names[0]).count != 1 {
                position = try self.onlyItem(among: scope.aliases[names[0].key] ?? [], named: names[0], scope)
            }
            if position == nil, self.dialect == .postgres, names.count == 1, scope.list.matches(names[0]).isEmpty {
                let named = scope.items.indices.filter { scope.items[$0].name == names[0].key }
                position = try self.onlyItem(among: named, named: names[0], scope)
            }
        } else if position == nil {
            // Reuse the select-list item, because two separately bound copies of a subquery would not compare as equal.
            position = scope.items.firstIndex { $0.syntax?.source == syntax.source }
        }
        guard let position else { return try self.clauseExpression(syntax, scope) }
        try self.use(scope.items[position], at: syntax.range, scope)
        return scope.items[position].value
    }

    /// Adds the aggregation to a plan, and rewrites the later clauses to refer to its output.
    func aggregate(
        _ input: LogicalPlan,
        by grouping: Grouping,
        _ late: inout LateClauses,
        _ scope: Scope
    ) throws(QueryError) -> LogicalPlan {
        let calls = scope.aggregates.map(\.call)
        let input = scope.prepare(input, for: grouping.keys + calls.flatMap(\.expressions))
        let keyColumns: [PlanColumn] = grouping.keys.map {
            let modifier: TypeModifier? = $0.modifier?.textRules == nil ? nil : $0.modifier
            return self.makeColumn(
                self.keyName($0, scope),
                $0.type,
                TypeDetails(modifier: modifier, nested: $0.details.nested)
            )
        }
        let rewriter = GroupRewriter(self, scope, grouping: grouping, keyColumns: keyColumns)
        var plan: LogicalPlan
        if grouping.sets.count == 1 {
            let columns = keyColumns + scope.aggregates.map(\.column)
            plan = LogicalPlan(.aggregate(keys: grouping.keys, calls: calls), [input], columns: columns)
            for (column, arguments) in scope.groupingCalls {
                rewriter.substitutes[column.id] = try self.masks(arguments, grouping)[0]
            }
        } else {
            plan = try self.aggregateSets(input, by: grouping, keyColumns: keyColumns, scope)
            if grouping.sets.contains(where: \.isEmpty) {
                plan = try self.addingTotals(to: plan, grouping, rewriter, scope)
            }
        }
        late.values = late.values.map(rewriter.rewriteWhole)
        late.having = late.having.map(rewriter.rewriteWhole)
        late.qualify = late.qualify.map(rewriter.rewriteWhole)
        scope.windows = scope.windows.map { ($0, $1.mapExpressions(rewriter.rewrite)) }
        if let error = rewriter.error { throw error }
        guard !rewriter.dependents.isEmpty else { return plan }
        self.context.record.usesPrimaryKey = true
        plan.operation = .aggregate(keys: grouping.keys + rewriter.dependents.map(\.value), calls: calls)
        plan.columns.insert(contentsOf: rewriter.dependents.map(\.column), at: keyColumns.count)
        return plan
    }

    private func keyName(_ key: Expression, _ scope: Scope) -> String {
        key.columnID.map(self.name) ?? scope.items.first { $0.value == key }?.name ?? "key"
    }

    /// Returns the value of `grouping(…)` for each grouping set: a bit mask of the arguments that are not in the set.
    private func masks(_ arguments: [Expression], _ grouping: Grouping) throws(QueryError) -> [Expression] {
        var positions: [Int] = []
        for argument in arguments {
            guard let position = grouping.positions[argument] else {
                let message = "an argument of grouping must be a key of GROUP BY"
                throw QueryError("ungrouped-column", message, help: "add it to GROUP BY", at: argument.range)
            }
            positions.append(position)
        }
        return grouping.sets.map { set in .bigint(positions.reduce(0) { $0 << 1 | (set.contains($1) ? 0 : 1) }) }
    }

    /// Aggregates one copy of each row per grouping set.
    ///
    /// In each copy, the keys that are not in the set are NULL.
    ///
    /// The result has the keys, the number of the set, the results of `grouping(…)` and the aggregates.
    private func aggregateSets(
        _ input: LogicalPlan,
        by grouping: Grouping,
        keyColumns: [PlanColumn],
        _ scope: Scope
    ) throws(QueryError) -> LogicalPlan {
        let read = Set(scope.aggregates.flatMap(\.call.expressions).flatMap(\.columnIDs))
        let arguments = input.columns.filter { read.contains($0.id) }
        try self.checkSets(grouping.sets.count, grouping, extraColumns: arguments.count + scope.groupingCalls.count)
        var masks: [[Expression]] = []
        for call in scope.groupingCalls { masks.append(try self.masks(call.arguments, grouping)) }
        // Each key is computed once, before the rows are copied.
        let computed = keyColumns.map(self.makeCopy)
        let source = input.projected(Array(zip(computed, grouping.keys)) + arguments.map { ($0, $0.expression) })
        let rows = grouping.sets.enumerated().map { number, set in
            var row = computed.enumerated().map { set.contains($0) ? $1.expression : .literal(.null, $1.type) }
            row.append(.bigint(number))
            return row + masks.map { $0[number] } + arguments.map(\.expression)
        }
        let outputs = keyColumns + [self.makeColumn("grouping_set", .bigint)] + scope.groupingCalls.map(\.column)
        let (keys, copies) = (outputs.map(self.makeCopy), arguments.map(self.makeCopy))
        let copiesByID = Dictionary(uniqueKeysWithValues: zip(arguments.map(\.id), copies))
        let calls = scope.aggregates.map { aggregate in
            aggregate.call.mapExpressions { $0.replacingColumns { id, _ in copiesByID[id]?.expression } }
        }
        let expanded = LogicalPlan(.expand(rows), [source], columns: keys + copies)
        let columns = outputs + scope.aggregates.map(\.column)
        return LogicalPlan(.aggregate(keys: keys.map(\.expression), calls: calls), [expanded], columns: columns)
    }

    /// Ensures that each empty grouping set produces its grand-total row even if the input is empty.
    private func addingTotals(
        to plan: LogicalPlan,
        _ grouping: Grouping,
        _ rewriter: GroupRewriter,
        _ scope: Scope
    ) throws(QueryError) -> LogicalPlan {
        func substitute(_ column: PlanColumn, _ value: Scalar) {
            guard value != .null else { return }
            let arguments = [column.expression, .literal(value, column.type)]
            rewriter.substitutes[column.id] = Expression(.coalesce, arguments, type: column.type)
        }
        for (column, call) in scope.aggregates { substitute(column, call.resultOfNoRows) }
        for (column, arguments) in scope.groupingCalls { substitute(column, .int64(1 << Int64(arguments.count) - 1)) }
        let numbers = grouping.sets.indices.filter { grouping.sets[$0].isEmpty }
        let number = self.makeColumn("grouping_set", .bigint)
        let totals = LogicalPlan(.values(numbers.map { [.bigint($0)] }), columns: [number])
        return plan.joined(.full, totals, on: plan.columns[grouping.keys.count].expression.equals(number.expression))
    }
}

/// A rewriter that makes expressions refer to the keys of an aggregation instead of its input columns.
private final class GroupRewriter {
    /// The replacement expressions for aggregate and `grouping(…)` results, by column ID.
    var substitutes: [Int: Expression] = [:]

    /// The error for the first column that is neither grouped nor aggregated.
    private(set) var error: QueryError?

    /// The ungrouped columns that a grouped primary key determines, which become additional keys.
    private(set) var dependents: [(column: PlanColumn, value: Expression)] = []

    private let binder: Binder
    private let scope: Scope
    private let grouping: Grouping
    private let keyColumns: [PlanColumn]

    init(_ binder: Binder, _ scope: Scope, grouping: Grouping, keyColumns: [PlanColumn]) {
        self.binder = binder
        self.scope = scope
        self.grouping = grouping
        self.keyColumns = keyColumns
    }

    /// Rewrites a top-level expression, which may itself be a constant grouping key that is absent from some grouping
    /// sets.
    func rewriteWhole(_ expression: Expression) -> Expression {
        self.grouping.positions[expression].map { self.keyColumns[$0].expression } ?? self.rewrite(expression)
    }

    func rewrite(_ expression: Expression) -> Expression {
        if let position = self.grouping.positions[expression], expression.readsColumns {
            return self.keyColumns[position].expression
        }
        if let id = expression.columnID { return self.rewrite(column: id, expression) }
        var result = expression
        result.arguments = expression.arguments.map(self.rewrite)
        return result
    }

    private func isDetermined(_ id: Int) -> Bool {
        self.grouping.sets.count == 1
            && self.binder.primaryKeys[id]?.allSatisfy { self.grouping.positions[$0] != nil } == true
    }

    private func rewrite(column id: Int, _ expression: Expression) -> Expression {
        if let substitute = self.substitutes[id] { return substitute }
        var result = expression
        switch self.scope.attachments[id] {
        case .value(let column, let value):
            let copy = self.binder.makeCopy(of: column)
            self.scope.attachments[copy.id] = .value(copy, self.rewrite(value))
            result = copy.expression
        case .subquery(var kind, let plan, let condition) where !self.scope.attachedIDs.contains(id):
            // The subquery's own operators, such as a sort, may read its result column.
            self.substitutes[id] = expression
            if case .mark(let column, let test) = kind { kind = .mark(column, test: self.rewrite(test)) }
            self.scope.attachments[id] = .subquery(
                kind,
                plan.rewritten(self.rewrite),
                condition: self.rewrite(condition)
            )
        case .unnest(let element, let position, let array) where !self.scope.attachedIDs.contains(id):
            self.scope.attachments[id] = .unnest(element, position: position, self.rewrite(array))
        case nil where !self.scope.list.ids.contains(id): return expression
        case nil where self.isDetermined(id):
            let column = self.binder.makeColumn(self.binder.name(of: id), expression.type)
            self.dependents.append((column, expression))
            result = column.expression
        default:
            self.error =
                self.error
                ?? QueryError(
                    "ungrouped-column",
                    "the column '\(self.binder.name(of: id))' is neither in GROUP BY nor in an aggregate function",
                    help: "add it to GROUP BY, write GROUP BY ALL, or use any_value(…) if it does not matter which "
                        + "value is chosen",
                    at: expression.range
                )
        }
        self.substitutes[id] = result
        return result
    }
}
