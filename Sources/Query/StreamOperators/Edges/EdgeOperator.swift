package import Columns
internal import Expressions
internal import QueryEngine
internal import QueryPlan
package import StreamQuery

/// The sending side of an edge between two stages, which applies the edge's steps and routes the rows to downstream
/// subtasks.
///
/// ## Order of calls
///
/// After each `take`, `advance` or `flush`, call `next` until it returns nil. Rows are buffered until they fill a
/// batch, so call `advance` before a watermark is sent. Call `flush` before a barrier, before the channels are marked
/// as idle, at the end of the input, and when the input pauses.
///
/// Isolation: one thread.
package final class EdgeOperator {
    /// The column types that are sent on the channels.
    ///
    /// For a window aggregate, they are the types of its partial states.
    package let types: [SQLType]

    private let carriesWeights: Bool

    /// Whether the edge only triggers a constant row, for which it may read any source.
    private let discardsRows: Bool
    private let steps: any BatchConsumer
    private let results: BatchQueue
    private let withheld: WithheldRows?
    private let aggregator: SliceAggregator?
    private let router: EdgeRouter
    private var kernels: [any RowTransformKernel] = []
    private var filters: [FilterOperator] = []
    private var probes: [JoinProbe] = []
    private var acceptedCount = 0
    /// The correction to the filters' counts for repeated steps and withheld rows.
    private var filteredOffset = 0
    private var input: PacedInput

    /// Whether the router must flush its partially filled batches after it has received all pending rows.
    private var isDraining = false

    /// Creates the operator.
    ///
    /// Partial aggregate states and intermediate output count towards the context's memory limit.
    package init(
        _ edge: StreamQuery.Edge,
        into stage: StreamQuery.Stage,
        _ context: StreamContext,
        _ lookups: StreamLookups = StreamLookups()
    ) throws(QueryError) {
        let inputTypes = stage.inputTypes[edge.input]
        let weight: [Storage] = edge.updates ? [.int64] : []
        var routing = edge.routing
        if case .windowAggregate(let keys, let time, let window, let calls) = stage.operation {
            guard !edge.updates else { throw .updatesNotAllowed("a window") }
            let layout = WindowLayout(keys: keys, calls: calls, of: inputTypes)
            self.aggregator = try SliceAggregator(layout, time: time, SliceGrid(window), context)
            self.types = layout.types
            if routing != .forward { routing = .hash(Array(keys.indices)) }
        } else {
            self.aggregator = nil
            self.types = inputTypes
        }
        self.carriesWeights = edge.updates
        self.discardsRows = if case .filter([.never], _) = edge.steps.first { true } else { false }
        self.withheld = edge.updates ? context.withheld : nil
        self.results = BatchQueue(weight + inputTypes.map(\.storage), context)
        self.router = EdgeRouter(routing, self.types, carriesWeights: edge.updates, context)
        self.input = PacedInput(
            isExpanding: edge.steps.contains(where: \.canMultiplyRows),
            computesText: edge.steps.contains(where: \.computesText)
        )
        var next: any BatchConsumer = self.results
        let located = edge.steps.firstIndex { if case .project = $0 { false } else { true } }
        for (index, step) in edge.steps.enumerated().reversed() {
            if index == located { next = RenumberedRows(next) }
            next = try (edge.updates ? step.carryingWeights() : step).makeOperator(context.batch, lookups, next: next)
            if let transform = next as? TransformOperator { self.kernels.append(transform.kernel) }
            if let filter = next as? FilterOperator { self.filters.append(filter) }
            if let lookup = next as? LookupProbe { self.probes.append(lookup.probe) }
        }
        self.steps = next
    }

    /// The total number of rows that external operators have skipped because of errors.
    package var rejectedCount: Int64 { self.kernels.reduce(0) { $0 + $1.rejectedCount } }

    /// The numbers of rows that the steps have discarded, and passed on before pre-aggregation.
    package var counts: (filtered: Int, unmatched: Int, sent: Int) {
        let outside = self.aggregator?.filteredCount ?? 0
        return (
            self.filters.reduce(outside + self.filteredOffset) { $0 + $1.filteredCount },
            self.probes.reduce(0) { $0 + $1.unmatchedCount },
            self.acceptedCount - outside
        )
    }

    /// The size of the buffered rows and partial states, in bytes.
    package var memoryBytes: Int { self.router.byteCount + (self.aggregator?.byteCount ?? 0) }

    /// Accepts at most `ColumnBatch.rowLimit` rows.
    package func take(_ batch: ChangeBatch) throws(QueryError) {
        guard self.carriesWeights else {
            guard batch.weights == nil || self.discardsRows else { throw .updatesNotAllowed("an append-only edge") }
            return self.input.begin(batch.rows)
        }
        let weights = batch.weights ?? .generated(count: batch.count) { _ in 1 }
        self.input.begin(ColumnBatch([weights] + batch.rows.columns, count: batch.count))
    }

    /// Releases for sending all buffered rows that must precede the given watermark.
    package func advance(to watermark: Int64) throws(QueryError) {
        self.aggregator?.advance(to: watermark)
        self.isDraining = true
    }

    /// Makes all buffered rows available for sending.
    package func flush() throws(QueryError) {
        self.aggregator?.flush()
        self.isDraining = true
    }

    /// Performs a bounded amount of work and returns a possibly empty batch, or nil if there is no more work.
    ///
    /// An error's `row` is an index into the most recent input batch, or nil if a step has renumbered the rows.
    package func next() throws(QueryError) -> (subtask: Int, changes: ChangeBatch)? {
        var hasWorked = false
        while true {
            if let routed = self.router.next() { return routed }
            if let states = self.aggregator?.next() {
                self.router.append(states)
            } else if let rows = try self.results.next() {
                try self.accept(rows)
            } else if self.input.hasRows {
                guard !hasWorked else { return (0, .empty(self.types)) }
                try self.input.feed(self.results) { rows throws(QueryError) in try self.applySteps(to: rows) }
                hasWorked = true
            } else if self.isDraining {
                self.router.drain()
                self.isDraining = false
            } else {
                return nil
            }
        }
    }

    private func applySteps(to rows: ColumnBatch) throws(QueryError) {
        let filtered = self.counts.filtered
        do { try self.steps.consume(rows) } catch {
            guard let withheld, error.cause == .query else { throw error }
            // The steps of an updating edge have no state, so they can be repeated.
            let kept = try withheld.withhold(
                from: rows.selecting(1..<rows.columns.count),
                weight: { rows.columns[0].int64s[$0] },
                evaluate: { part throws(QueryError) in
                    defer { self.results.removeAll() }
                    let weights = rows.columns[0][0..<part.count]
                    try self.steps.consume(ColumnBatch([weights] + part.columns, count: part.count))
                }
            )
            self.filteredOffset += filtered - self.counts.filtered + rows.count - kept.count
            if kept.count > 0 { try self.steps.consume(rows.gathered(kept)) }
        }
    }

    private func accept(_ rows: ColumnBatch) throws(QueryError) {
        self.acceptedCount += rows.count
        guard let aggregator = self.aggregator else { return self.router.append(rows) }
        do { try aggregator.take(rows) } catch { throw error.withoutRow }
    }
}

