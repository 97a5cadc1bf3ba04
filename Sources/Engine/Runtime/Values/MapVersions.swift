/// The buffers in which a ``DecodedState`` keeps the successive versions of one large map.
///
/// A call can still read the version whose entry it has replaced. Once no state refers to that version, its buffer
/// receives the changes that it has missed, and holds a new version.
struct MapVersions {
    private struct Earlier {
        var buffer: CollectionBuffer

        /// The number of entries when the version was replaced, which a later append would have changed.
        var count: Int

        /// The positions of the entries that later versions have replaced.
        var changes: [Int] = []
        var isFree: Bool = false
    }

    /// The number of earlier versions, and thus of the replacements in one call that copy nothing.
    private static var earlierLimit: Int { 3 }

    private(set) var newest: CollectionBuffer
    private var earlier: [Earlier] = []

    /// The memory of the additional buffers.
    private(set) var byteCount: Int = 0

    init(_ buffer: CollectionBuffer) { self.newest = buffer }

    func contains(_ buffer: CollectionBuffer) -> Bool {
        self.newest == buffer || self.earlier.contains { $0.buffer == buffer }
    }

    /// Makes a copy of the newest version the newest, or returns false if there is no buffer for it.
    mutating func advance(in arena: inout Arena) -> Bool {
        let source: CollectionBuffer = self.newest
        var version = Earlier(buffer: source, count: source.header.count)
        if let index = self.earlier.firstIndex(where: \.isFree) {
            var free: Earlier = self.earlier.remove(at: index)
            free.buffer.catchUp(with: source, changes: free.changes)
            free.changes.removeAll(keepingCapacity: true)
            (self.newest, version.changes) = (free.buffer, free.changes)
        } else {
            let usedBytes: Int = arena.usedBytes
            guard self.earlier.count < Self.earlierLimit,
                let copy = CollectionBuffer(copying: source.value, capacity: source.header.capacity, in: &arena)
            else { return false }
            (copy.header, self.newest) = (source.header, copy)
            self.byteCount += arena.usedBytes - usedBytes
        }
        self.earlier.append(version)
        return true
    }

    /// Replaces a value of the newest version.
    mutating func replace(at position: Int, with value: Value) {
        self.newest.value.pairs[2 * position + 1] = value
        for index in self.earlier.indices { self.earlier[index].changes.append(position) }
        // A copy is cheaper than so many changes.
        let limit: Int = self.newest.header.count
        self.earlier.removeAll { $0.changes.count > limit }
    }

    /// Frees the versions that the committed write does not contain, and returns whether it contains the newest.
    mutating func commit(write: UInt8) -> Bool {
        self.earlier.removeAll { $0.buffer.header.isRetained || $0.buffer.header.count != $0.count }
        for index in self.earlier.indices where self.earlier[index].buffer.header.lastWrite != write {
            self.earlier[index].isFree = true
        }
        return self.newest.header.lastWrite == write && !self.newest.header.isRetained
    }
}

extension CollectionBuffer {
    /// Makes an earlier version of a map equal to `source`, which has the same capacity.
    fileprivate func catchUp(with source: CollectionBuffer, changes: [Int]) {
        let known: Int = self.header.count
        self.header = source.header
        let (from, to): (Elements, Elements) = (source.value.pairs, self.value.pairs)
        to.copy(from.slice(2 * known, from.count), to: 2 * known)
        for position in changes { to[2 * position + 1] = from[2 * position + 1] }
        self.indexEntries(from: known)
    }
}
