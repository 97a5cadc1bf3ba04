internal import Columns
internal import RowState

/// A multiset of values in each group, with the changes that have not been stored yet.
///
/// An entry key is the two bytes of the multiset's number followed by the value, so values are stored in order. The
/// entry's value is the multiplicity.
struct ValueMultiset {
    /// The net weight of a value in a group, with the index of the group's previous change, or -1 if there is none.
    private struct Change {
        var weight: Int64
        let link: Int32
    }

    static var numberBytes: Int { 2 }
    static var numberLimit: Int { 65_535 }

    let codec: RowCodec

    /// The multiset's number and the next higher number, which bound its entry keys.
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

    /// Collects a value for each row of the input, unless the column at position `presence` of the value is NULL.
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
        // An odd factor gives equal values different hashes in different groups, so the table tells them apart.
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

    /// Stores the changes of a group under entry keys with a prefix, and returns whether there were any.
    ///
    /// `toggled` is called with 1 for each value that has appeared, and with -1 for each value that has disappeared.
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
