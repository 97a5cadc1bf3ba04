internal import ObjectStorage
internal import Platform
package import Storage

/// Savepoints in a bucket.
///
/// `checkpoint-N/` has the files of a local savepoint. Its folder `sinks-DIGEST/` has the stream's lineage, delivery
/// records and undelivered output, which only a run that takes over the sinks reads.
extension BackupFolder {
    private static let checkpointPrefix = "checkpoint-"
    private static let tableNames = ["counts", "fingerprints"]

    var checkpointNumber: Int64? {
        self.name.hasPrefix(Self.checkpointPrefix) ? Int64(self.name.dropFirst(Self.checkpointPrefix.count)) : nil
    }

    private func sinks(of manifest: CheckpointManifest) -> BackupFolder {
        self["sinks-\(String(manifest.digest, radix: 16))"]
    }

    /// Verifies and uploads a checkpoint that nothing else changes, and returns the savepoint's folder and manifest.
    package func upload(
        _ checkpoint: CheckpointManifest,
        of store: DiskCheckpointStore
    ) throws -> (folder: BackupFolder, manifest: CheckpointManifest) {
        let (name, disk) = ("\(Self.checkpointPrefix)\(checkpoint.number)", LocalDisk())
        let (target, directory) = (self[name], store.directory)
        guard try target["manifest"].version() == nil else {
            throw BackupError("'\(target.url)' already exists; specify another prefix")
        }
        var manifest = checkpoint
        for blob in manifest.blobs { try store.check(blob, in: manifest) }
        for file in Set(manifest.blobs.map(\.file)).sorted() {
            try target[file].upload(file: "\(directory)/\(manifest.isSavepoint ? name : "blobs")/\(file)")
        }
        for file in try disk.list("\(directory)/\(name)") where Self.tableNames.contains(file) {
            try target[file].upload(file: "\(directory)/\(name)/\(file)")
        }
        manifest.isSavepoint = true
        let (sinks, entries) = (target.sinks(of: manifest), try disk.list(directory))
        let tokens = Set(manifest.deliveries.map(\.token))
        let pending = try entries.filter { $0.hasPrefix("outbox-") }.flatMap { outbox in
            try disk.list("\(directory)/\(outbox)").filter(tokens.contains).map { "\(outbox)/\($0)" }
        }
        for file in entries + pending where Self.isSinkFile(file) {
            try sinks[file].upload(file: "\(directory)/\(file)")
        }
        try target["manifest"].write(Array(manifest.text.utf8))
        return (target, manifest)
    }

    private static func isSinkFile(_ path: String) -> Bool {
        let parts = path.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard parts.allSatisfy({ !$0.allSatisfy { $0 == UInt8(ascii: ".") } }) else { return false }
        guard parts.count == 1 else { return parts.count == 2 && path.hasPrefix("outbox-") }
        return path == "lineage" || path.hasPrefix("delivered-")
    }

    /// Returns the complete savepoint in this folder that was written last.
    ///
    /// The highest number may be an older one, because a run that starts from a savepoint numbers from 1.
    package func newestSavepoint() throws -> BackupFolder? {
        let found = try self.folders().compactMap { folder -> (folder: BackupFolder, order: (Int64, Int64))? in
            guard let number = folder.checkpointNumber, let version = try folder["manifest"].version() else {
                return nil
            }
            return (folder, (version.modifiedMillisecondsSince1970, number))
        }
        return found.max { $0.order < $1.order }?.folder
    }

    func manifest() throws -> CheckpointManifest {
        guard let bytes = try self["manifest"].read(bytesLimit: CheckpointManifest.byteLimit) else {
            throw BackupError("it has no manifest, so it is not a complete savepoint")
        }
        return try CheckpointManifest(parsing: bytes)
    }

    /// Returns the relative paths of the savepoint's files that belong to its sinks.
    func sinkFiles(of manifest: CheckpointManifest) throws -> [String] {
        try self.sinks(of: manifest).keys().filter(Self.isSinkFile)
    }

    /// Copies this savepoint and the given ``sinkFiles(of:)`` into a stream's state directory, with the manifest last.
    func download(_ manifest: CheckpointManifest, sinkFiles: [String], to directory: String) throws {
        let (sinks, target) = (self.sinks(of: manifest), "\(directory)/\(Self.checkpointPrefix)\(manifest.number)")
        for file in sinkFiles { try sinks[file].download(to: "\(directory)/\(file)") }
        let tables = try Self.tableNames.filter { try self[$0].version() != nil }
        for file in Set(manifest.blobs.map(\.file)).sorted() + tables + ["manifest"] {
            guard !file.utf8.contains(UInt8(ascii: "/")) else { throw BackupError("its manifest is damaged") }
            try self[file].download(to: "\(target)/\(file)")
        }
    }
}
