internal import ConnectorKit
internal import JobPlan
internal import MemoryShare
internal import WireFormat

/// An external sort of one key's encoded values, in the order of `sort`.
///
/// Memory: `bytesLimit` plus the largest value, and one block for each run that is being merged.
///
/// ## Order of calls
/// For each key, call `removeAll`, then `append` for each value, and then `finish`. Then call `next` and `rewind`.
struct ValueSorter: ~Copyable {
    /// The position of a value in ``buffer``, where it follows its sort key.
    private struct Entry {
        /// The first bytes of the sort key, which decide most comparisons.
        let prefix: UInt64
        let start: Int
        let valueStart: Int
        let end: Int
    }

    private static let routing: Routing = Routing(keyGroupCount: 1, partitionCount: 1, subtaskCount: 1)

    /// The smallest memory limit, below which nearly every value would be written to a run of its own.
    private static let bytesMinimum: Int = 4_096

    private let isDescending: Bool
    private let bytesLimit: Int
    private let store: any SpillStore
    private var arena: Arena
    private var sortKey: ByteBuffer = ByteBuffer()
    private var buffer: ByteBuffer = ByteBuffer()
    private var entries: [Entry] = []
    private var position: Int = 0

    /// The owner of the runs, which merges them so that their number stays small.
    private var spilled: ReduceTables
    private var merger: RunMerger = RunMerger()

    var written: (bytes: Int64, runCount: Int) { (self.spilled.spilledBytes, self.spilled.spilledRunCount) }

    /// Creates a sorter that accepts values which need at most `valueBytesLimit` bytes when they are decoded.
    init(order: ValueOrder, bytesLimit: Int, valueBytesLimit: Int, store: any SpillStore) {
        self.isDescending = order == .descending
        self.bytesLimit = bytesLimit
        self.store = store
        self.arena = Arena(limitBytes: valueBytesLimit)
        self.spilled = ReduceTables(
            kind: .groups,
            combiner: nil,
            routing: Self.routing,
            bytesLimit: bytesLimit,
            store: store
        )
    }

    mutating func removeAll() {
        self.buffer.removeAll()
        self.entries.removeAll(keepingCapacity: true)
        self.position = 0
        guard !self.spilled.runs.isEmpty else { return }
        self.merger = RunMerger()
        self.spilled.removeRuns()
    }

    /// Adds a value.
    ///
    /// - Throws: ``SpillError``, ``ValueDecodingError`` or ``ValueWalkError``.
    mutating func append(_ encoding: Bytes) throws {
        self.arena.reset()
        self.sortKey.removeAll()
        let value: Value = try ValueCodec.decode(encoding, in: &self.arena, text: .borrowed)
        try ValueCodec.encodeOrder(value, into: &self.sortKey)
        let (key, start): (Bytes, Int) = (self.sortKey.bytes, self.buffer.count)
        // No sort key is a prefix of another, so inverting the bits reverses the order.
        let mask: UInt8 = self.isDescending ? .max : 0
        var prefix: UInt64 = 0
        for index in 0..<8 { prefix = prefix << 8 | UInt64(index < key.count ? key[index] ^ mask : 0) }
        for index in 0..<key.count { self.buffer.append(key[index] ^ mask) }
        self.buffer.append(encoding)
        self.entries.append(Entry(prefix: prefix, start: start, valueStart: start + key.count, end: self.buffer.count))
        let bytes: Int = self.buffer.count + self.entries.count * MemoryLayout<Entry>.stride
        if bytes > Self.bytesMinimum, bytes > MemoryShare.scaled(self.bytesLimit) { try self.spill() }
    }

    /// Sorts the values, and moves to the first one.
    mutating func finish() throws {
        guard !self.spilled.runs.isEmpty else { return self.sortEntries() }
        if !self.entries.isEmpty { try self.spill() }
        try self.spilled.finish()
        try self.rewind()
    }

    mutating func rewind() throws(SpillError) {
        self.position = 0
        if !self.spilled.runs.isEmpty { self.merger = try RunMerger(self.spilled.runs, routing: Self.routing) }
    }

    /// Returns the next value, which is allocated in `arena`.
    mutating func next(in arena: inout Arena) throws -> Value? {
        if let cursor = self.merger.current {
            let value: Value = try ValueCodec.decode(cursor.valueBytes, in: &arena, text: .copied)
            try self.merger.advance()
            return value
        }
        guard self.position < self.entries.count else { return nil }
        let entry: Entry = self.entries[self.position]
        self.position += 1
        return try ValueCodec.decode(self.buffer.slice(entry.valueStart, entry.end), in: &arena, text: .copied)
    }

    private mutating func sortEntries() {
        let bytes: Bytes = self.buffer.bytes
        self.entries.sort { (left: Entry, right: Entry) -> Bool in
            guard left.prefix == right.prefix else { return left.prefix < right.prefix }
            return Bytes.compare(bytes.slice(left.start, left.valueStart), bytes.slice(right.start, right.valueStart))
                < 0
        }
    }

    /// Writes the values to a run, with their sort keys as text keys, which a merge compares byte by byte.
    private mutating func spill() throws(SpillError) {
        self.sortEntries()
        var writer: SortedRunWriter = try SortedRunWriter(store: self.store, form: .value)
        let base: UnsafeRawPointer = unsafe UnsafeRawPointer(self.buffer.bytes.start)
        for entry in self.entries {
            let key: KeyWords = unsafe KeyWords(base + entry.start, count: entry.valueStart - entry.start, isText: true)
            try unsafe writer.append(
                key,
                longKey: key.isLong ? base + entry.start : nil,
                payload: base + entry.valueStart,
                payloadBytes: entry.end - entry.valueStart
            )
        }
        self.buffer.removeAll()
        self.entries.removeAll(keepingCapacity: true)
        try self.spilled.keep(try writer.finish())
    }
}