/// A consumer that marks the point after which row numbers no longer refer to the edge's input.
private final class RenumberedRows: BatchConsumer {
    private let next: any BatchConsumer

    init(_ next: any BatchConsumer) { self.next = next }

    var isSatisfied: Bool { false }

    func consume(_ batch: ColumnBatch) throws(QueryError) {
        do { try self.next.consume(batch) } catch { throw error.withoutRow }
    }

    func flush() {}
}

extension StreamQuery.Step {
    fileprivate var canMultiplyRows: Bool {
        switch self {
        case .filter, .project, .expand: false
        case .unnest, .transform, .lookup: true
        }
    }

    /// Whether the step computes values of variable length, which can be much larger than its input.
    fileprivate var computesText: Bool {
        guard case .project(let values) = self else { return false }
        return values.contains { $0.type.storage == .bytes && !$0.arguments.isEmpty }
    }

    /// Returns a version of this step for rows whose first column is their weight (multiplicity).
    fileprivate func carryingWeights() throws(QueryError) -> Self {
        func shifted(_ expression: Expression) -> Expression { expression.replacingColumns { .column($0 + 1, $1) } }
        let weight = [Expression.column(0, .bigint)]
        switch self {
        case .filter(let conditions, let output):
            return .filter(conditions.map(shifted), output: [0] + output.map { $0 + 1 })
        case .project(let expressions): return .project(weight + expressions.map(shifted))
        case .expand(let lists): return .expand(lists.map { weight + $0.map(shifted) })
        case .unnest(let array, let keepsEmpty, let output):
            return .unnest(shifted(array), keepsEmpty: keepsEmpty, output: [0] + output.map { $0 + 1 })
        case .transform(let code, _): throw .updatesNotAllowed(code.label)
        case .lookup: throw .updatesNotAllowed("a lookup join")
        }
    }

    fileprivate func makeOperator(
        _ context: OperatorContext,
        _ lookups: StreamLookups,
        next: any BatchConsumer
    ) throws(QueryError) -> any BatchConsumer {
        switch self {
        case .filter(let conditions, let output): try FilterOperator(conditions, output: output, next: next)
        case .project(let expressions): try ProjectOperator([expressions], next: next)
        case .expand(let lists): try ProjectOperator(lists, next: next)
        case .unnest(let array, let keepsEmpty, let output):
            try UnnestOperator(array, keepsEmpty: keepsEmpty, output: output, context, next: next)
        case .transform(let code, let arguments): try TransformOperator(code, arguments, context, next: next)
        case .lookup(let index, let join): try lookups.makeOperator(index, join, context, next: next)
        }
    }
}

extension QueryError {
    /// Returns the error for a retraction that reaches an operator that does not support it.
    ///
    /// The planner should have rejected such a query.
    static func updatesNotAllowed(_ place: String) -> QueryError {
        QueryError("unsupported", "cannot pass updated rows to \(place)", help: "use an append-only input")
    }

    fileprivate var withoutRow: QueryError {
        var error = self
        error.row = nil
        return error
    }
}
