internal import CKernels
package import Columns

/// Comparisons of keys with the semantics of `GROUP BY`: NULL equals NULL, `0.0` equals `-0.0`, and all NaNs are equal.
enum RowComparison {
    /// Compares two selections of values pairwise, and sets a flag for each pair that differs.
    static func markDifferences(
        _ left: Column,
        _ leftRows: Selection,
        _ right: Column,
        _ rightRows: Selection,
        in flags: Cells<UInt8>
    ) {
        let (these, those, count) = (leftRows.rows, rightRows.rows, leftRows.count)
        func mark<Element>(_ left: Cells<Element>, _ right: Cells<Element>, _ areEqual: (Element, Element) -> Bool) {
            for index in 0..<count {
                flags[index] |= areEqual(left[Int(these[index])], right[Int(those[index])]) ? 0 : 1
            }
        }
        switch left.storage {
        case .byte: mark(left.flags, right.flags, ==)
        case .int64: mark(left.int64s, right.int64s, ==)
        case .int128: mark(left.int128s, right.int128s, ==)
        case .double: mark(left.doubles, right.doubles) { $0 == $1 || ($0.isNaN && $1.isNaN) }
        case .bytes where right.count > Self.cachedRowLimit:
            Self.markScattered(left.texts, these, right.texts, those, count: count, in: flags)
        case .bytes: mark(left.texts, right.texts) { $0.equals($1) }
        }
        guard left.nulls != nil || right.nulls != nil else { return }
        let (leftNulls, rightNulls) = (left.nullFlags, right.nullFlags)
        for index in 0..<count {
            flags[index] |= (leftNulls?[Int(these[index])] ?? 0) ^ (rightNulls?[Int(those[index])] ?? 0)
        }
    }

    /// The number of rows up to which a column is expected to stay in the cache.
    private static var cachedRowLimit: Int { 4_096 }

    /// Compares text, while it loads the views and then the text of later rows on the right.
    private static func markScattered(
        _ left: Cells<TextView>,
        _ these: Cells<UInt32>,
        _ right: Cells<TextView>,
        _ those: Cells<UInt32>,
        count: Int,
        in flags: Cells<UInt8>
    ) {
        for index in 0..<count {
            unsafe weir_prefetch(right.base + Int(those[min(index &+ 24, count &- 1)]))
            let later: Bytes = right.bytes(at: Int(those[min(index &+ 12, count &- 1)]))
            unsafe weir_prefetch(later.base)
            unsafe weir_prefetch(later.base + later.count)
            flags[index] |= left[Int(these[index])].equals(right[Int(those[index])]) ? 0 : 1
        }
    }
}

/// A detector of key changes between consecutive rows.
package struct KeyChanges {
    private var last: [Column]?

    package init() {}

    /// Returns a boolean column that is true for each row whose keys have changed, and for the first row of the
    /// sequence.
    package mutating func next(_ keys: ColumnBatch) -> Column {
        let changes = Column(.byte, count: keys.count, values: Buffer(byteCount: keys.count, isZeroed: true))
        let (first, rows, earlier) = (
            Selection(range: 0..<1), Selection(range: 0..<keys.count), Selection(range: -1..<keys.count - 1)
        )
        earlier.rows[0] = 0
        for (index, key) in keys.columns.enumerated() {
            RowComparison.markDifferences(key, rows, key, earlier, in: changes.flags)
            if let last = self.last { RowComparison.markDifferences(key, first, last[index], first, in: changes.flags) }
        }
        if self.last == nil { changes.flags[0] = 1 }
        self.last = keys[keys.count - 1..<keys.count].columns
        return changes
    }
}
