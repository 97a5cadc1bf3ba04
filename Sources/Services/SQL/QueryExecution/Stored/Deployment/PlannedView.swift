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
        // A check must not wait for an outage on the other thread either.
        let checker = ConnectorCaller.current.flatMap { $0.outageLimit == nil ? nil : $0 }
        try DeepStack.run {
            func execute() throws(QueryError) { try run.execute(try text.statements(), combinesWrites: true) }
            return Result { () throws(QueryError) in if let checker { try checker.run(execute) } else { try execute() }
            }
        }.get()
        guard let draft = run.progress.viewDraft else {
            let message = "the plan of a materialized view must not depend on the data"
            throw QueryError("unsupported", message, help: run.progress.findings.warning?.help ?? "")
        }
        (self.draft, self.stream) = (draft, run.progress.plannedStream)
        self.meaning = try ViewMeaning(draft, stream: self.stream, script: bytes, run.streamFormats)
    }

    /// Returns the names of the tables that a stream reads only once.
    func boundedTables(_ formats: StreamFormats, where isWanted: (any Table) -> Bool = { _ in true }) -> [String] {
        let inputs = self.draft.inputs.filter {
            self.stream != nil && formats.hasEnd($0.reference) && isWanted($0.table)
        }
        return Set(inputs.map { $0.reference.tableName ?? $0.table.summary }).sorted()
    }

    /// Reads those tables, and returns the value of ``Generation/lookupDigest`` for their present rows.
    func lookupDigest(_ formats: StreamFormats, _ options: QueryOptions) throws(QueryError) -> String? {
        guard !self.boundedTables(formats).isEmpty else { return nil }
        return try self.stream?.hashLookups(options).map { String($0, radix: 16) } ?? ""
    }

    /// The files and topics that the plan reads, by the names of their sources.
    func origins(_ formats: StreamFormats) -> [(name: String, origin: [String])] {
        self.draft.inputs.compactMap { input in
            (try? formats.identity(of: input.reference)).map {
                (input.reference.tableName?.lowercased() ?? "", $0.origin)
            }
        }
    }

    /// Describes, for each source, the input that an earlier job has read and that a new job would not find.
    func losses(since old: ViewInput, _ cancellation: QueryCancellation) -> [String: String] {
        guard let sources = try? self.stream?.sources() else { return [:] }
        let (now, end) = (
            SystemWallClock().millisecondsSince1970, ContinuousClock.Instant.current + Self.listingTimeout
        )
        var losses: [String: String] = [:]
        ConnectorCaller(isCancelled: { .current > end || cancellation.isCancelled }).run {
            for part in sources.parts where part.source.capabilities.transactions == nil {
                guard let splits = try? (part.source as? any StreamSource)?.discoverSplits() else { continue }
                var input = ViewInput(entries: [:])
                for split in splits {
                    input.noteStart(of: sources.title(ofSplit: "\(part.name):\(split.name)"), at: split.position)
                }
                input.noteSplitCount(splits.count, of: part.name, at: now)
                losses[part.name] = input.loss(since: old)
            }
        }
        return losses
    }
}
