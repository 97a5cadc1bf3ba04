internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// An updating top-N operator, which maintains each key's rows whose rank is within a range.
///
/// Each state entry's key is an encoded row, sort keys first, and its value is the row's multiplicity. If only the
/// first row of an append-only input is needed, that row is instead stored as the value of a single entry with an empty
/// key.
final class UpdatingRank: ExpiringOperator {
    let state: OperatorState
    private let step: RankStep
    private let types: [SQLType]
    private let stored: StoredColumns
    private let isAppending: Bool
    private let bufferBytes: Int
    private var keys: StreamKeys
    private var encoded = ByteRows()
    private var buffer: RankBuffer
    private var merge: RankMerge
    private var isDraining = false

    /// The rows from the last step, and the rank changes that remain to be output, in reverse order.
    private var pending: (columns: [Column], runs: [RankRun]) = ([], [])

    init(_ stage: StreamQuery.Stage, _ step: RankStep, _ context: StreamContext) throws(QueryError) {
        let types = stage.inputTypes[0]
        let ordering = step.order.compactMap { key in key.expression.columnID.map { (column: $0, order: key.keyOrder) }
        }
        guard ordering.count == step.order.count else {
            throw QueryError("internal", "the stage `\(stage.name)` is ordered by an expression that is not a column")
        }
        self.state = OperatorState(context, timeToLive: stage.timeToLive, reservedBytes: context.reservedBytes)
        self.step = step
        self.types = stage.types
        self.stored = StoredColumns(types, keys: step.keys, needed: Array(types.indices), ordering: ordering)
        self.isAppending = !stage.mayRetract(input: 0)
        self.bufferBytes = context.bufferBytes
        self.keys = StreamKeys(step.keys, of: types)
        let formBytes = self.keys.codec.formBytes
        self.buffer = RankBuffer(step, self.stored.codec, keyFormBytes: formBytes, isAppending: self.isAppending)
        self.merge = RankMerge(self.state, step, isAppending: self.isAppending)
    }

    var metrics: OperatorMetrics {
        var metrics = self.state.metrics
        metrics.memoryBytes += self.buffer.contentBytes
        return metrics
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        if self.isAppending { try batch.requireAppends() }
        self.keys.load(batch.rows)
        self.stored.encode(batch.rows, into: &self.encoded)
        self.buffer.add(self.encoded, keys: self.keys, weights: batch.weights)
        self.isDraining = self.buffer.contentBytes > self.bufferBytes
    }

    func flush() { self.isDraining = self.buffer.keys.count > 0 }

    func next() throws(QueryError) -> ChangeBatch? {
        guard self.pending.runs.isEmpty else { return self.expandRuns() }
        // A key with buffered changes must not expire.
        guard self.isDraining else { return self.buffer.keys.count > 0 ? nil : try self.state.expiryStep(self.types) }
        if try self.merge.advance(self.buffer) {
            self.buffer.removeAll()
            self.isDraining = false
        }
        var columns = [Column?](repeating: nil, count: self.types.count - (self.step.outputsRank ? 1 : 0))
        for (position, column) in zip(self.step.keys, try self.keys.codec.decode(self.merge.keys).columns) {
            columns[position] = column
        }
        for (position, column) in zip(self.stored.positions, try self.stored.codec.decode(self.merge.rows).columns) {
            columns[position] = column
        }
        self.pending = (columns.compactMap { $0 }, self.merge.runs.reversed())
        return self.expandRuns()
    }

    private func expandRuns() -> ChangeBatch {
        var (rows, ranks, weights, runs) = ([UInt32](), [Int64](), [Int64](), [RankRun]())
        swap(&runs, &self.pending.runs)
        while rows.count < ColumnBatch.rowLimit, let run = runs.last {
            rows.append(run.row)
            ranks.append(run.first)
            weights.append(run.weight)
            if run.first == run.last { runs.removeLast() } else { runs[runs.count - 1].first += 1 }
        }
        let selection = Selection(numbers: rows)
        let columns = self.pending.columns.map { $0.gathered(selection) }
        self.pending = (runs.isEmpty ? [] : self.pending.columns, runs)
        return ChangeBatch(columns + (self.step.outputsRank ? [Column(integers: ranks)] : []), weights: weights)
    }
}

/// An insertion or retraction of one row at each rank in a range.
private struct RankRun {
    let row: UInt32
    var first: Int64
    let last: Int64
    let weight: Int64
}

