package import ConnectorKit
package import CoreTypes
internal import JobsCore
package import SecureChannels
package import WorkerService

/// The options for running jobs on the nodes of a cluster.
package struct ClusterRunOptions: Sendable {
    /// How long a job waits for space to be freed on a node's full disk before it fails.
    package static let spaceMilliseconds: Int64 = 60_000

    package var launcher: any WorkerLauncher

    /// The address at which workers reach this process.
    package var host: String

    /// A human-readable description of where this process runs.
    package var place = "this machine"

    /// A function that finds the nodes that can read a batch source, for the given number of readers.
    ///
    /// It is nil, or returns nil, if all nodes see the same input. `outputs` are the directories that the program's
    /// earlier jobs write to.
    package var files:
        (@Sendable (ConnectorSettings, any Source, _ outputs: [String], _ readerCount: Int) -> LocatedInput?)?

    /// The number of machines that run workers.
    ///
    /// Each is assumed to have as many processors and as much memory as this one.
    package var machineCount: Int

    /// The TLS configuration for connections to workers, if the cluster uses TLS.
    package var security: NodeTLS?

    /// A callback that receives the sink tickets before output is committed, and returns false if another run has
    /// superseded this one.
    package var mayCommit: @Sendable (_ tickets: [String]) -> Bool

    /// Returns whether another run will resume from the shuffle output that this run's workers have stored.
    package var keepsOutput: @Sendable () -> Bool

    /// The maximum number of restarts after subtasks are lost, or nil for the default.
    package var restartLimit: Int?

    /// Whether some node may run an earlier release.
    package var isMixed = false

    /// The cluster job that runs the program, if this process manages it.
    package var job: UInt64?

    /// A name that all runs of the job share, by which a sink recognises the output of an earlier run.
    package var outputID: String?

    /// The queue that hands the program's streams to a worker process, or nil if they run in this process.
    package var streams: DelegatedStreams?

    package init(
        launcher: any WorkerLauncher,
        host: String,
        machineCount: Int,
        security: NodeTLS?,
        mayCommit: @escaping @Sendable (_ tickets: [String]) -> Bool,
        keepsOutput: @escaping @Sendable () -> Bool
    ) {
        self.machineCount = machineCount
        self.security = security
        self.launcher = launcher
        self.host = host
        self.mayCommit = mayCommit
        self.keepsOutput = keepsOutput
    }
}

extension DistributedJob.Settings {
    /// The maximum number of sink tickets in one job catalog command.
    private static let ticketsPerCommand = 16

    /// Creates the settings of a job on a cluster, or else of one that stores its shuffle outputs in `directory`.
    package init(workerCount: Int, cluster: ClusterRunOptions?, sinks: [any Sink], directory: String) {
        self.init()
        self.workerCount = workerCount
        guard let cluster else {
            self.outputDirectory = directory
            return
        }
        let tickets = sinks.compactMap(\.ticket)
        (self.host, self.place, self.security) = (cluster.host, cluster.place, cluster.security)
        self.keepsOutput = cluster.keepsOutput
        self.mayCommit = {
            stride(from: 0, to: max(tickets.count, 1), by: Self.ticketsPerCommand).allSatisfy { start in
                cluster.mayCommit(Array(tickets[start...].prefix(Self.ticketsPerCommand)))
            }
        }
        if let limit = cluster.restartLimit { self.coordination.restartLimit = limit }
    }
}

/// The input of a batch job, and a launcher for workers on the nodes that can read it.
package struct LocatedInput: Sendable {
    package let source: any SpreadSource
    package let launcher: any WorkerLauncher

    /// Returns the indices of the workers that can read a split, or nil if all can.
    package let places: @Sendable (SplitID) -> Set<Int>?

    package init(
        source: any SpreadSource,
        launcher: any WorkerLauncher,
        places: @escaping @Sendable (SplitID) -> Set<Int>?
    ) {
        self.source = source
        self.launcher = launcher
        self.places = places
    }
}

/// The workers for the batch jobs of a program whose streams have fewer workers, or none.
package struct BatchCluster: Sendable {
    package let workerCount: Int
    package let options: ClusterRunOptions

    /// Returns a launcher that uses only the nodes that have the same files as this process.
    package let launcher: @Sendable ([FilePatterns]) -> any WorkerLauncher

    package init(
        workerCount: Int,
        options: ClusterRunOptions,
        launcher: @escaping @Sendable ([FilePatterns]) -> any WorkerLauncher
    ) {
        (self.workerCount, self.options, self.launcher) = (workerCount, options, launcher)
    }
}
