package import Columns
package import QueryPlan

/// A checked statement, which the caller executes.
package enum BoundStatement: Sendable {
    case query(BoundQuery)
    /// Adds or replaces a table.
    ///
    /// If there is a query, its rows are inserted into the table. They have already been converted to the table's
    /// column types.
    case createTable(TableDefinition, contents: BoundQuery?)
    /// Adds or replaces a view.
    case createView(ViewDefinition)
    /// Adds or replaces a function.
    ///
    /// The caller must compile its body.
    case createFunction(FunctionDefinition, bodyRange: Range<Int>)
    case dropFunction(String)
    /// Removes the tables or views with these names, all of which are known to exist.
    case drop([String])
    /// `INSERT` or `COPY … FROM`, with a query whose columns match those of the table in order and type.
    case insert(TableDefinition, BoundQuery)
    case copy(BoundQuery, to: TableReference)
    case describe([Field])
    /// Replaces the schemas and the search path, and removes the entries of dropped schemas.
    case setEnvironment(CatalogEnvironment, dropped: [String])
    case showTables
    /// Sets an option for subsequent statements.
    ///
    /// The name is in lower case.
    case set(name: String, value: String)
    /// `EXPLAIN` for a statement that has a ``query``.
    indirect case explain(BoundStatement, isAnalysed: Bool)
    /// A no-op, such as `CREATE INDEX`, or `DROP TABLE IF EXISTS` for a missing table.
    case nothing

    /// The query that computes the statement's rows, if it has one.
    package var query: BoundQuery? {
        switch self {
        case .query(let query), .insert(_, let query), .copy(let query, _): query
        case .createTable(_, let contents): contents
        case .setEnvironment: nil
        case .explain(let statement, _): statement.query
        case .createView, .createFunction, .dropFunction, .drop, .describe, .showTables, .set, .nothing: nil
        }
    }
}

/// A logical plan with the names of its columns.
package struct BoundQuery: Sendable {
    package var plan: LogicalPlan

    /// One field for each column of the plan.
    package var fields: [Field]

    /// The positions of the numbers that are printed without trailing zeros.
    package var trimmedColumns: [Int] = []

    /// The types of the system catalogs that clients must receive, such as `oid`, by column position.
    package var postgresTypes: [Int: PostgresType] = [:]

    package init(plan: LogicalPlan, fields: [Field]) {
        self.plan = plan
        self.fields = fields
    }
}
