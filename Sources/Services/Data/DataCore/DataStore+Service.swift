package import ClusterCore

extension ServiceKind {
    /// The cluster's transactional store, which is a single Raft group.
    package static let data = ServiceKind(
        name: "data",
        version: Int(DataCommand.newestForm),
        machine: DataStore.self,
        ownGroup: ".data",
        isFollowed: true
    )
}
