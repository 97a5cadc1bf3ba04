package import Columns
internal import Expressions
internal import QueryPlan
package import SQLSyntax
internal import StreamQuery

extension Binder {
    var stored: (any StoredObjects)? { self.context.resolver.stored }

    func loadStoredFunctions(for text: ArraySlice<UInt8>) throws(QueryError) {
        guard let stored = self.stored else { return }
        self.context.catalog.functions = try stored.functions(for: text, own: self.context.catalog.functions)
    }

    func loadStoredFunctions(for statement: Statement) throws(QueryError) {
        switch statement.kind {
        case .createFunction, .dropFunction: break
        default: try self.loadStoredFunctions(for: statement.source[statement.range])
        }
    }

    /// Returns the stored relation with a name, unless the session has its own.
    private func lookUp(_ name: Name) throws(QueryError) -> StoredRelation? {
        guard let stored = self.stored else { return nil }
        return try QueryError.at(name.range) { () throws(QueryError) in
            let resolved = self.resolve(name).text
            guard self.context.catalog[resolved] != nil else { return try stored.relation(named: resolved) }
            try stored.checkTemporary(resolved)
            return nil
        }
    }

    /// Binds a stored table or view in `FROM`, or returns nil if the name is not one.
    func storedRelation(_ name: Name) throws(QueryError) -> Relation? {
        guard let found = try self.lookUp(name) else { return nil }
        try self.countTable(at: name.range)
        var relation: Relation
        switch found.content {
        case .rows(let table):
            var rows = self.scan(table)
            for (position, field) in rows.fields.enumerated() where field.narrow == [.uuid] && field.type == .text {
                rows.plan.columns[position].details = TypeDetails(modifier: .providedUUID, narrow: [.uuid])
            }
            if (table as? any StreamTable)?.streaming.isBounded == false { self.isUnbounded = true }
            relation = self.relation(rows, named: name.text)
            relation.columns = try Self.viewColumns(found.fields, among: relation, at: name.range)
        case .definition(let statement):
            if case .createView(_, let columns, let query) = statement.kind {
                var view = ViewDefinition(name: found.name, columns: columns, query: query, source: statement.source)
                (view.dialect, view.searchPath, view.dateOrder) = (found.dialect, found.searchPath, found.dateOrder)
                relation = try self.relation(of: view, found, at: name)
            } else {
                relation = try self.relation(ofTable: found, at: name)
            }
        }
        let schema = found.name.contains(".") ? found.name.prefix { $0 != "." }.lowercased() : "public"
        for position in relation.columns.indices { relation.columns[position].schema = schema }
        return relation
    }

    /// Returns the columns of a materialized view that a definition knows, which a replacement may have moved.
    private static func viewColumns(
        _ fields: [Field],
        among relation: Relation,
        at range: Range<Int>
    ) throws(QueryError) -> [ScopeColumn] {
        let known = Array(relation.columns.prefix(fields.count))
        guard known.map(\.name) != fields.map(\.name) else { return known }
        return try fields.map { field throws(QueryError) in
            if let column = relation.columns.first(where: { $0.name == field.name && $0.value.type == field.type }) {
                return column
            }
            let message = "the materialized view no longer has the column '\(field.name)' as \(field.type)"
            throw QueryError("invalid-definition", message, help: "replace the view that reads it", at: range)
        }
    }

    /// Returns the stored table that a statement writes, or nil if the name is not stored.
    func storedTarget(_ name: Name, isWritten: Bool = true) throws(QueryError) -> TableDefinition? {
        try self.lookUp(name).map { found throws(QueryError) in
            var table = try self.definition(of: found, at: name)
            if table.fields.isEmpty, let inferred = found.inferred, !inferred.hasDefaults {
                table.fields = inferred.fields.map { Field($0.name, $0.type, nested: $0.nested) }
            }
            return isWritten ? table.writable : table
        }
    }

    private func definition(of found: StoredRelation, at name: Name) throws(QueryError) -> TableDefinition {
        if case .definition(let statement) = found.content, case .createTable(_, let syntax) = statement.kind {
            let bound = try self.expanding(found, at: name.range) { () throws(QueryError) in
                // The definition must not depend on the tables that the statement has bound before it.
                let binder = Binder(self.context, source: statement.source)
                (binder.fixedSchema, binder.dialect) = (found.inferred, found.dialect)
                return try TimeContext.inDefinition(found.dateOrder) { () throws(QueryError) in
                    try binder.createTable(Name(found.name, at: statement.range), syntax)
                }
            }
            if case .createTable(let table, nil) = bound { return table }
        }
        let help = "write to one of the tables that it reads"
        throw QueryError("wrong-object", "'\(found.name)' is a view", help: help, at: name.range)
    }

    private func relation(ofTable found: StoredRelation, at name: Name) throws(QueryError) -> Relation {
        let declared = try self.definition(of: found, at: name)
        let hinted = try self.hinted(declared, at: name)
        if let changed = hinted.external, changed != declared.external { try self.checkAccess(changed, at: name.range) }
        return try self.expanding(found, at: name.range) { () throws(QueryError) in
            let table = try self.completed(hinted, at: name)
            let rows = try self.rows(of: table, nil, at: name.range)
            var relation = self.relation(rows, named: name.text)
            self.recordPrimaryKey(of: table, relation)
            relation.columns = Array(relation.columns.prefix(found.fields.count))
            return relation
        }
    }

