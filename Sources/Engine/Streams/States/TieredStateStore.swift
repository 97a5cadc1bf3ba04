internal import MemoryShare

/// A store for keyed state and timers that spills to disk when memory is full.
///
/// While everything fits, it is simply a ``MemoryStateStore``. When the limit is first exceeded, all keys move to disk.
/// From then on, memory is a write-back cache of the recently used keys.
package struct TieredStateStore: ~Copyable, KeyedStateStore {
    private var upper: MemoryStateStore

    /// The disk tier, or nil while everything fits in memory.
    private var lower: ColdStates?
    private let spill: KeyedSpill?
    private let plannedBytes: Int
    private let expires: Bool

    /// Creates an empty store.
    ///
    /// - Parameters:
    ///   - expires: Whether states expire.
    ///   - spill: The destination for spilled states, or nil to keep everything in memory.
    package init(expires: Bool, spill: KeyedSpill?) {
        self.upper = MemoryStateStore(expires: expires)
        self.spill = spill
        self.plannedBytes = spill?.plannedBytes ?? .max
        self.expires = expires
    }

    package var keyCount: Int {
        guard let lower = self.lower else { return self.upper.keyCount }
        return lower.keyCount - self.upper.storedCount + self.upper.keyCount
    }

    package var bytes: Int { self.upper.bytes + (self.lower?.memoryBytes ?? 0) }
    package var diskBytes: Int64 { self.lower?.metrics.storedBytes ?? 0 }
    package var spills: StateSpills { self.lower?.spills ?? StateSpills() }

    // MARK: Tiers

    package mutating func expect(keyCount: Int) {
        // The other half of the limit is reserved for states and timers.
        let fits = self.spill.map { keyCount < $0.bytesLimit / 2 / MemoryStateStore.entryBytes } ?? true
        if fits, self.lower == nil { self.upper.expect(keyCount: keyCount) }
    }

    package func prefetch(_ key: StateKey) { self.upper.prefetch(key) }
    package func prefetchEntry(of key: StateKey) { self.upper.prefetchEntry(of: key) }

    package mutating func fetch(_ key: StateKey) throws(SpillError) {
        guard let lower = self.lower, !self.upper.ask(for: key) else { return }
        guard let record = try lower.record(of: key) else { return }
        self.upper.add(record, of: key)
    }

    package mutating func relieve() throws(SpillError) {
        // This runs for each record, so the common case does not copy the spill settings.
        if self.lower == nil, self.upper.bytesSoon <= MemoryShare.scaled(self.plannedBytes) { return }
        guard let spill = self.spill else { return }
        guard let lower = self.lower else {
            guard self.upper.entryCount > 0 else { return }
            return try self.moveDown(spill)
        }
        guard self.upper.usedBytes > spill.upperBytes, self.upper.entryCount > 0 else { return }
        try self.upper.evict(to: lower, leaving: spill.upperBytes / 8 * 7)
    }

    /// Frees the memory above a limit that has been lowered.
    mutating func shrink() throws(SpillError) {
        guard let spill = self.spill, let lower = self.lower, self.upper.bytes > spill.upperBytes else {
            return try self.relieve()
        }
        // An eviction alone would keep the capacity of the tables.
        try self.upper.evict(to: lower, leaving: -1)
        self.replaceUpper(spill)
    }

    private mutating func replaceUpper(_ spill: KeyedSpill) {
        self.upper = MemoryStateStore(
            expires: self.expires,
            after: self.upper.nextSerial,
            capacityBytes: spill.upperBytes
        )
    }

    private mutating func moveDown(_ spill: KeyedSpill) throws(SpillError) {
        let lower = ColdStates(
            try spill.tier.makeTable(memoryBytes: spill.lowerBytes),
            expires: self.expires,
            filterBytes: spill.filterBytes
        )
        try self.upper.writeChanges(to: lower)
        self.replaceUpper(spill)
        self.lower = lower
    }

    // MARK: Checkpoints

    package mutating func freeze() throws(SpillError) -> any FrozenState {
        guard let lower = self.lower else { return self.upper.freeze() }
        try self.upper.writeChanges(to: lower)
        let snapshot = try lower.table.makeSnapshot()
        try lower.noteChanges()
        return FrozenKeys(snapshot: snapshot)
    }

    package mutating func freezeChanges() throws(SpillError) -> FrozenChanges? {
        guard let lower = self.lower else { return self.upper.freezeChanges() }
        try self.upper.writeChanges(to: lower)
        return try lower.freezeChanges()
    }

    package mutating func freezeStretch(_ byteCount: Int, from cursor: [UInt8]) throws(SpillError) -> FrozenStretch {
        guard let lower = self.lower else { return self.upper.freezeStretch(byteCount, from: cursor) }
        return try lower.freezeStretch(byteCount, from: cursor)
    }

    package var encodedBytes: Int { self.lower?.encodedBytes ?? self.upper.encodedBytes }

    package mutating func noteChanges() throws(SpillError) {
        guard let lower = self.lower else { return self.upper.noteChanges() }
        try lower.noteChanges()
    }

    // MARK: States

    package func state(of key: StateKey) -> StoredState? { self.upper.state(of: key) }

    package mutating func setState(of key: StateKey, to value: Bytes, writtenAt: Int64) {
        self.upper.setState(of: key, to: value, writtenAt: writtenAt)
    }

    package mutating func removeState(of key: StateKey) { self.upper.removeState(of: key) }
    package mutating func removeAll(of key: StateKey) { self.upper.removeAll(of: key) }

    package mutating func dropSome(writtenUpTo time: Int64) throws(SpillError) -> Bool {
        let hasMore = self.upper.dropSome(writtenUpTo: time)
        guard let lower = self.lower, !lower.expiries.isEmpty(upTo: time) else { return hasMore }
        for _ in 0..<MemoryStateStore.dropCount {
            guard let due = try lower.expiries.first(upTo: time, of: lower.table) else { break }
            let key = try ColdKey.key(lower.expiries.firstKey)
            lower.expiries.removeFirst(from: lower.table)
            try self.drop(key, due.serial, writtenUpTo: time, lower)
        }
        try lower.commit()
        return hasMore || !lower.expiries.isEmpty(upTo: time)
    }

    /// Removes the state of a key taken from the expiry queue, or requeues the key if it was written after `time`.
    private mutating func drop(
        _ key: StateKey,
        _ serial: Int64,
        writtenUpTo time: Int64,
        _ lower: ColdStates
    ) throws(SpillError) {
        guard !self.upper.dropQueued(key, serial, writtenUpTo: time) else { return }
        guard let record = try lower.record(of: key), record.serial == serial else { return }
        if let state = record.state, state.writtenAt > time {
            return lower.expire(key, serial, writtenAt: state.writtenAt)
        }
        let storedBytes = ProcessSnapshot.byteCount(key, record.state, timerCount: record.times.count)
        guard !record.times.isEmpty else { return lower.remove(key, storedBytes: storedBytes) }
        let rest = ColdRecord(serial: serial, state: nil, times: record.times, isExpiryStored: false)
        lower.put(rest, of: key, storedBytes: storedBytes)
    }

    // MARK: Timers

    package mutating func addTimer(at time: Int64, of key: StateKey) { self.upper.addTimer(at: time, of: key) }
    package mutating func removeTimer(_ timer: KeyedTimer) { self.upper.removeTimer(timer) }
    package mutating func removeTimer(at time: Int64, of key: StateKey) { self.upper.removeTimer(at: time, of: key) }
    package func timerCount(of key: StateKey) -> Int { self.upper.timerCount(of: key) }

    package mutating func nextTimer(upTo time: Int64) throws(SpillError) -> KeyedTimer? {
        while true {
            let next = self.upper.nextTimer(upTo: time)
            guard let lower = self.lower, !lower.timers.isEmpty(upTo: next?.time ?? time) else { return next }
            guard let due = try lower.timers.first(upTo: time, of: lower.table) else { return next }
            if let next, self.upper.place(of: next) <= due { return next }
            try self.promote(due, lower)
        }
    }

    /// Processes the first entry in the on-disk timer queue.
    ///
    /// Loads the entry's key into memory if the timer is still valid, and otherwise removes the stale entry.
    private mutating func promote(_ due: ColdQueue.Place, _ lower: ColdStates) throws(SpillError) {
        let key = try ColdKey.key(lower.timers.firstKey)
        // If the key is in memory, this entry is stale, because a valid timer for this time would already have been
        // returned from memory.
        if !self.upper.ask(for: key), let record = try lower.record(of: key), record.serial == due.serial,
            record.times.first == due.time
        {
            return self.upper.add(record, of: key)
        }
        lower.timers.removeFirst(from: lower.table)
    }
}

