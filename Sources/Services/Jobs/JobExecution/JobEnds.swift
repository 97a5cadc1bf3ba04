internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import FluentSyntax
internal import JobPlan
internal import Platform
internal import WorkerService

/// A batch job's source and sinks, which the coordinating process uses to list splits and to prepare, commit or abort
/// output.
///
/// Each operation returns its result as an input for ``BatchCoordinator``.
struct JobEnds: Sendable {
    let work: BatchWork

    /// The callback that receives non-fatal warnings.
    let note: @Sendable (String) -> Void

    /// The retries that the workers report.
    let retries = RetryBoard()

    var sight: RecordExcerpt { RecordExcerpt(self.work.mapReduce.map { [$0.endpoints.source] } ?? []) }

    private var inputSummary: String {
        switch self.work.kind {
        case .mapReduce(_, let endpoints): endpoints.source.summary
        case .graph(let job): job.inputSummary
        }
    }

    /// The sinks for the job's results, excluding the dead-letter sink.
    private var resultSinks: [any Sink] { self.work.mapReduce.map { [$0.endpoints.sink] } ?? self.work.sinks }
    private var outputSummary: String { self.resultSinks.map(\.summary).joined(separator: ", ") }

    /// Returns the settings for the coordinator, given the number of worker processes or nil if there are none.
    func coordination(_ base: CoordinationConfiguration = .init(), workerCount: Int?) -> CoordinationConfiguration {
        var coordination = base
        let isGraph = self.work.graph != nil
        coordination.shuffle = workerCount != nil || isGraph ? .stored : .pipelined
        coordination.workerCount = workerCount ?? 1
        coordination.isRepeatable = self.work.isRepeatable
        coordination.keepsOrderOfSingleReaders = isGraph
        // A single-process job cannot lose shuffle output, so each reader needs to produce only one output.
        if workerCount == nil { coordination.outputWeightBytes = .max }
        return coordination
    }

    /// The target size of a split, small enough to balance the load across threads and large enough to keep the
    /// overhead low.
    private static let splitBytes: Int64 = 16 << 20

    /// A function that returns the workers that must read a split of a stage, or nil if any may.
    typealias Places = (Split, _ stage: Int) -> Set<Int>?

    /// Lists the splits of all stages, and passes them to `place`.
    func listSplits(
        place: ([Split]) -> Places? = { _ in nil },
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) -> (splits: ListedSplits, input: BatchCoordinator.Input) {
        var stages: [(stage: Int, splits: [Split])] = []
        do {
            for stage in self.work.stages.indices where self.work.stages[stage].readsSplits {
                stages.append((stage, try self.splits(ofStage: stage, isCancelled: isCancelled)))
            }
        } catch {
            return (ListedSplits(), .preparationFailed(error))
        }
        // A stage without splits still produces one output, which may hold an aggregate over no rows.
        let placeholders = stages.filter { self.work.graph != nil && $0.splits.isEmpty }.map { stage, _ in
            let id = SplitID(stage: stage, position: SplitID.placeholderPosition)
            return Split(id: id, resource: self.work.stages[stage].title, start: 0, end: nil, weightBytes: 0)
        }
        let places = place(stages.flatMap(\.splits))
        var descriptors = placeholders.map { SplitDescriptor(id: $0.id, weightBytes: 0, stage: $0.id.stage) }
        for (stage, splits) in stages {
            descriptors += splits.map { split in
                let weight = max(split.weightBytes, 0)
                return SplitDescriptor(
                    id: split.id,
                    weightBytes: weight,
                    places: places?(split, stage),
                    stage: stage,
                    isRemote: split.version != nil
                )
            }
        }
        return (ListedSplits(stages.flatMap(\.splits), placeholders: placeholders), .splitsEnumerated(descriptors))
    }

    private func splits(ofStage stage: Int, isCancelled: @escaping @Sendable () -> Bool) throws(JobFailure) -> [Split] {
        switch self.work.kind {
        case .graph(let job):
            guard !isCancelled() else { return [] }
            return try job.splits(ofStage: stage)
        case .mapReduce(let job, let endpoints):
            do throws(ConnectorError) {
                let listed = try endpoints.source.enumerateSplits(
                    framing: job.listingFraming,
                    targetBytes: Self.splitBytes,
                    noting: self.note
                )
                let splits = job.tableParts == nil ? listed : TableParts.withWholeTables(listed)
                try endpoints.source.capabilities.inference?.infer(splits, isCancelled: isCancelled, noting: self.note)
                return splits
            } catch {
                throw JobFailure(error)
            }
        }
    }

    func prepareSinks(sparing splits: ListedSplits) -> BatchCoordinator.Input {
        do {
            for sink in self.work.sinks { try sink.checkSpares(splits.resources.map(NodePath.path)) }
            for sink in self.work.sinks { try sink.prepare() }
            return .sinksPrepared
        } catch {
            return .preparationFailed(JobFailure(error))
        }
    }