    private func relation(
        of view: ViewDefinition,
        _ found: StoredRelation,
        at name: Name
    ) throws(QueryError) -> Relation {
        let rows = try self.expanding(found, at: name.range) { () throws(QueryError) in
            try self.reference(to: view, at: name.range)
        }
        var relation = self.relation(rows, named: name.text)
        let columns = Dictionary(relation.columns.map { ($0.name.lowercased(), $0) }) { first, _ in first }
        relation.columns = try found.fields.map { field throws(QueryError) in
            if let column = columns[field.name.lowercased()], column.value.type == field.type { return column }
            throw QueryError(
                "invalid-definition",
                "the input of the view '\(view.name)' no longer gives it the column '\(field.name)' as \(field.type)",
                help: "replace the view, or declare its input with CREATE TABLE, which fixes the types",
                at: name.range
            )
        }
        return relation
    }

    /// Runs `body` with the rights of a stored definition, and without the objects of the session.
    private func expanding<Value>(
        _ found: StoredRelation,
        at range: Range<Int>,
        _ body: () throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        let saved = (self.context.catalog, self.context.plans, self.activeViews, self.fixedSchema)
        let isOutermost = self.stored?.expanding.isEmpty == true
        if isOutermost { swap(&self.views, &self.otherViews) }
        self.stored?.expanding.append(found.name)
        defer {
            self.stored?.expanding.removeLast()
            if isOutermost { swap(&self.views, &self.otherViews) }
            (self.context.catalog, self.context.plans, self.activeViews, self.fixedSchema) = saved
        }
        self.context.catalog.removeAll()
        (self.context.plans, self.activeViews, self.fixedSchema) = ([:], [], found.inferred)
        do throws(QueryError) {
            try self.loadStoredFunctions(for: [])
            return try body()
        } catch {
            var error = error
            error.range = range
            throw error
        }
    }

    func checkAccess(_ reference: TableReference, at range: Range<Int>) throws(QueryError) {
        try QueryError.at(range) { () throws(QueryError) -> Void in try self.stored?.checkAccess(to: reference) }
    }

    /// Checks that an option's credentials are secrets, and that its secrets are credentials.
    func checkSecrets(in option: OptionSyntax, prefix: String = "") throws(QueryError) {
        guard let stored = self.stored else { return }
        var literal: String?
        switch option.value {
        case nil, .list: return
        case .structure(let members):
            let isOfColumns = option.name.key == "columns" || option.name.key.hasSuffix("types")
            let prefix = option.name.key == "headers" ? "headers." : ""
            for member in members where !isOfColumns { try self.checkSecrets(in: member, prefix: prefix) }
            return
        case .secret: break
        case .word(let word): literal = word.text
        case .expression(let syntax): literal = try self.text(of: syntax)
        }
        try QueryError.at(option.name.range) { () throws(QueryError) in
            try stored.checkOption(prefix + option.name.key, literal: literal)
        }
    }

    func secret(_ name: Name) throws(QueryError) -> String {
        let stored = try QueryError.at(name.range) { () throws(QueryError) in try self.stored?.secret(named: name.key) }
        if let value = stored ?? self.context.parameters["secret." + name.key] { return value }
        let state =
            self.stored?.expanding.isEmpty == false ? "does not exist, or is not available here" : "does not exist"
        let help = "create it with CREATE SECRET or, outside a cluster, set it with -D secret.\(name.key)=VALUE"
        throw QueryError("unknown-secret", "the secret '\(name.text)' \(state)", help: help, at: name.range)
    }
}

extension BindingContext {
    /// Binds a `CREATE VIEW` statement under the given name, and returns the view's columns.
    package func fields(ofView statement: Statement, named name: String) throws(QueryError) -> [Field] {
        guard case .createView(let creation, let columns, let query) = statement.kind else { return [] }
        var view = ViewDefinition(name: name, columns: columns, query: query, source: statement.source)
        (view.dialect, view.searchPath) = (self.catalog.dialect, self.catalog.environment.existingPath)
        let binder = Binder(self, source: statement.source)
        let rows = try binder.query(of: view, at: creation.name.range)
        var fields = rows.fields
        for (index, column) in rows.plan.columns.enumerated() {
            fields[index].narrow = binder.mark(of: column).map { [$0] } ?? []
        }
        return fields
    }

    /// Returns the declaration of a stored table, or nil if there is no such relation.
    package func storedTable(_ name: Name, isWritten: Bool = true) throws(QueryError) -> TableDefinition? {
        try Binder(self, source: []).storedTarget(name, isWritten: isWritten)
    }

    /// Returns a table with those options whose parameters and secrets have values.
    package func reference(withKnown options: [OptionSyntax]) throws(QueryError) -> TableReference {
        let known = options.filter { (try? self.values(of: [$0])) != nil }
        return try Binder(self, source: []).reference(paths: [], format: nil, known)
    }

    /// Returns the values of options.
    package func values(of options: [OptionSyntax]) throws(QueryError) -> [String: TableOption] {
        try Binder(self, source: []).reference(paths: [""], format: "", options).options
    }
}

extension TableDefinition {
    /// Returns the given stored columns together with the computed ones.
    package func addingComputedFields(to stored: [Field]) -> [Field] {
        self.computed.reduce(into: stored) { $0.insert($1.field, at: min($1.position, $0.count)) }
    }
}
