package import Pieces

/// The storage for the blobs of a stream's state.
package protocol BlobStore: Sendable {
    /// The directory that contains the stream's checkpoints.
    var directory: String { get }

    /// Durably writes a subtask's state for a checkpoint.
    ///
    /// The blob is unreferenced until a checkpoint is committed. A savepoint's blobs are never shared.
    func writeBlob(
        of owner: StateOwner,
        checkpoint: Int64,
        isSavepoint: Bool,
        _ body: (StateBlobWriter) throws(CheckpointError) -> Void
    ) throws(CheckpointError) -> CheckpointManifest.Blob

    /// Adds the blob of another job without copying it, or returns false if it is not on the same disk.
    func link(_ origin: PieceOrigin) -> Bool

    func reader(
        of blob: CheckpointManifest.Blob,
        in manifest: CheckpointManifest
    ) throws(CheckpointError) -> StateBlobReader

    /// Verifies the checksums of a blob, and throws if it is corrupt or missing.
    func check(_ blob: CheckpointManifest.Blob, in manifest: CheckpointManifest) throws(CheckpointError)
}

extension BlobStore {
    package func link(_ origin: PieceOrigin) -> Bool { false }

    /// Reads and decodes everything that a checkpoint refers to, and throws if anything is corrupt or missing.
    package func verify(_ manifest: CheckpointManifest) throws(CheckpointError) {
        for owner in manifest.owners {
            var reader = CheckpointReader(of: owner, in: manifest, of: self)
            while try reader.next() != nil {}
        }
    }

    /// Appends the chunks of a piece in a shared blob to a piece of a new blob.
    package func copy(
        piece: Int,
        of blob: CheckpointManifest.Blob,
        to writer: StateBlobWriter,
        as index: Int
    ) throws(CheckpointError) {
        let shared = CheckpointManifest(number: blob.checkpoint, job: "", parallelism: 1, createdAt: 0, watermark: 0)
        var reader = try self.reader(of: blob, in: shared)
        var isFound = false
        while let next = try reader.next(), next.piece <= piece {
            guard next.piece == piece else { continue }
            isFound = true
            try writer.append(next.chunk, ofPiece: index)
        }
        guard isFound else { throw .damaged(blob.file, "a section listed in the manifest is missing") }
    }

    package func check(_ blob: CheckpointManifest.Blob, in manifest: CheckpointManifest) throws(CheckpointError) {
        try self.reader(of: blob, in: manifest).check()
    }
}
