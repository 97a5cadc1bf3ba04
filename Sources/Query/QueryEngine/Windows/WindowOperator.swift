package import Columns
package import Expressions

/// The operator that appends the results of window functions to the rows of one input partition.
///
/// It sorts the rows and reads them twice. The first pass stores the ends of the partitions and peer groups and each
/// call's input, all of which can spill. In the second pass, each function reads that data with its own cursors, which
/// may lead or lag the output, so that no partition has to fit in memory.
package final class WindowOperator {
    private let specification: WindowSpecification
    private let types: [SQLType]
    private let context: OperatorContext
    private let sorter: Sorter
    private let blockRows: Int

    /// The totals of the other ranges, if the input is one range of a window without partitions.
    package var carry: WindowCarry?

    /// Creates an operator whose sliding aggregates hold a few blocks of `blockRows` rows in memory.
    package init(
        _ specification: WindowSpecification,
        _ types: [SQLType],
        _ context: OperatorContext,
        blockRows: Int = 4 * ColumnBatch.rowLimit
    ) throws(QueryError) {
        var specification = specification
        for index in specification.calls.indices {
            try specification.calls[index].normalise(order: specification.order)
        }
        self.specification = specification
        self.types = types
        self.context = context
        self.blockRows = blockRows
        self.sorter = try Sorter(specification.partition.map { SortKey($0) } + specification.order, nil, types, context)
    }

    /// Passes the result rows to `next` in window order, without flushing `next`.
    package func run(_ input: [HeldRows], into next: any BatchConsumer) throws(QueryError) {
        if self.sorter.keyPositions.isEmpty, self.specification.calls.map(\.call.function) == ["row_number"] {
            return try self.number(HeldRows(self.types.map(\.storage), joining: input), into: next)
        }
        let sorted = try self.sorter.sort(input)
        let functions = try self.prepare(sorted)
        let rowLimit = functions.reduce(ColumnBatch.rowLimit) { min($0, $1.batchRowLimit) }
        let batches = try sorted.read(Array(self.types.indices), batchRowLimit: rowLimit)
        var position = 0
        while !next.isSatisfied, let batch = try batches() {
            try self.context.checkCancellation()
            var output = batch
            for function in functions { output.columns.append(try function.results(for: batch, at: position)) }
            position += batch.count
            try next.consume(output)
        }
    }

    private func number(_ rows: HeldRows, into next: any BatchConsumer) throws(QueryError) {
        var first: Int64 = 1
        try rows.forEach { batch throws(QueryError) in
            try self.context.checkCancellation()
            let numbers = Column.computed(.int64, count: batch.count) { [first] in first &+ Int64($0) }
            first += Int64(batch.count)
            try next.consume(ColumnBatch(batch.columns + [numbers], count: batch.count))
            return !next.isSatisfied
        }
    }

    /// Runs the first pass, which stores the partition boundaries and each call's input.
    private func prepare(_ sorted: SortedRows) throws(QueryError) -> [any WindowFunction] {
        let (keys, partitionKeyCount) = (self.sorter.keyPositions, self.specification.partition.count)
        let needed = Set(self.specification.calls.flatMap(\.expressions).flatMap(\.columnIDs)).union(keys).sorted()
        var inputs: [WindowInput] = []
        for call in self.specification.calls {
            inputs.append(try WindowInput(call, self.specification.order, self.context))
        }
        var (partitions, peers) = (SegmentWriter(self.context), SegmentWriter(self.context))
        let placeholder = Column(.byte, repeating: .null, count: ColumnBatch.rowLimit)
        let batches = try sorted.read(needed)
        while let narrow = try batches() {
            try self.context.checkCancellation()
            let width = max(self.types.count, (needed.last ?? 0) + 1)
            var batch = ColumnBatch(Array(repeating: placeholder[0..<narrow.count], count: width), count: narrow.count)
            for (position, column) in zip(needed, narrow.columns) { batch.columns[position] = column }
            try partitions.append(keys: batch.selecting(columns: Array(keys.prefix(partitionKeyCount))))
            try peers.append(keys: batch.selecting(columns: keys))
            for input in inputs { try input.append(batch, lastKey: keys.last.map { batch.columns[$0] }) }
        }
        let boundaries = WindowBoundaries(
            rowCount: partitions.rowCount,
            partitionEnds: try partitions.finish(),
            peerEnds: try peers.finish(),
            blockRows: self.blockRows,
            allowanceBytes: self.context.memory.operatorBytes / max(inputs.count, 1),
            context: self.context
        )
        var states = (self.carry?.states ?? [])[...]
        return try zip(inputs, self.specification.calls).map { input, call throws(QueryError) in
            let state = call.isAggregate ? states.popFirst() ?? nil : nil
            return try input.makeFunction(boundaries, carry: self.carry, state: state) { () throws(QueryError) in
                try sorted.read(Array(self.types.indices))
            }
        }
    }
}

