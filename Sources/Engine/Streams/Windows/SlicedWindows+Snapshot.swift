/// Handing slices over to checkpoints, and taking them back.
extension SlicedWindows {
    /// The pieces of all slices; `next` numbers new ones.
    mutating func freeze(_ checkpoint: Int64, next: () -> PieceID) throws(EngineError) -> [StatePiece] {
        var kept: [Int64: Int] = [:]
        for slice in self.slices.all { slice.countPieces(into: &kept) }
        self.writtenKeys = self.writtenKeys.filter { kept[$0.key] != nil }
        let sparse = self.writtenKeys.filter { written in
            kept[written.key].map { $0 * Self.sparseness < written.value } ?? false
        }
        var pieces: [StatePiece] = []
        let (sparseNumbers, layout) = (Set(sparse.keys), self.layout)
        do {
            try self.slices.changeAll { (slice) throws(ValueDecodingError) in
                try slice.unpack({ SliceBox(layout) }, arena: &self.arena)
                pieces += slice.freeze(sparse: sparseNumbers, next: next)
            }
        } catch {
            throw Self.corrupt(error)
        }
        self.writtenKeys[checkpoint] = pieces.reduce(0) { $0 + ($1.content == nil ? 0 : $1.keyCount) }
        return pieces
    }

    /// What a checkpoint wrote is written anew where less than one in so many of its keys is still somebody's.
    private static var sparseness: Int { 4 }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        self.slices.changeAll { $0.settle(checkpoint, isStored: isStored) }
        self.mergesFrom = .min
    }

    /// Merges some keys of layers that belong together.
    ///
    /// - Returns: False where there are none.
    mutating func mergeLayers(limit: Int) -> Bool {
        guard let first = self.mergesFrom else { return false }
        var position = self.slices.position(of: first)
        while position < self.slices.all.endIndex {
            let start = self.slices.all[position].start
            // What is in the rolling window leaves it as it came.
            let isFree = self.slices.all[position].layers.count > 1 && !(self.rolls && self.rolling.hasPassed(start))
            if isFree, self.slices[position].merge(limit: limit) {
                self.mergesFrom = start
                return true
            }
            position = self.slices.all.index(after: position)
        }
        self.mergesFrom = nil
        return false
    }

    /// About so many keys of a slice are about to be restored: its table is made large enough at once, where that fits in memory.
    ///
    /// The rows of a table come in the order of its slots. One of the same size takes them in one pass over its memory.
    mutating func expect(_ keyCount: Int, slice start: Int64) {
        let bytes = SliceTable.bytes(forKeys: keyCount, of: self.layout)
        guard keyCount > 0, bytes <= self.roomForExpected else { return }
        self.roomForExpected -= bytes
        self.expectedKeys[start, default: 0] += keyCount
    }

    /// The first rows of a slice are about to come, so many of which have long keys: makes room for those that are expected.
    mutating func makeRoom(in box: SliceBox, slice start: Int64, rows: Int, longRows: Int) {
        guard rows > 0, let keyCount = self.expectedKeys.removeValue(forKey: start) else { return }
        let long = Int(Double(keyCount) * Double(longRows) / Double(rows))
        self.takenBytes += box.table.bytes
        box.table.reserve(short: keyCount - long, long: long)
    }

    /// Whether tables of so many keys fit in what restored slices may take of memory.
    func hasRoom(forTables keyCounts: [Int]) -> Bool {
        keyCounts.reduce(0) { $0 + SliceTable.bytes(forKeys: $1, of: self.layout) } <= self.roomForExpected
    }

    /// Begins a slice that a complete checkpoint holds as these pieces, and whose rows are about to come from there.
    mutating func beginRestoring(_ pieces: [LayeredSlice.StoredPiece], slice start: Int64) {
        self.expect(pieces.reduce(0) { max($0, $1.keyCount) }, slice: start)
        for piece in pieces { self.writtenKeys[piece.id.checkpoint, default: 0] += piece.keyCount }
        let slice = LayeredSlice(start: start, restoring: pieces, into: self.makeBox())
        self.slices.insert(slice, at: self.slices.position(of: start))
    }

    /// The table that restored rows of a slice go to; nil where none are awaited, or its windows are over.
    mutating func restoringBox(_ start: Int64) -> SliceBox? {
        guard let position = self.slices.position(at: start) else { return nil }
        // It is about to change.
        return self.slices[position].openRestoring()
    }

    /// Whether rows of a slice are awaited.
    func isRestoring(_ start: Int64) -> Bool {
        self.slices.position(at: start).map { self.slices.all[$0].restoringBox != nil } ?? false
    }

    /// All of a piece of a slice was read.
    ///
    /// Pieces mostly hold the same keys and go into one table. Those of a slice that was on disk don't: where memory is short
    /// what is there becomes a layer of its own, which can go to disk again.
    mutating func endRestoring(_ piece: PieceID, slice start: Int64) {
        guard let position = self.slices.position(at: start), self.isRestoring(start) else { return }
        let isFull = self.spill.map { self.bytes > $0.bytesLimit / 4 * 3 } ?? false
        self.slices[position].endRestoring(piece, continuingIn: isFull ? self.makeBox() : nil)
    }

    /// Everything has come that was awaited; `keepsPieces`: Whether later checkpoints may name the pieces that it came as.
    mutating func endRestoring(keepingPieces keepsPieces: Bool) {
        self.slices.changeAll { $0.endRestoring(keepingPieces: keepsPieces) }
        self.expectedKeys = [:]
        self.mergesFrom = .min
    }

    /// Reads what is before the rows of a ``FrozenSlice``, and their number.
    ///
    /// - Returns: Where the slice begins.
    func readHeader(_ reader: inout StateReader) throws -> Int64 {
        guard try reader.number(UInt32.self) == FrozenSlice.magic,
            try reader.number(UInt32.self) == FrozenSlice.version
        else {
            throw EngineError.corrupt("a piece of a checkpoint isn't a slice, or of another version of Weir")
        }
        let start = try reader.number(Int64.self)
        guard self.isSlice(start) else { throw ValueDecodingError.impossible(offset: reader.offset) }
        return start
    }

    /// A piece of a slice was restored as a whole.
    mutating func noteStored(_ id: PieceID, keyCount: Int, slice start: Int64) {
        self.writtenKeys[id.checkpoint, default: 0] += keyCount
        guard let position = self.slices.position(at: start) else { return }
        self.slices[position].noteStored(LayeredSlice.StoredPiece(id: id, keyCount: keyCount))
    }
}
