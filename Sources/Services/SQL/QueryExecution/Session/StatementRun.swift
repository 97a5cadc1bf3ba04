internal import Expressions
internal import StreamFormats
internal import Columns
internal import CoreTypes
internal import Environment
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import Synchronization
internal import TableFormats
internal import TableKit

/// The execution state for one batch of statements submitted to a ``QuerySession``.
final class StatementRun {
    /// The maximum total size of the in-memory tables on a node, whose memory is shared with other jobs.
    private static let nodeTableBytesLimit = 256 << 20

    /// The error that interrupts binding if a statement reads a file that a deferred statement writes.
    static let dependency = QueryError(
        "depends-on-output",
        "this one reads the output of an earlier statement",
        help: "it runs after that output has been committed, so the statements of the file do not run as one atomic job"
    )

    let session: QuerySession
    let text: QueryText
    let cancellation: QueryCancellation
    let formats: FormatCatalog

    let results: Results

    /// The rows of `EXPLAIN`, `DESCRIBE` or `SHOW`, unless they are printed.
    var textRows: [[String]] = []
    var writtenRows: Int64 = 0
    var positional: PositionalParameters?
    var findings = QueryFindings()
    var askedSchemas: Set<TableReference> = []
    var scope: StoredScope?
    var batches = RecordedStatements()

    /// The tables of databases that earlier statements have written.
    var committedTables: Set<String> = []

    /// A job failure that has already been rendered.
    ///
    /// It is reported instead of the error that ends the run.
    var jobFailure: QueryFailure?

    /// The offset of the current statement, to which errors without a source range are attributed.
    var offset = 0

    /// Whether the run is in its validation phase, in which an error means that the statement itself is invalid.
    var isValidating = true

    /// The job that receives the statement currently being bound.
    var draft = JobDraft()

    /// The deferred statements, which write files and have not run yet.
    private(set) var deferred: JobDraft?

    /// The warnings of the binder so far, which may bind a statement or a view several times.
    private var warnings: Set<QueryError> = []

    /// The files that the statements checked so far would write if they were run.
    private(set) var unwritten: [TableReference] = []

    /// The planner generation of the checkpoint from which a stream in these statements would resume.
    private(set) lazy var storedGeneration = self.session.options.streaming.plannerGeneration(
        of: self.text.streamName,
        self.session.options.settings,
        ifUnrecorded: 1
    )

    convenience init(_ session: QuerySession, text: QueryText, output: ResultOutput?, cancellation: QueryCancellation) {
        self.init(session, text: text, results: output.map { .printed($0) } ?? .none, cancellation: cancellation)
    }

    init(_ session: QuerySession, text: QueryText, results: Results, cancellation: QueryCancellation) {
        let isPrinted = if case .printed = results { true } else { false }
        self.session = session
        self.text = text
        self.results = results
        self.cancellation = cancellation
        self.formats = FormatCatalog(
            connectors: session.connectors,
            readsPipes: isPrinted && session.options.settings.workerCount == nil
        ) { [observer = session.observer] in observer.log(.warning, $0) }
        self.usePinnedObjects()
    }

    var streamFormats: StreamFormats { StreamFormats(formats: self.formats, connectors: self.session.connectors) }

    func outcome(of error: QueryError) -> QueryOutcome {
        switch error.cause {
        case .cancelled: return .cancelled
        case .readerGone: return .readerGone
        case .query, .transient, .permanent:
            self.warnOfCommits()
            if error.cause == .transient {
                self.session.observer.foundOutage(self.text.failure(error, at: self.offset).text)
            }
            return .failed(self.jobFailure ?? self.text.failure(error, at: self.offset, isRefusal: self.isValidating))
        }
    }

    func execute(_ statements: [Statement], combinesWrites: Bool) throws(QueryError) {
        for statement in statements {
            guard !self.cancellation.isCancelled else { throw .cancelled }
            let writes = self.writesFiles(statement)
            if try self.skipIfFinished(statement, writes: writes) { continue }
            var isDeferred = writes && (combinesWrites || self.deferred != nil)
            guard var bound = try self.bind(statement, isDeferred: isDeferred) else { return }
            if statement.isQuery, let view = self.text.view { return try self.run(view, self.draft) }
            // A stream never ends, so it must start together with the statements that follow it.
            if !isDeferred, self.draft.isStream, writes || (combinesWrites && statement.isQuery) {
                if self.deferred != nil { bound = try self.bind(statement, isDeferred: true) ?? bound }
                isDeferred = true
            }
            self.isValidating = false
            if isDeferred { self.deferred = self.draft } else { try self.execute(bound) }
            if self.isRecordedJobComplete { try self.runDeferred() }
            switch bound {
            case .createView(let view): self.session.viewStatements[view.name.lowercased()] = statement
            case .createTable(let table, nil) where table.external != nil || table.enforcesModifiers:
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
                self.scope != nil
            }
        default: false
        }
    }

