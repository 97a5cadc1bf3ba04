internal import Columns
internal import Counters
internal import RowState
internal import StreamQuery

/// An operator that normalises a source's upserts or unvalidated retractions into a consistent changelog.
///
/// Each key has one state entry, with an empty entry key. For upserts, its value is the current row. Otherwise, it is
/// the multiplicity followed by the first row's representation details, such as the sign of a zero.
final class NormaliseOperator: ExpiringOperator {
    let state: OperatorState
    private let types: [SQLType]
    private let stored: StoredColumns?
    private let unchanged: UnchangedValues?
    private let isVersioned: Bool
    private let expires: Bool
    private let context: StreamContext
    private var keys: StreamKeys
    private var encoded = ByteRows()
    private var pending = PendingChanges()
    private var isTruncating = false

    /// The size at which a batch of the rows of a truncated table is complete.
    private static let truncationBytes = 256 << 10

    init(_ stage: StreamQuery.Stage, keys: [Int], replaces: Bool, _ context: StreamContext) {
        let (types, all) = (stage.inputTypes[0], Array(stage.inputTypes[0].indices))
        self.state = OperatorState(context, timeToLive: stage.timeToLive)
        self.types = types
        self.unchanged = stage.unchanged
        (self.isVersioned, self.expires) = (stage.isVersioned, stage.timeToLive != nil)
        self.context = context
        self.keys = StreamKeys(keys, of: types)
        self.stored = replaces ? StoredColumns(types, keys: keys, needed: all) : nil
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        guard !batch.isTruncation else { return self.isTruncating = true }
        self.keys.load(batch.rows)
        guard let stored = self.stored else { return self.pending.assign(try self.count(batch)) }
        stored.encode(batch.rows, into: &self.encoded)
        self.pending.assign(try self.replace(batch, stored))
    }

    func flush() {}

    func next() throws(QueryError) -> ChangeBatch? {
        if let batch = self.pending.next() { return batch }
        if self.isTruncating { return try self.retractStoredRows() }
        return try self.state.expiryStep(self.types)
    }

    /// Removes and retracts the next rows of a truncated table.
    private func retractStoredRows() throws(QueryError) -> ChangeBatch {
        var (keys, values, weights) = (ByteRows(), ByteRows(), [Int64]())
        while weights.count < ColumnBatch.rowLimit, keys.contentBytes + values.contentBytes < Self.truncationBytes {
            let first: RowKey?
            do { first = try self.state.store.firstKey() } catch { throw QueryError(error) }
            guard let key = first, let value = try self.state.get(key, .empty) else {
                self.isTruncating = false
                break
            }
            if self.stored == nil {
                unsafe keys.append(Bytes(key.bytes), value.dropFirst(8))
                unsafe weights.append(-value.raw.loadUnaligned(as: Int64.self))
            } else {
                unsafe keys.append(Bytes(key.bytes))
                values.append(value)
                weights.append(-1)
            }
            try self.state.remove(key, .empty)
        }
        var columns = ChangeBatch.empty(self.types).rows.columns
        let codec = RowCodec(self.keys.codec.types, keepsForms: self.stored == nil)
        for (position, column) in zip(self.keys.positions, try codec.decode(keys).columns) {
            columns[position] = column
        }
        if let stored {
            for (position, column) in zip(stored.positions, try stored.codec.decode(values).columns) {
                columns[position] = column
            }
        }
        return ChangeBatch(columns, weights: weights)
    }

