/// Support for checkpointing and restoring time slices.
extension SlicedWindows {
    /// Returns the checkpoint pieces of all slices.
    ///
    /// `next` returns the ID for a new piece.
    mutating func freeze(_ checkpoint: Int64, next: () -> PieceID) throws(EngineError) -> [StatePiece] {
        var kept: [Int64: Int] = [:]
        for slice in self.slices.all { slice.countPieces(into: &kept) }
        self.writtenKeys = self.writtenKeys.filter { kept[$0.key] != nil }
        var sparse: [Int64: Int] = [:]
        for (number, written) in self.writtenKeys {
            if let count = kept[number], count * Self.sparseness < written { sparse[number] = written - count }
        }
        var pieces: [StatePiece] = []
        let layout = self.layout
        do {
            try self.slices.changeAll { (slice) throws(ValueDecodingError) in
                try slice.unpack({ SliceBox(layout) }, arena: &self.arena)
                pieces += slice.freeze(sparse: sparse, next: next)
            }
        } catch {
            throw Self.corrupt(error)
        }
        self.writtenKeys[checkpoint] = pieces.reduce(0) { $0 + ($1.isNew ? $1.keyCount : 0) }
        return pieces
    }

    /// The threshold for rewriting mostly obsolete checkpoint data.
    ///
    /// A checkpoint's data is rewritten if the fraction of its keys that are still live falls below `1 / sparseness`.
    private static var sparseness: Int { 4 }

    mutating func settle(_ checkpoint: Int64, isStored: Bool) {
        self.slices.changeAll { $0.settle(checkpoint, isStored: isStored) }
        self.mergesFrom = .min
    }

    /// Merges up to `limit` keys between adjacent layers of a slice.
    ///
    /// - Returns: False if no layers can be merged.
    mutating func mergeLayers(limit: Int) -> Bool {
        guard let first = self.mergesFrom else { return false }
        var position = self.slices.position(of: first)
        while position < self.slices.all.endIndex {
            let start = self.slices.all[position].start
            // The rolling window must subtract exactly the tables that it added, so a slice's layers cannot be merged
            // while it is in the window.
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

    /// Records how many keys of a slice will be restored, so that its table can be presized if it fits in memory.
    ///
    /// Rows were written in slot order, so a table of the same size is filled in one sequential pass.
    mutating func expect(_ keyCount: Int, slice start: Int64) {
        let bytes = SliceTable.bytes(forKeys: keyCount, of: self.layout)
        guard keyCount > 0, bytes <= self.capacityForExpected else { return }
        self.capacityForExpected -= bytes
        self.expectedKeys[start, default: 0] += keyCount
    }

    /// Presizes a slice's table before it is restored, based on the proportion of long keys in its first rows.
    mutating func makeCapacity(in box: SliceBox, slice start: Int64, rows: Int, longRows: Int) {
        guard rows > 0, let keyCount = self.expectedKeys.removeValue(forKey: start) else { return }
        let long = Int(Double(keyCount) * Double(longRows) / Double(rows))
        self.takenBytes += box.table.bytes
        box.table.reserve(short: keyCount - long, long: long)
    }

    /// Returns whether tables with the given key counts fit in the memory available for restored slices.
    func hasCapacity(forTables keyCounts: [Int]) -> Bool {
        keyCounts.reduce(0) { $0 + SliceTable.bytes(forKeys: $1, of: self.layout) } <= self.capacityForExpected
    }

    /// Creates a slice that will be restored from the given pieces of a completed checkpoint.
    mutating func beginRestoring(_ pieces: [LayeredSlice.StoredPiece], slice start: Int64) {
        self.expect(StatePiece.distinctKeyCount(of: pieces.map(\.keyCount)), slice: start)
        for piece in pieces { self.writtenKeys[piece.id.checkpoint, default: 0] += piece.keyCount }
        let slice = LayeredSlice(start: start, restoring: pieces, into: self.makeBox())
        self.slices.insert(slice, at: self.slices.position(of: start))
    }

    /// Returns the table for a slice's restored rows, or nil if no rows are expected or the slice's windows have
    /// closed.
    mutating func restoringBox(_ start: Int64) -> SliceBox? {
        guard let position = self.slices.position(at: start) else { return nil }
        // Use mutating access so that the change is tracked.
        return self.slices[position].openRestoring()
    }

    /// Returns whether a slice is still being restored.
    func isRestoring(_ start: Int64) -> Bool {
        self.slices.position(at: start).map { self.slices.all[$0].restoringBox != nil } ?? false
    }

    /// Records that one of a slice's state pieces has been fully restored.
    ///
    /// Pieces usually contain the same keys and are merged into one table. The pieces of a spilled slice contain
    /// different keys, so if memory is low, the data restored so far becomes a separate layer that can be spilled
    /// again.
    mutating func endRestoring(_ piece: PieceID, slice start: Int64) {
        guard let position = self.slices.position(at: start), self.isRestoring(start) else { return }
        let isFull = self.spill.map { self.bytes > $0.bytesLimit / 4 * 3 } ?? false
        self.slices[position].endRestoring(piece, continuingIn: isFull ? self.makeBox() : nil)
    }

    /// Finishes the restore.
    ///
    /// `keepsPieces` indicates whether later checkpoints may reference the restored state pieces.
    mutating func endRestoring(keepingPieces keepsPieces: Bool) {
        self.slices.changeAll { $0.endRestoring(keepingPieces: keepsPieces) }
        self.expectedKeys = [:]
        self.mergesFrom = .min
    }

    /// Reads the header of a ``FrozenSlice``, up to the row count.
    ///
    /// - Returns: The start of the slice.
    func readHeader(_ reader: inout StateReader) throws -> Int64 {
        guard try reader.number(UInt32.self) == FrozenSlice.magic,
            try reader.number(UInt32.self) == FrozenSlice.version
        else {
            throw EngineError.corrupt(
                "a checkpoint chunk does not contain a window slice, or was written by another version of Weir"
            )
        }
        let start = try reader.number(Int64.self)
        guard self.isSlice(start) else { throw ValueDecodingError.impossible(offset: reader.offset) }
        return start
    }

    /// Records that one of a slice's state pieces was fully restored, so that later checkpoints may reference it.
    mutating func noteStored(_ id: PieceID, keyCount: Int, slice start: Int64) {
        self.writtenKeys[id.checkpoint, default: 0] += keyCount
        guard let position = self.slices.position(at: start) else { return }
        self.slices[position].noteStored(LayeredSlice.StoredPiece(id: id, keyCount: keyCount))
    }
}
