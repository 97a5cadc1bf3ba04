package import QueryPlan
package import SQLSyntax

/// The schemas of a session, and the settings under which its tables are resolved.
///
/// The catalog names an entry of the default schema `table`, and any other entry `schema.table`.
package struct CatalogEnvironment: Equatable, Sendable {
    /// The names that PostgreSQL, DuckDB and Flink give to the default schema.
    private static let defaultNames = ["public", "main", "default_database"]

    /// The schemas other than the default one, in lower case.
    package var schemas: [String] = []

    /// The schemas that are searched before the default one, which need not exist.
    package var searchPath: [String] = []
    package var recursionLimit = SQLLimits.iterations
    package var disabledOptimisations: Set<Optimisation> = []

    package init() {}

    package var existingPath: [String] { self.searchPath.filter(self.contains) }

    package static func isDefault(_ schema: String?) -> Bool { schema.map(self.defaultNames.contains) ?? true }

    func contains(_ schema: String) -> Bool { Self.isDefault(schema) || self.schemas.contains(schema) }

    /// Returns the schema of a catalog entry.
    package func schema(of entry: String) -> String {
        let key = entry.lowercased()
        return self.schemas.first { key.hasPrefix($0 + ".") } ?? Self.defaultNames[0]
    }

    /// Returns the catalog name of a table or view that is being created.
    func newName(_ name: Name) -> Name { name.qualified(by: name.schema ?? self.existingPath.first) }
}

extension Catalog {
    /// Returns the catalog name that a written name refers to, even if no such entry exists.
    package func resolve(_ name: Name, searchPath: [String]? = nil, stored: (any StoredObjects)? = nil) -> Name {
        let path = searchPath ?? self.environment.searchPath
        func exists(_ name: Name) -> Bool { self[name.text] != nil || stored?.hasRelation(named: name.text) == true }
        return name.qualified(by: name.schema ?? path.first { exists(name.qualified(by: $0)) })
    }
}

extension Name {
    fileprivate func qualified(by schema: String?) -> Name {
        guard let schema, !CatalogEnvironment.isDefault(schema) else { return self }
        return Name("\(schema).\(self.text)", at: self.range)
    }
}
