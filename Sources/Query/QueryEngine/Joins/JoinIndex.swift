internal import Columns

/// An index from each distinct join key to the first build row with that key.
///
/// Rows are inserted in reverse, so that each chain of duplicates is in build order.
///
/// A search loads from the index in one loop and selects rows in another. In a combined loop, the address of each store
/// would depend on a load that may miss the cache, and some processors then delay all later loads.
enum JoinIndex: Sendable {
    case empty
    /// The index for a join without keys, in which all rows form one chain.
    case all
    case direct(DirectIndex)
    case ranked(RankedIndex)
    case hashed(HashedIndex)

    init(_ keys: [Column], matchesNull: [Bool], chains: inout JoinChains) {
        let count = chains.rowCount
        guard count > 0, !keys.isEmpty else {
            for row in 0..<max(count - 1, 0) { chains.link(row, to: UInt32(row + 1)) }
            self = count > 0 ? .all : .empty
            return
        }
        guard keys.count == 1, keys[0].storage == .int64, !matchesNull[0] else {
            self = .hashed(HashedIndex(keys, matchesNull: matchesNull, chains: &chains))
            return
        }
        var range = KeyRange()
        range.include(keys[0])
        if range.isEmpty {
            self = .empty
        } else if range.span <= 2 * count + 4_096 {
            self = .direct(DirectIndex(keys[0], range, chains: &chains))
        } else if range.span <= 64 * count + 262_144 {
            self = .ranked(RankedIndex(keys[0], range, chains: &chains))
        } else {
            self = .hashed(HashedIndex(keys, matchesNull: matchesNull, chains: &chains))
        }
    }

    /// Looks up a batch of probe keys, and pairs each matching probe row with its first matching build row.
    func find(_ keys: [Column], count: Int) -> RowPairs {
        var pairs = RowPairs(capacity: count)
        switch self {
        case .empty: break
        case .all:
            let (probe, build) = (pairs.probe.rows, pairs.build.rows)
            for row in 0..<count { (probe[row], build[row]) = (UInt32(truncatingIfNeeded: row), 0) }
            pairs.count = count
        case .direct(let index):
            index.find(keys[0], into: &pairs)
            pairs.removeProbeRows(flagged: keys[0].nulls)
        case .ranked(let index):
            index.find(keys[0], into: &pairs)
            pairs.removeProbeRows(flagged: keys[0].nulls)
        case .hashed(let index): index.find(keys, into: &pairs)
        }
        return pairs
    }
}

/// A direct-addressed index for dense `int64` keys, with one array entry for every value in the key range.
struct DirectIndex: Sendable {
    private let range: KeyRange

    /// The first build row for each key offset, plus a final empty entry that all out-of-range keys map to.
    private let firsts: Buffer

    init(_ key: Column, _ range: KeyRange, chains: inout JoinChains) {
        self.range = range
        self.firsts = Buffer(noRows: Int(range.span) + 2)
        let (keys, nulls, firsts) = (key.int64s, key.nullFlags, self.firsts.cells(UInt32.self))
        for row in (0..<key.count).reversed() where nulls?[row] != 1 {
            let offset = Int(truncatingIfNeeded: range.offset(of: keys[row]))
            chains.link(row, to: firsts[offset])
            firsts[offset] = UInt32(truncatingIfNeeded: row)
        }
    }

    func find(_ key: Column, into pairs: inout RowPairs) {
        let (keys, firsts, range) = (key.int64s, self.firsts.cells(UInt32.self), self.range)
        let (probe, build, outside) = (pairs.probe.rows, pairs.build.rows, range.span + 1)
        for row in 0..<key.count {
            build[row] = firsts[Int(truncatingIfNeeded: min(range.offset(of: keys[row]), outside))]
            probe[row] = UInt32(truncatingIfNeeded: row)
        }
        pairs.count = key.count
        pairs.removeMisses()
    }
}

/// A bitmap index for sparse `int64` keys, in which the rank of a key's bit gives the position of its entry.
///
/// It needs two bits for each value in the range, so it stays in the cache even when a hash table would not.
struct RankedIndex: Sendable {
    private let range: KeyRange

    /// One word for every 32 key offsets, with their presence bits in the low half and the number of preceding set bits
    /// in the high half.
    private let words: Buffer
    private let firsts: Buffer

