internal import Columns
internal import Counters
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// A list of changes of any length, which is returned in batches that respect the size limits.
struct PendingChanges {
    /// The amount of encoded row data, in bytes, at which an operator ends a processing step.
    static var stepBytesLimit: Int { 1 << 20 }

    private var changes: ChangeBatch?
    private var position = 0

    /// The number of copies already returned for the row at `position`.
    private var copyCount: Int64 = 0
    private var repeatsRows = false

    /// Replaces the changes.
    ///
    /// If `repeatsRows` is set, a row with a positive weight is returned that many times.
    mutating func assign(_ changes: ChangeBatch, repeatsRows: Bool = false) {
        self = PendingChanges()
        self.changes = changes
        self.repeatsRows = repeatsRows
    }

    mutating func next() -> ChangeBatch? {
        guard let changes = self.changes else { return nil }
        defer { if self.position == changes.count { self.changes = nil } }
        if self.repeatsRows, let weights = changes.weights?.int64s {
            var rows = Selection(capacity: ColumnBatch.rowLimit)
            while rows.count < ColumnBatch.rowLimit, self.position < changes.count {
                rows.rows[rows.count] = UInt32(self.position)
                rows.count += 1
                self.copyCount += 1
                if self.copyCount >= weights[self.position] { (self.position, self.copyCount) = (self.position + 1, 0) }
            }
            return ChangeBatch(changes.rows.gathered(rows))
        }
        let range = self.position..<min(self.position + ColumnBatch.rowLimit, changes.count)
        self.position = range.upperBound
        return range.count == changes.count
            ? changes : ChangeBatch(changes.rows[range], weights: changes.weights?[range])
    }
}

/// The subset of a row's columns that is stored in keyed state.
///
/// Columns that can be derived from the key are omitted.
struct StoredColumns {
    /// The positions of the stored columns in a row.
    let positions: [Int]
    let codec: RowCodec

    /// Selects the sort columns, followed by the `needed` columns that cannot be derived from the key.
    init(_ types: [SQLType], keys: [Int], needed: [Int], ordering: [(column: Int, order: KeyOrder)] = []) {
        let leading = ordering.map(\.column)
        // Doubles and intervals cannot be derived from the key, because equal values can have different
        // representations.
        self.positions =
            leading
            + needed.filter { !leading.contains($0) && (!keys.contains($0) || RowCodec([types[$0]]).formBytes > 0) }
        self.codec = RowCodec(self.positions.map { types[$0] }, orders: ordering.map(\.order))
    }

    /// Encodes a batch into `rows`, replacing its contents.
    func encode(_ batch: ColumnBatch, into rows: inout ByteRows) {
        rows.removeAll()
        self.codec.append(batch.selecting(columns: self.positions), to: &rows)
    }

    /// Returns the decoded column for a position in the original row, or nil if that column is not stored.
    func column(_ position: Int, of decoded: ColumnBatch) -> Column? {
        self.positions.firstIndex(of: position).map { decoded.columns[$0] }
    }
}

extension StreamContext {
    /// The buffer size in bytes at which an operator applies its buffered changes.
    var bufferBytes: Int { min(self.currentBytes / 8, 8 << 20) }

    /// The buffer size for distinct values, which is larger so that each page receives several values at a time.
    var distinctBufferBytes: Int { min(self.currentBytes / 8, 32 << 20) }

    /// The buffer size of an aggregate with ``hasLargeBuffers``, which holds about two million groups.
    var largeBufferBytes: Int { min(self.currentBytes / 8, 256 << 20) }

    /// The memory reserved for a buffer of ``bufferBytes``, including spare capacity.
    var reservedBytes: Int { 2 * self.bufferBytes }
}

extension OperatorState {
    /// Removes some expired keys and returns an empty batch, or returns nil if no key can have expired.
    func expiryStep(_ types: [SQLType]) throws(QueryError) -> ChangeBatch? {
        guard self.isExpiryDue else { return nil }
        try self.removeExpired()
        return .empty(types)
    }

    /// Returns a value of `byteCount` bytes for modification in place.
    ///
    /// A new entry is filled with zeros.
    @inline(__always) func update(
        _ key: RowKey,
        _ entry: Bytes,
        byteCount: Int
    ) throws(QueryError) -> (value: UnsafeMutableRawBufferPointer, isNew: Bool) {
        do { return try unsafe self.store.update(key, entry.raw, byteCount: byteCount) } catch { throw .init(error) }
    }

    /// Adds a weight to an entry's multiplicity, which is the first of its `count` integers.
    ///
    /// The entry is removed when the multiplicity reaches zero. Retractions beyond the stored multiplicity are counted
    /// in the metrics and otherwise ignored.
    @inline(__always) func add(
        _ weight: Int64,
        to key: RowKey,
        _ entry: Bytes,
        count: Int = 1
    ) throws(QueryError) -> (old: Int64, new: Int64) {
        let value = try self.update(key, entry, count: count)
        let old = value[0]
        let new = try self.limited(old.plus(weight))
        if new == 0 { try self.remove(key, entry) } else { value[0] = new }
        return (old, new)
    }

    /// Clamps a multiplicity at zero, counting any excess retractions in the metrics.
    @inline(__always) func limited(_ multiplicity: Int64) -> Int64 {
        guard multiplicity < 0 else { return multiplicity }
        self.counters.counts[.unknownRetractions] &-= Int(multiplicity)
        return 0
    }
}

extension Bytes {
    /// Returns the positive multiplicity at the start of a stored value.
    @inline(__always) func multiplicity() throws(QueryError) -> Int64 {
        guard self.count >= 8, Int64(bitPattern: self.word(at: 0)) > 0 else { throw .damagedState }
        return Int64(bitPattern: self.word(at: 0))
    }
}

extension Int64 {
    /// Returns the sum of two row counts, or throws on overflow.
    @inline(__always) func plus(_ other: Int64) throws(QueryError) -> Int64 {
        let result = self.addingReportingOverflow(other)
        guard !result.overflow else { throw .tooManyRows }
        return result.partialValue
    }

    /// Returns the product of two row counts, or throws on overflow.
    @inline(__always) func times(_ other: Int64) throws(QueryError) -> Int64 {
        let result = self.multipliedReportingOverflow(by: other)
        guard !result.overflow, result.partialValue != .min else { throw .tooManyRows }
        return result.partialValue
    }
}

extension QueryError {
    static let tooManyRows = QueryError(
        "overflow",
        "cannot update the result: the number of rows is out of range for BIGINT",
        help: "remove duplicates before a join, or join on more columns"
    )
}

extension Column {
    init(integers: [Int64]) {
        self.init(.int64, count: integers.count)
        let cells = self.int64s
        for row in integers.indices { cells[row] = integers[row] }
    }
}

extension Selection {
    init(numbers: [UInt32]) {
        self.init(capacity: numbers.count)
        let rows = self.rows
        for index in numbers.indices { rows[index] = numbers[index] }
        self.count = numbers.count
    }
}

extension ChangeBatch {
    init(_ columns: [Column], weights: [Int64]) {
        let rows = ColumnBatch(columns, count: weights.count)
        self.init(rows, weights: weights.allSatisfy { $0 == 1 } ? nil : Column(integers: weights))
    }

    /// Throws unless every weight is 1, which the planner guarantees for append-only input.
    func requireAppends() throws(QueryError) {
        guard let weights = self.weights?.int64s, (0..<self.count).contains(where: { weights[$0] != 1 }) else { return }
        throw QueryError(
            "internal",
            "cannot process a retracted or repeated row on an append-only input",
            help: "this is a bug in Weir, so please report it"
        )
    }
}
