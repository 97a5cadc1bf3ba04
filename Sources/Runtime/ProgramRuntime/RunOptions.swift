internal import BackupStorage
package import DataService
package import Engine
package import Environment
package import JobExecution
package import JobsCore
internal import Platform
internal import QueryExecution
package import ServingService
package import Telemetry

/// The options for running a program in this process, as given on the command line.
package struct RunOptions: Sendable {
    /// The parameters from `-D name=value`, which `(param "name")` returns.
    package var parameters: [String: String] = [:]

    package var settings = RunSettings()

    /// The cluster on which worker processes run, or nil to run them on this machine.
    package var cluster: ClusterRunOptions?

    /// The function that follows a materialized view, or nil outside the jobs of a cluster.
    var viewFeeds: ProgramViews.Feeds?

    /// The workers of batch jobs, if they differ from those of streams.
    package var batchCluster: BatchCluster?

    /// The memory limit, which overrides `:memory`.
    package var memoryBytes: Int64?

    /// The memory limit for each of a job's in-memory tables before it spills, or nil to use a share of the job's
    /// memory.
    package var tableBytes: Int64?

    /// The tokens that identify output written by earlier runs of the program.
    ///
    /// This run may overwrite that output.
    package var ownOutputs: Set<String> = []

    /// Whether lambdas may be compiled to kernels.
    ///
    /// If false, all lambdas run on the virtual machine.
    package var kernelsEnabled = true

    /// The maximum number of evaluation steps for processing one record.
    ///
    /// `recordMemoryBytes` is the corresponding memory limit.
    package var recordSteps = 100_000_000
    package var recordMemoryBytes: Int?

    /// The parent of the jobs' spans, or nil to record none.
    package var trace: SpanParent?

    /// The options for streams.
    package var streaming = StreamingOptions()

    /// The directory of the program's own store, if it is not in the state directory.
    package var dataDirectory: String?

    /// The directory below which a program that becomes a seed keeps the data of its node.
    package var seedRoot: String?

    /// The cluster that the program's `cluster:` and `raft:` forms operate on, or nil if it has none until it joins
    /// one.
    package var access: (any ClusterAccess)?

    /// The transactional store of the program's cluster, or nil if the program has a local store.
    package var data: (any DataLog)?

    /// The services of the node that the program runs on, or nil if it does not run on a node.
    package var serving: ServingNodeService?

    /// Whether a service without `:tls` may listen on non-loopback interfaces when the program does not run on a node.
    package var allowsInsecureServices = false

    /// The transactional store that jobs use if this is a worker process of a node.
    ///
    /// `clusterJob` is the job that the worker belongs to.
    package var jobData: (any DataLog)?
    package var clusterJob: UInt64?

    /// The eventually consistent store of the program's cluster, or nil if the program has a local store.
    package var eventual: (any EventualStore)?

    /// Whether the program's jobs run on its cluster instead of in this process.
    package var submitsJobs = false

    /// The interface through which the program joins a cluster, or nil if it already runs on one.
    package var joining: (any ClusterJoining)?

    /// The clock for the program's top-level code.
    ///
    /// `entropy` is its source of random identifiers.
    package var clock: any WallClock = SystemWallClock()
    package var entropy: any Entropy = SystemEntropy()

    /// The location where the program's actors run.
    package var actors = ActorHome.process

    /// Whether to replace a cluster job that runs another version of the program's actors.
    ///
    /// This applies only if the program is not itself a cluster job.
    package var replacesActors = false

    /// A function that receives the reason if the actors in this process end with unhandled dead letters.
    package var reportDeadLetters: (@Sendable (String) -> Void)?

    /// The single job to run, or nil to run the whole program.
    package var only: SubmittedJob?

    /// The feed of streams to run instead of evaluating the program's forms.
    ///
    /// It is set in a worker process if the job's manager evaluates the forms.
    var streamFeed: StreamFeed?

    /// Whether the values of top-level forms are printed.
    package var showsValues = false

    /// The directory for spill files.
    ///
    /// If nil, `TMPDIR` or `/var/tmp` is used.
    package var spillDirectory: String?

    /// A function that is polled while the program is evaluated.
    ///
    /// The program is cancelled when it returns false.
    package var isWanted: @Sendable () -> Bool = { true }

    package init() {}
}

extension RunOptions {
    /// The parameter with the time in milliseconds since 1970 until which the streams of a job start unchecked.
    package static let duplicatesParameter = "weir.allow-duplicates-until"

    /// The time for which `--allow-duplicates` lasts on a cluster, so that a later restart notices another loss.
    private static let duplicatesMilliseconds: Int64 = 600_000

    package static var duplicatesDeadline: String {
        String(SystemWallClock().millisecondsSince1970 + Self.duplicatesMilliseconds)
    }

    /// Returns whether the value of ``duplicatesParameter`` is still in force.
    package static func allowsDuplicates(_ deadline: String?) -> Bool {
        SystemWallClock().millisecondsSince1970 < deadline.flatMap { Int64($0) } ?? 0
    }

    /// Sets the savepoint of a submitted program, unless `savepoint` is empty.
    package mutating func start(
        from savepoint: String,
        parameters: [String: String],
        _ runtime: RuntimeConfiguration,
        isCancelled: @escaping @Sendable () -> Bool
    ) {
        if !savepoint.isEmpty { self.streaming.beginning = savepoint }
        if Self.allowsDuplicates(parameters[Self.duplicatesParameter]) { self.streaming.allowsDuplicates = true }
        (self.streaming.startsOver, self.streaming.keepsState) = JobSubmission.consent(in: parameters)
        self.streaming.remote = SavepointAddress(savepoint).map { address in
            RemoteSavepoint(address) { url in try runtime.folder(url, parameters: parameters, isCancelled: isCancelled)
            }
        }
    }
}
