package import Columns
package import Expressions
package import QueryPlan

/// What one range of a window without partitions needs to know about the other ranges.
package struct WindowCarry {
    /// The number of rows and of peer groups in the earlier ranges, and the number of rows in all ranges.
    package var rowsBefore = 0
    package var peersBefore = 0
    package var rowCount = 0

    /// For each aggregate call in order, its state over the earlier ranges, or nil if those have no rows.
    package var states: [ColumnBatch?] = []

    package init() {}
}

/// The partial states of a running aggregate in each range, as rows of the range's number followed by the state.
package final class RangeTotals {
    private final class Collector: BatchConsumer {
        var rows: BatchBuilder
        let isSatisfied = false

        init(_ storages: [Storage]) { self.rows = BatchBuilder(storages) }

        func consume(_ batch: ColumnBatch) { self.rows.append(batch) }
        func flush() {}
    }

    private let aggregate: PartialAggregate
    private let collector: Collector
    private let storages: [Storage]

    /// Creates the totals of batches whose last column, at the given position, is the number of a row's range.
    package init(
        _ window: WindowCall,
        of step: RangeStep,
        rangeColumn: Int,
        _ context: OperatorContext
    ) throws(QueryError) {
        let call = try Self.call(window, step)
        self.storages = try Self.storages(of: window, step)
        self.collector = Collector(self.storages)
        self.aggregate = try PartialAggregate(
            AggregateStep(keys: [.column(rangeColumn, .bigint)], calls: [call]),
            context,
            self.collector
        )
    }

    private static func call(_ window: WindowCall, _ step: RangeStep) throws(QueryError) -> AggregateCall {
        var window = window
        try window.normalise(order: step.keys)
        return window.call
    }

    package static func storages(of window: WindowCall, _ step: RangeStep) throws(QueryError) -> [Storage] {
        [.int64] + AggregateLayout([try Self.call(window, step)]).types.map(\.storage)
    }

    package func add(_ batch: ColumnBatch) throws(QueryError) { try self.aggregate.consume(batch) }

    /// Returns the totals since the last call.
    package func take() throws(QueryError) -> ColumnBatch {
        try self.aggregate.flush()
        return exchange(&self.collector.rows, with: BatchBuilder(self.storages)).batch
    }

    /// Combines the totals of all producers into one row for each range that has rows, which includes the earlier ranges.
    package static func accumulate(
        _ parts: [ColumnBatch],
        of window: WindowCall,
        _ step: RangeStep
    ) throws(QueryError) -> ColumnBatch {
        guard let scanner = StateScanner(AggregateLayout([try Self.call(window, step)])) else {
            throw QueryError(
                "internal",
                "\(window.call.function) cannot continue from another range",
                help: "report this query as a bug"
            )
        }
        let storages = try Self.storages(of: window, step)
        var (all, result) = (BatchBuilder(storages), BatchBuilder(storages))
        for part in parts { all.append(part) }
        let rows = all.batch
        defer { extendLifetime(rows) }
        let ranges = rows.columns[0].int64s
        var last: ColumnBatch?
        for (range, members) in Dictionary(grouping: 0..<rows.count, by: { ranges[$0] }).sorted(by: { $0.key < $1.key })
        {
            for start in stride(from: 0, to: members.count, by: ColumnBatch.rowLimit) {
                var states = BatchBuilder(Array(storages.dropFirst()))
                if let last { states.append(last) }
                states.append(
                    rows.selecting(columns: Array(storages.indices.dropFirst())),
                    Selection(members[start...].prefix(ColumnBatch.rowLimit))
                )
                let starts = Column(
                    .byte,
                    count: states.count,
                    values: Column.flagBuffer(count: states.count) { $0 == 0 }
                )
                last = try scanner.scan(states.batch, starts: starts)[states.count - 1..<states.count]
            }
            if let last { result.append(ColumnBatch([Column(.int64, [.int64(range)])] + last.columns, count: 1)) }
        }
        return result.batch
    }

    /// Returns the state before a range, from the result of ``accumulate(_:of:_:)``.
    package static func state(before range: Int, in totals: ColumnBatch) -> ColumnBatch? {
        let ranges = totals.columns[0].int64s
        guard let row = (0..<totals.count).last(where: { ranges[$0] < range }) else { return nil }
        return totals.selecting(columns: Array(totals.columns.indices.dropFirst()))[row..<row + 1]
    }
}

/// A consumer that counts the distinct values of sort keys.
package final class PeerCounter {
    private let keys: EncodedKeys
    private let sort: ExternalSort

    package init(_ keys: [SortKey], _ context: OperatorContext) throws(QueryError) {
        self.keys = try EncodedKeys(keys)
        let schema = SortSchema(storages: [.bytes], keys: [0], orders: [KeyOrder()])
        self.sort = ExternalSort(schema, allowanceBytes: context.memory.operatorBytes, context: context)
    }

    package func add(_ batch: ColumnBatch) throws(QueryError) {
        try self.sort.append(ColumnBatch([self.keys.encode(batch)], count: batch.count))
    }

    package func finish() throws(QueryError) -> Int {
        let next = try self.sort.finish().read([0])
        var (count, previous) = (0, Column?.none)
        while let batch = try next() {
            let keys = batch.columns[0].texts
            for row in 0..<batch.count {
                let before = row > 0 ? keys[row - 1] : previous.map { $0.texts[$0.count - 1] }
                if before?.equals(keys[row]) != true { count += 1 }
            }
            if batch.count > 0 { previous = batch.columns[0] }
        }
        return count
    }
}
