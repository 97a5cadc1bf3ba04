internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax

/// The binder's state for the system catalogs.
struct SystemBinding {
    var objects: SystemObjects?

    /// Whether the columns of the session's views and inferred tables have been added to ``objects``.
    var hasAllColumns = false
    var readsTables = false

    /// The number of calls that cancel clients.
    var cancelCount = 0
    var functions: [String: ExternalFunction] = [:]

    /// The types such as `oid` that an ``SQLType`` does not express, by column ID.
    var types: [Int: PostgresType] = [:]
    var resultTypes: [Int: PostgresType] = [:]

    /// The columns by which each table of columns is ordered.
    var orders: [[PlanColumn]] = []
}

extension Binder {
    /// The functions that return a row for each element of their argument.
    private static let rowFunctions = [
        "_pg_expandarray": "[{'x': x, 'n': n::INTEGER} FOR x, n IN l]",
        "pg_options_to_table":
            "[{'option_name': split_part(x, '=', 1), 'option_value': substring(x, '=(.*)')} FOR x IN l::TEXT[]]",
        "aclexplode":
            "NULL::STRUCT(grantor BIGINT, grantee BIGINT, privilege_type TEXT, is_grantable BOOLEAN)[]",
    ]

    /// The tables that list columns, with their keys.
    private static let columnOrders = [
        "pg_attribute": ["attrelid", "attnum"], "columns": ["table_schema", "table_name", "ordinal_position"],
    ]

    func systemObjects() throws(QueryError) -> SystemObjects {
        self.context.record.readsSession = true
        if let objects = self.system.objects { return objects }
        let objects = SystemObjects(self.context.catalog, stored: try self.context.listStored())
        self.system.objects = objects
        return objects
    }

    /// Binds a table of `pg_catalog` or `information_schema`, or returns nil for any other name.
    func systemTable(_ name: Name) throws(QueryError) -> Relation? {
        let schema = name.key.hasPrefix("pg_") ? "pg_catalog" : "information_schema"
        let path =
            name.schema.map { [$0] } ?? (self.searchPath ?? self.context.catalog.environment.searchPath) + [
                "pg_catalog"
            ]
        guard path.contains(schema), let declaration = SystemRelation.byName[name.key] else { return nil }
        return try self.systemTable(declaration, as: name)
    }

    private func systemTable(_ declaration: SystemRelation, as name: Name) throws(QueryError) -> Relation {
        try self.countTable(at: name.range)
        (self.system.readsTables, self.context.record.readsSession) = (true, true)
        let table = declaration.listed
        let order = Self.columnOrders[table.name]
        if order != nil { try self.addMissingColumns(at: name.range) }
        var rows = try SystemObjects.rows(of: table.name)?(self.systemObjects()) ?? SystemRows(count: 0)
        if table.name == "pg_settings" {
            let settings = self.settings.sorted { $0.key.lowercased() < $1.key.lowercased() }
            rows = SystemRows(settings, ["name": { .text($0.key) }, "setting": { .text($0.value) }])
        }
        var relation = self.relation(self.scan(SystemTable(declaration, rows)), named: name.text)
        if let order {
            self.system.orders.append(
                zip(table.fields, relation.plan.columns).filter { order.contains($0.0.name) }.map(\.1)
            )
        }
        if rows.count == 0 { relation.plan.operation = .values([]) }
        for (position, type) in table.systemTypes.enumerated() {
            let column = relation.plan.columns[position]
            relation.columns[position].schema = table.schema
            if type == .regproc {
                relation.columns[position].value = OIDAlias.regproc.value(column.expression)
            } else if type.oid != PostgresType(column.type).oid {
                self.system.types[column.id] = type
            }
        }
        guard table.kind == .table else { return relation }
        let isMissing = relation.plan.columns[0].expression.isNullTest
        for (column, number) in [("tableoid", table.oid), ("xmin", 1)] {
            let value = Expression(.conditional, [isMissing, .literal(.null, .bigint), .bigint(number)], type: .bigint)
            relation.columns.append(ScopeColumn(name: column, table: name.text, value: value, visibility: .unlisted))
        }
        return relation
    }

    /// Binds the session's views and opens its inferred tables, whose columns the catalog does not record.
    private func addMissingColumns(at range: Range<Int>) throws(QueryError) {
        guard !exchange(&self.system.hasAllColumns, with: true) else { return }
        var objects = try self.systemObjects()
        for (position, relation) in objects.relations.enumerated()
        where relation.fields.isEmpty && relation.oid >= ListedRelation.storedOIDs.upperBound {
            var (context, name) = (self.context, Name(relation.name, at: range))
            (context.record, context.warn, name.schema) = (BindingRecord(), nil, relation.schema)
            let binder = Binder(context, source: self.source)
            (binder.system.objects, binder.system.hasAllColumns) = (self.system.objects, true)
            binder.depth = self.depth
            do {
                let columns = try binder.namedTable(name).columns.filter { $0.visibility == .everywhere }
                objects.relations[position].fields = columns.map { Field($0.name, $0.value.type) }
            } catch {
                let message = "the columns of '\(relation.name)' are not listed: \(error.message)"
                self.warn(
                    QueryError(
                        "unlisted-columns",
                        message,
                        help: "correct or drop it",
                        at: self.substituteRange ?? range
                    )
                )
            }
        }
        self.system.objects = objects
    }

