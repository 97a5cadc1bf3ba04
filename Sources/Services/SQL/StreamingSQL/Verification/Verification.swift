internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import Environment
internal import Expressions
internal import Locks
internal import ObjectStorage
internal import Platform
internal import QueryExecution
internal import QueryPlan
internal import SQLBinder
internal import Storage
internal import StreamFormats
internal import StreamQuery
internal import TableFormats
internal import TableKit
internal import WorkerService

/// A comparison of a stream's sinks with the result of a batch query over the input that a checkpoint covers.
struct Verification {
    static let undelivered = QueryError.undecided(
        "the output of the checkpoint has not been delivered yet; resume the job to deliver it"
    )

    /// The maximum number of missing rows, and of unexpected rows, that are shown for a sink.
    private static let shownRowLimit = 20
    private static let shownCellLimit = 200
    /// The table options that do not apply to a one-off read of the table's contents.
    private static let unreadOptions: Set = [
        "overwrite", "durable", "directories", "compression", "follow", "source.monitor-interval", "on_error",
        "ignore_errors", "dead_letter_path", "append", "rotates",
    ]

    let draft: StreamDraft
    let lowered: LoweredQuery
    let checkpoint: VerifiedCheckpoint
    private let options: QueryOptions
    let budget: RowBudget

    init(_ draft: StreamDraft, _ lowered: LoweredQuery, _ checkpoint: VerifiedCheckpoint, options: QueryOptions) {
        (self.draft, self.lowered, self.checkpoint) = (draft, lowered, checkpoint)
        self.options = Self.halvingMemory(options)
        self.budget = RowBudget(limitBytes: Int(self.options.memoryBytes ?? 0))
    }

    /// Leaves half of the memory to the queries, and half to the rows that are compared.
    static func halvingMemory(_ options: QueryOptions) -> QueryOptions {
        var options = options
        options.memoryBytes = (options.memoryBytes ?? max(AvailableMemory.bytes() ?? 2 << 30, 128 << 20) / 2) / 2
        return options
    }

    private var manifest: CheckpointManifest { self.checkpoint.manifest }

    // MARK: Sinks

    func readSinks() -> [Result<NetRows, QueryError>] {
        self.draft.outputs.map { output in Result { () throws(QueryError) in try self.read(output) } }
    }

    func destination(of output: StreamDraft.Output) -> StreamDestination? {
        output.reference.flatMap {
            try? self.draft.formats.destination($0, fields: output.fields, primaryKey: output.primaryKey)
        }
    }

    private func read(_ output: StreamDraft.Output) throws(QueryError) -> NetRows {
        guard var reference = output.reference, let destination = self.destination(of: output),
            case let traits = destination.connector.traits, traits.resource != .console, traits.resource != .nothing
        else { throw .undecided("the rows are printed or discarded, so they cannot be read back") }
        guard reference.metadata.isEmpty else {
            throw .undecided("the sink writes metadata columns, which a topic does not store exactly")
        }
        reference.hasInferredFields = false
        (reference.fields, reference.watermark, reference.primaryKey) = (output.fields, nil, [])
        reference.tableName = output.name
        reference.options = reference.options.filter { !Self.unreadOptions.contains($0.key) }
        if reference.options["format"] == nil, !traits.hasTypedRows { reference.format = reference.format ?? "json" }
        // A stream writes CSV records without a header.
        if case .csv = destination.content { reference.options["header"] = TableOption(.text("false")) }
        // Debezium changes are summed without a key, so the order of the part files does not matter. A map needs no key
        // either, because its entries never replace each other, even if their key columns are equal.
        if case .upserts(let keys) = destination.accepts, traits.resource != .entries {
            reference.primaryKey = keys
        }
        var rows = NetRows(self.budget, keys: reference.primaryKey)
        guard try self.hasDelivered(output.name, to: destination) else { return rows }
        let (formats, fields) = (FormatCatalog(connectors: self.draft.connectors), Array(output.fields.indices))
        let table = try self.draft.formats.table(reference, opening: formats.table)
        guard let stored = table.stored else {
            let replay = try TableReplay(table, fields: fields, ends: nil)
            let receive: TableReplay.Receiver = { changes throws(QueryError) in try rows.apply(changes) }
            try replay.read(self.draft.connectors, receive: receive)
            for kept in self.manifest.keptOutput where kept.sink == WrittenOutput.Sink.side(output.name).rawValue {
                try replay.read(kept, in: self.checkpoint, receive: receive)
            }
            return rows
        }
        let request = ScanRequest(columns: fields)
        let reader = try stored.makeReader(for: request)
        for split in try stored.splits(for: request) {
            try reader.open(split)
            while case let count = try reader.advance(), count > 0 {
                let columns = try fields.map { field throws(QueryError) in try reader.column(field, rows: nil) }
                try rows.apply(ChangeBatch(ColumnBatch(columns, count: count)))
            }
        }
        guard reader.rejectedCount == 0 else { throw .undecided("the sink has malformed records") }
        return rows
    }

