internal import Columns
internal import ConnectorKit
internal import FluentSyntax
internal import SQLBinder
internal import StreamFormats
internal import StreamQuery
internal import TableFormats

/// The table resolver of a dataflow's queries, which read stored tables but name no files themselves.
final class DataflowTables: TableResolver {
    private let scope: StoredScope?
    private let formats: FormatCatalog?

    /// Whether the query that is being bound reads a stream.
    var isInStream = false

    /// The descriptions of the schemas and tables in the order of their use, which a worker receives from its manager.
    private(set) var descriptions: [[UInt8]]
    private var position = 0

    init(_ environment: DataflowEnvironment, descriptions: [[UInt8]]) {
        self.scope = StoredScope(pinnedIn: environment.program.bytes)
        self.formats = environment.connectors.resolver.map { FormatCatalog(connectors: $0, warn: environment.note) }
        self.descriptions = descriptions
    }

    var stored: (any StoredObjects)? { self.scope }
    private var streams: StreamFormats? { self.formats.map { StreamFormats(formats: $0, connectors: $0.connectors) } }
    var fileFormats: [String] { self.formats?.fileFormats ?? [] }
    var topicConnectors: [String] { self.streams?.topicConnectors ?? [] }
    var tableConnectors: [String] { self.streams?.tableConnectors ?? [] }

    func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? {
        let streams = try self.access().streams
        var schemas = ProvidedSchemas()
        let description = try self.next { () throws(QueryError) in
            schemas[reference] = try streams.schema(of: reference, isWritten: isWritten)
            return schemas.descriptions[reference] ?? []
        }
        return ProvidedSchemas(descriptions: [reference: description])[reference]
    }

    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        let (formats, streams) = try self.access()
        let table = try QuerySettings(mode: .batch).table(reference, streams) { reference throws(QueryError) in
            var opened: (table: any Table, description: [UInt8])?
            let description = try self.next { () throws(QueryError) in
                opened = try formats.open(reference)
                return opened?.description ?? []
            }
            if let opened { return opened.table }
            return try formats.reopen(reference, from: description)
        }
        guard (table as? StreamInputTable)?.streaming.isBounded == false else { return table }
        let name = reference.tableName ?? ""
        let help = "read it with (source NAME (stored-table \"\(name)\")), or submit the query as a SQL file"
        throw QueryError("unsupported", "a query in a dataflow cannot read the unbounded table '\(name)'", help: help)
    }

    private func next(_ make: () throws(QueryError) -> [UInt8]) throws(QueryError) -> [UInt8] {
        if self.position == self.descriptions.count { self.descriptions.append(try make()) }
        self.position += 1
        return self.descriptions[self.position - 1]
    }

    private func access() throws(QueryError) -> (formats: FormatCatalog, streams: StreamFormats) {
        guard let name = self.scope?.expanding.first else {
            let help = "read it with (source NAME …), and make it a table with (flow NAME SOURCE (columns …))"
            throw QueryError("unsupported", "a query in a dataflow cannot read a file directly", help: help)
        }
        if !self.isInStream, let formats = self.formats, let streams = self.streams { return (formats, streams) }
        throw QueryError(
            "unsupported",
            "a query over a stream cannot read the stored relation '\(name)' directly",
            help: "make it a lookup table with (flow NAME (sql \"SELECT * FROM \(name)\") (columns …))"
        )
    }
}
