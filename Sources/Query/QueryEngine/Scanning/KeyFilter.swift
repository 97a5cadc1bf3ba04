package import Columns
internal import Expressions

/// A filter built from the keys of a join's build side, which lets a scan drop non-matching rows before
/// decoding them.
///
/// It is an exact bitmap if the range of the keys is small enough, and a blocked Bloom filter otherwise. Text keys
/// are represented by their hashes.
package final class KeyFilter: Sendable {
    /// The size up to which a bitmap is used even if a Bloom filter would be smaller.
    private static let smallBitmapBytes: UInt64 = 1 << 20

    let range: KeyRange

    /// Whether ``range`` is that of hashes, and so cannot be compared with a column's statistics.
    let isHashed: Bool
    private let isExact: Bool
    private let words: Buffer
    private let reservation: Reservation

    /// Creates a filter from one key column, or returns nil if the pool does not have enough memory.
    package init?(_ rows: HeldRows, key: Int, _ context: OperatorContext) throws(QueryError) {
        self.isHashed = rows.storages[key] == .bytes
        guard rows.storages[key] == .int64 || rows.storages[key] == .bytes, rows.rowCount <= JoinTable.rowLimit else {
            return nil
        }
        let bloomWords = rows.rowCount / 4 + 1
        var range = KeyRange()
        try rows.forEach { batch throws(QueryError) in
            try context.checkCancellation()
            range.include(Self.integers(batch.columns[key]))
            return true
        }
        // The bitmap has one extra bit, which is always clear and represents all out-of-range keys.
        let bitmapWords = range.isEmpty ? 1 : range.span / 64 + 2
        let smallWords = min(Self.smallBitmapBytes / 8, 1_024 * UInt64(rows.rowCount + 1))
        self.isExact = bitmapWords <= max(smallWords, 4 * UInt64(bloomWords))
        let byteCount = 8 * (self.isExact ? Int(bitmapWords) : bloomWords)
        guard let reservation = Reservation(byteCount, from: context.memory) else { return nil }
        self.reservation = reservation
        self.range = range
        self.words = Buffer(byteCount: byteCount, isZeroed: true)
        try rows.forEach { batch throws(QueryError) in
            try context.checkCancellation()
            self.insert(Self.integers(batch.columns[key]))
            return true
        }
    }

    private static func integers(_ keys: Column) -> Column {
        guard keys.storage == .bytes else { return keys }
        return Column(
            .int64,
            count: keys.count,
            values: RowHashes(of: [keys], count: keys.count).buffer,
            nulls: keys.nulls
        )
    }

    /// Returns the Bloom filter position of a key: a word index and a mask of four bits.
    @inline(__always) private static func bits(of key: Int64, wordCount: Int) -> (word: Int, mask: UInt64) {
        let hash = RowHashes.mix(0x1319_8A2E_0370_7344, UInt64(bitPattern: key))
        let word = ((hash &>> 32) &* UInt64(truncatingIfNeeded: wordCount)) &>> 32
        let one: UInt64 = 1
        let low = one &<< (hash &>> 8) | one &<< (hash &>> 14)
        let high = one &<< (hash &>> 20) | one &<< (hash &>> 26)
        return (Int(truncatingIfNeeded: word), low | high)
    }

    private func insert(_ column: Column) {
        let (keys, nulls, words, range) = (column.int64s, column.nullFlags, self.words.cells(UInt64.self), self.range)
        for row in 0..<column.count where nulls?[row] != 1 {
            if self.isExact {
                let offset = range.offset(of: keys[row])
                words[Int(truncatingIfNeeded: offset &>> 6)] |= 1 &<< offset
            } else {
                let (word, mask) = Self.bits(of: keys[row], wordCount: words.count)
                words[word] |= mask
            }
        }
    }

    /// Returns the rows whose value may match a key.
    ///
    /// The result may include false positives.
    func select(_ column: Column) -> Selection {
        guard column.storage == .int64 else { return self.select(Self.integers(column)) }
        guard !self.range.isEmpty else { return Selection(capacity: 0) }
        if self.isExact { return column.rows(in: self.words, lower: self.range.lower, outside: self.range.span + 1) }
        var selection = Selection(capacity: column.count)
        let (keys, words, rows) = (column.int64s, self.words.cells(UInt64.self), selection.rows)
        for row in 0..<column.count {
            let (word, mask) = Self.bits(of: keys[row], wordCount: words.count)
            rows[row] = words[word] & mask == mask ? 1 : 0
        }
        selection.count = rows.replaceFlagsWithRows(count: column.count)
        return selection
    }
}
