internal import Columns
internal import Expressions
internal import RowState
internal import StreamQuery

/// A symmetric hash join that keeps the rows of both inputs and updates its result.
///
/// Both sides are stored under one key, so they expire together. Each entry key consists of a byte that identifies the
/// side, followed by the row. The entry's value is the row's multiplicity. The entry with the empty key holds each
/// side's row count, which determines whether a row has a match. With a residual condition, each row stores its number
/// of matches instead.
final class UpdatingJoin: ExpiringOperator {
    let state: OperatorState
    private let step: StreamJoinStep
    private let types: [SQLType]
    private let sides: [JoinSide]
    private let residual: RowFilter?
    private let residualColumns: Set<Int>
    private let isAppending: Bool
    private let withheld: WithheldRows?
    private var scan: JoinScan
    private var batch: ColumnBatch?
    private var pending = PendingChanges()
    /// The buffered changes of each input, so that only the last version of a busy row is joined.
    private var buffers: [JoinBuffer]
    private let bufferBytes: Int
    /// The inputs whose buffers are being joined.
    private var draining: [Int] = []
    private var spool: JoinSpool?
    private var drainsSpool = false
    /// The input watermark from before the spool's first row.
    private var heldWatermark: Int64?

    init(_ stage: StreamQuery.Stage, _ step: StreamJoinStep, _ context: StreamContext) throws(QueryError) {
        // With expiry, a retraction and an insertion of the same row do not cancel, because the row may be missing.
        let buffers = stage.timeToLive == nil && (stage.mayRetract(input: 0) || stage.mayRetract(input: 1))
        self.bufferBytes = buffers ? context.bufferBytes / 2 : 0
        self.buffers = stage.inputTypes.map(JoinBuffer.init)
        self.state = OperatorState(context, timeToLive: stage.timeToLive, reservedBytes: 4 * self.bufferBytes)
        self.step = step
        self.types = stage.types
        self.residual = try step.residual.map { condition throws(QueryError) in try RowFilter([condition]) }
        self.residualColumns = step.residual?.columnIDs ?? []
        self.sides = [JoinSide(0, of: stage, step), JoinSide(1, of: stage, step)]
        let inputsAppend = !self.sides[0].mayRetract && !self.sides[1].mayRetract
        self.isAppending = inputsAppend && (step.kind == .inner || step.kind == .semi)
        self.withheld = inputsAppend ? nil : context.withheld
        self.scan = JoinScan(self.state, self.sides, step)
        if stage.timeToLive == nil, !step.keys.isEmpty {
            self.spool = JoinSpool(stage.inputTypes, keys: self.sides.map(\.keys), context)
        }
    }

    var watermark: Int64 { self.heldWatermark ?? self.state.watermark }

    func expire(now: Int64) {
        self.state.setClock(now)
        if self.spool?.isDue(now: now) == true { self.drainsSpool = true }
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        if !self.sides[input].mayRetract { try batch.requireAppends() }
        guard self.bufferBytes > 0, try self.buffers[input].add(batch) else {
            return try self.submit(batch, input: input)
        }
        if self.buffers[input].contentBytes > self.bufferBytes { self.draining = [input] }
    }

    private func submit(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        guard try self.spool?.add(batch, input: input, writtenBytes: self.state.store.writes.bytes) == true else {
            return self.begin(batch, input: input)
        }
        self.heldWatermark = self.watermark
        if self.spool?.isFull == true { self.drainsSpool = true }
    }

    private func begin(_ batch: ChangeBatch, input: Int) {
        var batch = batch
        if input == 1, !self.step.kind.hasPairs, self.state.timeToLive == nil, let weights = batch.weights?.int64s {
            // Apply insertions before retractions. Otherwise, each update of a key's only right row would flip the
            // match status of all its left rows twice.
            let rows = 0..<batch.count
            batch = batch.gathered(Selection(rows.filter { weights[$0] > 0 } + rows.filter { weights[$0] < 0 }))
        }
        self.batch = batch.rows
        self.scan.begin(batch, input: input)
    }

    func flush() { (self.draining, self.drainsSpool) = ([0, 1], true) }