/// A resumable merge of buffered changes with the stored rows, which computes the old and the new rank of each row.
private struct RankMerge {
    /// The rank position of a scan over one key's rows.
    private struct Position: Equatable {
        /// The number of ranks that the preceding groups of tied rows occupy.
        var before: Int64 = 0

        /// The number of ranks that the current group of tied rows occupies so far.
        var current: Int64 = 0
    }

    /// The number of rows that one step examines.
    private static let stepRowLimit = 16_384

    private let state: OperatorState
    private let cursor: RowState.RowCursor
    private let function: RankStep.Function
    private let outputsRank: Bool
    private let (first, last): (Int64, Int64)
    private let isAppending: Bool

    /// The index of the current key in the buffer, and its sorted changes.
    ///
    /// The list is empty while no key is being processed.
    private var key = 0
    private var changes: [Int32] = []
    private var changeIndex = 0

    /// The multiplicity of the stored row at the cursor, or nil if no more stored rows are needed.
    private var storedCount: Int64?
    private var (old, new) = (Position(), Position())
    private var peers = ByteString()

    /// The output of the last step: the rows, their keys, and the rank changes that refer to them.
    private(set) var keys = ByteRows()
    private(set) var rows = ByteRows()
    private(set) var runs: [RankRun] = []

    init(_ state: OperatorState, _ step: RankStep, isAppending: Bool) {
        self.state = state
        self.cursor = RowState.RowCursor(state.store)
        self.function = step.function
        self.outputsRank = step.outputsRank
        self.first = Int64(step.ranks.lowerBound)
        self.last = Int64(step.ranks.upperBound)
        self.isAppending = isAppending
    }

    /// Performs one step, and returns whether all buffered changes have been applied.
    mutating func advance(_ buffer: RankBuffer) throws(QueryError) -> Bool {
        self.keys.removeAll()
        self.rows.removeAll()
        self.runs.removeAll(keepingCapacity: true)
        for _ in 0..<Self.stepRowLimit {
            guard self.key < buffer.keys.count else {
                self.key = 0
                return true
            }
            guard self.runs.count < ColumnBatch.rowLimit - 1, self.rows.contentBytes < PendingChanges.stepBytesLimit
            else { break }
            let key = RowKey(buffer.keys[self.key], hash: buffer.keys.hashes[self.key])
            if self.changes.isEmpty {
                self.state.prefetch(buffer.keys.hashes, at: self.key)
                guard !buffer.keepsOneRow else {
                    try self.replaceFirstRow(key, buffer)
                    continue
                }
                buffer.sortRows(of: self.key, into: &self.changes)
                (self.changeIndex, self.old, self.new) = (0, Position(), Position())
                self.cursor.start(key)
                try self.readStored()
            }
            guard try !self.mergeRow(key, buffer) else { continue }
            self.changes.removeAll(keepingCapacity: true)
            self.key += 1
        }
        return false
    }

    private mutating func replaceFirstRow(_ key: RowKey, _ buffer: RankBuffer) throws(QueryError) {
        defer { self.key += 1 }
        let row = buffer.lastRow(of: self.key)
        if let old = try self.state.get(key, .empty) {
            guard row.compare(old) < 0 else { return }
            self.emit(1, 1, weight: -1)
            self.keep(old, buffer)
        }
        self.emit(1, 1, weight: 1)
        self.keep(row, buffer)
        try self.state.put(key, .empty, row)
    }

    private mutating func readStored() throws(QueryError) {
        self.storedCount = try self.cursor.step() ? try self.cursor.valueBytes.multiplicity() : nil
    }