    /// Returns whether a sink may contain rows, and throws if the checkpoint's output has not been delivered to it yet.
    private func hasDelivered(_ name: String, to sink: StreamDestination) throws(QueryError) -> Bool {
        let key = WrittenOutput.Sink.side(name).rawValue
        let tokens = self.manifest.deliveries.filter { $0.sink == key }.map(\.token)
        guard sink.connector.traits.resource == .files, let path = sink.sinkSettings.texts.first else {
            let delivered = self.checkpoint.delivered[key] ?? 0
            guard tokens.isEmpty || self.checkpoint.origin == .savepoint || delivered >= self.manifest.number else {
                throw Self.undelivered
            }
            return true
        }
        switch try self.output(of: sink, at: path, including: tokens) {
        case .empty: return false
        case .complete: return true
        case .undelivered: throw Self.undelivered
        case .unmerged:
            throw .undecided(
                "the sink has rows that are hidden until roll_after has passed; stop the job to publish them"
            )
        }
    }

    private func output(
        of sink: StreamDestination,
        at path: String,
        including tokens: [String]
    ) throws(QueryError) -> PublishedOutput {
        if let published = try? self.draft.connectors.makeStreamSink(sink.sinkSettings).capabilities.publishedOutput {
            do { return try published(tokens) } catch { throw .undecided(error.message) }
        }
        // Each token is the path of a part file that has not been moved into the output directory yet.
        for parts in tokens.map({ $0.split(separator: "/").map(String.init) }) {
            let staged = try? LocalDisk().list(([path] + parts.dropLast()).joined(separator: "/"))
            if staged?.contains(parts.last ?? "") == true { return .undelivered }
        }
        guard (try? LocalDisk().list("\(path)/.weir-pending")) == nil else { return .unmerged }
        do {
            return try LocalDisk().list(path).contains { !$0.hasPrefix("_") && !$0.hasPrefix(".") } ? .complete : .empty
        } catch {
            // A job that has written no rows leaves no directory.
            guard error.reason == .notFound else { throw .undecided("cannot list the directory '\(path)'") }
            return .empty
        }
    }

    // MARK: Recomputation

    struct Recomputation {
        var results: [NetRows] = []
        var windows: OpenWindows
        /// The names of the sources that may have had late rows.
        var disordered: Set<String> = []
    }

    /// Returns the rows that a source had produced as of the checkpoint, or the current rows of a view or its database.
    private func replay(
        _ source: StreamQuery.Source,
        _ table: StreamInputTable,
        disordered: inout Set<String>
    ) throws(QueryError) -> any Table {
        if self.draft.view != nil, let rows = try table.openCurrentRows() { return rows }
        if table.streaming.isView { return try self.options.viewRows(named: table.summary, table.fields) }
        let prefix = source.name + ":"
        let ends = self.manifest.splits.filter { $0.name.hasPrefix(prefix) }.map {
            (name: String($0.name.dropFirst(prefix.count)), position: $0.position)
        }
        guard !ends.isEmpty || table.sourceSettings.options["follow"] != nil else {
            throw .undecided(
                "the checkpoint has no read positions for '\(source.name)'; use the same SQL file and --mode as the job"
            )
        }
        var batches: [ColumnBatch] = []
        // The stream does not decode the other fields, so their values cannot make a record malformed.
        let keep = { (batch: ColumnBatch) throws(QueryError) in
            let columns = table.fields.indices.map { field in
                source.fields.firstIndex(of: field).map { batch.columns[$0] }
                    ?? Column(table.fields[field].type.storage, repeating: .null, count: batch.count)
            }
            var copy = BatchBuilder(columns.map(\.storage), capacity: batch.count)
            copy.append(ColumnBatch(columns, count: batch.count))
            try self.budget.charge(copy.byteCount)
            batches.append(copy.batch)
        }
        let kind = table.streaming.changes
        let keys = kind == .upserts ? table.streaming.primaryKey.compactMap(source.fields.firstIndex) : []
        var net = NetRows(self.budget, keys: keys, ignoresUnknown: true)
        let replay = try TableReplay(table, fields: source.fields, ends: ends)
        let unchanged = table.unchangedValues(in: source.fields)
        try replay.read(self.draft.connectors) { changes throws(QueryError) in
            if kind == .appends { try keep(changes.rows) } else { try net.apply(changes, unchanged: unchanged) }
        }
        if replay.isDisordered { disordered.insert(source.name) }
        try net.forEachBatch(source.fields.map { table.fields[$0].type }, keep)
        return MemoryTable(table.summary, table.fields, batches)
    }