    init(_ key: Column, _ range: KeyRange, chains: inout JoinChains) {
        self.range = range
        self.words = Buffer(byteCount: 8 * (Int((range.span + 1) / 32) + 1), isZeroed: true)
        let (keys, nulls, words) = (key.int64s, key.nullFlags, self.words.cells(UInt64.self))
        for row in 0..<key.count where nulls?[row] != 1 {
            let offset = range.offset(of: keys[row])
            words[Int(truncatingIfNeeded: offset &>> 5)] |= 1 &<< (offset & 31)
        }
        var total: UInt64 = 0
        for index in 0..<words.count {
            let bits = words[index]
            words[index] = bits | total &<< 32
            total &+= UInt64(truncatingIfNeeded: bits.nonzeroBitCount)
        }
        self.firsts = Buffer(noRows: Int(total))
        let firsts = self.firsts.cells(UInt32.self)
        for row in (0..<key.count).reversed() where nulls?[row] != 1 {
            let rank = Self.rank(of: range.offset(of: keys[row]), in: words)
            chains.link(row, to: firsts[rank])
            firsts[rank] = UInt32(truncatingIfNeeded: row)
        }
    }

    @inline(__always) private static func rank(of offset: UInt64, in words: Cells<UInt64>) -> Int {
        let word = words[Int(truncatingIfNeeded: offset &>> 5)]
        let earlier = UInt32(truncatingIfNeeded: word & ((1 &<< (offset & 31)) &- 1))
        return Int(truncatingIfNeeded: word &>> 32) &+ earlier.nonzeroBitCount
    }

    func find(_ key: Column, into pairs: inout RowPairs) {
        let (keys, words, range) = (key.int64s, self.words.cells(UInt64.self), self.range)
        let (probe, build, outside) = (pairs.probe.rows, pairs.build.rows, range.span + 1)
        for row in 0..<key.count {
            let offset = min(range.offset(of: keys[row]), outside)
            probe[row] = UInt32(truncatingIfNeeded: words[Int(truncatingIfNeeded: offset &>> 5)] &>> (offset & 31)) & 1
        }
        let count = probe.replaceFlagsWithRows(count: key.count)
        let firsts = self.firsts.cells(UInt32.self)
        for index in 0..<count {
            build[index] = firsts[Self.rank(of: range.offset(of: keys[Int(probe[index])]), in: words)]
        }
        pairs.count = count
    }
}

/// A linear-probing hash table for keys of any type, with a load factor of at most one half.
struct HashedIndex: Sendable {
    /// The hash seed, which differs from all partitioning seeds.
    private static let seed: UInt64 = 1

    /// The number of rows whose slots are loaded together, so that their cache misses overlap.
    private static let groupRows = 256

    /// The number of keys up to which their text is expected to stay in the cache.
    private static let cachedRowLimit = 8_192

    private let keys: [Column]
    private let matchesNull: [Bool]

    /// The slots, each holding the low half of a key's hash and the index of its first row plus one.
    ///
    /// An empty slot is zero.
    private let slots: Buffer

    /// An 8-bit filter per slot, with a bit set for each key that hashes to that slot.
    ///
    /// It rejects most missing keys without probing.
    private let summaries: Buffer

    init(_ keys: [Column], matchesNull: [Bool], chains: inout JoinChains) {
        let count = chains.rowCount
        self.keys = keys
        self.matchesNull = matchesNull
        // A small table uses a lower load factor, so that most searches end at their first slot.
        self.summaries = Buffer(byteCount: 2 * count + min(6 * count, 8_192), isZeroed: true)
        self.slots = Buffer(byteCount: 8 * self.summaries.byteCount, isZeroed: true)
        let comparison = KeyComparison(keys, keys, matchesNull: matchesNull)
        for start in stride(from: 0, to: count, by: ColumnBatch.rowLimit).reversed() {
            let part = keys.map { $0[start..<min(start + ColumnBatch.rowLimit, count)] }
            let hashes = RowHashes(of: part, count: part[0].count, seed: Self.seed)
            self.insert(hashes, from: start, skipping: self.unmatchable(part), comparison, &chains)
        }
    }

    /// Returns flags for the rows that cannot match because one of their keys is NULL.
    private func unmatchable(_ keys: [Column]) -> Buffer? {
        Column.nulls(inAnyOf: keys.indices.filter { !self.matchesNull[$0] }.map { keys[$0] })
    }

