internal import Columns

/// A cache in front of a ``GroupTable`` that finds a row's group by indexing an array, without hashing its keys.
///
/// It applies if each key is a boolean, an integer in a narrow range or a value with a dictionary code. Each key then
/// supplies a few bits of the index.
final class GroupCache {
    private static let indexBitsLimit = 20

    /// The number of batches that bypass the cache after their keys have proved too diverse.
    private static let pauseBatches = 32

    /// The number of entries that may be cleared for each row, which bounds the cost of changing ranges.
    private static let entriesPerRow = 16

    private let table: any GroupTable
    private let bitsLimit: Int
    private var fields: [Field]
    private var entries: Buffer?
    private var credit = 0
    private var pauseCount = 0

    init(_ table: any GroupTable, keyCount: Int, limitBytes: Int) {
        self.table = table
        self.bitsLimit = min(Int.bitWidth - 3 - limitBytes.leadingZeroBitCount, Self.indexBitsLimit)
        self.fields = Array(repeating: Field(), count: keyCount)
    }

    var byteCount: Int {
        self.fields.reduce(self.entries?.byteCount ?? 0) { $0 + $1.codes.byteCount + ($1.values?.byteCount ?? 0) }
    }

    /// Returns the same groups as ``GroupTable/groups(of:)``.
    func groups(of keys: ColumnBatch) -> Selection? {
        self.credit += Self.entriesPerRow * keys.count
        self.pauseCount -= 1
        guard !self.table.isAscending, self.pauseCount < 0 else { return self.table.groups(of: keys) }
        if keys.columns.count == 1, self.fields[0].usesCodes(of: keys.columns[0]) {
            return self.fields[0].codes.groups(of: keys.columns[0], in: self.table, bitsLimit: self.bitsLimit)
                ?? self.table.groups(of: keys)
        }
        guard let indexes = self.indexes(of: keys), let entries = self.entries else {
            return self.table.groups(of: keys)
        }
        return self.table.groups(of: keys, at: indexes, cachedIn: entries)
    }

    private func indexes(of keys: ColumnBatch) -> Buffer? {
        guard zip(self.fields, keys.columns).allSatisfy({ !$0.usesCodes(of: $1) || $1.codes != nil }) else {
            return nil
        }
        let indexes = Buffer(byteCount: 4 * keys.count, isZeroed: true)
        var bits = 0
        for (position, key) in keys.columns.enumerated() {
            guard let numbers = self.fields[position].numbers(of: key, bitsLimit: self.bitsLimit) else { return nil }
            if !self.fields[position].covers(numbers) {
                self.fields[position].widen(to: numbers)
                self.entries = nil
            }
            guard bits + self.fields[position].width <= self.bitsLimit else {
                let isSparse = self.fields[position].width > self.bitsLimit && key.codes != nil
                self.fields[position] = Field(isSparse: isSparse)
                (self.entries, self.pauseCount) = (nil, Self.pauseBatches)
                return nil
            }
            self.fields[position].add(numbers, to: indexes.cells(), shift: bits)
            bits += self.fields[position].width
        }
        if self.entries == nil, self.credit >= 1 << bits {
            self.credit -= 1 << bits
            self.entries = Buffer(byteCount: 4 << bits, isZeroed: true)
        }
        return indexes
    }
}

/// The bits that one key contributes to the index: its offset from `base`, and a NULL flag if one has been needed.
private struct Field {
    /// Whether an integer key is numbered through its dictionary, because its range is too wide.
    var isSparse = false
    var codes = CodeCache()

    /// The distinct values of a key with codes, whose positions stay valid when the dictionary changes.
    var values: (any GroupTable)?
    var base: Int64?
    var bits = 0
    var hasNulls = false

    var width: Int { self.bits + (self.hasNulls ? 1 : 0) }

    func usesCodes(of key: Column) -> Bool { self.isSparse || (key.storage != .int64 && key.storage != .byte) }

    mutating func numbers(of key: Column, bitsLimit: Int) -> Column? {
        guard self.usesCodes(of: key) else {
            guard key.storage == .byte else { return key.droppingUnusedNulls }
            let flags = key.flags
            return .computed(.int64, count: key.count, nulls: key.nulls) { Int64(flags[$0]) }
        }
        let values = self.values ?? makeGroupTable([key.storage])
        self.values = values
        guard let groups = self.codes.groups(of: key, in: values, bitsLimit: bitsLimit) else { return nil }
        defer { extendLifetime(groups) }
        let rows = groups.rows
        return .computed(.int64, count: key.count) { Int64(rows[$0]) }
    }

