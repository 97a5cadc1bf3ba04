/// The disk tier of a ``TieredStateStore``, which stores keyed state and timers in a key-value table.
///
/// | table key                    | value                                                                               |
/// | ---------------------------- | ----------------------------------------------------------------------------------- |
/// | 1, ``ColdKey``               | i64 serial; u8 flags: 1 has a state, 2 is in the expiry queue, 4 has timers;        |
/// |                              | i64 write time of the state; u32 number of timers, i64 each; the state              |
/// | 2, time of the first timer   | ``ColdKey``; see ``ColdQueue``                                                      |
/// | 3, write time                | ``ColdKey``, for states that can expire                                             |
/// | 4, number                    | a chunk of ``ColdChanges``                                                          |
///
/// Queue entries are not removed when a key changes. Instead, each is checked against the key's record when it is due,
/// and ignored if it is stale. A key with timers has an entry at the time of its first timer. A key whose state can
/// expire has an entry at or before its write time.
final class ColdStates {
    static let keyMark: UInt8 = 1

    let table: any ColdTable
    var timers = ColdQueue(mark: 2)
    var expiries = ColdQueue(mark: 3)

    /// The number of keys stored on disk.
    private(set) var keyCount = 0
    /// The size of these keys in a full snapshot.
    private(set) var encodedBytes = 0
    private(set) var spills = StateSpills()
    private(set) var metrics: (memoryBytes: Int, storedBytes: Int64) = (0, 0)

    private let expires: Bool
    private var filter: ColdFilter

    /// The writes since the last snapshot, or nil if changes are not being tracked.
    private var changes: ColdChanges?
    private var key = ByteBuffer()
    private var value = ByteBuffer()

    /// The number of bytes that are batched before a commit.
    private static let batchBytes = 1 << 20

    /// The maximum capacity that a buffer retains after holding a large state.
    private static let bufferBytesLimit = 1 << 20

    /// Creates the disk tier.
    ///
    /// `filterBytes` is the size of the Bloom filter that avoids disk lookups for absent keys.
    init(_ table: any ColdTable, expires: Bool, filterBytes: Int) {
        self.table = table
        self.expires = expires
        self.filter = ColdFilter(bytes: filterBytes)
    }

    /// The memory use in bytes.
    var memoryBytes: Int { self.metrics.memoryBytes + self.filter.bytes }

    private func setKey(_ key: StateKey) {
        self.key.removeAll(capacityLimit: Self.bufferBytesLimit)
        self.key.append(Self.keyMark)
        ColdKey.append(key, to: &self.key)
    }

    // MARK: Reading

    /// Returns the stored record for the given key, or nil if there is none.
    ///
    /// The record is valid until the next call.
    func record(of key: StateKey) throws(SpillError) -> ColdRecord? {
        guard self.filter.mayContain(key.words.hash) else { return nil }
        self.setKey(key)
        self.value.removeAll(capacityLimit: Self.bufferBytesLimit)
        guard try self.table.read(self.key.bytes, into: &self.value) else { return nil }
        return try ColdRecord(self.value.bytes)
    }

    // MARK: Writing

    /// Adds the given entry from the memory tier to the next write batch, if the entry has changed.
    ///
    /// - Returns: Whether the key is now in the expiry queue.
    func put(_ number: Int, of upper: borrowing MemoryStateStore) throws(SpillError) -> Bool {
        let entry = upper.entries[number]
        guard entry.isChanged else { return entry.isExpiryStored }
        let key = upper.key(number)
        guard !entry.isGone else {
            self.remove(key, storedBytes: Int(entry.storedBytes))
            try self.commitIfLarge()
            return false
        }
        let state = upper.state(number)
        let times = upper.times(number)
        let isQueued = entry.isExpiryStored || (self.expires && state != nil)
        let record = ColdRecord(serial: entry.serial, state: state, times: times, isExpiryStored: isQueued)
        self.put(record, of: key, storedBytes: Int(entry.storedBytes))
        if entry.storedSerial == 0 {
            self.keyCount += 1
            self.filter.insert(key.words.hash)
        }
        if let state, isQueued, !entry.isExpiryStored { self.expire(key, entry.serial, writtenAt: state.writtenAt) }
        if let first = times.first {
            let place = ColdQueue.Place(time: first, serial: entry.serial)
            self.timers.add(place, of: self.key.bytes.slice(1, self.key.count), to: self.table)
        }
        try self.commitIfLarge()
        return isQueued
    }

