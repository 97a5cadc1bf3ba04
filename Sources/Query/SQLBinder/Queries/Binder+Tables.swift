internal import Columns
internal import Expressions
internal import QueryPlan
internal import SQLSyntax
internal import StreamQuery

extension Binder {
    /// The file format for each table function.
    private static let readers = [
        "read_csv": "csv", "read_csv_auto": "csv", "read_json": "json", "read_json_auto": "json", "read_ndjson": "json",
        "read_ndjson_auto": "json", "read_parquet": "parquet", "parquet_scan": "parquet",
    ]

    /// Binds one item of `FROM`, which can refer to the columns of `siblings` only if it is `LATERAL`.
    func table(_ syntax: FromSyntax, outer: Scope?, siblings: Scope) throws(QueryError) -> Relation {
        var relation: Relation
        switch syntax.source {
        case .joined(let first, let rest): relation = try self.joins(first, rest, outer: outer, siblings: siblings)
        case .derived(let operation, let input):
            relation = try self.derivedTable(operation, input, at: syntax.range, outer: outer, siblings: siblings)
        case .query(let query, let isLateral):
            relation = try self.subqueryTable(query, outer: isLateral ? siblings : outer)
        case .unnest(let array, let hasOrdinality):
            relation = try self.unnestedTable(array, hasOrdinality: hasOrdinality, syntax, siblings: siblings)
        case .named(let name): relation = try self.namedTable(name)
        case .path(let path): relation = try self.file(self.text(of: path), at: syntax.range)
        case .setFunction(let function, let name, let call, let hasOrdinality):
            relation = try self.setTable(function, name, call, hasOrdinality: hasOrdinality, syntax, siblings: siblings)
        case .function(let name, let arguments, let options):
            let scalar = try self.functionTable(name, syntax, siblings: siblings)
            relation = if let scalar { scalar } else { try self.tableFunction(name, arguments, options, syntax) }
        case .timeWindow(let window, let input):
            try self.descend(at: syntax.range)
            defer { self.depth -= 1 }
            relation = try self.timeWindow(
                window,
                over: self.table(input, outer: outer, siblings: siblings),
                outer: outer
            )
        }
        if case .named(let name) = syntax.source { try self.checkHint(after: name, of: relation) }
        if let time = syntax.systemTime {
            relation.plan = try self.snapshot(of: relation, at: time, syntax, siblings: siblings)
        }
        guard let alias = syntax.alias else { return self.marked(relation) }
        try self.rename(&relation, to: alias, syntax)
        return self.marked(relation)
    }

    private func subqueryTable(_ query: QuerySyntax, outer: Scope?) throws(QueryError) -> Relation {
        if let table = self.tableNamedLikeKeyword(query) { return table }
        return self.relation(try self.query(query, outer: outer), named: nil)
    }

    private func rename(_ relation: inout Relation, to alias: Name, _ syntax: FromSyntax) throws(QueryError) {
        relation.columns.removeAll { $0.visibility == .qualified }
        try self.checkAliases(syntax.columns, columnCount: relation.columns.count { $0.visibility == .everywhere })
        for position in relation.columns.indices { relation.columns[position].table = alias.text }
        for position in relation.columns.indices { relation.columns[position].schema = nil }
        for (position, name) in syntax.columns.enumerated() { relation.columns[position].name = name.text }
    }

    func relation(_ query: BoundQuery, named table: String?) -> Relation {
        let columns = zip(query.fields, query.plan.columns).map {
            ScopeColumn(name: $0.name, table: table, value: $1.expression)
        }
        return Relation(plan: query.plan, columns: columns)
    }

    func countTable(at range: Range<Int>) throws(QueryError) {
        self.tableCount += 1
        guard self.tableCount <= SQLLimits.tables else { throw .limitExceeded(SQLLimits.tables, "tables", at: range) }
    }

    func namedTable(_ name: Name) throws(QueryError) -> Relation {
        try self.descend(at: name.range)
        defer { self.depth -= 1 }
        let key = CatalogEnvironment.isDefault(name.schema) ? name.key : self.resolve(name).key
        let visible = sequence(first: self.commonTables) { $0?.next }.lazy.compactMap(\.self)
        if let table = visible.first(where: { $0.key == key && (name.schema == nil || $0.workingTable == nil) }) {
            try self.countTable(at: name.range)
            return self.relation(try self.reference(to: table), named: name.text)
        }
        if let (plan, fields) = self.context.plans[key] {
            try self.countTable(at: name.range)
            return self.relation(self.reference(to: SharedQuery(plan: plan, fields: fields)), named: name.text)
        }
        if let relation = try self.storedRelation(name) { return relation }
        guard let entry = self.context.catalog[self.resolve(name).text] else {
            if name.isQuoted, name.text.contains(where: { $0 == "." || $0 == "/" }) {
                return try self.file(name.text, at: name.range)
            }
            if let table = try self.systemTable(name) { return table }
            throw self.unknownTable(name, others: visible.map(\.syntax.name.text) + self.context.plans.keys.sorted())
        }
        try self.countTable(at: name.range)
        self.readEntries.insert(entry.name)
        var relation: Relation
        switch entry {
        case .view(let view): relation = self.relation(try self.reference(to: view, at: name.range), named: name.text)
        case .table(let definition, let contents):
            let definition = try self.completed(self.hinted(definition, at: name), at: name)
            let rows = try self.rows(of: definition, contents, at: name.range)
            relation = self.relation(rows, named: name.text)
            self.recordPrimaryKey(of: definition, relation)
        }
        let schema = self.context.catalog.environment.schema(of: entry.name)
        for position in relation.columns.indices { relation.columns[position].schema = schema }
        return relation
    }

