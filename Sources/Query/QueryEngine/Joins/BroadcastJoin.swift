package import Columns
package import QueryPlan

/// The build side of a broadcast join, which is prepared once per process and shared by all its subtasks.
package struct BroadcastBuild: Sendable {
    enum Contents: Sendable {
        case table(JoinTable)
        /// The rows of a build side that does not fit in the memory pool, partitioned by key.
        case partitions([HeldRows])
    }

    /// The maximum size of a table that is built even if the memory pool is exhausted.
    private static let unreservedBytesLimit = 256 << 10

    let contents: Contents

    package init(_ rows: HeldRows, _ step: JoinStep, _ context: OperatorContext) throws(QueryError) {
        precondition(!step.kind.tracksBuildRows, "subtasks that share a table cannot record its matched rows")
        if let table = JoinTable(testingExistenceOf: rows, step) {
            self.contents = .table(table)
            return
        }
        let size = JoinTable.byteCount(of: rows, step)
        let reservation = Reservation(size, from: context.memory)
        if reservation != nil || size <= min(Self.unreservedBytesLimit, context.memory.operatorBytes) {
            self.contents = .table(try JoinTable(loading: rows, step, reservation: reservation, context))
            return
        }
        let (count, keys) = (PartitionedJoin.fanOut(rows, step, context), step.keys.map(\.build))
        self.contents = .partitions(
            count == 1 ? [rows] : try PartitionedJoin.split(rows, keys: keys, into: count, depth: 0, context)
        )
    }

    /// Whether probe rows are buffered until the operator is flushed.
    var defersRows: Bool { if case .partitions = self.contents { true } else { false } }

    func makeOperator(
        _ step: JoinStep,
        _ context: OperatorContext,
        next: any BatchConsumer
    ) throws(QueryError) -> any BatchConsumer {
        switch self.contents {
        case .table(let table): try TableProbe(step, table, context, next: next)
        case .partitions(let partitions): try DeferredProbe(step, partitions, context, next: next)
        }
    }
}

/// An operator that probes a shared join hash table with each input batch.
private final class TableProbe: BatchConsumer {
    private let probe: JoinProbe
    private let next: any BatchConsumer
    private let producesNothing: Bool

    init(_ step: JoinStep, _ table: JoinTable, _ context: OperatorContext, next: any BatchConsumer) throws(QueryError) {
        self.probe = try JoinProbe(step, buildStorages: table.rows.columns.map(\.storage), context, next: next)
        self.next = next
        self.producesNothing = table.rows.count == 0 && !step.kind.keepsUnmatchedProbeRows
        self.probe.begin(table)
    }

    var isSatisfied: Bool { self.producesNothing || self.next.isSatisfied }

    func consume(_ batch: ColumnBatch) throws(QueryError) { try self.probe.join(batch) }
    func flush() throws(QueryError) { try self.next.flush() }
}

/// A probe operator for a build side that does not fit in memory.
///
/// It partitions and buffers its input, and performs the join when it is flushed.
private final class DeferredProbe: BatchConsumer {
    private let partitions: [HeldRows]
    private let writer: PartitionWriter
    private let join: PartitionedJoin
    private let next: any BatchConsumer

    init(
        _ step: JoinStep,
        _ partitions: [HeldRows],
        _ context: OperatorContext,
        next: any BatchConsumer
    )
        throws(QueryError)
    {
        self.partitions = partitions
        self.writer = PartitionWriter(
            step.probeTypes.map(\.storage),
            keys: step.keys.map(\.probe),
            partitionCount: partitions.count,
            seed: PartitionedJoin.seed(atDepth: 0),
            context
        )
        self.join = try PartitionedJoin(step, buildStorages: partitions[0].storages, context, next: next)
        self.next = next
    }

    var isSatisfied: Bool { self.next.isSatisfied }

    func consume(_ batch: ColumnBatch) throws(QueryError) { try self.writer.append(batch) }

    func flush() throws(QueryError) {
        for (probe, build) in zip(try self.writer.finish(), self.partitions) {
            self.join.add(PartitionedJoin.Pair(probe: probe, build: build, depth: 1))
        }
        while try self.join.advance() {}
        try self.next.flush()
    }
}
