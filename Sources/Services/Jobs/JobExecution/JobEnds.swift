internal import ConnectorKit
internal import JobsCore
internal import CoreTypes
internal import Engine
internal import JobPlan
internal import WorkerService

/// A batch job's source and sinks, which the coordinating process uses to list splits and to prepare, commit or abort
/// output.
///
/// Each operation returns its result as an input for ``BatchCoordinator``.
struct JobEnds: Sendable {
    let job: CompiledJob
    let endpoints: WorkerEndpoints

    /// The callback that receives non-fatal warnings.
    let note: @Sendable (String) -> Void

    var sight: RecordExcerpt { RecordExcerpt([self.endpoints.source]) }

    /// The target size of a split, small enough to keep all threads busy to the end and large enough to keep the
    /// overhead low.
    private static let splitBytes: Int64 = 16 << 20

    /// Lists the splits of the source.
    ///
    /// `places` returns the workers that can read a split, or nil if all can.
    func listSplits(
        places: (SplitID) -> Set<Int>? = { _ in nil },
        isCancelled: @escaping @Sendable () -> Bool = { false }
    ) -> (splits: ListedSplits, input: BatchCoordinator.Input) {
        do {
            let listed = try self.endpoints.source.enumerateSplits(
                framing: self.job.listingFraming,
                targetBytes: Self.splitBytes,
                noting: self.note
            )
            let splits = self.job.tableParts == nil ? listed : TableParts.withWholeTables(listed)
            try (self.endpoints.source as? InferringSource)?.infer(splits, isCancelled: isCancelled, noting: self.note)
            let descriptors = splits.map { split in
                SplitDescriptor(id: split.id, weightBytes: max(split.weightBytes, 0), places: places(split.id))
            }
            return (ListedSplits(splits), .splitsEnumerated(descriptors))
        } catch {
            return (ListedSplits(), .preparationFailed(JobFailure(error)))
        }
    }

    func prepareSinks(sparing splits: ListedSplits) -> BatchCoordinator.Input {
        do {
            let resources = splits.resources
            try self.endpoints.sink.checkSpares(resources)
            try self.endpoints.deadLetters?.checkSpares(resources)
            try self.endpoints.sink.prepare()
            try self.endpoints.deadLetters?.prepare()
            return .sinksPrepared
        } catch {
            return .preparationFailed(JobFailure(error))
        }
    }

    /// Commits the output of the given last-stage attempts, and the dead letters of all `outputs`.
    func commitSinks(
        _ outputs: [SubtaskAttempt: SubtaskOutput],
        of attempts: [SubtaskAttempt]
    ) -> BatchCoordinator.Input {
        let committed = Set(attempts)
        let ordered = outputs.sorted { $0.key.subtask.index < $1.key.subtask.index }
        let parts = ordered.filter { committed.contains($0.key) }.flatMap(\.value.parts)
        do {
            try self.endpoints.deadLetters?.commit(Self.numbered(ordered.flatMap(\.value.deadLetterParts)))
            try self.endpoints.sink.commit(parts)
            return .sinksCommitted
        } catch {
            return .commitFailed(JobFailure(error))
        }
    }

    /// Drops the empty dead letter parts, which are the majority, and renumbers the others from 0.
    ///
    /// At least one part is kept, so that the sink is committed.
    private static func numbered(_ parts: [SinkPart]) -> [SinkPart] {
        let parts = parts.sorted { $0.partition < $1.partition }
        let filled = parts.filter { $0.bytes > 0 }
        return (filled.isEmpty ? Array(parts.prefix(1)) : filled).enumerated().map { index, part in
            SinkPart(partition: index, attempt: part.attempt, bytes: part.bytes, token: part.token)
        }
    }

    func abortSinks() -> BatchCoordinator.Input {
        self.endpoints.sink.abort()
        self.endpoints.deadLetters?.abort()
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
        metrics: WorkMetrics,
        elapsed: Duration
    ) -> JobSummary {
        let ordered = outputs.sorted { $0.key.subtask.index < $1.key.subtask.index }
        var examples = RejectedExamples()
        for record in ordered.flatMap(\.value.rejectedExamples) { examples.add(record) }
        let failure = state == .finished ? nil : failure
        return JobSummary(
            id: id,
            name: self.job.graph.name,
            state: state,
            failure: failure?.message ?? "",
            isReaderGone: failure?.cause == .readerGone,
            input: self.endpoints.source.summary,
            output: self.endpoints.sink.summary,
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
            elapsed: elapsed
        )
    }
}
