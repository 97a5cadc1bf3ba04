/// The keyed state of one subtask: ordered entries under each key, and timers.
///
/// An entry maps an *entry key* to a value. Both are byte strings and may be empty. Entries are ordered by their entry
/// keys as unsigned bytes, with a prefix first. A key exists while it has an entry.
///
/// ## Pointers
/// A value that the store returns is not aligned, and is valid only until the next call of a method of the store or of
/// one of its cursors. It must not be an argument of that call, so copy it first. Arguments are never retained.
///
/// Isolation: one thread. The contents of frozen pieces may be encoded on any thread.
@safe package final class RowStateStore {
    /// The maximum size of a key, and of an entry key together with its value.
    package static var entryByteLimit: Int { 16 << 20 }

    /// The time that is recorded as the last change of a key if the store expires keys. It should not decrease.
    package var clock: Int64 = 0

    /// The headers of all subtasks whose chunks have been restored.
    package private(set) var restoredHeaders: [[UInt8]] = []

    var keys: [Key: [(entry: [UInt8], value: Value)]] = [:]
    private var changes: [Key: Int64] = [:]
    private var timers: [(time: Int64, key: Key)] = []
    private var fired = Value([])
    private let name: String
    private let groups: Range<Int>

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
    }

    package var keyCount: Int { self.keys.count }
    package var memoryBytes: Int { self.keys.count * 128 }
    package var diskBytes: Int64 { 0 }

    /// Loads the memory of the keys with these hashes into the processor's cache. Pass 16 to 64 hashes at a time.
    package func prefetch(_ hashes: UnsafeBufferPointer<UInt64>) {}

    /// Returns whether a key has an entry.
    package func contains(_ key: RowKey) throws(RowStateError) -> Bool { self.keys[Key(key)] != nil }

    /// Returns the value of an entry, or nil if there is no such entry.
    package func get(_ key: RowKey, _ entry: UnsafeRawBufferPointer) throws(RowStateError) -> UnsafeRawBufferPointer? {
        let entry = unsafe Array(entry)
        guard let found = self.keys[Key(key)]?.first(where: { $0.entry == entry }) else { return nil }
        return unsafe UnsafeRawBufferPointer(found.value.bytes)
    }

    /// Adds an entry or replaces its value.
    package func put(
        _ key: RowKey,
        _ entry: UnsafeRawBufferPointer,
        _ value: UnsafeRawBufferPointer
    )
        throws(RowStateError)
    {
        try unsafe self.update(key, entry, byteCount: value.count).value.copyMemory(from: value)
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
        guard self.groups.contains(KeyGroups.group(of: key.hash)) else { throw .misrouted }
        let (key, entry) = (Key(key), unsafe Array(entry))
        var entries = self.keys.removeValue(forKey: key) ?? []
        let index = entries.firstIndex { !$0.entry.lexicographicallyPrecedes(entry) } ?? entries.count
        let isNew = index == entries.count || entries[index].entry != entry
        let old = isNew ? [] : entries.remove(at: index).value.array
        let value = Value(Array((old + [UInt8](repeating: 0, count: byteCount)).prefix(byteCount)))
        entries.insert((entry, value), at: index)
        self.keys[key] = entries
        self.changes[key] = self.clock
        return unsafe (value.bytes, isNew)
    }

    /// Removes an entry, and returns whether it existed.
    @discardableResult
    package func remove(_ key: RowKey, _ entry: UnsafeRawBufferPointer) throws(RowStateError) -> Bool {
        let entry = unsafe Array(entry)
        return self.remove(Key(key)) { $0 == entry }
    }

    /// Removes the entries of a key from `lower` up to but excluding `upper`, or all of them if both are nil.
    package func removeAll(
        _ key: RowKey,
        from lower: UnsafeRawBufferPointer? = nil,
        to upper: UnsafeRawBufferPointer? = nil
    )
        throws(RowStateError)
    {
        let bounds = unsafe Bounds(lower, upper)
        _ = self.remove(Key(key), bounds.contains)
    }

    private func remove(_ key: Key, _ matches: ([UInt8]) -> Bool) -> Bool {
        let old = self.keys[key] ?? []
        let rest = old.filter { !matches($0.entry) }
        guard rest.count < old.count else { return false }
        self.keys[key] = rest.isEmpty ? nil : rest
        self.changes[key] = rest.isEmpty ? nil : self.clock
        return true
    }

    /// Sets a timer, unless the key already has one at that time. Timers are independent of the key's entries.
    package func setTimer(_ key: RowKey, at time: Int64) throws(RowStateError) {
        try self.removeTimer(key, at: time)
        let key = Key(key)
        let index = self.timers.firstIndex { ($0.time, $0.key.hash) > (time, key.hash) } ?? self.timers.count
        self.timers.insert((time, key), at: index)
    }

    /// Removes a timer if it exists.
    package func removeTimer(_ key: RowKey, at time: Int64) throws(RowStateError) {
        let key = Key(key)
        self.timers.removeAll { $0 == (time, key) }
    }

    /// Returns the time of the earliest timer.
    package func firstTimerTime() throws(RowStateError) -> Int64? { self.timers.first?.time }

    /// Removes and returns the earliest timer if its time is at most `time`. Ties are ordered by hash and key.
    ///
    /// The key is valid until the next call of this method, and may be passed to the other methods.
    package func popTimer(through time: Int64) throws(RowStateError) -> (time: Int64, key: RowKey)? {
        guard let first = self.timers.first, first.time <= time else { return nil }
        self.timers.removeFirst()
        self.fired = Value(first.key.bytes)
        return unsafe (first.time, RowKey(UnsafeRawBufferPointer(self.fired.bytes), hash: first.key.hash))
    }

    /// Removes the keys whose last change was before `time`, examining at most `limit` keys. Their timers remain.
    package func removeExpired(before time: Int64, limit: Int) throws(RowStateError) -> (keyCount: Int, isDone: Bool) {
        let due = self.changes.filter { $0.value < time }.keys
        for key in due.prefix(limit) { _ = self.remove(key) { _ in true } }
        return (min(due.count, limit), due.count <= limit)
    }

    /// Returns the pieces of a checkpoint in restore order. ``settle(_:isStored:)`` must precede the next call.
    ///
    /// - Parameters:
    ///   - checkpoint: The number of the checkpoint.
    ///   - header: A few bytes that appear in ``restoredHeaders`` after a restore.
    ///   - firstIndex: The index of the first new piece. A store uses at most two indexes.
    package func freeze(
        _ checkpoint: Int64,
        header: [UInt8] = [],
        firstIndex: Int = 0
    ) throws(RowStateError)
        -> [RowStatePiece]
    {
        throw .damaged("checkpoints are not supported")
    }

    /// Releases the pieces of a checkpoint, which must no longer be read.
    package func settle(_ checkpoint: Int64, isStored: Bool) {}

    /// Makes the next checkpoint independent of all earlier ones, as a savepoint and its successor must be.
    package func forgetPieces() {}

    /// Returns whether a piece with this name belongs to the store.
    package func owns(piece: String) -> Bool { piece == self.name }

    /// Restores the keys of a chunk that this subtask owns. The chunks of each writer must arrive in order.
    package func restore(_ chunk: [UInt8]) throws(RowStateError) { throw .damaged("checkpoints are not supported") }

    /// Ends a restore, with the stored pieces that later checkpoints may refer to. Those of other stores are ignored.
    package func finishRestoring(keeping pieces: [RowStatePiece]) throws(RowStateError) {}
}

struct Key: Hashable {
    let bytes: [UInt8]
    let hash: UInt64

    init(_ key: RowKey) { (self.bytes, self.hash) = (unsafe Array(key.bytes), key.hash) }
}

struct Bounds {
    var lower: [UInt8] = []
    var upper: [UInt8]?

    init(_ lower: UnsafeRawBufferPointer?, _ upper: UnsafeRawBufferPointer?) {
        if let lower = unsafe lower { self.lower = unsafe Array(lower) }
        if let upper = unsafe upper { self.upper = unsafe Array(upper) }
    }

    func contains(_ entry: [UInt8]) -> Bool {
        !entry.lexicographicallyPrecedes(self.lower) && self.upper.map { entry.lexicographicallyPrecedes($0) } ?? true
    }
}

@safe final class Value {
    let bytes: UnsafeMutableRawBufferPointer
    var array: [UInt8] { unsafe Array(self.bytes) }

    init(_ array: [UInt8]) {
        unsafe self.bytes = .allocate(byteCount: array.count, alignment: 1)
        unsafe self.bytes.copyBytes(from: array)
    }

    deinit { unsafe self.bytes.deallocate() }
}
