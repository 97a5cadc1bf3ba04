internal import Pieces

extension RowStateStore {
    /// The headers of all subtasks whose chunks have been restored.
    package var restoredHeaders: [[UInt8]] { self.progress.restoredHeaders }

    /// Restores a chunk, keeping only the keys that this subtask owns.
    ///
    /// The chunks of each writer must arrive in order.
    package func restore(_ chunk: [UInt8]) throws(RowStateError) {
        unsafe try chunk.withUnsafeBufferPointer { bytes throws(RowStateError) in
            unsafe try self.restore(RawBytes(UnsafeRawBufferPointer(bytes)))
        }
    }

    private func restore(_ chunk: RawBytes) throws(RowStateError) {
        var reader = ChunkReader(chunk)
        let header = try reader.header()
        if header.groups != self.groups || header.expiresKeys != self.expiresKeys {
            self.progress.isRestoredDifferently = true
        }
        if self.expiresKeys, !header.expiresKeys { self.progress.lacksChangeTimes = true }
        if header.kind == .header {
            unsafe self.progress.restoredHeaders.append(Array(try reader.bytes(try reader.size()).buffer))
        } else {
            self.progress.restoredBytes += chunk.count
        }
        let tree = self.trees.first { $0.kind == header.kind }?.tree
        let groups = header.groups.clamped(to: self.groups)
        while case let tag = try reader.byte(), tag != ChunkRecord.end.rawValue {
            guard let record = ChunkRecord(rawValue: tag), header.kind != .header else {
                throw .damaged("a chunk has a record of an unknown type")
            }
            let lower = record == .add ? nil : try reader.bound()
            let upper = record == .replace ? try reader.bound() : nil
            let page = try reader.bytes(try reader.size())
            guard let tree, !groups.isEmpty else { continue }
            if let lower { try self.clear(tree, from: lower, to: upper, groups: groups) }
            try self.add(page, to: tree, header)
        }
        guard reader.isAtEnd else { throw .damaged("a chunk has unexpected trailing bytes") }
    }

    private func group(of position: Position, in tree: PageTree) -> Int {
        KeyGroups.group(of: tree === self.entries ? position.lead : Self.key(ofTimer: position.entry).lead)
    }

    /// Removes the entries that lie between two bounds and belong to the given key groups.
    private func clear(
        _ tree: PageTree,
        from lower: Position,
        to upper: Position?,
        groups: Range<Int>
    ) throws(RowStateError) {
        var key = HeldBytes()
        var entry = HeldBytes()
        var next = lower
        let firstLead = UInt64(groups.lowerBound) << 57
        if tree === self.entries, next.lead < firstLead {
            next = Position(lead: firstLead, key: .empty, entry: .lowest)
        }
        while true {
            try self.makeRoom()
            guard var spot = try tree.firstOfAnyKey(from: next) else { break }
            // Skip the timers of other key groups. Entries need no skipping, because they are ordered by key group.
            var isInRange = upper.map { spot.position.compare($0) < 0 } ?? true
            while isInRange, tree !== self.entries, !groups.contains(self.group(of: spot.position, in: tree)),
                spot.decoded.end < spot.page.end(ofRun: spot.run)
            {
                spot.entry = spot.decoded.end
                isInRange = upper.map { spot.position.compare($0) < 0 } ?? true
            }
            let isOwn = groups.contains(self.group(of: spot.position, in: tree))
            guard isInRange, isOwn || tree !== self.entries else { break }
            let position = spot.position
            key.set(position.key)
            entry.set(successorOf: position.entry)
            if isOwn { try tree.remove(from: spot, to: spot.decoded.end) }
            next = Position(lead: position.lead, key: key.bytes, entry: entry.bytes)
        }
        extendLifetime(key)
        extendLifetime(entry)
    }

    /// Validates the entries of a page and adds those that this subtask owns.
    private func add(_ page: RawBytes, to tree: PageTree, _ header: ChunkHeader) throws(RowStateError) {
        var runs = ChunkReader(page)
        while !runs.isAtEnd {
            let lead = try runs.lead()
            var run = ChunkReader(try runs.bytes(try runs.size() - Page.runHeaderBytes))
            let key = try run.bytes(try run.varint())
            repeat {
                let (size, valueSize) = (try run.varint(), try run.varint())
                let position = Position(lead: lead, key: key, entry: try run.entryKey(size: size))
                let value = try run.bytes(valueSize)
                let isValid =
                    header.kind == .entries
                    ? !position.entry.isLowest || value.count == 8 && header.expiresKeys
                    : key.count == 0 && position.entry.count >= 8 && value.count == 0
                guard isValid, case let group = self.group(of: position, in: tree), header.groups.contains(group) else {
                    throw .damaged("a chunk has an invalid entry")
                }
                guard self.groups.contains(group), self.expiresKeys || !position.entry.isLowest else { continue }
                try self.makeRoom()
                unsafe try tree.update(position, byteCount: value.count).value.copyMemory(from: value.buffer)
            } while !run.isAtEnd
        }
    }

    /// Completes a restore.
    ///
    /// Later checkpoints may refer to the stored `pieces`.
    ///
    /// The pieces of other stores are ignored.
    package func finishRestoring(keeping pieces: [RowStatePiece]) throws(RowStateError) {
        if self.progress.lacksChangeTimes { try self.addChangeTimes() }
        let kept = pieces.filter { $0.name == self.name }
        guard !kept.isEmpty, !self.progress.isRestoredDifferently else { return }
        let links = kept.map { PieceChain.Link(checkpoint: $0.checkpoint, index: $0.index, keyCount: $0.keyCount) }
        self.progress.stored = PieceChain(restoring: links, byteCount: self.progress.restoredBytes)
        for (_, tree) in self.trees { tree.forEachSlot { $0.reference &= ~Slot.changed } }
    }

    /// Enables expiry for the keys that were restored from a checkpoint written without expiry.
    private func addChangeTimes() throws(RowStateError) {
        var key = HeldBytes()
        var next = Position.first
        while let spot = try self.entries.firstOfAnyKey(from: next) {
            key.set(spot.position.key)
            next = Position(lead: spot.position.lead, key: key.bytes, entry: .highest)
            try self.recordChange(of: next, at: Self.unknownTime)
            try self.makeRoom()
        }
        extendLifetime(key)
    }
}
