/// A stage's checkpointed state, which is read lazily, one piece at a time.
package protocol LazilyRestoredState {
    /// Returns the next chunk and the ID of its state piece, or nil at the end.
    ///
    /// Pieces for which `isNeeded` returns false are skipped, and may no longer exist.
    mutating func next(
        _ isNeeded: (_ name: String) -> Bool
    ) throws(EngineError) -> (chunk: [UInt8], piece: PieceID)?
}

/// A chunk written by ``FrozenSlice``, whose rows are restored incrementally.
private struct SliceChunk {
    private let bytes: [UInt8]
    private(set) var start: Int64 = 0
    private var offset = 0
    private var rowCount: UInt32 = 0

    init(_ bytes: [UInt8], for slices: inout SlicedWindows) throws(EngineError) {
        self.bytes = bytes
        try StateReader.read(bytes, of: "windows") { bytes in
            var reader = StateReader(bytes)
            self.start = try slices.readHeader(&reader)
            let counts = SnapshotRow.counts(reader)
            if let box = slices.restoringBox(self.start) {
                slices.makeCapacity(in: box, slice: self.start, rows: counts.all, longRows: counts.long)
            }
            self.rowCount = try reader.number(UInt32.self)
            self.offset = reader.offset
        }
    }

    /// Restores up to `rowLimit` rows.
    ///
    /// - Returns: False if no rows remain.
    mutating func move(_ rowLimit: UInt32, into slices: inout SlicedWindows) throws(EngineError) -> Bool {
        guard let box = slices.restoringBox(self.start) else { return false }
        let count = min(rowLimit, self.rowCount)
        self.rowCount -= count
        try StateReader.read(self.bytes, of: "windows") { bytes in
            var reader = StateReader(bytes, from: self.offset)
            try slices.merge(&reader, rows: count, into: box) { _ in true }
            slices.takenBytes += reader.offset - self.offset
            self.offset = reader.offset
            if self.rowCount == 0 { try reader.end() }
        }
        return self.rowCount > 0
    }
}

/// The progress of lazily restoring slices from a checkpoint.
struct RestoringSlices {
    private var state: any LazilyRestoredState
    private var chunk: SliceChunk?

    /// The ID of the state piece that is being read, and the start time of its slice.
    private var piece: (id: PieceID, start: Int64)?

    /// Whether later checkpoints may reference the restored pieces.
    let isShared: Bool

    init(_ state: any LazilyRestoredState, isShared: Bool) {
        self.state = state
        self.isShared = isShared
    }

    /// Restores up to `rowLimit` rows.
    ///
    /// - Returns: False if there was nothing left to restore.
    mutating func move(_ rowLimit: UInt32, into slices: inout SlicedWindows) throws(EngineError) -> Bool {
        if self.chunk == nil {
            let next = try self.state.next { name in
                WindowStage.sliceStart(name).map { slices.isRestoring($0) } ?? false
            }
            if let piece = self.piece, piece.id != next?.piece { slices.endRestoring(piece.id, slice: piece.start) }
            self.piece = nil
            guard let next else { return false }
            let chunk = try SliceChunk(next.chunk, for: &slices)
            self.piece = (next.piece, chunk.start)
            self.chunk = chunk
        }
        if try self.chunk?.move(rowLimit, into: &slices) == false { self.chunk = nil }
        return true
    }
}

/// Lazy restore, which lets a stage resume before it has read all of a large checkpoint.
///
/// New records go into separate layers. The checkpointed slices are read between batches, or when the first window
/// fires.
extension WindowStage {
    var isRestoring: Bool { self.restoring != nil }

    /// Starts a lazy restore from the state pieces that this subtask wrote for a completed checkpoint.
    ///
    /// `pieces` must be in order. `isShared` indicates whether later checkpoints may reference them. If not, the next
    /// checkpoint first finishes the restore and then writes all state itself.
    ///
    /// - Returns: False, without doing anything, if the state must be restored eagerly because it does not fit in
    ///   memory or the windows are per key.
    package mutating func restore(
        _ pieces: [StatePiece],
        lazilyFrom state: any LazilyRestoredState,
        isShared: Bool
    ) throws(EngineError) -> Bool {
        guard !self.isKeyed else { return false }
        var slices: [Int64: [LayeredSlice.StoredPiece]] = [:]
        let isEager: (String) -> Bool = {
            $0 == Self.restName || PanePiece.named($0) != nil || LateHistory.owns(piece: $0)
        }
        for piece in pieces where !isEager(piece.name) {
            guard let start = Self.sliceStart(piece.name), self.sliced.isSlice(start) else { return false }
            slices[start, default: []].append(.init(id: piece.id, keyCount: piece.keyCount))
        }
        let keyCounts = slices.values.map { $0.reduce(0) { max($0, $1.keyCount) } }
        guard self.sliced.hasCapacity(forTables: keyCounts) else { return false }
        var rest = state
        let names: [PieceID: String] = pieces.reduce(into: [:]) { $0[$1.id] = $1.name }
        while let next = try rest.next(isEager) { try self.restore(next.chunk, of: names[next.piece] ?? Self.restName) }
        for piece in pieces where isShared && isEager(piece.name) {
            try self.noteStored(piece.id, name: piece.name, keyCount: piece.keyCount)
        }
        try self.finishRestoringBlocks(keeping: isShared ? pieces : [])
        guard !slices.isEmpty else { return true }
        for (start, pieces) in slices { self.sliced.beginRestoring(pieces, slice: start) }
        self.restoring = RestoringSlices(state, isShared: isShared)
        return true
    }

    /// Restores up to `rowLimit` rows.
    ///
    /// - Returns: False if there was nothing left to restore.
    mutating func restoreSome(_ rowLimit: UInt32) throws(EngineError) -> Bool {
        guard var restoring = self.restoring.take() else { return false }
        guard try restoring.move(rowLimit, into: &self.sliced) else {
            self.sliced.endRestoring(keepingPieces: restoring.isShared)
            return false
        }
        self.restoring = restoring
        try self.sliced.spillIfLarge()
        return true
    }

    /// Restores all remaining rows.
    ///
    /// This must be called before the state is read.
    mutating func finishRestoring() throws(EngineError) {
        while try self.restoreSome(.max) {}
    }
}
