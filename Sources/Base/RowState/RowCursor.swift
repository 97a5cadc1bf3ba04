/// A reusable scan over the entries of one key.
///
/// A scan can be paused for any time, and the store may be changed or frozen in the meantime: each step moves to the
/// current successor of the previous entry. A store can have any number of cursors.
@safe package final class RowCursor {
    private let store: RowStateStore
    private let tree: PageTree
    @exclusivity(unchecked) private var key = HeldBytes()
    @exclusivity(unchecked) private var hash: UInt64 = 0
    @exclusivity(unchecked) private var isReversed = false

    /// The bound at which the scan starts, or the current entry key once the scan has started.
    @exclusivity(unchecked) private var current = HeldBytes()
    /// The bound at which the scan ends.
    @exclusivity(unchecked) private var limit = HeldBytes()
    @exclusivity(unchecked) private var hasMoved = false
    @exclusivity(unchecked) private var found = RawBytes.empty

    /// The cached location of the current entry, which is valid until the tree's version changes.
    @exclusivity(unchecked) private var spot: PageTree.Spot?
    @exclusivity(unchecked) private var version = 0
    /// The offsets of the entries that precede the current one in its run, used by reverse scans.
    @exclusivity(unchecked) private var earlier: [Int32] = []

    package init(_ store: RowStateStore) {
        self.store = store
        self.tree = store.entries
    }

    /// A copy of the current entry key, which is valid until this cursor moves and may be passed to the store.
    package var entry: UnsafeRawBufferPointer { unsafe self.current.bytes.buffer }

    /// The current value, which is valid until the next method call on the store or on any of its cursors.
    package var value: UnsafeRawBufferPointer { unsafe self.found.buffer }

    private var position: Position { unsafe Position(lead: self.hash, key: self.key.bytes, entry: self.current.bytes) }
    private var validSpot: PageTree.Spot? { unsafe self.version == self.tree.version ? self.spot : nil }

    /// Starts a scan of the entries from `lower` up to but excluding `upper`, and copies its arguments.
    ///
    /// A nil bound leaves that end of the range open. A reversed scan visits the same entries in descending order.
    package func open(
        _ key: RowKey,
        from lower: UnsafeRawBufferPointer? = nil,
        to upper: UnsafeRawBufferPointer? = nil,
        isReversed: Bool = false
    ) {
        let (lower, upper) = unsafe (
            lower.map { unsafe RawBytes($0) } ?? .empty, unsafe upper.map { unsafe RawBytes($0) } ?? .highest
        )
        unsafe self.key.set(RawBytes(key.bytes))
        // An argument may alias this cursor's entry key, so the entry key is replaced last.
        unsafe self.limit.set(isReversed ? lower : upper)
        unsafe self.current.set(isReversed ? upper : lower)
        unsafe (self.hash, self.isReversed, self.hasMoved, self.spot) = (key.hash, isReversed, false, nil)
    }

    /// Moves to the next entry, which is the first one after `open`, or returns false if there is none.
    package func next() throws(RowStateError) -> Bool {
        // Moving within a page needs no memory, and an eviction could remove the page that is being read.
        if self.validSpot == nil { try self.store.makeRoom() }
        let next = unsafe self.isReversed ? try self.previousSpot() : try self.nextSpot()
        guard let next, case let entry = next.decoded,
            unsafe (entry.key.compare(self.limit.bytes) < 0) != self.isReversed
        else {
            unsafe self.spot = nil
            return false
        }
        unsafe self.current.set(entry.key)
        unsafe (self.found, self.spot, self.version, self.hasMoved) = unsafe (
            entry.value, next, self.tree.version, true
        )
        return true
    }

    @inline(__always) private func nextSpot() throws(RowStateError) -> PageTree.Spot? {
        var spot: PageTree.Spot
        if let valid = self.validSpot {
            spot = valid
            spot.entry = spot.decoded.end
        } else {
            spot = try self.tree.find(self.position)
            if spot.hasEntry, unsafe self.hasMoved { spot.entry = spot.decoded.end }
        }
        if spot.hasRun, spot.entry < spot.page.end(ofRun: spot.run) { return spot }
        guard unsafe self.tree.mayContinue(self.hash, around: spot.place) else { return nil }
        // An eviction does not move slots in the index.
        try self.store.makeRoom()
        return unsafe try self.tree.continuation(of: self.position.with(self.limit.bytes), after: spot.place)
    }

    private func previousSpot() throws(RowStateError) -> PageTree.Spot? {
        if var spot = self.validSpot {
            if let offset = unsafe self.earlier.popLast() {
                spot.entry = Int(offset)
                return spot
            }
            guard unsafe self.tree.mayContinue(self.hash, around: spot.place) else { return nil }
            try self.store.makeRoom()
        }
        guard var spot = try self.tree.end(below: self.position) else { return nil }
        unsafe self.earlier.removeAll(keepingCapacity: true)
        var offset = spot.page.firstEntry(ofRun: spot.run)
        while case let end = spot.page.entry(at: offset).end, end < spot.entry {
            unsafe self.earlier.append(Int32(truncatingIfNeeded: offset))
            offset = end
        }
        spot.entry = offset
        return spot
    }

    /// Returns the current entry's value for in-place modification.
    ///
    /// The entry must still exist.
    package func update() throws(RowStateError) -> UnsafeMutableRawBufferPointer {
        if self.store.expiresKeys { unsafe try self.store.recordChange(of: self.position, at: self.store.clock) }
        let value: UnsafeMutableRawBufferPointer
        if var spot = self.validSpot {
            unsafe value = unsafe self.tree.changeValue(at: &spot)
            unsafe (self.spot, self.version) = unsafe (spot, self.tree.version)
        } else {
            let key = unsafe RowKey(self.key.bytes.buffer, hash: self.hash)
            let byteCount = unsafe try self.store.get(key, self.entry)?.count ?? self.found.count
            unsafe value = unsafe try self.store.update(key, self.entry, byteCount: byteCount).value
        }
        unsafe self.found = unsafe RawBytes(UnsafeRawBufferPointer(value))
        return unsafe value
    }

    /// Removes the current entry.
    ///
    /// The scan continues with the following one.
    package func remove() throws(RowStateError) {
        guard let spot = self.validSpot else {
            unsafe try self.store.remove(RowKey(self.key.bytes.buffer, hash: self.hash), self.entry)
            return
        }
        try self.tree.remove(from: spot, to: spot.decoded.end)
        if self.store.expiresKeys { try self.store.recordRemoval(from: self.position) }
    }
}