/// A window function that is evaluated over sorted rows.
protocol WindowFunction: AnyObject {
    /// The largest number of rows whose results fit in memory together.
    var batchRowLimit: Int { get }

    /// Returns the results for the next batch, whose first row is at `position` among all rows.
    func results(for batch: ColumnBatch, at position: Int) throws(QueryError) -> Column
}

extension WindowFunction {
    var batchRowLimit: Int { ColumnBatch.rowLimit }
}

extension WindowCall {
    package var isAggregate: Bool { AggregateFunctions.isAggregate(self.call.function) }

    var isShift: Bool { ["lag", "lead"].contains(self.call.function) }

    var isRanking: Bool { !self.isAggregate && (self.call.arguments.isEmpty || self.call.function == "ntile") }

    /// Rejects unsupported window options, and rewrites the others to a canonical form.
    package mutating func normalise(order: [SortKey]) throws(QueryError) {
        let (name, range) = (self.call.function, self.call.arguments.first?.range)
        if ["min", "max", "bool_and", "bool_or", "bit_and", "bit_or"].contains(name) { self.call.isDistinct = false }
        guard !self.call.isDistinct || name == "count" else {
            throw QueryError(
                "unsupported",
                "DISTINCT is not supported when \(name) is used as a window function",
                help: "compute the aggregate with GROUP BY in a subquery, and join its result",
                at: range
            )
        }
        guard self.isAggregate || (self.call.filter == nil && self.call.order.isEmpty) else {
            throw QueryError(
                "unsupported",
                "FILTER and ORDER BY are not supported in a call of \(name), which is not an aggregate function",
                help: "filter the rows in a subquery, and order them in the OVER clause",
                at: range
            )
        }
        for case .value(let bound) in [self.start, self.end] where order.map(\.expression.type) != [bound.type] {
            throw QueryError(
                "invalid-frame",
                "a RANGE frame with an offset needs exactly one ORDER BY key, which must have the same type as the "
                    + "frame bound (\(bound.type))",
                at: bound.range
            )
        }
        if self.isAggregate, self.ignoresNulls, let value = self.call.arguments.first {
            self.call.filter = .all((self.call.filter?.conjuncts ?? []) + [value.isNullTest.negated])
        }
        guard order.isEmpty, self.unit != .rows else { return }
        if self.start == .currentRow { self.start = .unbounded }
        if self.end == .currentRow { self.end = .unbounded }
    }
}

/// The input values that the first pass stores for one window function call.
private final class WindowInput {
    private let window: WindowCall
    private let order: [SortKey]
    private let rowStates: StateEvaluator?

    /// The evaluator for value-based (`RANGE`) frame bounds and then the argument of a function such as `lag`.
    private let evaluator: Evaluator
    private let boundCount: Int

    /// The states of an aggregate function, or the values of a function such as `lag`.
    private let values: HeldRowsWriter

    /// For `IGNORE NULLS`, the running count of non-NULL values at each row.
    private let ranks: HeldRowsWriter

    /// For a `RANGE` frame with offsets, the encoded sort key followed by the encoded bounds.
    private let bounds: HeldRowsWriter

    init(_ window: WindowCall, _ order: [SortKey], _ context: OperatorContext) throws(QueryError) {
        var stored = window.call
        // A distinct count needs the values themselves, which are the states of `min`.
        if stored.isDistinct { (stored.function, stored.isDistinct) = ("min", false) }
        let layout = AggregateLayout([stored])
        let bounds = Array(window.expressions.dropFirst(window.call.expressions.count))
        let value = window.isAggregate || window.isRanking ? [] : [window.call.arguments[0]]
        self.window = window
        self.order = order
        self.rowStates = window.isAggregate ? try StateEvaluator(layout) : nil
        self.evaluator = try Evaluator(bounds + value)
        self.boundCount = bounds.count
        self.values = HeldRowsWriter((layout.types + value.map(\.type)).map(\.storage), context)
        self.ranks = HeldRowsWriter([.int64], context)
        self.bounds = HeldRowsWriter(Array(repeating: .bytes, count: bounds.count + 1), context)
    }

