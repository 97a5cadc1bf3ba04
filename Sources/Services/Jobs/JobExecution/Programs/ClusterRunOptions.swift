package import ConnectorKit
package import CoreTypes
package import SecureChannels

/// How jobs run over the nodes of a cluster.
package struct ClusterRunOptions: Sendable {
    package var launcher: any WorkerLauncher

    /// Where workers find this process.
    package var host: String

    /// What people call the place of this process.
    package var place = "this machine"

    /// Has a batch job with so many readers read a source that not all nodes may see, if it is one; nil: all see the same.
    ///
    /// `outputs` are the directories that earlier jobs of the program write.
    package var files:
        (@Sendable (ConnectorSettings, any Source, _ outputs: [String], _ readerCount: Int) -> LocatedInput?)?

    /// On how many machines they are: each has as many processors and as much memory as this one, as far as anybody knows.
    package var machineCount: Int

    /// Secures the connections to them, where those of the cluster are.
    package var security: NodeTLS?

    /// Receives the sink tickets before output is committed, and returns false if another run has replaced this one.
    package var mayCommit: @Sendable (_ tickets: [String]) -> Bool

    /// Whether another run resumes from the output that the workers of this one have stored.
    package var keepsOutput: @Sendable () -> Bool

    /// The number of times that a job restarts lost subtasks; nil selects the default.
    package var restartLimit: Int?

    /// Runs the program's streams in a worker process; nil if they run in this one.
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

/// The input of a batch job, and workers on nodes that see it.
package struct LocatedInput: Sendable {
    package let source: any Source
    package let launcher: any WorkerLauncher

    /// The places of the workers that can read a split; nil: all.
    package let places: @Sendable (SplitID) -> Set<Int>?

    package init(
        source: any Source,
        launcher: any WorkerLauncher,
        places: @escaping @Sendable (SplitID) -> Set<Int>?
    ) {
        self.source = source
        self.launcher = launcher
        self.places = places
    }
}
