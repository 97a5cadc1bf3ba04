internal import Columns
internal import Expressions
internal import Platform
internal import QueryPlan
internal import RowState
internal import StreamOperators
internal import StreamQuery
internal import Synchronization
internal import ViewSnapshots

/// The time at which all comparisons of one view are evaluated, which advances at each barrier.
final class BarrierClock: Sendable {
    let microseconds = BarrierValue<Int64>()
    private let alarms = Atomic<Int64>(0)

    /// A number that changes when a barrier is needed, because a row has reached its time.
    var alarmCount: Int64 { self.alarms.load(ordering: .relaxed) }

    func raiseAlarm() { self.alarms.add(1, ordering: .relaxed) }
}

/// An operator that emits the rows which satisfy a comparison with the current time, and updates them as it passes.
///
/// It stores the rows that the bound has not passed, sorted by their values, so it reads each of them only once more.
final class LifespanOperator: StreamOperator, MemoryHolder {
    private let step: LifespanStep
    private let fields: [Field]
    private let bound: Evaluator
    private let clock: BarrierClock

    /// The rows, or nil in the subtasks that receive none.
    private var rows: StoredRows?

    /// The lowest value that the bound has not passed, which never decreases.
    private var threshold = Int64.min

    /// The lowest stored value that has not been passed.
    private var nextValue = Int64.max
    private var output: ChangeBatch?
    private var scan: (reader: any TableReader, splits: ArraySlice<TableSplit>, isOpen: Bool)?
    private(set) var watermark = Int64.min

    init(
        _ step: LifespanStep,
        types: [SQLType],
        _ clock: BarrierClock,
        _ context: StreamContext,
        spillDirectory: String
    ) throws(QueryError) {
        (self.step, self.fields, self.clock) = (step, types.map { Field("", $0) }, clock)
        self.bound = try Evaluator([step.bound])
        guard context.ownsSingleKey else { return }
        self.rows = StoredRows(context, spillDirectory: spillDirectory)
        try self.rows?.start(try ViewLayout(types.map(\.storage), key: [step.column]))
        self.threshold = try self.threshold(at: SystemWallClock().millisecondsSince1970 * 1_000)
        context.holders.add(self)
    }

    /// Whether a row satisfies the comparison until the bound passes it, and not from then on.
    private var leaves: Bool { self.step.comparison == .greater || self.step.comparison == .greaterOrEqual }

    private func threshold(at microseconds: Int64) throws(QueryError) -> Int64 {
        let bound = try self.bound.evaluate(
            ColumnBatch([Column(.int64, repeating: .int64(microseconds), count: 1)], count: 1)
        )[0]
        // No value satisfies a comparison with NULL.
        guard case .int64(let value) = bound[0] else { return self.leaves ? .max : .min }
        let passesEqual = self.step.comparison == .greater || self.step.comparison == .lessOrEqual
        return max(self.threshold, passesEqual && value < .max ? value + 1 : value)
    }

    func take(_ batch: ChangeBatch, input: Int) throws(QueryError) {
        let column = batch.rows.columns[self.step.column]
        defer { extendLifetime(column) }
        let (values, threshold) = (column.int64s, self.threshold)
        var (waiting, passed) = ([Int](), [Int]())
        for row in 0..<batch.count where !column.isNull(row) {
            if values[row] < threshold { passed.append(row) } else { waiting.append(row) }
        }
        for row in waiting { self.nextValue = min(self.nextValue, values[row]) }
        let stored = batch.gathered(Selection(waiting))
        if stored.count > 0 { try self.rows?.add(stored) }
        guard self.step.addsFlag else { return self.output = self.leaves ? stored : batch.gathered(Selection(passed)) }
        var flags = Column(.byte, count: batch.count)
        let (cells, leaves): (Cells<UInt8>, Bool) = (flags.flags, self.leaves)
        for row in 0..<batch.count { cells[row] = (values[row] < threshold) != leaves ? 1 : 0 }
        flags.setNulls(Column.nulls(inAnyOf: [column]))
        self.output = batch
        self.output?.rows.columns.append(flags)
    }

    private func flagged(_ batch: ChangeBatch, _ flag: Bool) -> ChangeBatch {
        var copy: ChangeBatch = batch
        copy.rows.columns.append(Column(.byte, repeating: .boolean(flag), count: batch.count))
        return copy
    }

    func expire(now: Int64) throws(QueryError) {
        guard self.rows != nil, self.nextValue < .max, try self.threshold(at: now * 1_000) > self.nextValue else {
            return
        }
        self.clock.raiseAlarm()
    }

    func flush() throws(QueryError) {
        guard self.rows != nil else { return }
        try self.rows?.commit()
        let now = self.clock.microseconds.value { SystemWallClock().millisecondsSince1970 * 1_000 }
        let old = exchange(&self.threshold, with: try self.threshold(at: now))
        guard self.threshold > self.nextValue, let snapshot = self.rows?.snapshot else { return }
        let table = ViewTable("", self.fields, snapshot)
        let range = ColumnBound(field: self.step.column, lower: .int64(old), upper: .int64(self.threshold - 1))
        let request = ScanRequest(columns: Array(self.fields.indices), bounds: [range])
        self.scan = (table.makeReader(for: request), table.splits(for: request)[...], false)
    }

    func next() throws(QueryError) -> ChangeBatch? {
        if let output = self.output.take() { return output }
        guard let reader = self.scan?.reader else { return nil }
        let count = self.scan?.isOpen == true ? try reader.advance() : 0
        guard count > 0 else {
            guard let split = self.scan?.splits.popFirst() else {
                self.scan = nil
                try self.rows?.commit()
                self.findNextValue()
                return nil
            }
            try reader.open(split)
            self.scan?.isOpen = true
            return try self.next()
        }
        let columns = try self.fields.indices.map { index throws(QueryError) in try reader.column(index, rows: nil) }
        let passed = ChangeBatch(ColumnBatch(columns, count: count))
        try self.rows?.add(passed.negated)
        guard self.step.addsFlag else { return self.leaves ? passed.negated : passed }
        self.output = self.flagged(passed, !self.leaves)
        return self.flagged(passed.negated, self.leaves)
    }

    private func findNextValue() { self.nextValue = self.rows?.snapshot?.lowestKey(from: self.threshold) ?? .max }

    func advance(to watermark: Int64) { self.watermark = watermark }
    func shrink() throws(QueryError) { try self.rows?.shrink() }

    func freeze(_ checkpoint: Int64) -> [RowStatePiece] {
        self.rows?.freeze(checkpoint, heading: [Array(String(self.threshold).utf8)]) ?? []
    }

    func settle(_ checkpoint: Int64, isStored: Bool) { self.rows?.settle(isStored: isStored) }

    func restore(_ chunk: [UInt8], piece: String) throws(QueryError) {
        guard let heading = try self.rows?.restore(chunk, piece: piece) else { return }
        guard let threshold = heading.first.flatMap({ Int64(String(decoding: $0, as: UTF8.self)) }) else {
            throw QueryError("damaged-state", "the stored time of a comparison is damaged", cause: .permanent)
        }
        self.threshold = threshold
    }

    func finishRestoring(keeping pieces: [RowStatePiece]) throws(QueryError) {
        try self.rows?.finishRestoring(keeping: pieces)
        self.findNextValue()
    }

    var metrics: OperatorMetrics { self.rows?.metrics ?? OperatorMetrics() }
}
