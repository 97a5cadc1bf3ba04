internal import Columns
internal import ConnectorKit
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import StreamFormats
internal import TableFormats
internal import WorkerService

/// The inputs of one batch of statements, which do not change while it runs.
final class StatementRequest {
    enum Results {
        /// The statements are only checked.
        case none
        /// The rows are formatted as lines.
        case printed(ResultOutput)
        /// The caller reads the rows from a ``StatementResult``.
        case columns
    }

    let session: QuerySession
    let text: QueryText
    let results: Results
    let cancellation: QueryCancellation
    let formats: FormatCatalog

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
    }

    /// Throws if a client that waits for the end of its statement would start a stream.
    func refuseStream(_ draft: JobDraft) throws(QueryError) {
        guard case .columns = self.results, draft.isStream else { return }
        let help =
            draft.targets.isEmpty
            ? "use CREATE MATERIALIZED VIEW, or SET mode = 'batch' to read the present rows of a topic or a database"
            : "run it with weir submit"
        throw QueryError("unsupported", "the statement reads an unbounded table, so it would never end", help: help)
    }

    /// Returns the part of a job's description for worker processes that batch jobs and streams share.
    func description(ofJob name: String) -> JobDescription {
        var description = JobDescription()
        (description.sourceName, description.source) = (self.text.source.name, self.text.source.bytes)
        (description.jobName, description.parameters) = (name, self.session.options.parameters)
        description.timeZones = self.session.zones.files
        description.spillDirectory = self.session.options.spillDirectory
        return description
    }
}

/// A type that performs one duty for a ``StatementRequest``.
protocol StatementComponent {
    var request: StatementRequest { get }
}

extension StatementComponent {
    var session: QuerySession { self.request.session }
    var options: QueryOptions { self.session.options }
    var text: QueryText { self.request.text }
    var cancellation: QueryCancellation { self.request.cancellation }
    var formats: FormatCatalog { self.request.formats }
    var streamFormats: StreamFormats { StreamFormats(formats: self.formats, connectors: self.session.connectors) }

    /// The destination of printed results, or nil if the statements are only checked.
    var output: ResultOutput? {
        switch self.request.results {
        case .none: nil
        case .printed(let output): output.printingTimes(in: self.session.time)
        case .columns: ResultOutput(.csv) { _ in false }
        }
    }

    /// The caller that connectors see while the statements run.
    var caller: ConnectorCaller {
        let (observer, cancellation) = (self.session.observer, self.cancellation)
        var caller = ConnectorCaller(
            outputID: self.options.cluster?.options.outputID,
            warn: { observer.log(.warning, $0) },
            isCancelled: { cancellation.isCancelled }
        )
        if self.session.server?.dryRun != nil { caller.outageLimit = DryRun.outageLimit }
        return caller
    }

    /// Runs `body` so that connectors, planning and constant expressions see the cancellation.
    func cancellably<Value>(_ body: () throws(QueryError) -> Value) throws(QueryError) -> Value {
        let caller = self.caller
        return try caller.run { () throws(QueryError) in try Interruption.observe(caller.isCancelled, body) }
    }

    func notify(_ message: String) { self.session.observer.log(.warning, message) }

    func relay(_ notice: ViewNotice) {
        switch notice {
        case .progress(let message): self.session.observer.log(.info, message)
        case .warning(let message): self.notify(message)
        }
    }
}

/// The position of a batch of statements, and what it has produced so far.
final class StatementProgress {
    /// The offset of the current statement, to which errors without a source range are attributed.
    var offset = 0

    /// Whether the run is in its validation phase, in which an error means that the statement itself is invalid.
    var isValidating = true

    /// A job failure that has already been rendered.
    ///
    /// It is reported instead of the error that ends the run.
    var jobFailure: QueryFailure?

    /// The rows of `EXPLAIN`, `DESCRIBE` or `SHOW`, unless they are printed.
    var textRows: [[String]] = []
    var writtenRows: Int64 = 0
    var findings = QueryFindings()

    /// The query of a materialized view that has been checked, and its plan if it is a stream.
    var viewDraft: JobDraft?
    var plannedStream: (any PlannedStream)?
}