    /// Replaces the stored record, which has `storedBytes` in a snapshot, for a key that is not in the memory tier.
    func put(_ record: ColdRecord, of key: StateKey, storedBytes: Int) {
        self.encodedBytes += ProcessSnapshot.byteCount(key, record.state, timerCount: record.times.count) - storedBytes
        self.setKey(key)
        self.value.removeAll(capacityLimit: Self.bufferBytesLimit)
        record.append(to: &self.value)
        self.table.put(self.key.bytes, self.value.bytes)
        self.changes?.append(key, record.state, record.times, to: self.table)
    }

    func remove(_ key: StateKey, storedBytes: Int) {
        self.encodedBytes -= storedBytes
        self.setKey(key)
        self.table.remove(self.key.bytes)
        self.keyCount -= 1
        self.changes?.appendRemoval(of: key, to: self.table)
    }

    func expire(_ key: StateKey, _ serial: Int64, writtenAt: Int64) {
        self.setKey(key)
        let place = ColdQueue.Place(time: writtenAt, serial: serial)
        self.expiries.add(place, of: self.key.bytes.slice(1, self.key.count), to: self.table)
    }

    private func commitIfLarge() throws(SpillError) {
        if self.table.gatheredBytes >= Self.batchBytes { try self.commit() }
    }

    func commit() throws(SpillError) {
        self.spills.bytes += Int64(self.table.gatheredBytes)
        try self.table.commit()
    }

    /// Commits the pending writes at the end of an eviction round.
    func endRound() throws(SpillError) {
        if let count = self.changes?.keyCount, count > self.mostChanges {
            self.changes?.removeAll(from: self.table)
            self.changes = nil
        }
        try self.commit()
        self.spills.tables += 1
        self.metrics = self.table.metrics
    }

    // MARK: Checkpoints

    /// The number of changes at which an incremental snapshot is no longer cheaper than a full one.
    private var mostChanges: Int { max(self.keyCount / 2, Self.changesAllowed) }
    private static let changesAllowed = 1_024

    /// Starts tracking changes from this point.
    func noteChanges() throws(SpillError) {
        self.changes?.removeAll(from: self.table)
        self.changes = ColdChanges()
        try self.commit()
    }

    /// Returns the changes since the last snapshot.
    ///
    /// - Returns: Nil if changes were not tracked or there were too many.
    func freezeChanges() throws(SpillError) -> FrozenChanges? {
        guard let changes = self.changes else { return nil }
        let content = try changes.freeze(self.table) { () throws(SpillError) in try self.commit() }
        try self.noteChanges()
        return FrozenChanges(content: content, keyCount: changes.keyCount, byteCount: changes.byteCount)
    }

    /// Returns the next keys of a sweep, whose cursor is a key of the table.
    ///
    /// The keys are read twice, because they need not fit in memory.
    func freezeStretch(_ byteCount: Int, from cursor: [UInt8]) throws(SpillError) -> FrozenStretch {
        let snapshot = try self.table.makeSnapshot()
        var range = ColdRange(first: cursor.isEmpty ? [Self.keyMark] : cursor, end: [Self.keyMark + 1])
        let keys = try snapshot.makeCursor(range)
        var (keyCount, foundBytes) = (0, 0)
        while !keys.isAtEnd, foundBytes < byteCount {
            let (key, record) = (try ColdKey.key(keys.key.slice(1, keys.key.count)), try ColdRecord(keys.value))
            foundBytes += ProcessSnapshot.byteCount(key, record.state, timerCount: record.times.count)
            keyCount += 1
            try keys.advance()
        }
        if !keys.isAtEnd { range.end = keys.key.array }
        let content = FrozenKeys(snapshot: snapshot, content: .changes, first: range.first, end: range.end)
        let frozen = FrozenChanges(content: content, keyCount: keyCount, byteCount: foundBytes)
        return FrozenStretch(keys: frozen, next: keys.isAtEnd ? nil : range.end)
    }
}