extension ProcessStage where Store == TieredStateStore {
    /// Frees the memory above a limit that has been lowered; the stage must be between two batches.
    package mutating func shrink() throws(EngineError) {
        try self.spilling { store throws(SpillError) in try store.shrink() }
        do { try self.clockTimers?.store.shrink() } catch { throw .spill(error) }
        try self.waiting.sorter?.shrink()
        try self.history?.shrink()
    }
}

/// The spill destination and memory limit of a keyed stage.
package struct KeyedSpill: Sendable {
    let tier: any ColdTier

    /// The memory limit in bytes for the states and timers of one subtask.
    var bytesLimit: Int { MemoryShare.scaled(self.plannedBytes) }
    fileprivate let plannedBytes: Int

    package init(_ tier: any ColdTier, bytesLimit: Int) {
        self.tier = tier
        self.plannedBytes = bytesLimit
    }

    /// The portion of the memory limit used to cache recently used keys after spilling has started.
    var upperBytes: Int { self.bytesLimit / 8 * 3 }

    /// The portion of the memory limit used for the on-disk table's buffers.
    ///
    /// One eighth of the limit is left for untracked overhead.
    var lowerBytes: Int { self.bytesLimit / 8 * 3 }

    /// The portion of the memory limit used for the Bloom filter.
    var filterBytes: Int { self.bytesLimit / 8 }
}

