package import JobsCore
package import CoreTypes
internal import WorkerService

/// The result and metrics of a job that has ended.
package struct JobSummary: Sendable {
    package let id: JobID
    package let name: String
    package let state: JobState

    /// The failure message, ready for display, or an empty string if the job did not fail.
    ///
    /// It includes the source line if one of the program's functions caused the failure.
    package let failure: String

    /// Whether the job failed because the process reading its output exited early, as `head` does.
    package let isReaderGone: Bool

    /// A description of the input, such as file patterns.
    ///
    /// `output` describes the output, such as a path.
    package let input: String
    package let output: String

    /// The number of input bytes read, as stored on disk.
    package let inputBytes: Int64
    package let inputRecords: Int64

    /// The number of key-value pairs that the map function emitted.
    package let mappedPairs: Int64

    /// The number of rows that went through the shuffle, which is lower than the number of emitted pairs if a combiner
    /// was used.
    package let shuffledRows: Int64
    package let shuffledBytes: Int64
    package let reducedKeys: Int64
    package let outputRecords: Int64
    package let outputBytes: Int64

    /// The total size of the sorted runs that were spilled to disk.
    ///
    /// `spilledRuns` is the number of those runs.
    package let spilledBytes: Int64
    package let spilledRuns: Int64

    /// The number of records skipped under the error policies `skip` and `dead-letter`.
    ///
    /// `rejectedExamples` holds the position and reason of the first five.
    package let rejectedRecords: Int64
    package let rejectedExamples: [String]

    /// The values of the counters that the job's functions incremented, which are empty unless the job has finished.
    package let counters: [String: Int64]
    package let elapsed: Duration

    /// The final status of each stage of a batch job.
    package var operators: [OperatorStatus] = []

    /// Whether the job failed because an external system is unavailable.
    package var isOutage = false
    package var hasRestartedSubtasks = false

    /// Whether the cause is a ``ResumeRefusal``.
    package var isRefusal = false
    package var fault: JobFault?

    /// The stream-specific metrics, or nil for a batch job.
    package var stream: StreamMetrics?

    package init(
        id: JobID,
        name: String,
        state: JobState,
        failure: String,
        isReaderGone: Bool = false,
        input: String,
        output: String,
        inputBytes: Int64 = 0,
        inputRecords: Int64 = 0,
        mappedPairs: Int64 = 0,
        shuffledRows: Int64 = 0,
        shuffledBytes: Int64 = 0,
        reducedKeys: Int64 = 0,
        outputRecords: Int64 = 0,
        outputBytes: Int64 = 0,
        spilledBytes: Int64 = 0,
        spilledRuns: Int64 = 0,
        rejectedRecords: Int64 = 0,
        rejectedExamples: [String] = [],
        counters: [String: Int64] = [:],
        elapsed: Duration,
        stream: StreamMetrics? = nil
    ) {
        self.id = id
        self.name = name
        self.state = state
        self.failure = failure
        self.isReaderGone = isReaderGone
        self.input = input
        self.output = output
        self.inputBytes = inputBytes
        self.inputRecords = inputRecords
        self.mappedPairs = mappedPairs
        self.shuffledRows = shuffledRows
        self.shuffledBytes = shuffledBytes
        self.reducedKeys = reducedKeys
        self.outputRecords = outputRecords
        self.outputBytes = outputBytes
        self.spilledBytes = spilledBytes
        self.spilledRuns = spilledRuns
        self.rejectedRecords = rejectedRecords
        self.rejectedExamples = rejectedExamples
        self.counters = counters
        self.elapsed = elapsed
        self.stream = stream
    }
}

/// The progress of a running job.
package struct JobSnapshot: Sendable {
    package let id: JobID
    package let name: String
    package let state: JobState

    /// The total size of all splits on disk.
    ///
    /// `inputBytes` is the number of bytes read so far.
    package let totalBytes: Int64
    package let inputBytes: Int64
    package let inputRecords: Int64
    package let mappedPairs: Int64
    package let reducedKeys: Int64
    package let outputRecords: Int64
    package let spilledBytes: Int64
    package let progress: JobProgress
    package let elapsed: Duration

    /// The detailed status of a graph job or distributed batch job, or nil for other jobs.
    package var batch: BatchStatus?

    /// The stream-specific metrics, or nil for a batch job.
    package var stream: StreamMetrics?
}

extension JobSnapshot {
    /// Creates a snapshot of a job that runs in another process and reports its metrics only when it ends.
    package init(id: JobID, name: String, state: JobState, elapsed: Duration) {
        self.init(
            id: id,
            name: name,
            state: state,
            totalBytes: 0,
            metrics: WorkMetrics.sum(of: []),
            progress: .none,
            elapsed: elapsed
        )
    }

    init(
        id: JobID,
        name: String,
        state: JobState,
        totalBytes: Int64,
        metrics: WorkMetrics,
        progress: JobProgress,
        elapsed: Duration
    ) {
        self.init(
            id: id,
            name: name,
            state: state,
            totalBytes: totalBytes,
            inputBytes: metrics.inputBytes,
            inputRecords: metrics.inputRecords,
            mappedPairs: metrics.mappedPairs,
            reducedKeys: metrics.reducedKeys,
            outputRecords: metrics.outputRecords,
            spilledBytes: metrics.spilledBytes,
            progress: progress,
            elapsed: elapsed
        )
    }
}

extension JobSummary {
    package var health: JobHealth {
        guard self.state != .failed else { return JobHealth([.init(.failed, .problem, self.failure)]) }
        if let status = self.stream?.status { return JobHealth(streams: [status], now: status.writtenAt ?? 0) }
        var batch = BatchStatus(job: self.name, state: self.state.rawValue)
        (batch.inputRecords, batch.rejectedRecords) = (self.inputRecords, self.rejectedRecords)
        return JobHealth(batches: [batch], now: 0)
    }
}
