package import Columns
internal import Expressions
internal import QueryPlan
package import SQLSyntax

extension BindingContext {
    /// Binds a statement against the catalog, and returns its executable form.
    ///
    /// Source ranges in errors and in the plan refer to the statement's text.
    package func bind(_ statement: Statement) throws(QueryError) -> BoundStatement {
        do {
            return try TimeContext.current.at(self.nowMicroseconds).apply { () throws(QueryError) in
                let binder = Binder(self, source: statement.source)
                let bound = binder.withNarrowTypes(try binder.statement(statement))
                if let query = bound.query { try binder.checkMixedColumns(in: query.plan) }
                try binder.checkDoubts()
                let marked = binder.nested.hasOuterJoin ? binder.nested.rowTables : []
                guard !marked.isEmpty || binder.nested.storesSampledShapes else { return bound }
                // `FROM` is bound before it is known which tables need a marker column or a complete sample.
                let second = Binder(self, source: statement.source)
                second.nested.markedTables = marked
                second.nested.storesSampledShapes = binder.nested.storesSampledShapes
                return second.withNarrowTypes(try second.statement(statement))
            }
        } catch {
            var error = error
            error.range = error.range ?? statement.range
            throw error
        }
    }
}

extension Binder {
    fileprivate func statement(_ statement: Statement) throws(QueryError) -> BoundStatement {
        try self.loadStoredFunctions(for: statement)
        if let error = SQLParser.error(aboutHintsIn: statement.source[statement.rangeWithHint]) { self.doubt(error) }
        switch statement.kind {
        case .query(let query): return .query(try self.result(query))
        case .createTable(let creation, let table):
            let creation = try self.resolve(creation)
            return try self.isNeeded(creation, isView: false) ? self.createTable(creation.name, table) : .nothing
        case .createView(let creation, _, _):
            guard try self.isNeeded(self.resolve(creation), isView: true),
                let view = ViewDefinition(statement, in: self.context.catalog)
            else { return .nothing }
            _ = try self.query(of: view, at: creation.name.range)
            return .createView(view)
        case .createFunction(let creation, let function): return try self.createFunction(creation, function)
        case .dropFunction(let name, let isOptional): return try self.dropFunction(name, isOptional: isOptional)
        case .createIndex(let table):
            _ = try self.target(table)
            return .nothing
        case .drop(let names, let isView, let isOptional, let cascades):
            let bound = try self.drop(names.map { self.resolve($0) }, isView: isView, isOptional: isOptional)
            guard cascades, case .drop(let dropped) = bound else { return bound }
            return .drop(self.withDependentViews(dropped))
        case .insert(let table, let columns, let query):
            let target = try self.completed(self.hinted(self.target(table), at: table), writing: columns, at: table)
            return try self.insert(query, into: target, columns)
        case .copyFrom(let table, let columns, let path, let options):
            let target = try self.completed(self.target(table), writing: columns, at: table)
            return try self.copy(from: path, options, into: target, columns)
        case .copyTo(let query, let path, let options):
            let rows = self.withUniqueNames(try self.result(query))
            let destination = try self.destination(of: self.text(of: path), options, at: path.range)
            return .copy(rows, to: try self.completed(destination, for: rows, at: path.range))
        case .createSchema(let name, let isOptional): return try self.createSchema(name, isOptional: isOptional)
        case .dropSchemas(let names, let isOptional, let cascades):
            return try self.dropSchemas(names, isOptional: isOptional, cascades: cascades)
        case .setSearchPath(let names, let mustExist): return try self.setSearchPath(names, mustExist: mustExist)
        case .set(let name, let value) where name.key == "recursion_limit": return try self.setRecursionLimit(value)
        case .set(let name, let value) where name.key == "disabled_optimisations": return try self.disable(value)
        case .describe(let query): return .describe(try self.describe(query))
        case .showTables: return .showTables
        case .stored(let syntax): throw .needsServer(syntax)
        case .set(let name, let value): return .set(name: name.key, value: try self.text(of: value))
        case .explain(let explained, let isAnalysed): return try self.explain(explained, isAnalysed: isAnalysed)
        }
    }