    private func replace(_ batch: ChangeBatch, _ stored: StoredColumns) throws(QueryError) -> ChangeBatch {
        let (keys, encoded, state, signs) = (self.keys, self.encoded, self.state, batch.weights?.int64s)
        defer { extendLifetime((keys, encoded)) }
        var (rows, sources, weights) = (ByteRows(), [UInt32](), [Int64]())
        _ = unsafe rows.reserve(2 * encoded.contentBytes)
        let placeholders = self.unchanged?.find(in: batch.rows) ?? [:]
        var completed = ByteRows()
        defer { extendLifetime(completed) }
        for row in 0..<batch.count {
            state.prefetch(keys.hashes.values, at: row, count: batch.count)
            let (key, isDeletion) = (keys.key(row), signs?[row] ?? 1 < 0)
            var new = encoded[row]
            if !placeholders.isEmpty, !isDeletion, let columns = placeholders[row] {
                guard try self.complete(batch.rows[row..<row + 1], columns, key, into: &completed) else { continue }
                new = completed[0]
            }
            if let old = try state.get(key, .empty) {
                let isUnchanged = !isDeletion && old.equals(new)
                if !isUnchanged {
                    rows.append(old)
                    sources.append(UInt32(row))
                    weights.append(isDeletion && self.isVersioned ? signs?[row] ?? -1 : -1)
                }
                // An unchanged row is stored again so that it does not expire.
                if isDeletion { try state.remove(key, .empty) } else { try state.put(key, .empty, new) }
                if isDeletion || isUnchanged { continue }
            } else if isDeletion {
                // Compaction and repeated deletions leave tombstones of absent keys, which lose nothing.
                if self.expires { state.counters.counts[.unknownRetractions] += 1 }
                continue
            } else {
                try state.put(key, .empty, new)
            }
            rows.append(new)
            sources.append(UInt32(row))
            weights.append(1)
        }
        let (decoded, selection) = (try stored.codec.decode(rows), Selection(numbers: sources))
        let columns = self.types.indices.map {
            stored.column($0, of: decoded) ?? batch.rows.columns[$0].gathered(selection)
        }
        return ChangeBatch(columns, weights: weights)
    }

    /// Encodes a row with the stored values of the given columns, or returns false if it is skipped for lack of them.
    private func complete(
        _ row: ColumnBatch,
        _ columns: [Int],
        _ key: RowKey,
        into result: inout ByteRows
    ) throws(QueryError) -> Bool {
        guard let stored, let unchanged else { preconditionFailure("only upserts contain placeholders") }
        guard let bytes = try self.state.get(key, .empty) else {
            let error = unchanged.unknownValue(in: columns[0])
            guard let skip = self.context.skip else { throw error }
            try skip(row, error)
            return false
        }
        var (row, copy) = (row, ByteRows())
        copy.append(bytes)
        let old = try stored.codec.decode(copy)
        for column in columns { row.columns[column] = stored.column(column, of: old) ?? row.columns[column] }
        stored.encode(row, into: &result)
        return true
    }

    private func count(_ batch: ChangeBatch) throws(QueryError) -> ChangeBatch {
        let (keys, state, changes) = (self.keys, self.state, batch.weights?.int64s)
        defer { extendLifetime(keys) }
        let formBytes = keys.codec.formBytes
        var (rows, weights) = (ByteRows(), [Int64]())
        for row in 0..<batch.count {
            state.prefetch(keys.hashes.values, at: row, count: batch.count)
            let key = keys.key(row)
            let value = try unsafe state.update(key, .empty, byteCount: 8 + formBytes).value
            let (integers, form) = unsafe (StoredIntegers(value), UnsafeMutableRawBufferPointer(rebasing: value[8...]))
            let old = integers[0]
            if old == 0 { unsafe form.copyMemory(from: keys.exact(row).dropFirst(keys[row].count).raw) }
            let new = state.limited(try old.plus(changes?[row] ?? 1))
            integers[0] = new
            if new != old {
                unsafe rows.append(keys[row], Bytes(UnsafeRawBufferPointer(form)))
                weights.append(new - old)
            }
            if new == 0 { try state.remove(key, .empty) }
        }
        var columns = batch.rows.columns
        for (position, column) in zip(keys.positions, try keys.codec.decode(rows).columns) {
            columns[position] = column
        }
        return ChangeBatch(columns, weights: weights)
    }
}
