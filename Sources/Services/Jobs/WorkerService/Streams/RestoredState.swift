internal import ConnectorKit
package import Engine
package import Pieces
package import Storage

/// A verified checkpoint to restore from.
package struct RestoredState: Sendable {
    package let manifest: CheckpointManifest
    package let store: any BlobStore

    /// The operators whose state is not restored.
    package let lost: Set<String>

    /// Whether the stream resumes in this checkpoint's directory and with the same parallelism.
    ///
    /// If so, the files stay in place and are read while the stream is running.
    let isContinued: Bool

    package init(manifest: CheckpointManifest, store: any BlobStore, lost: Set<String>, isContinued: Bool) {
        self.manifest = manifest
        self.store = store
        self.lost = lost
        self.isContinued = isContinued
    }

    /// Returns whether an operator has discarded its state because the stream had processed all of its input.
    package func hasDiscarded(_ operatorID: String) -> Bool {
        self.manifest.hasDiscardedState && !self.lost.contains(operatorID)
            && self.manifest.operators[operatorID] != nil
    }

    /// The directory of the checkpoint store.
    var directory: String { self.store.directory }

    /// Whether later checkpoints may reuse this checkpoint's state pieces.
    ///
    /// A savepoint's blobs are never shared.
    var keepsPieces: Bool { self.isContinued && !self.manifest.isSavepoint }

    /// The manifest, if later checkpoints may reuse its state pieces.
    package var base: CheckpointManifest? { self.keepsPieces ? self.manifest : nil }

    /// Estimates a subtask's key count for each named piece of state, and returns the estimates sorted by name.
    func expectedKeys(_ operatorID: String, subtask: Int, parallelism: Int) -> [(piece: String, keyCount: Int)] {
        guard !self.lost.contains(operatorID) else { return [] }
        let isOwn = self.manifest.parallelism == parallelism
        var counts: [String: [StateOwner: [Int]]] = [:]
        for piece in self.manifest.pieces where piece.owner.operatorID == operatorID {
            guard !isOwn || piece.owner.subtask == subtask else { continue }
            counts[piece.name, default: [:]][piece.owner, default: []].append(Int(piece.keyCount))
        }
        return counts.sorted { $0.key < $1.key }.map { name, owners in
            let keyCount = owners.values.reduce(0) { $0 &+ StatePiece.distinctKeyCount(of: $1) }
            return (name, isOwn ? keyCount : keyCount / parallelism)
        }
    }

    /// Returns the chunks of an operator's state that may contain data for one of `parallelism` subtasks.
    ///
    /// If `isGroupedByName` is set, each subtask's pieces are read one name at a time, in the order in which the
    /// names first appear. Otherwise the first piece is followed by the others in the order in which they were written.
    func chunks(_ operatorID: String, subtask: Int, parallelism: Int, isGroupedByName: Bool = false) -> RestoredChunks {
        guard !self.lost.contains(operatorID) else { return RestoredChunks([], pieces: []) }
        var owners = Set(self.manifest.pieces.map(\.owner)).filter { $0.operatorID == operatorID }
        // With the same parallelism, every key stays in its subtask.
        if self.manifest.parallelism == parallelism { owners = owners.filter { $0.subtask == subtask } }
        let readers = owners.sorted().flatMap { owner -> [RestoredChunks.Part] in
            let reader = CheckpointReader(of: owner, in: self.manifest, of: self.store)
            guard isGroupedByName else { return [(reader, nil)] }
            var seen: Set<String> = []
            return self.manifest.pieces.filter { $0.owner == owner && seen.insert($0.name).inserted }.map {
                (reader, $0.name)
            }
        }
        return RestoredChunks(
            readers,
            pieces: self.keepsPieces ? self.manifest.pieces.filter { owners.contains($0.owner) } : []
        )
    }

    /// Reads a subtask's state and passes each chunk to `take`.
    ///
    /// Returns the state pieces that the subtask's later checkpoints may reuse.
    func read(
        _ operatorID: String,
        subtask: Int,
        parallelism: Int,
        _ take: (_ chunk: [UInt8], _ piece: String) throws(EngineError) -> Void
    ) throws(EngineError) -> [CheckpointManifest.Piece] {
        var chunks = self.chunks(operatorID, subtask: subtask, parallelism: parallelism)
        while let next = try chunks.next() { try take(next.chunk, next.piece) }
        return chunks.pieces
    }

    /// Returns a lazy reader for the state of a subtask that resumes with unchanged parallelism.
    ///
    /// The result is nil if other subtasks held part of its state, or if the files may be removed in the meantime.
    func awaited(_ operatorID: String, subtask: Int) -> AwaitedPieces? {
        guard self.isContinued, !self.lost.contains(operatorID) else { return nil }
        let owner = StateOwner(operatorID: operatorID, subtask: subtask)
        return AwaitedPieces(of: owner, in: self.manifest, of: self.store)
    }
}

