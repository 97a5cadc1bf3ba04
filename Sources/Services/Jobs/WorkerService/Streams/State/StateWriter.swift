package import Engine
private import Locks
internal import Pieces
package import Storage

/// The snapshot of one subtask's state, or of the records in its input channels.
package typealias OwnedState = (owner: StateOwner, snapshot: StageSnapshot)

/// A writer that turns the snapshots of a checkpoint into blobs.
///
/// Isolation: one thread at a time.
package final class StateWriter: Sendable {
    private let store: any BlobStore
    private let scrubber = Mutex(BlobScrubber())

    package init(_ store: any BlobStore) { self.store = store }

    /// Writes the new pieces, and returns all blobs that the snapshots refer to.
    ///
    /// `known` has the blobs of the previous checkpoint.
    package func write(
        _ states: [OwnedState],
        for manifest: CheckpointManifest,
        known: [CheckpointManifest.Blob]
    ) throws(CheckpointError) -> [CheckpointManifest.Blob] {
        let known = Dictionary(grouping: known, by: \.owner)
        var manifest = manifest
        manifest.blobs = []
        for (owner, snapshot) in states {
            let blobs = known[owner] ?? []
            var pieces: [StatePiece] = []
            for piece in snapshot.pieces {
                if let link = self.link(piece, of: owner, among: blobs, isSavepoint: manifest.isSavepoint) {
                    manifest.blobs.append(link)
                } else {
                    pieces.append(piece)
                }
            }
            let named = Set(pieces.filter { !$0.isNew }.map(\.id.checkpoint))
            manifest.blobs += try named.sorted().map { number throws(CheckpointError) in
                try Self.blob(number, in: blobs)
            }
            guard owner != SettledSplits.owner || snapshot.pieces.contains(where: \.isNew) else { continue }
            manifest.blobs.append(try self.writeBlob(owner, pieces, manifest, absorbingFrom: blobs))
        }
        // Repeated failures make the operators write their whole state.
        guard manifest.isSavepoint else {
            try self.scrubber.withLock { [manifest] scrubber throws(CheckpointError) in
                try scrubber.check(manifest, in: self.store)
            }
            return manifest.blobs
        }
        // The store verifies the other blobs of a savepoint while it copies them.
        for blob in manifest.blobs where blob.share != nil && blob.checkpoint != manifest.number {
            try self.store.check(blob, in: manifest)
        }
        return manifest.blobs
    }

    /// Returns the blob of another job that has a piece, or nil if the piece belongs in a blob of this job.
    private func link(
        _ piece: StatePiece,
        of owner: StateOwner,
        among known: [CheckpointManifest.Blob],
        isSavepoint: Bool
    ) -> CheckpointManifest.Blob? {
        guard let origin = piece.origin else { return nil }
        guard piece.isNew else {
            return known.first { $0.checkpoint == piece.id.checkpoint && $0.link?.index == piece.id.index }
        }
        guard !isSavepoint, self.store.link(origin) else { return nil }
        return .init(owner: owner, checkpoint: piece.id.checkpoint, index: piece.id.index, origin: origin)
    }

    private static func blob(
        _ checkpoint: Int64,
        in blobs: [CheckpointManifest.Blob]
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        guard let blob = blobs.first(where: { $0.checkpoint == checkpoint && $0.link == nil }) else {
            throw .state("the state refers to checkpoint \(checkpoint), which no longer exists")
        }
        return blob
    }

    private func writeBlob(
        _ owner: StateOwner,
        _ pieces: [StatePiece],
        _ manifest: CheckpointManifest,
        absorbingFrom blobs: [CheckpointManifest.Blob]
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        try self.store.writeBlob(of: owner, checkpoint: manifest.number, isSavepoint: manifest.isSavepoint) {
            (writer) throws(CheckpointError) in
            for piece in pieces {
                for id in piece.absorbed {
                    let blob = try Self.blob(id.checkpoint, in: blobs)
                    try self.store.copy(piece: id.index, of: blob, to: writer, as: piece.id.index)
                }
                do {
                    try piece.content?.encode { chunk in try writer.append(chunk, ofPiece: piece.id.index) }
                } catch is CancellationError {
                    throw CheckpointError.state("it was abandoned before its state had been written")
                } catch {
                    throw error as? CheckpointError ?? .state("\(error)")
                }
            }
        }
    }
}

extension CheckpointError {
    /// The error without its advice for a restore, because a running stream may have the only intact copy.
    package var whileRunning: CheckpointError {
        guard case .damaged(let path, let reason) = self else { return self }
        return .state(
            "cannot use the checkpoint file '\(path)': \(reason); keep the stream running, so that it writes its state again"
        )
    }
}

extension SubtaskSnapshot {
    /// Returns what a checkpoint stores of this snapshot, starting with the records that an unaligned barrier overtook.
    package func states(of subtask: StreamSubtaskID, checkpoint: Int64, in stream: CompiledStream) -> [OwnedState] {
        let stage = subtask.position(in: stream) - 1
        var states: [OwnedState] = []
        if let inFlight = self.inFlight {
            let id = PieceID(checkpoint: checkpoint, index: 0)
            let piece = StatePiece(name: "elements", id: id, keyCount: 0, content: inFlight.content)
            let owner = StateOwner(operatorID: stream.channelsID(before: stage), subtask: subtask.index)
            states.append((owner, StageSnapshot(pieces: [piece], keyCount: 0, watermark: inFlight.watermark)))
        }
        if case .state(let snapshot) = self.content, let operatorID = stream.operatorID(of: stage) {
            states.append((StateOwner(operatorID: operatorID, subtask: subtask.index), snapshot))
        }
        return states
    }
}
