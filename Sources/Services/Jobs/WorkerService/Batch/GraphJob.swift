package import ConnectorKit
package import CoreTypes
package import Engine
package import JobsCore
internal import Locks
package import WireFormat

/// A batch job whose stages form a directed acyclic graph, such as a SQL query.
///
/// Every edge is blocking: a stage starts when all of its inputs are complete. Stages run one at a time in index order,
/// except that a stage whose output was lost may run again while a later stage continues. Each process creates its own
/// instance, and all instances must have the same stages.
package protocol GraphJob: Sendable {
    var name: String { get }

    /// The job's stages.
    ///
    /// The list is never empty.
    ///
    /// The job has finished when all terminal stages have finished.
    var stages: [StageShape] { get }

    /// Whether a recomputed output is interchangeable with the lost one, channel by channel.
    ///
    /// This requires deterministic partitioning, in which a row's channel depends only on the row, and not on the
    /// reader, the arrival order or the grouping of splits into outputs. If this property is false, any failure
    /// restarts all stages.
    var isRepeatable: Bool { get }

    /// A description of the input, such as file patterns.
    var inputSummary: String { get }

    /// The memory that one stage may use for batches that are in transit between processes.
    var exchangeBytes: Int64 { get }

    /// The memory budget of this process, a part of which is used to read remote files ahead.
    var memoryBytes: Int64 { get }

    /// The sinks, which are committed or aborted together at the end of the job.
    ///
    /// Stages that write to the same sink must use different partitions. In a worker process, these are the sinks that
    /// were opened with the sink tickets in the job description.
    var sinks: [any Sink] { get }

    /// The collector of the warnings about the job's data, which workers forward to the managing process.
    var warnings: DataWarnings? { get }

    /// Lists the splits of a stage that reads splits.
    ///
    /// Only the managing process calls this method, once per stage and before any stage starts. Each split's ID
    /// consists of the stage and a distinct position, which must not be negative.
    func splits(ofStage stage: Int) throws(JobFailure) -> [Split]

    /// Returns the bytes that tell the workers how to run a stage, or nothing if it needs none.
    ///
    /// The managing process calls this whenever subtasks of a stage with inputs start. `summaries` has those of the
    /// stored outputs of each input stage, and `previous` is the stage's last directive in this run.
    func directive(forStage stage: Int, summaries: [Int: [[UInt8]]], previous: [UInt8]?) throws(JobFailure) -> [UInt8]

    /// Returns the channels of an input stage's stored outputs that each subtask of a stage receives.
    ///
    /// Each producing stage numbers its channels from 0 up to but excluding ``ChannelWriter/channelLimit``. A channel
    /// that several subtasks list is broadcast, and each of them receives its own copy.
    func channels(ofStage stage: Int, directive: [UInt8]) -> ChannelMap

    /// Creates the task for an attempt.
    ///
    /// This is called on the thread that will run the task.
    func makeTask(_ attempt: SubtaskAttempt, context: StageContext) throws(JobFailure) -> any StageTask

    /// Frees the rows that a stage has kept in memory for its consumers.
    ///
    /// This method is called only if the job runs in one process, once for each stage that has consumers. The call
    /// happens before the stage that follows its last consumer starts, or otherwise when the job ends for any reason.
    func release(stage: Int)
}

/// A function from the index of a subtask and one of its input stages to the channels that it receives.
package typealias ChannelMap = (_ subtask: Int, _ producer: Int) -> [Int]

extension GraphJob {
    package func directive(forStage stage: Int, summaries: [Int: [[UInt8]]], previous: [UInt8]?) -> [UInt8] { [] }

    package var memoryBytes: Int64 { 8 * self.exchangeBytes }
}

