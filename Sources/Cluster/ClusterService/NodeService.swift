package import ClusterCore
package import CoreTypes

/// A service as one node has it: jobs, actors.
///
/// The node keeps the replicas of the service's groups and the connections to other nodes; the service learns what
/// becomes of them here. Every function but ``stop()`` is called on the node's event loop, and returns at once.
package protocol NodeService: AnyObject, Sendable {
    /// A group of the service has changed on this node, or its leader has, or who of its voters is up.
    func changed(_ group: GroupView)

    /// Nobody has led a group for so long, as far as this node knows, that others may do without this node.
    /// ``changed(_:)-(GroupView)`` comes when that is over.
    func lostLeader(of group: String)

    /// The connection to a node has closed or failed; if `wereSent` is false, the queued messages certainly were not sent.
    func lostConnection(to node: ReplicaID, wereSent: Bool)

    /// The members of the cluster have changed; in ascending order.
    func changed(_ members: [ClusterMember])

    /// Another node's part of the service, or this one's, says something: see ``ClusterNode/tell(_:to:of:)``.
    func received(_ message: [UInt8], from node: ReplicaID)

    /// Whether the message just received is likely to be followed at once by another, so that polling may be worthwhile.
    var expectsNextMessage: Bool { get }

    /// Another node's part of the service, or this one's, asks something; `answer` may be called later, on any thread.
    func asked(_ question: [UInt8], by node: ReplicaID, answer: @escaping @Sendable ([UInt8]) -> Void)

    /// Some milliseconds have passed since the last call.
    func ticked(_ node: isolated ClusterNode)

    /// Whether this node, as the leader of a group of the service, may serve a request now; otherwise the request waits.
    func admits(_ request: GroupRequest, at now: Int64) -> Bool

    /// Adds what the service counts.
    func count(into metrics: inout NodeMetrics)

    /// Ends the service's work before the node shuts down. It may block, so it is not called on the event loop.
    func stop()
}

extension NodeService {
    package func changed(_ group: GroupView) {}
    package func lostLeader(of group: String) {}
    package func lostConnection(to node: ReplicaID, wereSent: Bool) {}
    package func changed(_ members: [ClusterMember]) {}
    package func received(_ message: [UInt8], from node: ReplicaID) {}
    package func asked(_ question: [UInt8], by node: ReplicaID, answer: @escaping @Sendable ([UInt8]) -> Void) {}
    package func ticked(_ node: isolated ClusterNode) {}
    package func admits(_ request: GroupRequest, at now: Int64) -> Bool { true }
    package var expectsNextMessage: Bool { false }
    package func count(into metrics: inout NodeMetrics) {}
    package func stop() {}
}

/// A group as one of its replicas knows it.
package struct GroupView: Sendable {
    package let name: String

    /// What the log was applied to: of the type that the service's ``ServiceKind`` names.
    ///
    /// Whoever keeps it makes the replica copy what it changes.
    package let state: any StateMachine

    /// The node whose replica it is.
    package let itself: ReplicaID

    /// Whether this node leads the group.
    package let isLeader: Bool

    /// The nodes that have a vote in the group and are up.
    package let voters: [ReplicaID]

    /// The nodes that have a vote in the group, including those that are down.
    package let allVoters: [ReplicaID]

    /// Another one whenever the cluster has taken this node for down; nil while it does.
    package let life: UInt64?
}

/// A node that belongs to the cluster.
package struct ClusterMember: Hashable, Sendable {
    package let id: ReplicaID

    /// By which others reach it; ``host`` is its first part.
    package let address: String
    package let host: String
    package let roles: NodeRoles
    package let labels: NodeLabels

    /// Whether it is up and answers.
    package let isPresent: Bool
}
