package import Columns

/// A hash table that maps distinct grouping keys to consecutive group IDs, starting at zero.
package protocol GroupTable: AnyObject {
    var count: Int { get }
    var byteCount: Int { get }

    /// Whether the keys have arrived in ascending order, so that the table has not had to hash them.
    var isAscending: Bool { get }

    /// The grouping keys, ordered by group ID.
    var keys: ColumnBatch { get }

    /// Returns the group ID of each row, inserting new groups as needed.
    ///
    /// Returns nil if there are no grouping keys, in which case all rows are in group 0.
    func groups(of keys: ColumnBatch) -> Selection?

    /// Returns whether a batch would end the ascending order of the table's keys, and seems to contain only new keys.
    ///
    /// That happens if the splits of sorted data are read out of order.
    func isOtherSortedRun(_ keys: ColumnBatch) -> Bool
}

extension GroupTable {
    package func isOtherSortedRun(_ keys: ColumnBatch) -> Bool { false }
}

/// Returns an empty group table of the most efficient kind for the given key storage types.
package func makeGroupTable(_ storages: [Storage]) -> any GroupTable {
    guard !storages.isEmpty else { return SingleGroupTable() }
    return storages == [.int64] ? IntegerGroupTable() : HashGroupTable(storages)
}

/// The group table for a global aggregation, which has no keys and only one group.
private final class SingleGroupTable: GroupTable {
    private(set) var count = 0
    var byteCount: Int { 0 }
    var isAscending: Bool { true }
    var keys: ColumnBatch { ColumnBatch([], count: self.count) }

    func groups(of keys: ColumnBatch) -> Selection? {
        self.count = 1
        return nil
    }
}

/// The slots of a hash table with linear probing, which is at most half full.
///
/// Each slot holds a tag (the high half of the hash) in its high bits, and the group ID plus one in its low bits. The
/// slot index is also derived from the tag, so the table can grow without rehashing its keys.
private struct GroupSlots {
    /// The hash seed.
    ///
    /// It differs from all partitioning seeds, because the keys of one partition would otherwise fill only part of the
    /// table.
    static let seed: UInt64 = 0x5851_F42D_4C95_7F2D
    static let tagMask: UInt64 = 0xFFFF_FFFF_0000_0000

    /// The size above which the slots are assumed not to fit in the CPU cache.
    private static let cachedBytesLimit = 256 << 10

    private(set) var buffer = Buffer(byteCount: 16, isZeroed: true)
    private(set) var shift: UInt64 = 63

    /// A checksum of the prefetching loads, which keeps the compiler from removing them.
    private var prefetched: UInt64 = 0

    var cells: Cells<UInt64> { self.buffer.cells() }

    mutating func reserve(_ groupCount: Int) {
        guard 2 * groupCount > self.cells.count else { return }
        let (previous, bits) = (self.buffer, Int.bitWidth - (2 * groupCount - 1).leadingZeroBitCount)
        defer { extendLifetime(previous) }
        self.buffer = Buffer(byteCount: 8 << bits, isZeroed: true)
        self.shift = UInt64(64 - bits)
        let entries = previous.cells(UInt64.self)
        for index in 0..<entries.count where entries[index] != 0 { self.insert(entries[index]) }
    }

    @inline(__always) func insert(_ entry: UInt64) {
        let slots = self.cells
        var position = Int(truncatingIfNeeded: entry &>> self.shift)
        while slots[position] != 0 { position = (position &+ 1) & (slots.count &- 1) }
        slots[position] = entry
    }

    /// Prefetches the first slot for each hash, in a branch-free loop so that the cache misses overlap.
    mutating func prefetch(_ hashes: Cells<UInt64>) {
        guard self.buffer.byteCount > Self.cachedBytesLimit else { return }
        let (slots, shift) = (self.cells, self.shift)
        var checksum: UInt64 = 0
        for row in 0..<hashes.count { checksum ^= slots[Int(truncatingIfNeeded: hashes[row] &>> shift)] }
        self.prefetched ^= checksum
    }
}

/// A group table for keys of any type, which finds candidates by hash tag and then compares the keys column by column.
private final class HashGroupTable: GroupTable {
    private var builder: BatchBuilder
    private var slots = GroupSlots()
    private let allRows = Selection(range: 0..<ColumnBatch.rowLimit)

    init(_ storages: [Storage]) {
        self.builder = BatchBuilder(storages)
    }

