package import ClusterService
package import DataService
package import Engine
internal import Locks
package import ServingService

/// A program's membership in a cluster that it has joined.
package protocol ClusterMembership: Sendable {
    var access: any ClusterAccess { get }

    /// The cluster's transactional store.
    var data: any DataLog { get }
    var serving: ServingNodeService? { get }
    var eventual: (any EventualStore)? { get }
    func leave()
}

/// An interface through which a program joins a cluster.
package protocol ClusterJoining: Sendable {
    /// Joins a cluster, and blocks until the program is a member.
    ///
    /// `log` receives progress messages.
    func join(
        _ joinParameters: JoinParameters,
        log: @escaping @Sendable (String) -> Void
    ) throws(ClusterError) -> any ClusterMembership
}

/// The cluster that a running program belongs to or operates on.
final class ProgramMembership: Sendable {
    private let given: (any ClusterAccess)?
    private let joined = Mutex<(any ClusterMembership)?>(nil)

    /// The local Raft groups of a program without a cluster, or nil until a group is first used.
    private let own = Mutex<(any GroupAccess)?>(nil)

    init(_ given: (any ClusterAccess)?) { self.given = given }

    /// The interface to the cluster, or nil if the program has no cluster.
    var access: (any ClusterAccess)? { self.joined.withLock { $0?.access } ?? self.given }

    /// The transactional store of the cluster that the program has joined, if any.
    var data: (any DataLog)? { self.joined.withLock { $0?.data } }

    /// The service host of the node through which the program has joined a cluster, if any.
    var serving: ServingNodeService? { self.joined.withLock { $0?.serving } }

    /// Returns the local Raft groups of a program without a cluster.
    ///
    /// They are held in memory if `directory` is nil.
    func ownGroups(
        in directory: String?,
        warn: @escaping @Sendable (String) -> Void
    ) throws(ClusterError) -> any GroupAccess {
        try self.own.withLock { own throws(ClusterError) in
            if let own { return own }
            let groups: any GroupAccess =
                if let directory { try StoredGroups(directory: directory, warn: warn) } else { MemoryGroups() }
            own = groups
            return groups
        }
    }

    var eventual: (any EventualStore)? { self.joined.withLock { $0?.eventual } }

    /// Joins a cluster, and throws if the program is already a member or cannot become one.
    func join(_ make: () throws(ClusterError) -> any ClusterMembership) throws(ClusterError) {
        guard self.joined.withLock({ $0 == nil }) else {
            throw .refused("cannot join a second cluster: a program can belong to only one")
        }
        guard self.own.withLock({ $0 == nil }) else {
            throw .refused(
                "cannot join a cluster after a Raft node was defined, because its data would stay in this process; "
                    + "move cluster:join before define-raft-node"
            )
        }
        let node = try make()
        self.joined.withLock { $0 = node }
    }

    /// Leaves the cluster that the program has joined, or closes its local Raft groups.
    func end() {
        self.joined.withLock { $0.take() }?.leave()
        (self.own.withLock { $0.take() } as? StoredGroups)?.close()
    }
}

extension ClusterMembership {
    package var serving: ServingNodeService? { nil }
}
