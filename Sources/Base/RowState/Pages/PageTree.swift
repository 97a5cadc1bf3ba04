/// An ordered map from positions to values, whose index is in memory and whose pages may be spilled.
///
/// Its methods load pages but never evict them. No page is empty unless it is the only one.
@safe final class PageTree {
    typealias Place = PageIndex.Place

    /// The location of an entry in a loaded page, or its insertion point if it does not exist.
    struct Spot {
        var place: Place
        var page: Page
        /// The offset of the run that holds the key's entries, or of the next run if the page does not contain the key.
        var run: Int
        /// The offset of the run's first entry at or after the position, if the run exists.
        var entry: Int
        var hasRun: Bool
        var hasEntry: Bool

        var position: Position { self.page.position(run: self.run, entry: self.entry) }
        var decoded: Page.Entry { self.page.entry(at: self.entry) }
    }

    let pool: PagePool
    @exclusivity(unchecked) var index: PageIndex
    @exclusivity(unchecked) var keyCount = 0

    /// A number that changes whenever a ``Spot`` may have become invalid.
    @exclusivity(unchecked) var version = 0

    /// The entry that was last added, from which the search for a later entry of the same key resumes.
    @exclusivity(unchecked) var lastAdded: (spot: Spot, version: Int)?

    init(_ pool: PagePool) {
        var slot = unsafe Slot(lead: 0, reference: Slot.changed, tail: nil)
        slot.page = pool.allocate(0)
        self.pool = pool
        unsafe self.index = PageIndex(slot)
        unsafe pool.addIndexBytes(self.index.memoryBytes)
    }

    deinit {
        self.forEachSlot { slot in
            unsafe slot.tail?.deallocate()
            if !slot.isSpilled { self.pool.free(slot.page) }
        }
    }

    @inline(__always) func forEachSlot(_ body: (inout Slot) -> Void) {
        var next: Place? = .first
        while let place = next {
            unsafe body(&self.index[place])
            next = unsafe self.index.place(after: place)
        }
    }

    @inline(__always) func page(at place: Place) throws(RowStateError) -> Page {
        if unsafe self.index[place].isSpilled {
            unsafe self.index[place].page = unsafe try self.pool.load(self.index[place].location)
        }
        unsafe self.index[place].reference |= Slot.used
        return unsafe self.index[place].page
    }

    /// Returns a loaded page for modification.
    @inline(__always) func change(at place: Place) -> Page {
        unsafe self.index[place].reference |= Slot.changed
        if unsafe !self.pool.isPrivate(self.index[place].page) {
            unsafe self.index[place].page = unsafe self.pool.makePrivate(self.index[place].page)
            unsafe self.version &+= 1
        }
        return unsafe self.index[place].page
    }

    /// Returns the value of an entry for modification.
    @inline(__always) func changeValue(at spot: inout Spot) -> UnsafeMutableRawBufferPointer {
        spot.page = self.change(at: spot.place)
        return unsafe UnsafeMutableRawBufferPointer(mutating: spot.decoded.value.buffer)
    }

    // MARK: Searching

    /// Finds the page whose range contains a position, and returns the position's location in that page.
    func find(_ position: Position) throws(RowStateError) -> Spot {
        if let spot = self.findAfterLastAdded(position) { return spot }
        let place = unsafe self.index.place(of: position)
        return Self.find(position, in: try self.page(at: place), at: place)
    }

    @inline(__always) private func findAfterLastAdded(_ position: Position) -> Spot? {
        guard let (last, version) = unsafe self.lastAdded, unsafe version == self.version,
            last.page.lead(ofRun: last.run) == position.lead, case let entry = last.decoded,
            entry.key.compare(position.entry) < 0, last.page.key(ofRun: last.run).compare(position.key) == 0
        else { return nil }
        let spot = Self.find(position.entry, in: last, from: entry.end)
        // A position after the last entry of a page may belong to the next page.
        return unsafe spot.entry < spot.page.count || self.index.ends(spot.place, after: position) ? spot : nil
    }

    @inline(__always) private static func find(_ position: Position, in page: Page, at place: Place) -> Spot {
        var spot = Spot(place: place, page: page, run: 0, entry: 0, hasRun: false, hasEntry: false)
        let count = page.count
        while spot.run < count, page.lead(ofRun: spot.run) < position.lead { spot.run = page.end(ofRun: spot.run) }
        while spot.run < count, page.lead(ofRun: spot.run) == position.lead {
            let order = page.key(ofRun: spot.run).compare(position.key)
            spot.hasRun = order == 0
            if order >= 0 { break }
            spot.run = page.end(ofRun: spot.run)
        }
        return spot.hasRun ? self.find(position.entry, in: spot, from: page.firstEntry(ofRun: spot.run)) : spot
    }

