internal import Columns
internal import Expressions
internal import QueryEngine

/// The final aggregation for one or more windows, performed in bounded steps.
///
/// As in a batch query, if the groups do not fit in memory, the states are hash-partitioned and the partitions are
/// aggregated one at a time.
final class WindowResults {
    /// The aggregation state for one partition.
    private final class Grouping {
        let rows: HeldRows
        let depth: Int
        let input: HeldRows.Cursor
        let table: any GroupTable
        let states: GroupStates

        /// A sorter for the arguments of the `DISTINCT` calls, each prefixed with its group ID.
        var values: ExternalSort?
        var readCount = 0

        init(_ rows: HeldRows, depth: Int, _ table: any GroupTable, _ states: GroupStates) {
            (self.rows, self.depth, self.input, self.table, self.states) = (
                rows, depth, rows.makeCursor(), table, states
            )
        }
    }

    private enum Phase {
        case grouping(Grouping)
        case splitting(HeldRows.Cursor, PartitionWriter, depth: Int)
        case deduplicating(Grouping, BatchSequence, GroupStates)
        case emitting(keys: ColumnBatch, plain: BatchSequence, distinct: BatchSequence?)
    }

    /// The maximum depth of recursive repartitioning.
    ///
    /// At this depth, a partition is aggregated in memory regardless of its size.
    private static let depthLimit = 12
    private static let fanOutLimit = 32

    /// The group count at or below which a hash table is never split, because splitting would free little memory.
    private static let splitGroupMinimum = 64

    /// The number of groups at which a table is split regardless of the memory limit, so that group numbers fit in a
    /// hash slot.
    private static let groupLimit = 1 << 28

    private let layout: WindowLayout
    private let context: OperatorContext
    private let allowanceBytes: Int
    private let distinctStates: StateEvaluator
    private var keyColumns: [Int] = []
    private var parts: [(rows: HeldRows, depth: Int)] = []
    private var phase: Phase?
    private var changes = KeyChanges()

    /// The first group that has not been emitted.
    private var position = 0

    /// The plain and the `DISTINCT` results that are waiting to be emitted.
    ///
    /// They are buffered because their batch sizes may differ.
    private var pending: (plain: ColumnBatch?, distinct: ColumnBatch?)

    init(_ layout: WindowLayout, _ context: StreamContext) throws(QueryError) {
        self.layout = layout
        self.context = context.batch
        self.allowanceBytes = context.memoryBytes / 2
        self.distinctStates = try StateEvaluator(layout.distinct)
    }

    var isActive: Bool { self.phase != nil || !self.parts.isEmpty }

    /// Starts aggregating the given partial states.
    ///
    /// If `hasWindows` is set, their last column is the window, which acts as an extra key.
    func start(_ rows: HeldRows, hasWindows: Bool) {
        self.keyColumns = self.layout.keys.indices + (hasWindows ? [self.layout.sliceColumn] : [])
        self.parts = [(rows, 0)]
    }

    /// Performs one step and returns any results.
    ///
    /// The result columns are the keys, the non-`DISTINCT` results, the `DISTINCT` results and, if it is a key, the
    /// window.
    func next() throws(QueryError) -> ColumnBatch? {
        switch self.phase {
        case nil:
            guard let (rows, depth) = self.parts.popLast(), rows.rowCount > 0 else { return nil }
            let table = makeGroupTable(self.keyColumns.map { rows.storages[$0] })
            self.phase = .grouping(
                Grouping(rows, depth: depth, table, GroupStates(self.layout.plain, context: self.context))
            )
        case .grouping(let grouping): try self.group(grouping)
        case .splitting(let input, let writer, let depth):
            guard let batch = try input.next() else {
                self.parts += try writer.finish().map { ($0, depth) }
                self.phase = nil
                return nil
            }
            try writer.append(batch)
        case .deduplicating(let grouping, let values, let states):
            try self.deduplicate(values, of: grouping, into: states)
        case .emitting(let keys, let plain, let distinct): return try self.emit(keys, plain, distinct)
        }
        return nil
    }

    private func group(_ grouping: Grouping) throws(QueryError) {
        let (table, end) = (grouping.table, grouping.readCount + 4 * ColumnBatch.rowLimit)
        while grouping.readCount < end {
            guard let batch = try grouping.input.next() else { return try self.finish(grouping) }
            // The next batch may double the size of the hash table.
            let isFull = 2 * (table.byteCount + grouping.states.byteCount) > self.allowanceBytes
            let isWorthSplitting = table.count > Self.splitGroupMinimum && grouping.rows.rowCount > ColumnBatch.rowLimit
            if grouping.depth < Self.depthLimit, (isFull && isWorthSplitting) || table.count >= Self.groupLimit {
                return self.split(grouping)
            }
            let groups = table.groups(of: batch.selecting(columns: self.keyColumns))
            let states = Array(batch.columns[self.layout.stateColumns])
            try grouping.states.merge(states, into: groups, groupCount: table.count)
            if !self.layout.sets.isEmpty { try self.collectValues(batch, groups, in: grouping) }
            grouping.readCount += batch.count
        }
    }

