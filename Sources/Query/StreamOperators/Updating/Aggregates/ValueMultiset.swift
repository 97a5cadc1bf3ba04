internal import Columns
internal import RowState

/// A per-group multiset of values, together with the changes that have not been written to the state store yet.
///
/// Each entry key is the two-byte multiset ID followed by the value, so values are stored in sorted order. The entry's
/// value is the multiplicity.
struct ValueMultiset {
    /// A buffered change: the net weight of a value in a group, and the index of the group's previous change or -1.
    private struct Change {
        var weight: Int64
        let link: Int32
    }

    static var numberBytes: Int { 2 }
    static var numberLimit: Int { 65_535 }

    let codec: RowCodec

    /// The lower and upper bounds of the multiset's entry keys, which are its ID and its ID plus one.
    private let bounds: Buffer
    private var values = KeyTable()
    private var changes: [Change] = []
    private var heads: [Int32] = []
    private var encoded = ByteRows()
    private var entry = ByteString()

    init(number: Int, _ codec: RowCodec) {
        self.codec = codec
        self.bounds = Buffer(copying: [number >> 8, number, (number + 1) >> 8, number + 1].map { UInt8($0 & 255) })
    }

    var byteCount: Int { self.values.contentBytes + 16 * self.changes.count + 4 * self.heads.count }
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
        self.heads.update(count: input.groupCount, filling: -1) { _ in }
        let buffer = Buffer(byteCount: 8 * batch.count)
        defer { extendLifetime((buffer, input)) }
        let (hashes, groups, weights) = (buffer.cells(UInt64.self), input.groups.rows, input.weights?.int64s)
        // Mixing in the group with an odd multiplier gives equal values in different groups different hashes, which
        // keeps them separate in the table.
        for row in 0..<batch.count {
            hashes[row] = self.encoded[row].transientHash &+ UInt64(groups[row]) &* 0x9E37_79B9_7F4A_7C15
        }
        self.values.prefetch(hashes, count: batch.count)
        for row in 0..<batch.count {
            let (number, group) = (self.values.number(of: self.encoded[row], hash: hashes[row]), Int(groups[row]))
            if number == self.changes.count {
                self.changes.append(Change(weight: 0, link: self.heads[group]))
                self.heads[group] = Int32(number)
            }
            self.changes[number].weight &+= weights?[row] ?? 1
        }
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
        var (number, isChanged) = (Int(self.heads[group]), false)
        while number >= 0 {
            let change = self.changes[number]
            if change.weight != 0 {
                self.entry.assign(prefix ?? self.lowerBound, self.values[number])
                let (old, new) = try chunk.state.add(change.weight, to: chunk.key(group), self.entry.bytes)
                if (old == 0) != (new == 0) { toggled(self.values[number], old == 0 ? 1 : -1) }
                isChanged = true
            }
            number = Int(change.link)
        }
        return isChanged
    }

    mutating func reset() {
        self.values.removeAll()
        self.changes.removeAll(keepingCapacity: true)
        self.heads.removeAll(keepingCapacity: true)
    }
}
