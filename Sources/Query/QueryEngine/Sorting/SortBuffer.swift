package import Columns

/// The columns of the rows to sort, and the positions of the sort keys among them.
package struct SortSchema {
    var storages: [Storage]

    /// The positions of the keys, from the most significant to the least.
    var keys: [Int]
    var orders: [KeyOrder]

    package init(storages: [Storage], keys: [Int], orders: [KeyOrder]) {
        self.storages = storages
        self.keys = keys
        self.orders = orders
    }

    func encodedKeys(of batch: ColumnBatch) -> Column {
        KeyEncoding.encode(self.keys.map { batch.columns[$0] }, self.orders, count: batch.count)
    }
}

/// Rows in memory that are waiting to be sorted.
///
/// For a top-N sort, the buffer periodically discards all but the first N rows, and rejects new rows that sort after
/// them.
struct SortBuffer {
    /// The number of rows at which the buffer is full, regardless of its memory limit.
    private static let rowLimit = 1 << 30

    /// The minimum number of surplus rows for which it is worth sorting the buffer in order to discard them.
    private static let surplusMinimum = 256

    private let schema: SortSchema
    private let limit: Int
    private let allowanceBytes: Int
    private let fixedRowBytes: Int
    private let capacity: Int
    private var rows: BatchBuilder
    private var textBytes = 0
    private var boundary: SortBoundary?

    init(_ schema: SortSchema, limit: Int?, allowanceBytes: Int, expectedCount: Int = 0) {
        self.schema = schema
        self.limit = limit ?? .max
        self.allowanceBytes = allowanceBytes
        self.fixedRowBytes = schema.storages.reduce(0) { $0 + $1.width + 1 }
        // Allocating the final size at once avoids copies, and pages that are never written cost nothing.
        let fitting = min(allowanceBytes / (self.fixedRowBytes + RadixSort.rowBytes), Self.rowLimit)
        self.capacity = limit == nil ? min(expectedCount, fitting + ColumnBatch.rowLimit) : 0
        self.rows = BatchBuilder(schema.storages, capacity: self.capacity)
    }

    var count: Int { self.rows.count }

    /// The size of the rows in bytes, excluding the sort's working memory.
    var contentBytes: Int { self.count * self.fixedRowBytes + self.textBytes }

    var isFull: Bool {
        self.contentBytes + self.count * RadixSort.rowBytes > self.allowanceBytes || self.count >= Self.rowLimit
    }

    mutating func append(_ batch: ColumnBatch) {
        guard self.limit > 0 else { return }
        var batch = batch
        if let boundary = self.boundary {
            let selection = boundary.rowsBefore(in: batch)
            guard selection.count > 0 else { return }
            if selection.count < batch.count { batch = batch.gathered(selection) }
        }
        self.store(batch)
        let surplus = self.count - self.limit
        guard surplus >= max(self.limit, Self.surplusMinimum) || (surplus > self.limit / 4 && self.isFull) else {
            return
        }
        let sorted = self.removeSorted()
        self.store(sorted.rows.gathered(sorted.order))
    }

    /// Empties the buffer, and returns its rows together with their sorted order, truncated to the limit.
    mutating func removeSorted() -> (rows: ColumnBatch, order: Selection) {
        let rows = self.rows.batch
        let keys = self.schema.keys.map { rows.columns[$0] }
        let order = RadixSort.order(keys, self.schema.orders, count: rows.count, limit: self.limit)
        if order.count == self.limit, order.count > 0, !keys.isEmpty {
            self.boundary = SortBoundary(self.schema, rows, row: Int(order.rows[order.count - 1]))
        }
        self.rows = BatchBuilder(self.schema.storages)
        self.textBytes = 0
        return (rows, order)
    }

    private mutating func store(_ batch: ColumnBatch) {
        if self.count == 0 { self.rows = BatchBuilder(self.schema.storages, capacity: self.capacity) }
        self.rows.append(batch)
        self.textBytes += batch.columns.reduce(0) { $0 + $1.outOfLineByteCount }
    }
}

/// The cut-off row of a top-N sort.
///
/// A new row is needed only if it sorts before this one.
private struct SortBoundary {
    private let schema: SortSchema
    private let encoded: Column

    /// The NULL marker and first word of the leading sort key, used to reject most rows without encoding their keys.
    private let marker: UInt8
    private let word: UInt64

    init(_ schema: SortSchema, _ rows: ColumnBatch, row: Int) {
        let last = rows[row..<row + 1]
        let key = last.columns[schema.keys[0]]
        let words = Self.firstWords(of: key, schema.orders[0])
        defer { extendLifetime(words) }
        self.schema = schema
        self.encoded = schema.encodedKeys(of: last)
        self.marker = key.isNull(0) ? schema.orders[0].nullMarker : 1
        self.word = words.cells(SortEntry.self)[0].word
    }

    func rowsBefore(in batch: ColumnBatch) -> Selection {
        let key = batch.columns[self.schema.keys[0]]
        let words = Self.firstWords(of: key, self.schema.orders[0])
        defer { extendLifetime(words) }
        var selection = Selection(capacity: batch.count)
        let (entries, nulls, rows) = (words.cells(SortEntry.self), key.nullFlags, selection.rows)
        let nullMarker = self.schema.orders[0].nullMarker
        var count = 0
        for row in 0..<batch.count {
            let marker = nulls?[row] == 1 ? nullMarker : 1
            rows[count] = UInt32(truncatingIfNeeded: row)
            count &+= (marker == self.marker ? entries[row].word <= self.word : marker < self.marker) ? 1 : 0
        }
        selection.count = count
        guard count > 0 else { return selection }
        let keys = self.schema.keys.map { batch.columns[$0].gathered(selection) }
        let encoded = KeyEncoding.encode(keys, self.schema.orders, count: count)
        defer { extendLifetime(encoded) }
        let (candidates, boundary) = (encoded.texts, self.encoded.texts[0])
        selection.count = 0
        for index in 0..<count where candidates[index].sortsBefore(boundary) {
            rows[selection.count] = rows[index]
            selection.count &+= 1
        }
        return selection
    }

    private static func firstWords(of key: Column, _ order: KeyOrder) -> Buffer {
        let buffer = Buffer(byteCount: key.count * MemoryLayout<SortEntry>.stride)
        let entries = buffer.cells(SortEntry.self)
        for row in 0..<key.count { entries[row].row = UInt32(truncatingIfNeeded: row) }
        SortWords(key, order).load(part: 0, into: entries, 0..<key.count)
        return buffer
    }
}
