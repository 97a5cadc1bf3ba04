internal import Columns
internal import Expressions
internal import QueryEngine
internal import RowState
internal import StreamQuery

/// An interval join, which matches rows whose event times are within a bounded distance and outputs each match as soon
/// as both rows have arrived.
///
/// For each key, the state has one entry per row that could still match, ordered by side, time and sequence number. The
/// entry's value is a one-byte matched flag followed by the row. A row expires when the watermark passes the end of its
/// interval. A row that arrives behind the watermark is joined with the rows that have not expired. It is never output as
/// unmatched, because its match may have expired. With a ``RowHistory``, it is joined with the expired rows too, and is
/// late only if those are incomplete or one of them has had another result.
final class IntervalJoinOperator: TimedOperator {
    /// The properties of one input.
    private struct Side {
        let time: EventTime
        let codec: RowCodec
        var keys: StreamKeys

        /// The key columns for which NULL never matches.
        let strictKeys: [Int]

        /// The allowed time offset of a matching row, relative to a row on this side.
        let reach: ClosedRange<Int64>

        /// Whether a row without a match produces output.
        let keepsUnmatched: Bool

        /// Whether the search for a row's matches can stop at the first one.
        let stopsAtMatch: Bool

        /// Whether a stored row without a match will still be output with its own time.
        var waits: Bool { self.keepsUnmatched || self.stopsAtMatch }

        /// A lower bound on the event times of all rows that have arrived.
        var earliest = Int64.max
    }

    /// The batch that is being joined.
    private struct Probe {
        let side: Int
        let rows: ColumnBatch
        let times: Column

        /// Per-row flags that mark rows with a NULL key, and rows that have matched.
        let unmatchable: Buffer?
        let matched: Buffer
        /// Per-row flags that mark rows for which the history cannot give the right result.
        let refused: Buffer?
        var row = 0
        var isScanning = false
        var isInHistory: Bool = false
    }

    /// The number of entries and keys that one step visits.
    private static let stepLimit = 4 * ColumnBatch.rowLimit

    /// The number of candidates to read at a time for a row that needs only its first match.
    private static let trialCount = 32

    let state: TimedState
    private let store: OperatorState
    private let join: StreamJoinStep
    private let types: [SQLType]
    private var sides: [Side] = []
    private let residual: RowFilter?
    private let history: (any RowHistory)?
    private let unmatchedTimes: UnmatchedTimes
    private let cursor: RowState.RowCursor
    private let (lower, upper) = (EntryKey(), EntryKey())
    private var probe: Probe?
    private var output: [ColumnBatch] = []

    /// The stored rows that the current step has read, and the entry keys of those that are match candidates.
    private var found = [ByteRows(), ByteRows()]
    private var entries = ByteRows()
    private var values = ByteRows()

    /// The key whose timer has fired, and the join side whose expired rows are being read.
    private var expiring: (key: RowKey, side: Int)?

    init(
        _ join: StreamJoinStep,
        times: [EventTime],
        difference: ClosedRange<Int64>,
        _ stage: StreamQuery.Stage,
        _ context: StreamContext
    ) throws(QueryError) {
        (self.join, self.types) = (join, stage.types)
        self.store = OperatorState(context)
        self.state = TimedState(context, keyed: self.store)
        self.residual = try join.residual.map { condition throws(QueryError) in try RowFilter([condition]) }
        self.cursor = RowCursor(self.store.store)
        let length: UInt64 = max(difference.lowerBound.magnitude, difference.upperBound.magnitude)
        (self.history, self.unmatchedTimes) = (context.history, UnmatchedTimes(self.store, interval: length, context))
        let reversed = Int64(clamping: -Int128(difference.upperBound))...Int64(clamping: -Int128(difference.lowerBound))
        for (index, types) in stage.inputTypes.enumerated() {
            let isLeft = index == 0
            self.sides.append(
                Side(
                    time: times[index],
                    codec: RowCodec(types),
                    keys: StreamKeys(join.keys.map { isLeft ? $0.left : $0.right }, of: types),
                    strictKeys: join.keys.filter { !$0.matchesNull }.map { isLeft ? $0.left : $0.right },
                    reach: isLeft ? difference : reversed,
                    keepsUnmatched: (isLeft ? [.left, .full, .anti, .mark] : [.right, .full]).contains(join.kind),
                    stopsAtMatch: isLeft && [.semi, .anti, .mark].contains(join.kind)
                )
            )
        }
    }

