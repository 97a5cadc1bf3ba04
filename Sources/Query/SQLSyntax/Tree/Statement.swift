package import Columns

/// A parsed SQL statement.
package struct Statement: Sendable {
    package indirect enum Kind: Sendable {
        case query(QuerySyntax)
        case createTable(CreationSyntax, TableSyntax)
        case createView(CreationSyntax, columns: [Name], QuerySyntax)
        case createFunction(CreationSyntax, FunctionSyntax)
        case dropFunction(Name, isOptional: Bool)
        case createIndex(table: Name)
        case drop([Name], isView: Bool, isOptional: Bool, cascades: Bool)
        case insert(Name, columns: [Name], QuerySyntax)
        case copyTo(QuerySyntax, path: ExpressionSyntax, options: [OptionSyntax])
        case copyFrom(Name, columns: [Name], path: ExpressionSyntax, options: [OptionSyntax])
        case describe(QuerySyntax)
        case createSchema(Name, isOptional: Bool)
        case dropSchemas([Name], isOptional: Bool, cascades: Bool)
        /// `SET search_path`, or `USE`, whose schema must exist.
        case setSearchPath([Name], mustExist: Bool)
        case showTables
        case stored(StoredSyntax)
        case set(Name, ExpressionSyntax)
        case explain(Statement, isAnalysed: Bool)
    }

    package let kind: Kind

    /// The statement's byte range in ``source``, excluding the semicolon.
    package let range: Range<Int>

    /// The complete SQL text that contains the statement.
    package let source: [UInt8]
}

/// The name in a `CREATE` statement, and the action to take if the name already exists.
package struct CreationSyntax: Sendable {
    package var name: Name
    package let replaces: Bool

    /// Whether `IF NOT EXISTS` was given.
    package let isOptional: Bool
}

/// The signature and the body of `CREATE FUNCTION`.
package struct FunctionSyntax: Sendable {
    package let parameters: [(name: Name, type: SQLType)]
    package let type: SQLType
    package var body = ""

    /// The range of the string that contains the body, including its quotes.
    package var bodyRange = 0..<0

    /// Whether the body is an expression in SQL, and not a lambda.
    package var isSQL = false

    /// Whether the result is NULL if any argument is.
    package var isStrict = false

    /// The rest of the definition, or nil unless the language is Python.
    package var python: Python?

    package struct Python: Sendable {
        package var isImmutable: Bool = false
        package var options: [String: String] = [:]

        /// The files that the command has embedded in the clause `CODE`.
        package var files: String?

        package init() {}
    }
}

/// The body of `CREATE TABLE`.
package struct TableSyntax: Sendable {
    package var columns: [ColumnSyntax] = []

    /// The computed columns, with their positions among all columns.
    package var computed: [(name: Name, value: ExpressionSyntax, position: Int)] = []
    package var watermark: (column: Name, value: ExpressionSyntax)?
    package var primaryKey: [Name] = []

    /// The options of an external table, or nil for an in-memory table.
    package var options: [OptionSyntax]?
    package var query: QuerySyntax?

    /// The names that `CREATE TABLE t (a, b) AS …` gives to the columns of the query.
    package var queryColumns: [Name] = []
}

/// A non-computed column in `CREATE TABLE`.
package struct ColumnSyntax: Sendable {
    package let name: Name
    package let type: SQLType
    package var isNullable = true
    package var narrow: [NarrowType] = []

    /// The metadata key of a `METADATA` column.
    package var metadata: String?

    /// Whether the column is read-only.
    package var isVirtual = false
    package var typeName: TypeName?
}
