package import ClusterCore
package import CoreTypes

extension SlotQueue {
    /// A node that runs workers.
    package struct Node: Hashable, Sendable {
        let id: ReplicaID
        package let labels: NodeLabels

        /// The number of slots, or nil until the node has reported it.
        package let slots: Int?

        package init(id: ReplicaID, labels: NodeLabels, slots: Int?) {
            self.id = id
            self.labels = labels
            self.slots = slots
        }
    }

    /// Returns how many of the `wanted` workers a job is granted, capped by the slots on nodes with the required
    /// labels.
    ///
    /// `nodes` lists the nodes that are up. If none has reported its slots yet, the request is granted in full.
    package static func workerCount(wanted: Int, labels: NodeLabels, nodes: [Node]) -> Int {
        let total = nodes.filter { $0.labels.contains(labels) }.compactMap(\.slots).reduce(0, +)
        return total == 0 ? wanted : min(wanted, total)
    }

    /// An admission decision, which lists the admitted jobs in submission order and explains why the others must wait.
    package struct Verdict: Hashable, Sendable {
        package fileprivate(set) var beginning: [JobCatalog.Job] = []
        package fileprivate(set) var waiting: [UInt64: String] = [:]
    }

    /// Finds slots for jobs, first among the nodes that have the required labels and then in the whole cluster.
    ///
    /// - Parameters:
    ///   - jobs: The jobs without a run, oldest first.
    ///   - running: The jobs that have a run.
    ///   - workerCounts: The known worker counts of the running jobs, by job ID.
    ///   - contents: The workload kind of each job, by job ID.
    ///   - nodes: The nodes that are up.
    /// - Returns: The decision for each of `jobs`.
    package static func admitted(
        _ jobs: [JobCatalog.Job],
        running: [JobCatalog.Job],
        workerCounts: [UInt64: Int] = [:],
        contents: [UInt64: Content],
        nodes: [Node]
    ) -> Verdict {
        // Views were admitted before they were submitted. The last view of each full slot accounts for that slot.
        let views = (running + jobs).filter(\.program.isView).map(\.id)
        let charged = Set(stride(from: Self.viewsPerSlot - 1, to: views.count, by: Self.viewsPerSlot).map { views[$0] })
        let demand: (JobCatalog.Job) -> Demand = { job in
            if job.program.isView { return Demand(charged.contains(job.id) ? 1 : 0, isStream: true, waits: false) }
            let nodeCount = max(1, nodes.count { $0.labels.contains(job.program.labels) })
            var demand = Demand(of: job, contents[job.id] ?? .batchJobs, nodeCount: nodeCount)
            let most = Self.workerCount(wanted: demand.slots, labels: job.program.labels, nodes: nodes)
            if demand.slots > 0 { demand.slots = workerCounts[job.id] ?? most }
            return demand
        }
        var verdict = Verdict(beginning: jobs)
        // Consider the most specific label sets first, so that jobs with fewer requirements are not starved.
        let labelSets = Set(jobs.map(\.program.labels)).union([NodeLabels()])
        for labels in labelSets.sorted(by: { ($1.texts.count, $0.description) < ($0.texts.count, $1.description) }) {
            let fitting = nodes.filter { $0.labels.contains(labels) }
            let own = verdict.beginning.filter { $0.program.labels.contains(labels) }
            let others = running.filter { $0.program.labels.contains(labels) }.map(demand)
            let refused = Self.refused(own, own.map(demand), running: others, labels, fitting)
            verdict.beginning.removeAll { refused[$0.id] != nil }
            verdict.waiting.merge(refused) { $1 }
        }
        return verdict
    }

    /// Returns the reason why each rejected job cannot start on the nodes with the given labels.
    private static func refused(
        _ jobs: [JobCatalog.Job],
        _ demands: [Demand],
        running: [Demand],
        _ labels: NodeLabels,
        _ nodes: [Node]
    ) -> [UInt64: String] {
        guard labels.isEmpty || !nodes.isEmpty else {
            // A job that is being cancelled needs no node, because it only has to be marked as ended.
            let stranded = jobs.filter { !$0.isCancelRequested }
            return Dictionary(uniqueKeysWithValues: stranded.map { ($0.id, "is waiting for a node with \(labels)") })
        }
        let total = nodes.compactMap(\.slots).reduce(0, +)
        let places = Self.admitted(demands, running: running, total: total)
        let taken = (running + demands.filter { !$0.waits }).reduce(0) { $0 + $1.slots }
        let owner = labels.isEmpty ? "the cluster's \(total)" : "the \(total) on nodes with \(labels)"
        var refused: [UInt64: String] = [:]
        for place in jobs.indices where !places.contains(place) {
            let wanted = demands[place].slots
            refused[jobs[place].id] =
                "is waiting for other jobs to end: it needs \(wanted) slot\(wanted == 1 ? "" : "s"), and \(taken) of "
                + "\(owner) are in use"
        }
        return refused
    }
}
