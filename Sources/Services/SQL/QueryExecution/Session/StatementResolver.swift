internal import CatalogCore
internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import FluentSyntax
internal import JobExecution
internal import Platform
internal import QueryPlan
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

    /// The code of the error that ends when the views that a statement reads have all applied a deployment.
    static let mixedDefinitions: String = "mixed-definitions"

    let request: StatementRequest
    let progress = StatementProgress()
    private(set) var scope: StoredScope?
    private var viewTables: [ObjectKey: any Table] = [:]

    /// The views that have been bound at their newest versions, and have not been compared with each other yet.
    private var unsettled: [(view: StoredObject, table: any Table)] = []
    private var followedViews: [ObjectKey: StreamInputTable] = [:]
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
        scope.viewTable = { [unowned self] view throws(QueryError) in try self.table(ofView: view) }
        self.scope = scope
        let known = self.session.catalog.environment.schemas
        self.session.catalog.environment.schemas += scope.schemas.filter { !known.contains($0) }
    }

    /// Returns a materialized view as a job reads it, which is as a stream unless the job is a batch.
    private func table(ofView view: StoredObject) throws(QueryError) -> (any Table)? {
        guard self.draft.settings.mode != .batch, self.text.view?.rules.contains(.followsViews) != false else {
            self.draft.readsViews = true
            if self.viewTables[view.key] == nil, let table = try self.options.viewTables?(view) {
                self.viewTables[view.key] = table
                self.unsettled.append((view, table))
            }
            guard self.viewTables[view.key] == nil, self.output == nil else { return self.viewTables[view.key] }
            // A check needs only the columns.
            self.progress.findings.readsViews = true
            return MemoryTable(view.name, view.definition.fields, [])
        }
        if self.followedViews[view.key] == nil {
            let feed = try self.options.viewFeeds?(view)
            self.followedViews[view.key] = StreamInputTable(view: view, feed: feed, self.streamFormats)
        }
        self.draft.followsViews = true
        return self.followedViews[view.key]
    }

    var stored: (any StoredObjects)? { self.scope }
    var fileFormats: [String] { self.formats.fileFormats }
    var topicConnectors: [String] { self.streamFormats.topicConnectors }
    var tableConnectors: [String] { self.streamFormats.tableConnectors }

    var isBatch: Bool { self.draft.settings.mode == .batch }

    func lacksHistory(_ reference: TableReference) -> Bool {
        self.isBatch && (try? self.streamFormats.transactionLog(of: reference)) != nil
    }

    func makeContext(for draft: JobDraft) -> BindingContext {
        var context = BindingContext(
            catalog: self.session.catalog,
            resolver: self,
            identifiers: draft.identifiers,
            parameters: self.options.parameters.merging(self.session.localSecrets) { given, _ in given },
            nowMicroseconds: draft.nowMicroseconds
        )
        context.clock = { SystemWallClock().millisecondsSince1970 * 1_000 }
        (context.refusesDoubts, context.hasChosenDialect) = (true, self.session.hasChosenDialect)
        context.repeatsClock = self.text.view?.rules.contains(.flagsTimes) == true
        return context
    }

    @discardableResult func use(_ state: CatalogState, of server: ServerCatalog) -> StoredScope {
        let (scope, cancellation, observer) = (StoredScope(state), self.cancellation, self.session.observer)
        scope.isAdmin = server.isAdmin
        scope.systemTable = { name throws(QueryError) in try server.views.systemTable(name, in: state) }
        let described = self.session.statements.snapshots
        self.unsettled = []
        scope.viewTable = { [session = self.session, unowned scope, unowned self] view throws(QueryError) in
            if let table = scope.tables[view.key.name] { return table }
            if let held = session.statements.heldViews?[view.key.name] { return held }
            // A definition needs only the columns.
            if scope.isDefining { return MemoryTable(view.name, view.definition.fields, []) }
            if let settled = self.viewTables[view.key] { return settled }
            let known: (any Table)? = described.first { $0.summary == view.name }
            if let known, session.statements.heldViews == nil { return known }
            let applied: StoredObject = session.settings.applied(to: view)
            let table =
                if let known { known } else {
                    try server.views.table(of: applied, cancellation: cancellation) { observer.log(.warning, $0) }
                }
            self.unsettled.append((applied, table))
            return table
        }
        self.scope = scope
        self.session.catalog.environment.schemas = state.schemas + [StoredScope.systemSchema]
        return scope
    }

    /// Chooses a common version of the views that have just been bound, and returns whether they must be bound again.
    func settleViews() throws(QueryError) -> Bool {
        let read = exchange(&self.unsettled, with: [])
        let sides: GroupSides = self.session.server == nil ? GroupSides() : self.scope?.sides ?? GroupSides()
        try self.checkDefinitions(sides, replacing: [])
        if let stalled = sides.stalled {
            self.notify(
                "the statement reads the definitions from before an unfinished deployment, which is waiting for "
                    + "\(stalled); correct that definition and run its file again, or restore the earlier definitions"
            )
        }
        guard !read.isEmpty else { return false }
        let provider = if let server = self.session.server { server.views } else { try self.options.viewProvider?() }
        guard let views = provider else { return false }
        var reads: ViewReads = self.session.statements.viewReads
        reads.allowsSkew = self.session.settings.allowsSkew || self.session.settings.allowsStale
        let tables = try views.commonVersion(of: read, &reads, cancellation: self.cancellation) {
            self.session.observer.log(.warning, $0)
        }
        if zip(read, tables).contains(where: { $0.table !== $1 }) {
            try self.checkDefinitions(sides, replacing: tables)
        }
        defer { self.session.statements.viewReads = reads }
        for (entry, table) in zip(read, tables) {
            self.viewTables[entry.view.key] = table
            reads.held?[entry.view.key.name] = table
        }
        return zip(read, tables).contains { $0.table !== $1 }
    }

    /// Throws if the statement would combine both sides of a deployment, given the snapshots that replace the bound ones.
    private func checkDefinitions(_ sides: GroupSides, replacing chosen: [any Table]) throws(QueryError) {
        guard let views = self.session.server?.views, let scope, !self.session.settings.allowsStale else { return }
        let tables: [any Table] = scope.tables.values.map { own in chosen.first { $0.summary == own.summary } ?? own }
        guard sides.areMixed(tables.compactMap(views.version)) else { return }
        let cause: String = "the statement would combine the old and the new definitions of a deployment"
        guard self.session.statements.heldViews?.isEmpty != false else { throw .unrepeatable(cause) }
        guard let stalled = sides.stalled else {
            let help: String = "run it again when the views have caught up, or SET allow_stale = true"
            throw QueryError(Self.mixedDefinitions, cause, help: help)
        }
        let help: String = "correct that definition and run its file again, or SET allow_stale = true"
        throw QueryError("not-ready", "\(cause), which is waiting for \(stalled)", help: help)
    }

    /// Lets the next statement of a connection read newer snapshots.
    func releaseViews() { if self.session.server != nil { self.viewTables = [:] } }

    private func checkAccess(to reference: TableReference) throws(QueryError) {
        if self.scope == nil, let server = self.session.server {
            self.use(try server.store.cached().published, of: server)
        }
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
        guard self.session.statements.heldViews == nil else {
            throw QueryError(
                "unsupported",
                "a REPEATABLE READ transaction cannot read '\(reference.tableName ?? reference.paths.first ?? "")', because Weir keeps no snapshot of it",
                help: "read it in a materialized view, or use READ COMMITTED"
            )
        }
        let written = (self.deferred?.targets.map(\.reference) ?? []) + self.unwritten
        guard !self.mustFollowDeferred(reference) || !written.contains(where: reference.overlaps) else {
            throw Self.dependency
        }
        try self.checkIndependence(of: reference)
        if let known = self.draft.inputs.first(where: { $0.reference == reference }) { return known.table }
        if self.output == nil, let patterns = reference.filePatterns { self.progress.findings.inputs.append(patterns) }
        do throws(QueryError) {
            var description: [UInt8] = []
            func open(_ reference: TableReference) throws(QueryError) -> any Table {
                if let declared = try self.options.offline?.table(reference, self.formats) { return declared }
                let opened = try self.formats.open(reference)
                description = opened.description
                return JSONColumnsTable.wrapping(opened.table, generation: self.storedGeneration)
            }
            var table =
                if let present = try self.presentRows(of: reference) { present } else {
                    try self.draft.settings.table(reference, self.streamFormats, opening: open)
                }
            // These jobs run in one process, so no worker has to open the same snapshot.
            if self.draft.settings.mode == .batch, self.session.server != nil || self.text.view != nil {
                table = try self.currentRows(of: table) ?? table
            }
            if let captured = try self.capturedTable(table, reference) { table = captured }
            if self.text.view?.rules.contains(.namesLookups) == true, !TableAddress(of: reference).isEmpty {
                self.draft.identifiers.lookupNames[ObjectIdentifier(table)] = reference.tableName
            }
            self.draft.inputs.append(JobDraft.Input(reference: reference, table: table, description: description))
            return table
        } catch {
            self.options.offline?.noteFailure()
            // Only errors in options have a source range. Other errors concern the files, not the statement.
            self.progress.isValidating =
                error.range != nil || (try? self.streamFormats.isStreamOnly(reference)) != false
            throw self.scope?.masking(error) ?? error
        }
    }

    /// Opens the table of a database in place of its changes, or returns nil for any other table.
    private func currentRows(of table: any Table) throws(QueryError) -> (any Table)? {
        guard let changes = table as? StreamInputTable else { return nil }
        guard self.options.offline != nil, changes.connector.traits.hasTypedRows else {
            return try changes.openCurrentRows()
        }
        return MemoryTable(table.summary, table.fields, [])
    }

    /// Returns a table of a database as a view reads it from its capture, or nil if it is read directly.
    private func capturedTable(_ table: any Table, _ reference: TableReference) throws(QueryError) -> (any Table)? {
        guard self.text.view?.rules.contains(.readsCapture) == true, let changes = table as? StreamInputTable,
            try self.streamFormats.transactionLog(of: reference) != nil,
            let capture = self.scope?.catalog.materializedViews.first(where: \.isCapture)
        else { return nil }
        self.draft.followsViews = true
        return StreamInputTable(capturing: changes, feed: try self.options.viewFeeds?(capture))
    }

    /// Returns the present rows of followed files if a connection's batch query reads them, and otherwise nil.
    private func presentRows(of reference: TableReference) throws(QueryError) -> (any Table)? {
        guard self.draft.settings.mode == .batch, self.session.server != nil,
            let files = try self.streamFormats.presentFiles(of: reference)
        else { return nil }
        do {
            let table = try self.formats.open(files).table
            guard !FormatCatalog.isFollowedInBatches(files.format) else { return table }
            let paths = Set(try table.splits(for: ScanRequest(columns: [])).map(\.resource)).sorted()
            if let (first, second) = zip(paths, paths.dropFirst()).first(where: { $1.hasPrefix($0 + ".") }) {
                self.notify(
                    "the query reads both '\(first)' and '\(second)', so unlike a view it counts a rotated copy twice"
                )
            }
            let source = FormatCatalog.filesCall(of: files).flatMap { try? self.session.connectors.makeSource($0) }
            return FinishedLinesTable(table, of: source?.capabilities.files)
        } catch {
            // A batch query needs at least one file, whereas a followed table may still wait for its first.
            guard ["no file matches", "contains no files"].contains(where: error.message.contains) else { throw error }
            let table = try self.streamFormats.table(reference, opening: self.formats.table)
            let source = try? table.makeSource(table.sourceSettings, fields: [], connectors: self.session.connectors)
            guard (try? (source as? any StreamSource)?.discoverSplits()) != nil else { throw error }
            return MemoryTable(table.summary, table.fields, [])
        }
    }

    /// Asks a table's connector for its schema, once for each batch of statements.
    func schema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? {
        try self.checkAccess(to: reference)
        let key = ProvidedSchemas.key(reference, isWritten: isWritten)
        if !self.askedSchemas.contains(key) {
            if !isWritten, reference.hasInferredFields { try self.checkIndependence(of: reference) }
            do { self.session.schemas[key] = try self.providedSchema(of: reference, isWritten: isWritten) } catch {
                // An earlier insert may create the table.
                guard error.code == "unknown-table" else { throw self.scope?.masking(error) ?? error }
                try self.checkIndependence(of: reference)
                throw self.unwritten.contains { $0.connector == reference.connector } ? Self.dependency : error
            }
            self.askedSchemas.insert(key)
        }
        return self.session.schemas[key]
    }

    private func providedSchema(of reference: TableReference, isWritten: Bool) throws(QueryError) -> RowSchema? {
        guard let offline = self.options.offline else {
            return try self.streamFormats.schema(of: reference, isWritten: isWritten)
        }
        return try offline.schema(of: reference, isWritten: isWritten, self.formats)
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
