/// The checkpointed pieces of a state store: one full snapshot, followed by incremental ones.
struct PieceChain {
    /// The chain length that triggers a new full snapshot.
    static var lengthLimit: Int { 32 }

    var pieces: [RowStatePiece] = []
    var byteCount = 0
}

/// The checkpoint and restore progress of a state store.
struct CheckpointProgress {
    var stored = PieceChain()
    /// The checkpoint in progress, and the chain that replaces `stored` if the checkpoint completes.
    var open: (checkpoint: Int64, chain: PieceChain)?
    var wasAborted = false

    var restoredHeaders: [[UInt8]] = []
    var restoredBytes = 0
    /// Whether the restored chunks were written with different key groups or a different expiry setting.
    var isRestoredDifferently = false
    var lacksChangeTimes = false
}

extension RowStateStore {
    private var headerName: String { self.name + "-header" }

    func chunkHeader(_ kind: ChunkHeader.Kind) -> ChunkHeader {
        ChunkHeader(kind: kind, expiresKeys: self.expiresKeys, groups: self.groups)
    }

    /// Returns whether a piece with this name belongs to the store.
    package func owns(piece: String) -> Bool { piece == self.name || piece == self.headerName }

    /// Returns the pieces of a checkpoint in restore order.
    ///
    /// Call ``settle(_:isStored:)`` before calling this method again. No page is copied or read, so the pause is short.
    ///
    /// - Parameters:
    ///   - checkpoint: The number of the checkpoint.
    ///   - header: A few bytes that appear in ``restoredHeaders`` after a restore.
    ///   - firstIndex: The index of the first new piece. A store uses at most two indexes.
    /// - Returns: The chain of pieces, followed by a new piece for the header.
    /// - Throws: ``RowStateError/scratchFile(_:)`` if buffered pages cannot be written.
    package func freeze(
        _ checkpoint: Int64,
        header: [UInt8] = [],
        firstIndex: Int = 0
    ) throws(RowStateError) -> [RowStatePiece] {
        if let open = self.progress.open { self.settle(open.checkpoint, isStored: false) }
        unsafe try self.pool.log?.flush()
        let sizes = self.markUnconfirmed()
        var chain = self.progress.stored
        let isOverlong = chain.pieces.count >= PieceChain.lengthLimit && sizes.changedCount > 0
        let isWhole = chain.pieces.isEmpty || isOverlong || chain.byteCount + sizes.changedBytes > 2 * sizes.allBytes
        if isWhole { chain = PieceChain() }
        var pieces = chain.pieces
        var index = firstIndex
        if isWhole || sizes.changedCount > 0 {
            let snapshot = self.snapshot(
                isWhole: isWhole,
                slotLimit: isWhole ? sizes.allCount : min(2 * sizes.changedCount, sizes.allCount)
            )
            self.pool.begin(snapshot)
            let share = isWhole ? 1 : Double(sizes.changedBytes) / Double(sizes.allBytes)
            let keyCount = Int((Double(self.keyCount) * share).rounded(.up))
            pieces.append(
                RowStatePiece(
                    name: self.name,
                    checkpoint: checkpoint,
                    index: index,
                    keyCount: keyCount,
                    content: snapshot
                )
            )
            chain.pieces.append(
                RowStatePiece(name: self.name, checkpoint: checkpoint, index: index, keyCount: keyCount, content: nil)
            )
            chain.byteCount += isWhole ? sizes.allBytes : sizes.changedBytes
            index += 1
        }
        if isWhole { self.progress.stored = PieceChain() }
        self.progress.open = (checkpoint, chain)
        var chunk: [UInt8] = []
        self.chunkHeader(.header).append(to: &chunk)
        unsafe withUnsafeBytes(of: UInt32(header.count).littleEndian) { unsafe chunk.append(contentsOf: $0) }
        let content = FrozenHeader(chunk: chunk + header + [ChunkRecord.end.rawValue])
        return pieces + [
            RowStatePiece(name: self.headerName, checkpoint: checkpoint, index: index, keyCount: 0, content: content)
        ]
    }

    /// Marks exactly the pages that differ from the last completed checkpoint, and returns the counts and sizes of all
    /// pages and of the marked pages.
    private func markUnconfirmed() -> (allCount: Int, allBytes: Int, changedCount: Int, changedBytes: Int) {
        let differing = self.progress.wasAborted ? Slot.changed | Slot.unconfirmed : Slot.changed
        var (allCount, allBytes, changedCount, changedBytes) = (0, 0, 0, 0)
        for (_, tree) in self.trees {
            tree.forEachSlot { slot in
                let (differs, byteCount) = (slot.reference & differing != 0, slot.byteCount)
                slot.reference = slot.reference & ~(Slot.changed | Slot.unconfirmed) | (differs ? Slot.unconfirmed : 0)
                allCount += 1
                allBytes += byteCount
                changedCount += differs ? 1 : 0
                changedBytes += differs ? byteCount : 0
            }
        }
        return (allCount, allBytes, changedCount, changedBytes)
    }

    private func snapshot(isWhole: Bool, slotLimit: Int) -> FrozenPages {
        let slots = UnsafeMutablePointer<Slot>.allocate(capacity: slotLimit)
        var sections: [(header: ChunkHeader, slots: Range<Int>)] = []
        var count = 0
        for (kind, tree) in self.trees {
            let start = count
            var wasIncluded = false
            tree.forEachSlot { slot in
                let isIncluded = isWhole || slot.reference & Slot.unconfirmed != 0
                if isIncluded || wasIncluded {
                    unsafe (slots + count).initialize(
                        to: Slot(lead: slot.lead, reference: isIncluded ? slot.reference : 0, tail: slot.tail)
                    )
                    count += 1
                }
                wasIncluded = isIncluded
            }
            sections.append((self.chunkHeader(kind), start..<count))
        }
        return unsafe FrozenPages(slots, sections: sections, isWhole: isWhole, file: self.pool.log?.file)
    }

    /// Releases the pieces of a checkpoint once they are no longer being read.
    package func settle(_ checkpoint: Int64, isStored: Bool) {
        guard let open = self.progress.open, open.checkpoint == checkpoint else { return }
        self.pool.endSnapshot()
        if isStored { self.progress.stored = open.chain }
        self.progress.wasAborted = !isStored
        self.progress.open = nil
    }

    /// Makes the next checkpoint independent of all earlier ones, as required for a savepoint and for the checkpoint
    /// that follows it.
    package func forgetPieces() {
        self.progress.stored = PieceChain()
        self.progress.open?.chain = PieceChain()
    }
}
