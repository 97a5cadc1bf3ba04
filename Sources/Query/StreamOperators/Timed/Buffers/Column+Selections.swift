internal import Columns

extension Column {
    /// Returns an `int64` column of computed values.
    @inline(__always) static func generated(count: Int, _ value: (Int) -> Int64) -> Column {
        let column = Column(.int64, count: count)
        let values = column.int64s
        for row in 0..<count { values[row] = value(row) }
        return column
    }

    /// Returns a column in which every row is NULL.
    static func missing(_ storage: Storage, count: Int) -> Column { Column(storage, repeating: .null, count: count) }

    /// The minimum and maximum of a non-empty `int64` column.
    var bounds: ClosedRange<Int64> {
        let values = self.int64s
        var (least, greatest) = (values[0], values[0])
        for row in 0..<self.count { (least, greatest) = (min(least, values[row]), max(greatest, values[row])) }
        return least...greatest
    }

    /// Groups row indexes by value, for a column of small non-negative integers.
    ///
    /// The groups, and the rows within each group, are in ascending order.
    func rowsByValue(below limit: Int) -> [(value: Int, rows: Selection)] {
        let (counts, order) = (Buffer(byteCount: 8 * limit, isZeroed: true), Buffer(byteCount: 4 * self.count))
        defer { extendLifetime((counts, order)) }
        let (values, offsets, rows) = (self.int64s, counts.cells(Int.self), order.cells(UInt32.self))
        for row in 0..<self.count { offsets[Int(values[row])] &+= 1 }
        var total = 0
        for value in 0..<limit { (offsets[value], total) = (total, total &+ offsets[value]) }
        for row in 0..<self.count {
            let value = Int(values[row])
            rows[offsets[value]] = UInt32(truncatingIfNeeded: row)
            offsets[value] &+= 1
        }
        var (parts, start) = ([(value: Int, rows: Selection)](), 0)
        for value in 0..<limit where offsets[value] > start {
            var part = Selection(capacity: offsets[value] - start)
            part.count = offsets[value] - start
            let entries = part.rows
            for index in 0..<part.count { entries[index] = rows[start &+ index] }
            parts.append((value, part))
            start = offsets[value]
        }
        return parts
    }
}

extension Selection {
    /// Creates a selection of the rows in `0..<count` that satisfy a condition.
    @inline(__always) init(_ count: Int, where condition: (Int) -> Bool) {
        self.init(capacity: count)
        let rows = self.rows
        var selected = 0
        for row in 0..<count {
            rows[selected] = UInt32(truncatingIfNeeded: row)
            selected &+= condition(row) ? 1 : 0
        }
        self.count = selected
    }

    /// Appends a row index.
    ///
    /// The selection must have spare capacity.
    @inline(__always) mutating func push(_ row: Int) {
        self.rows[self.count] = UInt32(truncatingIfNeeded: row)
        self.count &+= 1
    }
}

extension ColumnBatch {
    /// Returns the selected rows, without copying if all rows are selected.
    ///
    /// The selection must be strictly ascending.
    func keeping(_ rows: Selection) -> ColumnBatch { rows.count == self.count ? self : self.gathered(rows) }

    /// Returns the columns in a range of positions.
    func selecting(_ positions: Range<Int>) -> ColumnBatch {
        ColumnBatch(Array(self.columns[positions]), count: self.count)
    }

    /// Returns the batch with additional columns.
    func adding(_ columns: [Column]) -> ColumnBatch { ColumnBatch(self.columns + columns, count: self.count) }

    /// The rows as batches of at most ``rowLimit`` rows.
    var limitedParts: [ColumnBatch] {
        stride(from: 0, to: self.count, by: Self.rowLimit).map { self[$0..<Swift.min($0 + Self.rowLimit, self.count)] }
    }
}
