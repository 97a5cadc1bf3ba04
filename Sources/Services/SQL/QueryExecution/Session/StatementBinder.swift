internal import CatalogCore
internal import Columns
internal import Expressions
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax

/// The binding of statements into the draft of a job.
final class StatementBinder: StatementComponent {
    let resolver: StatementResolver
    private let batches: BatchQueryRunner
    var request: StatementRequest { self.resolver.request }
    private var progress: StatementProgress { self.resolver.progress }
    var positional: PositionalParameters?

    /// The warnings of the binder so far, which may bind a statement or a view several times.
    private var warnings: Set<QueryError> = []

    /// The time for which a statement waits for its views to apply a deployment, before it fails.
    private static let deploymentTimeout = Duration.seconds(30)

    init(_ resolver: StatementResolver, _ batches: BatchQueryRunner) {
        (self.resolver, self.batches) = (resolver, batches)
    }

    /// Binds a statement, and adds it to the deferred job or to a new one, which becomes the resolver's draft.
    func bind(_ statement: Statement, isDeferred: Bool) throws(QueryError) -> BoundStatement {
        let (resolver, offset) = (self.resolver, statement.range.lowerBound)
        (self.progress.offset, self.progress.isValidating) = (offset, true)
        resolver.draft = (isDeferred ? resolver.deferred : nil) ?? JobDraft()
        resolver.draft.settings = self.session.settings
        if let now = self.options.nowMicroseconds { resolver.draft.nowMicroseconds = now }
        // A connection cannot wait for a stream to end, so its queries read the present rows of each table.
        if self.session.server != nil, statement.isQuery, self.session.settings.mode == .auto {
            resolver.draft.settings.mode = .batch
        }
        let identifiers = resolver.draft.identifiers
        identifiers.storedGeneration = resolver.storedGeneration
        _ = identifiers.usesGeneration(self.session.neededGeneration)
        do throws(QueryError) {
            var context = resolver.makeContext(for: resolver.draft)
            (context.evaluate, context.warn, context.positional) = (self.evaluate, self.report, self.positional)
            let bound = try self.bindConsistently(statement, in: context)
            try self.session.checkTransaction(allows: bound)
            self.session.neededGeneration = identifiers.neededGeneration
            if let target = bound.target { try resolver.checkIndependence(of: target) }
            resolver.draft.schemas = self.session.schemas
            resolver.draft.add(bound, at: offset, self.session.catalog, views: self.session.viewStatements)
            if bound.query != nil { resolver.draft.members[resolver.draft.members.count - 1].record = context.record }
            try self.refuseStream(bound, resolver.draft)
            return bound
        } catch {
            throw error.code == StatementResolver.dependency.code
                ? error : resolver.draft.explained(error, in: statement)
        }
    }

    /// Binds a prepared statement without running it.
    func bind(_ statement: Statement, with parameters: PositionalParameters) throws(QueryError) -> JobDraft {
        self.positional = parameters
        _ = try self.bind(statement, isDeferred: false)
        if statement.isQuery { try self.request.refuseStream(self.resolver.draft) }
        return self.resolver.draft
    }

    /// Binds the computed columns of all tables again, because they follow the session's time zone.
    func rebindComputedColumns() throws(QueryError) {
        for (name, statement) in self.session.viewStatements.sorted(by: { $0.key < $1.key }) {
            guard case .table(let old, nil) = self.session.catalog[name], old.hasComputedColumns else { continue }
            var context = self.resolver.makeContext(for: JobDraft())
            context.catalog.remove(name)
            context.catalog.dialect = Catalog.Entry.table(old, contents: nil).dialect
            context.catalog.environment.searchPath = [context.catalog.environment.schema(of: name)]
            context.identifiers.storedGeneration = self.resolver.storedGeneration
            var time: TimeContext = self.session.time
            time.dateOrder = old.dateOrder
            let bound = try time.apply { () throws(QueryError) in try context.bind(statement) }
            if case .createTable(let table, nil) = bound { self.session.catalog.set(.table(table, contents: nil)) }
        }
    }

    /// Binds a statement again for as long as some of its views have yet to apply a deployment.
    private func bindConsistently(
        _ statement: Statement,
        in context: BindingContext
    ) throws(QueryError) -> BoundStatement {
        let start = ContinuousClock.Instant.current
        while true {
            do { return try self.bind(statement, in: context) } catch {
                guard error.code == StatementResolver.mixedDefinitions, .current - start < Self.deploymentTimeout,
                    let server = self.session.server, let scope = self.resolver.scope
                else { throw error }
                let views: [StoredObject] = scope.tables.keys.compactMap { scope.catalog[.relation($0)] }
                try server.views.awaitNewerRows(of: views, cancellation: self.cancellation)
                self.session.releaseSnapshots()
                self.resolver.releaseViews()
                context.record.results = []
            }
        }
    }

