internal import ClusterCore
internal import ClusterService
internal import ConnectorKit
internal import CoreTypes

/// The placement constraints that determine which nodes may run a job's workers.
struct NodeNeeds: Hashable, Sendable {
    var labels = NodeLabels()

    /// The nodes that can access the job's input, or nil if all nodes can.
    var seeing: Set<ReplicaID>?

    /// Whether every node is suitable.
    var isEmpty: Bool { self.labels.isEmpty && self.seeing == nil }

    /// A human-readable description of the kind of node that the job needs, shown while no suitable node is up.
    var summary: String {
        guard let nodes = self.seeing?.map(\.node) else { return "a node with \(self.labels)" }
        return "\(nodes.count == 1 ? "" : "one of ")\(nodes.nodeList), or another node that can access its input"
    }
}

extension [WorkerNode] {
    /// Returns the nodes that meet the requirements.
    func meeting(_ needs: NodeNeeds) -> [WorkerNode] {
        self.with(needs.labels).filter { node in needs.seeing?.contains { $0.node == node.id.node } ?? true }
    }
}
