package import DataService
package import Environment
package import JobExecution
package import JobsCore
internal import Platform
package import Telemetry

/// How a program is to be run in this process: what the command line says.
package struct RunOptions: Sendable {
    /// `-D name=value`: what `(param "name")` gives.
    package var parameters: [String: String] = [:]

    package var settings = RunSettings()

    /// Where its worker processes run; nil: on this machine.
    package var cluster: ClusterRunOptions?

    /// Overrides `:memory`.
    package var memoryBytes: Int64?

    /// What each table of a job may take before it spills; nil: its part of the job's memory.
    package var tableBytes: Int64?

    /// Earlier runs of the program, by the tickets of their sinks: what they wrote this one writes again.
    package var ownOutputs: Set<String> = []

    /// Off: lambdas run on the machine even where kernels could.
    package var kernelsEnabled = true

    /// Steps and bytes that one record may cost.
    package var recordSteps = 100_000_000
    package var recordMemoryBytes: Int?

    /// Where the spans of its jobs belong; nil: none are recorded.
    package var trace: SpanParent?

    /// How streams are run.
    package var streaming = StreamingOptions()

    /// The cluster that the program's `cluster:` and `raft:` forms act on; nil: none before it joins one.
    package var access: (any ClusterAccess)?

    /// The exact data of that cluster; nil: the program has its own.
    package var data: (any DataLog)?

    /// Whether that cluster runs the program's jobs, not this process.
    package var submitsJobs = false

    /// How the program joins a cluster; nil: it runs on one.
    package var joining: (any ClusterJoining)?

    /// What the program's top level tells as the time, and makes identifiers of.
    package var clock: any WallClock = SystemWallClock()
    package var entropy: any Entropy = SystemEntropy()

    /// Who runs the program's actors.
    package var actors = ActorHome.process

    /// Whether a program that isn't a job of its cluster ends the job that runs another version of its actors.
    package var replacesActors = false

    /// The one job that is meant; nil: the program runs as a whole.
    package var only: SubmittedJob?

    /// Supplies the streams to run instead of the program's forms, in the worker of a job whose manager evaluates them.
    var streamFeed: StreamFeed?

    /// Whether values of the top level are printed.
    package var showsValues = false

    /// Where spill files go; nil: `TMPDIR`, or `/var/tmp`.
    package var spillDirectory: String?

    /// Asked again and again while the program is evaluated: it is cancelled when nobody wants it any more.
    package var isWanted: @Sendable () -> Bool = { true }

    package init() {}
}

/// What the command line says about streams.
package struct StreamingOptions: Sendable {
    /// Where checkpoints live, a directory for each stream; nil: none are taken.
    package var stateDirectory: String?

    /// Milliseconds until a checkpoint that isn't complete is given up, and from the end of one to the next at least.
    package var checkpointTimeout: Int64 = 600_000
    package var minimumPause: Int64 = 0

    /// Milliseconds after which a checkpoint overtakes what is on its way between stages; the largest number: never.
    package var alignmentTimeout: Int64 = 10_000

    /// Is told of each checkpoint by its stream, number and digest when it is on the disk, and returns when it exists; nil:
    /// it exists then.
    package var agree: (@Sendable (_ stream: String, _ number: Int64, _ digest: UInt64) -> Void)?

    /// Checkpoints that are kept.
    package var retainedCheckpoints = 3

    /// Whether to go on from the newest checkpoint.
    package var resumes = false

    /// The directory of a checkpoint to begin from, `…/checkpoint-N`, or one with a directory of such for each stream; nil: none.
    package var beginning: String?

    /// Whether all windows are fired when a stream is stopped.
    package var drains = false

    /// Whether state that the program no longer has a use for may be dropped.
    package var allowsDrop = false

    /// Whether output that may have been delivered may be delivered again.
    package var allowsDuplicates = false

    package init() {}
}