    /// Processes the next row of the key in sort order, and returns whether the key may have further work.
    private mutating func mergeRow(_ key: RowKey, _ buffer: RankBuffer) throws(QueryError) -> Bool {
        let change = self.changeIndex < self.changes.count ? buffer.rows[Int(self.changes[self.changeIndex])] : nil
        guard change != nil || (self.storedCount != nil && self.old != self.new) else { return false }
        let order = self.storedCount == nil ? -1 : change?.compare(self.cursor.entryBytes) ?? 1
        let row = order <= 0 ? change ?? .empty : self.cursor.entryBytes
        self.enterGroup(of: row, buffer)
        let isBeyond = self.old.before >= self.last && self.new.before >= self.last
        if self.isAppending, self.storedCount == nil, self.new.before >= self.last { return false }
        if isBeyond, !self.isAppending {
            // All later rows are outside both the old and the new result, so the remaining changes can be applied
            // without a scan.
            self.storedCount = nil
            guard let change else { return false }
            _ = try self.state.add(buffer.weights[Int(self.changes[self.changeIndex])], to: key, change)
            self.changeIndex += 1
            return true
        }
        let oldCount = order >= 0 ? self.storedCount ?? 0 : 0
        var newCount = oldCount
        while order <= 0, self.changeIndex < self.changes.count {
            let number = Int(self.changes[self.changeIndex])
            guard buffer.rows[number].isSame(as: row) else { break }
            newCount = self.state.limited(try newCount.plus(buffer.weights[number]))
            self.changeIndex += 1
        }
        let runCount = self.runs.count
        try self.emitDifference(oldCount, newCount)
        if self.runs.count > runCount { self.keep(row, buffer) }
        if self.isAppending, self.new.before >= self.last { newCount = 0 }
        if newCount == 0, oldCount > 0 { try self.state.remove(key, row) }
        if newCount > 0, order <= 0 { try self.state.update(key, row, count: 1)[0] = newCount }
        if order >= 0 { try self.readStored() }
        return true
    }

    /// Starts a new group of tied rows unless the row belongs to the current group.
    private mutating func enterGroup(of row: Bytes, _ buffer: RankBuffer) {
        if self.function != .rowNumber {
            let peers = buffer.peerBytes(of: row)
            guard !peers.equals(self.peers.bytes) else { return }
            self.peers.assign(peers)
        }
        self.old = Position(before: self.old.before &+ self.old.current)
        self.new = Position(before: self.new.before &+ self.new.current)
    }

    /// Emits the rank changes for a row whose multiplicity goes from `oldCount` to `newCount`, and adds the row to the
    /// current group of ties.
    private mutating func emitDifference(_ oldCount: Int64, _ newCount: Int64) throws(QueryError) {
        let (oldRank, newRank) = (try self.old.before.plus(1), try self.new.before.plus(1))
        let limit = self.function == .denseRank ? 1 : Int64.max
        self.old.current = min(try self.old.current.plus(oldCount), limit)
        self.new.current = min(try self.new.current.plus(newCount), limit)
        let (oldEnd, newEnd) = (try self.old.before.plus(self.old.current), try self.new.before.plus(self.new.current))
        guard self.function == .rowNumber else {
            let removed = oldRank >= self.first && oldRank <= self.last ? oldCount : 0
            let added = newRank >= self.first && newRank <= self.last ? newCount : 0
            guard self.outputsRank, oldRank != newRank else {
                return self.emit(newRank, newRank, weight: added - removed)
            }
            self.emit(oldRank, oldRank, weight: -removed)
            return self.emit(newRank, newRank, weight: added)
        }
        let was = (first: max(oldRank, self.first), last: min(oldEnd, self.last))
        let now = (first: max(newRank, self.first), last: min(newEnd, self.last))
        guard self.outputsRank else {
            return self.emit(1, 1, weight: max(now.last - now.first + 1, 0) - max(was.last - was.first + 1, 0))
        }
        self.emit(was, without: now, weight: -1)
        self.emit(now, without: was, weight: 1)
    }

    private mutating func emit(
        _ ranks: (first: Int64, last: Int64),
        without other: (first: Int64, last: Int64),
        weight: Int64
    ) {
        guard other.first <= other.last else { return self.emit(ranks.first, ranks.last, weight: weight) }
        self.emit(ranks.first, min(ranks.last, other.first - 1), weight: weight)
        if other.last < ranks.last { self.emit(max(ranks.first, other.last + 1), ranks.last, weight: weight) }
    }

    /// Records a rank change for the next row that is passed to `keep`, unless the rank range is empty.
    @inline(__always) private mutating func emit(_ first: Int64, _ last: Int64, weight: Int64) {
        guard first <= last, weight != 0 else { return }
        self.runs.append(RankRun(row: UInt32(self.rows.count), first: first, last: last, weight: weight))
    }

    private mutating func keep(_ row: Bytes, _ buffer: RankBuffer) {
        self.keys.append(buffer.keys.rows[self.key])
        self.rows.append(row)
    }
}

extension OperatorState {
    /// Prefetches the next group of keys if the given position is a multiple of ``prefetchCount``.
    @inline(__always) func prefetch(_ hashes: [UInt64], at position: Int) {
        guard position % Self.prefetchCount == 0 else { return }
        unsafe hashes[position..<min(position + Self.prefetchCount, hashes.count)].withUnsafeBufferPointer {
            unsafe self.store.prefetch($0)
        }
    }
}