    var count: Int { self.builder.count }
    var byteCount: Int { self.builder.byteCount + self.slots.buffer.byteCount }
    var keys: ColumnBatch { self.builder.batch }
    var isAscending: Bool { false }

    func groups(of keys: ColumnBatch) -> Selection? {
        self.slots.reserve(self.count + keys.count)
        let hashes = RowHashes(of: keys.columns, count: keys.count, seed: GroupSlots.seed, isStable: false)
        defer { extendLifetime(hashes) }
        let values = hashes.values
        for (index, key) in keys.columns.enumerated() {
            // NULL and zero hash alike, and grouping sets produce many keys that differ only in their NULL columns.
            guard let nulls = key.nullFlags else { continue }
            let salt = RowHashes.mix(GroupSlots.seed, UInt64(index))
            for row in 0..<keys.count { values[row] &+= UInt64(nulls[row]) &* salt }
        }
        self.slots.prefetch(values)
        var pending = self.allRows
        pending.count = keys.count
        let positions = Selection(capacity: keys.count)
        let known = self.count
        let groups = self.candidates(for: pending, of: keys, values, positions, resumes: false)
        guard self.count - known < keys.count else { return groups }
        pending = self.mismatches(pending, of: keys, groups)
        while pending.count > 0 {
            let candidates = self.candidates(for: pending, of: keys, values, positions, resumes: true)
            for index in 0..<pending.count { groups.rows[Int(pending.rows[index])] = candidates.rows[index] }
            pending = self.mismatches(pending, of: keys, candidates)
        }
        return groups
    }

    /// Returns, for each pending row, the next group with a matching tag, or a new group if there is none.
    private func candidates(
        for pending: Selection,
        of keys: ColumnBatch,
        _ hashes: Cells<UInt64>,
        _ lastPositions: Selection,
        resumes: Bool
    ) -> Selection {
        var (result, added) = (Selection(capacity: pending.count), Selection(capacity: pending.count))
        let (slots, shift, first) = (self.slots.cells, self.slots.shift, self.count)
        let (rows, positions, groups, addedRows) = (pending.rows, lastPositions.rows, result.rows, added.rows)
        let mask = slots.count - 1
        for index in 0..<pending.count {
            let row = Int(rows[index])
            let tag = hashes[row] & GroupSlots.tagMask
            var position = resumes ? (Int(positions[row]) &+ 1) & mask : Int(truncatingIfNeeded: tag &>> shift)
            while slots[position] & GroupSlots.tagMask != tag, slots[position] != 0 {
                position = (position &+ 1) & mask
            }
            if slots[position] == 0 {
                addedRows[added.count] = rows[index]
                added.count &+= 1
                slots[position] = tag | UInt64(truncatingIfNeeded: first &+ added.count)
            }
            positions[row] = UInt32(truncatingIfNeeded: position)
            groups[index] = UInt32(truncatingIfNeeded: slots[position]) &- 1
        }
        if added.count > 0 { self.builder.append(keys, added) }
        result.count = pending.count
        return result
    }

    private func mismatches(_ pending: Selection, of keys: ColumnBatch, _ candidates: Selection) -> Selection {
        let differences = Column(.byte, count: pending.count, values: Buffer(byteCount: pending.count, isZeroed: true))
        for (key, stored) in zip(keys.columns, self.keys.columns) {
            RowComparison.markDifferences(key, pending, stored, candidates, in: differences.flags)
        }
        return differences.isAnyTrue ? pending.selecting(Selection(whereTrue: differences)) : Selection(capacity: 0)
    }
}

/// A group table for a single 64-bit key.
///
/// It looks up each run of equal keys once, and needs no hash slots as long as the keys are in ascending order.
private final class IntegerGroupTable: GroupTable {
    private var stored = GrowingCells<Int64>()
    private var slots = GroupSlots()
    private(set) var isAscending = true
    private var nullGroup: Int?

    var count: Int { self.stored.count }
    var byteCount: Int { self.stored.buffer.byteCount + self.slots.buffer.byteCount }

    var keys: ColumnBatch {
        var column = Column(.int64, count: self.count, values: self.stored.buffer)
        if let group = self.nullGroup {
            column.nulls = Buffer(byteCount: self.count, isZeroed: true)
            column.nullFlags?[group] = 1
        }
        return ColumnBatch([column], count: self.count)
    }