    // MARK: Binding

    /// Binds a statement and adds it to ``draft``, after running the deferred statements if it depends on them.
    ///
    /// - Returns: The statement, or nil if it is only being checked and reads a file that has not been written.
    private func bind(_ statement: Statement, isDeferred: Bool) throws(QueryError) -> BoundStatement? {
        (self.offset, self.isValidating) = (statement.range.lowerBound, true)
        self.draft = (isDeferred ? self.deferred : nil) ?? JobDraft()
        self.draft.settings = self.session.settings
        self.draft.identifiers.storedGeneration = self.storedGeneration
        _ = self.draft.identifiers.usesGeneration(self.session.neededGeneration)
        do throws(QueryError) {
            var context = BindingContext(
                catalog: self.session.catalog,
                resolver: self,
                identifiers: self.draft.identifiers,
                parameters: self.session.options.parameters,
                nowMicroseconds: self.draft.nowMicroseconds
            )
            context.evaluate = self.evaluate
            context.clock = { SystemWallClock().millisecondsSince1970 * 1_000 }
            context.warn = self.report
            context.positional = self.positional
            let bound = try self.bind(statement, in: context)
            self.session.neededGeneration = self.draft.identifiers.neededGeneration
            if let target = bound.target, self.mustFollowDeferred(target.reference),
                self.deferred?.conflicts(with: target) == true
                    || self.mayChange(target.reference, self.deferred, isWritten: true)
            {
                throw Self.dependency
            }
            self.draft.schemas = self.session.schemas
            self.draft.add(bound, at: self.offset, self.session.catalog, views: self.session.viewStatements)
            if bound.query != nil { self.draft.members[self.draft.members.count - 1].record = context.record }
            try self.refuseStream(bound, self.draft)
            return bound
        } catch {
            guard error.code == Self.dependency.code else { throw self.draft.explained(error, in: statement) }
            guard self.deferred != nil else {
                self.findings.warning = self.uncheckedWarning(error)
                return nil
            }
            guard self.deferred?.isEndless != true else {
                let message =
                    "the statement reads the output files of an earlier statement, but that statement is a stream that "
                    + "never ends"
                throw QueryError("unsupported", message, help: "run it separately, or use a view instead of the files")
            }
            self.deferred?.hasDependants = true
            try self.runDeferred()
            return try self.bind(statement, isDeferred: isDeferred)
        }
    }

    /// Binds a prepared statement without running it.
    func bind(_ statement: Statement, with parameters: PositionalParameters) throws(QueryError) -> JobDraft {
        self.positional = parameters
        guard try self.bind(statement, isDeferred: false) != nil else { throw Self.dependency }
        if statement.isQuery { try self.refuseStream(self.draft) }
        return self.draft
    }

    /// Returns whether the deferred statements must finish before another statement can use their input or output.
    ///
    /// Streaming statements that are connected by a topic can run together.
    private func mustFollowDeferred(_ reference: TableReference) -> Bool {
        self.deferred?.isStream != true || reference.filePatterns != nil
    }

    private func report(_ warning: QueryError) {
        guard self.warnings.insert(warning).inserted else { return }
        guard self.output != nil else {
            return self.findings.streamWarnings.append(self.text.warning(warning, at: self.offset))
        }
        self.session.observer.log(
            .warning,
            "\(self.text.jobName(at: warning.range?.lowerBound ?? self.offset)): \(warning)"
        )
    }

    private func uncheckedWarning(_ cause: QueryError) -> Diagnostic {
        Diagnostic(
            .warning,
            Self.dependency.code,
            "this statement and the following ones were not checked, because \(cause.message)",
            help: cause.help,
            at: SourceRange(start: self.offset, end: self.offset)
        )
    }

