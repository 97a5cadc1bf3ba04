/// The keyed state of one subtask: ordered entries under each key, and timers.
///
/// An entry maps an *entry key* to a value. Both are byte strings and may be empty. Entries are ordered by their entry
/// keys as unsigned bytes, and a prefix sorts before any longer key. A key exists while it has an entry.
/// `docs/decisions/0112-the-state-of-rows-is-a-tree-of-small-pages.md` describes the design.
///
/// ## Pointers
///
/// A value that the store returns is not aligned, and is valid only until the next call of a method of the store or of
/// one of its cursors. It must not be an argument of that call, so copy it first. Arguments are never retained.
///
/// Isolation: one thread. The contents of frozen pieces may be encoded on any thread.
@safe package final class RowStateStore {
    /// The maximum size of a key, and of an entry key together with its value.
    package static var entryByteLimit: Int { 16 << 20 }

    /// The current time, which is recorded as a key's modification time if key expiry is enabled.
    ///
    /// It should not decrease.
    @exclusivity(unchecked) package var clock: Int64 = 0

    let name: String
    let groups: Range<Int>
    let expiresKeys: Bool
    let pool: PagePool

    /// The entries, ordered by hash, key and entry key.
    let entries: PageTree
    /// The timers, ordered by time, hash and key.
    let timers: PageTree
    /// The queue of keys to examine for expiry.
    ///
    /// A key's time in the queue is never later than its last modification time.
    let expiry: PageTree
    let trees: [(kind: ChunkHeader.Kind, tree: PageTree)]

    var progress = CheckpointProgress()
    @exclusivity(unchecked) var timerEntry = HeldBytes()
    @exclusivity(unchecked) var firedTimer = HeldBytes()
    @exclusivity(unchecked) var examinedKey = HeldBytes()
    /// The position of the eviction sweep.
    @exclusivity(unchecked) private var hand = (tree: 0, place: PageTree.Place.first)

    /// Creates an empty store.
    ///
    /// - Parameters:
    ///   - name: The name of its pieces, which distinguishes the stores of one operator.
    ///   - subtask: The subtask, which must own the hash of every stored key according to ``KeyGroups``.
    ///   - parallelism: The number of subtasks.
    ///   - budgetBytes: The memory beyond which the store spills.
    ///   - expiresKeys: Whether the store records the last change of each key for ``removeExpired(before:limit:)``.
    ///   - makeScratchFile: Creates the scratch file when the store first spills.
    package init(
        name: String = "rows",
        subtask: Int,
        parallelism: Int,
        budgetBytes: Int,
        expiresKeys: Bool = false,
        makeScratchFile: @escaping () throws -> any ScratchFile
    ) {
        self.name = name
        self.groups = KeyGroups.groups(of: subtask, parallelism: parallelism)
        self.expiresKeys = expiresKeys
        self.pool = PagePool(budgetBytes: budgetBytes, makeScratchFile: makeScratchFile)
        (self.entries, self.timers, self.expiry) = (PageTree(self.pool), PageTree(self.pool), PageTree(self.pool))
        self.trees = [(.entries, self.entries), (.timers, self.timers)] + (expiresKeys ? [(.expiry, self.expiry)] : [])
    }

    deinit { self.pool.endSnapshot() }

    package var keyCount: Int { unsafe self.entries.keyCount }
    package var memoryBytes: Int { unsafe self.pool.memoryBytes }
    /// Computes the size of all pages, including those that have been evicted.
    package func measure() -> Int {
        var byteCount: Int = 0
        for (_, tree) in self.trees { tree.forEachSlot { byteCount += $0.byteCount } }
        return byteCount
    }

    /// The size of the scratch file, or zero if the state has always fitted in memory.
    package var diskBytes: Int64 { unsafe self.pool.hasOverflowed ? Int64(self.pool.log?.fileBytes ?? 0) : 0 }
    /// The number and the total size of all writes to the scratch file.
    package var writes: (count: Int, bytes: Int64) { unsafe self.pool.log?.writes ?? (0, 0) }

    /// Evicts pages if the budget is exceeded, which invalidates all pointers into pages.
    @inline(__always) func makeRoom() throws(RowStateError) {
        self.pool.limitRetired()
        if self.pool.isFull { try self.evict() }
    }

    /// Evicts nearly all pages if the state does not fit in a budget that has been lowered.
    ///
    /// The allocator could not return the memory between the pages that an ordinary eviction keeps.
    package func shrink() throws(RowStateError) {
        if self.pool.isFull || self.pool.hasOverflowed { try self.evict(isThorough: true) }
    }

    private func evict(isThorough: Bool = false) throws(RowStateError) {
        self.pool.hasOverflowed = true
        while isThorough ? self.pool.hasEvictablePages : self.pool.isFull {
            if self.pool.shouldSpillRetired {
                try self.pool.spillRetired()
            } else if let next = unsafe try self.trees[self.hand.tree].tree.evict(from: self.hand.place) {
                unsafe self.hand.place = next
            } else {
                unsafe self.hand = unsafe ((self.hand.tree + 1) % self.trees.count, .first)
            }
        }
    }

    @inline(__always) func checkStorable(_ key: RowKey, entryBytes: Int) throws(RowStateError) {
        guard self.groups.contains(KeyGroups.group(of: key.hash)) else { throw .misrouted }
        let largest = unsafe max(key.bytes.count, entryBytes)
        guard largest <= Self.entryByteLimit else { throw .tooLarge(byteCount: largest) }
    }

    /// Prefetches the data of the keys with the given hashes into the CPU cache.
    ///
    /// Pass 16 to 64 hashes at a time.
    package func prefetch(_ hashes: UnsafeBufferPointer<UInt64>) { unsafe self.entries.index.prefetch(hashes) }

    /// Returns whether a key has an entry.
    package func contains(_ key: RowKey) throws(RowStateError) -> Bool {
        try self.makeRoom()
        return try self.entries.first(from: Position(key, .empty)) != nil
    }

    /// Returns the value of an entry, or nil if there is no such entry.
    package func get(_ key: RowKey, _ entry: UnsafeRawBufferPointer) throws(RowStateError) -> UnsafeRawBufferPointer? {
        try self.makeRoom()
        let spot = unsafe try self.entries.find(Position(key, RawBytes(entry)))
        return unsafe spot.hasEntry ? spot.decoded.value.buffer : nil
    }

    /// Adds an entry or replaces its value.
    package func put(
        _ key: RowKey,
        _ entry: UnsafeRawBufferPointer,
        _ value: UnsafeRawBufferPointer
    ) throws(RowStateError) {
        unsafe try self.update(key, entry, byteCount: value.count).value.copyMemory(from: value)
    }

    /// Returns the value of an entry for modification in place, and adds the entry if it is missing.
    ///
    /// The value is first truncated or extended with zeros to `byteCount` bytes, so a new value is all zeros.
    package func update(
        _ key: RowKey,
        _ entry: UnsafeRawBufferPointer,
        byteCount: Int
    ) throws(RowStateError)
        -> (value: UnsafeMutableRawBufferPointer, isNew: Bool)
    {
        try self.checkStorable(key, entryBytes: entry.count + byteCount)
        try self.makeRoom()
        let position = unsafe Position(key, RawBytes(entry))
        if self.expiresKeys { unsafe try self.recordChange(of: position, at: self.clock) }
        return unsafe try self.entries.update(position, byteCount: byteCount)
    }

    /// Removes an entry, and returns whether it existed.
    @discardableResult
    package func remove(_ key: RowKey, _ entry: UnsafeRawBufferPointer) throws(RowStateError) -> Bool {
        try self.makeRoom()
        let position = unsafe Position(key, RawBytes(entry))
        guard try self.entries.remove(position) else { return false }
        if self.expiresKeys { try self.recordRemoval(from: position) }
        return true
    }

    /// Removes a key's entries from `lower` up to but excluding `upper`, or all of its entries if both bounds are nil.
    package func removeAll(
        _ key: RowKey,
        from lower: UnsafeRawBufferPointer? = nil,
        to upper: UnsafeRawBufferPointer? = nil
    )
        throws(RowStateError)
    {
        let start = unsafe Position(key, lower.map { unsafe RawBytes($0) } ?? .empty)
        let isChanged = unsafe try self.removeEntries(from: start, below: upper.map { unsafe RawBytes($0) } ?? .highest)
        if isChanged, self.expiresKeys { try self.recordRemoval(from: start) }
    }

    /// Removes a range of one key's entries, a page at a time, and returns whether there were any.
    func removeEntries(from start: Position, below upper: RawBytes) throws(RowStateError) -> Bool {
        var isChanged = false
        while true {
            try self.makeRoom()
            guard let spot = try self.entries.first(from: start, below: upper) else { return isChanged }
            let runEnd = spot.page.end(ofRun: spot.run)
            var end = spot.decoded.end
            while end < runEnd, case let entry = spot.page.entry(at: end), entry.key.compare(upper) < 0 {
                end = entry.end
            }
            let mayContinue = end == runEnd && self.entries.mayContinue(start.lead, around: spot.place)
            try self.entries.remove(from: spot, to: end)
            guard mayContinue else { return true }
            isChanged = true
        }
    }
}
