import CoreTypes

/// Tracking of the formats that all members of a cluster can read, which are the only ones that may be written.
///
/// A release that predates versioning skips commands of newer kinds. Such commands therefore have no effect while any
/// member may run that release, so that all replicas stay identical.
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
            common = common?.common(with: versions) ?? versions
        }
        return common ?? .unreported
    }

    /// Returns the members that lack a service, ordered by node number.
    package func nodes(without service: String) -> [Node] {
        self.members.filter { $0.labels.versions[service] == 0 }.sorted { $0.id < $1.id }
    }

    /// Returns a service that has groups and whose common version is newer than a joining node can read, or nil if
    /// there is none.
    ///
    /// The versions in the logs are not recorded, so any version that all members can read may be present.
    package func service(beyond versions: ServiceVersions) -> String? {
        let common = self.commonVersions
        return Set(self.groups.values.map(\.service)).sorted().first { versions[$0] < common[$0] }
    }

    /// Returns the reason to reject a joining node, or nil if it may join.
    ///
    /// `labels` is nil if the node is admitted by a command that every release can read.
    func refusal(ofJoiningNodeWith labels: NodeLabels?) -> DirectoryOutcome? {
        if labels != nil, let node = self.members.filter({ !$0.labels.haveVersions }).min(by: { $0.id < $1.id }) {
            return .outdated(number: node.id.node)
        }
        return self.service(beyond: labels?.versions ?? .unreported) == nil ? nil : .outdated(number: 0)
    }
}