    private func explain(_ explained: Statement, isAnalysed: Bool) throws(QueryError) -> BoundStatement {
        let bound = try self.statement(explained)
        guard bound.query != nil else {
            let help = "EXPLAIN applies to queries, INSERT, COPY and CREATE TABLE … AS"
            throw QueryError(
                "syntax",
                "this statement has no query plan to explain",
                help: help,
                at: explained.range
            )
        }
        return .explain(bound, isAnalysed: isAnalysed)
    }

    /// Binds the outermost query.
    ///
    /// As in PostgreSQL, a result column of untyped NULLs gets the type `TEXT`.
    private func result(_ syntax: QuerySyntax) throws(QueryError) -> BoundQuery {
        let query = try self.query(syntax, outer: nil)
        let values = try query.plan.columns.map { column throws(QueryError) -> Expression in
            guard column.type == .null else { return column.expression }
            return self.raisesErrors ? try .makeCast(column.expression, to: .text) : .literal(.null, .text)
        }
        return self.withNestedTypes(BoundQuery(self.replacingColumns(of: query.plan, with: values), names: query.names))
    }

    /// Makes duplicate column names unique by appending numbers, because the columns of a table or file are identified
    /// by name.
    func withUniqueNames(_ query: BoundQuery) -> BoundQuery {
        var (query, taken) = (query, Set(query.names))
        var suffixes: [String: Int] = [:]
        for (position, name) in query.names.enumerated() {
            guard var suffix = suffixes[name] else {
                suffixes[name] = 1
                continue
            }
            while !taken.insert("\(name)_\(suffix)").inserted { suffix += 1 }
            query.fields[position].name = "\(name)_\(suffix)"
            suffixes[name] = suffix + 1
        }
        return query
    }

    /// Returns the fields of a query.
    ///
    /// A field is reported as `NOT NULL` only if it is read directly from a table.
    private func describe(_ syntax: QuerySyntax) throws(QueryError) -> [Field] {
        var query = try self.result(syntax)
        guard case .project(let values) = query.plan.operation,
            case .scan(let table, _) = query.plan.inputs[0].operation
        else { return query.fields }
        let required = Set(
            zip(query.plan.inputs[0].columns, table.fields).filter { !$1.isNullable }.map(\.0.expression)
        )
        for (position, value) in values.enumerated() { query.fields[position].isNullable = !required.contains(value) }
        return query.fields
    }

    /// Returns whether a `CREATE` statement needs to be executed, and throws if its name is already in use.
    private func isNeeded(_ creation: CreationSyntax, isView: Bool) throws(QueryError) -> Bool {
        guard let entry = self.context.catalog[creation.name.text] else { return true }
        if creation.isOptional { return false }
        if creation.replaces, entry.isView == isView { return true }
        let help = entry.isView == isView ? "use CREATE OR REPLACE" : "remove it with DROP \(entry.kind.uppercased())"
        let message = "the \(entry.kind) '\(entry.name)' already exists"
        throw QueryError("duplicate-name", message, help: help + ", or choose another name", at: creation.name.range)
    }

    private func drop(_ names: [Name], isView: Bool, isOptional: Bool) throws(QueryError) -> BoundStatement {
        var dropped: [String] = []
        for name in names {
            guard let entry = self.context.catalog[name.text] else {
                if isOptional { continue }
                throw .unknown(
                    "table",
                    name,
                    among: self.context.catalog.entries.map(\.name),
                    otherwise: "add IF EXISTS"
                )
            }
            guard entry.isView == isView else {
                let help = "use DROP \(entry.kind.uppercased())"
                throw QueryError("wrong-object", "'\(entry.name)' is a \(entry.kind)", help: help, at: name.range)
            }
            dropped.append(entry.name)
        }
        return dropped.isEmpty ? .nothing : .drop(dropped)
    }

