package import ClusterService

/// The settings of a node's SQL process.
package struct SQLSettings: Sendable {
    /// The address for PostgreSQL clients, or nil to serve only HTTP clients and programs.
    package var address: NodeAddress?

    /// The memory for snapshots and queries, or nil to use a quarter of the node's memory.
    package var memoryBytes: Int64?
    package var certificate: (chain: String, key: String)?

    package init() {}
}
