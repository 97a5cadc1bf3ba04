import ClusterCore

/// The folder in which a node stores its replica of a group.
///
/// The folder's name identifies the service that owns the group.
///
/// The name is `NAME` for job and map groups, as in all earlier versions, and `NAME@SERVICE` for other groups.
struct GroupFolder: Hashable {
    let group: String
    let service: String

    private static let separator: Character = "@"

    init(group: String, service: String) {
        self.group = group
        self.service = service
    }

    /// Parses a folder name, or returns nil if it is not a group's folder, for example if its creation was interrupted.
    init?(name: String) {
        guard !name.hasSuffix(".new") else { return nil }
        let parts = name.split(separator: Self.separator, maxSplits: 1, omittingEmptySubsequences: false).map(
            String.init
        )
        guard let group = parts.first, !group.isEmpty else { return nil }
        self.init(group: group, service: parts.count == 2 ? parts[1] : NamelessService.ofGroup(group))
    }

    var name: String {
        self.service == NamelessService.ofGroup(self.group)
            ? self.group : "\(self.group)\(Self.separator)\(self.service)"
    }
}