    func createTable(_ name: Name, _ syntax: TableSyntax) throws(QueryError) -> BoundStatement {
        if let query = syntax.query {
            let rows = self.withUniqueNames(try self.renamed(self.result(query), to: syntax.queryColumns))
            var fields = rows.fields
            // Mark the nested types as unverified, because a later INSERT may add any JSON value.
            for position in fields.indices { fields[position].nested = fields[position].nested?.unverified }
            var table = TableDefinition(name: name.text, fields: fields)
            if self.dialect == .postgres {
                table.marks = rows.plan.columns.map {
                    self.details(of: $0.type, $0.details.modifier).modifier?.mark ?? .wide
                }
            }
            // The copy of an enum keeps the order of its labels.
            for (field, column) in zip(fields, rows.plan.columns) where column.details.modifier?.textRules != nil {
                table.modifiers[field.name] = column.details.modifier
            }
            return .createTable(table, contents: rows)
        }
        guard syntax.columns.count + syntax.computed.count <= SQLLimits.columns else {
            throw .limitExceeded(SQLLimits.columns, "columns", at: name.range)
        }
        var table = TableDefinition(name: name.text, fields: try self.providedFields(syntax, at: name))
        var keys: Set<String> = []
        for column in syntax.columns {
            let (name, field) = (column.name, Field(column.name.text, column.type, isNullable: column.isNullable))
            guard keys.insert(name.isQuoted ? name.text : name.key).inserted else { throw .duplicate("column", name) }
            table.fields.append(field.type.isNested && !self.usesGeneration(2) ? field.asJSON(isInferred: true) : field)
        }
        table.primaryKey = try self.positions(of: syntax.primaryKey, in: table)
        self.declareModifiers(syntax, of: &table)
        for position in table.primaryKey { table.fields[position].isNullable = false }
        for (position, column) in syntax.columns.enumerated() { table.fields[position].narrow = column.narrow }
        guard let options = syntax.options else {
            try self.addStreamClauses(syntax, to: &table)
            return .createTable(table, contents: nil)
        }
        var reference = try self.reference(paths: [], format: nil, options)
        guard !reference.paths.isEmpty || reference.connector != nil else {
            let help = "add path = '…', or remove WITH for an in-memory table"
            throw QueryError(
                "invalid-argument",
                "an external table needs a path or a connector",
                help: help,
                at: name.range
            )
        }
        // NOT NULL is not enforced for files, so the optimiser must not rely on it.
        if !table.fields.isEmpty { reference.fields = table.fields.map { Field($0.name, $0.type, nested: $0.nested) } }
        if table.fields.isEmpty { table.fields = reference.fields ?? [] }
        // Drop the source ranges, because the table reference outlives the SQL text.
        reference.options = reference.options.mapValues { TableOption($0.value) }
        table.external = reference
        self.compareRawFormatsWithFlink(table, syntax)
        table.dateOrder = TimeContext.current.dateOrder
        try self.addStreamClauses(syntax, to: &table)
        return .createTable(table, contents: nil)
    }

    func positions(of names: [Name], in table: TableDefinition) throws(QueryError) -> [Int] {
        guard !names.isEmpty else { return [] }
        let list = ColumnList(table.fields.map { ScopeColumn(name: $0.name, value: .always) })
        var (positions, seen) = ([Int](), Set<Int>())
        for name in names {
            guard let position = try list.position(of: name) else {
                throw .unknown(
                    "column",
                    name,
                    among: table.fields.map(\.name),
                    otherwise: "the table declares no columns"
                )
            }
            guard seen.insert(position).inserted else { throw .duplicate("column", name) }
            positions.append(position)
        }
        return positions
    }
}

extension Binder {
    private func target(_ name: Name) throws(QueryError) -> TableDefinition {
        if let table = try self.storedTarget(name) { return table }
        let name = self.resolve(name)
        switch self.context.catalog[name.text] {
        case .table(let table, _): return table.writable
        case .view:
            throw QueryError(
                "wrong-object",
                "'\(name.text)' is a view",
                help: "specify a table instead",
                at: name.range
            )
        case nil:
            let names = self.context.catalog.entries.map(\.name)
            throw .unknown("table", name, among: names, otherwise: "create it with CREATE TABLE")
        }
    }

