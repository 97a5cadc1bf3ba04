internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import TableFormats
internal import TableKit
internal import WorkerService

/// A job that has completed successfully.
struct FinishedJob {
    let summary: JobSummary
    let graph: QueryGraph
    let metrics: [StageMeasurement]

    /// The plan annotated with each stage's runtime metrics, as printed by `EXPLAIN ANALYZE`.
    var measuredPlan: String {
        self.graph.explained(metrics: self.metrics) + "finished in \(Quantity.duration(self.summary.elapsed))\n"
    }
}

/// The planning and running of batch jobs.
struct BatchQueryRunner: StatementComponent {
    let progress: StatementProgress
    let ledger: StatementLedger
    var request: StatementRequest { self.ledger.request }
    var options: QueryOptions { self.session.options.forBatchJobs }

    func plan(
        _ draft: JobDraft,
        receive: @escaping @Sendable (ColumnBatch) throws(QueryError) -> Void = { _ in }
    ) throws(QueryError) -> PlannedQuery {
        let resources = self.resources(processCount: try self.processCount(for: draft))
        let earlier = BatchAttempt.current?.earlier
        let ownOutputs = (self.options.cluster?.ownOutputs ?? []).union(earlier?.tickets ?? [])
        var formats = self.formats
        formats.supersededRuns = ownOutputs.sorted()
        return try PlannedQuery(
            draft,
            formats: formats,
            resources: resources,
            overwrites: { reference in
                self.options.settings.overwritesOutput
                    || reference.paths.contains { JobOutput(directory: $0).isOf(ownOutputs) }
                    // A single file has no ticket, but the earlier attempt was allowed to write it.
                    || (earlier != nil && !reference.paths.contains { JobOutput(directory: $0).isDirectory })
            },
            receive: receive
        )
    }

    func resources(processCount: Int?) -> PlannedQuery.Resources {
        var planning = self.options.plannerOptions(processCount: processCount ?? 1)
        planning.adapts = processCount != nil && self.options.cluster?.options.isMixed != true
        return PlannedQuery.Resources(
            planning: planning,
            threadCount: (self.options.threadCount - 1) / (processCount ?? 1) + 1,
            tableBytes: self.options.tableBytes,
            spillDirectory: self.options.spillDirectory,
            isDistributed: processCount != nil
        )
    }

    /// Returns the number of worker processes of a job, or nil if it runs in this process.
    private func processCount(for draft: JobDraft) throws(QueryError) -> Int? {
        guard !self.options.isClusterWorker, !draft.readsViews, let count = self.options.settings.workerCount else {
            return nil
        }
        guard WorkerPlan.tableBytes(of: draft) > WorkerPlan.tableBytesLimit else { return count }
        guard self.session.options.cluster == nil else { throw WorkerPlan.tablesTooLarge }
        self.notify("the query runs without worker processes: \(WorkerPlan.tablesReason)")
        return nil
    }

    /// Runs a job.
    ///
    /// If the query has no write target, its rows are passed to `receive`.
    ///
    /// - Returns: The finished job, or nil if the statements are only being checked, in which case the plan is
    ///   recorded.
    func run(
        _ draft: JobDraft,
        receive: @escaping @Sendable (ColumnBatch) throws(QueryError) -> Void
    ) throws(QueryError) -> FinishedJob? {
        try self.ledger.recording(draft) { () throws(QueryError) in try self.runJob(draft, receive: receive) }
    }