    func recordPrimaryKey(of table: TableDefinition, _ relation: Relation) {
        guard !table.primaryKey.isEmpty else { return }
        let names = Set(table.fields.map(\.name))
        let stored = relation.columns.filter { names.contains($0.name) }.map(\.value)
        guard stored.count == table.fields.count else { return }
        let key = table.primaryKey.map { stored[$0] }
        for id in stored.compactMap(\.columnID) { self.primaryKeys[id] = key }
    }

    func rows(
        of table: TableDefinition,
        _ contents: (any Table)?,
        at range: Range<Int>
    ) throws(QueryError) -> BoundQuery {
        let table: TableDefinition = self.enforcingUUIDs(of: table)
        if let contents { return self.declaring(table, for: self.scan(contents)) }
        if let reference = table.external {
            let stored = try self.normalised(self.scan(reference, at: range), of: table, at: range)
            let rows = self.withFloats(self.declaring(table, for: stored), of: reference, at: range)
            return self.addingComputedColumns(of: table, to: rows, at: range)
        }
        let columns = table.fields.map { self.makeColumn(for: $0) }
        let rows = BoundQuery(plan: LogicalPlan(.values([]), columns: columns), fields: table.fields)
        return self.declaring(table, for: rows)
    }

    /// Returns a scan of a table, whose UUIDs can have any spelling unless it stores them as numbers.
    func scan(_ table: any Table, hasBinaryUUIDs: Bool = false) -> BoundQuery {
        let fields = table.fields
        var columns = fields.map { self.makeColumn(for: $0) }
        for (position, field) in fields.enumerated() where !field.narrow.isEmpty {
            guard field.narrow != [.uuid] || hasBinaryUUIDs && self.usesGeneration(3) else {
                columns[position].details.narrow = field.narrow
                continue
            }
            columns[position].details.modifier = TypeModifier(markedIn: field)
        }
        return BoundQuery(
            plan: LogicalPlan(.scan(table, fields: Array(fields.indices)), columns: columns),
            fields: fields
        )
    }

    func scan(_ reference: TableReference, at range: Range<Int>) throws(QueryError) -> BoundQuery {
        if case let wide = reference.withoutNarrowTypes, wide != reference {
            return self.declaring(reference.fieldTypes + (reference.fields ?? []), for: try self.scan(wide, at: range))
        }
        try self.checkAccess(reference, at: range)
        if let table = self.externalTables[reference] { return self.scan(table, hasBinaryUUIDs: reference.isOfParquet) }
        do {
            var table = try self.context.resolver.table(reference)
            if self.nested.storesSampledShapes, reference.fields == nil, reference.options["sample_size"] == nil,
                !(table is any StreamTable), table.fields.contains(where: { $0.nested?.isInferred == true }),
                self.usesGeneration(2)
            {
                var complete = reference
                complete.options["sample_size"] = TableOption(.text("-1"))
                table = try self.context.resolver.table(complete)
            }
            self.externalTables[reference] = table
            self.noteInferredJSON(in: table, reference)
            self.context.identifiers.declarations[ObjectIdentifier(table)] = (table, reference, reference.formatText)
            if let name = reference.tableName, !reference.primaryKey.isEmpty {
                self.context.identifiers.primaryKeys[ObjectIdentifier(table)] = (name, reference.primaryKey)
            }
            if (table as? any StreamTable)?.streaming.isBounded == false { self.isUnbounded = true }
            return self.scan(table, hasBinaryUUIDs: reference.isOfParquet)
        } catch {
            var error = error
            error.range = error.range ?? range
            throw error
        }
    }

    /// Binds a file path as a table, named after the last path component without its extensions.
    private func file(_ path: String, at range: Range<Int>) throws(QueryError) -> Relation {
        try self.countTable(at: range)
        let stem = path.split(separator: "/").last?.prefix { $0 != "." }
        return self.relation(try self.scan(TableReference(paths: [path]), at: range), named: stem.map(String.init))
    }