    /// Returns the location of an entry key in a run, searching from the given offset.
    @inline(__always) private static func find(_ key: RawBytes, in run: Spot, from offset: Int) -> Spot {
        var spot = run
        let end = spot.page.end(ofRun: spot.run)
        (spot.entry, spot.hasEntry) = (offset, false)
        while spot.entry < end {
            let entry = spot.page.entry(at: spot.entry)
            let order = entry.key.compare(key)
            spot.hasEntry = order == 0
            if order >= 0 { break }
            spot.entry = entry.end
        }
        return spot
    }

    /// Returns a key's first entry at or after a position, considering only entry keys below `upper`.
    func first(from position: Position, below upper: RawBytes = .highest) throws(RowStateError) -> Spot? {
        var spot = try self.find(position)
        if !spot.hasRun || spot.entry == spot.page.end(ofRun: spot.run) {
            guard let next = try self.continuation(of: position.with(upper), after: spot.place) else { return nil }
            spot = next
        }
        return spot.decoded.key.compare(upper) < 0 ? spot : nil
    }

    /// Returns the first entry of the next page if it belongs to the same key as `upper`.
    ///
    /// Pages beyond `upper` are not loaded.
    @inline(__always) func continuation(of upper: Position, after place: Place) throws(RowStateError) -> Spot? {
        guard let next = unsafe self.index.place(after: place), unsafe self.index[next].lead == upper.lead,
            unsafe self.index[next].lowerBound.compare(upper) < 0
        else { return nil }
        let spot = Self.find(upper.with(.lowest), in: try self.page(at: next), at: next)
        return spot.hasRun ? spot : nil
    }

    /// Returns the location just after a key's last entry below a position, in the page that contains that entry.
    func end(below position: Position) throws(RowStateError) -> Spot? {
        let spot = try self.find(position)
        if spot.hasRun, spot.entry > spot.page.firstEntry(ofRun: spot.run) { return spot }
        guard unsafe self.index[spot.place].lead == position.lead, unsafe self.index[spot.place].hasTail,
            let previous = unsafe self.index.place(before: spot.place)
        else { return nil }
        let earlier = Self.find(position, in: try self.page(at: previous), at: previous)
        return earlier.hasRun ? earlier : nil
    }

    /// Returns the first entry of any key that is at or after a position.
    func firstOfAnyKey(from position: Position) throws(RowStateError) -> Spot? {
        var spot = try self.find(position)
        if spot.hasRun {
            guard spot.entry == spot.page.end(ofRun: spot.run) else { return spot }
            spot.run = spot.entry
        }
        if spot.run == spot.page.count {
            guard let next = unsafe self.index.place(after: spot.place) else { return nil }
            (spot.place, spot.page, spot.run) = (next, try self.page(at: next), 0)
        }
        spot.entry = spot.page.firstEntry(ofRun: spot.run)
        spot.hasRun = true
        return spot
    }

    /// Returns whether a key with this `lead` may also have entries in an adjacent page.
    @inline(__always) func mayContinue(_ lead: UInt64, around place: Place) -> Bool {
        if unsafe self.index[place].lead == lead, unsafe self.index[place].hasTail { return true }
        return unsafe self.index.place(after: place).map { unsafe self.index[$0].lead == lead } ?? false
    }

    /// Returns whether a key also has entries in the previous or next page.
    func continues(_ key: Position, around place: Place) throws(RowStateError) -> Bool {
        if try self.continuation(of: key.with(.highest), after: place) != nil { return true }
        guard unsafe self.index[place].lead == key.lead, unsafe self.index[place].hasTail,
            let previous = unsafe self.index.place(before: place)
        else { return false }
        return Self.find(key.with(.lowest), in: try self.page(at: previous), at: previous).hasRun
    }

    /// Advances the eviction sweep from the given slot until a page has been evicted.
    ///
    /// Returns nil after the last slot.
    func evict(from start: Place) throws(RowStateError) -> Place? {
        var next = unsafe self.index.contains(start) ? start : Place(segment: start.segment + 1, index: 0)
        guard unsafe self.index.contains(next) else { return nil }
        let log = unsafe self.pool.log
        while true {
            let isEvicted = unsafe try self.pool.sweep(&self.index[next], log)
            if isEvicted { unsafe self.version &+= 1 }
            guard let following = unsafe self.index.place(after: next) else { return nil }
            next = following
            if isEvicted { return next }
        }
    }
}