    func next() throws(QueryError) -> ChangeBatch? {
        if let changes = self.pending.next() { return changes }
        while self.batch == nil, let input = self.draining.last {
            if let changes = try self.buffers[input].next() {
                try self.submit(changes, input: input)
            } else {
                self.draining.removeLast()
            }
        }
        if self.batch == nil, self.drainsSpool {
            if let (changes, input) = try self.spool?.next() {
                self.begin(changes, input: input)
            } else {
                (self.drainsSpool, self.heldWatermark) = (false, nil)
            }
        }
        guard let batch = self.batch else { return try self.state.expiryStep(self.types) }
        let finished = try self.scan.collectPairs()
        if finished.upperBound == batch.count { self.batch = nil }
        let (own, other) = (self.sides[self.scan.input], self.sides[1 - self.scan.input])
        let decoded = try other.stored.codec.decode(self.scan.entries, skipping: 1)
        let probes = Selection(numbers: self.scan.probes)
        func otherColumn(_ position: Int) -> Column {
            if let column = other.stored.column(position, of: decoded) { return column }
            return batch.columns[own.keys[other.keys.firstIndex(of: position) ?? 0]].gathered(probes)
        }
        var matches: Selection?
        if let residual = self.residual, probes.count > 0 {
            let unused = Column(.byte, repeating: .null, count: probes.count)
            let columns = (0..<self.sides[1].columns.upperBound).map { position in
                guard self.residualColumns.contains(position) else { return unused }
                guard own.columns.contains(position) else { return otherColumn(position - other.columns.lowerBound) }
                return batch.columns[position - own.columns.lowerBound].gathered(probes)
            }
            matches = try self.matches(among: ColumnBatch(columns, count: probes.count), residual)
        }
        let output = try self.scan.output(matches: matches ?? Selection(range: 0..<probes.count), finished: finished)
        guard !output.weights.isEmpty else { return .empty(self.types) }
        let (rows, pairs) = (Selection(numbers: output.rows), Selection(numbers: output.pairs))
        let gather = self.step.kind == .inner ? Column.gathered : Column.gatheredOrNull
        let columns = self.step.output.map { position in
            if own.columns.contains(position) { return gather(batch.columns[position - own.columns.lowerBound])(rows) }
            if other.columns.contains(position) {
                return gather(otherColumn(position - other.columns.lowerBound))(pairs)
            }
            return Column(.byte, count: output.marks.count, values: Buffer(copying: output.marks))
        }
        self.pending.assign(ChangeBatch(columns, weights: output.weights), repeatsRows: self.isAppending)
        return self.pending.next()
    }

    /// Returns the pairs that satisfy the condition, which a withheld pair does not.
    private func matches(among pairs: ColumnBatch, _ condition: RowFilter) throws(QueryError) -> Selection {
        do { return try condition.select(pairs) } catch {
            guard let withheld else { throw error }
            let kept = try withheld.withhold(from: pairs, weight: self.scan.weight) { part throws(QueryError) in
                _ = try condition.select(part)
            }
            return kept.selecting(try condition.select(pairs.gathered(kept)))
        }
    }
}

extension StreamJoinStep.Kind {
    /// Whether the join type outputs a row for each matching pair.
    fileprivate var hasPairs: Bool { self != .semi && self != .anti && self != .mark }
}

/// The description of one input of a join.
private struct JoinSide {
    /// The positions of the input's columns among those of both inputs.
    let columns: Range<Int>
    let types: [SQLType]
    let keys: [Int]

    /// The key columns for which NULL never matches.
    let strictKeys: [Int]
    let stored: StoredColumns
    let mayRetract: Bool

    /// Whether this side's rows are output on their own (without the other side's columns) when matched, and when
    /// unmatched.
    let showsMatched: Bool
    let showsUnmatched: Bool

    /// The lower and upper bounds of this side's entry keys, which are its tag byte and that byte plus one.
    private let bounds: Buffer

