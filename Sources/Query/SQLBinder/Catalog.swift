package import Columns
package import Expressions
package import SQLSyntax

/// The tables and views of a session, with case-insensitive names.
///
/// The binder only reads the catalog. The caller changes it when it executes a ``BoundStatement``.
package struct Catalog: Sendable {
    package enum Entry: Sendable {
        /// A table, with its current rows if it is in memory.
        case table(TableDefinition, contents: (any Table)?)
        case view(ViewDefinition)

        package var name: String {
            switch self {
            case .table(let definition, _): definition.name
            case .view(let definition): definition.name
            }
        }
    }

    private var entriesByKey: [String: Entry] = [:]

    /// The dialect of new statements.
    package var dialect = Dialect.weir

    /// The user-defined functions, keyed by lower-case name.
    package var functions: [String: UserFunction] = [:]

    package var environment = CatalogEnvironment()
    package var session = SessionDescription()

    package init() {}

    /// All entries, ordered by name.
    package var entries: [Entry] { self.entriesByKey.sorted { $0.key < $1.key }.map(\.value) }

    package subscript(name: String) -> Entry? { self.entriesByKey[name.lowercased()] }

    /// Adds an entry, or replaces the one with the same name.
    package mutating func set(_ entry: Entry) { self.entriesByKey[entry.name.lowercased()] = entry }

    package mutating func remove(_ name: String) { self.entriesByKey[name.lowercased()] = nil }

    /// Removes all tables, views and functions.
    mutating func removeAll() { (self.entriesByKey, self.functions) = ([:], [:]) }
}

/// The declaration of a table.
package struct TableDefinition: Sendable {
    package var name: String

    /// The columns.
    ///
    /// The list is empty for an external table whose columns are inferred.
    ///
    /// `NOT NULL` and `PRIMARY KEY` columns are not nullable. The caller enforces this when it inserts rows.
    package var fields: [Field]

    /// The indexes of the fields that form the primary key, which the caller enforces.
    package var primaryKey: [Int]

    /// The location of an external table, or nil for an in-memory table.
    package var external: TableReference?

    /// The computed columns and their positions in the table.
    ///
    /// Their expressions refer to ``fields`` by index.
    var computed: [(position: Int, field: Field, value: Expression)] = []

    /// The indexes of the read-only (`VIRTUAL`) metadata fields.
    var virtualFields: Set<Int> = []

    var dialect = Dialect.weir

    /// The order in which the computed columns read a date such as `02/03/2024`.
    package internal(set) var dateOrder = DateOrder.monthFirst

    /// The type modifiers of the fields, by name.
    var modifiers: [String: TypeModifier] = [:]

    package var hasComputedColumns: Bool { !self.computed.isEmpty }

    package init(name: String, fields: [Field], primaryKey: [Int] = [], external: TableReference? = nil) {
        self.name = name
        self.fields = fields
        self.primaryKey = primaryKey
        self.external = external
    }
}

/// A view, which is bound again by each statement that uses it.
package struct ViewDefinition: Sendable {
    package let name: String
    let columns: [Name]
    let query: QuerySyntax
    package var dialect = Dialect.weir

    /// The SQL text that the query's source ranges refer to.
    let source: [UInt8]

    /// The search path at the time of the definition.
    package var searchPath: [String] = []

    /// The order of dates at the time of the definition.
    var dateOrder = TimeContext.current.dateOrder
}

extension ViewDefinition {
    /// Creates a view definition from a `CREATE VIEW` statement that another process has already checked.
    ///
    /// Returns nil for other statements.
    package init?(_ statement: Statement, in catalog: Catalog) {
        guard case .createView(let creation, let columns, let query) = statement.kind else { return nil }
        let name = catalog.environment.newName(creation.name).text
        self.init(name: name, columns: columns, query: query, source: statement.source)
        (self.searchPath, self.dialect) = (catalog.environment.existingPath, catalog.dialect)
    }
}
