internal import JobPlan

/// A table of records by key, which is built once and then read by all subtasks of a process.
///
/// An entry consists of a 4-byte key length, a 4-byte record length, and then the key and record as encoded by
/// ``ValueCodec``. An entry with an empty record marks a removed key. A slot holds the entry's position plus one in its
/// upper bits, and 16 bits of the key's hash in its lower bits. A free slot is 0.
// SAFETY: nothing changes after `init`.
@safe
package final class LookupTable: @unchecked Sendable {
    private let entries: ByteBuffer
    private let slots: [UInt64]
    private let spelledNumbers: SpelledNumbers
    package let recordCount: Int

    /// The distributed map that backs this table, or nil if the table uses its own entries.
    let live: (any LiveTable)?

    /// The source of the layers that replace this table's entries while a stream runs.
    package let follower: (any TableFollower)?

    /// Whether each record is a list of ``RowVersions``.
    package let hasVersions: Bool

    static let headerBytes = 8
    static let tagBits: UInt64 = 16

    init(
        entries: consuming ByteBuffer,
        slots: [UInt64],
        recordCount: Int,
        hasVersions: Bool = false,
        live: (any LiveTable)? = nil,
        follower: (any TableFollower)? = nil
    ) {
        (self.live, self.follower, self.hasVersions) = (live, follower, hasVersions)
        self.spelledNumbers = SpelledNumbers(entries: entries.bytes, of: slots)
        self.entries = entries
        self.slots = slots
        self.recordCount = recordCount
    }

    package convenience init(_ live: any LiveTable) {
        self.init(entries: ByteBuffer(), slots: [], recordCount: 0, live: live)
    }

    package convenience init(following follower: any TableFollower, hasVersions: Bool) {
        self.init(entries: ByteBuffer(), slots: [], recordCount: 0, hasVersions: hasVersions, follower: follower)
    }

    package var byteCount: Int { self.entries.count + self.slots.count * MemoryLayout<UInt64>.stride }

    /// Returns the encoded record for a key encoded by ``ValueCodec/encodeKey(_:into:)``.
    ///
    /// The result is valid for the lifetime of the table.
    func record(of key: Bytes) -> Bytes? {
        guard let position = Self.find(key, in: self.slots, self.entries.bytes) else { return nil }
        let record = LookupEntry(self.entries.bytes, at: position).record
        return record.count == 0 ? nil : record
    }

    /// Returns the entry of an encoded key, whose record is empty if the key has been removed.
    func entry(of key: Bytes) -> LookupEntry? {
        Self.find(key, in: self.slots, self.entries.bytes).map { LookupEntry(self.entries.bytes, at: $0) }
    }

    /// Returns the entry whose key is a non-canonical string form of the given number, such as `07` for 7.
    ///
    /// `key` is the encoded number.
    func entry(ofSpelledNumber key: Bytes) -> LookupEntry? {
        self.spelledNumbers.position(of: key, in: self.entries.bytes).map { LookupEntry(self.entries.bytes, at: $0) }
    }

    func forEachEntry<Failure: Error>(_ body: (LookupEntry) throws(Failure) -> Void) throws(Failure) {
        for slot in self.slots where slot != 0 {
            try body(LookupEntry(self.entries.bytes, at: Int(slot >> Self.tagBits) - 1))
        }
    }

    /// Returns the position of a key's entry.
    static func find(_ key: Bytes, in slots: [UInt64], _ entries: Bytes) -> Int? {
        guard !slots.isEmpty else { return nil }
        let hash = ValueCodec.hash(key)
        let mask = slots.count - 1
        var slot = Int(truncatingIfNeeded: hash) & mask
        while slots[slot] != 0 {
            if slots[slot] & (1 << Self.tagBits - 1) == hash >> (64 - Self.tagBits) {
                let position = Int(slots[slot] >> Self.tagBits) - 1
                if Bytes.areEqual(LookupEntry(entries, at: position).key, key) { return position }
            }
            slot = (slot + 1) & mask
        }
        return nil
    }
}

/// A view of an entry in memory.
struct LookupEntry {
    let key: Bytes
    let record: Bytes

    init(_ entries: Bytes, at position: Int) {
        let start = unsafe UnsafeRawPointer(entries.start + position)
        let keyCount = Int(unsafe start.loadUnaligned(as: UInt32.self).littleEndian)
        let recordCount = Int(unsafe (start + 4).loadUnaligned(as: UInt32.self).littleEndian)
        let keyStart = position + LookupTable.headerBytes
        self.key = entries.slice(keyStart, keyStart + keyCount)
        self.record = entries.slice(keyStart + keyCount, keyStart + keyCount + recordCount)
    }
}
