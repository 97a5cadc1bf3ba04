internal import Columns
package import ConnectorKit
package import Expressions
package import FluentSyntax
package import JobExecution
internal import ObjectStorage
internal import Platform
internal import SQLBinder
internal import SQLSyntax

/// A catalog of tables and views, and the entry point that runs SQL statements against it.
///
/// Isolation: one thread at a time. Use a ``QueryCancellation`` to stop statements from another thread.
package final class QuerySession {
    let options: QueryOptions
    let connectors: any ConnectorResolver
    let observer: any RunObserver
    /// The newest planner generation on which an earlier statement, such as a declaration, depends.
    var neededGeneration = 1

    var catalog = Catalog()
    var server: ServerCatalog?

    /// Whether the user has set the dialect, which otherwise yields to that of a definition that is repeated.
    package var hasChosenDialect = false

    /// The secrets that a file of definitions has created without a server, by the names of their parameters.
    var localSecrets: [String: String] = [:]
    lazy var trialCatalog = TrialCatalog(like: self)
    var settings = QuerySettings()
    var schemas = ProvidedSchemas()
    let zones = ZoneStore()
    var statements = StatementCache()

    /// The rows of the in-memory tables, keyed by lower-case name.
    var tables: [String: StoredTable] = [:]

    /// The defining statement of each view and declared external table, keyed by lower-case name.
    var viewStatements: [String: Statement] = [:]

    /// Creates a session with an empty catalog.
    ///
    /// `observer` is notified of jobs and warnings.
    package init(options: QueryOptions, connectors: any ConnectorResolver, observer: any RunObserver) {
        self.options = options
        self.settings.mode = options.mode
        self.connectors = connectors
        self.observer = observer
    }

    package var time: TimeContext {
        var time = TimeContext(self.zones, zone: self.settings.zone)
        time.dateOrder = self.settings.dateOrder
        return time
    }

    /// Parses all statements in a SQL text, and then runs them in order until one fails.
    ///
    /// If `combinesWrites` is set, statements that write to external tables and files are deferred and run as one job.
    /// That job runs early only if a later statement depends on its files.
    package func run(
        _ source: SourceFile,
        output: ResultOutput,
        combinesWrites: Bool = false,
        cancellation: QueryCancellation = QueryCancellation()
    ) -> QueryOutcome {
        self.perform(source, output: output, cancellation) { run, statements throws(QueryError) in
            try run.cancellably { () throws(QueryError) in
                try run.execute(statements, combinesWrites: combinesWrites)
            }
        }
        .outcome
    }

    /// Prints the schema of the files that match a path or pattern.
    package func describe(path: String, options: [String: String] = [:], output: ResultOutput) -> QueryOutcome {
        let source = SourceFile(name: path, bytes: [])
        return self.perform(source, output: output, QueryCancellation()) { run, _ throws(QueryError) in
            var reference = TableReference(paths: [path], options: options.mapValues { TableOption(.text($0)) })
            reference.connector = reference.options.removeValue(forKey: "connector")?.text?.lowercased()
            reference.format = reference.options.removeValue(forKey: "format")?.text?.lowercased()
            let schema = try run.resolver.schema(of: reference, isWritten: false)
            let fields = if let schema { schema.fields } else { try run.resolver.table(reference).fields }
            try run.results.describe(fields)
        }
        .outcome
    }

    /// Binds and plans the statements of a file without running them.
    ///
    /// Input files are opened. Tables that the statements create are added to the catalog but stay empty.
    package func check(_ source: SourceFile, cancellation: QueryCancellation = QueryCancellation()) -> QueryFindings {
        let (outcome, findings) = self.perform(source, output: nil, cancellation) {
            run,
            statements throws(QueryError) in
            if self.server == nil, statements.contains(where: \.needsStoredCatalog) { self.attachEmptyCatalog() }
            let search = UncheckedStreamSearch(run: run)
            defer {
                if cancellation.isCancelled { run.progress.findings.mayHaveUncheckedStream = search.hasUnboundedInput }
            }
            let hasPassed: @Sendable () -> Bool = { cancellation.isCancelled }
            try PendingDeadline.run(until: hasPassed) { () throws(QueryError) in
                var isComplete = false
                defer { if !isComplete { search.findStream(in: statements) } }
                try run.execute(statements, combinesWrites: true)
                isComplete = run.progress.findings.warning == nil
            }
        }
        var result = findings
        if case .failed(let failure) = outcome { result.failure = failure }
        return result
    }

    /// Parses a SQL text and passes its statements to `body`.
    ///
    /// If `output` is nil, the statements are only checked.
    private func perform(
        _ source: SourceFile,
        output: ResultOutput?,
        _ cancellation: QueryCancellation,
        _ body: @escaping (StatementRun, [Statement]) throws(QueryError) -> Void
    ) -> (outcome: QueryOutcome, findings: QueryFindings) {
        let text = QueryText(source, parameters: self.options.parameters)
        let caller = ConnectorCaller.current
        return DeepStack.run {
            let run = StatementRun(self, text: text, output: output, cancellation: cancellation)
            do throws(QueryError) {
                let statements = try text.statements()
                if let caller {
                    try caller.run { () throws(QueryError) in try body(run, statements) }
                } else {
                    try body(run, statements)
                }
                return (.finished, run.progress.findings)
            } catch {
                return (run.outcome(of: error), run.progress.findings)
            }
        }
    }
}

/// The outcome of running a sequence of statements.
package enum QueryOutcome: Sendable {
    case finished
    case failed(QueryFailure)
    case cancelled
    /// The consumer of the results has closed the output.
    case readerGone
}

/// The result of checking statements without running them.
package struct QueryFindings: Sendable {
    /// The first error.
    package internal(set) var failure: QueryFailure?

    /// A warning that explains why the remaining statements could not be checked, if any.
    package internal(set) var warning: Diagnostic?

    /// Whether the check ended early, and a remaining statement may read an unbounded table.
    package internal(set) var mayHaveUncheckedStream = false

    /// Whether a batch query reads a materialized view, which only the worker process of a stream can load.
    package internal(set) var readsViews: Bool = false

    /// The files that the checked statements read.
    package internal(set) var inputs: [FilePatterns] = []

    /// The files that they write, and those of them that a stream writes.
    package internal(set) var outputs: [FilePatterns] = []
    package internal(set) var streamOutputs: [FilePatterns] = []
    package internal(set) var plans: [ExplainedJob] = []
    package internal(set) var streams: [ExplainedStream] = []

    /// Whether the statements are those of a streaming view that can share its worker process with others.
    package internal(set) var canShareProcess: Bool = false

    /// The warnings of the binder, and those about stream state that can grow without bound.
    package internal(set) var streamWarnings: [Diagnostic] = []
}

/// A thread for the recursive parser, binder and planner.
///
/// Its stack size does not depend on the process's resource limits.
enum DeepStack {
    // SAFETY: the calling thread waits until the other thread has ended, so the two never access this object
    // concurrently.
    private final class Call<Value>: @unchecked Sendable {
        let body: () -> Value
        var value: Value?

        init(_ body: @escaping () -> Value) { self.body = body }
    }

    /// Runs `body` on a large-stack thread, or on the current thread if no thread can be started.
    static func run<Value>(_ body: @escaping () -> Value) -> Value {
        let call = Call(body)
        let thread = try? PinnedThreads(count: 1, name: "weir-sql", isPinned: false) { _ in call.value = call.body() }
        if let thread { thread.join() }
        return call.value ?? body()
    }
}
