package import ClusterCore
package import Credentials
package import Environment
package import GossipCore
internal import Platform
package import RaftCore

/// The configuration of a node, which is fixed when the node starts.
package struct ClusterConfiguration: Sendable {
    /// The directory that stores the node's identity, logs and snapshots.
    package var directory: String

    /// The address on which the node listens for other nodes.
    ///
    /// Port 0 selects a free port.
    package var listen = NodeAddress(host: "127.0.0.1", port: 0)

    /// Whether the node accepts no connections and remains the only node.
    package var isAlone = false

    /// The nodes through any of which a new node joins the cluster.
    ///
    /// If there are none, the node founds a new cluster.
    package var seeds: [NodeAddress] = []

    /// The time in milliseconds for which a new node tries to join through the seeds.
    package var joiningTime: Int64 = 5_000

    /// Whether the node founds a cluster if no seed has admitted it within `joiningTime`.
    ///
    /// Set this on only one of the seeds.
    package var foundsUnlessAdmitted = false

    /// The cluster name that a founding node assigns or a joining node expects, or nil for any name.
    package var clusterName: String?

    /// Additional addresses on which the node accepts connections from other nodes.
    package var moreAddresses: [NodeAddress] = []

    /// The token that `weir cluster token` printed, for joining a cluster with secured connections.
    package var joinToken: JoinToken?

    /// The roles of the node, which are fixed when it joins.
    package var roles: NodeRoles = .all

    /// The labels of the node, by which jobs can select it.
    package var labels = NodeLabels()

    /// The maximum number of worker processes that the node runs concurrently for the cluster's jobs.
    package var slotCount = Self.slotStandardCount

    /// The default number of slots.
    ///
    /// It exceeds a typical machine's processor count, because most streaming jobs usually wait for input.
    package static let slotStandardCount = 16
    package var raft = RaftConfiguration()
    package var gossip = GossipConfiguration()
    package var view = ViewKeeper.Configuration()

    /// The timeout in milliseconds for a call to find a leader and receive a reply.
    package var callTimeout: Int64 = 5_000

    /// The maximum number of pending calls.
    ///
    /// Further calls are rejected.
    package var callsLimit = 16_384

    /// The clock against which certificates are validated.
    package var clock: any WallClock = SystemWallClock()

    package init(directory: String) {
        self.directory = directory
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