/// The operations that a ``TieredStateStore`` needs from its memory tier.
extension MemoryStateStore {
    /// The size in bytes of one entry, including its share of the hash index.
    fileprivate static var entryBytes: Int { MemoryLayout<Entry>.stride + KeyIndex.bytesPerNumber }

    /// Creates an empty store to replace one that has been spilled, with capacity for as many entries as fit in
    /// `capacityBytes`.
    init(expires: Bool, after serial: Int64, capacityBytes: Int) {
        self.init(expires: expires, after: serial, space: capacityBytes / Self.entryBytes + 1)
    }

    /// The number of bytes in use, excluding spare capacity.
    var usedBytes: Int {
        self.entryCount * Self.entryBytes + self.heldBytes
            + (self.timers.count - self.freeTimers.count) * MemoryLayout<Timer>.stride
            + (self.due.count + (self.expiries?.count ?? 0)) * MemoryLayout<TimerHeap.Timer>.stride
    }

    /// Returns whether a key has an entry, and marks the entry as recently used.
    mutating func ask(for key: StateKey) -> Bool {
        guard let number = self.find(key) else { return false }
        self.entries[number].isRecentlyUsed = true
        return true
    }

    /// Loads a key from its record in the disk tier.
    mutating func add(_ record: ColdRecord, of key: StateKey) {
        let number = self.add(key, serial: record.serial)
        if let state = record.state {
            self.setValue(of: number, to: state.value)
            self.entries[number].writtenAt = state.writtenAt
        }
        for time in record.times { self.addTimer(at: time, of: number) }
        self.entries[number].storedSerial = record.serial
        self.noteStoredBytes(number)
        self.entries[number].isExpiryStored = record.isExpiryStored
        self.entries[number].isChanged = false
        self.storedCount += 1
    }

    private mutating func noteStoredBytes(_ number: Int) {
        let timerCount = Int(self.entries[number].timerCount)
        let byteCount = ProcessSnapshot.byteCount(self.key(number), self.state(number), timerCount: timerCount)
        self.entries[number].storedBytes = Int32(clamping: byteCount)
    }

    /// Evicts keys until at most `bytes` are in use, starting with those not accessed since the last scan.
    ///
    /// Source: the CLOCK algorithm of Corbató, "A Paging Experiment with the Multics System", 1968.
    mutating func evict(to lower: ColdStates, leaving bytes: Int) throws(SpillError) {
        while self.usedBytes > bytes, self.entryCount > 0 {
            if self.hand >= self.entries.count { self.hand = 0 }
            let number = self.hand
            self.hand += 1
            guard self.entries[number].isLive else { continue }
            guard !self.entries[number].isRecentlyUsed else {
                self.entries[number].isRecentlyUsed = false
                continue
            }
            _ = try lower.put(number, of: self)
            self.remove(number)
            if self.entries[number].storedSerial != 0 { self.storedCount -= 1 }
        }
        self.tidyExpiries()
        self.tidyDue()
        try lower.endRound()
    }

    /// Writes every dirty entry to the disk tier without evicting it.
    mutating func writeChanges(to lower: ColdStates) throws(SpillError) {
        for number in self.entries.indices where self.entries[number].isLive && self.entries[number].isChanged {
            let isQueued = try lower.put(number, of: self)
            if self.entries[number].storedSerial == 0 { self.storedCount += 1 }
            guard !self.entries[number].isGone else {
                self.remove(number)
                self.storedCount -= 1
                continue
            }
            self.entries[number].storedSerial = self.entries[number].serial
            self.noteStoredBytes(number)
            self.entries[number].isExpiryStored = isQueued
            self.entries[number].isChanged = false
        }
        try lower.endRound()
    }

    /// Handles a key taken from the disk tier's expiry queue, removing its state if it was last written at or before
    /// `time`.
    ///
    /// - Returns: False if the key is not in memory.
    mutating func dropQueued(_ key: StateKey, _ serial: Int64, writtenUpTo time: Int64) -> Bool {
        guard let number = self.find(key) else { return false }
        let entry = self.entries[number]
        guard entry.serial == serial, !entry.isGone else { return true }
        self.entries[number].isExpiryStored = false
        self.entries[number].isChanged = true
        if entry.writtenAt <= time {
            self.drop(number)
        } else if unsafe entry.value != nil, !entry.isExpiring {
            self.expire(number)
        }
        return true
    }

    /// Returns a timer's position in the global order of timers.
    func place(of timer: KeyedTimer) -> ColdQueue.Place {
        ColdQueue.Place(time: timer.time, serial: self.entries[timer.number].serial)
    }
}
