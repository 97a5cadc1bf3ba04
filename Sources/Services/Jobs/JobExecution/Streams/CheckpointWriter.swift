internal import ConnectorKit
internal import Engine
internal import Environment
internal import Locks
internal import Platform
internal import Storage
internal import WorkerService

/// The data from which a checkpoint is written.
struct CheckpointDraft: Sendable {
    /// The checkpoint's manifest, without the references to state blobs and their pieces.
    var manifest: CheckpointManifest
    var states: [OwnedState]

    /// The read positions of each source, by source number.
    let positions: [Int: [StreamSplit]]

    /// The step that orders the pending output before the state is written.
    typealias Arrangement = @Sendable (inout CheckpointManifest) throws(CheckpointError) -> Void
    var arrange: Arrangement?
}

/// A writer that creates and removes checkpoints sequentially on its own thread, so that encoding, compression and disk
/// I/O block no other thread.
///
/// Isolation: all calls must come from one thread.
final class CheckpointWriter: Sendable {
    private let store: any CheckpointStore
    private let witness: InputWitness
    private let job: StreamJob
    private let thread: WorkThread
    private let states: StateWriter

    /// The workers that write their own state, or nil if this writer has the state of all subtasks.
    private let members: MemberCalls?

    /// The blobs of the two newest checkpoints, to which later checkpoints refer for unchanged state.
    ///
    /// The newest may still be abandoned after it has been written, if it was too slow.
    private let known: Mutex<[(number: Int64, blobs: [CheckpointManifest.Blob])]>

    /// Creates the writer and starts its thread.
    ///
    /// `base` is a checkpoint whose state pieces may be reused by later checkpoints. `witness` validates the source
    /// positions of each checkpoint. The thread has a low priority, unless output waits for the checkpoints.
    init(
        _ store: any CheckpointStore,
        of job: StreamJob,
        base: CheckpointManifest?,
        witness: InputWitness,
        holdsOutput: Bool
    ) throws(EnvironmentError) {
        self.store = store
        (self.states, self.members) = (StateWriter(store), job.members)
        self.witness = witness
        self.job = job
        self.thread = try WorkThread(name: "weir-state", isLowPriority: !holdsOutput)
        self.known = Mutex(base.map { [($0.number, $0.blobs)] } ?? [])
        self.thread.post { store.removeLeftovers() }
    }

    /// Queues a checkpoint for writing.
    ///
    /// The coordinator limits the queue to one checkpoint and a few removals.
    func add(_ draft: CheckpointDraft) {
        self.thread.post {
            let result = Result { () throws(CheckpointError) in try self.write(draft) }
            let stored = result.mapError(\.whileRunning)
            self.job.state.withLock { $0.events.append(.stored(draft.manifest.number, stored)) }
            self.job.wakeup.signal()
        }
    }

    /// Removes what a failed checkpoint has written, which may have filled the disk.
    func abandon(_ number: Int64) {
        self.thread.post { self.members?.files?.abandon(number) }
        self.remove(number)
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
        let known = self.known.withLock { $0.last?.blobs ?? [] }.filter { !$0.owner.isKeptOutput }
        var manifest = draft.manifest
        try draft.arrange?(&manifest)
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
        }
        let isOwn = { (state: OwnedState) in self.members == nil || state.owner == SettledSplits.owner }
        manifest.blobs += try self.states.write(draft.states.filter(isOwn), for: manifest, known: known)
        try self.members?.write(
            draft.states.filter { !isOwn($0) },
            known: known.filter { $0.owner != SettledSplits.owner },
            to: &manifest
        )
        Failpoint.stateWritten.reach()
        // No later checkpoint could take the place of the last one.
        try self.witness.check(draft.positions, needsProof: !manifest.isSavepoint)
        try self.store.commit(manifest)
        Failpoint.manifestWritten.reach()
        if !manifest.isSavepoint { self.known.withLock { $0 = $0.suffix(1) + [(manifest.number, manifest.blobs)] } }
        return manifest
    }
}
