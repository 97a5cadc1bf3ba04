package import ClusterCore

extension JobCatalog {
    /// The Raft group whose log the catalog is built from.
    package static let group = ".jobs"

    /// The version of the jobs service that introduced SQL jobs.
    package static let sqlVersion = 3
}

extension JobSubmission {
    /// Whether the source is SQL instead of a FluentAI program.
    package var isSQL: Bool { Self.isSQL(name: self.name) }

    /// Returns whether a file with this name contains SQL.
    package static func isSQL(name: String) -> Bool { name.lowercased().hasSuffix(".sql") }
}

extension ServiceKind {
    package static let jobs = ServiceKind(
        name: "jobs",
        version: JobCatalog.sqlVersion,
        machine: JobCatalog.self,
        ownGroup: JobCatalog.group
    )
}
