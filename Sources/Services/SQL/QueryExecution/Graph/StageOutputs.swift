internal import Columns
internal import ConnectorKit
internal import QueryEngine
internal import QueryPlan
internal import WorkerService

/// The final consumer in a subtask's operator pipeline.
protocol StageOutput: BatchConsumer {
    /// Completes the output after the last flush, and returns the parts that it has written to a sink.
    func finish() throws(QueryError) -> [SinkPart]
    func discard()

    /// Returns the summary of the rows since the last call, or nil if no later stage needs one.
    func takeSummary() throws(QueryError) -> StageSummary?
}

extension StageOutput {
    func takeSummary() -> StageSummary? { nil }
}

/// An output that keeps only a sample of the keys, or the number of distinct ones.
final class SummaryOutput: StageOutput {
    private var sampler: KeySampler?
    private var counter: PeerCounter?
    private let range: Int

    /// Creates the output, or returns nil if the stage produces rows.
    init?(_ stage: QueryStage, subtask: Int, _ context: OperatorContext) throws(QueryError) {
        self.range = subtask
        switch stage.output {
        case .sample(let keys): self.sampler = try KeySampler(keys)
        case .peerCount(let keys): self.counter = try PeerCounter(keys, context)
        default: return nil
        }
    }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        try self.sampler?.add(batch)
        try self.counter?.add(batch)
    }

    func takeSummary() throws(QueryError) -> StageSummary? {
        var summary = StageSummary()
        (summary.sample, summary.peers) = (
            self.sampler?.take() ?? KeySample(), (self.range, try self.counter.take()?.finish() ?? 0)
        )
        return summary
    }

    func flush() {}
    func finish() -> [SinkPart] { [] }
    func discard() {}
}

/// An output that partitions rows for an edge and hands the partitions over when it is flushed.
final class EdgeOutput: StageOutput {
    /// The sort position of the current rows within the stage's output.
    ///
    /// It may change only immediately after a flush.
    var order: Int

    /// The shard of the current rows, which may also change only immediately after a flush.
    var shard: Int
    private let partitionCount: Int

    /// The rows in each channel since the last summary, or nil if no later stage depends on them.
    private var rowCounts: [Int: Int]?
    private var ranges: KeyRanges?
    private var totals: [RangeTotals] = []
    private let writer: PartitionWriter
    private let spreadCount: Int?
    private let counters: WorkerCounters
    private let store: ([HeldRows], Int) -> Void
    private var batchCount: Int

    /// Creates an output that passes its partitions and their sort position to `store`.
    init(
        _ stage: QueryStage,
        subtask: Int,
        _ context: OperatorContext,
        counters: WorkerCounters,
        store: @escaping ([HeldRows], Int) -> Void
    ) {
        var keys: [Int]?
        if case .hash(let hashed, _) = stage.output { keys = hashed }
        let storages = stage.types.map(\.storage)
        self.writer = PartitionWriter(
            storages,
            keys: keys ?? [],
            partitionCount: stage.partitionCount,
            seed: 0,
            context
        )
        self.spreadCount = keys == nil ? stage.partitionCount : nil
        self.order = subtask
        (self.shard, self.partitionCount) = (subtask % stage.shardCount, stage.partitionCount)
        self.rowCounts = stage.shardCount > 1 ? [:] : nil
        self.batchCount = subtask
        self.counters = counters
        self.store = store
    }

    /// Sends each batch to another process as soon as it is complete, instead of buffering it.
    func send(with sender: EdgeSender) {
        self.writer.destination = { [unowned self] batch, partition throws(QueryError) in
            let channel = partition + self.shard * self.partitionCount
            self.rowCounts?[channel, default: 0] += batch.count
            try sender.send(batch, partition: partition, channel: channel, order: self.order)
        }
    }

    /// Divides the rows into ranges at the given boundaries.
    func divide(
        _ step: RangeStep,
        at boundaries: [[UInt8]],
        columnCount: Int,
        _ context: OperatorContext
    ) throws(QueryError) {
        guard boundaries.count < step.partitionCount else { throw StageDirective.damaged }
        (self.ranges, self.rowCounts) = (try KeyRanges(step.keys, boundaries: boundaries), [:])
        self.totals = try step.running.map { call throws(QueryError) in
            try RangeTotals(call, of: step, rangeColumn: columnCount, context)
        }
    }

    func takeSummary() throws(QueryError) -> StageSummary? {
        guard let rowCounts = self.rowCounts else { return nil }
        var summary = StageSummary()
        (summary.rowCounts, self.rowCounts) = (rowCounts, [:])
        summary.totals = try self.totals.map { totals throws(QueryError) in try totals.take().encoded }
        return summary
    }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        if let ranges = try self.ranges?.ranges(of: batch) {
            for totals in self.totals { try totals.add(ColumnBatch(batch.columns + [ranges], count: batch.count)) }
            return try self.writer.append(batch, toPartitions: ranges)
        }
        guard let count = self.spreadCount else { return try self.writer.append(batch) }
        try self.writer.append(batch, to: self.batchCount % count)
        self.batchCount += 1
    }

    func flush() throws(QueryError) {
        let partitions = try self.writer.finish()
        let (rows, bytes) = partitions.reduce((0, 0)) { ($0.0 + $1.rowCount, $0.1 + $1.byteCount) }
        self.counters.addShuffled(rows: Int64(rows), bytes: Int64(bytes))
        self.store(partitions, self.order)
    }

    func finish() -> [SinkPart] { [] }
    func discard() {}
}

/// An output that passes each batch to a function.
final class CallbackOutput: StageOutput {
    private let callback: (ColumnBatch) throws(QueryError) -> Void
    private let counters: WorkerCounters

    init(counters: WorkerCounters, _ callback: @escaping (ColumnBatch) throws(QueryError) -> Void) {
        self.callback = callback
        self.counters = counters
    }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        try self.callback(batch)
        self.counters.addOutput(records: Int64(batch.count))
    }

    func flush() {}
    func finish() -> [SinkPart] { [] }
    func discard() {}
}

/// An output that encodes rows into one part of a sink.
final class SinkOutput: StageOutput {
    private let writer: any SinkWriter
    private let encoder: any TableEncoder
    private let counters: WorkerCounters

    init(
        _ sink: any Sink,
        part: Int,
        attempt: Int,
        content: SinkContent,
        encoder: any TableEncoder,
        counters: WorkerCounters
    ) throws(QueryError) {
        do {
            self.writer = try sink.makeWriter(partition: part, attempt: attempt, contentType: content)
        } catch {
            throw QueryError(writing: error)
        }
        self.encoder = encoder
        self.counters = counters
    }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        try self.encoder.encode(batch, to: self.write)
        self.counters.addOutput(records: Int64(batch.count))
    }

    func flush() {}

    func finish() throws(QueryError) -> [SinkPart] {
        try self.encoder.finish(to: self.write)
        do { return [try self.writer.finish()] } catch { throw QueryError(writing: error) }
    }

    func discard() { self.writer.discard() }

    private func write(_ bytes: Columns.Bytes) throws(QueryError) {
        guard bytes.count > 0 else { return }
        do {
            try unsafe self.writer.write(UnsafeRawBufferPointer(start: bytes.base, count: bytes.count))
        } catch {
            throw QueryError(writing: error)
        }
    }
}

extension QueryError {
    fileprivate init(writing error: ConnectorError) {
        let cause: Cause =
            switch error.domain {
            case .user: .query
            case .external, .internal: error.retry == .never ? .permanent : .transient
            case .reader: .readerGone
            }
        self.init("write-failed", error.message, cause: cause)
    }
}
