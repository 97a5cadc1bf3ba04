internal import Pieces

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
        var written: (content: FrozenPages, absorbed: [PieceChain.Link])?
        let plan = chain.plan(changedBytes: sizes.changedBytes, liveBytes: sizes.allBytes)
        if plan != .nothing {
            var stretch = Stretch()
            if case .sweep(let cursor, let byteCount) = plan { stretch = try self.stretch(byteCount, from: cursor) }
            let isWhole = plan == .whole
            if isWhole { chain = PieceChain() }
            let slotLimit = isWhole ? sizes.allCount : min(2 * sizes.changedCount + stretch.slotLimit, sizes.allCount)
            let snapshot = self.snapshot(isWhole: isWhole, with: stretch, slotLimit: slotLimit)
            self.pool.begin(snapshot)
            let byteCount = isWhole ? sizes.allBytes : sizes.changedBytes + stretch.byteCount
            let keyCount = Int((Double(self.keyCount) * Double(byteCount) / Double(sizes.allBytes)).rounded(.up))
            let link = PieceChain.Link(
                checkpoint: checkpoint,
                index: firstIndex,
                keyCount: keyCount,
                byteCount: byteCount
            )
            written = (snapshot, chain.append(link, sweep: stretch.progress, liveBytes: sizes.allBytes))
        }
        self.progress.open = (checkpoint, chain)
        var pieces = chain.links.map { RowStatePiece(name: self.name, $0) }
        if let (content, absorbed) = written, let link = chain.links.last {
            pieces[pieces.count - 1] = RowStatePiece(name: self.name, link, content: content, absorbed: absorbed)
        }
        let index = written == nil ? firstIndex : firstIndex + 1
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

    /// Selects the consecutive pages that a sweep writes next.
    ///
    /// A cursor is the number of a tree followed by a bound, so it remains valid when pages are split or merged.
    private func stretch(_ byteCount: Int, from cursor: [UInt8]) throws(RowStateError) -> Stretch {
        var stretch = Stretch(progress: .ended)
        for number in self.trees.indices.dropFirst(Int(cursor.first ?? 0)) {
            let tree = self.trees[number].tree
            let first = number == Int(cursor.first ?? .max) ? try tree.place(ofBound: cursor.dropFirst()) : .first
            var next: PageTree.Place? = first
            while let place = next, stretch.byteCount < byteCount {
                unsafe stretch.byteCount += tree.index[place].byteCount
                stretch.slotLimit += 1
                next = unsafe tree.index.place(after: place)
            }
            stretch.places[number] = first..<(next ?? .end)
            stretch.slotLimit += 1
            guard let next else { continue }
            var cursor = [UInt8(number)]
            unsafe ChunkRecord.append(tree.index[next].lowerBound, to: &cursor)
            stretch.progress = .continues(at: cursor)
            break
        }
        return stretch
    }

    private func snapshot(isWhole: Bool, with stretch: Stretch, slotLimit: Int) -> FrozenPages {
        let slots = UnsafeMutablePointer<Slot>.allocate(capacity: slotLimit)
        var sections: [(header: ChunkHeader, slots: Range<Int>)] = []
        var count = 0
        for (number, (kind, tree)) in self.trees.enumerated() {
            let (start, swept) = (count, stretch.places[number] ?? PageTree.Place.end..<PageTree.Place.end)
            var wasIncluded = false
            var next: PageTree.Place? = .first
            while let place = next {
                let slot = unsafe tree.index[place]
                next = unsafe tree.index.place(after: place)
                let isIncluded = isWhole || slot.reference & Slot.unconfirmed != 0 || swept.contains(place)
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
        if isStored {
            self.progress.stored = open.chain
            self.progress.stored.noteStored()
        } else {
            self.progress.stored.noteAborted()
        }
        self.progress.wasAborted = !isStored
        self.progress.open = nil
    }
}

/// The unchanged pages that a checkpoint writes for a sweep.
private struct Stretch {
    /// The slots, by the number of their tree.
    var places: [Int: Range<PageTree.Place>] = [:]
    /// The number of these slots and of those that end their ranges.
    var slotLimit = 0
    var byteCount = 0
    var progress: PieceChain.Sweep?
}

extension PageTree {
    fileprivate func place(ofBound bound: ArraySlice<UInt8>) throws(RowStateError) -> Place {
        unsafe try Array(bound).withUnsafeBufferPointer { bytes throws(RowStateError) in
            var reader = unsafe ChunkReader(RawBytes(UnsafeRawBufferPointer(bytes)))
            return unsafe self.index.place(of: try reader.bound())
        }
    }
}
