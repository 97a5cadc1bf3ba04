package import ClusterCore
package import ClusterService
package import Credentials

/// The arguments of `(cluster:join …)`.
package struct JoinParameters: Sendable {
    package var clusterName: String

    /// The seed nodes.
    ///
    /// The first seed bootstraps a new cluster if no other seed responds.
    package var seeds: [NodeAddress] = []

    /// The port on which to listen for other nodes, or nil to use any free port.
    ///
    /// `secondPort` is an optional additional port.
    package var port: Int?
    package var secondPort: Int?

    /// The directory below which a seed keeps its data if it has no directory of its own.
    package var seedRoot: String?

    /// The host address that other nodes use to reach this node.
    ///
    /// If nil, a seed address that belongs to this machine is used or, failing that, the loopback address.
    package var host: String?
    package var token: JoinToken?

    /// The directory for the node's state.
    ///
    /// If nil, a temporary directory is used and removed with the node.
    package var directory: String?

    /// Whether the node may listen on a non-loopback address although its connections are not secured.
    package var isInsecure = false

    /// The node's roles.
    ///
    /// If nil, a seed node becomes a voter, and any other node gets no role, so that the cluster does not depend on it.
    package var roles: NodeRoles?

    package init(clusterName: String) { self.clusterName = clusterName }
}
