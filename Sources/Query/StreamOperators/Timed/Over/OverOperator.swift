internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// A run of consecutive rows with the same key in a sorted batch.
struct KeyRun {
    let rows: Range<Int>

    /// The position of the run's first row, which equals the number of earlier rows of the key.
    let position: Int64

    /// The offset of the next frame's section in the key's stored summary.
    var summaryOffset: Int
}

/// A sorted batch, together with the stored key summaries and row positions that an ``OverFrame`` needs.
struct OverBatch {
    let rows: ColumnBatch
    var runs: [KeyRun] = []

    /// The key of each run.
    var keys: StreamKeys
    var summaries = ByteRows()

    /// The row number, the rank and the dense rank of each row.
    let numbers: Column
    let ranks: Column
    let denseRanks: Column
}

/// The operator that appends the results of window functions to rows, in the order of their event times.
///
/// Rows are buffered until the watermark has passed them. Each key has a summary, which consists of its last row
/// number, rank and dense rank, its last time, the time at which it expires, and a section for each ``OverFrame``.
final class OverOperator: TimedOperator {
    /// The number of integers at the start of a summary.
    private static let summaryWordCount = 5

    let state: TimedState
    private let store: OperatorState
    private let plan: OverPlan
    private let time: EventTime
    private let inputTypes: [SQLType]
    private let types: [SQLType]
    private let keys: [Int]
    private let pending: TimedRows
    private let due: DueRows
    private var frames: [OverFrame] = []

    /// The trailing rows from previous batches that have the same key and timestamp (an incomplete peer group).
    ///
    /// More rows with that key and time may follow.
    private var peers: BatchBuilder?
    private var peerChanges = KeyChanges()
    private var output: [ColumnBatch] = []

    init(
        keys: [Int],
        time: EventTime,
        calls: [WindowCall],
        _ stage: StreamQuery.Stage,
        _ context: StreamContext
    ) throws(QueryError) {
        let inputTypes = stage.inputTypes[0]
        self.plan = try OverPlan(calls, time: .column(time.column, inputTypes[time.column]))
        (self.keys, self.time, self.inputTypes, self.types) = (keys, time, inputTypes, stage.types)
        self.store = OperatorState(context, timeToLive: stage.timeToLive, reservedBytes: context.memoryBytes / 4)
        self.state = TimedState(context, keyed: self.store)
        self.pending = TimedRows(inputTypes, time: time.column, budgetBytes: context.memoryBytes / 4, context)
        let order = (keys + [time.column]).map { (column: $0, order: KeyOrder()) }
        self.due = DueRows(self.pending, RowOrdering(order, breaksTies: true, of: inputTypes))
        self.state.add(self.pending, name: "pending", keys: keys)
        for (index, frame) in self.plan.frames.enumerated() {
            self.frames.append(
                try OverFrame(frame, tag: UInt8(index + 1), time: time.column, self.store, context.batch)
            )
        }
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        try self.pending.insert(
            self.time.timelyRows(of: batch, at: self.state.watermark, lateCount: &self.state.lateCount)
        )
    }

    func next() throws(QueryError) -> ChangeBatch? {
        if let batch = self.output.popLast() { return ChangeBatch(batch) }
        let passed = self.time.passedValue(at: self.state.watermark)
        if let sorted = try self.due.next(through: passed) {
            if sorted.count > 0, let rows = self.completingPeers(sorted) {
                self.output = try self.compute(rows).limitedParts.reversed()
            }
        } else if self.store.isExpiryDue {
            try self.store.removeExpired()
        } else if try !self.removeIdleKeys(passed) {
            return nil
        }
        return self.output.popLast().map { ChangeBatch($0) } ?? .empty(self.types)
    }

    /// Returns the rows whose peer groups are complete, and buffers the rest.
    private func completingPeers(_ sorted: ColumnBatch) -> ColumnBatch? {
        guard self.plan.needsPeers, self.peers != nil || self.due.remainingCount > 0 else { return sorted }
        if self.peers == nil { (self.peers, self.peerChanges) = (BatchBuilder(self.pending.storages), KeyChanges()) }
        let starts = Selection(
            whereTrue: self.peerChanges.next(sorted.keys(self.keys + [self.time.column], of: self.inputTypes))
        )
        guard starts.count > 0 || self.due.remainingCount == 0 else {
            self.peers?.append(sorted)
            return nil
        }
        let end = self.due.remainingCount == 0 ? sorted.count : Int(starts.rows[starts.count - 1])
        self.peers?.append(sorted[0..<end])
        let complete = self.peers.take()?.batch
        if end < sorted.count {
            self.peers = BatchBuilder(self.pending.storages)
            self.peers?.append(sorted[end..<sorted.count])
        }
        return complete?.count == 0 ? nil : complete
    }

