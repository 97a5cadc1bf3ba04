internal import FluentSyntax
internal import JobExecution
internal import JobPlan
internal import JobsCore
internal import MemoryShare
internal import Platform

/// The processes, threads and memory that one kind of job of a program may use.
struct JobScale {
    /// The number of worker processes, or nil if the job runs in this process.
    let workerCount: Int?
    let cluster: ClusterRunOptions?
    private let options: RunOptions

    init(streamsOf options: RunOptions) {
        (self.workerCount, self.cluster, self.options) = (options.settings.workerCount, options.cluster, options)
    }

    init(batchJobsOf options: RunOptions) {
        self.workerCount = options.batchCluster?.workerCount ?? options.settings.workerCount
        (self.cluster, self.options) = (options.batchCluster?.options ?? options.cluster, options)
    }

    private var machineCount: Int { self.cluster?.machineCount ?? 1 }

    /// The total number of threads in all processes, each of which has at least one.
    var threadCount: Int {
        max(self.options.settings.parallelism ?? Processors.count * self.machineCount, self.workerCount ?? 1)
    }

    /// Returns the memory limit of a job, given the limit in its definition.
    func memoryBytes(_ own: Int64?) -> Int64 {
        guard let explicit = self.options.memoryBytes ?? own else {
            return AvailableMemory.jobBytes * Int64(self.machineCount)
        }
        MemoryShare.fix()
        return explicit
    }
}
