import ClusterCore
import ClusterMessages
import CoreTypes
import RaftCore

/// The state of the cluster as one node sees it, which is also the JSON response of `/v1/nodes`.
package struct NodeStatus: Codable, Hashable, Sendable {
    package struct Node: Codable, Hashable, Sendable {
        package var id: UInt32
        package var address: String
        package var http: String

        /// The status that the voters have committed: `up`, `down` or `leaving`.
        package var status: String

        /// Whether the queried node can reach this member, or nil if the queried node runs an older version.
        package var reachable: Bool?

        /// The original name of ``reachable``, which all versions still send for compatibility.
        package var answers: Bool
        package var votes: Bool
        package var leads: Bool

        /// Whether the node runs worker processes for jobs.
        package var works: Bool

        /// The labels as `NAME=VALUE` strings, or nil if there are none or the queried node runs an older version.
        package var labels: [String]?

        /// True if an operator has drained the node, and otherwise nil.
        package var drained: Bool?

        /// The reasons why jobs avoid the node, or nil if there are none.
        package var avoided: [String]?
    }

    package struct Group: Codable, Hashable, Sendable {
        package var name: String

        /// The leader of the group, or nil if it is unknown to the queried node.
        package var leader: UInt32?
        package var term: UInt64
        package var voters: [UInt32]
        package var committed: UInt64
        package var applied: UInt64
    }

    package var cluster: String

    /// The name given to the cluster when it was created, or nil if it has none.
    package var name: String?

    /// The number of the queried node.
    package var node: UInt32
    package var nodes: [Node]

    /// The groups that have a replica on the queried node.
    package var groups: [Group]

    /// The problem that keeps the queried node from participating in the cluster, or nil if there is none.
    package var problem: String?

    /// The reason why the cluster's scheduled backups are failing, or nil if they are not.
    package var backupProblem: String?

    /// The address at which the queried node accepts PostgreSQL clients, or nil if it accepts none.
    package var sql: String?

    /// The status of a standalone process, which is the only node of its cluster and accepts no connections.
    package static let ofOne = NodeStatus(
        cluster: "",
        node: 1,
        nodes: [
            Node(
                id: 1,
                address: "",
                http: "",
                status: "up",
                reachable: true,
                answers: true,
                votes: true,
                leads: true,
                works: true
            )
        ],
        groups: []
    )

    package var hasLeader: Bool { self.nodes.contains(where: \.leads) }
}

extension ClusterNode {
    package var status: NodeStatus {
        let metadata = self.hosts[Self.metadataGroup]?.replica
        // The other groups follow the metadata group, and only their leaders know how far they have come.
        let followers = self.sortedHosts.filter(\.isLeader).map(\.replica)
        let electorates: [[ReplicaID]] = ([metadata] + followers).compactMap { $0?.settledVoters }
        let nodes = self.directory.sortedNodes.filter { $0.status != .left }.map { node in
            NodeStatus.Node(
                id: node.id.node,
                address: node.address,
                http: node.httpAddress,
                status: "\(node.status)",
                reachable: !self.unreachable.contains(node.id),
                answers: !self.unreachable.contains(node.id),
                votes: metadata != nil && electorates.allSatisfy { $0.contains(node.id) },
                leads: metadata?.leader == node.id,
                works: node.roles.contains(.worker),
                labels: node.labels.given.isEmpty ? nil : node.labels.given.texts
            )
        }
        let groups = self.sortedHosts.compactMap { host -> NodeStatus.Group? in
            guard let replica = host.replica else { return nil }
            return NodeStatus.Group(
                name: host.group,
                leader: replica.leader?.node,
                term: replica.term.rawValue,
                voters: replica.membership.voters.map(\.node),
                committed: replica.commitIndex.rawValue,
                applied: replica.appliedIndex.rawValue
            )
        }
        var status = NodeStatus(cluster: self.identity.cluster, node: self.id.node, nodes: nodes, groups: groups)
        if !self.identity.clusterName.isEmpty { status.name = self.identity.clusterName }
        status.problem = self.directoryProblem ?? self.startupProblem
        if let failure = self.failure, self.now < failure.end { status.problem = failure.reason }
        return status
    }
}

extension RaftReplica {
    /// The voters that count if the leader fails now, which excludes those whose promotion is still in progress.
    fileprivate var settledVoters: [ReplicaID] {
        // A follower's own configuration has evidently been replicated.
        let membership: Membership = self.leader == self.id ? self.membership(at: self.commitIndex) : self.membership
        return membership.isJoint ? membership.outgoingVoters : membership.voters
    }
}
