package import Columns
package import StreamQuery

/// A provider of the external tables that a statement reads.
package protocol TableResolver {
    /// Opens a table.
    ///
    /// The binder calls this once for each distinct reference of a statement, and adds a source position to any error
    /// that lacks one.
    func table(_ reference: TableReference) throws(QueryError) -> any Table

    /// Returns the columns and primary key that a table's connector provides, or nil if its declaration is final.
    func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema?

    /// The file formats, each of which has a table function such as `read_csv`.
    var fileFormats: [String] { get }

    /// The connectors of topics, each of which has a table function such as `read_kafka`.
    var topicConnectors: [String] { get }

    /// The connectors of bounded, typed tables, each of which has a table function `NAME_scan`.
    var tableConnectors: [String] { get }

    /// The objects of a cluster's catalog, if the statement can use any.
    var stored: (any StoredObjects)? { get }

    /// Whether the statement is known to run as a batch job, even if it reads unbounded tables.
    var isBatch: Bool { get }

    /// Returns whether a table is declared as changes, but has been opened as its current rows.
    func lacksHistory(_ reference: TableReference) -> Bool
}

extension TableResolver {
    package func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? { nil }
    package var fileFormats: [String] { [] }
    package var topicConnectors: [String] { [] }
    package var tableConnectors: [String] { [] }
    package var stored: (any StoredObjects)? { nil }
    package var isBatch: Bool { false }
    package func lacksHistory(_ reference: TableReference) -> Bool { false }
}

/// Files or a connector that a statement reads or writes.
package struct TableReference: Hashable, Sendable {
    /// The paths or patterns, from `FROM 'path'`, a table function, `COPY` or the `path` option.
    package var paths: [String] { didSet { self.pathBytes = self.paths.flatMap(\.utf8) } }

    /// Paths that differ only in their Unicode normalisation are equal as strings, but name different files.
    private var pathBytes: [UInt8]

    /// The value of the `connector` option.
    package var connector: String?

    /// The format in lower case, from the `format` option or a function such as `read_csv`.
    package var format: String?

    /// The remaining options, keyed by lower-case name.
    package var options: [String: TableOption]

    /// All columns, from `CREATE TABLE`, `COPY … FROM` or the `columns` option, or nil if they are inferred.
    package var fields: [Field]?

    /// Whether the statement leaves the columns to the connector or its format.
    package var hasInferredFields = false

    /// Whether ``fields`` were inferred when the table was stored, so that the user has not chosen their types.
    package var hasStoredFields: Bool = false

    /// Whether the files are the input of `COPY … FROM` in the PostgreSQL dialect.
    package var isPostgresCopy = false

    /// The explicit column types from the `types` option, which override the inferred types.
    package var fieldTypes: [Field]

    /// The name of the table in the catalog, if it was declared with `CREATE TABLE`.
    package var tableName: String?

    /// The event-time column and watermark.
    ///
    /// The column is an index into ``fields``.
    package var watermark: StreamProperties.Watermark?

    /// The indexes of the ``fields`` that form the primary key.
    package var primaryKey: [Int] = []

    /// Whether that key of a written table comes from its connector, and not from the statement.
    package var hasFoundKey: Bool = false

    /// The metadata key of each `METADATA` column, keyed by its index in ``fields``.
    package var metadata: [Int: String] = [:]

    package init(
        paths: [String] = [],
        connector: String? = nil,
        format: String? = nil,
        options: [String: TableOption] = [:],
        fields: [Field]? = nil,
        fieldTypes: [Field] = []
    ) {
        self.paths = paths
        self.pathBytes = paths.flatMap(\.utf8)
        self.connector = connector
        self.format = format
        self.options = options
        self.fields = fields
        self.fieldTypes = fieldTypes
    }
}

extension TableReference {
    /// The options that determine the values of files, which exclude the error policy and the credentials.
    var formatText: String {
        guard !self.paths.isEmpty else { return "" }
        let policies: Set<String> = ["on_error", "ignore_errors", "dead_letter_path"]
        let options = self.options.filter { !policies.contains($0.key) && !$0.key.contains(".") }
        let texts: [String] = options.map { "\($0.key) \($0.value.text ?? "\($0.value.value)")" }
        return (texts.sorted() + self.fieldTypes.map { "\($0.name) \($0.type)" }).joined(separator: ", ")
    }
}
