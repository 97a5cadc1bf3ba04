package import ClusterCore
import ClusterMessages
import CoreTypes
import RaftCore

/// Tracking of the formats that nodes of different versions can read, which allows rolling upgrades.
extension ClusterNode {
    /// Returns the newest command format version that all members can read for the given service, or 0 if any member
    /// does not support the service.
    ///
    /// Never propose a newer format, because replicas that cannot read it would stop. The version only increases,
    /// unless a node is downgraded. A node that has no member list, because it is new or has no replica of the
    /// directory, returns the version of the oldest release.
    package func version(of kind: ServiceKind) -> Int { self.commonVersions[kind.name] }

    /// Returns ``version(of:)``, but asks the leader if the local value is lower than this node's own version.
    ///
    /// Use it if the version affects a response, because the local value is too low while a restarted node replays the
    /// directory.
    package func confirmedVersion(of kind: ServiceKind) async throws(ClusterError) -> Int {
        guard self.version(of: kind) < kind.version else { return self.version(of: kind) }
        let reply = try await self.call(.query(ClusterDirectory.versionsQuery), group: Self.metadataGroup)
        return max(self.version(of: kind), ClusterDirectory.commonVersions(in: reply)[kind.name])
    }

    /// The labels that this node reports to the cluster, including its versions.
    var ownLabels: NodeLabels {
        self.configuration.labels.saying(ServiceVersions(of: self.kinds.values)) ?? self.configuration.labels
    }

    /// Logs a warning if the label limit leaves no room for the versions label.
    ///
    /// Other nodes must then assume that this node runs an older version.
    func warnIfLabelsAreFull() {
        guard self.configuration.labels.saying(ServiceVersions(of: self.kinds.values)) == nil else { return }
        self.log(
            "warning: this node has the maximum of \(NodeLabels.countLimit) labels and cannot add the label that "
                + "reports its supported services, so new services cannot start; remove one --label option and "
                + "restart the node"
        )
    }

    /// The number of learners to which the leader of an older release replicates the directory.
    private static let legacyLearnersLimit = 24
    private static let directorySilenceMilliseconds: Int64 = 5_000

    /// The problem of a node that may be beyond the limit of an older leader, or nil if it receives the directory.
    var directoryProblem: String? {
        guard self.addresses.count > Self.legacyLearnersLimit, let host = self.hosts[Self.metadataGroup],
            host.replica?.membership.isVoter(self.id) == false,
            self.now - self.directoryContactAt >= Self.directorySilenceMilliseconds
        else { return nil }
        return "this node does not receive the member list: either no leader is reachable, or the leader runs an "
            + "older version that supports only \(Self.legacyLearnersLimit) followers and the voters must be upgraded"
    }

    // MARK: Groups

    /// The maximum number of nodes that an error message lists.
    private static let namesLimit = 5

    /// Returns the error for a group that cannot be created because some nodes do not support its service.
    ///
    /// `number` is one of those nodes, if the leader reported one.
    func missing(_ service: ServiceKind, for group: String, _ number: UInt32?) -> ClusterError {
        var nodes = self.directory.nodes(without: service.name)
        if let node = number.flatMap({ self.directory.nodes[$0] }), !nodes.contains(node) { nodes.append(node) }
        var names = nodes.prefix(Self.namesLimit).map { "node \($0.id) at \($0.address)" }
        if nodes.count > names.count { names.append("\(nodes.count - names.count) more") }
        let who = names.isEmpty ? "some nodes" : names.joined(separator: ", ")
        return .refused(
            "cannot create the group '\(group)' for the \(service.name) service: the version of Weir on \(who) is too "
                + "old to read it; upgrade those nodes, or remove them with 'weir nodes --remove', and try again"
        )
    }

    // MARK: Joining nodes

    /// Asks the voters to admit a joining node, and returns its identity.
    ///
    /// Throws if the node's version is too old to read the cluster's data, or if the cluster is full.
    func takeIn(
        _ request: Weir_Cluster_JoinRequest,
        as birth: IdempotencyKey
    ) async throws(ClusterError) -> ReplicaID {
        let labels = NodeLabels(text: request.labels) ?? NodeLabels()
        let directory = self.directory
        if let service = directory.service(beyond: labels.versions) {
            throw .refused(
                "the joining node's version of Weir is too old to read the data of this cluster's \(service) service; "
                    + "install the version that the other nodes run"
            )
        }
        // A member that has never reported its versions may not support the command that includes labels.
        let allMembersHaveVersions = directory.service(beyond: .unreported) != nil
        let admission = DirectoryCommand.admit(
            birth: birth,
            address: request.address,
            httpAddress: request.httpAddress,
            roles: NodeRoles(rawValue: UInt8(truncatingIfNeeded: request.roles)),
            labels: allMembersHaveVersions ? labels : nil
        )
        let result = try await self.call(.command(admission.encoded), group: Self.metadataGroup)
        switch DirectoryOutcome(result) {
        case .done(let number):
            let id = ReplicaID(node: number)
            if !allMembersHaveVersions, !labels.isEmpty {
                let label = DirectoryCommand.label(id, labels)
                _ = try await self.call(.command(label.encoded), group: Self.metadataGroup)
            }
            return id
        case .outdated:
            throw .refused("the format versions that the cluster's nodes support have just changed; try again")
        case .refused, .unreadable, nil:
            throw .refused(
                "the cluster has reached its maximum of \(ClusterDirectory.nodesLimit) nodes; remove nodes that are "
                    + "down with 'weir nodes --remove'"
            )
        }
    }
}
