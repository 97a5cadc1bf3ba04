internal import CatalogCore
internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import FluentSyntax
internal import JobExecution
internal import Platform
internal import SQLBinder
internal import StreamFormats
internal import TableFormats
internal import TableKit

/// The tables and stored objects that statements can read, given the writes that have not run yet.
final class StatementResolver: StatementComponent, TableResolver {
    /// The error that interrupts binding if a statement reads a file that a deferred statement writes.
    static let dependency = QueryError(
        "depends-on-output",
        "this one reads the output of an earlier statement",
        help: "it runs after that output has been committed, so the statements of the file do not run as one atomic job"
    )

    let request: StatementRequest
    let progress = StatementProgress()
    private(set) var scope: StoredScope?
    private var askedSchemas: Set<TableReference> = []

    /// The job that receives the statement currently being bound.
    var draft = JobDraft()

    /// The deferred statements, which write files and have not run yet.
    var deferred: JobDraft?

    /// The files that the statements checked so far would write if they were run.
    var unwritten: [TableReference] = []

    /// The planner generation of the checkpoint from which a stream in these statements would resume.
    private(set) lazy var storedGeneration = self.session.options.streaming.plannerGeneration(
        of: self.text.streamName,
        self.session.options.settings,
        ifUnrecorded: 1
    )

    /// Makes the objects that were copied into the text visible, unless the session has a catalog of its own.
    init(_ request: StatementRequest) {
        self.request = request
        guard self.session.server == nil, let scope = StoredScope(pinnedIn: self.text.source.bytes) else { return }
        scope.viewTable = self.options.viewTables
        self.scope = scope
        let known = self.session.catalog.environment.schemas
        self.session.catalog.environment.schemas += scope.schemas.filter { !known.contains($0) }
    }

    var stored: (any StoredObjects)? { self.scope }
    var fileFormats: [String] { self.formats.fileFormats }
    var topicConnectors: [String] { self.streamFormats.topicConnectors }
    var tableConnectors: [String] { self.streamFormats.tableConnectors }

    func makeContext(for draft: JobDraft) -> BindingContext {
        var context = BindingContext(
            catalog: self.session.catalog,
            resolver: self,
            identifiers: draft.identifiers,
            parameters: self.options.parameters,
            nowMicroseconds: draft.nowMicroseconds
        )
        context.clock = { SystemWallClock().millisecondsSince1970 * 1_000 }
        return context
    }

    @discardableResult func use(_ state: CatalogState, of server: ServerCatalog) -> StoredScope {
        let (scope, cancellation, observer) = (StoredScope(state), self.cancellation, self.session.observer)
        scope.warn = { observer.log(.warning, $0) }
        scope.isAdmin = server.isAdmin
        scope.systemTable = { name throws(QueryError) in try server.views.systemTable(name, in: state) }
        let described = self.session.statements.snapshots
        scope.viewTable = { [settings = self.session.settings] view throws(QueryError) in
            if let table = described.first(where: { $0.summary == view.name }) { return table }
            return try server.views.table(of: settings.applied(to: view), cancellation: cancellation) {
                observer.log(.warning, $0)
            }
        }
        self.scope = scope
        self.session.catalog.environment.schemas = state.schemas + [StoredScope.systemSchema]
        return scope
    }

    private func checkAccess(to reference: TableReference) throws(QueryError) {
        if self.scope == nil, let server = self.session.server { self.use(try server.store.cached(), of: server) }
        try self.scope?.checkAccess(to: reference)
    }

    /// Interrupts binding if the deferred statements must run before a table is read.
    private func checkIndependence(of reference: TableReference) throws(QueryError) {
        if self.mayChange(reference, isWritten: false) { throw Self.dependency }
    }

    /// Interrupts binding if the deferred statements must run before a table is written.
    func checkIndependence(of target: WriteTarget) throws(QueryError) {
        guard self.mustFollowDeferred(target.reference) else { return }
        let conflicts = self.deferred?.conflicts(with: target) == true
        if conflicts || self.mayChange(target.reference, isWritten: true) { throw Self.dependency }
    }

    func table(_ reference: TableReference) throws(QueryError) -> any Table {
        guard !self.cancellation.isCancelled else { throw .cancelled }
        try self.checkAccess(to: reference)
        let written = (self.deferred?.targets.map(\.reference) ?? []) + self.unwritten
        guard !self.mustFollowDeferred(reference) || !written.contains(where: reference.overlaps) else {
            throw Self.dependency
        }
        try self.checkIndependence(of: reference)
        if let known = self.draft.inputs.first(where: { $0.reference == reference }) { return known.table }
        if self.output == nil, let patterns = reference.filePatterns { self.progress.findings.inputs.append(patterns) }
        do throws(QueryError) {
            var description: [UInt8] = []
            var table = try self.draft.settings.table(reference, self.streamFormats) { reference throws(QueryError) in
                let opened = try self.formats.open(reference)
                description = opened.description
                return JSONColumnsTable.wrapping(opened.table, generation: self.storedGeneration)
            }
            // These jobs run in one process, so no worker has to open the same snapshot.
            if self.draft.settings.mode == .batch, self.session.server != nil || self.text.view != nil {
                table = try (table as? StreamInputTable)?.openCurrentRows() ?? table
            }
            self.draft.inputs.append(JobDraft.Input(reference: reference, table: table, description: description))
            return table
        } catch {
            // Only errors in options have a source range. Other errors concern the files, not the statement.
            self.progress.isValidating =
                error.range != nil || (try? self.streamFormats.isStreamOnly(reference)) != false
            throw self.scope?.masking(error) ?? error
        }
    }

    /// Asks a table's connector for its schema, once for each batch of statements.
    func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? {
        try self.checkAccess(to: reference)
        let key = ProvidedSchemas.key(reference, isWritten: isWritten)
        if !self.askedSchemas.contains(key) {
            if !isWritten, reference.hasInferredFields { try self.checkIndependence(of: reference) }
            do { self.session.schemas[key] = try self.streamFormats.schema(of: reference, isWritten: isWritten) } catch
            {
                // An earlier insert may create the table.
                guard error.code == "unknown-table" else { throw self.scope?.masking(error) ?? error }
                try self.checkIndependence(of: reference)
                throw self.unwritten.contains { $0.connector == reference.connector } ? Self.dependency : error
            }
            self.askedSchemas.insert(key)
        }
        return self.session.schemas[key]
    }

    /// Returns whether a table is in a system that a pending batch job writes to.
    ///
    /// The names of the tables do not matter, because views and foreign keys can connect any two of them.
    private func mayChange(_ reference: TableReference, isWritten: Bool) -> Bool {
        guard let pending = self.deferred, !pending.isStream, !reference.isOfFiles else { return false }
        let connector = self.formats.connector(of: reference)
        guard connector.supports(.batchSink), !isWritten || connector.traits.hasTypedRows else { return false }
        // A stream starts together with the earlier statements, and must not repeat their output when it resumes.
        if connector.traits.resource == .messages, self.session.settings.mode != .batch,
            !self.streamFormats.hasEnd(reference)
        {
            return false
        }
        return pending.targets.contains {
            self.formats.connector(of: $0.reference).declarations.first?.name == connector.declarations.first?.name
        }
    }

    /// Returns whether the deferred statements must finish before another statement can use their input or output.
    ///
    /// Streaming statements that are connected by a topic can run together.
    private func mustFollowDeferred(_ reference: TableReference) -> Bool {
        self.deferred?.isStream != true || reference.filePatterns != nil
    }
}
