package import ClusterCore

extension ServiceKind {
    /// All data of a cluster that are exact, in one group.
    package static let data = ServiceKind(
        name: "data",
        version: Int(DataCommand.newestForm),
        machine: DataStore.self,
        ownGroup: ".data",
        isFollowed: true
    )
}
