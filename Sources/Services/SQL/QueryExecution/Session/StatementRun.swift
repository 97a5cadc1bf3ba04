internal import Columns
internal import CoreTypes
internal import FluentSyntax
internal import JobExecution
internal import Locks
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax

/// The execution of one batch of statements in order, which defers the writes that can run as one job.
final class StatementRun: StatementComponent {
    /// The maximum total size of the in-memory tables on a node, whose memory is shared with other jobs.
    private static let nodeTableBytesLimit = 256 << 20

    let resolver: StatementResolver
    let binder: StatementBinder
    let batches: BatchQueryRunner
    private let ledger: StatementLedger

    convenience init(_ session: QuerySession, text: QueryText, output: ResultOutput?, cancellation: QueryCancellation) {
        let results: StatementRequest.Results = output.map { .printed($0) } ?? .none
        self.init(StatementRequest(session, text: text, results: results, cancellation: cancellation))
    }

    init(_ request: StatementRequest) {
        (self.resolver, self.ledger) = (StatementResolver(request), StatementLedger(request))
        self.batches = BatchQueryRunner(progress: self.resolver.progress, ledger: self.ledger)
        self.binder = StatementBinder(self.resolver, self.batches)
    }

    var request: StatementRequest { self.resolver.request }
    var progress: StatementProgress { self.resolver.progress }
    var results: ResultDelivery { ResultDelivery(batches: self.batches, streams: self.streams) }
    private var streams: StreamQueryRunner { StreamQueryRunner(progress: self.progress, ledger: self.ledger) }
    private var draft: JobDraft { self.resolver.draft }
    private var deferred: JobDraft? { self.resolver.deferred }

    func outcome(of error: QueryError) -> QueryOutcome {
        switch error.cause {
        case .cancelled: return .cancelled
        case .readerGone: return .readerGone
        case .query, .transient, .childLost, .permanent:
            self.ledger.warnOfCommits()
            let (offset, isRefusal) = (self.progress.offset, self.progress.isValidating)
            if error.cause == .childLost { self.session.observer.lostChild() }
            if error.cause == .transient {
                self.session.observer.foundOutage(self.text.failure(error, at: offset).text)
            }
            return .failed(self.progress.jobFailure ?? self.text.failure(error, at: offset, isRefusal: isRefusal))
        }
    }

    func execute(_ statements: [Statement], combinesWrites: Bool) throws(QueryError) {
        for statement in statements {
            guard !self.cancellation.isCancelled else { throw .cancelled }
            self.resolver.releaseViews()
            guard let statement = try LocalDefinitions(resolver: self.resolver).runnable(statement) else { continue }
            let writes = self.writesFiles(statement)
            if try self.ledger.skipIfFinished(statement, writes: writes, after: self.deferred, self.runDeferred) {
                continue
            }
            let isCapture = self.text.view?.rules.contains(.isCapture) == true
            var isDeferred = isCapture || writes && (combinesWrites || self.deferred != nil)
            guard var bound = try self.bind(statement, isDeferred: isDeferred) else { return }
            if statement.isQuery, let view = self.text.view, !isCapture {
                return try ViewQueryRunner(batches: self.batches, streams: self.streams).run(view, self.draft)
            }
            // A stream never ends, so it must start together with the statements that follow it.
            if !isDeferred, self.draft.isStream, writes || (combinesWrites && statement.isQuery) {
                if self.deferred != nil { bound = try self.bind(statement, isDeferred: true) ?? bound }
                isDeferred = true
            }
            self.progress.isValidating = false
            if isDeferred { self.resolver.deferred = self.draft } else { try self.execute(bound) }
            if self.ledger.isComplete(self.deferred) { try self.runDeferred() }
            switch bound {
            case .createView(let view): self.session.viewStatements[view.name.lowercased()] = statement
            case .createTable(let table, nil) where table.external != nil || table.hasBindingModifiers:
                self.session.viewStatements[table.name.lowercased()] = statement
            default: break
            }
        }
        try self.runDeferred()
    }

    private func writesFiles(_ statement: Statement) -> Bool {
        switch statement.kind {
        case .copyTo: true
        case .insert(let name, _, _), .copyFrom(let name, _, _, _):
            if case .table(let definition, _) = self.session.catalog[self.session.catalog.resolve(name).text] {
                definition.external != nil
            } else {
                self.resolver.scope != nil
            }
        default: false
        }
    }

    // MARK: Binding

