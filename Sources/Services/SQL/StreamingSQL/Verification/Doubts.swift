internal import Columns
internal import ConnectorKit
internal import Expressions
internal import FluentSyntax
internal import ObjectStorage
internal import QueryExecution
internal import QueryPlan
internal import Storage
internal import StreamFormats
internal import StreamQuery
internal import TableKit

/// The reasons why a stream's sink may differ from a batch recomputation of its query even though the stream is
/// correct.
struct Doubts {
    /// The reasons why the comparison is inconclusive even if the recomputed rows match the sink's rows.
    private(set) var aboutAnyResult: [String] = []
    /// The reasons why a difference does not necessarily indicate an error.
    private(set) var aboutDifferences: [String] = []
    /// Whether the query has aggregates, whose floating-point results depend on the order of the rows.
    private(set) var hasSums = false

    /// The functions that the binder replaces with the time at which the statement starts.
    private static let clockNames: Set<Substring> = [
        "now", "current_timestamp", "transaction_timestamp", "statement_timestamp", "localtimestamp", "current_date",
        "today", "current_time", "localtime",
    ]

    init(about index: Int, in run: Verification, _ recomputed: Verification.Recomputation) {
        let (output, expected) = (run.draft.outputs[index], recomputed.results[index])
        self.examine(output.plan)
        self.examineStages(of: index, in: run.lowered, disordered: recomputed.disordered)
        if recomputed.windows.pendingRows(of: index) == nil {
            self.note(
                "the result has no event-time column, so the rows that wait for the watermark cannot be identified"
            )
        }
        let words = String(decoding: run.draft.source.bytes, as: UTF8.self).lowercased()
            .split { !$0.isLetter && !$0.isNumber && $0 != "_" }
        if words.contains(where: Self.clockNames.contains) {
            self.note("the statements may depend on the current time")
        }
        if run.checkpoint.manifest.counts?.values.contains(where: { $0["late"] ?? 0 > 0 }) == true {
            self.note("the job has dropped rows as late")
        }
        if run.checkpoint.origin == .savepoint { self.note("the job may have written more rows since the savepoint") }
        if ViewCheckpoint(run.checkpoint.manifest).flatMap({ $0.rowError ?? $0.skippedRow }) != nil {
            self.note("the view omits rows that have errors")
        }
        if run.draft.view?.retain != nil { self.note("the option retain has removed old rows") }
        guard let destination = run.destination(of: output) else { return }
        let sink = destination.sinkSettings
        let readsFiles = run.lowered.tables.contains(where: \.isOfFiles)
        let writesFiles = destination.connector.traits.resource == .files && ObjectURL(sink.texts.first ?? "") == nil
        if run.checkpoint.origin == .cluster, readsFiles || writesFiles {
            self.note("the files on this machine may differ from those on the nodes")
        }
        if sink.options["exactly-once"] == .boolean(false) { self.note("the sink is not written exactly once") }
        let sharing = run.draft.outputs.count { other in
            let settings = run.destination(of: other)?.sinkSettings
            return settings?.name == sink.name && settings?.arguments == sink.arguments
        }
        if sharing > 1 { self.note("several statements write to this sink") }
        if case .upserts(let keys) = destination.accepts,
            Set(expected.counts.keys.map { row in keys.map { row[$0] } }).count < expected.counts.values.reduce(0, +)
        {
            self.note("the query has several rows for one key, and the sink keeps only the last one to arrive")
        }
    }

    private mutating func note(_ reason: String) {
        if !self.aboutDifferences.contains(reason) { self.aboutDifferences.append(reason) }
    }

    private mutating func examine(_ root: LogicalPlan) {
        var (pending, seen) = ([root], Set<Int>())
        while let plan = pending.popLast() {
            pending += plan.inputs
            var expressions = plan.expressions
            switch plan.operation {
            case .shared(let shared) where seen.insert(shared.id).inserted: pending.append(shared.plan)
            case .values(let rows): expressions = rows.flatMap(\.self)
            case .aggregate(_, let calls):
                self.hasSums = true
                if let call = calls.first(where: { Self.orderedNames.contains($0.function) }) {
                    self.note("the result of \(call.function) may depend on the order in which rows arrive")
                }
            case .window: self.hasSums = true
            // Statements that populate in-memory tables from queries are not run during verification.
            case .scan(let table, _) where !(table is StreamInputTable) && table.statistics.rowCount == 0:
                self.aboutAnyResult = [
                    "the table '\(table.summary)' is empty during verification, but the job may have filled it"
                ]
            default: break
            }
            if expressions.contains(where: \.isVolatile) {
                self.aboutAnyResult = ["the query calls a volatile function, so it has no single correct result"]
            }
        }
    }

    /// The aggregates whose results depend on the order of their input.
    private static let orderedNames: Set = [
        "first", "last", "any_value", "string_agg", "list", "array_agg", "json_agg", "arg_min", "arg_max",
    ]

    /// The window functions that are known to treat rows with equal times alike, except in a `ROWS` frame.
    private static let unorderedNames: Set = ["count", "sum", "avg", "min", "max", "rank", "dense_rank"]

    /// Examines the stages and sources that are upstream of a sink.
    private mutating func examineStages(of sink: Int, in lowered: LoweredQuery, disordered: Set<String>) {
        let stages = lowered.query.stages
        var pending = stages.indices.filter { index in
            if case .sink(sink, _) = stages[index].operation { true } else { false }
        }
        var (seen, usesEventTime, late) = (Set<Int>(), false, String?.none)
        while let index = pending.popLast() {
            guard seen.insert(index).inserted else { continue }
            usesEventTime = usesEventTime || stages[index].operation.usesEventTime
            let calls: [WindowCall] =
                switch stages[index].operation {
                case .over(_, _, let calls): calls
                case .recomputedWindow(let window): window.calls
                default: []
                }
            if calls.contains(where: { $0.unit == .rows || !Self.unorderedNames.contains($0.call.function) }) {
                self.note("the result of a window function may depend on the order of rows with equal times")
            }
            if stages[index].isVersioned {
                self.note("the recomputation has only the current rows of a versioned table")
            }
            if stages[index].timeToLive != nil { self.note("state_ttl is set, so state may have expired") }
            for edge in stages[index].edges {
                for case .lookup in edge.steps { self.note("a lookup table may have changed since the job read it") }
                switch edge.producer {
                case .stage(let stage): pending.append(stage)
                case .source(let source):
                    if disordered.contains(lowered.query.sources[source].name) {
                        late = lowered.query.sources[source].name
                    }
                    if lowered.tables[source].streaming.isView || !lowered.tables[source].connector.traits.isReplayable
                    {
                        self.note(
                            "the table '\(lowered.query.sources[source].name)' may have changed since the checkpoint"
                        )
                    }
                    guard lowered.tables[source].sourceSettings.options["follow"] != nil else { continue }
                    self.note("a followed file may have been rotated or truncated since the job read it")
                }
            }
        }
        if usesEventTime, let late {
            self.note("'\(late)' is further out of order than its watermark allows, so some rows may have been late")
        }
    }
}
