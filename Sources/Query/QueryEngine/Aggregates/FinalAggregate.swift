package import Columns
internal import Expressions
package import QueryPlan

/// The final phase of a hash aggregation, which merges one partition's partial states and outputs the keys and results.
///
/// If the groups do not fit in the operator's memory, the input is repartitioned with a different hash, and the parts
/// are aggregated one at a time.
package final class FinalAggregate {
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

    private let step: AggregateStep
    private let layout: AggregateLayout
    private let context: OperatorContext

    package init(_ step: AggregateStep, _ context: OperatorContext) {
        self.step = step
        self.layout = step.layout
        self.context = context
    }

    /// Passes the groups to a consumer, without flushing it.
    package func run(_ input: [HeldRows], into next: any BatchConsumer) throws(QueryError) {
        let rows = HeldRows(self.step.partialTypes.map(\.storage), joining: input)
        guard rows.rowCount == 0 else { return try self.group(rows, depth: 0, into: next) }
        guard self.step.keys.isEmpty else { return }
        try next.consume(ColumnBatch(self.step.calls.map { Column($0.type.storage, [$0.resultOfNoRows]) }, count: 1))
    }

    private func group(_ rows: HeldRows, depth: Int, into next: any BatchConsumer) throws(QueryError) {
        guard let fittingCount = try self.groupInMemory(rows, maySplit: depth < Self.depthLimit, into: next) else {
            return
        }
        let writer = PartitionWriter(
            rows.storages,
            keys: Array(self.step.keys.indices),
            partitionCount: min(2 * rows.rowCount / fittingCount + 1, Self.fanOutLimit),
            seed: UInt64(depth + 1),
            self.context
        )
        try rows.forEach { batch throws(QueryError) in
            try self.context.checkCancellation()
            try writer.append(batch)
            return true
        }
        var parts = try writer.finish()
        while !next.isSatisfied, let part = parts.popLast() { try self.group(part, depth: depth + 1, into: next) }
    }

    /// Aggregates the input in memory and outputs the groups.
    ///
    /// Returns nil on success, or the number of rows consumed if the hash table grew too large.
    private func groupInMemory(
        _ rows: HeldRows,
        maySplit: Bool,
        into next: any BatchConsumer
    ) throws(QueryError) -> Int? {
        let keyCount = self.step.keys.count
        let table = makeGroupTable(Array(rows.storages.prefix(keyCount)))
        let states = GroupStates(self.layout, context: self.context)
        let cursor = rows.makeCursor()
        var rowCount = 0
        while let batch = try cursor.next() {
            try self.context.checkCancellation()
            // The next batch may double the size of the hash table.
            let isFull = 2 * (table.byteCount + states.byteCount) > self.context.memory.operatorBytes
            let isWorthSplitting = table.count > Self.splitGroupMinimum && rows.rowCount > ColumnBatch.rowLimit
            if maySplit, (isFull && isWorthSplitting) || table.count >= Self.groupLimit { return rowCount }
            let groups = table.groups(of: batch.selecting(columns: Array(0..<keyCount)))
            try states.merge(Array(batch.columns[keyCount...]), into: groups, groupCount: table.count)
            rowCount += batch.count
        }
        let (keys, results) = (table.keys, try states.results(groupCount: table.count))
        var start = 0
        while !next.isSatisfied, let batch = try results() {
            try self.context.checkCancellation()
            var columns = keys[start..<start + batch.count].columns.map(\.droppingUnusedNulls) + batch.columns
            for key in self.step.intervalKeys.reversed() { columns[key] = columns.removeLast() }
            try next.consume(ColumnBatch(columns, count: batch.count))
            start += batch.count
        }
        return nil
    }
}