    /// Binds a statement, after running the deferred statements if it depends on them.
    ///
    /// - Returns: The statement, or nil if it is only being checked and reads a file that has not been written.
    private func bind(_ statement: Statement, isDeferred: Bool) throws(QueryError) -> BoundStatement? {
        do { return try self.binder.bind(statement, isDeferred: isDeferred) } catch {
            guard error.code == StatementResolver.dependency.code else { throw error }
            guard self.deferred != nil else {
                self.progress.findings.warning = self.uncheckedWarning(error)
                return nil
            }
            guard self.deferred?.isEndless != true else {
                let message =
                    "the statement reads the output files of an earlier statement, but that statement is a stream that "
                    + "never ends"
                throw QueryError("unsupported", message, help: "run it separately, or use a view instead of the files")
            }
            self.resolver.deferred?.hasDependants = true
            try self.runDeferred()
            return try self.bind(statement, isDeferred: isDeferred)
        }
    }

    private func uncheckedWarning(_ cause: QueryError) -> Diagnostic {
        Diagnostic(
            .warning,
            cause.code,
            "this statement and the following ones were not checked, because \(cause.message)",
            help: cause.help,
            at: SourceRange(start: self.progress.offset, end: self.progress.offset)
        )
    }

    private func runDeferred() throws(QueryError) {
        guard let draft = self.resolver.deferred.take() else { return }
        (self.progress.offset, self.progress.isValidating) = (draft.members[0].offset, false)
        if draft.isStream { try self.streams.run(draft) } else { _ = try self.batches.run(draft) { _ in } }
        if self.output == nil { self.resolver.unwritten += draft.targets.map(\.reference) }
    }

    // MARK: Statements

    private func execute(_ statement: BoundStatement) throws(QueryError) {
        switch statement {
        case .query(let query): try self.results.show(query, of: self.draft)
        case .createTable, .insert, .copy: _ = try self.store(statement)
        case .createView(let view): self.define(.view(view))
        case .createFunction(let function, let range):
            self.progress.isValidating = true
            if function.python != nil, self.session.server?.isAdmin == false {
                throw .needsAdmin(to: "define a Python function")
            }
            self.session.catalog.functions[function.name] = try UserFunction(compiling: function, at: range)
        case .dropFunction(let name): self.session.catalog.functions[name] = nil
        case .setEnvironment(let environment, let dropped):
            for name in dropped { self.remove(name) }
            self.session.catalog.environment = environment
        case .drop(let names): for name in names { self.remove(name) }
        case .describe(let fields): try self.results.describe(fields)
        case .showTables: try self.results.show(["name"], rows: self.session.catalog.entries.map { [$0.name] })
        case .set(Dialect.setting, let value):
            self.progress.isValidating = true
            (self.session.catalog.dialect, self.session.hasChosenDialect) = (try Dialect(named: value), true)
        case .set(DryRun.setting, let value): try self.session.setDryRun(value)
        case .set(LaterDefinitions.setting, let value): self.session.server?.laterDefinitions = try .init(value)
        case .set(LaterDefinitions.countSetting, let value):
            self.session.server?.laterDefinitions.adjacentCount = max(Int(value) ?? 0, 0)
        case .set(let name, let value): try self.set(name, to: value)
        case .nothing: break
        case .explain(let inner, let isAnalysed):
            guard self.output != nil else { return }
            // A plan quotes names from the input, which may contain control characters.
            let lines = (try self.explain(inner, isAnalysed: isAnalysed) ?? "").unicodeScalars
                .split(separator: "\n", omittingEmptySubsequences: false).map { String($0).escapingControls() }
            guard self.output?.format != .table else {
                return try self.output?.write(Array(lines.joined(separator: "\n").utf8)) ?? ()
            }
            try self.results.show(["plan"], rows: lines.filter { !$0.isEmpty }.map { [$0] })
        }
    }

    private func set(_ name: String, to value: String) throws(QueryError) {
        self.progress.isValidating = true
        var settings = self.session.settings
        try settings.set(name, to: value, zones: self.session.zones)
        guard settings != self.session.settings else { return }
        guard self.deferred?.isStream != true else {
            let message =
                "cannot change \(name) here: all statements of a stream run as one job and share the same settings"
            throw QueryError("unsupported", message, help: "move SET before the first INSERT")
        }
        try self.runDeferred()
        if exchange(&self.session.settings, with: settings).zone != settings.zone {
            try self.binder.rebindComputedColumns()
        }
    }