    private func tableFunction(
        _ name: Name,
        _ arguments: [OptionSyntax.Value],
        _ options: [OptionSyntax],
        _ syntax: FromSyntax
    ) throws(QueryError) -> Relation {
        try self.countTable(at: name.range)
        let added = self.context.resolver.fileFormats.first { name.key == "read_\($0)" }
        let topics = self.context.resolver.topicConnectors.first { name.key == "read_\($0)" }
        let connector = topics ?? self.context.resolver.tableConnectors.first { name.key == "\($0)_scan" }
        let format = Self.readers[name.key] ?? added
        guard format != nil || connector != nil else {
            throw .unknown(
                "function",
                name,
                among: ["read_csv", "read_json", "read_parquet", "generate_series", "range", "unnest"]
            )
        }
        guard arguments.count == 1 else {
            let help = "write several paths as ['a', 'b'], and an option as name => value"
            throw QueryError(
                "argument-count",
                "\(name.text) takes one path or list of paths",
                help: help,
                at: name.range
            )
        }
        var reference = try self.reference(paths: self.paths(arguments[0], at: name.range), format: format, options)
        if let connector {
            (reference.connector, reference.hasInferredFields) = (connector, reference.fields == nil)
            if topics != nil { reference.options["until"] = reference.options["until"] ?? TableOption(.text("latest")) }
            let table = TableDefinition(name: name.key, fields: reference.fields ?? [], external: reference)
            let completed = try self.completed(table, at: name)
            reference = completed.external ?? reference
            if completed.fields.contains(where: { !$0.narrow.isEmpty }) || !completed.modifiers.isEmpty,
                self.usesGeneration(3)
            {
                return self.relation(try self.rows(of: completed, nil, at: syntax.range), named: name.key)
            }
        }
        return self.relation(try self.scan(reference, at: syntax.range), named: name.key)
    }

    private func reference(to shared: SharedQuery) -> BoundQuery {
        var columns = shared.fields.map { self.makeColumn(for: $0) }
        for (position, source) in zip(columns.indices, shared.plan.plan.columns) {
            let shape = columns[position].details.nested
            columns[position].details = source.expression.details
            columns[position].details.nested = shape
        }
        return BoundQuery(plan: LogicalPlan(.shared(shared.plan), columns: columns), fields: shared.fields)
    }

    private func reference(to table: CommonTables) throws(QueryError) -> BoundQuery {
        if let shared = table.shared { return self.reference(to: shared) }
        if let (id, fields, details) = table.workingTable {
            let columns = zip(fields, details).map { self.makeColumn($0.name, $0.type, $1) }
            return BoundQuery(plan: LogicalPlan(.workingTable(id), columns: columns), fields: fields)
        }
        let visible = self.commonTables
        self.commonTables = table.next
        defer { self.commonTables = visible }
        return try self.commonTable(table.syntax, outer: table.outer)
    }

    func reference(to view: ViewDefinition, at range: Range<Int>) throws(QueryError) -> BoundQuery {
        let key = view.name.lowercased()
        if let shared = self.views[key] { return self.reference(to: shared) }
        var query = try self.query(of: view, at: range)
        query.plan = query.plan.located(at: nil, in: key)
        let shared = self.makeShared(view.name, query, isMaterialised: nil)
        self.views[key] = shared
        return self.reference(to: shared)
    }

    /// Binds a view's query in isolation from the query that references it.
    ///
    /// `range` is the source range of that reference.
    func query(of view: ViewDefinition, at range: Range<Int>) throws(QueryError) -> BoundQuery {
        guard !self.activeViews.contains(view.name.lowercased()) else {
            let help = "give the new view another name"
            throw QueryError("recursive-view", "the view '\(view.name)' refers to itself", help: help, at: range)
        }
        let saved = (self.commonTables, self.substituteRange, self.searchPath)
        self.searchPath = view.searchPath + ["public", self.context.catalog.environment.schema(of: view.name)]
        let isFirstOfOtherText = self.substituteRange == nil && view.source != self.source
        if isFirstOfOtherText { self.substituteRange = range }
        self.viewSources.append(view.source)
        self.commonTables = nil
        self.activeViews.append(view.name.lowercased())
        defer {
            (self.commonTables, self.substituteRange, self.searchPath) = saved
            self.activeViews.removeLast()
            self.viewSources.removeLast()
        }
        let dialect = exchange(&self.dialect, with: view.dialect)
        defer { self.dialect = dialect }
        do {
            try self.loadStoredFunctions(for: view.source[view.query.range])
            return try TimeContext.inDefinition(view.dateOrder) { () throws(QueryError) in
                try self.renamed(self.withAliasNames(self.query(view.query, outer: nil)), to: view.columns)
            }
        } catch {
            guard isFirstOfOtherText else { throw error }
            var error = error
            (error.message, error.range) = ("in the view '\(view.name)': \(error.message)", range)
            throw error
        }
    }
}