    /// Binds a statement with the current catalog, and checks that the session's role may run it.
    private func bind(_ statement: Statement, in context: BindingContext) throws(QueryError) -> BoundStatement {
        func attempt() throws(QueryError) -> BoundStatement {
            var context = context
            context.catalog = self.session.catalog
            if statement.isQuery { context.changeSetting = self.resolver.draft.settingChanges.add }
            if let server = self.session.server, let state = self.resolver.scope?.catalog {
                context.listStored = { server.listing(of: state) }
            }
            return try self.session.time.apply { () throws(QueryError) in try context.bind(statement) }
        }
        func settled(_ bound: BoundStatement) throws(QueryError) -> BoundStatement {
            guard try self.resolver.settleViews() else { return bound }
            if let server = self.session.server, let state = self.resolver.scope?.catalog {
                self.resolver.use(state, of: server)
            }
            context.record.results = []
            return try attempt()
        }
        guard let server = self.session.server else { return try settled(attempt()) }
        if case .explain(let inner, _) = statement.kind, let command = self.session.storedCommand(inner) {
            throw QueryError("unsupported", "cannot explain \(command.tag)", help: "explain its query", at: inner.range)
        }
        let known = self.resolver.use(try server.store.cached().published, of: server).catalog
        var bound: BoundStatement
        do { bound = try attempt() } catch {
            // Another node may have created or replaced an object a moment ago.
            guard error.code.hasPrefix("unknown-") || error.code == "not-ready",
                let latest = try? server.store.latest(), latest.version != known.version
            else { throw error }
            self.resolver.use(latest.published, of: server)
            context.record.results = []
            bound = try attempt()
        }
        bound = try settled(bound)
        try self.checkTemporaryLimits(bound, bytes: statement.source.count)
        var reference = bound.target?.reference
        if case .createTable(let table, _) = bound { reference = table.external }
        if let reference { try self.resolver.scope?.checkAccess(to: reference) }
        return bound
    }

    private func checkTemporaryLimits(_ statement: BoundStatement, bytes: Int) throws(QueryError) {
        switch statement {
        case .createTable, .createView, .createFunction:
            let (catalog, limit) = (self.session.catalog, CatalogState.definitionBytesLimit)
            guard
                catalog.entries.count + catalog.functions.count >= ServerCatalog.temporaryLimit
                    || statement.query == nil && bytes > limit
            else { return }
            let limits = "\(ServerCatalog.temporaryLimit) temporary objects, with definitions of \(limit >> 10) KiB"
            throw QueryError("limit-exceeded", "a connection can have at most \(limits)")
        default: break
        }
    }

    /// Throws if a connection would run a stream that writes to a sink.
    private func refuseStream(_ statement: BoundStatement, _ draft: JobDraft) throws(QueryError) {
        guard self.session.server != nil, statement.target != nil, draft.isStream else { return }
        if case .explain = statement { return }
        throw QueryError(
            "unsupported",
            "a connection cannot run a stream into a sink, because the stream would end with the connection",
            help: "put the statement in a file and run it with 'weir submit', which can use the stored tables"
        )
    }

    private func report(_ warning: QueryError) {
        guard self.warnings.insert(warning).inserted else { return }
        guard self.output != nil else {
            return self.progress.findings.streamWarnings.append(self.text.warning(warning, at: self.progress.offset))
        }
        self.notify("\(self.text.jobName(at: warning.range?.lowerBound ?? self.progress.offset)): \(warning)")
    }

    /// Runs a query in this process, because the statement that is being bound needs its result.
    private func evaluate(_ plan: LogicalPlan) throws(QueryError) -> [ColumnBatch] {
        guard self.output != nil else {
            let help = "list the values of PIVOT with IN (…), and write LIMIT and OFFSET as constants"
            throw QueryError(StatementResolver.dependency.code, "the plan of this one depends on the data", help: help)
        }
        self.progress.isValidating = false
        let rows = try self.batches.rows(of: plan, self.resolver.draft.identifiers, at: self.progress.offset)
        self.progress.isValidating = true
        return rows
    }
}
