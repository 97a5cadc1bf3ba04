internal import Columns
internal import RowState

/// A per-group multiset of values, together with the changes that have not been written to the state store yet.
///
/// Each entry key is the two-byte multiset ID followed by the value, so values are stored in sorted order. The entry's
/// value is the multiplicity.
struct ValueMultiset {
    static var numberBytes: Int { 2 }
    static var numberLimit: Int { 65_535 }

    let codec: RowCodec

    /// The lower and upper bounds of the multiset's entry keys, which are its ID and its ID plus one.
    private let bounds: Buffer
    private var changes = ValueChanges()
    private var encoded = ByteRows()

    init(number: Int, _ codec: RowCodec) {
        self.codec = codec
        self.bounds = Buffer(copying: [number >> 8, number, (number + 1) >> 8, number + 1].map { UInt8($0 & 255) })
    }

    var byteCount: Int { self.changes.byteCount }
    var lowerBound: Bytes { self.bounds.bytes[0..<2] }
    var upperBound: Bytes { self.bounds.bytes[2..<4] }

    /// Buffers a value for each input row, skipping rows in which the column at index `presence` is NULL.
    mutating func add(_ columns: [Column], presence: Int = 0, _ input: GroupInput) {
        var (batch, input) = (ColumnBatch(columns, count: input.count), input)
        if let nulls = columns[presence].nullFlags {
            var present = Selection(capacity: batch.count)
            for row in 0..<batch.count {
                present.rows[present.count] = UInt32(truncatingIfNeeded: row)
                present.count &+= Int(nulls[row] ^ 1)
            }
            batch = batch.gathered(present)
            (input.groups, input.weights) = (input.groups.selecting(present), input.weights?.gathered(present))
        }
        self.encoded.removeAll()
        self.codec.append(batch, to: &self.encoded)
        self.changes.add(self.encoded, groups: input.groups, groupCount: input.groupCount, weights: input.weights)
    }

    /// Writes a group's buffered changes to the state store under the given key prefix, and returns whether there were
    /// any.
    ///
    /// `toggled` is called with 1 for each value that is newly present, and with -1 for each value that is no longer
    /// present.
    mutating func store(
        _ group: Int,
        of chunk: GroupChunk,
        prefix: Bytes? = nil,
        toggled: (Bytes, Int64) -> Void = { _, _ in }
    ) throws(QueryError) -> Bool {
        let prefix = prefix ?? self.lowerBound
        return try self.changes.store(group, in: chunk.state, chunk.key(group), prefix: prefix, toggled: toggled)
    }

    mutating func reset() { self.changes.removeAll() }
}
