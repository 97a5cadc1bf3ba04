internal import Columns
internal import Engine
internal import Expressions
internal import StreamOperators
internal import StreamPlanning
internal import StreamQuery
internal import Synchronization

/// The producer side of an edge, which consists of the edge's per-row steps and the channel that receives their output.
///
/// After calling any other method, call ``step()`` until it returns false.
final class OutgoingEdge {
    /// The producer's watermark, which `current_watermark` reads.
    private final class Watermark: Sendable {
        let milliseconds = Atomic(WatermarkTracker.none)

        /// The last microsecond that the watermark has passed, or nil before the first watermark.
        func read() -> Int64? {
            let milliseconds = self.milliseconds.load(ordering: .relaxed)
            return milliseconds == WatermarkTracker.none ? nil : Int64(clamping: Int128(milliseconds) * 1_000 + 999)
        }
    }

    private let watermark = Watermark()
    private let edge: EdgeOperator
    private let channel: ExternalChannel
    private let parallelism: Int
    /// A factory that creates the edge's steps without the routing step.
    ///
    /// It is set only if rows that cause errors are skipped, or are named in the error of a view.
    private let makeSteps: (() throws(QueryError) -> EdgeOperator)?
    private var steps: EdgeOperator?
    /// The aggregate arguments of the next stage that can fail, which are tried while a row can still be skipped.
    private var arguments: [(filter: RowFilter, values: Evaluator)] = []
    /// The output of ``steps`` that has not been routed yet, in reverse order.
    private var waiting: [ChangeBatch] = []
    /// The rows that successful calls of ``steps`` have discarded.
    private var discarded = StepCounts()
    /// Whether the next stage computes and counts the results of windows.
    let leadsToWindow: Bool

    init(
        _ edge: StreamQuery.Edge,
        into stage: StreamQuery.Stage,
        _ context: StreamContext,
        _ lookups: StreamLookups,
        channel: ExternalChannel,
        skipsErrors: Bool,
        namesFailedRows: Bool = false
    ) throws(QueryError) {
        self.channel = channel
        self.parallelism = context.parallelism
        self.watermark.milliseconds.store(channel.sentWatermark, ordering: .relaxed)
        var edge = edge
        edge.steps = edge.steps.map { [watermark] step in
            func bound(_ values: [Expression]) -> [Expression] { values.map { $0.bindingWatermark(watermark.read) } }
            switch step {
            case .filter(let conditions, let output): return .filter(bound(conditions), output: output)
            case .project(let values): return .project(bound(values))
            default: return step
            }
        }
        switch stage.operation {
        case .windowAggregate, .windowRank: self.leadsToWindow = true
        default: self.leadsToWindow = false
        }
        let calls = stage.operation.aggregateCalls.filter { $0.expressions.contains(where: \.canFail) }
        let isTried = skipsErrors ? !edge.steps.isEmpty : edge.steps.flatMap(\.expressions).contains(where: \.canFail)
        guard skipsErrors || namesFailedRows && edge.updates, isTried || !calls.isEmpty else {
            self.edge = try EdgeOperator(edge, into: stage, context, lookups)
            self.makeSteps = nil
            return
        }
        self.arguments = try calls.map { call throws(QueryError) in
            (
                try RowFilter(call.filter.map { [$0] } ?? []),
                try Evaluator(call.arguments + call.order.map(\.expression))
            )
        }
        var (first, rest, plain, context) = (edge, edge, stage, context)
        context.withheld = nil
        (first.routing, rest.steps, plain.operation) = (.forward, [], .pass)
        self.edge = try EdgeOperator(rest, into: stage, context, lookups)
        self.makeSteps = { [first, plain, context] () throws(QueryError) in
            try EdgeOperator(first, into: plain, context, lookups)
        }
    }

    var memoryBytes: Int { self.edge.memoryBytes }

    var counts: StepCounts {
        let own = self.edge.counts
        return self.discarded + StepCounts(filtered: own.filtered, unmatched: own.unmatched, sent: own.sent)
    }

    /// Processes a batch of rows, and returns the rows that were skipped because of errors.
    func take(_ batch: ChangeBatch) throws(QueryError) -> [RowFailure] {
        guard self.makeSteps != nil else {
            try self.edge.take(batch)
            return []
        }
        let failures = try RowFailure.find(among: batch.count) { part throws(QueryError) in
            self.waiting += try self.apply(part.count == batch.count ? batch : batch.gathered(Selection(range: part)))
        }
        self.waiting.reverse()
        return failures
    }

    /// Runs the steps on a batch and returns their complete output.
    ///
    /// After a failure, the steps are discarded because they may still hold rows.
    private func apply(_ batch: ChangeBatch) throws(QueryError) -> [ChangeBatch] {
        var steps = self.steps.take()
        if steps == nil { steps = try self.makeSteps?() }
        let before = steps?.counts
        var output: [ChangeBatch] = []
        try steps?.take(batch)
        while let next = try steps?.next() { output.append(next.changes) }
        try steps?.flush()
        while let next = try steps?.next() { output.append(next.changes) }
        self.steps = steps
        for (filter, values) in self.arguments {
            for rows in output.map(\.rows) { _ = try values.evaluateNarrow(rows.gathered(filter.select(rows))) }
        }
        if let before, let after = steps?.counts {
            self.discarded.filtered += after.filtered - before.filtered
            self.discarded.unmatched += after.unmatched - before.unmatched
        }
        return output.filter { $0.count > 0 }
    }

    func advance(to watermark: Int64) throws(QueryError) {
        self.watermark.milliseconds.max(watermark, ordering: .relaxed)
        try self.edge.advance(to: watermark)
    }

    func flush() throws(QueryError) { try self.edge.flush() }

    /// Sends a batch to every subtask without applying the steps, after the edge has been flushed.
    func broadcast(_ batch: ChangeBatch) {
        for subtask in 0..<self.parallelism { self.channel.send(ChannelBatch(batch), to: subtask) }
    }

    /// Sends at most one batch, and returns false if no work is left.
    func step() throws(QueryError) -> Bool {
        if let (subtask, changes) = try self.edge.next() {
            if changes.count > 0 { self.channel.send(ChannelBatch(changes), to: subtask) }
            return true
        }
        guard let batch = self.waiting.popLast() else { return false }
        try self.edge.take(batch)
        return true
    }
}

extension StreamOperation {
    fileprivate var aggregateCalls: [Expressions.AggregateCall] {
        switch self {
        case .aggregate(_, let calls), .windowAggregate(_, _, _, let calls): calls
        case .over(_, _, let calls): calls.map(\.call)
        case .recomputedWindow(let window): window.calls.map(\.call)
        default: []
        }
    }
}
