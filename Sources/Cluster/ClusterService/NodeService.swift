package import ClusterCore
package import CoreTypes

/// The part of a cluster service, such as jobs or actors, that runs on one node.
///
/// The node manages the replicas of the service's groups and the connections to other nodes, and notifies the service
/// through this protocol. Every function except ``stop()`` is called on the node's event loop and must not block.
package protocol NodeService: AnyObject, Sendable {
    /// Called when the local state, the leader or the set of live voters changes in one of the service's groups.
    func changed(_ group: GroupView)

    /// Called when this node has not seen a leader of a group for so long that other nodes may take over its work.
    ///
    /// ``changed(_:)-(GroupView)`` is called when the group has a leader again.
    func lostLeader(of group: String)

    /// Called when the connection to a node has closed or failed.
    ///
    /// If `wereSent` is false, the queued messages were definitely not sent.
    func lostConnection(to node: ReplicaID, wereSent: Bool)

    /// Called when the cluster's membership has changed.
    ///
    /// The members are sorted by ID.
    func changed(_ members: [ClusterMember])

    /// Called when a message arrives from an instance of this service on any node, including this one.
    ///
    /// See ``ClusterNode/notify(_:to:of:)``.
    func received(_ message: [UInt8], from node: ReplicaID)

    /// Whether the message just received is likely to be followed immediately by another, so that polling may be
    /// worthwhile.
    var expectsNextMessage: Bool { get }

    /// Called when a request arrives from an instance of this service on any node, including this one.
    ///
    /// The reply closure may be called later, on any thread.
    func asked(_ request: [UInt8], by node: ReplicaID, reply: @escaping @Sendable ([UInt8]) -> Void)

    /// Called on every tick of the node's timer, which fires every few milliseconds.
    func ticked(_ node: isolated ClusterNode)

    /// Returns whether this node, as the leader of one of the service's groups, may serve a request now.
    ///
    /// If not, the request waits.
    func admits(_ request: GroupRequest, at now: Int64) -> Bool

    /// Whether this node, which has been asked to leave, still has data that the other nodes must copy first.
    var isHandingOver: Bool { get }

    /// Adds the service's metrics to `metrics`.
    func count(into metrics: inout NodeMetrics)

    /// Stops the service before the node shuts down.
    ///
    /// This may block, so it is not called on the event loop.
    func stop()
}

extension NodeService {
    package func changed(_ group: GroupView) {}
    package func lostLeader(of group: String) {}
    package func lostConnection(to node: ReplicaID, wereSent: Bool) {}
    package func changed(_ members: [ClusterMember]) {}
    package func received(_ message: [UInt8], from node: ReplicaID) {}
    package func asked(_ request: [UInt8], by node: ReplicaID, reply: @escaping @Sendable ([UInt8]) -> Void) {}
    package func ticked(_ node: isolated ClusterNode) {}

    package var isHandingOver: Bool { false }
    package func admits(_ request: GroupRequest, at now: Int64) -> Bool { true }
    package var expectsNextMessage: Bool { false }
    package func count(into metrics: inout NodeMetrics) {}
    package func stop() {}
}

/// One replica's view of a group.
package struct GroupView: Sendable {
    package let name: String

    /// The group's state machine, whose type is specified by the service's ``ServiceKind``.
    ///
    /// Retaining this value triggers copy-on-write when the replica next changes its state.
    package let state: any StateMachine

    /// The node that hosts the replica.
    package let itself: ReplicaID

    /// Whether this node leads the group.
    package let isLeader: Bool

    /// The group's voters that are currently up.
    package let voters: [ReplicaID]

    /// All of the group's voters, including those that are down.
    package let allVoters: [ReplicaID]

    /// The incarnation of this node, which changes each time the cluster declares the node down.
    ///
    /// It is nil while the node is not up.
    package let incarnation: UInt64?
}

/// A node that belongs to the cluster.
package struct ClusterMember: Hashable, Sendable {
    package let id: ReplicaID

    /// The address at which other nodes reach the member.
    ///
    /// ``host`` is its host part.
    package let address: String
    package let host: String
    package let roles: NodeRoles
    package let labels: NodeLabels

    /// Whether the member is up and reachable.
    package let isPresent: Bool
}
