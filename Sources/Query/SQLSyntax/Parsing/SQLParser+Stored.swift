internal import Columns

/// A statement that has a meaning only with the stored catalog of a cluster.
package enum StoredSyntax: Sendable {
    package enum Listing: String, Sendable {
        case secrets, views, schemas, functions, changes
        case materializedViews = "materialized views"
    }

    case createSecret(CreationSyntax, value: String)
    case dropSecrets([Name], isOptional: Bool, cascades: Bool)
    /// `CREATE MATERIALIZED VIEW`, with its query as a statement.
    case createView(CreationSyntax, columns: [Name], options: [OptionSyntax], Statement)
    case dropViews([Name], isOptional: Bool, cascades: Bool)
    case refresh(Name)
    case alter(AlterationSyntax)
    case subscribe(Name)
    case showCreate(Name, isFunction: Bool)
    case show(Listing)

    /// The keywords that start the statement.
    package var command: String {
        switch self {
        case .createSecret: "CREATE SECRET"
        case .dropSecrets: "DROP SECRET"
        case .createView: "CREATE MATERIALIZED VIEW"
        case .dropViews: "DROP MATERIALIZED VIEW"
        case .alter(let syntax): syntax.isView ? "ALTER MATERIALIZED VIEW" : "ALTER TABLE"
        case .refresh: "REFRESH MATERIALIZED VIEW"
        case .subscribe: "SUBSCRIBE"
        case .showCreate: "SHOW CREATE"
        case .show(let listing): "SHOW " + listing.rawValue.uppercased()
        }
    }
}

extension SQLParser {
    /// Parses a statement about stored objects, or returns nil for any other statement.
    func storedStatement() throws(QueryError) -> StoredSyntax? {
        let replaces = self.isAt("create", "or") && self.peek(2).matches("replace")
        if self.isAt("create"), self.isAt(anyOf: ["secret", "materialized"], replaces ? 3 : 1) {
            self.index += replaces ? 3 : 1
            if self.accept("secret") { return try self.createSecret(replaces: replaces) }
            try self.expectMaterializedView()
            return try self.createMaterializedView(self.creation(replaces: replaces, self.tableName))
        }
        if self.isAt("drop"), self.isAt(anyOf: ["secret", "materialized"], 1) {
            self.advance()
            let isSecret = self.accept("secret")
            if !isSecret { try self.expectMaterializedView() }
            let isOptional = self.accept("if", "exists")
            let names = isSecret ? try self.list(self.name) : try self.list(self.tableName)
            let cascades = !self.accept("restrict") && self.accept("cascade")
            if isSecret { return .dropSecrets(names, isOptional: isOptional, cascades: cascades) }
            return .dropViews(names, isOptional: isOptional, cascades: cascades)
        }
        if let alteration = try self.alteration() { return .alter(alteration) }
        if self.accept("refresh") {
            try self.expectMaterializedView()
            // Reads always continue during a refresh.
            if self.peek(1).kind == .word || self.peek(1).kind == .quotedName { self.accept("concurrently") }
            let name = try self.tableName()
            try self.withData()
            return .refresh(name)
        }
        guard self.accept("subscribe") else { return try self.storedListing() }
        self.accept("to")
        try self.refuse("(", "SUBSCRIBE to a query", "create a materialized view, and subscribe to it")
        return .subscribe(try self.tableName())
    }

    private func storedListing() throws(QueryError) -> StoredSyntax? {
        if self.accept("show", "create") {
            let isFunction = self.accept("function")
            try self.refuse("secret", "SHOW CREATE SECRET", "a secret cannot be read; SHOW SECRETS lists the names")
            _ = isFunction || self.accept("table") || self.accept("view") || self.accept("materialized", "view")
            return .showCreate(try self.tableName(), isFunction: isFunction)
        }
        if self.accept("show", "materialized") {
            try self.expect("views")
            return .show(.materializedViews)
        }
        guard self.isAt("show"), let listing = StoredSyntax.Listing(rawValue: self.peek(1).text) else { return nil }
        self.index += 2
        return .show(listing)
    }

    private func expectMaterializedView() throws(QueryError) {
        guard self.accept("materialized", "view") else { throw self.unexpected("MATERIALIZED VIEW") }
    }

    /// Parses the name of a new object, which `IF NOT EXISTS` may precede.
    func creation(replaces: Bool, _ name: () throws(QueryError) -> Name) throws(QueryError) -> CreationSyntax {
        let isOptional = self.accept("if", "not")
        if isOptional { try self.expect("exists") }
        let creation = CreationSyntax(name: try name(), replaces: replaces, isOptional: isOptional)
        guard !replaces || !isOptional else {
            let message = "OR REPLACE cannot be combined with IF NOT EXISTS"
            throw QueryError("syntax", message, help: "remove one of them", at: creation.name.range)
        }
        return creation
    }

    /// Parses the rest of `CREATE SECRET`, with an error that quotes none of it.
    private func createSecret(replaces: Bool) throws(QueryError) -> StoredSyntax {
        guard let creation = try? self.creation(replaces: replaces, self.name), self.accept("as"),
            [.string, .parameter].contains(self.current.kind), self.peek(1).kind == .end || self.peek(1).matches(";")
        else {
            let help = "write CREATE SECRET name AS 'value'"
            throw QueryError("syntax", "CREATE SECRET needs a name and one string", help: help, at: self.current.range)
        }
        return .createSecret(creation, value: self.advance().text)
    }

    private func createMaterializedView(_ creation: CreationSyntax) throws(QueryError) -> StoredSyntax {
        let columns = try self.optionalNames()
        let options = self.accept("with") ? try self.parenthesised(self.option) : []
        try self.expect("as")
        let start = self.start
        let query = Statement(kind: .query(try self.query()), range: self.range(from: start), source: self.bytes)
        try self.withData()
        return .createView(creation, columns: columns, options: options, query)
    }

    private func withData() throws(QueryError) {
        guard !self.accept("with", "data"), self.isAt("with", "no") else { return }
        throw self.unsupported("WITH NO DATA", "remove it; a materialized view always has its rows")
    }

    /// Parses `SECRET name` as the value of a named option.
    func secretReference() throws(QueryError) -> Name? {
        guard self.isAt("secret"), self.peek(1).kind == .word || self.peek(1).kind == .quotedName,
            self.isAt(anyOf: [",", ")", "}"], 2), !self.isAt(anyOf: ["(", "[", ","], -1)
        else { return nil }
        self.advance()
        return try self.label()
    }
}

extension Statement {
    /// The statement that creates a plain view with the query of a materialized one, or any other statement itself.
    package var asPlainView: Statement {
        guard case .stored(.createView(let creation, let columns, _, let body)) = self.kind,
            case .query(let query) = body.kind
        else { return self }
        return Statement(kind: .createView(creation, columns: columns, query), range: self.range, source: self.source)
    }
}
