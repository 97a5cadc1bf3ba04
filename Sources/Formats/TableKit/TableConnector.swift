package import Columns
package import ConnectorKit

/// A connector to a system that stores typed rows, such as a database.
///
/// SQL uses these methods for each constructor whose traits have `hasTypedRows`. FluentAI reaches them through an
/// adapter if the corresponding method of `ConnectorFactory` returns nil. Each method may block, with its own timeout.
package protocol TableConnector: ConnectorFactory {
    /// Whether the system fills the columns that an insert omits; otherwise the sink receives NULL for them.
    var hasDefaults: Bool { get }

    /// The SQL options that select an immutable snapshot, or none if the system has no such snapshots.
    ///
    /// The rows of a snapshot have a stable order, and the version of each split identifies the snapshot.
    var snapshotOptions: [String] { get }

    /// Whether the tables change in place, so that a lookup table is read periodically.
    var isDatabase: Bool { get }

    /// Returns whether the splits of a bounded table have stable names, and each is a sequence with its own watermark.
    func hasNamedSplits(_ call: ConnectorSettings) -> Bool

    /// Returns the columns and the primary key of a table, after checking that it can be read or written.
    ///
    /// If columns are declared, the result must have the same fields, but it may add the primary key.
    /// Otherwise, the narrow type `float` marks a decimal that only approximates the system's type. SQL writes such a
    /// column as text, and also reads it as text if it only copies it.
    func schema(of call: ConnectorSettings, declared: RowSchema?, isWritten: Bool) throws(QueryError) -> RowSchema

    /// Opens a bounded table with the given columns, and describes it for ``reopen(_:as:from:)``.
    ///
    /// The workers of a FluentAI job call this method too, so a split must identify the snapshot that it belongs to.
    func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8])

    /// Opens a bounded table whose rows become the records of FluentAI.
    func openForRecords(_ call: ConnectorSettings) throws(QueryError) -> any Table

    /// Opens the table that another process has described.
    func reopen(
        _ call: ConnectorSettings,
        as schema: RowSchema,
        from description: [UInt8]
    ) throws(QueryError)
        -> any Table

    /// Creates the source of an unbounded table, of which a query reads the fields at the given indexes.
    func makeSource(
        _ call: ConnectorSettings,
        reading fields: [Int],
        of schema: RowSchema
    ) throws(ConnectorError)
        -> (any Source)?

    /// Returns the format that decodes the messages of an unbounded table.
    func nativeFormat(_ call: ConnectorSettings) -> (any MessageFormat)?

    /// Creates the sink of a batch job, without connecting.
    func makeSink(_ call: ConnectorSettings, writing schema: RowSchema) throws(QueryError) -> any RowSink

    /// Creates the sink of a stream, without connecting.
    func makeStreamSink(_ call: ConnectorSettings, writing schema: RowSchema) throws(QueryError) -> any RowStreamSink

    /// Returns how often a stream reads or writes each row, for `EXPLAIN`, if the user's code determines that.
    func guarantee(of call: ConnectorSettings, isWritten: Bool) -> String?
}

extension TableConnector {
    package func guarantee(of call: ConnectorSettings, isWritten: Bool) -> String? { nil }
    package var hasDefaults: Bool { true }
    package var snapshotOptions: [String] { [] }
    package var isDatabase: Bool { false }
    package func hasNamedSplits(_ call: ConnectorSettings) -> Bool { false }
    package func makeSource(_ call: ConnectorSettings) throws(ConnectorError) -> (any Source)? { nil }
    package func makeSink(_ call: ConnectorSettings) throws(ConnectorError) -> (any Sink)? { nil }
    package func nativeFormat(_ call: ConnectorSettings) -> (any MessageFormat)? { nil }

    package func makeSource(
        _ call: ConnectorSettings,
        reading fields: [Int],
        of schema: RowSchema
    ) throws(ConnectorError) -> (any Source)? {
        try self.makeSource(call)
    }

    package func open(
        _ call: ConnectorSettings,
        as schema: RowSchema
    ) throws(QueryError) -> (table: any Table, description: [UInt8]) {
        throw QueryError("unsupported", "a batch query cannot read from \(call.name)")
    }

    package func openForRecords(_ call: ConnectorSettings) throws(QueryError) -> any Table {
        try self.open(call, as: self.schema(of: call, declared: nil, isWritten: false)).table
    }

    package func reopen(
        _ call: ConnectorSettings,
        as schema: RowSchema,
        from description: [UInt8]
    ) throws(QueryError)
        -> any Table
    {
        try self.open(call, as: schema).table
    }

    package func makeSink(_ call: ConnectorSettings, writing schema: RowSchema) throws(QueryError) -> any RowSink {
        throw QueryError("unsupported", "a batch query cannot write to \(call.name)")
    }

    package func makeStreamSink(
        _ call: ConnectorSettings,
        writing schema: RowSchema
    ) throws(QueryError) -> any RowStreamSink {
        throw QueryError("unsupported", "a stream cannot write to \(call.name)")
    }
}

/// A batch sink whose writers receive the bytes of its own encoder.
package protocol RowSink: Sink {
    /// Creates the encoder of one part, possibly in another process than the part's writer.
    func makeEncoder() throws(QueryError) -> any TableEncoder
}

/// A stream sink whose writers and deliveries receive the records of its own encoder.
package protocol RowStreamSink: StreamSink {
    /// Creates the encoder of one subtask, possibly in another process than the subtask's writer.
    func makeEncoder() throws(QueryError) -> any RowEncoder
}

/// An encoder that turns changes into the records of a sink.
package protocol RowEncoder: AnyObject {
    /// Appends the records of a non-empty batch.
    ///
    /// With a primary key, a positive weight is an upsert and a negative one deletes the key. Without one, the weight
    /// is the number of copies to append.
    func encode(_ changes: ChangeBatch, to block: OutputBlock) throws(QueryError)
}

/// A connector whose SQL options need more translation than its traits can declare.
package protocol OptionTranslator: ConnectorFactory {
    /// The names of the options that a table accepts, apart from aliases and the options of formats and streams.
    var tableOptions: [String] { get }

    /// Rewrites the options of a table, after the aliases in the traits have been applied.
    func translate(_ table: inout TableOptions) throws(QueryError)
}

/// The catalogue entry of message formats that need a service, such as a schema registry.
package struct FormatProvider: ConnectorFactory {
    package let declarations: [ConnectorDeclaration] = []
    fileprivate let formats: [any MessageFormat]

    package init(_ formats: [any MessageFormat]) { self.formats = formats }

    package func makeSource(_ call: ConnectorSettings) -> (any Source)? { nil }
    package func makeSink(_ call: ConnectorSettings) -> (any Sink)? { nil }
}

extension ConnectorResolver {
    /// The formats of all ``FormatProvider``s in the catalogue.
    package var messageFormats: [any MessageFormat] { self.listed.messageFormats }
}

extension [any ConnectorFactory] {
    package var messageFormats: [any MessageFormat] { self.flatMap { ($0 as? FormatProvider)?.formats ?? [] } }
}
