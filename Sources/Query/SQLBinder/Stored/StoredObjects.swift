package import Columns
package import Expressions
package import SQLSyntax

/// The stored catalog as one statement sees it, which the binder consults for names that the session does not define.
package protocol StoredObjects: AnyObject {
    var relationNames: [String] { get }
    var schemas: [String] { get }

    /// The stored relations whose definitions are being bound, outermost first.
    ///
    /// An administrator wrote those definitions, so they may open what the statement itself may not.
    var expanding: [String] { get set }

    func hasRelation(named name: String) -> Bool

    /// Returns a relation, and loads its rows if it is materialized.
    func relation(named name: String) throws(QueryError) -> StoredRelation?

    /// Returns the session's own functions together with the stored ones that a text may call.
    func functions(
        for text: ArraySlice<UInt8>,
        own: [String: UserFunction]
    ) throws(QueryError) -> [String: UserFunction]
    func secret(named name: String) throws(QueryError) -> String?

    /// Throws if the text that is being bound may not open these files or this connector.
    func checkAccess(to reference: TableReference) throws(QueryError)

    /// Throws if an option may not have this value, which is nil for a secret.
    func checkOption(_ name: String, literal: String?) throws(QueryError)

    /// Throws if the text that is being bound may not use an object of the session.
    func checkTemporary(_ name: String) throws(QueryError)
}

/// A stored table or view.
package struct StoredRelation {
    package enum Content {
        /// `CREATE TABLE` or `CREATE VIEW`.
        case definition(Statement)
        case rows(any Table)
    }

    package let name: String
    let content: Content

    /// The columns that the reader sees.
    let fields: [Field]

    /// The schema that replaces inference, if the table declares no columns.
    package var inferred: RowSchema?
    package var dialect = Dialect.weir
    package var searchPath: [String] = []
    package var dateOrder = DateOrder.monthFirst

    package init(_ name: String, _ content: Content, fields: [Field]) {
        (self.name, self.content, self.fields) = (name, content, fields)
    }
}

extension QueryError {
    /// Runs `body`, and attributes its errors to a range.
    package static func at<Value>(
        _ range: Range<Int>,
        _ body: () throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        do { return try body() } catch {
            var error = error
            error.range = error.range ?? range
            throw error
        }
    }

    static func needsServer(_ syntax: StoredSyntax) -> QueryError {
        var help = "run 'weir node --sql 127.0.0.1:5401', and connect with psql or 'weir sql --server URL --remote'"
        if case .createView = syntax { help += "; or evaluate it as a plain view with --mode batch" }
        return QueryError("unsupported", "\(syntax.command) is not supported without a SQL server", help: help)
    }
}