    func groups(of keys: ColumnBatch) -> Selection? {
        let key = keys.columns[0].droppingUnusedNulls
        self.stored.reserve(self.count + key.count + 1)
        if self.isAscending {
            if key.nulls == nil, let groups = self.appendAscending(key) { return groups }
            self.buildSlots()
        }
        guard key.nulls == nil else { return self.find(key) }
        var (runs, heads) = (Selection(capacity: key.count), Column(.int64, count: key.count))
        let (values, run, head) = (key.int64s, runs.rows, heads.int64s)
        var (last, previous) = (0, values[0])
        for row in 0..<key.count {
            last &+= values[row] == previous ? 0 : 1
            previous = values[row]
            head[last] = previous
            run[row] = UInt32(truncatingIfNeeded: last)
        }
        (runs.count, heads.count) = (key.count, last + 1)
        return heads.count == key.count ? self.find(key) : self.find(heads).selecting(runs)
    }

    func isOtherSortedRun(_ keys: ColumnBatch) -> Bool {
        let (values, stored, sampleCount) = (keys.columns[0].int64s, self.stored.cells, 8)
        guard self.isAscending, self.count > 0, values[0] < stored[self.count - 1] else { return false }
        // The first and the last key are not sampled, because adjacent splits may share them.
        return (1...sampleCount).allSatisfy { sample in
            let key = values[sample * keys.count / (sampleCount + 1)]
            var (low, high) = (0, self.count - 1)
            while low < high {
                let middle = (low + high) / 2
                if stored[middle] < key { low = middle + 1 } else { high = middle }
            }
            return stored[low] != key
        }
    }

    /// Assigns group IDs on the fast path for ascending keys, or returns nil if the keys are out of order.
    private func appendAscending(_ key: Column) -> Selection? {
        var result = Selection(capacity: key.count)
        let (values, stored, groups) = (key.int64s, self.stored.cells, result.rows)
        var last = max(self.count - 1, 0)
        var previous = self.count == 0 ? values[0] : stored[last]
        for row in 0..<key.count {
            let value = values[row]
            guard value >= previous else { return nil }
            last &+= value == previous ? 0 : 1
            stored[last] = value
            groups[row] = UInt32(truncatingIfNeeded: last)
            previous = value
        }
        self.stored.count = last + 1
        result.count = key.count
        return result
    }

    private func buildSlots() {
        self.isAscending = false
        self.slots.reserve(self.count + ColumnBatch.rowLimit)
        let (slots, stored) = (self.slots, self.stored.cells)
        for group in 0..<self.count { slots.insert(Self.tag(stored[group]) | UInt64(group + 1)) }
    }

    @inline(__always) private static func tag(_ key: Int64) -> UInt64 {
        RowHashes.mix(GroupSlots.seed, UInt64(bitPattern: key)) & GroupSlots.tagMask
    }

    private func find(_ key: Column) -> Selection {
        self.slots.reserve(self.count + key.count)
        var result = Selection(capacity: key.count)
        let hashes = Buffer(byteCount: key.count * 8)
        defer { extendLifetime(hashes) }
        let (values, nulls, tags, groups) = (key.int64s, key.nullFlags, hashes.cells(UInt64.self), result.rows)
        for row in 0..<key.count { tags[row] = Self.tag(values[row]) }
        self.slots.prefetch(tags)
        if nulls != nil, self.nullGroup == nil {
            self.nullGroup = self.count
            self.stored.resize(self.count + 1)
        }
        let (slots, shift, stored) = (self.slots.cells, self.slots.shift, self.stored.cells)
        let nullGroup = UInt32(self.nullGroup ?? 0)
        var count = self.count
        for row in 0..<key.count {
            guard nulls?[row] != 1 else {
                groups[row] = nullGroup
                continue
            }
            var position = Int(truncatingIfNeeded: tags[row] &>> shift)
            while true {
                let entry = slots[position]
                if entry == 0 {
                    stored[count] = values[row]
                    count &+= 1
                    slots[position] = tags[row] | UInt64(truncatingIfNeeded: count)
                    break
                }
                let group = Int(UInt32(truncatingIfNeeded: entry)) &- 1
                if entry & GroupSlots.tagMask == tags[row], stored[group] == values[row] { break }
                position = (position &+ 1) & (slots.count &- 1)
            }
            groups[row] = UInt32(truncatingIfNeeded: slots[position]) &- 1
        }
        self.stored.count = count
        result.count = key.count
        return result
    }
}
