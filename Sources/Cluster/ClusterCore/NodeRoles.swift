/// The roles of a node in its cluster.
package struct NodeRoles: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    /// The node may become a Raft voter.
    package static let voter = NodeRoles(rawValue: 1)

    /// The node runs worker processes for jobs and stores replicas of their state.
    package static let worker = NodeRoles(rawValue: 2)

    package static let all: NodeRoles = [.voter, .worker]

    package init(rawValue: UInt8) { self.rawValue = rawValue }
}
