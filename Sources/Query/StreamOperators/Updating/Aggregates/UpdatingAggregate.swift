internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// A non-windowed aggregation, which retracts a group's old result when it emits the new one.
///
/// Each group's main state entry (with an empty entry key) stores the key's original representation, the input row
/// count and the columns of all slots. The old result is recomputed from that entry alone, so it is identical to the
/// row that was emitted.
final class UpdatingAggregate: ExpiringOperator {
    /// The maximum number of groups processed per step.
    ///
    /// Each group can emit two rows.
    private static let chunkLimit = ColumnBatch.rowLimit / 2

    let state: OperatorState
    private let types: [SQLType]
    private let layout: SlotLayout
    private let evaluator: StateEvaluator
    private let codec: RowCodec
    private let isAppending: Bool
    private let withheld: WithheldRows?
    private let bufferBytes: Int

    /// Whether an unchanged result is emitted too, because a failed run may have left another one in the sink.
    private let repeatsResults: Bool

    /// A placeholder that is used as the stored row of a new group.
    private let absent: ByteRows

    /// Whether this subtask has yet to create the single result row of a global aggregate.
    private var owesGlobalRow: Bool

    private var keys: StreamKeys
    private var groups: KeyTable

    /// The net change in each buffered group's row count.
    private var rowChanges: [Int64] = []

    /// The stored row count of each buffered group, tracked only if retractions can refer to expired rows.
    private var storedCounts: [Int64] = []

    /// The index of the next buffered group to apply, or nil if the buffer is not being drained.
    private var position: Int?

    init(_ stage: StreamQuery.Stage, keys: [Int], calls: [AggregateCall], _ context: StreamContext) throws(QueryError) {
        // A global aggregate's state must not expire, or its single row would be emitted twice.
        let timeToLive = keys.isEmpty ? nil : stage.timeToLive
        self.types = stage.types
        self.repeatsResults = context.isPrompt
        self.isAppending = !stage.mayRetract(input: 0)
        self.withheld = self.isAppending ? nil : context.withheld
        self.layout = try SlotLayout(calls, isAppending: self.isAppending, context.batch)
        self.evaluator = try StateEvaluator(self.layout.inputs)
        self.codec = RowCodec([.bigint] + self.layout.slots.flatMap(\.types))
        self.absent = self.codec.encode(ColumnBatch(self.codec.types.map { Column($0.storage, [.null]) }, count: 1))
        let usualBytes = calls.contains(where: \.isDistinct) ? context.distinctBufferBytes : context.bufferBytes
        self.bufferBytes = context.hasLargeBuffers ? context.largeBufferBytes : usualBytes
        self.state = OperatorState(context, timeToLive: timeToLive, reservedBytes: 2 * self.bufferBytes)
        self.keys = StreamKeys(keys, of: stage.inputTypes[0])
        self.groups = KeyTable(suffixBytes: self.keys.codec.formBytes)
        self.keys.load(ColumnBatch(stage.inputTypes[0].map { Column($0.storage, [.null]) }, count: 1))
        self.owesGlobalRow = keys.isEmpty && context.owns(self.keys.hash(0))
    }

    var metrics: OperatorMetrics {
        var metrics = self.state.metrics
        metrics.memoryBytes += self.contentBytes
        return metrics
    }

    private var contentBytes: Int {
        self.layout.slots.reduce(self.groups.contentBytes + 16 * self.groups.count) { $0 + $1.byteCount }
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        if self.isAppending { try batch.requireAppends() }
        var (batch, states) = (batch, [Column]())
        do { states = try self.evaluator.evaluateNarrow(batch.rows).columns } catch {
            guard let withheld else { throw error }
            let kept = try withheld.withhold(
                from: batch.rows,
                weight: { batch.weights?.int64s[$0] ?? 1 },
                evaluate: { part throws(QueryError) in _ = try self.evaluator.evaluateNarrow(part) }
            )
            guard kept.count > 0 else { return }
            batch = batch.gathered(kept)
            states = try self.evaluator.evaluateNarrow(batch.rows).columns
        }
        try self.add(batch, states: states)
        if self.contentBytes > self.bufferBytes { self.position = 0 }
    }

    func flush() throws(QueryError) {
        if self.owesGlobalRow, self.groups.count == 0 {
            let nothing = ChangeBatch(ColumnBatch([], count: 1), weights: Column(integers: [0]))
            try self.add(nothing, states: self.layout.inputs.types.map { Column($0.storage, [.null]) })
        }
        self.owesGlobalRow = false
        if self.groups.count > 0 { self.position = 0 }
    }

    private func add(_ batch: ChangeBatch, states: [Column]) throws(QueryError) {
        self.keys.load(batch.rows)
        let groups = self.groups.numbers(of: self.keys)
        var input = GroupInput(states: states, weights: batch.weights, groups: groups, groupCount: self.groups.count)
        var changes: [Int64] = []
        swap(&changes, &self.rowChanges)
        defer { swap(&changes, &self.rowChanges) }
        changes.update(count: input.groupCount, filling: 0) { _ in }
        let (numbers, weights) = (groups.rows, batch.weights?.int64s)
        if self.state.timeToLive != nil, !self.isAppending {
            while self.storedCounts.count < input.groupCount {
                let counts = try self.load(from: self.storedCounts.count).stored[0]
                for index in 0..<counts.count { self.storedCounts.append(counts.int64s[index]) }
            }
            let accepted = Column(.int64, count: batch.count)
            for row in 0..<batch.count {
                let group = Int(numbers[row])
                let old = try self.storedCounts[group].plus(changes[group])
                accepted.int64s[row] = self.state.limited(try old.plus(weights?[row] ?? 1)) - old
                changes[group] += accepted.int64s[row]
            }
            input.weights = accepted
        } else {
            for row in 0..<batch.count {
                changes[Int(numbers[row])] = try changes[Int(numbers[row])].plus(weights?[row] ?? 1)
            }
        }
        for slot in self.layout.slots { try slot.add(input) }
    }

