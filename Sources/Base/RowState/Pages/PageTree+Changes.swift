extension PageTree {
    /// The entry and byte limits up to which a key's data stays in one page, so that a single read loads all of it.
    private static var undividedEntryLimit: Int { 32 }
    private static var undividedByteLimit: Int { 8192 }
    private static var undividedRunLimit: Int { 5 }

    /// Returns the value at a position for modification.
    ///
    /// The entry is added or resized if necessary, and new bytes are zero.
    @inline(__always) func update(
        _ position: Position,
        byteCount: Int
    ) throws(RowStateError)
        -> (value: UnsafeMutableRawBufferPointer, isNew: Bool)
    {
        var spot = try self.find(position)
        if spot.hasEntry, spot.decoded.value.count == byteCount { return unsafe (self.changeValue(at: &spot), false) }
        return unsafe (try self.write(position, byteCount: byteCount, at: spot), !spot.hasEntry)
    }

    /// Adds or resizes the entry at a location that has just been looked up, and returns its value.
    func write(
        _ position: Position,
        byteCount: Int,
        at spot: Spot
    ) throws(RowStateError)
        -> UnsafeMutableRawBufferPointer
    {
        let largest = max(position.key.count, position.entry.byteCount + byteCount)
        // A timer's entry key consists of the key and its hash.
        guard largest <= RowStateStore.entryByteLimit + 8 else { throw .tooLarge(byteCount: largest) }
        var value: UnsafeMutableRawPointer
        var keptCount = 0
        let end: Int
        if spot.hasEntry {
            keptCount = min(spot.decoded.value.count, byteCount)
            end = self.resizeValue(at: spot, byteCount: byteCount)
        } else {
            if !spot.hasRun {
                let isKnown =
                    self.mayContinue(position.lead, around: spot.place)
                    ? try self.continues(position, around: spot.place) : false
                if !isKnown { unsafe self.keyCount += 1 }
            }
            end = self.insert(position, byteCount: byteCount, at: spot)
        }
        let page = unsafe self.index[spot.place].page
        unsafe value = unsafe page.content + (end - byteCount)
        unsafe (value + keptCount).initializeMemory(as: UInt8.self, repeating: 0, count: byteCount - keptCount)
        if unsafe page.count > self.pool.splitBytes, self.split(at: spot.place, isAppending: end == page.count) {
            unsafe value = unsafe UnsafeMutableRawPointer(mutating: try self.find(position).decoded.value.start)
        }
        return unsafe UnsafeMutableRawBufferPointer(start: value, count: byteCount)
    }

    /// Inserts an entry with an uninitialised value, and returns the entry's end offset.
    private func insert(_ position: Position, byteCount: Int, at spot: Spot) -> Int {
        let (key, entry) = (position.key, position.entry)
        var size = Varint.byteCount(of: entry.count + 1) + Varint.byteCount(of: byteCount) + entry.byteCount + byteCount
        if !spot.hasRun { size += Page.runHeaderBytes + Varint.byteCount(of: key.count) + key.count }
        let offset = spot.hasRun ? spot.entry : spot.run
        let runEnd = spot.hasRun ? spot.page.end(ofRun: spot.run) : spot.run
        let page = self.replace(offset, offset, withCount: size, at: spot.place)
        var cursor = unsafe page.content + offset
        if !spot.hasRun {
            unsafe cursor.storeBytes(of: position.lead.littleEndian, as: UInt64.self)
            unsafe cursor += Page.runHeaderBytes
            unsafe Varint.write(key.count, &cursor)
            unsafe key.copy(to: cursor)
            unsafe cursor += key.count
        }
        page.setEnd(runEnd + size, ofRun: spot.run)
        unsafe Varint.write(entry.count + 1, &cursor)
        unsafe Varint.write(byteCount, &cursor)
        unsafe entry.copy(to: cursor)
        if spot.hasRun {
            var added = spot
            added.page = page
            unsafe self.lastAdded = unsafe (added, self.version)
        }
        return offset + size
    }

    /// Resizes a value, preserving its leading bytes, and returns the entry's end offset.
    private func resizeValue(at spot: Spot, byteCount: Int) -> Int {
        let old = spot.decoded
        let runEnd = spot.page.end(ofRun: spot.run)
        let oldCount = spot.page.count
        _ = self.replace(
            old.end - max(old.value.count - byteCount, 0),
            old.end,
            withCount: max(byteCount - old.value.count, 0),
            at: spot.place
        )
        let size = spot.entry + Varint.byteCount(of: old.key.count + 1)
        let sizeEnd = size + Varint.byteCount(of: old.value.count)
        let page = self.replace(size, sizeEnd, withCount: Varint.byteCount(of: byteCount), at: spot.place)
        var cursor = unsafe page.content + size
        unsafe Varint.write(byteCount, &cursor)
        page.setEnd(runEnd + page.count - oldCount, ofRun: spot.run)
        return old.end + page.count - oldCount
    }

    /// Replaces a range of a loaded page with uninitialised bytes, and returns the page, which may have moved.
    private func replace(_ start: Int, _ end: Int, withCount count: Int, at place: Place) -> Page {
        let old = self.change(at: place)
        unsafe self.version &+= 1
        let newCount = old.count - (end - start) + count
        let spareBytes = old.allocatedBytes - Page.headerBytes - newCount
        var page = old
        if spareBytes < 0 {
            page = self.pool.allocate(newCount + Self.spareBytes(for: newCount, growth: newCount - old.count))
        } else if spareBytes > 160 + newCount / 4 {
            page = self.pool.allocate(newCount)
        }
        if unsafe page.address != old.address || count != end - start {
            unsafe (page.content + start + count).copyMemory(from: old.content + end, byteCount: old.count - end)
        }
        page.count = newCount
        if unsafe page.address != old.address {
            unsafe page.content.copyMemory(from: old.content, byteCount: start)
            self.pool.free(old)
            unsafe self.index[place].page = page
        }
        return page
    }

    /// Returns the spare capacity for a page that has grown, which is useful only if a similar entry fits in it.
    private static func spareBytes(for count: Int, growth: Int) -> Int {
        let limit = max(count >> 4, 128)
        return min(limit / growth * growth, max(8 * growth, count >> 4))
    }

    // MARK: Splitting

    /// Returns whether a page has a few wide rows, for which a page each would waste a third of the memory.
    private func hasFewRuns(_ page: Page) -> Bool {
        guard page.count <= 2 * PagePool.basePageBytes, page.end(ofRun: 0) < page.count else { return false }
        var end = 0
        for _ in 0..<Self.undividedRunLimit where end < page.count { end = page.end(ofRun: end) }
        return end == page.count && self.pool.fixedSplitBytes == nil
    }

    /// Splits a page until its parts are small enough or cannot be split further, and returns whether it was split.
    private func split(at place: Place, isAppending: Bool) -> Bool {
        let page = unsafe self.index[place].page
        guard unsafe page.count > self.pool.splitBytes, !self.hasFewRuns(page) else { return false }
        // Entries that arrive in order would otherwise leave every page half empty.
        let target = isAppending ? page.count - page.count / 8 : page.count / 2
        var slot = unsafe Slot(lead: 0, reference: Slot.changed | Slot.used, tail: nil)
        guard let offset = self.splitBetweenRuns(page, near: target, &slot) ?? self.splitRun(page, near: target, &slot)
        else { return false }
        let left = unsafe self.index[place].lowerBound
        let shortened = self.replace(offset, page.count, withCount: 0, at: place)
        if shortened.end(ofRun: 0) > offset { shortened.setEnd(offset, ofRun: 0) }
        let indexBytes = unsafe self.index.memoryBytes
        unsafe self.index.insert(slot, after: place)
        unsafe self.pool.addIndexBytes(self.index.memoryBytes - indexBytes + slot.tailBytes)
        if unsafe slot.page.count > self.pool.splitBytes {
            _ = unsafe self.split(at: self.index.place(of: slot.lowerBound), isAppending: false)
        }
        if unsafe offset > self.pool.splitBytes {
            _ = unsafe self.split(at: self.index.place(of: left), isAppending: false)
        }
        return true
    }

    /// Splits a page at the run boundary nearest to `target` by copying the later runs to a new slot, and returns that
    /// boundary.
    private func splitBetweenRuns(_ page: Page, near target: Int, _ slot: inout Slot) -> Int? {
        var (previous, run) = (0, page.end(ofRun: 0))
        guard run < page.count else { return nil }
        while case let next = page.end(ofRun: run), next < page.count, abs(next - target) < abs(run - target) {
            (previous, run) = (run, next)
        }
        slot.lead = page.lead(ofRun: run)
        if slot.lead == page.lead(ofRun: previous) { slot.allocateTail(key: page.key(ofRun: run), entry: .lowest) }
        slot.page = self.pool.allocate(page.count - run)
        slot.page.count = page.count - run
        unsafe slot.page.content.copyMemory(from: page.content + run, byteCount: page.count - run)
        return run
    }

    /// Splits a page's only run at the entry boundary nearest to `target` by copying the later entries, and returns
    /// that boundary.
    private func splitRun(_ page: Page, near target: Int, _ slot: inout Slot) -> Int? {
        let first = page.firstEntry(ofRun: 0)
        // A long key raises the split threshold, because each part stores the key in its page and in its lower bound.
        guard unsafe page.count - first > self.pool.splitBytes + 4 * min(first - Page.runHeaderBytes, 1 << 20) else {
            return nil
        }
        var (previous, best) = (first, page.entry(at: first).end)
        guard best < page.count else { return nil }
        var (offset, entryCount) = (best, 2)
        while case let next = page.entry(at: offset).end, next < page.count {
            if abs(next - target) < abs(best - target) { (previous, best) = (offset, next) }
            (offset, entryCount) = (next, entryCount + 1)
        }
        let isLarge = entryCount > Self.undividedEntryLimit || page.count > Self.undividedByteLimit
        guard isLarge || self.pool.fixedSplitBytes != nil else { return nil }
        slot.lead = page.lead(ofRun: 0)
        let separator = page.entry(at: best).key.separator(after: page.entry(at: previous).key)
        slot.allocateTail(key: page.key(ofRun: 0), entry: separator)
        let right = self.pool.allocate(first + page.count - best)
        right.count = first + page.count - best
        unsafe right.content.copyMemory(from: page.content, byteCount: first)
        unsafe (right.content + first).copyMemory(from: page.content + best, byteCount: page.count - best)
        right.setEnd(right.count, ofRun: 0)
        slot.page = right
        return best
    }

    // MARK: Removing

    /// Removes the entry at a position, and returns whether it existed.
    func remove(_ position: Position) throws(RowStateError) -> Bool {
        let spot = try self.find(position)
        if spot.hasEntry { try self.remove(from: spot, to: spot.decoded.end) }
        return spot.hasEntry
    }

    /// Removes a range of consecutive entries that have the same key.
    func remove(from spot: Spot, to end: Int) throws(RowStateError) {
        let runEnd = spot.page.end(ofRun: spot.run)
        let page: Page
        if end == runEnd, spot.entry == spot.page.firstEntry(ofRun: spot.run) {
            let remains =
                self.mayContinue(spot.page.lead(ofRun: spot.run), around: spot.place)
                ? try self.continues(spot.position, around: spot.place) : false
            if !remains { unsafe self.keyCount -= 1 }
            page = self.replace(spot.run, end, withCount: 0, at: spot.place)
        } else {
            page = self.replace(spot.entry, end, withCount: 0, at: spot.place)
            page.setEnd(runEnd - (end - spot.entry), ofRun: spot.run)
        }
        guard unsafe page.count < self.pool.splitBytes / 4 else { return }
        if let previous = unsafe self.index.place(before: spot.place), self.merge(previous, spot.place) { return }
        if let next = unsafe self.index.place(after: spot.place) { _ = self.merge(spot.place, next) }
    }

    /// Combines two adjacent pages if one is empty, or if both are small and in memory.
    private func merge(_ left: Place, _ right: Place) -> Bool {
        let (first, second) = unsafe (self.index[left], self.index[right])
        if !second.isSpilled, second.page.count == 0 {
            self.pool.discard(second.page)
        } else if !first.isSpilled, first.page.count == 0 {
            self.pool.discard(first.page)
            unsafe self.index[left].reference = second.reference
        } else {
            guard !first.isSpilled, !second.isSpilled,
                unsafe first.byteCount + second.byteCount <= 2 * self.pool.splitBytes + 128,
                unsafe first.page.count + second.page.count <= self.pool.splitBytes * 3 / 4
            else { return false }
            self.append(second.page, toPageAt: left)
            self.pool.discard(second.page)
        }
        // The next checkpoint must record that the range of the removed slot has changed.
        unsafe self.index[left].reference |= Slot.changed
        let indexBytes = unsafe self.index.memoryBytes
        unsafe self.index.remove(at: right)
        unsafe self.pool.addIndexBytes(self.index.memoryBytes - indexBytes)
        self.pool.discardTail(of: second)
        return true
    }

    private func append(_ other: Page, toPageAt place: Place) {
        let old = unsafe self.index[place].page
        let (end, last) = (old.count, old.run(endingAt: old.count))
        let isSameKey =
            old.lead(ofRun: last) == other.lead(ofRun: 0) && old.key(ofRun: last).compare(other.key(ofRun: 0)) == 0
        let skipped = isSameKey ? other.firstEntry(ofRun: 0) : 0
        let page = self.replace(end, end, withCount: other.count - skipped, at: place)
        unsafe (page.content + end).copyMemory(from: other.content + skipped, byteCount: other.count - skipped)
        if isSameKey { page.setEnd(end + other.end(ofRun: 0) - skipped, ofRun: last) }
    }
}
