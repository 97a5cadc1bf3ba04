package import JobsCore
package import Storage
internal import WorkerService

/// The command-line options for running a stream.
package struct StreamOptions: Sendable {
    /// The checkpoint store, or nil to take no checkpoints.
    package var store: (any CheckpointStore)?

    /// The directory that holds the checkpoint store and undelivered output.
    package var stateDirectory: String?

    /// The places of the state that the workers have written, if the stream runs on a cluster.
    var locator: ShareLocator?
    package var checkpoints = CheckpointCoordinator.Configuration()

    var script: (any StreamScript)?
    var sampled: SampledStreams?

    /// The checkpoint interval that the user has set, in milliseconds.
    var requestedInterval: Int64?

    /// Whether the stream resumes from the newest readable checkpoint.
    package var resumes = false

    /// A checkpoint in another store from which the stream starts.
    ///
    /// If it is set, ``store`` is empty.
    package var beginning: (store: any CheckpointStore, number: Int64)?

    /// Whether the newest checkpoint is the savepoint of another run, whose sinks this run takes over.
    var takesOver = false

    /// The idle timeout in milliseconds, after which a stream without input stops, or nil for no timeout.
    package var untilIdle: Int64?

    /// Whether all windows fire when the stream is stopped, as if event time had reached its end.
    package var drains = false

    /// The record of the program's batch jobs, which every checkpoint includes.
    var batches: BatchRecorder?

    /// Returns whether the start is retried during an outage, which it is not if an address may simply be wrong.
    var waitsForOutages: @Sendable () -> Bool = { false }

    /// Whether the run only processes the in-flight records of its checkpoint, and then stops with a savepoint.
    package var onlyAligns = false

    /// Returns whether any upstream job in the same program is still running.
    package var hasUpstream: @Sendable () -> Bool = { false }

    /// Returns whether all jobs of the program were asked to stop.
    package var isProgramStopping: @Sendable () -> Bool = { true }

    /// Whether checkpointed state that no longer maps to an operator of the job may be dropped.
    package var allowsDrop = false

    /// Whether state is kept although the definitions that computed it have changed.
    var keepsState: Bool = false

    /// Whether a stream without a checkpoint may start although another run has written its sinks.
    var startsOver: Bool = false

    var identity: StreamIdentity = StreamIdentity()
    var origin: RunOrigin?
    var ownJob: OwnJob?

    /// The number by which sinks refer to this run, unless it has a job in a cluster or a ``StoredIdentity``.
    var writer: Int64 = 1

    /// The ``RunOrigin/hash(of:)`` of the program's parameters.
    var parameterHash: UInt64 = 0

    /// Whether a source is a materialized view, each of whose checkpoints is one transaction.
    package var readsViews = false

    /// Whether the stream may deliver output that might already have been delivered.
    package var allowsDuplicates = false

    /// The callback that receives warnings while the stream runs.
    package var warn: @Sendable (String) -> Void = { _ in }

    /// The callback that receives the warnings that `--quiet` does not suppress, or nil to use ``warn``.
    package var warnOfWrongResults: (@Sendable (String) -> Void)?

    /// The callback that receives a predicate about the stream, for a fact that needs no action.
    var inform: @Sendable (String) -> Void = { _ in }

    /// A warning that was determined before the run started.
    package var note: String?

    /// Whether a source has a watermark, without which no split can hold back event time.
    package var usesEventTime = true

    /// The settings of the materialized view that the stream maintains, if any.
    package var view: ViewStreamOptions?

    /// Returns the least interval between early checkpoints that the manager of the job allows.
    package var leastInterval: @Sendable () -> Int64 = { 0 }

    package init() {}
}

/// The metrics of a running stream, in addition to those that every job has.
package struct StreamMetrics: Hashable, Sendable {
    package var status = StreamStatus()

    /// The number of window results emitted, counted per key and window.
    package var firings: Int64 = 0

    /// The size of the state in memory.
    ///
    /// `stateDiskBytes` is the size of the windows on disk.
    package var stateBytes: Int64 = 0
    package var stateDiskBytes: Int64 = 0
    package var stateKeys: Int64 = 0
    package var completedCheckpoints: Int64 = 0
    package var abandonedCheckpoints: Int64 = 0

    /// The reason why the last abandoned checkpoint failed.
    package var checkpointProblem: String?

    /// A warning about the run, such as a damaged checkpoint that was found on resuming.
    package var note: String?

    package init() {}
}
