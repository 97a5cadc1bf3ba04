internal import Columns
internal import ConnectorKit
internal import CoreTypes
internal import JobsCore
internal import Platform
internal import QueryEngine
internal import QueryPlan
internal import WireFormat
internal import WorkerService

/// One attempt of a subtask of a ``QueryJob``.
final class QueryTask: StageTask {
    private let job: QueryJob
    private let attempt: SubtaskAttempt
    private let index: Int
    private let stage: QueryStage
    private let services: StageContext
    private let spill: JobSpillStore
    private let context: OperatorContext

    /// The job's edge store if the job runs in one process, or otherwise a store with the rows that this task has
    /// received.
    private let edges: EdgeStore
    private var shared: SharedStage?
    private var receiver: EdgeReceiver?
    private var runner: StageRunner?
    private var output: (any StageOutput)?
    private var hasUnflushedSplit = false
    private var reportedInput: (bytes: Int64, rows: Int64, rejected: Int64) = (0, 0, 0)
    private var busy = Duration.zero

    init(_ job: QueryJob, _ attempt: SubtaskAttempt, _ services: StageContext, shared: SharedStage) {
        self.job = job
        self.attempt = attempt
        self.index = attempt.subtask.stage.rawValue
        self.stage = job.graph.stages[self.index]
        self.services = services
        self.shared = shared
        self.spill = JobSpillStore(job.spill, counters: services.counters, trimmer: job.trimmer)
        self.context = OperatorContext(memory: job.memory, spill: self.spill, isCancelled: services.isCancelled)
        guard services.storesEdges else {
            self.edges = job.edges
            return
        }
        let inputs = self.stage.inputs
        self.edges = EdgeStore(readers: inputs)
        self.receiver = EdgeReceiver(inputs, into: self.edges, self.context)
        self.receiver?.orderedProducers = Set(inputs.filter { job.graph.rangeStep(of: $0) != nil }.flatMap(\.stages))
    }

    func receive(_ batch: RecordBatch) throws(JobFailure) {
        try self.work { () throws(QueryError) in
            let rowCount = try self.receiver?.receive(batch) { producer in
                self.isPartitioned(producer) || self.shared?.hasTables(from: producer) != true
            }
            self.services.counters.addReceived(rows: Int64(rowCount ?? 0), bytes: Int64(batch.count))
        }
    }

    func endInput() throws(JobFailure) {
        try self.work { () throws(QueryError) in
            try self.receiver?.finish()
            self.receiver = nil
            guard let shared = self.shared else { return }
            let isLocal = !self.services.storesEdges
            var inputs = try shared.inputs(from: self.edges, isLocal: isLocal, self.context)
            // If another subtask built the join table, this task's copy of the build rows is still unconsumed.
            for producer in self.stage.wholeInputs.flatMap(\.stages) where !isLocal && !self.isPartitioned(producer) {
                self.edges.release(stage: producer)
            }
            let (output, subtask) = (try self.makeOutput(shared), self.attempt.subtask.index)
            self.output = output
            if self.stage.needsDirective { try self.followDirective(&inputs) }
            self.runner = try StageRunner(self.stage, subtask: subtask, inputs: inputs, output: output, self.context)
        }
    }

    private func followDirective(_ inputs: inout StageInputs) throws(QueryError) {
        guard let directive = try? StageDirective(self.services.directive) else { throw StageDirective.damaged }
        if self.stage.isBalanced, directive.balance?.shares.count != self.stage.parallelism {
            throw StageDirective.damaged
        }
        if case .ranges(let step) = self.stage.output, let output = self.output as? EdgeOutput {
            try output.divide(step, at: directive.boundaries, columnCount: self.stage.types.count, self.context)
        }
        if case .window(let edge, _) = self.stage.source, let step = self.job.graph.rangeStep(of: edge) {
            inputs.carry = try directive.carry(ofRange: self.attempt.subtask.index, step)
        }
    }

    /// The input that consecutive small splits give to one shard, because each change of the shard ends all batches.
    private static let shardBytesMinimum: Int64 = 1 << 20

    func open(_ split: Split, position: Int) throws(JobFailure) {
        try self.work { () throws(QueryError) in
            guard let runner = self.runner else { return }
            if self.stage.shardCount > 1, let output = self.output as? EdgeOutput {
                // The shard depends only on the split, so that a recomputed output has the same rows in each channel.
                let doublings = max(
                    split.weightBytes.leadingZeroBitCount - Self.shardBytesMinimum.leadingZeroBitCount - 1,
                    0
                )
                let shard = (position >> doublings) % self.stage.shardCount
                if self.hasUnflushedSplit, shard != output.shard { try runner.flush() }
                output.shard = shard
            }
            if let output = self.output as? EdgeOutput, self.ordersSplits, !runner.defersRows {
                if self.hasUnflushedSplit { try runner.flush() }
                output.order = position
            }
            self.hasUnflushedSplit = true
            let (start, end) = (split.start, split.end)
            let part = TableSplit(resource: split.resource, start: start, end: end, weightBytes: split.weightBytes)
            try self.sampling(else: ()) { () throws(QueryError) in try runner.open(part, position: position) }
        }
    }

