package import ClusterCore

extension JobCatalog {
    /// The group whose log makes the catalog.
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
