package import CoreTypes

/// The number of worker slots on each node that are not used by streams.
///
/// The number is negative if a node is oversubscribed.
///
/// Workers of batch jobs are not counted, because they are short-lived.
package struct FreeSlots: Hashable, Sendable {
    package var counts: [ReplicaID: Int]

    /// The nodes that have no memory for another worker.
    private let lackingMemory: Set<ReplicaID>

    package init(_ counts: [ReplicaID: Int] = [:], lackingMemory: Set<ReplicaID> = []) {
        (self.counts, self.lackingMemory) = (counts, lackingMemory)
    }

    /// Subtracts the `workers` in the log from the slots, except that `own` has the present node of each local program.
    ///
    /// `capacities` has the number of workers for which each node has memory.
    package init(
        slots: [ReplicaID: Int],
        capacities: [ReplicaID: Int],
        workers: [UInt64: [ReplicaID]],
        own: [UInt64: ReplicaID?]
    ) {
        var free = slots
        for (job, nodes) in workers {
            // The log lists the program's node first, followed by the nodes of additional workers.
            let others = own[job] == nil ? nodes[...] : nodes.dropFirst()
            for node in others { free[node, default: 0] -= 1 }
        }
        for case let node? in own.values { free[node, default: 0] -= 1 }
        let full = capacities.filter { slots[$0, default: 0] - free[$0, default: 0] >= $1 }
        self.init(free, lackingMemory: Set(full.keys))
    }

    private func count(of node: ReplicaID) -> Int { self.counts[node] ?? 0 }

    /// Returns the node with the most free slots, among those with spare memory if there are any.
    ///
    /// `seed` breaks ties.
    func best(of candidates: [ReplicaID], seed: UInt64) -> ReplicaID? {
        let spacious: [ReplicaID] = candidates.filter { !self.lackingMemory.contains($0) }
        let nodes: [ReplicaID] = spacious.isEmpty ? candidates : spacious
        guard let most = nodes.map({ self.count(of: $0) }).max() else { return nil }
        let equals = nodes.filter { self.count(of: $0) == most }
        return equals[Int(seed % UInt64(equals.count))]
    }

    /// Returns whether moving one worker from `node` to one of the `others` would improve the balance.
    func isWorthLeaving(_ node: ReplicaID, for others: [ReplicaID]) -> Bool {
        others.contains { !self.lackingMemory.contains($0) && self.count(of: $0) - self.count(of: node) >= 2 }
    }
}
