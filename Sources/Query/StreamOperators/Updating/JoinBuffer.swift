internal import Columns
internal import StreamQuery

/// The net changes of one input of a join since the last flush, in the order of their first appearance.
///
/// A row that is updated many times leaves only the retraction of its old version and its last version.
struct JoinBuffer {
    /// The number of batches that bypass the buffer after a large one in which few changes cancelled.
    private static var bypassLimit: Int { 16 }

    private let codec: RowCodec
    private var rows = KeyTable()
    private var weights: [Int64] = []
    private var addedCount = 0
    private var bypassCount = 0
    /// The next row to return.
    private var position = 0

    init(_ types: [SQLType]) { self.codec = RowCodec(types) }

    var contentBytes: Int { self.rows.contentBytes + 8 * self.weights.count }

    /// Buffers a batch, or returns false if the caller should process it immediately.
    mutating func add(_ batch: ChangeBatch) throws(QueryError) -> Bool {
        let changes = batch.weights?.int64s
        defer { extendLifetime(batch) }
        if self.weights.isEmpty {
            guard let changes, !batch.rows.columns.isEmpty, (0..<batch.count).contains(where: { changes[$0] < 0 })
            else { return false }
            guard self.bypassCount == 0 else {
                self.bypassCount -= 1
                return false
            }
        }
        let encoded = self.codec.encode(batch.rows)
        defer { extendLifetime(encoded) }
        for row in 0..<batch.count {
            let number = self.rows.number(of: encoded[row], hash: encoded[row].transientHash)
            if number == self.weights.count { self.weights.append(0) }
            self.weights[number] = try self.weights[number].plus(changes?[row] ?? 1)
        }
        self.addedCount += batch.count
        return true
    }

    /// Removes and returns the next changes, or returns nil if the buffer is empty.
    mutating func next() throws(QueryError) -> ChangeBatch? {
        var (rows, weights) = (ByteRows(), [Int64]())
        while self.position < self.weights.count, weights.count < ColumnBatch.rowLimit,
            rows.contentBytes < PendingChanges.stepBytesLimit
        {
            if self.weights[self.position] != 0 {
                rows.append(self.rows[self.position])
                weights.append(self.weights[self.position])
            }
            self.position += 1
        }
        guard weights.isEmpty else { return ChangeBatch(try self.codec.decode(rows).columns, weights: weights) }
        guard self.addedCount > 0 else { return nil }
        if self.addedCount >= ColumnBatch.rowLimit, 8 * self.weights.count > 7 * self.addedCount {
            self.bypassCount = Self.bypassLimit
        }
        self.rows.removeAll()
        (self.weights, self.addedCount, self.position) = ([], 0, 0)
        return nil
    }
}
