internal import Environment
package import Pieces

/// An on-disk checkpoint store whose checkpoints take effect only after an external commit.
///
/// In a cluster, a checkpoint is committed once it has been replicated to other nodes and recorded in the log. A node
/// removes all other checkpoints before it starts a worker, so only that one must survive a crash intact.
package struct AgreedCheckpointStore: CheckpointStore {
    private var base: DiskCheckpointStore
    private let agree: @Sendable (CheckpointManifest) -> Void
    private let isFenced: @Sendable () -> Bool

    private static let fenced = CheckpointError.state("the stream has been stopped")

    /// Creates a store that calls `agree` with each manifest once it is on disk.
    ///
    /// `agree` returns when the checkpoint is committed. If the outcome is unknown, it returns only after `isFenced` has
    /// become true. The store then removes nothing, because the log may have the checkpoint.
    package init(
        _ base: DiskCheckpointStore,
        isFenced: @escaping @Sendable () -> Bool = { false },
        agree: @escaping @Sendable (CheckpointManifest) -> Void
    ) {
        self.base = base
        self.base.isLogged = true
        (self.agree, self.isFenced) = (agree, isFenced)
    }

    package var directory: String { self.base.directory }

    package func commit(_ manifest: CheckpointManifest) throws(CheckpointError) {
        guard !self.isFenced() else { throw Self.fenced }
        try self.base.commit(manifest)
        self.agree(manifest)
        guard !self.isFenced() else { throw Self.fenced }
    }

    package func link(_ origin: PieceOrigin) -> Bool { self.base.link(origin) }

    package func writeBlob(
        of owner: StateOwner,
        checkpoint: Int64,
        isSavepoint: Bool,
        _ body: (StateBlobWriter) throws(CheckpointError) -> Void
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        try self.base.writeBlob(of: owner, checkpoint: checkpoint, isSavepoint: isSavepoint, body)
    }

    package func list() throws(CheckpointError) -> (numbers: [Int64], lastNumber: Int64) { try self.base.list() }

    package func manifest(_ number: Int64) throws(CheckpointError) -> CheckpointManifest {
        let stored = try self.base.storedManifest(number)
        do { return try self.expanded(stored) } catch {
            // The run fails before its verification, which would set the corrupt blobs aside.
            for blob in stored.commonBlobs { try? self.check(blob, in: stored) }
            throw error
        }
    }

    package func reader(
        of blob: CheckpointManifest.Blob,
        in manifest: CheckpointManifest
    ) throws(CheckpointError) -> StateBlobReader { try self.base.reader(of: blob, in: manifest) }

    /// Sets a corrupt blob aside, so that the node fetches another copy before it restarts the stream.
    package func check(_ blob: CheckpointManifest.Blob, in manifest: CheckpointManifest) throws(CheckpointError) {
        do { try self.base.check(blob, in: manifest) } catch {
            if case .damaged(let path, _) = error {
                try? self.base.disk.rename(path, to: path + DiskCheckpointStore.damagedSuffix)
            }
            throw error
        }
    }

    package func recordDelivery(of number: Int64, to sink: String) throws(CheckpointError) {
        try self.base.recordDelivery(of: number, to: sink)
    }

    package func deliveredCheckpoint(of sink: String) throws(CheckpointError) -> Int64? {
        try self.base.deliveredCheckpoint(of: sink)
    }

    package func lineage(_ make: () -> String) throws(CheckpointError) -> String { try self.base.lineage(make) }

    package func remove(_ number: Int64) { if !self.isFenced() { self.base.remove(number) } }

    package func removeLeftovers() { if !self.isFenced() { self.base.removeLeftovers() } }
}
