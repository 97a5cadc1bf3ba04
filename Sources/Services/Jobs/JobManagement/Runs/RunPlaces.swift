internal import ClusterService
internal import CoreTypes
internal import JobsCore
internal import Synchronization

/// Has the log say where the workers of runs are, and their input: whoever takes a job on finds there what they have stored.
final class RunPlaces: Sendable {
    private struct Place: Hashable {
        let nodes: [ReplicaID]
        let sites: [[ReplicaID]]
    }

    private let node: ClusterNode
    private let workers: ClusterWorkers

    /// As the log has them, by the epochs of the runs.
    private let logged = Mutex<[UInt64: Place]>([:])

    init(node: ClusterNode, workers: ClusterWorkers) {
        self.node = node
        self.workers = workers
    }

    /// Looks at the runs of this node, by their jobs, and proposes what the log doesn't have.
    func note(_ runs: [UInt64: any ManagedRun]) {
        let epochs = runs.compactMapValues(\.epoch)
        let logged = self.logged.withLock { logged in
            logged = logged.filter { epochs.values.contains($0.key) }
            return logged
        }
        for (job, epoch) in epochs {
            let nodes = self.workers.nodes(of: job)
            // A batch job's that was lost at the last place, and has no successor yet, isn't forgotten.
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
                // What is lost is said again the next time.
                guard case .success = result else { return }
                self.logged.withLock { $0[epoch] = place }
            }
        }
    }
}
