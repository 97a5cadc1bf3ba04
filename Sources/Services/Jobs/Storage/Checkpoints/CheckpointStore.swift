package import Environment
private import Synchronization

/// An error in writing or reading a checkpoint.
package enum CheckpointError: Error, Hashable, Sendable, CustomStringConvertible {
    case disk(EnvironmentError)
    /// A file of the checkpoint is corrupt.
    ///
    /// The values are its path and the reason.
    case damaged(String, String)
    /// The operation failed for the given reason, for example because the state to be checkpointed could not be read.
    case state(String)
    /// The checkpoint is intact but needs a later release, so an older checkpoint must not take its place.
    case unsupported(String)

    package var description: String {
        switch self {
        case .disk(let error): error.description
        case .damaged(let path, let reason):
            "cannot use the checkpoint file '\(path)': \(reason); an older checkpoint may still be intact"
        case .state(let reason), .unsupported(let reason): reason
        }
    }
}

/// The storage for a job's checkpoints.
///
/// Manifests and blobs are files. In a cluster, they are also copied to other nodes, and the log records the digest of
/// the manifest.
package protocol CheckpointStore: BlobStore {
    /// Commits a checkpoint atomically and durably.
    ///
    /// A savepoint is self-contained, so it gets its own copies of the blobs that other checkpoints wrote.
    func commit(_ manifest: CheckpointManifest) throws(CheckpointError)

    /// Returns the numbers of the complete checkpoints, oldest first, and the highest number that any attempt has used.
    func list() throws(CheckpointError) -> (numbers: [Int64], lastNumber: Int64)

    /// Returns a manifest with all of its splits.
    func manifest(_ number: Int64) throws(CheckpointError) -> CheckpointManifest

    /// Durably records that a checkpoint's output for a sink has been delivered.
    func recordDelivery(of number: Int64, to sink: String) throws(CheckpointError)

    /// Returns the number of the last checkpoint whose output is recorded as delivered to the given sink.
    func deliveredCheckpoint(of sink: String) throws(CheckpointError) -> Int64?

    /// Returns a name that is unique to this incarnation of the job.
    ///
    /// `make` creates it on first use.
    func lineage(_ make: () -> String) throws(CheckpointError) -> String

    /// Removes a complete or abandoned checkpoint, and all blobs that are no longer referenced.
    ///
    /// Files that cannot be removed are left for the next call.
    ///
    /// - Important: Do not write concurrently, because a blob whose checkpoint is not committed yet appears
    ///   unreferenced.
    func remove(_ number: Int64)

    /// Removes incomplete checkpoints that a killed process left behind.
    ///
    /// Incomplete checkpoints newer than the latest complete one are retained, because their directories record which
    /// numbers were used.
    ///
    /// - Important: Do not write concurrently, as with ``remove(_:)``.
    func removeLeftovers()
}

