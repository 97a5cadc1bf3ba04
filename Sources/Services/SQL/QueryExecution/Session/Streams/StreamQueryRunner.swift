internal import CatalogCore
internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import FluentSyntax
internal import JobExecution
internal import JobsCore
internal import Platform
internal import QueryPlan
internal import SQLBinder
internal import SQLSyntax
internal import StreamFormats
internal import TableKit
internal import WorkerService

/// The planning and running of streaming jobs.
struct StreamQueryRunner: StatementComponent {
    let progress: StatementProgress
    let ledger: StatementLedger
    var request: StatementRequest { self.ledger.request }

    func plan(_ draft: JobDraft) throws(QueryError) -> any PlannedStream {
        guard let backend = self.options.streams else {
            throw QueryError(
                "unsupported",
                "cannot run the query: streaming queries are not supported in this context",
                help: "use weir run or weir sql"
            )
        }
        self.progress.isValidating = true
        try SQLParser.refuseHints(in: self.text.source.bytes)
        for (name, view) in draft.members[0].views where view.source != self.text.source.bytes {
            do { try SQLParser.refuseHints(in: Array(view.source[view.range])) } catch {
                throw QueryError(error.code, "in the view '\(name)': \(error.message)", help: error.help)
            }
        }
        let planned = try backend.plan(self.streamDraft(draft))
        self.progress.isValidating = false
        return planned
    }

    func streamDraft(_ draft: JobDraft) -> StreamDraft {
        StreamDraft(draft, text: self.text, formats: self.streamFormats, generation: draft.identifiers.generation)
    }

    /// Runs a stream until its input ends or it is stopped, or just records its plan if the statements are only being
    /// checked.
    func run(_ draft: JobDraft) throws(QueryError) {
        try self.request.refuseStream(draft)
        var draft = draft
        let shown = draft.members.indices.filter { draft.members[$0].target == nil }
        guard shown.count <= 1 || self.text.view != nil else {
            let help = "write the other results to tables with INSERT"
            throw QueryError("unsupported", "a stream can print the result of only one query", help: help)
        }
        // A cluster worker's standard output goes to its node's log.
        if self.options.isClusterWorker, self.text.view == nil, let index = shown.first {
            draft.members[index].target = WriteTarget(
                reference: TableReference(connector: StandardConnector.output),
                table: nil
            )
        }
        let planned = try self.plan(draft)
        let warnings = planned.explained.warnings.map { self.text.warning($0, at: draft.members[0].offset) }
        guard let output else {
            self.progress.findings.streams.append(planned.explained)
            let deadLetters = draft.inputs.compactMap { $0.reference.options["dead_letter_path"]?.text }
            let outputs =
                draft.targets.compactMap(\.reference.filePatterns) + [
                    FilePatterns(patterns: deadLetters, isRecursive: nil)
                ]
            self.progress.findings.outputs += outputs
            self.progress.findings.streamOutputs += outputs
            self.progress.plannedStream = planned
            self.progress.findings.canShareProcess = self.canShareProcess(draft)
            self.progress.findings.streamWarnings += warnings
            return
        }
        guard self.options.cluster == nil else {
            throw QueryError(
                "unsupported",
                "cannot run the stream: the job was accepted as a batch job",
                help: "submit the job again"
            )
        }
        let query = draft.members.first { $0.target == nil && self.text.view == nil }?.query
        // An interactive query runs only for a short time, so the growth of its state does not matter.
        for warning in warnings where query == nil { self.notify(warning.message) }
        let result = try query.map { query throws(QueryError) in
            try StreamResult(query, updates: planned.updatesResult, to: output, formats: self.formats)
        }
        try self.ledger.recordStreamed(draft)
        let summary = try self.run(planned, draft, result: result)
        self.ledger.upstream.add(summary.stream?.status)
        if summary.state != .failed { try result?.finish() } else { result?.hide() }
        switch summary.state {
        case .finished: return
        case .cancelled: throw .cancelled
        default:
            if summary.isReaderGone { throw QueryError("output", summary.failure, cause: .readerGone) }
            self.progress.jobFailure = self.text.failure(ofStream: summary.failure)
            throw QueryError("job-failed", summary.failure.inSQLTerms)
        }
    }

    /// Returns whether the stream is a view that leaves nothing behind when it ends within a process that continues.
    ///
    /// A capture holds a replication slot, dead letters await their commit, and Python code is loaded once per process.
    private func canShareProcess(_ draft: JobDraft) -> Bool {
        guard let view = self.text.view, !view.rules.contains(.isCapture) else { return false }
        let functions = PinnedObjects(in: self.text.source.bytes).catalog.objects.filter { $0.kind == .function }
        return !functions.contains { (try? $0.function())?.python != nil }
            && draft.inputs.map(\.reference).allSatisfy { table in
                let isCaptured: Bool =
                    view.rules.contains(.readsCapture) && (try? self.streamFormats.transactionLog(of: table)) != nil
                let resource: ConnectorTraits.Resource? = try? self.streamFormats.resource(of: table)
                return table.options["dead_letter_path"] == nil
                    && (isCaptured || [.files, .messages].contains(resource))
            }
    }

