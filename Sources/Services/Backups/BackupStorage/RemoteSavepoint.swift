internal import Locks
package import ObjectStorage
internal import Platform
package import Storage

/// The savepoint in a bucket from which a program starts, and whether the program takes over its sinks.
package struct SavepointAddress: Sendable {
    private static let takeOverPrefix = "take-over:"

    package let url: ObjectURL
    package var takesOver: Bool

    /// Parses ``text``, or returns nil for a local path.
    package init?(_ text: String) {
        self.takesOver = text.hasPrefix(Self.takeOverPrefix)
        guard let url = ObjectURL(String(text.dropFirst(self.takesOver ? Self.takeOverPrefix.count : 0))) else {
            return nil
        }
        self.url = url
    }

    /// The form that the job catalog stores, which an earlier release rejects as a missing directory.
    package var text: String { (self.takesOver ? Self.takeOverPrefix : "") + self.url.text }
}

/// A downloader that copies each stream's savepoint to the local disk once.
///
/// Isolation: any thread.
package final class RemoteSavepoint: Sendable {
    /// A local copy of a savepoint, which exists as long as its ``RemoteSavepoint``.
    package struct Copy: Sendable {
        package let store: DiskCheckpointStore
        package let number: Int64

        /// Whether some output of the checkpoint was not known to be delivered when the savepoint was taken.
        package let hasPendingOutput: Bool
        fileprivate let staging: StagingDirectory
    }

    /// The object whose existence shows that a stream without a savepoint had not taken a checkpoint yet.
    package static let allStreamsName = "_ALL_STREAMS"

    package let address: SavepointAddress
    private let open: @Sendable (ObjectURL) throws -> BackupFolder
    private let copies = Mutex<[String: Copy]>([:])

    package init(_ address: SavepointAddress, open: @escaping @Sendable (ObjectURL) throws -> BackupFolder) {
        self.address = address
        self.open = open
    }

    private func find(_ stream: String) throws -> BackupFolder? {
        let folder = try self.open(self.address.url)
        if folder.checkpointNumber != nil { return folder }
        if let newest = try folder[stream].newestSavepoint() ?? folder.newestSavepoint() { return newest }
        if self.address.takesOver, try folder[Self.allStreamsName].version() != nil { return nil }
        throw BackupError("it has no complete savepoint of the stream \(stream)")
    }

    package func manifest(of stream: String) throws -> CheckpointManifest? { try self.find(stream)?.manifest() }

    /// The URL of the savepoint, for messages.
    package var name: String { self.address.url.description }

    /// Downloads a stream's savepoint to a temporary directory, inside its state directory if it has one.
    package func copy(of stream: String, in directory: String?) throws -> Copy? {
        if let copy = self.copies.withLock({ $0[stream] }) { return copy }
        guard let folder = try self.find(stream) else { return nil }
        let (manifest, staging) = (try folder.manifest(), try StagingDirectory(in: directory))
        let copy = try staging.use { path in
            try folder.download(manifest, sinkFiles: [], to: path)
            return Copy(
                store: DiskCheckpointStore(disk: LocalDisk(), directory: path),
                number: manifest.number,
                hasPendingOutput: try folder.sinkFiles(of: manifest).contains { $0.hasPrefix("outbox-") },
                staging: staging
            )
        }
        self.copies.withLock { $0[stream] = copy }
        return copy
    }

    /// Installs the savepoint as a stream's own checkpoint, unless the stream already has one.
    ///
    /// Returns whether the savepoint is the newest checkpoint in the state directory.
    package func install(_ stream: String, in directory: String) throws -> Bool {
        let (disk, mark) = (PrivateDisk(), { (number: Int64) in "taken-over-\(number)" })
        if let newest = try DiskCheckpointStore(disk: disk, directory: directory).list().numbers.last {
            return try disk.list(directory).contains(mark(newest))
        }
        guard let folder = try self.find(stream) else { return false }
        guard let lock = try DirectoryLock(directory) else {
            throw BackupError("another run is using the state directory '\(directory)'")
        }
        defer { withExtendedLifetime(lock) {} }
        let manifest = try folder.manifest()
        try disk.createDirectory("\(directory)/\(mark(manifest.number))")
        try folder.download(manifest, sinkFiles: try folder.sinkFiles(of: manifest), to: directory)
        return true
    }
}
