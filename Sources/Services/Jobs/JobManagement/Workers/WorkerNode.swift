package import ClusterCore
package import ClusterService
package import CoreTypes

/// A node that runs workers.
package struct WorkerNode: Hashable, Sendable {
    package var id: ReplicaID

    /// The host name or address that other nodes use to connect to this node.
    package var host: String
    package var labels: NodeLabels

    package init(id: ReplicaID, host: String, labels: NodeLabels = NodeLabels()) {
        self.id = id
        self.host = host
        self.labels = labels
    }
}

extension [WorkerNode] {
    /// Returns the nodes that have all of the given labels.
    package func with(_ labels: NodeLabels) -> [WorkerNode] { self.filter { $0.labels.contains(labels) } }

    /// The number of distinct machines among the nodes, at least 1.
    package var machineCount: Int { Swift.max(1, Set(self.map(\.host)).count) }
}

extension [ClusterMember] {
    /// The members that run workers and are up and reachable, in ascending order.
    package var workers: [WorkerNode] { self.workers(arePresent: true) }

    /// The role of the nodes that run workers; if no node has the worker role, the voters run them.
    var workerRole: NodeRoles { self.contains { $0.roles.contains(.worker) } ? .worker : .voter }

    func workers(arePresent: Bool) -> [WorkerNode] {
        let role = self.workerRole
        return self.filter { $0.isPresent == arePresent && $0.roles.contains(role) }.map { member in
            WorkerNode(id: member.id, host: member.host, labels: member.labels)
        }
    }
}

extension ClusterNode {
    /// The nodes that run workers and are up and reachable.
    package var workerNodes: [WorkerNode] { self.members.workers }
}
