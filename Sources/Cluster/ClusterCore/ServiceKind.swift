/// The static description of a cluster service, such as jobs or maps.
///
/// A node needs this description before the service itself starts.
package struct ServiceKind: Sendable {
    /// The name of the service, which consists of lower-case letters, digits and `-`.
    ///
    /// It appears in the ``ClusterDirectory``, in data directories and in messages between nodes, so it must never
    /// change.
    package let name: String

    /// The newest version of the service's command format that this build can read.
    ///
    /// The state machine also reads all older formats. Other nodes may not support this format yet, so code that
    /// proposes a command must first look up the version that all members can read.
    package let version: Int

    /// The type of state machine that the service's Raft groups replicate.
    package let machine: any StateMachine.Type

    /// The name of the service's internal Raft group.
    ///
    /// It starts with a dot, which is not allowed in user group names.
    package let ownGroup: String?

    /// Whether every node serves reads from its local replica, and therefore needs to receive each change immediately.
    package let isFollowed: Bool

    package init(
        name: String,
        version: Int = 1,
        machine: any StateMachine.Type,
        ownGroup: String? = nil,
        isFollowed: Bool = false
    ) {
        precondition(Self.isName(name), "a service name must consist of letters, digits and hyphens")
        precondition(version >= 1, "version 0 is reserved for a service that a node lacks")
        precondition(ownGroup?.hasPrefix(".") ?? true, "the name of an internal group must start with a dot")
        self.name = name
        self.version = version
        self.machine = machine
        self.ownGroup = ownGroup
        self.isFollowed = isFollowed
    }

    package static let nameBytesLimit = 32

    package static func isName(_ text: String) -> Bool {
        (1...Self.nameBytesLimit).contains(text.utf8.count)
            && text.utf8.allSatisfy { "abcdefghijklmnopqrstuvwxyz0123456789-".utf8.contains($0) }
    }
}

/// The services whose ownership of a group is inferred from the group's name, not stored in its directory entry.
///
/// Job and map groups are still stored this way, for compatibility with versions that have no other services.
package enum NamelessService {
    package static let jobs = "jobs"
    package static let maps = "maps"
    private static let groupOfJobs = ".jobs"

    package static func ofGroup(_ name: String) -> String { name == self.groupOfJobs ? self.jobs : self.maps }
}