    /// The output watermark: the input watermark delayed by the maximum row retention time.
    var watermark: Int64 {
        guard self.state.watermark != .max else { return .max }
        let longest = self.sides.reduce(0) { max($0, $1.reach.upperBound) }
        return self.state.watermark.clampedSum((-longest).flooredQuotient(1_000))
    }

    func earliestOutput() throws(QueryError) -> Int64 {
        let sides: [Int] = self.sides.indices.filter { self.sides[$0].waits }
        guard let retained = sides.map(self.firstRetained).min() else { return .max }
        return try self.unmatchedTimes.earliest(from: retained)?.flooredQuotient(1_000) ?? .max
    }

    func flush() throws(QueryError) { try self.unmatchedTimes.flush() }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        let time = self.sides[input].time
        let rows = try time.timelyRows(of: batch, at: .min, lateCount: &self.state.lateCount)
        guard rows.count > 0 else { return }
        let values = rows.columns[time.column].int64s
        let earliest = rows.columns[time.column].bounds.lowerBound.clampedSum(time.shift)
        self.sides[input].earliest = min(self.sides[input].earliest, earliest)
        self.sides[input].keys.load(rows)
        self.probe = Probe(
            side: input,
            rows: rows,
            times: .generated(count: rows.count) { values[$0].clampedSum(time.shift) },
            unmatchable: Column.nulls(inAnyOf: self.sides[input].strictKeys.map { rows.columns[$0] }),
            matched: Buffer(byteCount: rows.count, isZeroed: true),
            refused: self.history.map { _ in Buffer(byteCount: rows.count, isZeroed: true) }
        )
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.state.finishRestoring(keeping: pieces)
        for side in self.sides.indices { self.sides[side].earliest = .min }
        guard self.history?.isRestored == false, self.state.watermark != .min else { return }
        self.history?.forget(Int64.min...self.state.watermark.passedMicrosecond)
    }

    /// Returns the earliest event time of a side's rows that have not expired.
    private func firstRetained(_ side: Int) -> Int64 {
        guard self.state.watermark != .min else { return .min }
        return Int64(
            clamping: Int128(self.state.watermark.passedMicrosecond) - Int128(self.sides[side].reach.upperBound) + 1
        )
    }

    func next() throws(QueryError) -> ChangeBatch? {
        if let batch = self.output.popLast() { return ChangeBatch(batch) }
        if var probe = self.probe.take() {
            try self.match(&probe)
            if probe.row < probe.rows.count { self.probe = probe } else { try self.insert(probe) }
        } else if try !self.removeExpired() {
            return nil
        }
        return self.output.popLast().map { ChangeBatch($0) } ?? .empty(self.types)
    }

    /// Reads the next candidates from the other side, and outputs the matches among them.
    private func match(_ probe: inout Probe) throws(QueryError) {
        let (side, other) = (self.sides[probe.side], UInt8(1 - probe.side))
        let (matched, unmatchable) = (probe.matched.cells(UInt8.self), probe.unmatchable?.cells(UInt8.self))
        let needsEntries = !side.stopsAtMatch
        var (owners, rowStart) = (Selection(capacity: ColumnBatch.rowLimit), 0)
        let firstRetained = self.firstRetained(Int(other))
        var candidates = ByteRows()
        swap(&candidates, &self.found[0])
        candidates.removeAll()
        self.entries.removeAll()
        while probe.row < probe.rows.count, !candidates.isFullBatch {
            if !probe.isScanning {
                self.store.prefetch(side.keys.hashes.values, at: probe.row, count: probe.rows.count)
                self.startScan(&probe, firstRetained: firstRetained)
                (probe.isScanning, rowStart) = (true, owners.count)
            }
            let isDone = unmatchable?[probe.row] == 1 || (side.stopsAtMatch && matched[probe.row] == 1)
            if probe.isInHistory, !isDone {
                guard let row = try self.nextExpired(&probe) else { continue }
                if needsEntries { self.entries.append(.empty) }
                candidates.append(row)
                owners.push(probe.row)
                continue
            }
            guard !isDone, try self.cursor.step() else {
                (probe.row, probe.isScanning) = (probe.row + 1, false)
                continue
            }
            if side.stopsAtMatch, self.residual == nil {
                matched[probe.row] = 1
                continue
            }
            let value = self.cursor.valueBytes
            guard value.count > 0 else { throw .damagedState }
            if needsEntries { self.entries.append(value[0] == 0 ? self.cursor.entryBytes : .empty) }
            candidates.append(value.dropFirst(1))
            owners.push(probe.row)
            // Without a residual condition, every candidate is a match, so later rows need not read it again.
            if self.sides[Int(other)].stopsAtMatch, self.residual == nil {
                try self.store.remove(side.keys.key(probe.row), self.cursor.entryBytes)
            }
            if side.stopsAtMatch, owners.count - rowStart >= Self.trialCount { break }
        }
        if owners.count > 0 { try self.test(self.sides[Int(other)].codec.decode(candidates), owners, probe) }
        swap(&candidates, &self.found[0])
    }

    @inline(__always) private func startScan(_ probe: inout Probe, firstRetained: Int64) {
        let (time, other) = (probe.times.int64s[probe.row], UInt8(1 - probe.side))
        let (key, reach) = (self.sides[probe.side].keys.key(probe.row), self.sides[probe.side].reach)
        let (first, last) = (time.clampedSum(reach.lowerBound), time.clampedSum(reach.upperBound))
        // An expired row stays in the store until its timer fires, and then moves to the history.
        let start: Int64 = self.history == nil ? max(first, firstRetained) : first
        self.cursor.start(key, from: self.lower(other, start), to: self.upper.after(other, last))
        probe.isInHistory = false
        guard first < firstRetained, first <= last, let history else { return }
        let expired: ClosedRange<Int64> = first...min(last, firstRetained - 1)
        if history.hasForgotten(expired) { probe.refused?.cells(UInt8.self)[probe.row] = 1 }
        history.find(key, times: expired)
        probe.isInHistory = true
    }

    /// Reads one row of the history, and returns it if it is a candidate.
    private func nextExpired(_ probe: inout Probe) throws(QueryError) -> Bytes? {
        guard let row = try self.history?.next() else {
            probe.isInHistory = false
            return nil
        }
        let other: Int = 1 - probe.side
        guard row.side == other else { return nil }
        guard !row.isMatched, self.sides[other].waits else {
            return row.bytes
        }
        probe.refused?.cells(UInt8.self)[probe.row] = 1
        return nil
    }

    /// Applies the residual condition to candidates.
    ///
    /// `owners` gives the row of the probe batch for each candidate.
    private func test(_ candidates: ColumnBatch, _ owners: Selection, _ probe: Probe) throws(QueryError) {
        let (own, other) = (probe.rows.gathered(owners), self.sides[1 - probe.side])
        let pairs = probe.side == 0 ? own.adding(candidates.columns) : candidates.adding(own.columns)
        let passed = try self.residual?.select(pairs) ?? Selection(range: 0..<pairs.count)
        var firsts = Selection(capacity: passed.count)
        let matched = probe.matched.cells(UInt8.self)
        for index in 0..<passed.count {
            let pair = Int(passed.rows[index])
            let row = Int(owners.rows[pair])
            matched[row] = 1
            guard !self.sides[probe.side].stopsAtMatch, self.entries[pair].count > 0 else { continue }
            let key = self.sides[probe.side].keys.key(row)
            guard try self.recordMatch(key, self.entries[pair], removes: other.stopsAtMatch) else { continue }
            firsts.push(pair)
            if other.waits {
                try self.unmatchedTimes.add(-1, at: EntryKey.number(0, in: self.entries[pair]), of: key)
            }
        }
        if !self.sides[0].stopsAtMatch {
            let columns = ColumnBatch(self.join.output.map { pairs.columns[$0] }, count: pairs.count)
            if passed.count > 0 { self.output.append(columns.keeping(passed)) }
        } else if other.stopsAtMatch, self.join.kind != .anti {
            self.emit(candidates.keeping(firsts), side: 0, isMatched: true)
        }
    }

    /// Marks a stored row as matched or removes it, and returns whether this was its first match.
    private func recordMatch(_ key: RowKey, _ entry: Bytes, removes: Bool) throws(QueryError) -> Bool {
        do {
            if removes { return self.residual == nil ? true : try unsafe self.store.store.remove(key, entry.raw) }
            guard let value = try unsafe self.store.store.get(key, entry.raw), unsafe value[0] == 0 else {
                return false
            }
            try unsafe self.store.store.update(key, entry.raw, byteCount: value.count).value[0] = 1
            return true
        } catch { throw .init(error) }
    }

    /// Stores the probe rows that could still match a later row, and outputs those whose result is now final.
    private func insert(_ probe: Probe) throws(QueryError) {
        let (side, tag, count) = (self.sides[probe.side], UInt8(probe.side), probe.rows.count)
        let (times, matched, unmatchable) = (
            probe.times.int64s, probe.matched.cells(UInt8.self), probe.unmatchable?.cells(UInt8.self)
        )
        let passed = self.state.watermark.passedMicrosecond
        var unmatched = Selection(capacity: count)
        self.values.removeAll()
        side.codec.append(probe.rows, to: &self.values)
        let hasExpiredRows = self.sides[1 - probe.side].earliest < self.firstRetained(1 - probe.side)
        for row in 0..<count where !side.stopsAtMatch || matched[row] == 0 {
            let isLate: Bool =
                probe.refused.map { $0.cells(UInt8.self)[row] == 1 }
                ?? (times[row] <= passed && (hasExpiredRows || (side.keepsUnmatched && matched[row] == 0)))
            if isLate { self.state.lateCount += 1 }
            // An anti-join stores a row only to output it as unmatched.
            if isLate, side.stopsAtMatch, side.keepsUnmatched { continue }
            guard unmatchable?[row] != 1, times[row].clampedSum(side.reach.upperBound) > passed else {
                if matched[row] == 0, !isLate { unmatched.push(row) }
                if unmatchable?[row] != 1 {
                    let expired = ExpiredRow(side: tag, isMatched: isLate || matched[row] == 1, bytes: self.values[row])
                    try self.history?.append(expired, of: side.keys.key(row), time: times[row])
                }
                continue
            }
            let (key, encoded) = (side.keys.key(row), self.values[row])
            // Each side has a timer only for its earliest row. When that timer fires, the next one is set.
            self.cursor.start(key, from: self.lower(tag), to: self.upper.after(tag, times[row]))
            if try !self.cursor.step() { try self.store.setTimer(key, at: self.timer(times[row], side)) }
            do {
                let entry = self.lower(tag, times[row], self.state.sequence)
                let value = try unsafe self.store.store.update(key, entry.raw, byteCount: encoded.count + 1).value
                unsafe value[0] = isLate && !side.stopsAtMatch ? 1 : matched[row]
                unsafe UnsafeMutableRawBufferPointer(rebasing: value[1...]).copyMemory(from: encoded.raw)
            } catch { throw .init(error) }
            self.state.sequence &+= 1
            if side.waits, matched[row] == 0, !isLate || side.stopsAtMatch {
                try self.unmatchedTimes.add(1, at: times[row], of: key)
            }
        }
        if self.discardsUnmatched(probe.side) { self.state.unmatchedCount += unmatched.count }
        if side.keepsUnmatched { self.emit(probe.rows.keeping(unmatched), side: probe.side, isMatched: false) }
        guard side.stopsAtMatch, self.join.kind != .anti else { return }
        self.emit(probe.rows.keeping(Selection(count) { matched[$0] == 1 }), side: 0, isMatched: true)
    }

    /// Returns the expiry time of a row.
    ///
    /// If expiry produces no output, the time is rounded up so that one timer can remove many rows with the same key.
    @inline(__always) private func timer(_ time: Int64, _ side: Side) -> Int64 {
        let expiry = time.clampedSum(side.reach.upperBound)
        guard !side.keepsUnmatched, side.reach.upperBound > 0 else { return expiry }
        return expiry | (Int64.max &>> side.reach.upperBound.leadingZeroBitCount) &>> 2
    }

    /// Removes some expired rows and outputs the unmatched ones, or returns false if no timer is due.
    private func removeExpired() throws(QueryError) -> Bool {
        let passed = self.state.watermark.passedMicrosecond
        var stepCount = 0
        for side in 0..<2 { self.found[side].removeAll() }
        while stepCount < Self.stepLimit, !self.found[0].isFullBatch, !self.found[1].isFullBatch {
            if self.expiring == nil, let key = try self.store.popTimer(through: passed) {
                self.startExpiry(key, side: 0)
            }
            guard let (key, index) = self.expiring else { break }
            stepCount += 1
            let time = try self.cursor.step() ? try EntryKey.number(0, in: self.cursor.entryBytes) : nil
            guard let time, time.clampedSum(self.sides[index].reach.upperBound) <= passed else {
                if let time { try self.store.setTimer(key, at: self.timer(time, self.sides[index])) }
                if index == 0 { self.startExpiry(key, side: 1) } else { self.expiring = nil }
                continue
            }
            let value = self.cursor.valueBytes
            guard value.count > 0 else { throw .damagedState }
            if value[0] == 0, self.discardsUnmatched(index) { self.state.unmatchedCount += 1 }
            let row = ExpiredRow(side: UInt8(index), isMatched: value[0] != 0, bytes: value.dropFirst(1))
            if self.sides[index].keepsUnmatched, !row.isMatched { self.found[index].append(row.bytes) }
            if self.state.watermark != .max { try self.history?.append(row, of: key, time: time) }
            do { try self.cursor.remove() } catch { throw .init(error) }
            if self.sides[index].waits, !row.isMatched { try self.unmatchedTimes.add(-1, at: time, of: key) }
        }
        for side in 0..<2 where !self.found[side].isEmpty {
            self.emit(try self.sides[side].codec.decode(self.found[side]), side: side, isMatched: false)
        }
        return stepCount > 0
    }

    /// Returns whether a side's rows appear in the output only if they match.
    private func discardsUnmatched(_ side: Int) -> Bool {
        !self.sides[side].keepsUnmatched && !self.sides[1 - side].stopsAtMatch
    }

    private func startExpiry(_ key: RowKey, side: Int) {
        self.expiring = (key, side)
        self.cursor.start(key, from: self.lower(UInt8(side)), to: self.upper(UInt8(side + 1)))
    }

    /// Outputs rows from one side, padded with NULL for the other side's columns.
    private func emit(_ rows: ColumnBatch, side: Int, isMatched: Bool) {
        guard rows.count > 0 else { return }
        let (leftWidth, rightWidth) = (self.sides[0].codec.types.count, self.sides[1].codec.types.count)
        let own = side == 0 ? 0..<leftWidth : leftWidth..<leftWidth + rightWidth
        let columns = zip(self.join.output, self.types).map { position, type in
            if own.contains(position) { return rows.columns[position - own.lowerBound] }
            let value = position == leftWidth + rightWidth ? Scalar.boolean(isMatched) : .null
            return Column(type.storage, repeating: value, count: rows.count)
        }
        self.output.append(ColumnBatch(columns, count: rows.count))
    }
}
