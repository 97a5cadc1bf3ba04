internal import ConnectorKit
internal import Engine
internal import Environment
internal import Platform
internal import Storage
internal import Synchronization

/// The data from which a checkpoint is written.
struct CheckpointDraft: Sendable {
    /// The checkpoint's manifest, without the references to state blobs and their pieces.
    var manifest: CheckpointManifest
    var states: [(owner: StateOwner, snapshot: StageSnapshot)]

    /// The read positions of each source, by source number.
    let positions: [Int: [StreamSplit]]
}

/// A writer that creates and removes checkpoints sequentially on its own thread, so that encoding, compression and disk
/// I/O block no other thread.
///
/// Isolation: all calls must come from one thread.
final class CheckpointWriter: Sendable {
    private let store: any CheckpointStore
    private let witness: InputWitness
    private let report: @Sendable (Int64, Result<CheckpointManifest, CheckpointError>) -> Void
    private let thread: WorkThread
    private let scrubber = Mutex(BlobScrubber())

    /// The blobs of the two newest checkpoints, to which later checkpoints refer for unchanged state.
    ///
    /// The newest may still be abandoned after it has been written, if it was too slow.
    private let known: Mutex<[(number: Int64, blobs: [CheckpointManifest.Blob])]>

    /// Creates the writer and starts its thread.
    ///
    /// `base` is a checkpoint whose state pieces may be reused by later checkpoints. `witness` validates the source
    /// positions of each checkpoint. `report` receives the manifest of each completed checkpoint, or the error.
    init(
        _ store: any CheckpointStore,
        base: CheckpointManifest?,
        witness: InputWitness,
        _ report: @escaping @Sendable (Int64, Result<CheckpointManifest, CheckpointError>) -> Void
    ) throws(EnvironmentError) {
        self.store = store
        self.witness = witness
        self.report = report
        self.thread = try WorkThread(name: "weir-state", isLowPriority: true)
        self.known = Mutex(base.map { [($0.number, $0.blobs)] } ?? [])
        self.thread.post { store.removeLeftovers() }
    }

    /// Queues a checkpoint for writing.
    ///
    /// The coordinator limits the queue to one checkpoint and a few removals.
    func add(_ draft: CheckpointDraft) {
        self.thread.post {
            let result = Result { () throws(CheckpointError) in try self.write(draft) }
            self.report(draft.manifest.number, result.mapError(Self.advising))
        }
    }

    /// Replaces the advice for a restore, because the running stream may have the only intact copy.
    private static func advising(_ error: CheckpointError) -> CheckpointError {
        guard case .damaged(let path, let reason) = error else { return error }
        return .state(
            "cannot use the checkpoint file '\(path)': \(reason); keep the stream running, so that it writes its state again"
        )
    }

    func remove(_ number: Int64) {
        self.thread.post {
            Failpoint.removalBegun.reach()
            self.known.withLock { $0.removeAll { $0.number == number } }
            self.store.remove(number)
            Failpoint.removalEnded.reach()
        }
    }

    /// Closes the connections with which the sources are verified, until the next checkpoint needs them.
    func closeWitnesses() { self.thread.post { self.witness.close() } }

    /// Waits until all queued work is done.
    func drain() { self.thread.drain() }

    /// Finishes all queued work and stops the thread.
    func close() {
        self.closeWitnesses()
        self.thread.drain()
        self.thread.close()
    }

    private func write(_ draft: CheckpointDraft) throws(CheckpointError) -> CheckpointManifest {
        let known = Dictionary(grouping: self.known.withLock { $0.last?.blobs ?? [] }, by: \.owner)
        var manifest = draft.manifest
        for (owner, snapshot) in draft.states {
            for piece in snapshot.pieces where piece.name != StatePiece.pendingName {
                manifest.pieces.append(
                    CheckpointManifest.Piece(
                        owner: owner,
                        checkpoint: piece.id.checkpoint,
                        index: piece.id.index,
                        name: piece.name,
                        keyCount: Int64(piece.keyCount)
                    )
                )
            }
            let blobs = known[owner] ?? []
            let named = Set(snapshot.pieces.filter { !$0.isNew }.map(\.id.checkpoint))
            manifest.blobs += try named.sorted().map { number throws(CheckpointError) in
                try Self.blob(number, in: blobs)
            }
            guard owner != SettledSplits.owner || snapshot.pieces.contains(where: \.isNew) else { continue }
            manifest.blobs.append(try self.writeBlob(owner, snapshot, manifest, absorbingFrom: blobs))
        }
        // A savepoint verifies all of its blobs. Repeated failures make the operators write their whole state.
        if !manifest.isSavepoint {
            try self.scrubber.withLock { [manifest] scrubber throws(CheckpointError) in
                try scrubber.check(manifest, in: self.store)
            }
        }
        Failpoint.stateWritten.reach()
        try self.witness.check(draft.positions)
        try self.store.commit(manifest)
        Failpoint.manifestWritten.reach()
        if !manifest.isSavepoint { self.known.withLock { $0 = $0.suffix(1) + [(manifest.number, manifest.blobs)] } }
        return manifest
    }

    private static func blob(
        _ checkpoint: Int64,
        in blobs: [CheckpointManifest.Blob]
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        guard let blob = blobs.first(where: { $0.checkpoint == checkpoint }) else {
            throw .state("the state refers to checkpoint \(checkpoint), which no longer exists")
        }
        return blob
    }

    private func writeBlob(
        _ owner: StateOwner,
        _ snapshot: StageSnapshot,
        _ manifest: CheckpointManifest,
        absorbingFrom blobs: [CheckpointManifest.Blob]
    ) throws(CheckpointError) -> CheckpointManifest.Blob {
        try self.store.writeBlob(of: owner, checkpoint: manifest.number, isSavepoint: manifest.isSavepoint) {
            (writer) throws(CheckpointError) in
            for piece in snapshot.pieces {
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
