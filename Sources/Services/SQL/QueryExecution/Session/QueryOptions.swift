package import CatalogCore
package import Columns
package import JobExecution
package import JobsCore
internal import Locks
internal import Platform
internal import QueryEngine
internal import QueryPlan
package import Telemetry

/// The options for running SQL statements.
package struct QueryOptions: Sendable {
    /// The values of `$name` parameters and of connector settings.
    package var parameters: [String: String] = [:]
    package var settings = RunSettings()

    /// The total memory limit of each job across all of its processes, or nil to use half of the machines' memory.
    package var memoryBytes: Int64?

    /// The memory that each table in a job may use before it spills, or nil to derive this from the job's memory limit.
    package var tableBytes: Int64?
    package var spillDirectory = LocalScratchSpace.standardDirectory

    /// The cluster on which worker processes run, or nil to run them on this machine.
    package var cluster: QueryCluster?

    /// The parent span for the jobs' traces, or nil to disable tracing.
    package var trace: SpanParent?

    /// The initial execution mode, which applies until a statement changes it.
    package var mode = QueryMode.auto
    /// The planner of streaming queries, or nil if streaming queries are rejected.
    package var streams: (any StreamBackend)?
    package var streaming = StreamingOptions()
    /// Whether this process is a cluster worker that runs a job's stream on behalf of a node.
    package var isClusterWorker = false
    /// The cluster on which the stream's other processes run, if there are any.
    package var streamCluster: ClusterRunOptions?
    /// The workers that such a process uses for batch jobs, if it may start any.
    package var batchCluster: BatchCluster?

    /// A function that loads the rows of a materialized view for a job, or nil if the job cannot read such views.
    package var viewTables: (@Sendable (StoredObject) throws(QueryError) -> any Table)?

    /// Returns the service that has supplied those rows.
    package var viewProvider: (@Sendable () throws(QueryError) -> any ViewProvider)?

    /// A function that follows a materialized view for a stream, or nil if streams cannot run with such views.
    package var viewFeeds: (@Sendable (StoredObject) throws(QueryError) -> any ViewFeed)?

    /// The files that replace the sources of the tables with these lower-case names.
    package var fixtures: [String: String] = [:]

    /// Whether a run with fixtures may insert into the other tables.
    package var allowsRealWrites: Bool = false

    /// The function with which `weir test` replaces tables; it returns nil to keep one unchanged.
    package var substitute: (@Sendable (DeclaredTable) throws(QueryError) -> TableSubstitute?)?

    /// The declarations that stand in for other systems, if definitions are checked without contacting them.
    var offline: OfflineTables?

    /// The value of `now()` in microseconds if it is fixed, so that two plans can be compared.
    var nowMicroseconds: Int64?

    package init() {}

    /// The options under which batch jobs run.
    var forBatchJobs: QueryOptions {
        guard let batchCluster else { return self }
        var options = self
        (options.isClusterWorker, options.settings.workerCount) = (false, batchCluster.workerCount)
        options.cluster = QueryCluster(batchCluster.options, ownOutputs: [])
        return options
    }

    private var machineCount: Int { (self.cluster?.options ?? self.streamCluster)?.machineCount ?? 1 }

    /// The total number of threads across all processes, with at least one per process.
    var threadCount: Int {
        max(self.settings.parallelism ?? Processors.count * self.machineCount, self.settings.workerCount ?? 1)
    }

    /// Returns the settings for a job that runs in the given number of processes.
    func plannerOptions(processCount: Int) -> PlannerOptions {
        let total = self.memoryBytes ?? AvailableMemory.jobBytes * Int64(self.machineCount)
        return PlannerOptions(parallelism: self.threadCount, memoryBytes: Int(total) / processCount)
    }
}

/// A cancellation token for running statements, which any thread may trigger at any time.
package final class QueryCancellation: Sendable {
    private struct State {
        var isCancelled: Bool = false
        var cancelJob: (@Sendable () -> Void)?
    }

    private let state = Mutex(State())
    private let isWanted: @Sendable () -> Bool

    /// Creates a token that has not been cancelled.
    ///
    /// `isWanted` is polled between statements and while files are being opened. If it returns false, the statements
    /// are cancelled.
    package init(unless isWanted: @escaping @Sendable () -> Bool = { true }) { self.isWanted = isWanted }

    package func cancel() {
        let cancelJob = self.state.withLock { state in
            state.isCancelled = true
            return state.cancelJob
        }
        cancelJob?()
    }

    package var isCancelled: Bool { self.state.withLock { $0.isCancelled } || !self.isWanted() }

    /// Runs a job, and calls `cancelJob` if cancellation is or has been requested.
    func running(_ run: () -> JobSummary, cancelJob: @escaping @Sendable () -> Void) -> JobSummary {
        self.state.withLock { $0.cancelJob = cancelJob }
        defer { self.state.withLock { $0.cancelJob = nil } }
        if self.isCancelled { cancelJob() }
        return run()
    }
}