    func append(_ batch: ColumnBatch, lastKey: Column?) throws(QueryError) {
        let columns = try self.evaluator.evaluate(batch)
        if self.boundCount > 0, let lastKey {
            let keys = [lastKey] + columns.prefix(self.boundCount).map { $0.asKey(of: self.order[0].expression.type) }
            let encoded = keys.map { KeyEncoding.encode([$0], [self.order[0].keyOrder], count: batch.count) }
            try self.bounds.append(ColumnBatch(encoded, count: batch.count))
        }
        if let rowStates = self.rowStates { try self.values.append(rowStates.evaluate(batch)) }
        guard columns.count > self.boundCount else { return }
        let values = ColumnBatch([columns[self.boundCount]], count: batch.count)
        guard self.window.ignoresNulls else { return try self.values.append(values) }
        let nulls = values.columns[0].nullFlags
        var rank = Int64(self.values.rowCount)
        let ranks = Column.computed(.int64, count: batch.count) { row -> Int64 in
            rank += nulls?[row] == 1 ? 0 : 1
            return rank
        }
        try self.ranks.append(ColumnBatch([ranks], count: batch.count))
        try self.values.append(values, Selection(whereNotNull: values.columns[0]))
    }

    /// Returns the function of the second pass, which may use `readRows` to read the sorted rows in advance.
    func makeFunction(
        _ boundaries: WindowBoundaries,
        carry: WindowCarry?,
        state: ColumnBatch?,
        readRows: () throws(QueryError) -> BatchSequence
    ) throws(QueryError) -> any WindowFunction {
        guard !self.window.isRanking else { return try RankingFunction(self.window.call, boundaries, carry: carry) }
        let (values, bounds) = (try self.values.finish(), try self.bounds.finish())
        let frames = FrameCursor(self.window, boundaries, encodedBounds: bounds)
        // The largest frame is measured only if a frame of all rows would exceed the limit.
        func frameSizeBound(limit: Int) throws(QueryError) -> Int {
            guard boundaries.rowCount > limit else { return boundaries.rowCount }
            var window = self.window
            if window.isShift { (window.start, window.end) = (.unbounded, .unbounded) }
            return try FrameCursor(window, boundaries, encodedBounds: bounds).largestSize()
        }
        guard self.window.isAggregate else {
            let ranks = self.window.ignoresNulls ? try self.ranks.finish() : nil
            let function = try ValueFunction(self.window, values, ranks: ranks, frames, boundaries)
            let limit = boundaries.fittingRowCount(of: values)
            if function.hasVaryingOffset, try frameSizeBound(limit: limit) > limit {
                try function.gather(values, for: readRows(), boundaries)
            }
            return function
        }
        if self.window.call.isDistinct {
            return try SlidingDistinctCount(values, of: self.window.call.arguments[0].type, frames, boundaries)
        }
        let layout = AggregateLayout([self.window.call])
        let isWholePartition = self.window.start == .unbounded && self.window.end == .unbounded
        if let scanner = StateScanner(layout) {
            return self.window.start == .unbounded
                ? RunningAggregate(scanner, values, frames, boundaries, after: state)
                : SlidingAggregate(scanner, values, frames, boundaries)
        }
        if !isWholePartition, let sweep = try FrameSweep(self.window.call) {
            let limit = boundaries.fittingRowCount(of: values, extraBytes: SweptAggregate.bytesPerRow)
            if try frameSizeBound(limit: limit) <= limit {
                return SweptAggregate(sweep, values, frames, boundaries.context)
            }
            if case .quantile(let quantile) = sweep.method {
                return try ExternalQuantile(quantile, sweep.order, values, frames, boundaries)
            }
        }
        let function = RecomputedAggregate(layout, values, frames, isWholePartition: isWholePartition, boundaries)
        if case .pieces = layout.states[0].kind, !isWholePartition {
            // Each result contains all values of its frame.
            let limit = boundaries.fittingRowCount(of: values)
            let size = try frameSizeBound(limit: limit / ColumnBatch.rowLimit)
            function.batchRowLimit = max(limit / max(size, 1), 1)
        }
        return function
    }
}
