internal import Columns
internal import ConnectorKit
internal import CoreTypes
package import FluentSyntax
internal import Locks
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableFormats
internal import TableKit

/// The tables of definitions that are checked without contacting the systems that they name.
final class OfflineTables: Sendable {
    /// The errors that a primary key, which only the database knows, could prevent.
    private static let keyErrors: Set = ["unsupported", "unproved-key", "ungrouped-column"]

    private let fixtures: [String: String]
    private let state = Mutex((lacksKey: false, hasFailed: false))

    init(fixtures: [String: String] = [:]) { self.fixtures = fixtures }

    /// Returns whether an error may have been caused by a table that has not been contacted.
    func mayHaveCaused(_ code: String) -> Bool { Self.keyErrors.contains(code) && self.state.withLock { $0.lacksKey } }

    /// Whether a table could not be opened, so that an error is not that of the query.
    var hasFailed: Bool { self.state.withLock { $0.hasFailed } }

    func noteFailure() { self.state.withLock { $0.hasFailed = true } }
    func reset() { self.state.withLock { $0 = (false, false) } }

    /// Returns the columns of a table that declares none, from its fixture or else from its system.
    func schema(
        of reference: TableReference,
        isWritten: Bool,
        _ formats: FormatCatalog
    ) throws(QueryError) -> RowSchema? {
        if reference.primaryKey.isEmpty, formats.connector(of: reference).traits.hasTypedRows {
            self.state.withLock { $0.lacksKey = true }
        }
        guard reference.fields == nil else { return nil }
        if let path = reference.tableName.flatMap({ self.fixtures[table: $0] }) {
            return RowSchema(fields: try formats.table(TableReference(paths: [path])).fields)
        }
        guard self.fixtures.isEmpty || reference.tableName != nil else {
            self.noteFailure()
            throw QueryError("missing-option", "a table does not declare its columns")
        }
        return try StreamFormats(formats: formats, connectors: formats.connectors).schema(
            of: reference,
            isWritten: isWritten
        )
    }

    /// Returns a bounded table without rows, or nil if the table itself must be opened.
    func table(_ reference: TableReference, _ formats: FormatCatalog) throws(QueryError) -> (any Table)? {
        guard let name = reference.tableName else { return nil }
        let (path, connector) = (self.fixtures[table: name], formats.connector(of: reference))
        guard let fields = reference.fields else {
            return try path.map { path throws(QueryError) in try formats.table(TableReference(paths: [path])) }
        }
        guard connector.traits.hasTypedRows else { return path == nil ? nil : MemoryTable(name, fields, []) }
        _ = try connector.checkedCall(as: .batchSource, arguments: reference.paths, options: reference.options)
        return MemoryTable(name, fields, [])
    }
}

extension QuerySession {
    /// Checks a file, and trusts its declared columns if it has stored definitions.
    package func checkWithoutServer(_ source: SourceFile) -> QueryFindings {
        let isStored = DeepStack.run {
            (try? SQLParser.statements(source.bytes))?.contains(where: \.needsStoredCatalog)
        }
        guard isStored == true else { return self.check(source) }
        var options = self.options
        options.offline = OfflineTables()
        let findings = QuerySession(options: options, connectors: self.connectors, observer: self.observer).check(
            source
        )
        guard let code = findings.failure?.diagnostic?.code, options.offline?.mayHaveCaused(code) == true else {
            return findings
        }
        let contacted = self.check(source)
        return contacted.failure == nil ? contacted : findings
    }
}
