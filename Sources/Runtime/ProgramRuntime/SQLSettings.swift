package import ClusterService
package import Platform

/// The settings of a node's SQL process.
package struct SQLSettings: Sendable {
    /// The address for PostgreSQL clients, or nil to serve only HTTP clients and programs.
    package var address: NodeAddress?

    /// The memory for snapshots and queries, or nil to use a quarter of the node's memory.
    package var memoryBytes: Int64?
    package var certificate: (chain: String, key: String)?

    /// The only users who may connect, or nil if the user of a connection does not matter.
    package var localUsers: LocalUsers?

    package init() {}
}