    private func explain(_ statement: BoundStatement, isAnalysed: Bool) throws(QueryError) -> String? {
        guard self.draft.isStream else {
            return isAnalysed
                ? try self.store(statement, needsJob: true) : try self.batches.plan(self.draft).graph.explained()
        }
        guard !isAnalysed else {
            self.progress.isValidating = true
            throw QueryError(
                "unsupported",
                "EXPLAIN ANALYZE is not supported for a streaming query",
                help: "use EXPLAIN to see the plan, and weir why to inspect the running job"
            )
        }
        let explained = try self.streams.plan(self.draft).explained
        return explained.plan + explained.warnings.map { "warning: \($0)\n" }.joined()
    }

    /// Runs a statement whose rows are not printed.
    ///
    /// - Returns: The plan with its runtime metrics, if `needsJob` is set.
    private func store(_ statement: BoundStatement, needsJob: Bool = false) throws(QueryError) -> String? {
        var table: StoredTable?
        switch statement {
        case .createTable(let definition, _) where definition.external == nil: table = StoredTable(definition)
        case .insert(let definition, _): table = self.session.tables[definition.name.lowercased()]
        default: break
        }
        var job: FinishedJob?
        if self.draft.isStream {
            guard table == nil else {
                self.progress.isValidating = true
                let help = "use a view, or INSERT into a table that has a connector"
                throw QueryError("unsupported", "cannot store the result of a stream in an in-memory table", help: help)
            }
            try self.streams.run(self.draft)
        } else if let table, let query = statement.query {
            if !needsJob, let rows = try query.plan.literalRows() {
                self.progress.writtenRows = rows.reduce(0) { $0 + Int64($1.count) }
                try table.insert(rows)
            } else {
                let rows = CollectedRows(limitBytes: self.freeTableBytes, table: table.definition.name)
                job = try self.batches.run(self.draft, receive: rows.add)
                try table.insert(rows.take())
            }
        } else if statement.query != nil {
            job = try self.batches.run(self.draft) { _ in }
            if self.output == nil { self.resolver.unwritten += self.draft.targets.map(\.reference) }
        }
        if case .createTable(let definition, _) = statement { self.define(.table(definition, contents: nil)) }
        if let table {
            self.session.tables[table.definition.name.lowercased()] = table
            self.session.catalog.set(.table(table.definition, contents: table.snapshot))
        }
        return needsJob ? job?.measuredPlan : nil
    }

    /// The memory that is left for in-memory tables, which cannot spill.
    private var freeTableBytes: Int {
        let options = self.session.options
        let local = Int(max(options.memoryBytes ?? 0, AvailableMemory.jobBytes))
        let own = options.cluster == nil ? local : Self.nodeTableBytesLimit
        let limit = self.session.server == nil ? own : ServerCatalog.tableBytesLimit
        return self.session.tables.values.reduce(limit) { $0 - $1.byteCount }
    }

    private func define(_ entry: Catalog.Entry) {
        self.remove(entry.name)
        self.session.catalog.set(entry)
    }

    private func remove(_ name: String) {
        self.session.catalog.remove(name)
        self.session.tables[name.lowercased()] = nil
        self.session.viewStatements[name.lowercased()] = nil
    }
}

extension Statement {
    var isQuery: Bool { if case .query = self.kind { true } else { false } }
}

/// An in-memory buffer for a query's result rows.
final class CollectedRows: Sendable {
    private let state = Mutex<(batches: [ColumnBatch], byteCount: Int)>(([], 0))
    private let limitBytes: Int
    private let error: QueryError

    /// Creates a buffer that throws `error` if its size exceeds the limit.
    init(limitBytes: Int, error: QueryError) {
        self.limitBytes = limitBytes
        self.error = error
    }

    /// Creates a buffer for the rows that are about to be inserted into an in-memory table.
    convenience init(limitBytes: Int, table: String) {
        let free = Quantity.memory(Int64(max(0, limitBytes)))
        let error = QueryError(
            "limit-exceeded",
            "cannot fill the table \(table): its rows need more than the \(free) still available for in-memory tables",
            help: "use a view, or write the rows to a file with COPY … TO 'name.parquet'"
        )
        self.init(limitBytes: limitBytes, error: error)
    }

    func add(_ batch: ColumnBatch) throws(QueryError) {
        // Copy the batch so that it does not keep any input blocks alive.
        var builder = BatchBuilder(batch.columns.map(\.storage), capacity: batch.count)
        builder.append(batch)
        let (copy, size) = (builder.batch, builder.byteCount)
        let byteCount = self.state.withLock { state in
            state.batches.append(copy)
            state.byteCount += size
            return state.byteCount
        }
        if byteCount > self.limitBytes { throw self.error }
    }

    func take() -> [ColumnBatch] {
        self.state.withLock { state in
            defer { state.batches = [] }
            return state.batches
        }
    }
}