/// A checkpoint store in a directory on disk, with one subdirectory for each checkpoint and one for shared blobs.
///
/// | name                        | contents                                                        |
/// | --------------------------- | --------------------------------------------------------------- |
/// | `blobs/`                    | pieces of state; each file is named by the hash of its content  |
/// | `checkpoint-N/`             | checkpoint N, including its blobs if it is a savepoint          |
/// | `checkpoint-N/manifest`     | the ``CheckpointManifest``, which is written last and commits N |
/// | `checkpoint-N/fingerprints` | hashes of the definitions that computed the state               |
/// | `checkpoint-N/counts`       | the record counts of the sources and operators                  |
/// | `delivered-SINK`            | the number of the last checkpoint delivered to a sink           |
/// | `lineage`                   | the name of this incarnation of the job                         |
/// | `outbox-SINK/`              | checkpointed records that have not been delivered yet           |
/// | `shares/`                   | on a cluster, the files of workers (``ShareDirectory``)         |
package struct DiskCheckpointStore: CheckpointStore {
    package let directory: String
    let disk: any Disk

    static let prefix = "checkpoint-"
    static let manifestName = "manifest"
    private static let blobsName = "blobs"

    /// The suffix of a corrupt blob that has been set aside, which is kept for as long as a checkpoint needs the blob.
    static let damagedSuffix: String = ".damaged"

    /// The maximum size of the files that are read into memory at once.
    let byteLimit: Int

    /// The name of a blob while it is being written, which differs between the processes that share a directory.
    package var draftName = "blob.new"

    /// Whether a log commits the checkpoints, so that a crash may leave incomplete ones that appear complete.
    var isLogged = false

    private final class Flag: Sendable { let isSet = Atomic(false) }
    private let hasSyncedParent = Flag()

    package init(disk: any Disk, directory: String, byteLimit: Int = CheckpointManifest.byteLimit) {
        self.byteLimit = byteLimit
        self.disk = disk
        self.directory = directory
    }

    func path(_ number: Int64) -> String { "\(self.directory)/\(Self.prefix)\(number)" }

    /// Returns the directory of the shared blobs, or that of a savepoint's own blobs.
    func blobDirectory(_ number: Int64, isSavepoint: Bool) -> String {
        isSavepoint ? self.path(number) : "\(self.directory)/\(Self.blobsName)"
    }

    package func writeBlob(
        of owner: StateOwner,
        checkpoint: Int64,
        isSavepoint: Bool,
        _ body: (StateBlobWriter) throws(CheckpointError) -> Void
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        let directory = self.blobDirectory(checkpoint, isSavepoint: isSavepoint)
        do {
            // The directory records that the number was used, even if the checkpoint is abandoned.
            try self.disk.createDirectory(self.path(checkpoint))
            try self.disk.createDirectory(directory)
        } catch {
            throw .disk(error)
        }
        let writer = try StateBlobWriter(directory: directory, draft: self.draftName, on: self.disk)
        try body(writer)
        let (file, byteCount, stored) = try writer.finish()
        return CheckpointManifest.Blob(
            owner: owner,
            checkpoint: checkpoint,
            file: file,
            byteCount: byteCount,
            storedByteCount: stored
        )
    }

    package func commit(_ manifest: CheckpointManifest) throws(CheckpointError) {
        if manifest.isSavepoint { try self.copyShared(manifest) }
        do {
            try self.disk.createDirectory(self.path(manifest.number))
            try self.synchronizeBlobs(manifest)
            try self.writeManifest(manifest)
        } catch {
            throw .disk(error)
        }
    }

    /// Durably commits a checkpoint whose blobs have been written.
    func writeManifest(_ manifest: CheckpointManifest) throws(EnvironmentError) {
        let directory = self.path(manifest.number)
        let path = "\(directory)/\(Self.manifestName)"
        let bytes = Array(manifest.text.utf8)
        try self.checkIsReadable(bytes, at: path)
        try self.writeTables(of: manifest)
        let file = try self.disk.createFile(replacing: "\(path).new")
        try file.append(bytes)
        try file.synchronize()
        // The entries of the directory's other files must be durable before that of the manifest.
        if !self.isLogged { try self.disk.synchronizeDirectory(directory) }
        try self.disk.rename("\(path).new", to: path)
        try self.synchronize(manifest.number)
    }

    /// Makes the name of a checkpoint's manifest durable.
    package func synchronize(_ number: Int64) throws(EnvironmentError) {
        try self.disk.synchronizeDirectory(self.path(number))
        // Creating a directory syncs its entry, but a user may have made the store's own before its first checkpoint.
        guard !self.hasSyncedParent.isSet.load(ordering: .relaxed) else { return }
        try self.disk.synchronizeDirectory(self.directory)
        try self.disk.synchronizeDirectory(self.parent)
        self.hasSyncedParent.isSet.store(true, ordering: .relaxed)
    }

    /// Refuses to write a file that would be rejected when the stream resumes.
    func checkIsReadable(_ bytes: [UInt8], at path: String) throws(EnvironmentError) {
        guard bytes.count > self.byteLimit else { return }
        let detail =
            "it would have \(bytes.count) bytes, but the limit of a manifest is \(self.byteLimit); the stream "
            + "has too many files or partitions"
        throw EnvironmentError("write '\(path)'", reason: .other(code: 0), detail: detail)
    }

    /// Makes the directory entries of shared blobs durable before the manifest is written.
    private func synchronizeBlobs(_ manifest: CheckpointManifest) throws(EnvironmentError) {
        guard !manifest.isSavepoint, manifest.ownBlobs.contains(where: { $0.share == nil }) else { return }
        try self.disk.synchronizeDirectory("\(self.directory)/\(Self.blobsName)")
    }

    /// Copies the shared blobs into a savepoint, so that it is self-contained.
    private func copyShared(_ manifest: CheckpointManifest) throws(CheckpointError) {
        // Blobs with equal content have the same name.
        var files = Set(manifest.ownBlobs.map(\.file))
        for blob in manifest.commonBlobs where blob.checkpoint != manifest.number && files.insert(blob.file).inserted {
            let source = "\(self.blobDirectory(blob.checkpoint, isSavepoint: false))/\(blob.file)"
            // The stream can still write this state again from its memory, which is lost once it has stopped.
            try StateBlobReader(source, byteCount: blob.byteCount, on: self.disk).check()
            do {
                try self.copy(source, to: "\(self.path(manifest.number))/\(blob.file)", of: self.disk)
            } catch {
                throw .disk(error)
            }
        }
    }

    private static let copyBytes = 4 << 20

    func copy(_ source: String, to target: String, of disk: any Disk) throws(EnvironmentError) {
        try self.copy(self.disk.openFile(source), to: target, of: disk)
    }

    func copy(_ from: any DiskFile, to target: String, of disk: any Disk) throws(EnvironmentError) {
        let into = try disk.createFile(target)
        let copyBuffer = UnsafeMutableRawBufferPointer.allocate(byteCount: Self.copyBytes, alignment: 16)
        defer { unsafe copyBuffer.deallocate() }
        var offset: Int64 = 0
        while true {
            let count = try unsafe from.read(at: offset, into: copyBuffer)
            if count == 0 { break }
            try unsafe into.append(UnsafeRawBufferPointer(rebasing: copyBuffer[..<count]))
            offset += Int64(count)
        }
        try into.synchronize()
    }

    /// The parent directory, which must also be synced to make this directory's entry durable.
    private var parent: String {
        guard let slash = self.directory.lastIndex(of: "/") else { return "." }
        return slash == self.directory.startIndex ? "/" : String(self.directory[..<slash])
    }

    package func list() throws(CheckpointError) -> (numbers: [Int64], lastNumber: Int64) {
        let all = try self.attempts()
        var complete: [Int64] = []
        for number in all {
            do {
                if try self.disk.list(self.path(number)).contains(Self.manifestName) { complete.append(number) }
            } catch {
                throw .disk(error)
            }
        }
        return (complete, all.last ?? 0)
    }

    /// Returns the numbers of all checkpoints that were started, whether or not they completed.
    func attempts() throws(CheckpointError) -> [Int64] {
        do {
            return try self.disk.list(self.directory).compactMap(Self.number).sorted()
        } catch {
            if error.reason == .notFound { return [] }
            throw .disk(error)
        }
    }

    /// Returns the number in the name of a checkpoint directory, or nil for any other name.
    private static func number(_ name: String) -> Int64? {
        guard name.hasPrefix(self.prefix), let number = Int64(name.dropFirst(self.prefix.count)) else { return nil }
        return number > 0 && name == "\(self.prefix)\(number)" ? number : nil
    }

    package func manifest(_ number: Int64) throws(CheckpointError) -> CheckpointManifest {
        try self.expanded(self.storedManifest(number))
    }

    /// Returns a manifest as it was committed, which has the checkpoint's digest but may lack ``SettledSplits``.
    package func storedManifest(_ number: Int64, toResume: Bool = true) throws(CheckpointError) -> CheckpointManifest {
        var manifest = try self.manifest(number, onlyBlobs: false)
        if toResume { manifest.fingerprints = self.table(Self.fingerprintsName, of: number) }
        manifest.takeCounts(self.table(Self.countsName, of: number))
        return manifest
    }

    func manifest(_ number: Int64, onlyBlobs: Bool) throws(CheckpointError) -> CheckpointManifest {
        let path = "\(self.path(number))/\(Self.manifestName)"
        do {
            let file = try self.disk.openFile(path)
            let size = try file.size
            guard size <= self.byteLimit else {
                throw CheckpointError.damaged(path, "it exceeds the maximum size of a manifest")
            }
            let manifest = try CheckpointManifest(parsing: file.read(at: 0, count: Int(size)), onlyBlobs: onlyBlobs)
            guard manifest.number == number else {
                throw CheckpointError.damaged(path, "it is the manifest of another checkpoint")
            }
            return manifest
        } catch let error as ManifestError where error.isUnsupported {
            throw .unsupported("cannot use the checkpoint file '\(path)': \(error.reason)")
        } catch let error as CheckpointError {
            throw error
        } catch let error as EnvironmentError {
            throw .disk(error)
        } catch {
            throw .damaged(path, "\(error)")
        }
    }

    package func reader(
        of blob: CheckpointManifest.Blob,
        in manifest: CheckpointManifest
    ) throws(CheckpointError) -> StateBlobReader {
        guard blob.share == nil else { throw Self.sharedState }
        let path = "\(self.blobDirectory(manifest.number, isSavepoint: manifest.isSavepoint))/\(blob.file)"
        do { return try StateBlobReader(path, byteCount: blob.byteCount, on: self.disk) } catch {
            guard (try? self.disk.openFile(path + Self.damagedSuffix)) != nil else { throw error }
            throw .damaged(path, "it is damaged, and no other node has supplied an intact copy")
        }
    }

    static let sharedState = CheckpointError.state(
        "the state of this checkpoint is spread over the nodes of a cluster; copy it with 'weir savepoint JOB DIR'"
    )

    package func recordDelivery(of number: Int64, to sink: String) throws(CheckpointError) {
        try self.replace("delivered-\(sink)", by: "\(number)\n")
    }

    package func deliveredCheckpoint(of sink: String) throws(CheckpointError) -> Int64? {
        guard let text = try self.line("delivered-\(sink)") else { return nil }
        guard let number = Int64(text) else {
            throw .damaged("\(self.directory)/delivered-\(sink)", "it does not contain a number")
        }
        return number
    }

    package func lineage(_ make: () -> String) throws(CheckpointError) -> String {
        if let name = try self.line("lineage"), !name.isEmpty { return name }
        let name = make()
        try self.replace("lineage", by: "\(name)\n")
        return name
    }

    /// The maximum size in bytes of the small metadata files.
    private static let lineLimit = 256

    /// Returns the first line of a small file, or nil if the file does not exist.
    func line(_ name: String) throws(CheckpointError) -> String? {
        let bytes: [UInt8]
        do {
            bytes = try self.disk.openFile("\(self.directory)/\(name)").read(at: 0, count: Self.lineLimit)
        } catch {
            if error.reason == .notFound { return nil }
            throw .disk(error)
        }
        return String(decoding: bytes.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
    }

    /// Writes a small file atomically and durably.
    private func replace(_ name: String, by text: String) throws(CheckpointError) {
        let path = "\(self.directory)/\(name)"
        do {
            try self.disk.createDirectory(self.directory)
            let file = try self.disk.createFile(replacing: "\(path).new")
            try file.append(Array(text.utf8))
            try file.synchronize()
            try self.disk.rename("\(path).new", to: path)
            try self.disk.synchronizeDirectory(self.directory)
        } catch {
            throw .disk(error)
        }
    }

    package func remove(_ number: Int64) {
        let directory = self.path(number)
        // Remove the manifest first and durably, so that a partly removed checkpoint does not appear complete.
        do {
            try self.removeManifest(in: directory)
        } catch {
            return
        }
        let names = (try? self.disk.list(directory)) ?? []
        for name in names where Self.isOwn(name) { try? self.disk.remove("\(directory)/\(name)") }
        // Keep files that this store did not write.
        if names.allSatisfy(Self.isOwn) { try? self.disk.remove(directory) }
        self.removeUnnamedBlobs()
    }

    /// Returns whether a file in the blob directory or a checkpoint directory has a name that this store uses.
    private static func isOwn(_ name: String) -> Bool {
        [self.manifestName, self.fingerprintsName, self.countsName].contains(name) || name.hasSuffix(".blob")
            || name.hasSuffix(".new") || name.hasSuffix(self.damagedSuffix)
    }

    package func removeLeftovers() {
        guard let names = try? self.disk.list(self.directory), let complete = try? self.list().numbers,
            let newest = complete.last
        else { return }
        let leftovers = Set(names.compactMap(Self.number)).subtracting(complete).filter { $0 < newest }
        for number in leftovers.sorted() { self.remove(number) }
    }

    /// Removes the shared blobs that no checkpoint refers to.
    ///
    /// It removes nothing if a manifest is unreadable, since that manifest might refer to any blob.
    private func removeUnnamedBlobs() {
        let directory = "\(self.directory)/\(Self.blobsName)"
        guard let files = try? self.disk.list(directory), let numbers = try? self.attempts() else { return }
        var named: Set<String> = []
        for number in numbers {
            switch Result(catching: { () throws(CheckpointError) in try self.manifest(number, onlyBlobs: true) }) {
            case .success(let manifest): if !manifest.isSavepoint { named.formUnion(manifest.blobs.map(\.file)) }
            case .failure(.disk(let error)) where error.reason == .notFound: continue
            case .failure: return
            }
        }
        // Keep files that this store did not write.
        for file in files where !named.contains(file) && Self.isOwn(file) {
            if file.hasSuffix(Self.damagedSuffix), named.contains(String(file.dropLast(Self.damagedSuffix.count))) {
                continue
            }
            try? self.disk.remove("\(directory)/\(file)")
        }
    }

    private func removeManifest(in directory: String) throws(EnvironmentError) {
        do {
            try self.disk.remove("\(directory)/\(Self.manifestName)")
        } catch {
            // An abandoned checkpoint has no manifest.
            guard error.reason == .notFound else { throw error }
        }
        if !self.isLogged { try self.disk.synchronizeDirectory(directory) }
    }
}

extension Disk {
    /// Creates a file in place of any that a failed attempt has left.
    func createFile(replacing path: String) throws(EnvironmentError) -> any DiskFile {
        do { return try self.createFile(path) } catch {
            guard error.reason == .alreadyExists else { throw error }
        }
        try self.remove(path)
        return try self.createFile(path)
    }
}