    private func runJob(
        _ draft: JobDraft,
        receive: @escaping @Sendable (ColumnBatch) throws(QueryError) -> Void
    ) throws(QueryError) -> FinishedJob? {
        let planned = try self.plan(draft, receive: receive)
        let offset = draft.members[0].offset
        guard self.output != nil else {
            self.progress.findings.outputs += draft.targets.compactMap(\.reference.filePatterns)
            self.progress.findings.plans.append(ExplainedJob(name: self.text.jobName(at: offset), graph: planned.graph))
            return nil
        }
        self.ledger.warnOfKeptRows(draft)
        let job = planned.makeJob(text: self.text, at: offset)
        let deadLetters: QueryJob? = try self.deadLetterJob(for: draft, at: offset)
        let (id, observer, caller) = (JobID.random(), self.session.observer, self.ledger.caller(ofJobAt: offset))
        let summary: JobSummary
        if planned.resources.isDistributed {
            let driver = caller.run { self.makeDriver(job, id: id, planned, draft) }
            observer.jobStarted(job.name) { driver.snapshot() }
            summary = self.cancellation.running(driver.run) { driver.cancel() }
        } else {
            let driver = caller.run {
                LocalJob(id: id, graph: job, threadCount: self.options.threadCount, trace: self.options.trace)
            }
            observer.jobStarted(job.name) { driver.snapshot() }
            summary = self.cancellation.running(driver.run) { driver.cancel() }
        }
        observer.jobEnded(summary)
        guard summary.state == .finished else { throw self.error(of: summary, job) }
        do throws(QueryError) {
            if let deadLetters, summary.rejectedRecords > 0 { try self.runLocally(deadLetters) }
        } catch {
            let message: String = "the result has been written, but its dead letters have not: \(error.message)"
            throw QueryError(error.code, message, help: "to write only them, correct that and select from the table")
        }
        self.progress.writtenRows = summary.outputRecords
        if case .columns = self.request.results, let warning = summary.skippedRecordsWarning {
            observer.log(.warning, warning)
        }
        self.ledger.noteCommit(of: draft)
        let reported = summary.operators.map { stage in
            let busy = 1_000 * (stage.busyMicroseconds ?? 0)
            return StageMeasurement(
                rowCounts: [stage.records],
                busyNanoseconds: busy,
                spilledBytes: stage.spilledBytes ?? 0
            )
        }
        return FinishedJob(
            summary: summary,
            graph: planned.graph,
            metrics: planned.resources.isDistributed ? reported : job.metrics
        )
    }

    /// Runs a query with a small result in this process, without reporting it as a job.
    func rows(of plan: LogicalPlan, _ identifiers: PlanIdentifiers, at offset: Int) throws(QueryError) -> [ColumnBatch]
    {
        let message = "the values of the pivot exceed \(Quantity.memory(Int64(WorkerPlan.tableBytesLimit)))"
        let tooLarge = QueryError("limit-exceeded", message, help: "use shorter values as column names")
        let rows = CollectedRows(limitBytes: WorkerPlan.tableBytesLimit, error: tooLarge)
        let resources = self.resources(processCount: nil)
        let graph = try QueryPlanner.plan([(plan, true)], identifiers: identifiers, options: resources.planning)
        let job = PlannedQuery(graph: graph, destinations: [.callback(rows.add)], resources: resources).makeJob(
            text: self.text,
            at: offset
        )
        try self.runLocally(job)
        return rows.take()
    }

    /// Runs a job in this process, without reporting it.
    private func runLocally(_ job: QueryJob) throws(QueryError) {
        let driver = LocalJob(id: JobID(rawValue: job.name), graph: job, threadCount: self.options.threadCount)
        let summary = self.cancellation.running(driver.run) { driver.cancel() }
        guard summary.state == .finished else { throw self.error(of: summary, job) }
    }

    /// Returns the job that reads the inputs again and appends their malformed records to their dead letters, if any.
    private func deadLetterJob(for draft: JobDraft, at offset: Int) throws(QueryError) -> QueryJob? {
        // A client that only reads from a server must not write files there.
        if case .columns = self.request.results, draft.targets.isEmpty { return nil }
        let identifiers = PlanIdentifiers()
        var scans: [String: [LogicalPlan]] = [:]
        for input in draft.inputs {
            guard let path = input.reference.options["dead_letter_path"]?.text,
                let table = input.table as? any RejectingTable
            else { continue }
            let line: PlanColumn = identifiers.makeColumn("line", .bytea)
            scans[path, default: []].append(LogicalPlan(.scan(DeadLetterTable(table), fields: [0]), columns: [line]))
        }
        guard !scans.isEmpty else { return nil }
        var (roots, destinations) = ([(plan: LogicalPlan, isSingleOutput: Bool)](), [QueryDestination]())
        for (path, plans) in scans.sorted(by: { $0.key < $1.key }) {
            let union = LogicalPlan(.unionAll, plans, columns: [identifiers.makeColumn("line", .bytea)])
            let reference = TableReference(
                paths: [path],
                format: "json",
                options: ["append": TableOption(.text("true"))]
            )
            let sink = try self.formats.destination(reference, fields: [Field("line", .text)]).sink
            roots.append((plans.count == 1 ? plans[0] : union, true))
            destinations.append(.sink(sink, content: .json) { _ in DeadLetterTable.makeEncoder() })
        }
        let resources: PlannedQuery.Resources = self.resources(processCount: nil)
        let graph: QueryGraph = try QueryPlanner.plan(roots, identifiers: identifiers, options: resources.planning)
        return PlannedQuery(graph: graph, destinations: destinations, resources: resources).makeJob(
            text: self.text,
            at: offset
        )
    }

