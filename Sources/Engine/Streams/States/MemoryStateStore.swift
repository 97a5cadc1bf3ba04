internal import CKernels

/// An in-memory store of keyed state and timers.
///
/// Keys are entries in an array, indexed by a ``KeyIndex``. Each key's timers form a sorted list, and only the first is
/// in the global heap. In a ``TieredStateStore``, an entry takes precedence over the key's record on disk.
@safe
package struct MemoryStateStore: ~Copyable, KeyedStateStore {
    @safe
    struct Entry {
        let key: KeyWords
        /// The key's bytes, owned by this entry, or nil if the key is stored inline.
        let longKey: UnsafeMutableRawPointer?
        /// The state's bytes, owned by this entry, or nil if there is no state.
        var value: UnsafeMutableRawPointer?
        var valueCount: Int32 = 0
        var valueCapacity: Int32 = 0
        var writtenAt: Int64 = 0
        /// The one-based indices of the key's first and last timers, or 0 if there are none.
        var firstTimer = 0
        var lastTimer = 0
        var timerCount: Int32 = 0
        /// The encoded size of the key's record in the disk tier.
        var storedBytes: Int32 = 0
        /// A serial number that distinguishes entries that reuse the same index and orders keys by creation.
        var serial: Int64
        /// The serial number of the key's record in the disk tier, or 0 if the key is not on disk.
        var storedSerial: Int64 = 0
        /// Whether ``expiries`` has an entry for this key at or before its last write time.
        var isExpiring = false
        /// Whether the disk tier's expiry queue has an entry for this key at or before its last write time.
        var isExpiryStored = false
        /// Whether the entry is dirty, meaning that it differs from its record in the disk tier.
        var isChanged = true
        /// Whether the entry has been accessed since the eviction scan last passed it.
        var isRecentlyUsed = false
        /// Whether the entry is a tombstone for a deleted key that still has a record in the disk tier.
        var isGone = false
        var isLive = true
        /// Whether the entry is listed in the ``TrackedChanges``.
        var isNoted = false
        /// Whether the key may be present in an existing checkpoint.
        var isHeld = false
    }

    struct Timer {
        var time: Int64
        /// The one-based index of the key's next timer, or 0 if there is none.
        var next: Int
    }

    private(set) var index = KeyIndex()
    var entries: [Entry] = []
    private(set) var freeEntries: [Int] = []
    private(set) var timers: [Timer] = []
    private(set) var freeTimers: [Int] = []
    private(set) var nextSerial: Int64 = 1
    private var goneCount = 0

    /// The number of entries that have a record in the disk tier.
    var storedCount = 0

    /// A min-heap that contains each key's earliest timer.
    var due = TimerHeap()

    /// A min-heap of states ordered by write time, or nil if states do not expire.
    private(set) var expiries: TimerHeap?
    private(set) var heldBytes = 0
    /// The total size of the values and long keys, without unused capacity.
    private(set) var contentBytes = 0

    /// The changes since the last snapshot, or nil if changes are not being tracked.
    var changes: TrackedChanges?

    /// The clock hand, which is the position at which the eviction scan resumes.
    var hand = 0

    /// The maximum number of states removed by one call to ``dropSome(writtenUpTo:)``.
    static let dropCount = 1_024

    /// The number of stale items that a heap may contain, beyond twice the live count, before it is rebuilt.
    private static let garbageAllowed = 1_024

    /// Creates an empty store.
    ///
    /// `expires` indicates whether states have a time to live.
    package init(expires: Bool) {
        self.expiries = expires ? TimerHeap() : nil
    }

    /// Creates an empty store with capacity for `space` keys, continuing the serial numbers of the store that it
    /// replaces.
    init(expires: Bool, after serial: Int64, space: Int) {
        self.init(expires: expires)
        self.nextSerial = serial
        self.index = KeyIndex(space: space)
        self.entries.reserveCapacity(space)
    }

    deinit {
        for entry in self.entries where entry.isLive {
            unsafe entry.longKey?.deallocate()
            unsafe entry.value?.deallocate()
        }
    }

    package var keyCount: Int { self.entryCount - self.goneCount }

    /// The number of entries, including tombstones.
    var entryCount: Int { self.entries.count - self.freeEntries.count }

    package var bytes: Int {
        self.heldBytes + self.entries.capacity * MemoryLayout<Entry>.stride + self.index.bytes
            + (self.freeEntries.capacity + self.freeTimers.capacity) * MemoryLayout<Int>.stride
            + self.timers.capacity * MemoryLayout<Timer>.stride
            + (self.due.capacity + (self.expiries?.capacity ?? 0)) * MemoryLayout<TimerHeap.Timer>.stride
            + (self.changes?.bytes ?? 0)
    }

    package var diskBytes: Int64 { 0 }
    package var spills: StateSpills { StateSpills() }

    /// The projected peak memory use in bytes, including any reallocation that the next key or timer would trigger.
    var bytesSoon: Int {
        var growing = self.index.isAboutToGrow ? 2 * self.index.bytes : 0
        if self.freeEntries.isEmpty, self.entries.count == self.entries.capacity {
            growing += 2 * self.entries.capacity * MemoryLayout<Entry>.stride
        }
        if self.freeTimers.isEmpty, self.timers.count == self.timers.capacity {
            growing += 2 * self.timers.capacity * MemoryLayout<Timer>.stride
        }
        return self.bytes + growing
    }

    /// Returns the actual size of a `count`-byte heap allocation, including the allocator's header and rounding.
    private static func allocated(_ count: Int) -> Int { max((count + 8 + 15) & ~15, 32) }

    // MARK: Keys

    package mutating func expect(keyCount: Int) {
        guard self.entries.isEmpty else { return }
        self.index = KeyIndex(space: keyCount)
        self.entries.reserveCapacity(keyCount)
    }

    package func prefetch(_ key: StateKey) { self.index.prefetch(hash: key.words.slotHash) }

    package func prefetchEntry(of key: StateKey) {
        guard let number = self.index.find(hash: key.words.slotHash, where: { _ in true }) else { return }
        unsafe self.entries.withUnsafeBytes { bytes in
            guard let start = unsafe bytes.baseAddress?.advanced(by: number * MemoryLayout<Entry>.stride) else {
                return
            }
            unsafe weir_prefetch(start)
            unsafe weir_prefetch(start + MemoryLayout<Entry>.size - 1)
        }
    }

    package func fetch(_ key: StateKey) {}
    package func relieve() {}

    func find(_ key: StateKey) -> Int? {
        self.index.find(hash: key.words.slotHash) { number in
            let entry = self.entries[number]
            guard entry.key.a == key.words.a, entry.key.b == key.words.b else { return false }
            guard let mine = unsafe entry.longKey, let other = unsafe key.longKey else { return true }
            let count = key.words.count
            return unsafe Bytes.areEqual(
                Bytes(start: UnsafeRawPointer(mine).assumingMemoryBound(to: UInt8.self), count: count),
                Bytes(start: other.assumingMemoryBound(to: UInt8.self), count: count)
            )
        }
    }

    private mutating func findOrAdd(_ key: StateKey) -> Int {
        guard let known = self.find(key) else {
            let number = self.add(key, serial: self.nextSerial)
            self.nextSerial += 1
            self.note(number)
            return number
        }
        self.entries[known].isChanged = true
        self.note(known)
        guard self.entries[known].isGone else { return known }
        self.entries[known].isGone = false
        self.entries[known].isExpiring = false
        self.entries[known].isExpiryStored = false
        self.entries[known].serial = self.nextSerial
        self.nextSerial += 1
        self.goneCount -= 1
        return known
    }

    /// Adds an entry for a key that is not yet in the store, and returns the entry's index.
    mutating func add(_ key: StateKey, serial: Int64) -> Int {
        var longKey: UnsafeMutableRawPointer?
        if let bytes = unsafe key.longKey {
            let copy = UnsafeMutableRawPointer.allocate(byteCount: key.words.count, alignment: 8)
            unsafe copy.copyMemory(from: bytes, byteCount: key.words.count)
            unsafe longKey = unsafe copy
            self.heldBytes += Self.allocated(key.words.count)
            self.contentBytes += key.words.count
        }
        var entry = unsafe Entry(key: key.words, longKey: longKey, serial: serial)
        let number: Int
        if let free = self.freeEntries.popLast() {
            number = free
            entry.isNoted = self.entries[number].isNoted
            self.entries[number] = entry
        } else {
            number = self.entries.count
            self.entries.append(entry)
        }
        self.index.insert(number, hash: key.words.slotHash)
        return number
    }

    /// Removes an entry that has no state or timers, or makes it a tombstone if the key has a record on disk.
    private mutating func removeIfEmpty(_ number: Int) {
        self.entries[number].isChanged = true
        self.note(number)
        let entry = self.entries[number]
        guard unsafe entry.value == nil, entry.timerCount == 0, !entry.isGone else { return }
        guard entry.storedSerial == 0 else {
            self.entries[number].isGone = true
            self.goneCount += 1
            return
        }
        self.remove(number)
        self.tidyExpiries()
    }

    mutating func remove(_ number: Int) {
        self.free(number)
        self.removeTimers(of: number)
        let entry = self.entries[number]
        self.index.remove(number, hash: entry.key.slotHash)
        if entry.isHeld { self.noteRemoved(number) }
        if let longKey = unsafe entry.longKey {
            unsafe longKey.deallocate()
            self.heldBytes -= Self.allocated(entry.key.count)
            self.contentBytes -= entry.key.count
        }
        if entry.isGone { self.goneCount -= 1 }
        self.entries[number].isLive = false
        self.freeEntries.append(number)
    }

    /// Removes an entry's timers.
    ///
    /// Their stale heap items are left in place until they become due.
    private mutating func removeTimers(of number: Int) {
        var timer = self.entries[number].firstTimer
        while timer > 0 {
            self.freeTimers.append(timer - 1)
            timer = self.timers[timer - 1].next
        }
        self.entries[number].firstTimer = 0
        self.entries[number].lastTimer = 0
        self.entries[number].timerCount = 0
    }

    func key(_ number: Int) -> StateKey {
        let entry = self.entries[number]
        return unsafe StateKey(entry.key, longKey: entry.longKey.map { UnsafeRawPointer($0) })
    }

    // MARK: States

    package func state(of key: StateKey) -> StoredState? { self.find(key).flatMap { self.state($0) } }

    func state(_ number: Int) -> StoredState? {
        let entry = self.entries[number]
        guard let value = unsafe entry.value else { return nil }
        let start = unsafe UnsafeRawPointer(value).assumingMemoryBound(to: UInt8.self)
        return unsafe StoredState(
            value: Bytes(start: start, count: Int(entry.valueCount)),
            writtenAt: entry.writtenAt
        )
    }

    package mutating func setState(of key: StateKey, to value: Bytes, writtenAt: Int64) {
        let number = self.findOrAdd(key)
        self.setValue(of: number, to: value)
        self.wrote(number, at: writtenAt)
    }

    mutating func setValue(of number: Int, to value: Bytes) {
        self.reserve(value.count, of: number)
        if let target = unsafe self.entries[number].value {
            unsafe target.copyMemory(from: value.start, byteCount: value.count)
        }
        self.contentBytes += value.count - Int(self.entries[number].valueCount)
        self.entries[number].valueCount = Int32(value.count)
    }

    private mutating func wrote(_ number: Int, at writtenAt: Int64) {
        self.entries[number].writtenAt = writtenAt
        guard self.expiries != nil, !self.entries[number].isExpiring, !self.entries[number].isExpiryStored else {
            return
        }
        self.expire(number)
    }

    mutating func expire(_ number: Int) {
        self.entries[number].isExpiring = true
        self.expiries?.push(time: self.entries[number].writtenAt, number, self.entries[number].serial)
    }

    /// Reserves space for a value, reusing the existing allocation unless it is too small or far too large.
    private mutating func reserve(_ count: Int, of number: Int) {
        let entry = self.entries[number]
        let had = Int(entry.valueCapacity)
        let isFit = unsafe entry.value != nil && had >= count && had <= 4 * count + 64
        guard !isFit else { return }
        self.free(number)
        let capacity = unsafe max(count + (entry.value == nil ? 0 : count / 2), 8)
        unsafe self.entries[number].value = .allocate(byteCount: capacity, alignment: 8)
        self.entries[number].valueCapacity = Int32(capacity)
        self.heldBytes += Self.allocated(capacity)
    }

    package mutating func removeAll(of key: StateKey) {
        guard let number = self.find(key), !self.entries[number].isGone else { return }
        self.removeTimers(of: number)
        self.drop(number)
    }

    mutating func free(_ number: Int) {
        guard let value = unsafe self.entries[number].value else { return }
        unsafe value.deallocate()
        self.heldBytes -= Self.allocated(Int(self.entries[number].valueCapacity))
        self.contentBytes -= Int(self.entries[number].valueCount)
        unsafe self.entries[number].value = nil
        self.entries[number].valueCount = 0
        self.entries[number].valueCapacity = 0
    }

    package mutating func removeState(of key: StateKey) {
        guard let number = self.find(key) else { return }
        self.drop(number)
    }

    package mutating func dropSome(writtenUpTo time: Int64) -> Bool {
        for _ in 0..<Self.dropCount {
            guard let first = self.expiries?.first, first.time <= time else { return false }
            self.expiries?.removeFirst()
            let entry = self.entries[first.number]
            guard entry.isLive, entry.serial == first.serial else { continue }
            guard unsafe entry.value != nil else {
                self.entries[first.number].isExpiring = false
                continue
            }
            guard entry.writtenAt <= time else {
                self.expire(first.number)
                continue
            }
            self.entries[first.number].isExpiring = false
            self.drop(first.number)
        }
        return true
    }

    mutating func drop(_ number: Int) {
        self.free(number)
        self.removeIfEmpty(number)
    }

    /// Rebuilds the expiry heap if deleted keys have left too many stale items in it.
    mutating func tidyExpiries() {
        guard let count = self.expiries?.count, count > 2 * self.entryCount + Self.garbageAllowed else { return }
        var fresh = TimerHeap()
        for number in self.entries.indices where self.entries[number].isLive {
            guard self.entries[number].isExpiring else { continue }
            fresh.push(time: self.entries[number].writtenAt, number, self.entries[number].serial)
        }
        self.expiries = fresh
    }

    // MARK: Timers

    package mutating func addTimer(at time: Int64, of key: StateKey) {
        self.addTimer(at: time, of: self.findOrAdd(key))
    }

    mutating func addTimer(at time: Int64, of number: Int) {
        var before = 0
        var next = self.entries[number].firstTimer
        if let last = self.lastTime(of: self.entries[number]), last <= time {
            guard last < time else { return }
            before = self.entries[number].lastTimer
            next = 0
        }
        while next > 0, self.timers[next - 1].time < time {
            before = next
            next = self.timers[next - 1].next
        }
        if next > 0, self.timers[next - 1].time == time { return }
        let added = self.makeTimer(Timer(time: time, next: next)) + 1
        self.entries[number].timerCount += 1
        if next == 0 { self.entries[number].lastTimer = added }
        guard before == 0 else {
            self.timers[before - 1].next = added
            return
        }
        self.entries[number].firstTimer = added
        self.due.push(time: time, number, self.entries[number].serial)
        self.tidyDue()
    }

    private func lastTime(of entry: Entry) -> Int64? {
        entry.lastTimer == 0 ? nil : self.timers[entry.lastTimer - 1].time
    }

    private mutating func makeTimer(_ timer: Timer) -> Int {
        guard let free = self.freeTimers.popLast() else {
            self.timers.append(timer)
            return self.timers.count - 1
        }
        self.timers[free] = timer
        return free
    }

    package mutating func nextTimer(upTo time: Int64) -> KeyedTimer? {
        while let first = self.due.first, first.time <= time {
            let entry = self.entries[first.number]
            let isCurrent =
                entry.isLive && entry.serial == first.serial && entry.firstTimer > 0
                && self.timers[entry.firstTimer - 1].time == first.time
            if isCurrent { return KeyedTimer(key: self.key(first.number), time: first.time, number: first.number) }
            self.due.removeFirst()
        }
        return nil
    }

    package mutating func removeTimer(_ timer: KeyedTimer) {
        // An earlier timer may have been set in the meantime, so this one may no longer be first.
        var before = 0
        var current = self.entries[timer.number].firstTimer
        while current > 0, self.timers[current - 1].time != timer.time {
            before = current
            current = self.timers[current - 1].next
        }
        guard current > 0 else { return }
        let next = self.timers[current - 1].next
        self.freeTimers.append(current - 1)
        self.entries[timer.number].timerCount -= 1
        if next == 0 { self.entries[timer.number].lastTimer = before }
        if before > 0 {
            self.timers[before - 1].next = next
        } else {
            self.entries[timer.number].firstTimer = next
            let serial = self.entries[timer.number].serial
            if next > 0 { self.due.push(time: self.timers[next - 1].time, timer.number, serial) }
        }
        self.removeIfEmpty(timer.number)
    }

    package mutating func removeTimer(at time: Int64, of key: StateKey) {
        if let number = self.find(key) { self.removeTimer(KeyedTimer(key: key, time: time, number: number)) }
        self.tidyDue()
    }

    package func timerCount(of key: StateKey) -> Int {
        self.find(key).map { Int(self.entries[$0].timerCount) } ?? 0
    }

    /// Rebuilds the timer heap if it has accumulated too many stale items, which arise when a key's earliest timer
    /// changes.
    mutating func tidyDue() {
        guard self.due.count > 2 * (self.timers.count - self.freeTimers.count) + Self.garbageAllowed else { return }
        var fresh = TimerHeap()
        for number in self.entries.indices where self.entries[number].isLive {
            let first = self.entries[number].firstTimer
            guard first > 0 else { continue }
            fresh.push(time: self.timers[first - 1].time, number, self.entries[number].serial)
        }
        self.due = fresh
    }

    // MARK: Snapshots

    /// Returns the times of an entry's timers in ascending order.
    func times(_ number: Int) -> [Int64] {
        var times: [Int64] = []
        var next = self.entries[number].firstTimer
        while next > 0 {
            times.append(self.timers[next - 1].time)
            next = self.timers[next - 1].next
        }
        return times
    }
}
