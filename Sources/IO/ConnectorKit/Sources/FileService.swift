/// The access to a node's own files that it offers to the jobs on other nodes.
package protocol FileService: Sendable {
    /// Examines the directories of the patterns, and lists them only if `isDetailed` is true.
    func probe(_ patterns: [String], isDetailed: Bool) -> DirectoryProbe

    /// Reads up to `count` bytes, or returns nil if the file does not exist.
    func read(_ path: String, at offset: Int64, count: Int) throws(ConnectorError) -> FileChunk?

    /// Serves a request about followed files, or returns nil while an earlier copy of it is being served.
    func follow(_ request: [UInt8]) -> [UInt8]?

    /// Stops following the files of streams that have ended without a notice.
    func expire()
}

/// An entry among the connectors that provides the ``FileService``.
package struct FileServiceProvider: ConnectorFactory {
    package let declarations: [ConnectorDeclaration] = []
    fileprivate let make: @Sendable () -> any FileService

    package init(_ make: @escaping @Sendable () -> any FileService) { self.make = make }

    package func makeSource(_ call: ConnectorSettings) -> (any Source)? { nil }
    package func makeSink(_ call: ConnectorSettings) -> (any Sink)? { nil }
}

extension ConnectorResolver {
    package func makeFileService() -> (any FileService)? {
        self.listed.compactMap { $0 as? FileServiceProvider }.first?.make()
    }
}

/// A part of a file, with the state of the file when the part was read.
package struct FileChunk: Hashable, Sendable {
    package var inode: UInt64 = 0
    package var size: Int64 = 0
    package var modifiedNanoseconds: Int64 = 0
    package var bytes: [UInt8] = []

    package init() {}
}

/// One node's view of the directories in which some patterns start.
package struct DirectoryProbe: Hashable, Sendable {
    /// The kinds of file system, from the least to the most likely to be shared.
    package enum Storage: UInt8, Sendable {
        case local, unknown, network
    }

    /// A name that is equal on two nodes only if they use the same directories, which need not exist.
    package var disk: String = ""

    /// A name that is equal on two nodes of one machine only if every absolute path means the same on both.
    package var mounts: String = ""
    package var storage = Storage.unknown
    package var workingDirectory: String = ""

    /// The patterns whose directory does not exist.
    package var missing: [String] = []

    /// Whether any file matches, which only a detailed probe reports.
    package var hasFiles: Bool = false

    /// The staging directories of running or interrupted jobs, which only a detailed probe reports.
    package var stages: [String] = []

    package init() {}
}

/// The views of all nodes that may run a job.
package struct DirectorySurvey: Hashable, Sendable {
    /// The node to which this process belongs.
    package let own: UInt32
    package var probes: [UInt32: DirectoryProbe] = [:]

    /// The nodes that run a release without probes.
    package var older: [UInt32] = []

    /// The nodes that are down or have not replied.
    package var absent: [UInt32] = []

    package init(own: UInt32) { self.own = own }

    /// Whether all nodes that are up use the same directories.
    package var isOneDisk: Bool { self.older.isEmpty && Set(self.probes.values.map(\.disk)).count == 1 }

    /// Whether the absent nodes can be assumed to use those directories too.
    package var isEvidentlyShared: Bool {
        self.isOneDisk && (self.probes.count > 1 || self.probes.values.allSatisfy { $0.storage == .network })
    }
}
