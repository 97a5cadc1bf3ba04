package import ClusterCore
package import ClusterService
package import Credentials

/// The arguments of `(cluster:join …)`.
package struct JoinParameters: Sendable {
    package var clusterName: String

    /// The seed nodes.
    ///
    /// The first one creates the cluster if no seed responds.
    package var seeds: [NodeAddress] = []

    /// The ports on which to listen for other nodes.
    ///
    /// If nil, any free port is used and there is no second port.
    package var port: Int?
    package var secondPort: Int?

    /// The host at which other nodes reach this one.
    ///
    /// If nil, a seed address of this machine is used, or else the loopback address.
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
    /// If nil, a seed is a voter and any other node has no role, so that nothing depends on it.
    package var roles: NodeRoles?

    package init(clusterName: String) { self.clusterName = clusterName }
}
