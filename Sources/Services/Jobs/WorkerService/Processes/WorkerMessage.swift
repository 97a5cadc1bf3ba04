package import ConnectorKit
package import Engine
package import JobsCore
package import CoreTypes
package import JobPlan

/// The static information that a worker process needs about its job.
package struct JobDescription: Hashable, Sendable {
    /// The program name that appears in diagnostics.
    ///
    /// `source` is the program text.
    package var sourceName = ""
    package var source: [UInt8] = []

    /// The name of the job within the program.
    ///
    /// `optionValues` holds its evaluated options.
    package var jobName = ""
    package var optionValues: [UInt8] = []
    package var parameters: [String: String] = [:]

    /// The rules of the time zones that the job may use.
    package var timeZones: [String: [UInt8]] = [:]

    /// The planning settings.
    ///
    /// They are the same on all workers, so that all of them build the same stages.
    package var parallelism = 1
    package var memoryBytes: Int64 = 0
    package var tableBytes: Int64?
    package var kernelsEnabled = true

    /// The step and memory limits for processing one record.
    package var recordSteps = 0
    package var recordMemoryBytes = 0

    /// The number of threads of each worker.
    package var threadCount = 1
    package var spillDirectory = ""

    /// The directory in which readers store their output.
    ///
    /// `outputKey` is the prefix of the file names.
    package var outputDirectory = ""
    package var outputKey = ""

    /// How long readers wait for space on a full disk.
    package var spaceMilliseconds: Int64 = 0

    /// The tickets that link the workers' sinks to the sinks that commit the output, by sink index.
    ///
    /// A sink that only the manager can write to has no ticket.
    package var sinkTickets: [Int: String] = [:]

    /// The information that a worker needs to build the same ``GraphJob`` as the manager, in a job-specific format.
    ///
    /// It is empty for other jobs.
    package var plan: [UInt8] = []

    /// Whether the stages of a graph adapt to summaries, which the workers of earlier releases cannot do.
    package var adapts = false

    package init() {}
}

/// A message from a job's manager to one of its workers.
package enum ManagerMessage: Hashable, Sendable {
    /// The first message.
    ///
    /// The reply is `ready` or `refused`.
    case job(JobDescription)
    /// Open this worker's exchange endpoint for a pipelined region, then reply with `opened`.
    case open(ExchangePlan, [SubtaskAttempt])
    case begin(RegionNumber)
    /// Read the given splits.
    ///
    /// `isWatched` means that a worker was lost while processing one of them, so this worker must report its position
    /// before
    /// each block.
    case assign([Split], to: SubtaskAttempt, isWatched: Bool)
    case noMoreSplits(SubtaskAttempt)
    /// Store the shuffle output produced since the previous `store` message, then reply with `stored`.
    case store(SubtaskAttempt)
    /// Stop these attempts.
    case cancel([SubtaskAttempt])
    /// Remove all stored output, which the job no longer needs.
    case removeOutputs
    /// A command for a worker that runs subtasks of a stream.
    case stream(StreamWorkerCommand)
}

/// A message from a worker to its job's manager.
package enum WorkerMessage: Hashable, Sendable {
    /// The first message, with the worker's identity and the address on which it accepts connections from other
    /// workers.
    case join(token: JobToken, worker: WorkerID, host: String, port: Int)
    /// The worker is ready to run the job, and has found the given shuffle outputs from earlier workers.
    case ready([StoredOutput])
    /// The worker cannot run the job for the given reason.
    case refused(String)
    case opened(RegionNumber)
    /// A report from a subtask.
    ///
    /// Only coordinator inputs that concern an attempt are allowed.
    case report(BatchCoordinator.Input)
    case stored(StoredOutput, by: SubtaskAttempt)
    /// A stored output cannot be read.
    case lost(ShuffleOutput.ID, JobFailure)
    /// A subtask is about to process a split from this byte offset.
    case reading(SplitID, from: Int64)
    case output(SubtaskAttempt, SubtaskResult)
    /// Records for a sink that only the manager can write to.
    case piece(RelayedPiece)
    /// The current metrics of the attempts whose metrics have changed since the last report.
    case metrics([SubtaskMetrics])
    /// A human-readable log message.
    case note(String)
    /// An event from a worker that runs subtasks of a stream.
    case stream(StreamWorkerEvent)
    case notice(Notice)

    /// A fact for the status of the job.
    package enum Notice: Hashable, Sendable {
        /// The worker is retrying a request to an external system for this reason.
        case retrying(String)
        case warning(HealthWarning)
        /// The next failure is an outage, which only a worker that sends no sections announces.
        case outage(String)
        /// The time in the job's functions by site, which only a worker that sends sections reports.
        case profile(FunctionProfile.Loads)
    }
}

/// The current metrics of an attempt.
package struct SubtaskMetrics: Hashable, Sendable {
    package let attempt: SubtaskAttempt
    package let metrics: WorkMetrics
}

/// The wire form of a ``SubtaskOutput``.
///
/// Rejected records are sent with their location and reason, but without their bytes.
package struct SubtaskResult: Hashable, Sendable {
    package struct Rejection: Hashable, Sendable {
        package let resource: String
        package let offset: Int64
        package let reason: String
    }

    package var parts: [SinkPart] = []
    package var deadLetterParts: [SinkPart] = []
    package var rejections: [Rejection] = []
    package var counters: JobCounters = JobCounters()

    package init() {}

    init(_ output: SubtaskOutput) {
        self.counters = output.counters
        self.parts = output.parts
        self.deadLetterParts = output.deadLetterParts
        self.rejections = output.rejectedExamples.map { Rejection($0) }
    }
}