/// The work that one subtask attempt performs in a ``GraphJob``.
///
/// ## Order of calls
///
/// 1. `receive` is called for each batch of stored input, and then `endInput` once, even if the stage has no inputs.
/// 2. In a stage that reads splits, `open` is called for each assigned split, followed by `step` until it returns
///    false. In any other stage, `step` is called until it returns false.
/// 3. `flush` is called once, and then `finish`.
///
/// `discard` replaces the remaining calls after a failure or a cancellation.
///
/// ## Readers with consumers
///
/// The outputs of a stage that reads splits and has consumers are identified by their splits, so that any reader can
/// recompute a lost output. Step 3 therefore differs for such a stage:
///
/// - `flush` is called after each group of splits, and more splits may follow. What the task emits for a group must
///   depend only on those splits and on the stage's inputs. A reader that is assigned no split is not flushed.
/// - The stage as a whole is flushed at least once. If it has no splits, one reader is flushed without any `open`, so a
///   partial aggregate over no rows reaches the consumers.
/// - A reader is flushed at most once if the job runs in one process, or if it is the only reader of its stage.
///
/// The only reader of a stage, with or without consumers, receives the splits in the order in which they were listed.
///
/// Isolation: one thread, which may run other tasks between calls. A call may therefore block only for work that
/// another thread completes within a single call.
package protocol StageTask: AnyObject {
    /// Takes ownership of a batch of stored input.
    ///
    /// The batches of all inputs are interleaved, so their rows must identify their edge. Order is preserved only
    /// within one channel of one output.
    func receive(_ batch: RecordBatch) throws(JobFailure)

    func endInput() throws(JobFailure)

    /// Starts reading a split.
    ///
    /// `position` is the position in the ID that ``GraphJob/splits(ofStage:)`` gave it.
    func open(_ split: Split, position: Int) throws(JobFailure)

    /// Does a few milliseconds of work, and returns false once the open split, or the input of a stage without splits,
    /// has been processed completely.
    func step() throws(JobFailure) -> Bool

    /// Emits all rows that the task is still buffering.
    func flush() throws(JobFailure)

    /// Returns a summary of the rows since the last call, which follows each flush in a stage with consumers.
    func takeSummary() throws(JobFailure) -> [UInt8]

    /// Ends the task and returns the parts that it has written to its sink.
    ///
    /// The task must not emit rows for its consumers here.
    func finish() throws(JobFailure) -> [SinkPart]

    /// Abandons the task and removes what it has written to its sink.
    func discard()
}

extension StageTask {
    package func takeSummary() -> [UInt8] { [] }
}

/// The services that a worker provides to a ``StageTask``.
package struct StageContext {
    /// A function that returns whether the attempt must stop.
    ///
    /// Once it has returned true, the task may return early or throw any failure, because its results are discarded.
    package let isCancelled: @Sendable () -> Bool

    /// The sink that the stage writes to, or nil if there is none.
    ///
    /// It may be a relay to the managing process.
    package let sink: (any Sink)?

    /// Whether the data between stages is stored in files.
    ///
    /// If not, the job runs in one process, attempts are never retried, and the job keeps its intermediate rows itself.
    package let storesEdges: Bool

    /// The writer for rows sent to downstream stages, or nil if intermediate data is not stored in files or the stage
    /// has no consumers.
    package let output: ChannelWriter?
    package let group: StageGroup
    package let counters: WorkerCounters

    /// The result of ``GraphJob/directive(forStage:summaries:previous:)`` for this attempt.
    package var directive: [UInt8] = []
}

/// The subtasks of a stage that start together in one process, which can share state such as a hash table.
///
/// One of them may fail or be cancelled while the others continue. Another task that finds the shared state incomplete
/// must then either complete it or report a transient failure.
package final class StageGroup: Sendable {
    /// The indexes of the subtasks, in ascending order.
    package let subtasks: [Int]
    private let values = Mutex<[ObjectIdentifier: any Sendable]>([:])

    init(subtasks: [Int]) {
        self.subtasks = subtasks
    }

    /// Returns the group's shared value of the given type.
    ///
    /// The first caller creates it with `make` while other callers wait.
    package func shared<Value: Sendable>(_ make: () -> Value) -> Value {
        self.values.withLock { values in
            if let known = values[ObjectIdentifier(Value.self)] as? Value { return known }
            let value = make()
            values[ObjectIdentifier(Value.self)] = value
            return value
        }
    }
}

extension SplitID {
    private static let positionBits = 32

    /// The position of the placeholder split that represents the input of a stage without splits.
    ///
    /// That split is never opened.
    package static let placeholderPosition = (1 << Self.positionBits) - 1

    /// Creates a job-wide unique ID for a split in a ``GraphJob``.
    package init(stage: Int, position: Int) {
        self.init(rawValue: stage << Self.positionBits | position)
    }

    /// The ``GraphJob`` stage that reads this split.
    package var stage: Int { self.rawValue >> Self.positionBits }

    /// The index of this split within its ``GraphJob`` stage.
    package var position: Int { self.rawValue & Self.placeholderPosition }
}

extension GraphJob {
    package var warnings: DataWarnings? { nil }
}