    /// Runs a query in this process, because the statement that is being bound needs its result.
    private func evaluate(_ plan: LogicalPlan) throws(QueryError) -> [ColumnBatch] {
        guard self.output != nil else {
            let help = "list the values of PIVOT with IN (…), and write LIMIT and OFFSET as constants"
            throw QueryError(Self.dependency.code, "the plan of this one depends on the data", help: help)
        }
        self.isValidating = false
        let rows = try self.rows(of: plan, self.draft.identifiers, at: self.offset)
        self.isValidating = true
        return rows
    }

    func runDeferred() throws(QueryError) {
        guard let draft = self.deferred.take() else { return }
        (self.offset, self.isValidating) = (draft.members[0].offset, false)
        if draft.isStream { try self.runStream(draft) } else { _ = try self.run(draft) { _ in } }
        if self.output == nil { self.unwritten += draft.targets.map(\.reference) }
    }

    // MARK: Statements

    private func execute(_ statement: BoundStatement) throws(QueryError) {
        switch statement {
        case .query(let query): try self.show(query, of: self.draft)
        case .createTable, .insert, .copy: _ = try self.store(statement)
        case .createView(let view): self.define(.view(view))
        case .createFunction(let function, let range):
            self.isValidating = true
            self.session.catalog.functions[function.name] = try UserFunction(compiling: function, at: range)
        case .dropFunction(let name): self.session.catalog.functions[name] = nil
        case .setEnvironment(let environment, let dropped):
            for name in dropped { self.remove(name) }
            self.session.catalog.environment = environment
        case .drop(let names): for name in names { self.remove(name) }
        case .describe(let fields): try self.describe(fields)
        case .showTables: try self.show(["name"], rows: self.session.catalog.entries.map { [$0.name] })
        case .set(Dialect.setting, let value):
            self.isValidating = true
            self.session.catalog.dialect = try Dialect(named: value)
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
            try self.show(["plan"], rows: lines.filter { !$0.isEmpty }.map { [$0] })
        }
    }

    private func set(_ name: String, to value: String) throws(QueryError) {
        self.isValidating = true
        var settings = self.session.settings
        try settings.set(name, to: value, zones: self.session.zones)
        guard settings != self.session.settings else { return }
        guard self.deferred?.isStream != true else {
            let message =
                "cannot change \(name) here: all statements of a stream run as one job and share the same settings"
            throw QueryError("unsupported", message, help: "move SET before the first INSERT")
        }
        try self.runDeferred()
        if exchange(&self.session.settings, with: settings).zone != settings.zone { try self.rebindComputedColumns() }
    }

    private func explain(_ statement: BoundStatement, isAnalysed: Bool) throws(QueryError) -> String? {
        guard self.draft.isStream else {
            return isAnalysed ? try self.store(statement, needsJob: true) : try self.plan(self.draft).graph.text()
        }
        guard !isAnalysed else {
            self.isValidating = true
            throw QueryError(
                "unsupported",
                "EXPLAIN ANALYZE is not supported for a streaming query",
                help: "use EXPLAIN to see the plan, and weir why to inspect the running job"
            )
        }
        let explained = try self.planStream(self.draft).explained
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
                self.isValidating = true
                let help = "use a view, or INSERT into a table that has a connector"
                throw QueryError("unsupported", "cannot store the result of a stream in an in-memory table", help: help)
            }
            try self.runStream(self.draft)
        } else if let table, let query = statement.query {
            if !needsJob, let rows = try query.plan.literalRows() {
                self.writtenRows = rows.reduce(0) { $0 + Int64($1.count) }
                try table.insert(rows)
            } else {
                let rows = CollectedRows(limitBytes: self.freeTableBytes, table: table.definition.name)
                job = try self.run(self.draft, receive: rows.add)
                try table.insert(rows.take())
            }
        } else if statement.query != nil {
            job = try self.run(self.draft) { _ in }
            if self.output == nil { self.unwritten += self.draft.targets.map(\.reference) }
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
        let local = Int(max(options.memoryBytes ?? 0, QueryOptions.memoryStandardBytes))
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

extension StatementRun: TableResolver {
    /// Interrupts binding if the deferred statements must run before a table is read.
    func checkIndependence(of reference: TableReference) throws(QueryError) {
        if self.mayChange(reference, self.deferred, isWritten: false) { throw Self.dependency }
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
        if self.output == nil, let patterns = reference.filePatterns { self.findings.inputs.append(patterns) }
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
            self.isValidating = error.range != nil || (try? self.streamFormats.isStreamOnly(reference)) != false
            throw self.scope?.masking(error) ?? error
        }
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
