internal import Columns
internal import QueryPlan
internal import SQLSyntax

extension Binder {
    private var environment: CatalogEnvironment { self.context.catalog.environment }

    /// Returns the catalog name of an existing table or view.
    func resolve(_ name: Name) -> Name { self.context.catalog.resolve(name, searchPath: self.searchPath) }

    /// Returns a `CREATE` clause with the catalog name of its table or view.
    func resolve(_ creation: CreationSyntax) throws(QueryError) -> CreationSyntax {
        if let schema = creation.name.schema { try self.checkSchema(Name(schema, at: creation.name.range)) }
        var creation = creation
        creation.name = self.environment.newName(creation.name)
        return creation
    }

    private func checkSchema(_ name: Name) throws(QueryError) {
        guard !self.environment.contains(name.key) else { return }
        throw .unknown("schema", name, among: self.environment.schemas, otherwise: "create it with CREATE SCHEMA")
    }

    /// Returns the error for a table in `FROM` that does not exist.
    func unknownTable(_ name: Name, others: [String]) -> QueryError {
        let names = self.context.catalog.entries.map(\.name)
        let help = "to read a file, put its path in single quotes"
        var error = QueryError.unknown("table", self.resolve(name), among: others + names, otherwise: help)
        if let other = names.first(where: { ".\($0.lowercased())".hasSuffix(".\(name.key)") }) {
            error.help = "did you mean '\(other)'?"
        } else if let schema = name.schema, !self.environment.contains(schema), !error.help.hasSuffix("?") {
            error.help = "there is no schema '\(schema)'; \(help)"
        }
        return error
    }

    /// Merges the first two names of `schema.table.column`, unless the first one is a table or a column.
    func mergingSchema(_ names: [Name], _ scope: Scope) -> [Name] {
        guard names.count > 2, self.environment.contains(names[0].key) || SystemRelation.schemas.contains(names[0].key),
            !scope.chain.contains(where: { !$0.list.matches(names[1], of: names[0]).isEmpty })
        else { return names }
        var table = names[1]
        table.schema = names[0].key
        let isTable = scope.chain.contains { !$0.list.matches(names[2], of: table).isEmpty }
        let isColumn = scope.chain.contains { !$0.list.matches(names[0]).isEmpty }
        return isTable && !(isColumn && CatalogEnvironment.isDefault(table.schema)) ? [table] + names[2...] : names
    }

    func createSchema(_ name: Name, isOptional: Bool) throws(QueryError) -> BoundStatement {
        var environment = self.environment
        guard !environment.contains(name.key) else {
            // Scripts for DuckDB create `public`, and scripts for PostgreSQL may create `main`.
            if isOptional || CatalogEnvironment.isDefault(name.key) { return .nothing }
            let message = "the schema '\(name.text)' already exists"
            throw QueryError("duplicate-name", message, help: "add IF NOT EXISTS", at: name.range)
        }
        guard !name.text.contains(".") else {
            throw .unsupportedSyntax("a dot in the name of a schema", "choose another name", at: name.range)
        }
        environment.schemas.append(name.key)
        return .setEnvironment(environment, dropped: [])
    }

    func dropSchemas(_ names: [Name], isOptional: Bool, cascades: Bool) throws(QueryError) -> BoundStatement {
        var (environment, dropped) = (self.environment, [String]())
        for name in names {
            if !isOptional { try self.checkSchema(name) }
            let schema = CatalogEnvironment.isDefault(name.key) ? "public" : name.key
            dropped += self.context.catalog.entries.map(\.name).filter { self.environment.schema(of: $0) == schema }
            guard cascades || dropped.isEmpty else {
                let message = "cannot drop the schema '\(name.text)': it contains \(QueryError.list(dropped))"
                throw QueryError("wrong-object", message, help: "add CASCADE to drop its contents too", at: name.range)
            }
            environment.schemas.removeAll { $0 == schema }
        }
        return .setEnvironment(environment, dropped: self.withDependentViews(dropped))
    }

    /// Adds the views that read any of the entries, directly or through other views.
    func withDependentViews(_ names: [String]) -> [String] {
        var all = names
        for case .view(let view) in self.context.catalog.entries where !names.isEmpty && !names.contains(view.name) {
            var context = self.context
            context.record = BindingRecord()
            let binder = Binder(context, source: view.source)
            // A view that is already invalid must not prevent the removal.
            _ = try? binder.query(of: view, at: view.query.range)
            if !binder.readEntries.isDisjoint(with: names) { all.append(view.name) }
        }
        return all
    }

    func setSearchPath(_ names: [Name], mustExist: Bool) throws(QueryError) -> BoundStatement {
        for name in names where mustExist { try self.checkSchema(name) }
        var environment = self.environment
        environment.searchPath = names.map(\.key)
        return .setEnvironment(environment, dropped: [])
    }

    func disable(_ optimisations: ExpressionSyntax) throws(QueryError) -> BoundStatement {
        var environment = self.environment
        environment.disabledOptimisations = []
        for name in try self.text(of: optimisations).lowercased().split(whereSeparator: { $0 == "," || $0 == " " }) {
            guard let optimisation = Optimisation(rawValue: String(name)) else {
                throw QueryError(
                    "invalid-argument",
                    "there is no optimisation named '\(name)'",
                    help: "the optimisations are \(Optimisation.allCases.map(\.rawValue).joined(separator: ", "))",
                    at: optimisations.range
                )
            }
            environment.disabledOptimisations.insert(optimisation)
        }
        return .setEnvironment(environment, dropped: [])
    }

    func setRecursionLimit(_ value: ExpressionSyntax) throws(QueryError) -> BoundStatement {
        guard let limit = Int(try self.text(of: value)), limit > 0 else {
            throw QueryError("invalid-argument", "recursion_limit must be a positive integer", at: value.range)
        }
        var environment = self.environment
        environment.recursionLimit = limit
        return .setEnvironment(environment, dropped: [])
    }
}
