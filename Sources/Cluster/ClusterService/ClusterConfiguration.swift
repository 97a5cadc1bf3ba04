package import ClusterCore
package import Credentials
package import Environment
package import GossipCore
package import Platform
package import RaftCore

/// The configuration of a node, which is fixed when the node starts.
package struct ClusterConfiguration: Sendable {
    /// The directory that stores the node's identity, logs and snapshots.
    package var directory: String

    /// The address on which the node listens for other nodes.
    ///
    /// Port 0 selects a free port.
    package var listen = NodeAddress(host: "127.0.0.1", port: 0)

    /// Whether the node is standalone and accepts no connections from other nodes.
    package var isAlone = false

    /// The seed nodes, any of which can admit a new node to the cluster.
    ///
    /// If there are none, the node bootstraps a new cluster.
    package var seeds: [NodeAddress] = []

    /// The timeout in milliseconds for joining the cluster through the seeds.
    package var joiningTime: Int64 = 5_000

    /// Whether the node bootstraps a new cluster if no seed has admitted it within `joiningTime`.
    ///
    /// Set this on only one of the seeds.
    package var foundsUnlessAdmitted = false

    /// The name to give a new cluster or to expect when joining one, or nil to accept any name.
    package var clusterName: String?

    /// Additional addresses on which the node accepts connections from other nodes.
    package var moreAddresses: [NodeAddress] = []

    /// The users whose nodes may connect without a certificate, or nil for anyone who can reach this node.
    package var localUsers: LocalUsers?

    /// The token for joining a secured cluster, as printed by `weir cluster token`.
    package var joinToken: JoinToken?

    /// The secret with which the node creates or joins a secured cluster, instead of using a join token.
    package var secret: ClusterSecret?

    /// The initial nodes of a cluster that has a secret.
    package var peers: [NodeAddress] = []

    /// The roles of the node, which are fixed when it joins.
    package var roles: NodeRoles = .all

    /// The labels of the node, by which jobs can select it.
    package var labels = NodeLabels()

    /// The maximum number of worker processes that the node runs concurrently for the cluster's jobs.
    package var slotCount = Self.slotStandardCount

    /// The default number of worker slots.
    ///
    /// It exceeds a typical machine's processor count, because streaming jobs spend most of their time waiting for
    /// input.
    package static let slotStandardCount = 16
    package var raft = RaftConfiguration()
    package var gossip = GossipConfiguration()
    package var view = ViewKeeper.Configuration()

    /// The timeout in milliseconds for a call to find a leader and receive a reply.
    package var callTimeout: Int64 = FailureTimeouts.scaled(5_000)

    /// The maximum number of pending calls.
    ///
    /// Further calls are rejected.
    package var callsLimit = 16_384

    /// The clock against which certificates are validated.
    package var clock: any WallClock = SystemWallClock()

    package init(directory: String) {
        self.directory = directory
        self.gossip.lengthenTimeouts(by: Int64(FailureTimeouts.scale))
        self.raft.electionTimeout = FailureTimeouts.scaled(self.raft.electionTimeout)
    }

    /// Returns the configuration of a standalone node, which accepts no connections and becomes leader as soon as it
    /// has read its log.
    package static func alone(in directory: String) -> ClusterConfiguration {
        var configuration = ClusterConfiguration(directory: directory)
        configuration.isAlone = true
        configuration.raft.electionTimeout = 20
        configuration.raft.heartbeatInterval = 10
        return configuration
    }
}