    private func split(_ grouping: Grouping) {
        let writer = PartitionWriter(
            grouping.rows.storages,
            keys: self.keyColumns,
            partitionCount: min(2 * grouping.rows.rowCount / grouping.readCount + 1, Self.fanOutLimit),
            seed: UInt64(grouping.depth + 1),
            self.context
        )
        self.phase = .splitting(grouping.rows.makeCursor(), writer, depth: grouping.depth + 1)
    }

    private func collectValues(_ batch: ColumnBatch, _ groups: Selection?, in grouping: Grouping) throws(QueryError) {
        let (numbers, sets) = (groups?.rows, batch.columns[self.layout.keys.count].int64s)
        let owners = Column.generated(count: batch.count) { Int64(numbers?[$0] ?? 0) }
        let columns = [owners] + batch.columns[self.layout.keys.count..<self.layout.groupWidth]
        let values = ColumnBatch(columns, count: batch.count).keeping(Selection(batch.count) { sets[$0] != 0 })
        guard values.count > 0 else { return }
        if grouping.values == nil {
            let orders = columns.map { _ in KeyOrder() }
            let schema = SortSchema(storages: columns.map(\.storage), keys: Array(columns.indices), orders: orders)
            grouping.values = ExternalSort(schema, allowanceBytes: self.allowanceBytes / 2, context: self.context)
        }
        try grouping.values?.append(values)
    }

    private func finish(_ grouping: Grouping) throws(QueryError) {
        guard !self.layout.sets.isEmpty else { return try self.startEmitting(grouping, distinct: nil) }
        // Merging an empty state creates every group, including those whose rows were all rejected by a filter.
        let states = GroupStates(self.layout.distinct, context: self.context)
        let blank = self.layout.distinct.types.map { Column.missing($0.storage, count: 1) }
        try states.merge(blank, into: Selection(range: 0..<1), groupCount: grouping.table.count)
        let columns = Array(0...self.layout.groupWidth - self.layout.keys.count)
        guard let values = try grouping.values.take()?.finish().read(columns) else {
            return try self.startEmitting(grouping, distinct: states)
        }
        (self.phase, self.changes) = (.deduplicating(grouping, values, states), KeyChanges())
    }

    private func deduplicate(
        _ values: BatchSequence,
        of grouping: Grouping,
        into states: GroupStates
    ) throws(QueryError) {
        guard let sorted = try values() else { return try self.startEmitting(grouping, distinct: states) }
        let batch = sorted.keeping(Selection(whereTrue: self.changes.next(sorted)))
        guard batch.count > 0 else { return }
        var groups = Selection(capacity: batch.count)
        let owners = batch.columns[0].int64s
        for row in 0..<batch.count { groups.push(Int(owners[row])) }
        let added = try self.distinctStates.evaluateNarrow(batch.selecting(1..<batch.columns.count))
        try states.merge(added.columns, into: groups, groupCount: grouping.table.count)
    }

    private func startEmitting(_ grouping: Grouping, distinct: GroupStates?) throws(QueryError) {
        let count = grouping.table.count
        self.position = 0
        self.phase = .emitting(
            keys: grouping.table.keys,
            plain: try grouping.states.results(groupCount: count),
            distinct: try distinct?.results(groupCount: count)
        )
    }

    private func emit(
        _ keys: ColumnBatch,
        _ plain: BatchSequence,
        _ distinct: BatchSequence?
    ) throws(QueryError)
        -> ColumnBatch?
    {
        if self.pending.plain == nil { self.pending.plain = try plain() }
        if self.pending.distinct == nil { self.pending.distinct = try distinct?() }
        let count = min(self.pending.plain?.count ?? 0, self.pending.distinct?.count ?? .max)
        func take(_ batch: inout ColumnBatch?) -> [Column] {
            guard let all = batch else { return [] }
            batch = count < all.count ? all[count..<all.count] : nil
            return all[0..<count].columns
        }
        var columns = keys[self.position..<self.position + count].columns.map(\.droppingUnusedNulls)
        columns.insert(contentsOf: take(&self.pending.plain) + take(&self.pending.distinct), at: self.layout.keys.count)
        self.position += count
        if self.position == keys.count { self.phase = nil }
        return ColumnBatch(columns, count: count)
    }
}