    @inline(__always) private static func home(of hash: UInt64, in slots: Cells<UInt64>) -> Int {
        Int(truncatingIfNeeded: ((hash &>> 32) &* UInt64(truncatingIfNeeded: slots.count)) &>> 32)
    }

    @inline(__always) private static func bit(of hash: UInt64) -> UInt8 { 1 &<< UInt8(truncatingIfNeeded: hash &>> 29) }

    /// Probes from `start` and returns the first slot that is empty or has a matching hash tag.
    @inline(__always) private static func seek(_ hash: UInt64, from start: Int, in slots: Cells<UInt64>) -> Int {
        var slot = start
        while true {
            if slot == slots.count { slot = 0 }
            if slots[slot] == 0 || slots[slot] &>> 32 == hash & 0xFFFF_FFFF { return slot }
            slot &+= 1
        }
    }

    /// Returns the build row stored in a slot, or `Selection.noRow` if the slot is empty.
    @inline(__always) private static func row(of entry: UInt64) -> UInt32 { UInt32(truncatingIfNeeded: entry) &- 1 }

    /// Returns the slot that contains the row's key, or the empty slot where the key should be inserted.
    private static func slot(of row: Int, _ hash: UInt64, _ slots: Cells<UInt64>, _ keys: KeyComparison) -> Int {
        var slot = self.seek(hash, from: self.home(of: hash, in: slots), in: slots)
        while slots[slot] != 0, !keys.isEqual(row, Int(self.row(of: slots[slot]))) {
            slot = self.seek(hash, from: slot &+ 1, in: slots)
        }
        return slot
    }

    private func insert(
        _ hashes: RowHashes,
        from start: Int,
        skipping nulls: Buffer?,
        _ comparison: KeyComparison,
        _ chains: inout JoinChains
    ) {
        let (values, slots, flags) = (hashes.values, self.slots.cells(UInt64.self), nulls?.cells(UInt8.self))
        let scratch = Buffer(byteCount: 8 * Self.groupRows)
        let (loaded, summaries) = (scratch.cells(UInt64.self), self.summaries.cells(UInt8.self))
        for first in stride(from: 0, to: values.count, by: Self.groupRows).reversed() {
            let group = first..<min(first + Self.groupRows, values.count)
            for index in group {
                let home = Self.home(of: values[index], in: slots)
                loaded[index &- first] = slots[home]
                summaries[home] |= Self.bit(of: values[index])
            }
            for index in group.reversed() where flags?[index] != 1 {
                let (row, hash) = (start &+ index, values[index])
                var slot = Self.seek(hash, from: Self.home(of: hash, in: slots), in: slots)
                if slots[slot] != 0 { slot = Self.slot(of: row, hash, slots, comparison) }
                chains.link(row, to: Self.row(of: slots[slot]))
                slots[slot] = hash &<< 32 | UInt64(truncatingIfNeeded: row &+ 1)
            }
        }
        withExtendedLifetime(scratch) {}
    }

    func find(_ keys: [Column], into pairs: inout RowPairs) {
        let hashes = RowHashes(of: keys, count: keys[0].count, seed: Self.seed)
        let (values, summaries, probe) = (hashes.values, self.summaries.cells(UInt8.self), pairs.probe.rows)
        let slots = self.slots.cells(UInt64.self)
        for row in 0..<values.count {
            probe[row] = summaries[Self.home(of: values[row], in: slots)] & Self.bit(of: values[row]) == 0 ? 0 : 1
        }
        pairs.count = probe.replaceFlagsWithRows(count: values.count)
        pairs.removeProbeRows(flagged: self.unmatchable(keys))
        self.seek(hashes, &pairs)
        self.verify(keys, hashes, &pairs)
    }

    /// Finds the first build row with a matching hash tag for each probe row, and drops probe rows that have none.
    private func seek(_ hashes: RowHashes, _ pairs: inout RowPairs) {
        let (values, slots) = (hashes.values, self.slots.cells(UInt64.self))
        let (probe, build) = (pairs.probe.rows, pairs.build.rows)
        let displaced = Selection(capacity: pairs.count)
        let positions = displaced.rows
        for index in 0..<pairs.count {
            let hash = values[Int(probe[index])]
            let entry = slots[Self.home(of: hash, in: slots)]
            build[index] = Self.row(of: entry)
            positions[index] = entry &>> 32 == hash & 0xFFFF_FFFF ? 0 : 1
        }
        for index in 0..<positions.replaceFlagsWithRows(count: pairs.count) {
            let position = Int(positions[index])
            let hash = values[Int(probe[position])]
            build[position] = Self.row(of: slots[Self.seek(hash, from: Self.home(of: hash, in: slots) &+ 1, in: slots)])
        }
        withExtendedLifetime(displaced) {}
        pairs.removeMisses()
    }