    func covers(_ numbers: Column) -> Bool {
        guard let base = self.base, self.hasNulls || numbers.nulls == nil else { return false }
        let values = numbers.int64s
        var union: Int64 = 0
        if let nulls = numbers.nullFlags {
            for row in 0..<numbers.count { union |= (values[row] &- base) & (Int64(nulls[row]) &- 1) }
        } else {
            for row in 0..<numbers.count { union |= values[row] &- base }
        }
        return UInt64(bitPattern: union) >> self.bits == 0
    }

    mutating func widen(to numbers: Column) {
        var (least, greatest) = (Int64.max, Int64.min)
        let (values, nulls) = (numbers.int64s, numbers.nullFlags)
        for row in 0..<numbers.count where nulls?[row] != 1 {
            (least, greatest) = (min(least, values[row]), max(greatest, values[row]))
        }
        self.hasNulls = self.hasNulls || nulls != nil
        guard least <= greatest else { return }
        // Rounding down leaves room for slightly smaller values, each of which would otherwise clear the cache.
        let base = min(least & (-1 << max(60 - (greatest &- least).leadingZeroBitCount, 0)), self.base ?? .max)
        self.base = base
        self.bits = max(self.bits, 64 - (greatest &- base).leadingZeroBitCount)
    }

    func add(_ numbers: Column, to indexes: Cells<UInt32>, shift: Int) {
        let (values, base, shift) = (numbers.int64s, self.base ?? 0, UInt32(shift))
        guard let nulls = numbers.nullFlags else {
            for row in 0..<numbers.count { indexes[row] |= UInt32(truncatingIfNeeded: values[row] &- base) &<< shift }
            return
        }
        let null = UInt32(1) << self.bits
        for row in 0..<numbers.count {
            indexes[row] |= (nulls[row] == 1 ? null : UInt32(truncatingIfNeeded: values[row] &- base)) &<< shift
        }
    }
}

/// The group of each entry of the current dictionary that a row has used.
private struct CodeCache {
    private var dictionary: ColumnDictionary?
    private var entries = Buffer(byteCount: 0)

    var byteCount: Int { self.entries.byteCount }

    mutating func groups(of key: Column, in table: any GroupTable, bitsLimit: Int) -> Selection? {
        guard let codes = key.codes, codes.dictionary.values.count <= 1 << bitsLimit else { return nil }
        if codes.dictionary !== self.dictionary {
            self.dictionary = codes.dictionary
            self.entries = Buffer(byteCount: 4 * codes.dictionary.values.count, isZeroed: true)
        }
        return table.groups(of: ColumnBatch([key], count: key.count), at: codes.buffer, cachedIn: self.entries)
    }
}

extension GroupTable {
    /// Looks up only one row for each index whose entry is still zero.
    ///
    /// Rows with equal indexes must have equal keys. An entry holds a group ID plus one.
    fileprivate func groups(of keys: ColumnBatch, at indexes: Buffer, cachedIn cache: Buffer) -> Selection {
        var result = Selection(capacity: keys.count)
        result.count = keys.count
        let (indexes, entries, groups) = (indexes.cells(UInt32.self), cache.cells(UInt32.self), result.rows)
        var union: UInt32 = 0
        for row in 0..<keys.count {
            groups[row] = entries[Int(indexes[row])] &- 1
            union |= groups[row]
        }
        guard union == .max else { return result }
        var missing = Selection(capacity: keys.count)
        let rows = missing.rows
        for row in 0..<keys.count where entries[Int(indexes[row])] == 0 {
            entries[Int(indexes[row])] = 1
            rows[missing.count] = UInt32(truncatingIfNeeded: row)
            missing.count &+= 1
        }
        let found = self.groups(of: keys.gathered(missing))
        defer { extendLifetime((found, missing)) }
        let numbers = found?.rows
        for index in 0..<missing.count { entries[Int(indexes[Int(rows[index])])] = (numbers?[index] ?? 0) &+ 1 }
        for row in 0..<keys.count { groups[row] = entries[Int(indexes[row])] &- 1 }
        return result
    }
}
