internal import CatalogCore
package import Columns
internal import Expressions
internal import JobExecution
internal import JobsCore
internal import Locks
package import QueryPlan
internal import SQLBinder
internal import Storage
package import ViewSnapshots

extension ViewFormat {
    /// The newest format that all nodes of this worker's cluster can read.
    package static var current: ViewFormat { CheckpointFormats.hasDividedRuns ? .divided : .whole }
}

extension QueryOptions {
    /// Sets the function that returns the rows of the materialized view with the given name and columns.
    package mutating func setViewTables(_ table: @escaping @Sendable (String, [Field]) throws(QueryError) -> any Table)
    {
        self.viewTables = { view throws(QueryError) in try table(view.name, view.definition.fields) }
    }

    /// Returns the present rows of a materialized view.
    package func viewRows(named name: String, _ fields: [Field]) throws(QueryError) -> any Table {
        var view = StoredObject(.materializedView, name: name, Definition(text: ""))
        view.definition.fields = fields
        guard let table = try self.viewTables?(view) else {
            throw QueryError("undecided", "the materialized view '\(name)' can be read only on its cluster")
        }
        return table
    }
}

/// The running of the job of a materialized view.
struct ViewQueryRunner: StatementComponent {
    let batches: BatchQueryRunner
    let streams: StreamQueryRunner
    var request: StatementRequest { self.batches.request }

    /// Runs the query of a materialized view, whose rows are stored in checkpoints.
    func run(_ view: ViewJob, _ draft: JobDraft) throws(QueryError) {
        var draft = draft
        draft.members[0].query.plan = draft.members[0].query.plan.unsorted
        self.batches.progress.viewDraft = draft
        guard draft.settings.stateTimeToLive == nil else {
            throw QueryError(
                "unsupported",
                "a materialized view cannot use state_ttl, because expired state does not retract its rows",
                help: "SET state_ttl = '0', and limit the rows with windows and the option retain"
            )
        }
        let options = self.session.options
        guard self.output == nil || (options.streaming.stateDirectory != nil && options.settings.workerCount ?? 1 == 1)
        else {
            let message = "the job of a materialized view needs checkpoints, and runs in one process"
            throw QueryError("unsupported", message, help: "use CREATE MATERIALIZED VIEW on a node")
        }
        if draft.isStream { return try self.streams.run(draft) }
        guard view.retain == nil else { throw ViewJob.retentionError }
        self.batches.progress.isValidating = false
        if let verifier = options.streams as? any ViewVerifier {
            return try verifier.verify(batchView: self.streams.streamDraft(draft))
        }
        do { try self.runBatch(view, draft) } catch {
            throw error as? QueryError ?? QueryError("job-failed", "\(error)", cause: .permanent)
        }
    }

    /// Runs the batch plan, and commits its rows as the only run of a checkpoint.
    private func runBatch(_ view: ViewJob, _ draft: JobDraft) throws {
        let (options, query, name) = (self.session.options, draft.members[0].query, self.text.streamName)
        let store = try options.streaming.options(of: name, options.settings).store
        let key = view.orderBy.isEmpty ? query.plan.groupingKey : view.orderBy
        let layout = try ViewLayout(query.fields.map(\.type.storage), key: key)
        let memoryBytes = options.plannerOptions(processCount: 1).memoryBytes / 4
        let space = RunSpace(memoryBytes: memoryBytes, spillDirectory: options.spillDirectory)
        let writer = Mutex(
            try ViewWriter(layout, in: space, format: .current, limitBytes: view.maxBytes, error: view.sizeError)
        )
        // The previous worker may have been lost after its commit.
        let existing = try store?.list()
        guard existing?.numbers.isEmpty != false else { return }
        let job = try self.batches.run(draft) { rows throws(QueryError) in
            try writer.withLock { writer throws(QueryError) in try writer.add(ChangeBatch(rows)) }
        }
        guard job != nil, let store, let existing else { return }
        let (number, startedAt) = (existing.lastNumber + 1, draft.nowMicroseconds / 1_000)
        let pieces = try writer.withLock { writer in
            try writer.commit(mergesAll: true)
            return writer.freeze(number)
        }
        let owner = StateOwner(operatorID: "result/sink", subtask: 0)
        var manifest = CheckpointManifest(
            number: number,
            job: name,
            parallelism: 1,
            createdAt: startedAt,
            watermark: .max
        )
        manifest.usesSections = CheckpointFormats.hasSections
        manifest.viewInput.coveredAt = startedAt
        manifest.pieces = pieces.map {
            .init(owner: owner, checkpoint: number, index: $0.index, name: $0.name, keyCount: Int64($0.rowCount))
        }
        let blob = try store.writeBlob(of: owner, checkpoint: number, isSavepoint: false) {
            blob throws(CheckpointError) in
            for piece in pieces {
                try piece.encode { chunk throws(CheckpointError) in try blob.append(chunk, ofPiece: piece.index) }
            }
        }
        manifest.blobs = [blob]
        try store.commit(manifest)
    }
}

extension LogicalPlan {
    /// The plan without its final sort, which a view does not keep and a stream could not run.
    fileprivate var unsorted: LogicalPlan {
        if case .sort = self.operation { return self.input.unsorted }
        var plan = self
        if case .project = self.operation { plan.inputs[0] = self.input.unsorted }
        return plan
    }

    /// The positions of the result's columns that are keys of its outermost `GROUP BY`.
    package var groupingKey: [Int] {
        var (plan, ids) = (self, self.columns.map { Optional($0.id) })
        while true {
            switch plan.operation {
            case .limit, .sort, .filter: break
            case .project(let values), .extend(let values):
                let defined = Dictionary(zip(plan.columns.suffix(values.count).map(\.id), values)) { $1 }
                ids = ids.map { id in id.flatMap { defined[$0] }.map(\.columnID) ?? id }
            case .aggregate(let keys, _):
                return plan.columns.prefix(keys.count).compactMap { ids.firstIndex(of: $0.id) }.sorted()
            default: return []
            }
            plan = plan.input
        }
    }
}
