/// What a stage had in a checkpoint, read piece by piece when there is time for it.
package protocol AwaitedState {
    /// The next chunk of a piece whose name is needed, and that piece; nil behind the last.
    ///
    /// What isn't needed may be gone.
    mutating func next(
        _ isNeeded: (_ name: String) -> Bool
    ) throws(EngineError) -> (chunk: [UInt8], piece: PieceID)?
}

/// A chunk that a ``FrozenSlice`` gave, whose rows are taken by and by.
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
                slices.makeRoom(in: box, slice: self.start, rows: counts.all, longRows: counts.long)
            }
            self.rowCount = try reader.number(UInt32.self)
            self.offset = reader.offset
        }
    }

    /// Takes at most so many rows.
    ///
    /// - Returns: False where nothing is left.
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

/// Slices that are on their way from a checkpoint into a stage.
struct RestoringSlices {
    private var state: any AwaitedState
    private var chunk: SliceChunk?

    /// The piece that is being read, and where its slice begins.
    private var piece: (id: PieceID, start: Int64)?

    /// Whether later checkpoints may name what is read.
    let isShared: Bool

    init(_ state: any AwaitedState, isShared: Bool) {
        self.state = state
        self.isShared = isShared
    }

    /// Takes at most so many rows.
    ///
    /// - Returns: False where there was none left.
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

/// A stage that goes on from a large checkpoint works at once: new records go into layers of their own, and what slices had
/// before is read between batches, or when the first window fires.
extension WindowStage {
    var isRestoring: Bool { self.restoring != nil }

    /// Goes on from what this subtask alone had in a complete checkpoint, whose pieces are given in their order.
    ///
    /// `isShared`: Whether later checkpoints may name these pieces. Otherwise the next one reads what is left of them first,
    /// and holds everything itself.
    ///
    /// - Returns: False, and nothing is done, where it must be restored as a whole: it doesn't fit in memory, or windows are
    ///   of single keys.
    package mutating func restore(
        _ pieces: [StatePiece],
        lazilyFrom state: any AwaitedState,
        isShared: Bool
    ) throws(EngineError) -> Bool {
        guard !self.isKeyed else { return false }
        var slices: [Int64: [LayeredSlice.StoredPiece]] = [:]
        for piece in pieces where piece.name != Self.restName {
            guard let start = Self.sliceStart(piece.name), self.sliced.isSlice(start) else { return false }
            slices[start, default: []].append(.init(id: piece.id, keyCount: piece.keyCount))
        }
        let keyCounts = slices.values.map { $0.reduce(0) { max($0, $1.keyCount) } }
        guard self.sliced.hasRoom(forTables: keyCounts) else { return false }
        var rest = state
        while let next = try rest.next({ $0 == Self.restName }) { try self.restore(next.chunk, of: Self.restName) }
        guard !slices.isEmpty else { return true }
        for (start, pieces) in slices { self.sliced.beginRestoring(pieces, slice: start) }
        self.restoring = RestoringSlices(state, isShared: isShared)
        return true
    }

    /// Takes at most so many rows.
    ///
    /// - Returns: False where there was none left.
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

    /// Takes everything that is left: somebody is about to look at it.
    mutating func finishRestoring() throws(EngineError) {
        while try self.restoreSome(.max) {}
    }
}