    private func recompute() throws(QueryError) -> Recomputation {
        guard !self.manifest.hasForgottenSplits else {
            throw .undecided("objects that the job has read were removed, so its result cannot be recomputed")
        }
        let (identifiers, sources) = (self.draft.identifiers, self.lowered.query.sources)
        if let split = self.manifest.splits.first(where: { split in
            !sources.contains { split.name.hasPrefix($0.name + ":") }
        }) {
            throw .undecided(
                "the job also read '\(split.name)' as a stream; use the same SQL file and --mode as the job"
            )
        }
        let identity = { (table: any Table) in
            identifiers.declarations[ObjectIdentifier(table)]?.key ?? AnyHashable(ObjectIdentifier(table))
        }
        var recomputed = Recomputation(windows: OpenWindows(self.lowered.query, self.manifest))
        var (tables, shared) = ([AnyHashable: any Table](), [Int: SharedPlan]())
        for (source, table) in zip(sources, self.lowered.tables) {
            tables[identity(table)] = try self.replay(source, table, disordered: &recomputed.disordered)
        }
        func replaced(_ original: LogicalPlan) -> LogicalPlan {
            var plan = original
            plan.inputs = plan.inputs.map(replaced)
            if case .scan(let table, let fields) = plan.operation, let rows = tables[identity(table)] {
                plan.operation = .scan(rows, fields: fields)
            } else if case .shared(let old) = plan.operation {
                let new =
                    shared[old.id]
                    ?? identifiers.makeShared(old.name, replaced(old.plan), isMaterialised: old.isMaterialised)
                (shared[old.id], plan.operation) = (new, .shared(new))
            }
            return recomputed.windows.excluded(from: plan)
        }
        let results = Mutex(self.draft.outputs.map { _ in NetRows(self.budget) })
        try self.draft.recompute(self.draft.outputs.map { replaced($0.plan) }, options: self.options) {
            index,
            batch throws(QueryError) in
            try results.withLock { results throws(QueryError) in try results[index].apply(ChangeBatch(batch)) }
        }
        recomputed.results = results.withLock { $0 }
        return recomputed
    }

    // MARK: Comparison

    func compare(_ sinks: [Result<NetRows, QueryError>]) -> [SinkVerdict] {
        var recomputed: Result<Recomputation, QueryError>?
        return self.draft.outputs.indices.map { index in
            do throws(QueryError) {
                let actual = try sinks[index].get()
                let expected = recomputed ?? Result { () throws(QueryError) in try self.recompute() }
                recomputed = expected
                return self.verdict(on: index, try expected.get(), actual: actual)
            } catch {
                let reason = error.code == "undecided" ? error.message : self.draft.render(error)
                return SinkVerdict(sink: self.draft.outputs[index].name, reasons: [reason])
            }
        }
    }

    private func verdict(on index: Int, _ recomputed: Recomputation, actual: NetRows) -> SinkVerdict {
        let (expected, isPending) = (recomputed.results[index], recomputed.windows.pendingRows(of: index))
        let (output, doubts) = (self.draft.outputs[index], Doubts(about: index, in: self, recomputed))
        let inexact = output.fields.indices.filter { doubts.hasSums && output.fields[$0].type == .double }
        var excess = expected.subtracting(actual, inexact: inexact)
        var verdict = SinkVerdict(sink: output.name, expectedCount: expected.counts.values.reduce(0, +))
        for (row, count) in excess where count > 0 && isPending?(row) == true {
            excess[row] = nil
            verdict.expectedCount -= count
        }
        Self.describe(excess, output.fields, in: &verdict)
        verdict.reasons = doubts.aboutAnyResult + (excess.isEmpty ? [] : doubts.aboutDifferences)
        verdict.outcome = !verdict.reasons.isEmpty ? .undecided : excess.isEmpty ? .equal : .different
        return verdict
    }

    static func describe(_ excess: [NetRows.Row: Int64], _ fields: [Field], in verdict: inout SinkVerdict) {
        verdict.missingCount = excess.values.reduce(0) { $0 + max($1, 0) }
        verdict.unexpectedCount = excess.values.reduce(0) { $0 + max(-$1, 0) }
        for (label, sign) in [("missing", Int64(1)), ("unexpected", -1)] {
            let rows = excess.lazy.filter { $0.value.signum() == sign }.prefix(Self.shownRowLimit).map { row, count in
                let cells = zip(row, fields).map { "\($1.name) = \(Self.text($0, $1.type))" }
                return label + (abs(count) == 1 ? ": " : " \(abs(count)) times: ") + cells.joined(separator: ", ")
            }
            verdict.rows += rows.sorted()
        }
    }

    private static func text(_ cell: Scalar, _ type: SQLType) -> String {
        guard cell != .null else { return "NULL" }
        let whole = TextConversion.text(of: NetRows.value(cell, type), type).unicodeScalars
        let text = String(whole.prefix(self.shownCellLimit)) + (whole.count > self.shownCellLimit ? "…" : "")
        return type.isNumeric || type == .boolean ? text : text.asQuotedText
    }
}
