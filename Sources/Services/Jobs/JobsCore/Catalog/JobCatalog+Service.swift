package import ClusterCore

extension JobCatalog {
    /// The Raft group that replicates the job catalog.
    package static let group = ".jobs"

    /// The version of the jobs service that introduced SQL jobs.
    package static let sqlVersion = 3
    /// The version of the jobs service that introduced streaming SQL.
    package static let streamingSQLVersion = 4
    /// The version of the jobs service that reads checkpoints with shares and with splits in pieces.
    package static let sharesVersion = 7
    /// The version of the jobs service whose views change in place, read other views and expire rows.
    package static let layersVersion = 8
    /// The version of the jobs service whose views identify their lookup tables by name.
    package static let namedLookupsVersion: Int = 9

    /// The version of the jobs service that drains nodes.
    package static let drainVersion: Int = 9
    /// The version of the jobs service that reads the sections of manifests and messages, and the kinds of failures.
    package static let sectionsVersion: Int = 9
    /// The version of the jobs service whose streams merge their stored input and keep their closed windows.
    package static let historyVersion: Int = 10
}

extension JobSubmission {
    /// Whether the source is SQL instead of a FluentAI program.
    package var isSQL: Bool { Self.isSQL(name: self.name) }

    /// Whether a SQL job is a streaming job, as determined by the node that accepted it.
    ///
    /// It is stored in ``optionValues``, which a SQL job does not otherwise use, and requires
    /// ``JobCatalog/streamingSQLVersion``.
    package var isStreamingSQL: Bool {
        get { self.isSQL && !self.optionValues.isEmpty }
        set { self.optionValues = newValue ? [1] : [] }
    }

    /// Returns whether a file with this name contains SQL.
    package static func isSQL(name: String) -> Bool { name.lowercased().hasSuffix(".sql") }
}

extension ServiceKind {
    package static let jobs = ServiceKind(
        name: "jobs",
        version: JobCatalog.historyVersion,
        machine: JobCatalog.self,
        ownGroup: JobCatalog.group
    )
}
