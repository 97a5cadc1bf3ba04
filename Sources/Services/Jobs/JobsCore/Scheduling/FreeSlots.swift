package import CoreTypes

/// The number of worker slots on each node that are not used by streams.
///
/// The number is negative if a node is oversubscribed.
///
/// Workers of batch jobs are not counted, because they are short-lived.
package struct FreeSlots: Hashable, Sendable {
    package var counts: [ReplicaID: Int]

    package init(_ counts: [ReplicaID: Int] = [:]) { self.counts = counts }

    private func count(of node: ReplicaID) -> Int { self.counts[node] ?? 0 }

    /// Returns the node with the most free slots.
    ///
    /// `seed` breaks ties.
    func best(of nodes: [ReplicaID], seed: UInt64) -> ReplicaID? {
        guard let most = nodes.map({ self.count(of: $0) }).max() else { return nil }
        let equals = nodes.filter { self.count(of: $0) == most }
        return equals[Int(seed % UInt64(equals.count))]
    }

    /// Returns whether moving one worker from `node` to one of the `others` would improve the balance.
    func isWorthLeaving(_ node: ReplicaID, for others: [ReplicaID]) -> Bool {
        others.contains { self.count(of: $0) - self.count(of: node) >= 2 }
    }
}
