package import ConnectorKit
internal import JobsCore
package import SecureChannels
internal import WorkerService

/// The options for running jobs on the nodes of a cluster.
package struct ClusterRunOptions: Sendable {
    /// How long a job waits for space to be freed on a node's full disk before it fails.
    package static let spaceMilliseconds: Int64 = 60_000

    package var launcher: any WorkerLauncher

    /// The address at which workers reach this process.
    package var host: String

    /// A human-readable description of where this process runs.
    package var place = "this machine"

    /// The locations of the files that the program has listed.
    package var files: (any InputLocator)?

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
        self.cluster = cluster
        self.keepsOutput = cluster.keepsOutput
        self.mayCommit = {
            stride(from: 0, to: max(tickets.count, 1), by: Self.ticketsPerCommand).allSatisfy { start in
                cluster.mayCommit(Array(tickets[start...].prefix(Self.ticketsPerCommand)))
            }
        }
        if let limit = cluster.restartLimit { self.coordination.restartLimit = limit }
    }
}

/// The workers for the batch jobs of a program whose streams have fewer workers, or none.
package struct BatchCluster: Sendable {
    package let workerCount: Int
    package let options: ClusterRunOptions

    package init(workerCount: Int, options: ClusterRunOptions) {
        (self.workerCount, self.options) = (workerCount, options)
    }
}