    private func run(
        _ planned: any PlannedStream,
        _ draft: JobDraft,
        result: StreamResult?
    ) throws(QueryError) -> JobSummary {
        let (name, options, observer) = (planned.explained.name, self.options, self.session.observer)
        let resources = try self.resources(of: name)
        Tenant.current?.note(isComputing: true)
        let compiled = Result { () throws(QueryError) in try planned.compile(resources) }
        Tenant.current?.note(isComputing: false)
        let stream = try compiled.get()
        let warn: @Sendable (String) -> Void = { observer.log(.warning, "stream \(name): \($0)") }
        let distribution = try self.distribution(planned, draft, resources, note: warn)
        self.ledger.warnOfKeptRows(draft)
        let endpoints = planned.endpoints(result: result, overwrites: options.settings.overwritesOutput)
        let launch = StreamLaunch(
            .random(),
            self.text.displayed,
            options.streaming,
            options.settings,
            observer,
            options.trace
        ).identified(by: planned.explained.calls, parameters: options.parameters)
        let usesEventTime = draft.inputs.contains { $0.reference.watermark != nil }
        let readsViews = draft.followsViews
        let view = self.text.view.map {
            var view = ViewStreamOptions(
                freshness: $0.freshness,
                expiresRows: $0.retain != nil,
                timedSources: planned.timedSources,
                requests: options.streaming.catchUps
            )
            (view.alarmCount, view.lastingWarning) = (planned.alarmCount, planned.clockWarning)
            view.tableNumbers = planned.tableNumbers
            view.isWokenByInput =
                planned.readsOnlyViews && !planned.followsClock && planned.timedSources.isEmpty && $0.retain == nil
            if let inputs = planned.inputs {
                (view.versionCount, view.inputVersion) = ({ inputs.versionCount }, inputs.version)
            }
            return view
        }
        let make: @Sendable (Int) throws(ConnectorError) -> StreamJob = { incarnation throws(ConnectorError) in
            try launch.job(stream, endpoints(), distribution, incarnation: incarnation) {
                ($0.view, $0.usesEventTime, $0.readsViews) = (view, usesEventTime, readsViews)
            }
        }
        let driver: RestartingStream
        do { driver = RestartingStream(try make(1), note: warn, make: make) } catch {
            let cause: QueryError.Cause = error.fault == .childLost ? .childLost : error.isOutage ? .transient : .query
            throw QueryError("job-failed", error.message, cause: cause)
        }
        observer.jobStarted(name) { driver.snapshot() }
        let summary = self.cancellation.running(driver.run) { driver.cancel() }
        observer.jobEnded(summary)
        return summary
    }

    private func resources(of name: String) throws(QueryError) -> StreamResources {
        let options = self.options
        let parallelism: Int
        do {
            parallelism = try options.streaming.parallelism(
                of: name,
                options.settings,
                // Each thread has its own connections, and a node may run hundreds of views.
                threadCount: self.text.view == nil ? options.threadCount : options.settings.parallelism ?? 1
            )
        } catch {
            throw QueryError("job-failed", error.message)
        }
        return StreamResources(
            parallelism: parallelism,
            threadCount: (parallelism - 1) / min(options.settings.workerCount ?? 1, parallelism) + 1,
            memoryBytes: Int64(options.plannerOptions(processCount: 1).memoryBytes),
            tableBytes: options.tableBytes,
            spillDirectory: options.spillDirectory,
            hasCheckpoints: options.streaming.stateDirectory != nil
        )
    }

    /// Returns the settings for distributing a stream over worker processes, or nil if it runs in this process.
    private func distribution(
        _ planned: any PlannedStream,
        _ draft: JobDraft,
        _ resources: StreamResources,
        note: @escaping @Sendable (String) -> Void
    ) throws(QueryError) -> StreamDistribution? {
        let processCount = min(self.options.settings.workerCount ?? 1, resources.parallelism)
        guard processCount > 1 else { return nil }
        guard !draft.followsViews else {
            throw QueryError(
                "unsupported",
                "a stream that reads a materialized view runs in one process",
                help: "submit it with --workers 1"
            )
        }
        if WorkerPlan.tableBytes(of: draft) > WorkerPlan.tableBytesLimit { throw WorkerPlan.tablesTooLarge }
        var description = self.request.description(ofJob: planned.explained.name)
        description.plan = WorkerPlan.encoded(
            draft,
            text: self.text,
            digest: WorkerPlan.digest(of: planned.explained),
            stream: WorkerPlan.Stream(
                settings: draft.settings,
                hasCheckpoints: resources.hasCheckpoints,
                generation: planned.generation
            )
        )
        (description.parallelism, description.threadCount) = (resources.parallelism, resources.threadCount)
        (description.memoryBytes, description.tableBytes) = (resources.memoryBytes, resources.tableBytes)
        let (cluster, scratch) = (self.options.streamCluster, resources.spillDirectory)
        return StreamDistribution(description, processCount: processCount, on: cluster, scratch: scratch, note: note)
    }
}

extension QueryText {
    func warning(_ warning: QueryError, at offset: Int) -> Diagnostic {
        let range = warning.range ?? offset..<offset
        let place = SourceRange(start: range.lowerBound, end: range.upperBound)
        return Diagnostic(.warning, warning.code, warning.message, help: warning.help, at: place)
    }

    /// Converts a stream's error message, which its operators may already have rendered, to a query failure.
    fileprivate func failure(ofStream message: String) -> QueryFailure? {
        guard message.hasPrefix(self.source.name + ":") else { return nil }
        return QueryFailure(text: message, diagnostic: nil, isRefusal: false)
    }
}
