package import JobExecution
package import JobsCore
internal import Platform
internal import QueryEngine
internal import QueryPlan
internal import Synchronization
package import Telemetry

/// The options for running SQL statements.
package struct QueryOptions: Sendable {
    /// The values of `$name` parameters and of connector settings.
    package var parameters: [String: String] = [:]
    package var settings = RunSettings()

    /// The memory limit of each job over all of its processes, or nil for half of the memory of its machines.
    package var memoryBytes: Int64?

    /// The memory that each table of a job may use before it spills, or nil for its share of the limit.
    package var tableBytes: Int64?
    package var spillDirectory = LocalScratchSpace.standardDirectory

    /// The cluster on which worker processes run, or nil to run them on this machine.
    package var cluster: QueryCluster?

    /// The parent of the jobs' spans, or nil to record none.
    package var trace: SpanParent?

    /// The initial mode, which applies until a statement changes it.
    package var mode = QueryMode.auto
    /// The planner of streaming queries, or nil if streaming queries are rejected.
    package var streams: (any StreamBackend)?
    package var streaming = StreamingOptions()
    /// Whether this process runs the stream of a job for a node of a cluster.
    package var isClusterWorker = false
    /// The cluster on which the other processes of that stream run, if it has any.
    package var streamCluster: ClusterRunOptions?

    package init() {}

    /// The default memory limit per machine.
    static let memoryStandardBytes = max((AvailableMemory.bytes() ?? 2 << 30) / 2, 64 << 20)

    private var machineCount: Int { (self.cluster?.options ?? self.streamCluster)?.machineCount ?? 1 }

    /// The total number of threads in all processes, each of which has at least one.
    var threadCount: Int {
        max(self.settings.parallelism ?? Processors.count * self.machineCount, self.settings.workerCount ?? 1)
    }

    /// Returns the settings for a job that runs in the given number of processes.
    func plannerOptions(processCount: Int) -> PlannerOptions {
        let total = self.memoryBytes ?? Self.memoryStandardBytes * Int64(self.machineCount)
        return PlannerOptions(parallelism: self.threadCount, memoryBytes: Int(total) / processCount)
    }
}

/// A request to stop statements, which any thread may make at any time.
package final class QueryCancellation: Sendable {
    private let state = Mutex<(isCancelled: Bool, cancelJob: (@Sendable () -> Void)?)>((false, nil))
    private let isWanted: @Sendable () -> Bool

    /// Creates a cancellation that has not been requested.
    ///
    /// `isWanted` is polled between statements and while files are opened, and stops them if it returns false.
    package init(unless isWanted: @escaping @Sendable () -> Bool = { true }) { self.isWanted = isWanted }

    package func cancel() {
        let cancelJob = self.state.withLock { state in
            state.isCancelled = true
            return state.cancelJob
        }
        cancelJob?()
    }

    var isCancelled: Bool { self.state.withLock { $0.isCancelled } || !self.isWanted() }

    /// Runs a job, and calls `cancelJob` if cancellation is or has been requested.
    func running(_ run: () -> JobSummary, cancelJob: @escaping @Sendable () -> Void) -> JobSummary {
        self.state.withLock { $0.cancelJob = cancelJob }
        defer { self.state.withLock { $0.cancelJob = nil } }
        if self.isCancelled { cancelJob() }
        return run()
    }
}
