package import ClusterCore

extension JobCatalog {
    /// The Raft group whose log the catalog is built from.
    package static let group = ".jobs"
}

extension ServiceKind {
    package static let jobs = ServiceKind(
        name: "jobs",
        version: JobCatalog.handoverVersion,
        machine: JobCatalog.self,
        ownGroup: JobCatalog.group
    )
}