    /// Compares the actual keys of candidate pairs, and repeats the search for those that were tag collisions.
    private func verify(_ keys: [Column], _ hashes: RowHashes, _ pairs: inout RowPairs) {
        let (probe, build, slots) = (pairs.probe.rows, pairs.build.rows, self.slots.cells(UInt64.self))
        if !self.matchesNull.contains(true), keys.allSatisfy({ $0.storage == .int64 }) {
            var difference: Int64 = 0
            for (key, own) in zip(keys, self.keys) {
                let (left, right) = (key.int64s, own.int64s)
                for index in 0..<pairs.count { difference |= left[Int(probe[index])] ^ right[Int(build[index])] }
            }
            if difference == 0 { return }
        }
        for own in self.keys where own.storage == .bytes && own.count > Self.cachedRowLimit {
            Self.prefetch(own.texts, build, count: pairs.count)
        }
        let comparison = KeyComparison(keys, self.keys, matchesNull: self.matchesNull)
        for index in 0..<pairs.count where !comparison.isEqual(Int(probe[index]), Int(build[index])) {
            let row = Int(probe[index])
            build[index] = Self.row(of: slots[Self.slot(of: row, hashes.values[row], slots, comparison)])
        }
        pairs.removeMisses()
    }

    /// Loads the views and then the text of some keys, so that their cache misses overlap.
    private static func prefetch(_ texts: Cells<TextView>, _ rows: Cells<UInt32>, count: Int) {
        var checksum: UInt64 = 0
        for index in 0..<count { checksum ^= texts[Int(rows[index])].head }
        for index in 0..<count {
            let bytes = texts.bytes(at: Int(rows[index]))
            checksum ^= bytes.word(at: 0) ^ bytes.word(at: bytes.count)
        }
        Self.consume(checksum)
    }

    /// Keeps the optimiser from removing the loads of a value.
    @inline(never) @_optimize(none) private static func consume(_ value: UInt64) {}
}

extension Cells where Element == UInt32 {
    /// Converts 0/1 flags in place to the indexes of the set flags, and returns their count.
    func replaceFlagsWithRows(count: Int) -> Int {
        var (row, selected) = (0, 0)
        // Loading four flags before storing their rows shortens the chain of dependent instructions.
        while row &+ 4 <= count {
            let (first, second, third, fourth) = (self[row], self[row &+ 1], self[row &+ 2], self[row &+ 3])
            let number = UInt32(truncatingIfNeeded: row)
            self[selected] = number
            self[selected &+ Int(first)] = number &+ 1
            self[selected &+ Int(first &+ second)] = number &+ 2
            self[selected &+ Int(first &+ second &+ third)] = number &+ 3
            selected &+= Int(first &+ second &+ third &+ fourth)
            row &+= 4
        }
        for row in row..<count where self[row] == 1 {
            self[selected] = UInt32(truncatingIfNeeded: row)
            selected &+= 1
        }
        return selected
    }
}

extension RowPairs {
    /// Removes the pairs whose build row is `Selection.noRow`.
    mutating func removeMisses() {
        let (probe, build) = (self.probe.rows, self.build.rows)
        var count = 0
        while count < self.count, build[count] != Selection.noRow { count &+= 1 }
        for index in count..<self.count {
            let (row, first) = (probe[index], build[index])
            (probe[count], build[count]) = (row, first)
            count &+= first == Selection.noRow ? 0 : 1
        }
        self.count = count
    }

    /// Removes the pairs whose probe row is flagged.
    mutating func removeProbeRows(flagged buffer: Buffer?) {
        guard let flags = buffer?.cells(UInt8.self) else { return }
        let (probe, build) = (self.probe.rows, self.build.rows)
        var count = 0
        for index in 0..<self.count {
            let row = probe[index]
            probe[count] = row
            build[count] = build[index]
            count &+= Int(flags[Int(row)] ^ 1)
        }
        self.count = count
    }
}
