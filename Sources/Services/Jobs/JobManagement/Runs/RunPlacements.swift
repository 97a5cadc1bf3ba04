internal import ClusterService
internal import CoreTypes
internal import JobsCore
internal import Locks

/// A recorder that writes the locations of each run's workers to the log.
///
/// A node that takes over the job uses them to find the data that the workers stored.
final class RunPlacements: Sendable {
    private struct Place: Hashable {
        let nodes: [ReplicaID]
        let sites: [[ReplicaID]]
    }

    private let node: ClusterNode
    private let workers: ClusterWorkers

    /// The placements that are recorded in the log, by run epoch.
    private let logged = Mutex<[UInt64: Place]>([:])

    init(node: ClusterNode, workers: ClusterWorkers) {
        self.node = node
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
            let before = runs[job] is ProgramRun ? logged[epoch]?.nodes ?? [] : []
            let place = Place(nodes: nodes, sites: runs[job]?.sites ?? [])
            guard !nodes.isEmpty, place != logged[epoch], before.count...JobCommand.workersLimit ~= nodes.count else {
                continue
            }
            self.propose(place, of: job, epoch)
        }
    }

    private func propose(_ place: Place, of job: UInt64, _ epoch: UInt64) {
        let command = JobCommand.place(job, epoch: epoch, place.nodes, sites: place.sites)
        self.node.post { node in
            node.call(.command(command.encoded), group: JobCatalog.group) { result in
                // A failed proposal is retried on the next call.
                guard case .success = result else { return }
                self.logged.withLock { $0[epoch] = place }
            }
        }
    }
}
