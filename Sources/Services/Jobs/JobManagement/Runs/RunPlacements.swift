internal import ClusterService
internal import CoreTypes
internal import JobsCore
internal import Locks

/// A recorder that writes the locations of each run's workers to the log.
///
/// A node that takes over the job uses them to find the data that the workers stored.
final class RunPlacements: Sendable {

    private let workers: ClusterWorkers

    /// The placements that are recorded in the log, by run epoch.
    private let logged = Mutex<[UInt64: [ReplicaID]]>([:])

    init(workers: ClusterWorkers) {
        self.workers = workers
    }

    /// Proposes a log entry for each local run whose placement has not been recorded yet.
    ///
    /// `runs` is keyed by job.
    func note(_ runs: [UInt64: any ManagedRun]) {
        let epochs = runs.compactMapValues(\.epoch)
        let logged = self.logged.withLock { logged in
            logged = logged.filter { epochs.values.contains($0.key) }
            return logged
        }
        for (job, epoch) in epochs {
            let nodes = self.workers.nodes(of: job)
            // Keep the entry of a batch job's last worker if that worker was lost and has not been replaced yet.
            let before = runs[job] is ProgramRun ? logged[epoch] ?? [] : []
            guard !nodes.isEmpty, nodes != logged[epoch], before.count...JobCommand.workersLimit ~= nodes.count else {
                continue
            }
            self.workers.node.post(.place(job, epoch: epoch, nodes, sites: runs[job]?.sites ?? [])) { isApplied in
                // A failed proposal is retried on the next call.
                if isApplied { self.logged.withLock { $0[epoch] = nodes } }
            }
        }
    }

}