    private func insert(
        _ syntax: QuerySyntax,
        into table: TableDefinition,
        _ columns: [Name]
    ) throws(QueryError) -> BoundStatement {
        let positions = columns.isEmpty ? Array(table.fields.indices) : try self.positions(of: columns, in: table)
        guard !positions.isEmpty else { return self.insertInferred(try self.result(syntax), into: table) }
        let rows: BoundQuery
        if case .values(let values) = syntax.body, syntax.isPlain, values[0].count == positions.count {
            let plain = positions.indices.filter { table.modifiers[table.fields[positions[$0]].name] == .plainNumeric }
            rows = try self.values(values, types: positions.map { table.fields[$0].type }, plain: plain, outer: nil)
            try self.checkDepth(of: rows.plan, at: syntax.range)
        } else {
            rows = try self.query(syntax, writtenTo: positions, of: table)
        }
        return try self.assign(rows, to: positions, of: table, at: syntax.range)
    }

    private func copy(
        from path: ExpressionSyntax,
        _ options: [OptionSyntax],
        into table: TableDefinition,
        _ columns: [Name]
    ) throws(QueryError) -> BoundStatement {
        let positions = columns.isEmpty ? Array(table.fields.indices) : try self.positions(of: columns, in: table)
        self.checkDigits(copiedTo: positions, of: table, at: path.range)
        var reference = try self.reference(paths: [self.text(of: path)], format: nil, options)
        guard !positions.isEmpty else {
            return self.insertInferred(try self.scan(reference, at: path.range), into: table)
        }
        reference.fields = reference.fields ?? positions.map { Field(table.fields[$0].name, table.fields[$0].type) }
        reference.isPostgresCopy = self.dialect == .postgres
        return try self.assign(self.scan(reference, at: path.range), to: positions, of: table, at: path.range)
    }

    /// Binds an insert into an external table that has no declared columns.
    ///
    /// The query's columns are used instead.
    private func insertInferred(_ rows: BoundQuery, into table: TableDefinition) -> BoundStatement {
        var table = table
        table.fields = self.withUniqueNames(rows).fields
        return .insert(table, BoundQuery(plan: rows.plan, fields: table.fields))
    }

    /// Converts rows to a table's column order and types.
    ///
    /// Omitted columns are set to NULL.
    private func assign(
        _ rows: BoundQuery,
        to positions: [Int],
        of table: TableDefinition,
        at range: Range<Int>
    ) throws(QueryError) -> BoundStatement {
        guard rows.fields.count == positions.count else {
            let (given, expected) = (
                QueryError.count(rows.fields.count, "value"), QueryError.count(positions.count, "column")
            )
            let help = "the columns are \(QueryError.list(positions.map { table.fields[$0].name }))"
            throw QueryError(
                "column-count",
                "each row has \(given) for \(expected) of '\(table.name)'",
                help: help,
                at: range
            )
        }
        var values = table.fields.map { Expression.literal(.null, $0.type) }
        for (column, position) in zip(rows.plan.columns, positions) {
            do {
                values[position] = try self.stored(column.expression, in: table.fields[position], of: table, at: range)
            } catch {
                var error = error
                error.message = "in the column '\(table.fields[position].name)': \(error.message)"
                throw error
            }
        }
        var plan = rows.plan
        if values != plan.columns.map(\.expression) {
            plan = LogicalPlan(
                .project(values),
                [plan],
                columns: table.fields.map { self.makeColumn($0.name, $0.type) }
            )
        }
        return .insert(table, BoundQuery(plan, names: table.fields.map(\.name)))
    }
}

extension Catalog.Entry {
    fileprivate var isView: Bool { if case .view = self { true } else { false } }
    fileprivate var kind: String { self.isView ? "view" : "table" }
}