    func step() throws(JobFailure) -> Bool {
        try self.work { () throws(QueryError) in
            guard let runner = self.runner else { return false }
            let hasMore = try self.sampling(else: false, runner.step)
            guard !self.stage.isSample else { return hasMore }
            let (input, reported) = (runner.input, self.reportedInput)
            self.services.counters.addInput(
                bytes: input.bytes - reported.bytes,
                records: input.rows - reported.rows,
                rejected: input.rejected - reported.rejected
            )
            self.reportedInput = input
            return hasMore
        }
    }

    /// Ignores an error in a sample, whose splits may start inside a record; the real stage reports the real errors.
    private func sampling<Value>(
        else fallback: Value,
        _ body: () throws(QueryError) -> Value
    ) throws(QueryError) -> Value {
        do { return try body() } catch {
            guard self.stage.isSample, self.stage.scan != nil, error.cause != .cancelled else { throw error }
            return fallback
        }
    }

    func takeSummary() throws(JobFailure) -> [UInt8] {
        try self.work { () throws(QueryError) in try self.output?.takeSummary()?.bytes ?? [] }
    }

    func flush() throws(JobFailure) {
        try self.work { () throws(QueryError) in try self.runner?.flush() }
        self.runner?.restartLimits()
        self.hasUnflushedSplit = false
    }

    func finish() throws(JobFailure) -> [SinkPart] {
        let rowCounts = self.runner?.rowCounts.map { Int64($0) } ?? []
        self.runner = nil
        let parts = try self.work { () throws(QueryError) in
            try self.deliverHeldResult()
            return try self.output?.finish() ?? []
        }
        self.shared = nil
        let (seconds, attoseconds) = self.busy.components
        let measurement = StageMeasurement(
            rowCounts: rowCounts,
            busyNanoseconds: seconds * 1_000_000_000 + attoseconds / 1_000_000_000,
            spilledBytes: self.spill.spilledBytes
        )
        self.job.add(measurement, toStage: self.index)
        return parts
    }

    func discard() {
        self.output?.discard()
        (self.runner, self.output, self.receiver, self.shared) = (nil, nil, nil, nil)
    }

    /// Whether each split's rows are stored separately, so that the output can be arranged in split order.
    ///
    /// A stage with a single subtask already reads the splits in that order, unless it has a top-N threshold.
    private var ordersSplits: Bool {
        if case .ranges = self.stage.output { return true }
        return self.stage.partitionCount == 1 && (self.stage.parallelism > 1 || self.stage.scanTop != nil)
    }

    private func isPartitioned(_ producer: Int) -> Bool {
        self.stage.partitionedInputs.contains { $0.stages.contains(producer) }
    }

    /// Runs part of the task, measuring its duration and converting any error.
    private func work<Value>(_ body: () throws(QueryError) -> Value) throws(JobFailure) -> Value {
        let start = ContinuousClock.Instant.current
        defer { self.busy += ContinuousClock.Instant.current - start }
        let isCancelled = self.context.isCancelled
        do { return try Interruption.observe(isCancelled, body) } catch {
            throw self.job.failure(isCancelled() ? .cancelled : error)
        }
    }

    private func makeOutput(_ shared: SharedStage) throws(QueryError) -> any StageOutput {
        let (subtask, counters) = (self.attempt.subtask.index, self.services.counters)
        if let output = try SummaryOutput(self.stage, subtask: subtask, self.context) { return output }
        switch self.stage.destination.map({ self.job.destinations[$0] }) {
        case nil:
            let output = EdgeOutput(self.stage, subtask: subtask, self.context, counters: counters) {
                [edges = self.edges, index = self.index] in edges.add($0, stage: index, order: $1)
            }
            if let channels = self.services.output {
                output.send(
                    with: EdgeSender(
                        stage: self.index,
                        packsRows: self.job.graph.packsRows,
                        channels: channels,
                        counters: counters
                    )
                )
            }
            return output
        case .callback(let callback):
            guard self.stage.parallelism > 1 else { return CallbackOutput(counters: counters, callback) }
            return EdgeOutput(self.stage, subtask: subtask, self.context, counters: counters) {
                shared.addResult($0[0], order: $1)
            }
        case .sink(let sink, let content, let makeEncoder):
            let earlier = self.job.graph.stages[..<self.index].filter { $0.destination == self.stage.destination }
            let part = earlier.reduce(subtask) { $0 + $1.parallelism }
            return try SinkOutput(
                self.services.sink ?? sink,
                part: part,
                attempt: self.attempt.attempt.rawValue,
                content: content,
                encoder: try makeEncoder(self.context),
                counters: counters
            )
        }
    }

    /// Passes the rows of all subtasks to a callback, if this subtask is the last one to finish.
    private func deliverHeldResult() throws(QueryError) {
        guard self.stage.parallelism > 1, let destination = self.stage.destination, let shared = self.shared,
            case .callback(let callback) = self.job.destinations[destination]
        else { return }
        let output = CallbackOutput(counters: self.services.counters, callback)
        for rows in shared.finishResult() {
            try rows.forEach { batch throws(QueryError) in
                try self.context.checkCancellation()
                try output.consume(batch)
                return true
            }
        }
    }
}