extension StatePiece {
    /// Creates a reference to a piece that a checkpoint contains.
    init(_ piece: CheckpointManifest.Piece) {
        let id = PieceID(checkpoint: piece.checkpoint, index: piece.index)
        self.init(name: piece.name, id: id, keyCount: Int(piece.keyCount), content: nil)
    }
}

/// The chunks that a subtask must read from a checkpoint.
struct RestoredChunks {
    /// The state pieces that the subtask's later checkpoints may reuse.
    let pieces: [CheckpointManifest.Piece]

    /// A reader for one subtask's state, paired with the name of the state pieces to read, or with nil to read all of
    /// them.
    typealias Part = (reader: CheckpointReader, name: String?)

    /// The parts that have not been read, in reverse order.
    private var readers: [Part]

    init(_ readers: [Part], pieces: [CheckpointManifest.Piece]) {
        self.readers = readers.reversed()
        self.pieces = pieces
    }

    /// Returns the next chunk and the name of its piece, or nil after the last one.
    mutating func next() throws(EngineError) -> (chunk: [UInt8], piece: String)? {
        while var part = self.readers.popLast() {
            do throws(CheckpointError) {
                let name = part.name
                guard let (piece, chunk) = try part.reader.next(needing: { name == nil || $0 == name }) else {
                    continue
                }
                self.readers.append(part)
                return (chunk, piece.name)
            } catch {
                throw error.whileRestoring
            }
        }
        return nil
    }
}

/// The state of a keyed stage while it is being restored from a checkpoint.
struct RestoringKeys {
    private var chunks: RestoredChunks

    /// Prepares to restore the state, and reserves capacity for the expected number of keys.
    init(_ operatorID: String, subtask: Int, parallelism: Int, from state: RestoredState, into stage: inout KeyedStage)
    {
        let expected = state.expectedKeys(operatorID, subtask: subtask, parallelism: parallelism)
        stage.expect(keyCount: expected.reduce(0) { $0 + $1.keyCount })
        self.chunks = state.chunks(operatorID, subtask: subtask, parallelism: parallelism)
    }

    /// Restores one chunk, or returns false if none is left.
    mutating func move(into stage: inout KeyedStage) throws(EngineError) -> Bool {
        if let next = try self.chunks.next() {
            try stage.restore(next.chunk, of: next.piece)
            return true
        }
        try stage.finishRestoring(keeping: self.chunks.pieces.map { StatePiece($0) })
        return false
    }
}

/// One subtask's state in a checkpoint, which is read lazily while the stage is already running.
struct AwaitedPieces: LazilyRestoredState {
    /// The pieces in the order in which they are restored.
    let pieces: [StatePiece]
    private var reader: CheckpointReader

    init(of owner: StateOwner, in manifest: CheckpointManifest, of store: any BlobStore) {
        self.reader = CheckpointReader(of: owner, in: manifest, of: store)
        self.pieces = manifest.pieces.filter { $0.owner == owner }.map { StatePiece($0) }
    }

    mutating func next(
        _ isNeeded: (_ name: String) -> Bool
    ) throws(EngineError) -> (chunk: [UInt8], piece: PieceID)? {
        do throws(CheckpointError) {
            return try self.reader.next(needing: isNeeded).map { next in
                (next.chunk, PieceID(checkpoint: next.piece.checkpoint, index: next.piece.index))
            }
        } catch {
            throw error.whileRestoring
        }
    }
}

extension CheckpointError {
    /// The same error for a subtask, in which a failure of a disk or of another node is not an internal error.
    fileprivate var whileRestoring: EngineError {
        guard case .disk = self else { return .corrupt("\(self)") }
        return .connector(ConnectorError(.external, retry: .never, "cannot restore the state: \(self)"))
    }
}

extension RestoredState {
    /// Returns the layouts of the sinks, unless the windows that determined them have been dropped or changed.
    package func sinkLayouts(for stream: CompiledStream) -> [String: [String]] {
        let shapes: [String: String] = stream.operatorShapes
        let isSame: Bool =
            self.manifest.operators.allSatisfy { shapes[$0.key] == $0.value }
            && self.manifest.signatures.changes(to: stream.signatures).isEmpty
        return self.lost.isEmpty && isSame ? self.manifest.sinkLayouts : [:]
    }

    /// Returns how the windows that have or had other aggregates are restored, by their operator IDs.
    package func aggregates(of stream: CompiledStream) -> [String: RestoredAggregates] {
        var restored: [String: RestoredAggregates] = [:]
        for id in self.manifest.operatorsWithGaps { restored[id, default: RestoredAggregates()].hadGaps = true }
        for (id, change) in self.manifest.signatures.changes(to: stream.signatures) {
            restored[id, default: RestoredAggregates()].change = change
        }
        return restored.filter { !self.lost.contains($0.key) }
    }

    /// Returns the windows that store their gaps from now on.
    package func operatorsWithGaps(in stream: CompiledStream) -> Set<String> {
        Set(self.aggregates(of: stream).filter(\.value.hasGaps).keys)
    }
}

extension CompiledStream {
    package var signatures: StateSignatures { StateSignatures(self.operatorShapes, aggregates: self.aggregateShapes) }
}