    /// Returns the rows of a set-returning system function as a list, or nil for any other function.
    func systemRowList(
        _ name: String,
        _ arguments: [Expression],
        _ syntax: ExpressionSyntax,
        _ scope: Scope
    ) throws(QueryError) -> Expression? {
        guard arguments.count == 1, let body = Self.rowFunctions[name] else { return nil }
        return try self.expand(ListMacro(parameters: ["l"], body: body), arguments, as: name, syntax, scope)
    }

    /// Binds a scalar or system function in `FROM`, or returns nil if there is no such function.
    func functionTable(_ name: Name, _ syntax: FromSyntax, siblings: Scope) throws(QueryError) -> Relation? {
        guard let call = syntax.call, !name.key.hasPrefix("read_"), !name.key.hasSuffix("_scan") else { return nil }
        if name.key == "pg_get_keywords" { return try self.systemTable(.keywords, as: name) }
        if name.key == "pg_show_all_settings" { return try self.systemTable(Name("pg_settings", at: name.range)) }
        try self.countTable(at: name.range)
        let scope = self.makeScope(parent: siblings, clause: .from)
        if Self.rowFunctions[name.key] != nil,
            let list = try self.systemRowList(name.key, self.expressions(call.operands, scope), call, scope)
        {
            let element = try self.unnest(list, call, scope)
            var columns = self.memberColumns(of: element, isRecursive: false)
            for position in columns.indices { columns[position].table = name.key }
            return Relation(plan: scope.prepare(.singleRow, for: [element]), columns: columns)
        }
        do {
            let value = try self.clauseExpression(call, scope)
            let rows = self.projection(
                scope.prepare(.singleRow, for: [value]),
                [(syntax.alias?.text ?? name.key, value)]
            )
            return self.relation(rows, named: name.key)
        } catch {
            guard error.code == "unknown-function", error.range == name.range else { throw error }
            return nil
        }
    }
}

extension Binder {
    /// Completes the outermost query: it converts values such as a `regclass` to text, and removes empty tables.
    func finishSystemQuery(_ query: inout BoundQuery) throws(QueryError) {
        self.keepColumnOrder(in: &query.plan)
        query = try self.withAliasNames(query)
        guard self.system.readsTables || !self.system.types.isEmpty else { return }
        var visited: Set<Int> = []
        self.traceTypes(query.plan, visited: &visited)
        var values: [Expression] = []
        for (position, column) in query.plan.columns.enumerated() {
            var value = column.expression
            if self.system.types[column.id] == .oidvector {
                value = try .makeCall("array_to_string", [self.jsonValue(value), .literal(.text(" "), .text)])
            } else {
                self.system.resultTypes[position] = self.system.types[column.id]
            }
            query.fields[position].type = value.type
            values.append(value)
        }
        query.plan = self.replacingColumns(of: query.plan, with: values)
        guard self.system.readsTables, !self.isUnbounded else { return }
        var pruning = EmptyPlanPruning(identifiers: self.context.identifiers)
        query.plan = pruning.rewrite(query.plan)
    }

    /// Sorts an unordered join with a table of columns, because drivers such as ADBC rely on PostgreSQL's index order.
    private func keepColumnOrder(in plan: inout LogicalPlan) {
        guard case .project = plan.operation,
            let keys = self.system.orders.first(where: { $0.allSatisfy(plan.input.columns.contains) }),
            plan.contains(where: { if case .join = $0 { true } else { false } })
        else { return }
        plan.inputs[0] = plan.input.sorted(by: keys.map { SortKey($0.expression) })
    }

    /// Gives each column that only passes a value on, without a cast, the system type of that value.
    private func traceTypes(_ plan: LogicalPlan, visited: inout Set<Int>) {
        for input in plan.inputs { self.traceTypes(input, visited: &visited) }
        let sources: [[Expression]]
        switch plan.operation {
        case .project(let values): sources = [values]
        case .aggregate(let keys, let calls):
            sources = [keys]
            // asyncpg can decode `oid[]`, but would look up `bigint[]` with the very query that returns it.
            for (column, call) in zip(plan.columns.suffix(calls.count), calls) where call.function == "array_agg" {
                self.system.types[column.id] = self.commonSystemType(call.arguments)?.array
            }
        case .unionAll, .recursion: sources = plan.inputs.map { $0.columns.map(\.expression) }
        case .shared(let shared):
            if visited.insert(shared.id).inserted { self.traceTypes(shared.plan, visited: &visited) }
            sources = [shared.plan.columns.map(\.expression)]
        default: return
        }
        for (position, column) in zip(sources[0].indices, plan.columns)
        where column.details.narrow.isEmpty {
            if let type = self.commonSystemType(sources.map { $0[position] }) { self.system.types[column.id] = type }
        }
    }

    /// Returns the system type that all values except NULL have.
    private func commonSystemType(_ values: [Expression]) -> PostgresType? {
        let types = values.filter { $0.literalValue != .null }.map { value -> PostgresType? in
            guard value.narrow.isEmpty else { return nil }
            guard value.kind == .conditional || value.kind == .coalesce else {
                return value.columnID.flatMap { self.system.types[$0] }
            }
            return self.commonSystemType(value.arguments.filter { $0.type == value.type })
        }
        return Set(types).count == 1 ? types[0] : nil
    }
}