    init(_ input: Int, of stage: StreamQuery.Stage, _ step: StreamJoinStep) {
        let start = input == 0 ? 0 : stage.inputTypes[0].count
        let used = (step.residual?.columnIDs ?? []).union(step.output)
        self.types = stage.inputTypes[input]
        self.columns = start..<start + self.types.count
        self.keys = step.keys.map { input == 0 ? $0.left : $0.right }
        self.strictKeys = zip(self.keys, step.keys).filter { !$1.matchesNull }.map(\.0)
        let needed = self.types.indices.filter { used.contains(start + $0) }
        self.stored = StoredColumns(self.types, keys: self.keys, needed: needed)
        self.mayRetract = stage.mayRetract(input: input)
        self.showsMatched = input == 0 && (step.kind == .semi || step.kind == .mark)
        let outer: [StreamJoinStep.Kind] = input == 0 ? [.left, .full, .anti, .mark] : [.right, .full]
        self.showsUnmatched = outer.contains(step.kind)
        self.bounds = Buffer(copying: [UInt8(input + 1), UInt8(input + 2)])
    }

    /// Whether the result depends on which of the side's rows have a match.
    var isTracked: Bool { self.showsMatched || self.showsUnmatched }
    var lowerBound: Bytes { self.bounds.bytes[0..<1] }
    var upperBound: Bytes { self.bounds.bytes[1..<2] }
}

/// The output changes from one step of a join.
///
/// Each refers to an input row, a stored row, or both.
private struct JoinOutput {
    var rows: [UInt32] = []
    var pairs: [UInt32] = []
    var weights: [Int64] = []
    var marks: [UInt8] = []

    @inline(__always) mutating func append(row: UInt32, pair: UInt32, weight: Int64, isMatched: Bool) {
        self.rows.append(row)
        self.pairs.append(pair)
        self.weights.append(weight)
        self.marks.append(isMatched ? 1 : 0)
    }
}

/// The state of a join while it processes one batch.
///
/// Each input row is stored and paired with the rows on the other side that have the same key.
private struct JoinScan {
    /// The effect of one input row on the join.
    private struct Probe {
        /// The row's weight, excluding retractions of rows that were not stored.
        var weight: Int64
        var matchCount: Int64 = 0

        /// Whether this change adds the first row or removes the last row for its key on this side.
        ///
        /// It is set only if there is no residual condition.
        var flipsOthers = false
    }

    private let state: OperatorState
    private let cursor: RowState.RowCursor
    private let hasPairs: Bool
    private let hasResidual: Bool
    private let hasTotals: Bool

    /// Whether a left row can be discarded once it has matched, because it can no longer affect the result.
    private let forgetsMatched: Bool

    private(set) var input = 0
    private var (own, other): (JoinSide, JoinSide)
    private var (keys, otherKeys): (StreamKeys, StreamKeys)
    private var encoded = ByteRows()
    private var entry = ByteString()
    private var weights: Column?
    private var nullKeys: Buffer?
    private var effects: [Probe] = []
    private var isScanning = false

    /// The number of each row's key, if the batch's rows are stored and paired once for each key.
    private var groups: Selection?
    private var groupKeys = KeyTable()
    private var groupRows = ValueChanges()

    /// For each key that has been reached, its pairs if the current step contains all of them.
    private var groupPairs: [Range<Int>?] = []

    /// The number of batches to process row by row, because the keys of a recent batch rarely repeated.
    private var (groupingDelay, otherGroupingDelay) = (0, 0)
    private static var groupingDelayLimit: Int { 8 }

    /// The candidate pairs of the current step, each consisting of an input row and a stored row from the other side
    /// with its multiplicity.
    private(set) var probes: [UInt32] = []
    private(set) var entries = ByteRows()
    private var multiplicities: [Int64] = []

    init(_ state: OperatorState, _ sides: [JoinSide], _ step: StreamJoinStep) {
        self.state = state
        self.cursor = RowState.RowCursor(state.store)
        self.hasPairs = step.kind.hasPairs
        self.hasResidual = step.residual != nil
        self.hasTotals = step.residual == nil && step.kind != .inner
        self.forgetsMatched = self.hasTotals && !self.hasPairs && !sides[0].mayRetract && !sides[1].mayRetract
        self.own = sides[0]
        self.other = sides[1]
        self.keys = StreamKeys(sides[0].keys, of: sides[0].types)
        self.otherKeys = StreamKeys(sides[1].keys, of: sides[1].types)
    }

