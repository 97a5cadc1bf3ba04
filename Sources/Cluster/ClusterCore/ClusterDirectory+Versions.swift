import CoreTypes

/// Tracking of the format versions that all cluster members can read.
///
/// Only those versions may be written. A release that predates versioning skips newer command types. Such commands
/// therefore have no effect while any member may run that release, so that all replicas stay identical.
extension ClusterDirectory {
    /// The nodes that have not left.
    ///
    /// Nodes that are down are included because they may return.
    private var members: some Sequence<Node> { self.nodes.values.lazy.filter { $0.status != .left } }

    /// The versions that all members can read, or those that every release can read if there are no members.
    package var commonVersions: ServiceVersions {
        var common: ServiceVersions?
        for member in self.members {
            let versions = member.labels.versions
            guard versions != common else { continue }
            common = common?.common(with: versions) ?? versions
        }
        return common ?? .unreported
    }

    /// The query for ``commonVersions``.
    ///
    /// It is not valid UTF-8, so it cannot name a group, and a release that does not know it sends an empty reply.
    package static let versionsQuery: [UInt8] = [0xFF]

    /// Decodes the reply to ``versionsQuery``, in which an empty reply means the versions of the oldest release.
    package static func commonVersions(in reply: [UInt8]) -> ServiceVersions {
        ServiceVersions(text: String(decoding: reply, as: UTF8.self)) ?? .unreported
    }

    /// Returns the members that do not support the given service, ordered by node number.
    package func nodes(without service: String) -> [Node] {
        self.members.filter { $0.labels.versions[service] == 0 }.sorted { $0.id < $1.id }
    }

    /// Returns a service whose logs may be too new for a node with the given versions, or nil if there is none.
    ///
    /// Only services that own Raft groups are considered. The versions used in the logs are not recorded, so any
    /// version that all members can read may be present.
    package func service(beyond versions: ServiceVersions) -> String? {
        let common = self.commonVersions
        return Set(self.groups.values.map(\.service)).sorted().first { versions[$0] < common[$0] }
    }

    /// Returns the reason to reject a joining node, or nil if it may join.
    ///
    /// `labels` is nil if the join uses the original command format, which has no labels and which every release can
    /// read.
    func refusal(ofJoiningNodeWith labels: NodeLabels?) -> DirectoryOutcome? {
        if labels != nil, let node = self.members.filter({ !$0.labels.haveVersions }).min(by: { $0.id < $1.id }) {
            return .outdated(number: node.id.node)
        }
        return self.service(beyond: labels?.versions ?? .unreported) == nil ? nil : .outdated(number: 0)
    }
}