/// The on-disk encoding of a key: one byte that is 1 for text and 0 otherwise, followed by the key's bytes.
enum ColdKey {
    static func append(_ key: StateKey, to buffer: inout ByteBuffer) {
        buffer.append(key.words.isText ? 1 : 0)
        key.appendBytes(to: &buffer)
    }

    /// Decodes a key, which points into `bytes`.
    static func key(_ bytes: Bytes) throws(SpillError) -> StateKey {
        guard bytes.count > 0, bytes[0] <= 1 else { throw .unreadableState("a key has an invalid tag") }
        let start = unsafe UnsafeRawPointer(bytes.start + 1)
        let words = unsafe KeyWords(start, count: bytes.count - 1, isText: bytes[0] == 1)
        return unsafe StateKey(words, longKey: words.isLong ? start : nil)
    }
}

/// The on-disk record of a key's state and timers.
struct ColdRecord {
    let serial: Int64
    let state: StoredState?
    let times: [Int64]
    let isExpiryStored: Bool

    private enum Flag {
        static let state: UInt8 = 1
        static let expiry: UInt8 = 2
        static let timers: UInt8 = 4
    }

    init(serial: Int64, state: StoredState?, times: [Int64], isExpiryStored: Bool) {
        self.serial = serial
        self.state = state
        self.times = times
        self.isExpiryStored = isExpiryStored
    }

    init(_ bytes: Bytes) throws(SpillError) {
        do {
            var reader = StateReader(bytes)
            self.serial = try reader.number(Int64.self)
            let flags = try reader.number(UInt8.self)
            let writtenAt = flags & Flag.state == 0 ? nil : try reader.number(Int64.self)
            var times: [Int64] = []
            if flags & Flag.timers != 0 {
                let count = try reader.number(UInt32.self)
                guard count <= ProcessLimits.timers else { throw ValueDecodingError.impossible(offset: reader.offset) }
                for _ in 0..<count { times.append(try reader.number(Int64.self)) }
            }
            let value = bytes.slice(reader.offset, bytes.count)
            self.state = writtenAt.map { StoredState(value: value, writtenAt: $0) }
            self.times = times
            self.isExpiryStored = flags & Flag.expiry != 0
        } catch {
            throw .unreadableState("\(error)")
        }
    }

    func append(to buffer: inout ByteBuffer) {
        var flags: UInt8 = self.isExpiryStored ? Flag.expiry : 0
        if self.state != nil { flags |= Flag.state }
        if !self.times.isEmpty { flags |= Flag.timers }
        buffer.append(littleEndian: self.serial)
        buffer.append(flags)
        if let state = self.state { buffer.append(littleEndian: state.writtenAt) }
        if !self.times.isEmpty {
            buffer.append(littleEndian: UInt32(self.times.count))
            for time in self.times { buffer.append(littleEndian: time) }
        }
        if let state = self.state { buffer.append(state.value) }
    }
}

extension SpillError {
    static func unreadableState(_ what: String) -> SpillError {
        SpillError(
            .corrupt,
            "cannot read keyed state back from disk: \(what); check the disk and run the job again"
        )
    }
}

/// A snapshot of the on-disk states and timers, which the checkpoint writer encodes.
struct FrozenKeys: FrozenState {
    let snapshot: any ColdSnapshot
    var content = ProcessSnapshot.Content.everything
    var first = [ColdStates.keyMark]
    var end = [ColdStates.keyMark + 1]

    func encode(_ write: ([UInt8]) throws -> Void) throws {
        var writer = ProcessSnapshotWriter(self.content)
        let cursor = try self.snapshot.makeCursor(ColdRange(first: self.first, end: self.end))
        while !cursor.isAtEnd {
            let key = try ColdKey.key(cursor.key.slice(1, cursor.key.count))
            let record = try ColdRecord(cursor.value)
            try writer.append(key, record.state, record.times, write)
            try cursor.advance()
        }
        try writer.end(write)
    }
}
