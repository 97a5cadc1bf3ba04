internal import CatalogCore
internal import Columns
internal import ConnectorKit
internal import FluentSyntax
internal import JobsCore
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import WorkerService

/// The script of a materialized view, bound and planned as its job will do it.
struct PlannedView {
    let draft: JobDraft

    /// The plan, or nil if the view is a batch view.
    let stream: (any PlannedStream)?
    let meaning: ViewMeaning

    /// The time for which the sources may be asked what they still retain.
    private static let listingTimeout = Duration.seconds(10)

    /// Plans a script in a session of its own, in which `now()` has the given value.
    init(_ script: String, secrets: CatalogState, now: Int64, like request: StatementRequest) throws(QueryError) {
        let (bytes, outer) = (Array(script.utf8), request.session)
        var options = outer.options
        options.parameters.merge(secrets.secretParameters(for: bytes)) { $1 }
        options.viewTables = { view in MemoryTable(view.name, view.definition.fields, []) }
        (options.nowMicroseconds, options.mode) = (now, .auto)
        let session = QuerySession(options: options, connectors: outer.connectors, observer: outer.observer)
        let text = QueryText(SourceFile(name: "view.sql", bytes: bytes), parameters: options.parameters)
        let run = StatementRun(session, text: text, output: nil, cancellation: request.cancellation)
        try DeepStack.run {
            Result { () throws(QueryError) in try run.execute(try text.statements(), combinesWrites: true) }
        }.get()
        guard let draft = run.progress.viewDraft else {
            let message = "the plan of a materialized view must not depend on the data"
            throw QueryError("unsupported", message, help: run.progress.findings.warning?.help ?? "")
        }
        (self.draft, self.stream) = (draft, run.progress.plannedStream)
        self.meaning = try ViewMeaning(draft, stream: self.stream, script: bytes, run.streamFormats)
    }

    /// Describes the input that an earlier job has read and that a new job would not find, if that is already certain.
    func lostInput(since old: ViewInput, among names: Set<String>? = nil, _ cancellation: QueryCancellation) -> String?
    {
        guard let sources = try? self.stream?.sources() else { return nil }
        let (now, end) = (SystemWallClock().millisecondsSince1970, ContinuousClock.now + Self.listingTimeout)
        var input = ViewInput(entries: [:])
        ConnectorCaller(isCancelled: { .now > end || cancellation.isCancelled }).run {
            for part in sources.parts
            where part.source.capabilities.transactions == nil && names?.contains(part.name) != false {
                guard let splits = try? (part.source as? any StreamSource)?.discoverSplits() else { continue }
                for split in splits {
                    input.noteStart(of: sources.title(ofSplit: "\(part.name):\(split.name)"), at: split.position)
                }
                input.noteSplitCount(splits.count, of: part.name, at: now)
            }
        }
        return input.loss(since: old)
    }
}
