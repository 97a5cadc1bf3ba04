package import ClusterService
package import DataService
package import Engine
internal import Synchronization

/// A program's place in a cluster that it has joined.
package protocol ClusterMembership: Sendable {
    var access: any ClusterAccess { get }

    /// The exact data of the cluster.
    var data: any DataLog { get }
    var eventual: (any EventualStore)? { get }
    func leave()
}

/// How a program joins a cluster.
package protocol ClusterJoining: Sendable {
    /// Blocks until the program is a member; `log` gets what happens on the way.
    func join(
        _ wish: JoinWish,
        log: @escaping @Sendable (String) -> Void
    ) throws(ClusterError) -> any ClusterMembership
}

/// The cluster that a running program belongs to, or acts on.
final class ProgramMembership: Sendable {
    private let given: (any ClusterAccess)?
    private let joined = Mutex<(any ClusterMembership)?>(nil)

    init(_ given: (any ClusterAccess)?) { self.given = given }

    /// Nil for a program without a cluster.
    var access: (any ClusterAccess)? { self.joined.withLock { $0?.access } ?? self.given }

    /// The exact data of the cluster that was joined.
    var data: (any DataLog)? { self.joined.withLock { $0?.data } }

    var eventual: (any EventualStore)? { self.joined.withLock { $0?.eventual } }

    /// - Throws: It is a member already, or can't be one.
    func join(_ make: () throws(ClusterError) -> any ClusterMembership) throws(ClusterError) {
        guard self.joined.withLock({ $0 == nil }) else {
            throw .refused("can't join a second cluster: a program belongs to one")
        }
        let node = try make()
        self.joined.withLock { $0 = node }
    }

    /// Leaves the cluster that was joined.
    func end() { self.joined.withLock { $0.take() }?.leave() }
}
