internal import Columns

extension SQLParser {
    /// The names that DuckDB and Flink give to their default catalogs.
    private static let catalogs = Keywords.set("memory default_catalog")

    /// Parses the name of a table, which may be qualified with a schema.
    func tableName() throws(QueryError) -> Name {
        let start = self.start
        let isDatabase = self.isAt(anyOf: Self.catalogs) || self.isAtName && self.current.text == "weir"
        if isDatabase, self.peek(1).matches("."), self.peek(3).matches(".") { self.index += 2 }
        var name = try self.name()
        if self.isAt("."), self.peek(1).kind == .word || self.peek(1).kind == .quotedName {
            self.advance()
            let (schema, table) = (name.key, try self.label())
            name = Name(table.text, at: self.range(from: start), isQuoted: table.isQuoted)
            name.schema = schema
        }
        guard self.isAt(".") || self.isAt("/") else { return name }
        throw QueryError(
            "unknown-table",
            "the name of a table must have the form table or schema.table",
            help: "to name a file, put its path in single quotes",
            at: start..<Int(self.peek(1).end)
        )
    }

    /// Parses a statement that changes the schemas or the search path, or returns nil for any other statement.
    func schemaStatement() throws(QueryError) -> Statement.Kind? {
        if self.accept("create", "schema") || self.accept("create", "database") {
            let isOptional = self.accept("if", "not")
            if isOptional { try self.expect("exists") }
            let name = try self.schemaName()
            if self.accept("authorization") { _ = try self.name() }
            return .createSchema(name, isOptional: isOptional)
        }
        if self.accept("drop", "schema") || self.accept("drop", "database") {
            let isOptional = self.accept("if", "exists")
            let names = try self.labels(self.schemaName)
            return .dropSchemas(
                names,
                isOptional: isOptional,
                cascades: !self.accept("restrict") && self.accept("cascade")
            )
        }
        if self.accept("reset", "search_path") { return .setSearchPath([], mustExist: false) }
        if self.accept("use") || self.accept("set", "schema") {
            _ = self.accept("=") || self.accept("to")
            return .setSearchPath([try self.schemaName()], mustExist: true)
        }
        let distance = self.isAt("set", "session") ? 2 : 1
        guard self.isAt("set"), self.peek(distance).matches("search_path") else { return nil }
        self.index += distance + 1
        if !self.accept("=") { try self.expect("to") }
        if self.accept("default") { return .setSearchPath([], mustExist: false) }
        // DuckDB writes the whole list as one string.
        let names = try self.labels(self.schemaName).flatMap { name in
            name.text.split(separator: ",").map { Name(String($0.drop { $0 == " " }), at: name.range) }
        }
        return .setSearchPath(names, mustExist: false)
    }

    private func schemaName() throws(QueryError) -> Name {
        if self.isAt(anyOf: Self.catalogs), self.peek(1).matches(".") { self.index += 2 }
        return try self.labelOrString()
    }
}
