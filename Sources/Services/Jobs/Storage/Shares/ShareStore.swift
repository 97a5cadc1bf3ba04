internal import Environment
private import Locks

/// The blobs of a stream on a cluster, as one of its workers sees them.
///
/// The worker writes to its own node. It reads each blob from that node if possible, and otherwise from another one.
package final class ShareStore: BlobStore {
    package let own: ShareDirectory
    private let index: Int
    private let tag: String
    private let sources: ShareSources

    /// The store of the blobs that are in no share, or nil if there are none.
    private let common: (any BlobStore)?

    /// The copies that have passed their check, or nil if a blob is read without a previous check.
    private let verified: Mutex<Set<Copy>?>

    private struct Copy: Hashable {
        let source: String
        let file: String
    }

    /// Creates the store through which the worker with the given index writes, under a tag that no other process has.
    package init(writing index: Int, to own: ShareDirectory, tag: String, sources: @escaping ShareSources) {
        (self.own, self.index, self.tag, self.sources, self.common) = (own, index, tag, sources, nil)
        self.verified = Mutex(nil)
    }

    /// Creates a store for a restore, which chooses an intact copy of each blob before it reads from that copy.
    package init(restoring common: any BlobStore, _ own: ShareDirectory, sources: @escaping ShareSources) {
        (self.own, self.index, self.tag, self.sources, self.common) = (own, 0, "", sources, common)
        self.verified = Mutex([])
    }

    package var directory: String { self.common?.directory ?? self.own.path }

    private func prefix(_ checkpoint: Int64) -> String { "\(checkpoint)-\(self.tag)-" }

    package func writeBlob(
        of owner: StateOwner,
        checkpoint: Int64,
        isSavepoint: Bool,
        _ body: (StateBlobWriter) throws(CheckpointError) -> Void
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        let (prefix, disk) = (self.prefix(checkpoint), self.own.disk)
        do { try disk.createDirectory(self.own.path) } catch { throw .disk(error) }
        let writer = try StateBlobWriter(directory: self.own.path, draft: prefix + "blob.new", on: disk)
        try body(writer)
        let (file, byteCount, stored) = try writer.finish(prefix: prefix)
        var blob = CheckpointManifest.Blob(
            owner: owner,
            checkpoint: checkpoint,
            file: file,
            byteCount: byteCount,
            storedByteCount: stored
        )
        blob.share = self.index
        return blob
    }

    /// Removes the blobs that this worker has written for an abandoned checkpoint, which may have filled the disk.
    package func removeBlobs(of checkpoint: Int64) {
        for name in (try? self.own.disk.list(self.own.path)) ?? [] where name.hasPrefix(self.prefix(checkpoint)) {
            try? self.own.disk.remove("\(self.own.path)/\(name)")
        }
    }

    package func reader(
        of blob: CheckpointManifest.Blob,
        in manifest: CheckpointManifest
    ) throws(CheckpointError) -> StateBlobReader {
        guard let share = blob.share else {
            guard let common else { throw .state("the state refers to a blob that is in no share") }
            return try common.reader(of: blob, in: manifest)
        }
        return try ([self.own] + self.sources(share)).first(blob.file) { source throws(CheckpointError) in
            let open = { () throws(CheckpointError) in
                try StateBlobReader("\(source.path)/\(blob.file)", byteCount: blob.byteCount, on: source.disk)
            }
            let copy = Copy(source: source.name, file: blob.file)
            guard self.verified.withLock({ $0?.contains(copy) == false }) else { return try open() }
            do throws(CheckpointError) { try open().check() } catch {
                // The next checkpoint finds that the file is missing, and the node then fetches another copy.
                if case .damaged(let path, _) = error, source.name == self.own.name {
                    try? source.disk.rename(path, to: path + DiskCheckpointStore.damagedSuffix)
                }
                throw error
            }
            self.verified.withLock { _ = $0?.insert(copy) }
            return try open()
        }
    }
}
