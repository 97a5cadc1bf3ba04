internal import CoreTypes
internal import JobExecution

/// A handle to a worker process on any node.
struct RemoteWorker: LaunchedWorker {
    let workers: ClusterWorkers

    /// The worker's node, or nil if the worker is waiting for one.
    let target: ReplicaID?
    let needs: NodeNeeds
    let number: UInt64

    var summary: String {
        self.target.map { "a process on node \($0)" } ?? "a process that is waiting for \(self.needs.summary)"
    }

    func end() { self.workers.end(self.number, on: self.target) }
}