    mutating func begin(_ batch: ChangeBatch, input: Int) {
        if input != self.input {
            swap(&self.own, &self.other)
            swap(&self.keys, &self.otherKeys)
            swap(&self.groupingDelay, &self.otherGroupingDelay)
            self.input = input
        }
        self.keys.load(batch.rows)
        self.own.stored.encode(batch.rows, into: &self.encoded)
        self.weights = batch.weights
        self.nullKeys = Column.nulls(inAnyOf: self.own.strictKeys.map { batch.rows.columns[$0] })
        self.effects.removeAll(keepingCapacity: true)
        self.groups = self.groupByKey()
    }

    /// Groups the rows by key if keys repeat, and if the result does not depend on the order in which rows are stored.
    private mutating func groupByKey() -> Selection? {
        self.groupPairs.removeAll(keepingCapacity: true)
        guard !self.own.mayRetract, !self.own.isTracked, !self.other.isTracked, self.keys.codec.formBytes == 0 else {
            return nil
        }
        guard self.groupingDelay == 0 else {
            self.groupingDelay -= 1
            return nil
        }
        self.groupKeys.removeAll()
        let groups = self.groupKeys.numbers(of: self.keys)
        guard 2 * self.groupKeys.count <= groups.count else {
            self.groupingDelay = Self.groupingDelayLimit
            return nil
        }
        self.groupRows.removeAll()
        self.groupRows.add(self.encoded, groups: groups, groupCount: self.groupKeys.count, weights: nil)
        return groups
    }

    /// Collects the next batch of candidate pairs, and returns the range of input rows that have been fully processed.
    mutating func collectPairs() throws(QueryError) -> Range<Int> {
        self.probes.removeAll(keepingCapacity: true)
        self.multiplicities.removeAll(keepingCapacity: true)
        self.entries.removeAll()
        for group in self.groupPairs.indices { self.groupPairs[group] = nil }
        let (start, groups) = (self.effects.count - (self.isScanning ? 1 : 0), self.groups?.rows)
        var firstPair: Int?
        while self.isScanning || self.effects.count < self.keys.count {
            guard self.isScanning else {
                let row = self.effects.count
                firstPair = self.probes.count
                self.isScanning =
                    if let groups { try self.store(row, group: Int(groups[row])) } else { try self.store(row) }
                continue
            }
            let row = self.effects.count &- 1
            guard self.probes.count < ColumnBatch.rowLimit, self.entries.contentBytes < PendingChanges.stepBytesLimit
            else { return start..<row }
            if try self.cursor.step() {
                self.multiplicities.append(try self.cursor.valueBytes.multiplicity())
                self.entries.append(self.cursor.entryBytes)
                self.probes.append(UInt32(truncatingIfNeeded: row))
            } else {
                self.isScanning = false
                if let groups, let firstPair { self.groupPairs[Int(groups[row])] = firstPair..<self.probes.count }
                guard self.forgetsMatched else { continue }
                try self.state.removeAll(self.keys.key(row), from: self.other.lowerBound, to: self.other.upperBound)
            }
        }
        return start..<self.effects.count
    }

    func weight(ofPair pair: Int) throws(QueryError) -> Int64 {
        try self.effects[Int(self.probes[pair])].weight.times(self.multiplicities[pair])
    }

    /// Stores all rows of a key at its first row, and returns whether a scan of the other side was started for a row.
    private mutating func store(_ row: Int, group: Int) throws(QueryError) -> Bool {
        self.effects.append(Probe(weight: 1))
        let isFirst = group == self.groupPairs.count
        if isFirst {
            self.groupPairs.append(nil)
            self.state.prefetch(self.groupKeys.hashes, at: group)
        }
        guard self.nullKeys?.cells(UInt8.self)[row] != 1 else { return false }
        if isFirst {
            _ = try self.groupRows.store(group, in: self.state, self.keys.key(row), prefix: self.own.lowerBound)
        }
        guard let pairs = self.groupPairs[group], self.probes.count &+ pairs.count <= ColumnBatch.rowLimit,
            self.entries.contentBytes < PendingChanges.stepBytesLimit
        else {
            self.cursor.start(self.keys.key(row), from: self.other.lowerBound, to: self.other.upperBound)
            return true
        }
        for pair in pairs {
            self.multiplicities.append(self.multiplicities[pair])
            self.entries.repeatRow(pair)
            self.probes.append(UInt32(truncatingIfNeeded: row))
        }
        return false
    }

