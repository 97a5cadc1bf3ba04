package import ClusterCore
package import ClusterService
package import Credentials

/// What `(cluster:join …)` asks for.
package struct JoinWish: Sendable {
    package var clusterName: String

    /// Nodes of the cluster; the first of them founds it where none answers.
    package var seeds: [NodeAddress] = []

    /// Ports for other nodes; nil: any, and no second one.
    package var port: Int?
    package var secondPort: Int?

    /// Where others reach this machine; nil: at a seed that is this machine's, else on this machine only.
    package var host: String?
    package var token: JoinToken?

    /// Where the node's state lies; nil: in a temporary directory that goes with it.
    package var directory: String?

    /// Whether it listens beyond this machine though its connections aren't secured.
    package var isInsecure = false

    /// Nil: a node that comes and goes with its program, and on which nothing depends.
    package var roles: NodeRoles?

    package init(clusterName: String) { self.clusterName = clusterName }
}