    private func error(of summary: JobSummary, _ job: QueryJob) -> QueryError {
        // A worker process sends its error as rendered text, but the sinks and the coordinator send a plain message.
        if job.firstError == nil, summary.failure.hasPrefix(self.text.source.name + ":") {
            self.progress.jobFailure = QueryFailure(text: summary.failure, diagnostic: nil, isRefusal: false)
        }
        return job.error(of: summary)
    }

    /// Returns the description of a job that is sent to worker processes.
    func description(of planned: PlannedQuery, _ draft: JobDraft) -> JobDescription {
        var description = self.request.description(ofJob: self.text.jobName(at: draft.members[0].offset))
        description.plan = WorkerPlan.encoded(draft, text: self.text, digest: WorkerPlan.digest(of: planned.graph))
        description.parallelism = planned.resources.planning.parallelism
        description.memoryBytes = Int64(planned.resources.planning.memoryBytes)
        (description.tableBytes, description.adapts) = (planned.resources.tableBytes, planned.resources.planning.adapts)
        description.threadCount = planned.resources.threadCount
        if self.options.cluster != nil { description.spaceMilliseconds = ClusterRunOptions.spaceMilliseconds }
        return description
    }

    private func makeDriver(
        _ job: QueryJob,
        id: JobID,
        _ planned: PlannedQuery,
        _ draft: JobDraft
    ) -> DistributedJob {
        let settings = DistributedJob.Settings(
            workerCount: self.options.settings.workerCount ?? 1,
            cluster: self.options.cluster?.options,
            sinks: job.sinks,
            directory: self.options.spillDirectory
        )
        let launcher: any WorkerLauncher =
            self.options.cluster?.options.launcher.reportingAllExits
            ?? ChildWorkerLauncher(scratchDirectory: self.options.spillDirectory)
        return DistributedJob(
            id: id,
            graph: job,
            spill: planned.resources.spill,
            description: self.description(of: planned, draft),
            settings: settings,
            launcher: launcher,
            trace: self.options.trace
        ) { [observer = self.session.observer] in observer.log(.warning, "job \(job.name): \($0)") }
    }
}

extension QueryJob {
    /// Returns the reason why a run of this job did not finish.
    func error(of summary: JobSummary) -> QueryError {
        if summary.state == .cancelled { return .cancelled }
        if summary.isReaderGone { return QueryError("output", summary.failure, cause: .readerGone) }
        return self.firstError ?? QueryError("job-failed", summary.failure.inSQLTerms)
    }
}

extension JobID {
    static func random() -> JobID {
        JobID(rawValue: "job-" + String(SystemEntropy().next() >> 32 | 1 << 31, radix: 16))
    }
}

extension WorkerPlan {
    /// The maximum size of the in-memory tables that are sent to each worker process of a job.
    static let tableBytesLimit = 8 << 20
    fileprivate static let tablesReason =
        "the in-memory tables that it reads exceed \(Quantity.memory(Int64(tableBytesLimit)))"
    static let tablesTooLarge = QueryError(
        "limit-exceeded",
        "cannot send the query to the workers: \(tablesReason)",
        help: "use a view, or write the rows to a file with COPY … TO 'name.parquet'"
    )
}