    /// Commits the output of the given attempts to their stages' sinks, along with the dead letters in `outputs`.
    ///
    /// If one sink fails to commit, the coordinator aborts all of them. Nothing is committed if the job's `counters`
    /// exceed a limit.
    func commitSinks(
        _ outputs: [SubtaskAttempt: SubtaskOutput],
        of attempts: [SubtaskAttempt],
        counters: JobCounters
    ) -> BatchCoordinator.Input {
        do { _ = try counters.values() } catch { return .commitFailed(JobFailure(.userError, message: error.message)) }
        var committed: [String] = []
        do {
            try BatchAttempt.current?.willCommit(tickets: self.work.sinks.compactMap(\.ticket))
            if let deadLetters = self.work.mapReduce?.endpoints.deadLetters {
                let ordered = outputs.sorted { $0.key.subtask.index < $1.key.subtask.index }
                try deadLetters.commit(Self.numbered(ordered.flatMap(\.value.deadLetterParts)))
            }
            for (index, sink) in self.resultSinks.enumerated() {
                let writers = attempts.filter { self.work.stages[$0.subtask.stage.rawValue].sink == index }
                try ConnectorCaller.naming(output: "\(index)") { () throws(ConnectorError) in
                    try sink.commit(writers.flatMap { outputs[$0]?.parts ?? [] })
                }
                committed.append(sink.summary)
            }
            return .sinksCommitted
        } catch {
            guard !committed.isEmpty else { return .commitFailed(JobFailure(error)) }
            let message =
                "\(error.message); the output to \(committed.joined(separator: ", ")) was already committed, and remains "
                + "unless it consists of new files"
            return .commitFailed(
                JobFailure(ConnectorError(error.domain, retry: error.retry, message, cause: error.cause))
            )
        }
    }

    /// Drops empty dead-letter part files, which are the common case, and renumbers the rest from 0.
    ///
    /// At least one part is kept, so that the sink is still committed.
    private static func numbered(_ parts: [SinkPart]) -> [SinkPart] {
        let parts = parts.sorted { $0.partition < $1.partition }
        let filled = parts.filter { $0.bytes > 0 }
        return (filled.isEmpty ? Array(parts.prefix(1)) : filled).enumerated().map { index, part in
            SinkPart(partition: index, attempt: part.attempt, bytes: part.bytes, token: part.token)
        }
    }

    func abortSinks() -> BatchCoordinator.Input {
        for sink in self.work.sinks { sink.abort() }
        return .sinksAborted
    }

    /// Returns the job's summary.
    ///
    /// `failure` is the last failure, which is ignored if the job finished anyway.
    func summary(
        of id: JobID,
        state: JobState,
        failure: JobFailure?,
        outputs: [SubtaskAttempt: SubtaskOutput],
        metrics all: BatchMetrics,
        counters: JobCounters,
        elapsed: Duration
    ) -> JobSummary {
        let metrics = all.totals
        let ordered = outputs.sorted { $0.key.subtask.index < $1.key.subtask.index }
        var examples = RejectedExamples()
        for record in ordered.flatMap(\.value.rejectedExamples) { examples.add(record) }
        let failure = state == .finished ? nil : failure
        var summary = JobSummary(
            id: id,
            name: self.work.name,
            state: state,
            failure: failure?.message ?? "",
            isReaderGone: failure?.cause == .readerGone,
            input: self.inputSummary,
            output: self.outputSummary,
            inputBytes: metrics.inputBytes,
            inputRecords: metrics.inputRecords,
            mappedPairs: metrics.mappedPairs,
            shuffledRows: metrics.shuffledRows,
            shuffledBytes: metrics.shuffledBytes,
            reducedKeys: metrics.reducedKeys,
            outputRecords: metrics.outputRecords,
            outputBytes: ordered.flatMap(\.value.parts).reduce(0) { $0 + $1.bytes },
            spilledBytes: metrics.spilledBytes,
            spilledRuns: metrics.spilledRuns,
            rejectedRecords: metrics.rejectedRecords,
            rejectedExamples: examples.records.map { FailureText.text(of: $0, self.sight) },
            counters: state == .finished ? (try? counters.values()) ?? [:] : [:],
            elapsed: elapsed
        )
        if all.stages.count == self.work.stages.count {
            summary.operators = BatchMeter().operators(all, of: self.work.stages, isGraph: true)
        }
        summary.isOutage = failure?.isOutage == true
        summary.fault = failure?.fault
        return summary
    }

    /// Returns the job's progress.
    ///
    /// If a `meter` is given, the result includes the live status for display.
    func snapshot(
        of coordinator: BatchCoordinator,
        totalBytes: Int64,
        metrics: BatchMetrics,
        meter: BatchMeter?,
        elapsed: Duration
    ) -> JobSnapshot {
        let (progress, totals) = (coordinator.progress, metrics.totals)
        var snapshot = JobSnapshot(
            id: coordinator.job,
            name: self.work.name,
            state: coordinator.state,
            totalBytes: totalBytes,
            metrics: totals,
            progress: progress,
            elapsed: elapsed
        )
        guard let meter else { return snapshot }
        var status = BatchStatus(job: self.work.name, state: coordinator.state.rawValue)
        status.input = self.inputSummary
        status.output = self.outputSummary
        status.writtenAt = SystemWallClock().millisecondsSince1970
        status.elapsedMilliseconds = elapsed.milliseconds
        status.splitCount = Int64(progress.splitCount)
        status.finishedSplitCount = Int64(progress.finishedSplitCount)
        status.totalBytes = totalBytes
        status.inputBytes = totals.inputBytes
        status.inputRecords = totals.inputRecords
        status.outputRecords = totals.outputRecords
        status.inputPerSecond = meter.stages.perSecond(\.inputRecords)
        status.inputBytesPerSecond = meter.stages.perSecond(\.inputBytes)
        status.outputPerSecond = meter.stages.perSecond(\.outputRecords)
        status.spilledBytes = totals.spilledBytes
        status.rejectedRecords = totals.rejectedRecords
        status.restartCount = Int64(progress.restartCount)
        status.operators = meter.operators(metrics, of: self.work.stages, isGraph: self.work.graph != nil)
        status.retryProblem = self.retries.problem
        snapshot.batch = status
        return snapshot
    }
}