    /// Loads the stored keys and state columns for a chunk of buffered groups.
    private func load(from start: Int) throws(QueryError) -> (keys: ByteRows, stored: [Column]) {
        let (groups, formBytes) = (self.groups, self.keys.codec.formBytes)
        defer { extendLifetime(groups) }
        var (keys, rows) = (ByteRows(), ByteRows())
        for group in start..<min(start + Self.chunkLimit, groups.count) {
            guard rows.contentBytes < PendingChanges.stepBytesLimit else { break }
            self.state.prefetch(groups.hashes, at: group)
            if let value = try self.state.get(RowKey(groups[group], hash: groups.hashes[group]), .empty) {
                guard value.count >= formBytes else { throw .damagedState }
                keys.append(groups[group], value[0..<formBytes])
                rows.append(value.dropFirst(formBytes))
            } else {
                keys.append(groups.rows[group])
                rows.append(self.absent[0])
            }
        }
        return (keys, try self.codec.decode(rows).columns)
    }

    func next() throws(QueryError) -> ChangeBatch? {
        // A group with buffered changes must not expire.
        guard let start = self.position else {
            return self.groups.count > 0 ? nil : try self.state.expiryStep(self.types)
        }
        let changes = try self.applyChunk(from: start)
        guard self.position == self.groups.count else { return changes }
        self.position = nil
        self.groups.removeAll()
        self.rowChanges.removeAll(keepingCapacity: true)
        self.storedCounts.removeAll(keepingCapacity: true)
        for slot in self.layout.slots { slot.reset() }
        return changes
    }

    private func applyChunk(from start: Int) throws(QueryError) -> ChangeBatch {
        let (keys, old) = try self.load(from: start)
        let chunk = GroupChunk(
            groups: start..<start + keys.count,
            keys: self.groups,
            state: self.state,
            rowCounts: old[0]
        )
        var rowCounts: [Int64] = []
        for (index, change) in self.rowChanges[chunk.groups].enumerated() {
            rowCounts.append(self.state.limited(try old[0].int64s[index].plus(change)))
        }
        var new = [Column(integers: rowCounts)]
        for slot in self.layout.slots {
            new += try slot.apply(chunk, to: Array(old[new.count..<new.count + slot.types.count]))
        }
        let before = try self.layout.results(from: Array(old.dropFirst()))
        let after = try self.layout.results(from: Array(new.dropFirst()))
        var differs = [Bool](repeating: self.repeatsResults, count: keys.count)
        for (was, now) in zip(before, after) { was.markDifferences(from: now, in: &differs) }
        let (encoded, isGlobal) = (self.codec.encode(ColumnBatch(new, count: keys.count)), self.keys.positions.isEmpty)
        defer { extendLifetime((encoded, keys)) }
        var (value, groups, results, weights) = (ByteString(), [UInt32](), [UInt32](), [Int64]())
        for (index, group) in chunk.groups.enumerated() {
            let (existed, exists, key) = (!old[0].isNull(index), rowCounts[index] > 0 || isGlobal, chunk.key(group))
            value.assign(keys[index].dropFirst(chunk.keys[group].count), encoded[index])
            if exists { try self.state.put(key, .empty, value.bytes) } else { try self.state.removeAll(key) }
            guard differs[index] || existed != exists else { continue }
            for isNew in existed ? 0..<(exists ? 2 : 1) : 1..<(exists ? 2 : 1) {
                groups.append(UInt32(index))
                results.append(UInt32(index + isNew * keys.count))
                weights.append(isNew == 1 ? 1 : -1)
            }
        }
        self.position = chunk.groups.upperBound
        let selection = Selection(numbers: results)
        let columns = zip(before, after).map { $0.followed(by: $1).gathered(selection).droppingUnusedNulls }
        let keyColumns = try self.keys.codec.decode(keys).gathered(Selection(numbers: groups)).columns
        return ChangeBatch(keyColumns + columns, weights: weights)
    }
}

extension Column {
    /// Sets the flag of each row whose value differs from the value in another column.
    fileprivate func markDifferences(from other: Column, in flags: inout [Bool]) {
        for row in 0..<self.count where !flags[row] {
            let isSame =
                switch self.storage {
                case .byte: self.flags[row] == other.flags[row]
                case .int64: self.int64s[row] == other.int64s[row]
                case .int128: self.int128s[row] == other.int128s[row]
                case .bytes: self.texts[row].equals(other.texts[row])
                case .double:
                    self.doubles[row].bitPattern == other.doubles[row].bitPattern
                        || (self.doubles[row].isNaN && other.doubles[row].isNaN)
                }
            flags[row] = !isSame || self.isNull(row) != other.isNull(row)
        }
    }
}
