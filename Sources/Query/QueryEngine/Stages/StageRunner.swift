package import Columns
package import QueryPlan

/// The inputs of one subtask of a stage.
package struct StageInputs {
    /// The build side of each `probe` operator, in the order of the operators.
    package var builds: [BroadcastBuild]

    /// The join key filters for the scan, one per hint, or an empty array if the hints are ignored.
    package var keyFilters: [KeyFilter?]

    /// The threshold of the stage's `top` operator, which its subtasks may share.
    package var threshold = TopThreshold()

    /// The totals of the other ranges, if the subtask runs one range of a window.
    package var carry: WindowCarry?

    /// A function that returns a partition of one of the stage's partitioned inputs.
    ///
    /// It is called once for each use, just before the rows are needed, so that it can release its own reference.
    package var partition: (Edge, Int) -> HeldRows

    package init(
        builds: [BroadcastBuild] = [],
        keyFilters: [KeyFilter?] = [],
        partition: @escaping (Edge, Int) -> HeldRows
    ) {
        self.builds = builds
        self.keyFilters = keyFilters
        self.partition = partition
    }
}

/// The executor for one subtask of a stage, which drives its source and operators.
///
/// ## Order of calls
///
/// For a scan, call `open` for each split, followed by `step` until it returns false. For any other source, call `step`
/// until it returns false. Call `flush` at the end, and between splits if their results must be separate.
///
/// Isolation: one thread.
package final class StageRunner {
    /// The number of batches that one step reads from a split or an upstream stage.
    private static let stepBatches = 16

    private let stage: QueryStage
    private let context: OperatorContext
    private let partition: (Edge, Int) -> HeldRows

    /// The links after the source and after each operator.
    private let links: [OperatorLink]
    private let limits: [LimitOperator]
    private var transforms: [TransformOperator] = []
    private var scan: TableScan?
    private var join: PartitionedJoin?
    private var loop: RecursionLoop?
    private var cursor: HeldRows.Cursor?
    private let carry: WindowCarry?

    /// The partitions that the subtask may have rows of, and those that it has not read yet.
    private let partitions: StrideTo<Int>
    private var nextPartitions: StrideToIterator<Int>
    private var lastPosition = 0
    private var isSplitOpen = false

    /// Whether a join buffers its probe rows and reads the entire build side on each flush.
    ///
    /// If so, flushes should be infrequent.
    package let defersRows: Bool

    package init(
        _ stage: QueryStage,
        subtask: Int,
        inputs: StageInputs,
        output: any BatchConsumer,
        _ context: OperatorContext
    ) throws(QueryError) {
        var links = [OperatorLink(to: output, keepsErrorRow: false)]
        var limits: [LimitOperator] = []
        var builds = inputs.builds
        let located = stage.locatedOperatorCount
        var tracker: ThresholdTracker?
        for (index, step) in stage.operators.enumerated().reversed() {
            var consumer = try Self.makeOperator(step, &builds, index: index, of: stage, context, next: links[0])
            if let limit = consumer as? LimitOperator { limits.append(limit) }
            if let transform = consumer as? TransformOperator { self.transforms.append(transform) }
            // The rows that a join defers cannot be attributed to their splits.
            if let top = stage.scanTop, top.operatorIndex == index, !inputs.builds.contains(where: \.defersRows) {
                tracker = ThresholdTracker(top, inputs.threshold, context, next: consumer)
                consumer = tracker ?? consumer
            }
            links.insert(OperatorLink(to: consumer, keepsErrorRow: index < located), at: 0)
        }
        self.stage = stage
        self.context = context
        self.partition = inputs.partition
        self.links = links
        self.limits = limits
        self.carry = inputs.carry
        self.partitions = stage.partitions(ofSubtask: subtask)
        self.nextPartitions = self.partitions.makeIterator()
        self.defersRows = inputs.builds.contains { $0.defersRows }
        switch stage.source {
        case .scan(let step): self.scan = try TableScan(step, keyFilters: inputs.keyFilters, tracker, links: links)
        case .join(_, let build, let step):
            self.join = try PartitionedJoin(step, buildStorages: build.types.map(\.storage), context, next: links[0])
        default: break
        }
    }

    private static func makeOperator(
        _ step: QueryStage.Operator,
        _ builds: inout [BroadcastBuild],
        index: Int,
        of stage: QueryStage,
        _ context: OperatorContext,
        next: any BatchConsumer
    ) throws(QueryError) -> any BatchConsumer {
        switch step {
        case .filter(let conditions, let output): try FilterOperator(conditions, output: output, next: next)
        case .unnest(let array, let keepsEmpty, let output):
            try UnnestOperator(array, keepsEmpty: keepsEmpty, output: output, context, next: next)
        case .project(let expressions): try ProjectOperator([expressions], next: next)
        case .expand(let lists): try ProjectOperator(lists, next: next)
        case .transform(let code, let arguments): try TransformOperator(code, arguments, context, next: next)
        case .probe(_, let join): try builds.removeLast().makeOperator(join, context, next: next)
        case .partialAggregate(let aggregate): try PartialAggregate(aggregate, context, next)
        case .top(let keys, let count): try TopRows(keys, count, stage.types(before: index), context, next)
        case .limit(let count, let offset): LimitOperator(count: count, offset: offset, next: next)
        }
    }

    /// The number of rows that the source and each operator have produced.
    package var rowCounts: [Int] { self.links.map(\.rowCount) }

    /// The total bytes and rows that the scan has read, and the number of rows skipped because of errors.
    package var input: (bytes: Int64, rows: Int64, rejected: Int64) {
        let rejected = self.transforms.reduce(0) { $0 + $1.kernel.rejectedCount }
        guard let scan = self.scan else { return (0, 0, rejected) }
        return (
            scan.reader.consumedBytes, scan.reader.inputCount ?? Int64(scan.rowCount),
            scan.reader.rejectedCount + (scan.skippedCount ?? 0) + rejected
        )
    }

    /// Opens a split, unless none of its rows are needed.
    ///
    /// `position` is the split's index in its table.
    package func open(_ split: TableSplit, position: Int) throws(QueryError) {
        // Rows from later splits must not count towards the limit here, or the result would not be the table's first
        // rows.
        if position < self.lastPosition { self.restartLimits() }
        self.isSplitOpen = false
        guard let scan = self.scan, !scan.isSatisfied else { return }
        try scan.open(split, position: position)
        self.lastPosition = position
        self.isSplitOpen = true
    }

    /// Resets the limit operators so that each split's results are independent of earlier splits, unless this is the
    /// only subtask.
    package func restartLimits() {
        if self.stage.parallelism > 1 { for limit in self.limits { limit.restart() } }
    }

    /// Processes some input.
    ///
    /// Returns false once the open split or the subtask's partitions are exhausted.
    package func step() throws(QueryError) -> Bool {
        try self.context.checkCancellation()
        if let scan = self.scan {
            for _ in 0..<Self.stepBatches where self.isSplitOpen { self.isSplitOpen = try scan.advance() }
            return self.isSplitOpen
        }
        let first = self.links[0]
        guard !first.isSatisfied else { return false }
        if let cursor = self.cursor {
            for _ in 0..<Self.stepBatches where self.cursor != nil && !first.isSatisfied {
                if let batch = try cursor.next() { try first.consume(batch) } else { self.cursor = nil }
            }
            return true
        }
        if try self.join?.advance() == true { return true }
        if try self.loop?.advance() == true { return true }
        guard let partition = self.nextPartitions.next() else { return false }
        try self.start(partition: partition, into: first)
        return true
    }

    /// Prepares the only subtask of a stage to read its input again, after it has been read completely and flushed.
    func rewind() { self.nextPartitions = self.partitions.makeIterator() }

    /// Emits all rows that the operators have buffered, and flushes the output.
    package func flush() throws(QueryError) { try self.links[0].flush() }

    private func start(partition index: Int, into first: any BatchConsumer) throws(QueryError) {
        switch self.stage.source {
        case .scan: break
        case .recursion(let step):
            self.loop = try RecursionLoop(step, step.inputs.map { self.partition($0, 0) }, self.context, next: first)
        case .values(let batches): for batch in batches { try first.consume(all: batch) }
        case .rows(let edge): self.cursor = self.partition(edge, index).makeCursor()
        case .join(let probe, let build, _):
            let (probeRows, buildRows) = (self.partition(probe, index), self.partition(build, index))
            if probeRows.rowCount + buildRows.rowCount > 0 { self.join?.add(.init(probe: probeRows, build: buildRows)) }
        case .aggregate(let edge, let step):
            let rows = self.partition(edge, index)
            // A global aggregate produces one row even if its input is empty.
            guard rows.rowCount > 0 || (step.keys.isEmpty && edge.partitionCount == 1) else { return }
            try FinalAggregate(step, self.context).run([rows], into: first)
        case .sort(let edge, let keys, let limit):
            try Sorter(keys, limit, edge.types, self.context).run([self.partition(edge, index)], into: first)
        case .window(let edge, let window):
            let rows = self.partition(edge, index)
            guard rows.rowCount > 0 else { return }
            let operation = try WindowOperator(window, edge.types, self.context)
            operation.carry = self.carry
            try operation.run([rows], into: first)
        }
    }
}