    /// Applies an input row to the state, and returns whether a scan of the other side was started for it.
    private mutating func store(_ row: Int) throws(QueryError) -> Bool {
        self.state.prefetch(self.keys.hashes.values, at: row, count: self.keys.count)
        var probe = Probe(weight: self.weights?.int64s[row] ?? 1)
        defer { self.effects.append(probe) }
        guard self.nullKeys?.cells(UInt8.self)[row] != 1 else { return false }
        let key = self.keys.key(row)
        var isStored = true
        if self.forgetsMatched, self.input == 0 { isStored = try self.state.update(key, .empty, count: 2)[1] == 0 }
        if isStored {
            self.entry.assign(self.own.lowerBound, self.encoded[row])
            let count = self.hasResidual && self.own.isTracked ? 2 : 1
            let (old, new) = try self.state.add(probe.weight, to: key, self.entry.bytes, count: count)
            probe.weight = new &- old
            guard probe.weight != 0 else { return false }
        }
        if self.hasTotals {
            let totals = try self.state.update(key, .empty, count: 2)
            let (old, new) = (totals[self.input], try totals[self.input].plus(probe.weight))
            totals[self.input] = new
            probe.matchCount = totals[1 &- self.input]
            probe.flipsOthers = self.other.isTracked && (old == 0 || new == 0)
            if new == 0, probe.matchCount == 0 { try self.state.remove(key, .empty) }
            guard probe.matchCount > 0, self.hasPairs || probe.flipsOthers else { return false }
        }
        self.cursor.start(key, from: self.other.lowerBound, to: self.other.upperBound)
        return true
    }

    /// Returns the output changes for the matching pairs and the fully processed rows, in input order.
    mutating func output(matches: Selection, finished: Range<Int>) throws(QueryError) -> JoinOutput {
        var output = JoinOutput()
        var unfinished = finished.lowerBound
        for index in 0..<matches.count {
            let pair = matches.rows[index]
            let (row, multiplicity) = (Int(self.probes[Int(pair)]), self.multiplicities[Int(pair)])
            if self.own.isTracked {
                for earlier in unfinished..<row { try self.finish(earlier, &output) }
                unfinished = row
                if self.hasResidual {
                    self.effects[row].matchCount = try self.effects[row].matchCount.plus(multiplicity)
                }
            }
            let weight = self.effects[row].weight
            if self.other.isTracked, try self.flips(pair: Int(pair), row: row) {
                for isMatched in weight > 0 ? [false, true] : [true, false]
                where isMatched ? self.other.showsMatched : self.other.showsUnmatched {
                    let change = isMatched == (weight > 0) ? multiplicity : -multiplicity
                    output.append(row: Selection.noRow, pair: pair, weight: change, isMatched: isMatched)
                }
            }
            guard self.hasPairs else { continue }
            output.append(row: UInt32(row), pair: pair, weight: try weight.times(multiplicity), isMatched: true)
        }
        if self.own.isTracked { for row in unfinished..<finished.upperBound { try self.finish(row, &output) } }
        return output
    }

    /// Updates a stored row's match count, and returns whether the row gained its first match or lost its last.
    private func flips(pair: Int, row: Int) throws(QueryError) -> Bool {
        guard self.hasResidual else { return self.effects[row].flipsOthers }
        let value = try self.state.update(self.keys.key(row), self.entries[pair], count: 2)
        let old = value[1]
        value[1] = try old.plus(self.effects[row].weight)
        return old == 0 || value[1] == 0
    }

    /// Adds any unpaired output for an input row, such as an outer join's NULL-padded row, once its match count is
    /// known.
    private mutating func finish(_ row: Int, _ output: inout JoinOutput) throws(QueryError) {
        let probe = self.effects[row]
        let isMatched = probe.matchCount > 0
        if probe.weight != 0, isMatched ? self.own.showsMatched : self.own.showsUnmatched {
            output.append(row: UInt32(row), pair: Selection.noRow, weight: probe.weight, isMatched: isMatched)
        }
        guard self.hasResidual, isMatched, probe.weight > 0 else { return }
        self.entry.assign(self.own.lowerBound, self.encoded[row])
        // A later row of the batch may have retracted this one.
        guard try self.state.get(self.keys.key(row), self.entry.bytes) != nil else { return }
        try self.state.update(self.keys.key(row), self.entry.bytes, count: 2)[1] = probe.matchCount
    }
}