    private func compute(_ rows: ColumnBatch) throws(QueryError) -> ColumnBatch {
        var batch = try self.load(rows)
        var results: [[Column]] = []
        for frame in self.frames { results.append(try frame.compute(&batch)) }
        try self.storeSummaries(batch)
        var output = rows
        for result in self.plan.results {
            switch result {
            case .rowNumber: output.columns.append(batch.numbers)
            case .rank: output.columns.append(batch.ranks)
            case .denseRank: output.columns.append(batch.denseRanks)
            case .aggregate(let frame, let call): output.columns.append(results[frame][call])
            case .defaulted(let frame, let call, let fallback):
                var both = ColumnBuilder(results[frame][call].storage, capacity: 2 * rows.count)
                both.append(results[frame][call])
                both.append(try fallback.evaluate(rows)[0])
                var (choices, counts) = (Selection(capacity: rows.count), results[frame][call + 1].int64s)
                for row in 0..<rows.count { choices.push(counts[row] == 0 ? rows.count + row : row) }
                output.columns.append(both.column.gathered(choices))
            }
        }
        extendLifetime(results)
        return output
    }

    /// Groups sorted rows by key, reads each key's summary, and numbers the rows.
    private func load(_ rows: ColumnBatch) throws(QueryError) -> OverBatch {
        var changes = KeyChanges()
        let starts = Selection(whereTrue: changes.next(rows.keys(self.keys, of: self.inputTypes)))
        var batch = OverBatch(
            rows: rows,
            keys: StreamKeys(Array(self.keys.indices), of: self.keys.map { self.inputTypes[$0] }),
            numbers: Column(.int64, count: rows.count),
            ranks: Column(.int64, count: rows.count),
            denseRanks: Column(.int64, count: rows.count)
        )
        batch.keys.load(rows.selecting(columns: self.keys).gathered(starts))
        let times = rows.columns[self.time.column].int64s
        let (numbers, ranks, denseRanks) = (batch.numbers.int64s, batch.ranks.int64s, batch.denseRanks.int64s)
        for index in 0..<starts.count {
            self.store.prefetch(batch.keys.hashes.values, at: index, count: starts.count)
            let summary = try self.store.get(batch.keys.key(index), .empty) ?? .empty
            var (number, rank, denseRank, time): (Int64, Int64, Int64, Int64) = (0, 0, 0, 0)
            if summary.count > 0 {
                guard summary.count >= 8 * Self.summaryWordCount else { throw .damagedState }
                (number, rank) = (try summary.storedInteger(0), try summary.storedInteger(1))
                (denseRank, time) = (try summary.storedInteger(2), try summary.storedInteger(3))
                guard (0..<1 << 60).contains(number | rank | denseRank) else { throw .damagedState }
            }
            batch.summaries.append(summary)
            let range = Int(starts.rows[index])..<(index + 1 < starts.count ? Int(starts.rows[index + 1]) : rows.count)
            batch.runs.append(KeyRun(rows: range, position: number, summaryOffset: 8 * Self.summaryWordCount))
            for row in range {
                number += 1
                if number == 1 || times[row] != time { (rank, denseRank, time) = (number, denseRank + 1, times[row]) }
                (numbers[row], ranks[row], denseRanks[row]) = (number, rank, denseRank)
            }
        }
        return batch
    }

    private func storeSummaries(_ batch: OverBatch) throws(QueryError) {
        let (times, expires) = (batch.rows.columns[self.time.column].int64s, self.plan.expires)
        var summary = ByteRows()
        for (index, run) in batch.runs.enumerated() {
            let (key, last) = (batch.keys.key(index), run.rows.upperBound - 1)
            var (byteCount, length) = (8 * Self.summaryWordCount, Int64(0))
            for frame in self.frames {
                byteCount += frame.summaries[index].count
                if expires { length = max(length, frame.length(at: last)) }
            }
            // Add a margin of one eighth, because intervals in months or days can make a later frame longer than this
            // one.
            let expiry = times[last].clampedSum(length).clampedSum(length / 8)
            let space = unsafe summary.reserve(byteCount)
            let words = unsafe StoredIntegers(UnsafeMutableRawBufferPointer(start: space, count: byteCount))
            (words[0], words[1]) = (batch.numbers.int64s[last], batch.ranks.int64s[last])
            (words[2], words[3], words[4]) = (batch.denseRanks.int64s[last], times[last], expiry)
            var offset = 8 * Self.summaryWordCount
            for frame in self.frames {
                let part = frame.summaries[index]
                unsafe (space + offset).copyMemory(from: part.base, byteCount: part.count)
                offset += part.count
            }
            try self.store.put(key, .empty, unsafe Bytes(space, count: byteCount))
            if expires, run.position == 0 { try self.store.setTimer(key, at: expiry) }
        }
        extendLifetime(summary)
    }

    /// Removes a limited number of keys whose rows cannot be in any future frame, or returns false if no timer is due.
    private func removeIdleKeys(_ passed: Int64) throws(QueryError) -> Bool {
        for count in 0..<ColumnBatch.rowLimit {
            guard let key = try self.store.popTimer(through: passed) else { return count > 0 }
            guard let expiry = try self.store.get(key, .empty)?.storedInteger(4) else { continue }
            if expiry <= passed { try self.store.removeAll(key) } else { try self.store.setTimer(key, at: expiry) }
        }
        return true
    }
}
