package import Columns
internal import Expressions
package import QueryPlan

/// The partial phase of a hash aggregation, which pre-aggregates rows in a small hash table and outputs the keys with
/// their partial states.
package final class PartialAggregate: BatchConsumer {
    /// The maximum size of the hash table, beyond which pre-aggregation is too slow to pay off.
    private static let tableBytesLimit = 16 << 20

    /// The maximum size of a table in which keys recur.
    ///
    /// Such a table probably holds many of all keys already, and emitting it would make the final phase hash the same
    /// keys many times.
    private static let recurringBytesLimit = 64 << 20

    /// The ratio of groups to rows above which keys count as not recurring.
    private static let recurringShareLimit = 0.8

    /// The number of groups at which pre-aggregation is suspended if almost every row has created a new group.
    private static let trialGroupCount = 32 << 10

    /// The number of rows that bypass pre-aggregation after an unsuccessful trial, as a multiple of the number of rows
    /// in the trial.
    private static let bypassFactor = 16

    /// The number of groups from which a table of ascending keys is emitted at the end of its sorted run.
    private static let sortedGroupMinimum = 4 << 10

    private let layout: AggregateLayout
    private let keyTypes: [SQLType]
    private let keys: Evaluator
    private let rowStates: StateEvaluator
    private let context: OperatorContext
    private let next: any BatchConsumer
    private let isHolistic: Bool
    private var table: any GroupTable
    private var cache: GroupCache?
    private var states: GroupStates

    /// The number of input rows aggregated into the current hash table.
    private var rowCount = 0
    private var bypassCount = 0

    package init(_ step: AggregateStep, _ context: OperatorContext, _ next: any BatchConsumer) throws(QueryError) {
        self.layout = step.layout
        self.keyTypes = step.keys.map(\.type)
        self.keys = try Evaluator(step.keys)
        self.rowStates = try StateEvaluator(self.layout)
        self.context = context
        self.next = next
        self.isHolistic = self.layout.states.contains(where: \.isHolistic)
        self.table = makeGroupTable(self.keyTypes.map(\.storage))
        self.states = GroupStates(self.layout, context: context)
    }

    package var isSatisfied: Bool { self.next.isSatisfied }

    package func consume(_ batch: ColumnBatch) throws(QueryError) {
        let keyColumns = zip(try self.keys.evaluate(batch), self.keyTypes).map { $0.asKey(of: $1) }
        let keys = ColumnBatch(keyColumns, count: batch.count)
        guard self.bypassCount <= 0, !self.isHolistic else {
            self.bypassCount -= batch.count
            let states = try self.rowStates.evaluate(batch)
            return try self.next.consume(ColumnBatch(keys.columns + states.columns, count: batch.count))
        }
        // A table of ascending keys needs no hashing, so it is cheaper to start another than to merge unrelated keys.
        if self.table.count >= Self.sortedGroupMinimum, self.table.isOtherSortedRun(keys) { try self.emit() }
        let states = try self.rowStates.evaluateNarrow(batch)
        let wasOnTrial = self.table.count < Self.trialGroupCount
        // The next batch may double the size of the hash table.
        let availableBytes = self.context.memory.operatorBytes / 2
        let limitBytes = min(availableBytes, Self.tableBytesLimit)
        let cache = self.cache ?? GroupCache(self.table, keyCount: keyColumns.count, limitBytes: limitBytes / 4)
        self.cache = cache
        let groups = cache.groups(of: keys)
        try self.states.merge(states.columns, into: groups, groupCount: self.table.count)
        self.rowCount += batch.count
        let share = Double(self.table.count) / Double(self.rowCount)
        let failsTrial = wasOnTrial && self.table.count >= Self.trialGroupCount && share > 0.97
        let byteCount = self.table.byteCount + cache.byteCount + self.states.byteCount
        let recurs = share <= Self.recurringShareLimit
        let isFull = byteCount > (recurs ? min(availableBytes, Self.recurringBytesLimit) : limitBytes)
        guard failsTrial || (groups != nil && isFull) else { return }
        if !recurs { self.bypassCount = Self.bypassFactor * self.rowCount }
        try self.emit()
    }

    package func flush() throws(QueryError) {
        try self.emit()
        self.bypassCount = 0
        try self.next.flush()
    }

    private func emit() throws(QueryError) {
        guard self.rowCount > 0 else { return }
        let keys = self.table.keys
        for start in stride(from: 0, to: keys.count, by: ColumnBatch.rowLimit) {
            let groups = start..<min(start + ColumnBatch.rowLimit, keys.count)
            try self.next.consume(
                ColumnBatch(keys[groups].columns + self.states.states(of: groups), count: groups.count)
            )
        }
        self.table = makeGroupTable(self.keyTypes.map(\.storage))
        self.states = GroupStates(self.layout, context: self.context)
        self.cache = nil
        self.rowCount = 0
    }
}
