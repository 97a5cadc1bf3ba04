internal import Columns
internal import Expressions
internal import QueryEngine
internal import QueryPlan

/// The column layout in which a window aggregation's partial states are sent and stored.
///
/// The columns are the keys, the distinct columns, the states of the non-`DISTINCT` calls, and the slice number. The
/// distinct columns exist only if a call uses `DISTINCT`. They consist of a number that identifies a set of such calls,
/// followed by the arguments of every set. A row with set number 0 holds only states, and any other row holds only the
/// arguments of its set.
struct WindowLayout {
    /// The arguments and filter shared by a set of `DISTINCT` aggregate calls.
    struct DistinctSet: Equatable {
        let values: [Expression]
        let filter: Expression?
    }

    let keys: [Expression]
    let sets: [DistinctSet]

    /// The layout of the non-`DISTINCT` calls, followed by states for each interval key's original representation and
    /// for the row count, and by the gaps if the window has gained an aggregate (``AggregateChange``).
    let plain: AggregateLayout

    /// The index of the row count among the calls of ``plain``.
    let countCall: Int

    /// The index in ``sets`` of each call of ``distinct``.
    private(set) var callSets: [Int] = []

    /// The layout of the `DISTINCT` calls, rewritten as ordinary calls over the deduplicated argument columns.
    let distinct: AggregateLayout
    let types: [SQLType]

    /// The number of grouping columns, which precede the states.
    let groupWidth: Int

    /// For each output column, its index in the concatenation of the keys, the ``plain`` results and the ``distinct``
    /// results.
    let output: [Int]

    init(keys positions: [Int], calls: [AggregateCall], of inputTypes: [SQLType], hasGaps: Bool = false) {
        let keys = positions.map { Expression.column($0, inputTypes[$0]) }
        let step = AggregateStep(keys: keys, calls: calls.filter { !$0.isDistinct })
        // Only a restore sets gaps, so their argument is never evaluated.
        let gaps = hasGaps ? [AggregateCall("bit_or", [.column(inputTypes.count, .bigint)], type: .bigint)] : []
        let plain = AggregateLayout(step.layout.calls + [AggregateCall("count", [], type: .bigint)] + gaps)
        self.countCall = step.layout.calls.count
        var (sets, distinct, output) = ([DistinctSet](), [AggregateCall](), Array(keys.indices))
        for (index, key) in step.intervalKeys.enumerated() { output[key] = keys.count + step.calls.count + index }
        for (index, call) in calls.enumerated() {
            output.append(keys.count + (call.isDistinct ? plain.calls.count + distinct.count : index - distinct.count))
            guard call.isDistinct else { continue }
            let (lowered, set) = Self.lowering(call, sets: &sets)
            distinct.append(lowered)
            self.callSets.append(set)
        }
        let grouping = keys.map(\.type) + (sets.isEmpty ? [] : [.bigint]) + sets.flatMap(\.values).map(\.type)
        (self.keys, self.sets, self.plain, self.output) = (keys, sets, plain, output)
        self.distinct = AggregateLayout(distinct)
        self.types = grouping + plain.types + [.bigint]
        self.groupWidth = grouping.count
    }

    private static func lowering(_ call: AggregateCall, sets: inout [DistinctSet]) -> (AggregateCall, set: Int) {
        var values: [Expression] = []
        for value in call.arguments + call.order.map(\.expression) where value.literalValue == nil {
            if !values.contains(value) { values.append(value) }
        }
        let set = DistinctSet(values: values, filter: call.filter)
        let index = sets.firstIndex(of: set) ?? sets.count
        if index == sets.count { sets.append(set) }
        let first = sets[..<index].reduce(1) { $0 + $1.values.count }
        var lowered = call.mapExpressions { value in
            values.firstIndex(of: value).map { .column(first + $0, value.type) } ?? value
        }
        let number = Expression.literal(.int64(Int64(index + 1)), .bigint)
        lowered.isDistinct = false
        lowered.filter = Expression(.compare(.equal), [.column(0, .bigint), number], type: .boolean)
        return (lowered, index)
    }

    var storages: [Storage] { self.types.map(\.storage) }
    var sliceColumn: Int { self.types.count - 1 }
    var stateColumns: Range<Int> { self.groupWidth..<self.sliceColumn }

    /// The index of the column that counts the input rows merged into each partial state.
    var countColumn: Int { self.groupWidth + self.plain.columns[self.plain.inputs[self.countCall][0]].lowerBound }

    var gapColumn: Int? { self.countCall + 1 < self.plain.calls.count ? self.sliceColumn - 1 : nil }

    /// Whether partial states can be merged before their window fires.
    var isMergeable: Bool { !self.plain.states.contains(where: \.isHolistic) }

    /// Widens evaluated rows to the standard storage for ``types``.
    func widened(_ rows: ColumnBatch) -> ColumnBatch {
        ColumnBatch(zip(rows.columns, self.types).map { $0.extended(to: $1.storage) }, count: rows.count)
    }
}

/// An evaluator that converts each input row to rows in a ``WindowLayout``.
final class WindowEvaluator {
    private let layout: WindowLayout
    private let keys: Evaluator
    private let states: StateEvaluator
    private var sets: [(filter: RowFilter?, values: Evaluator)] = []

    /// All-NULL placeholders for the columns between the keys and the slice number.
    private let blanks: [Column]

    init(_ layout: WindowLayout) throws(QueryError) {
        self.layout = layout
        self.keys = try Evaluator(layout.keys)
        self.states = try StateEvaluator(layout.plain)
        let others = layout.sets.isEmpty ? [] : layout.types[layout.keys.count..<layout.sliceColumn]
        self.blanks = others.map { .missing($0.storage, count: ColumnBatch.rowLimit) }
        for set in layout.sets {
            let filter = try set.filter.map { condition throws(QueryError) in try RowFilter([condition]) }
            self.sets.append((filter, try Evaluator(set.values)))
        }
    }

    /// Returns the partial states for a batch, followed by the values for each `DISTINCT` set.
    ///
    /// Sums may be returned in 64-bit storage.
    func evaluate(_ batch: ColumnBatch, slices: Column) throws(QueryError) -> [ColumnBatch] {
        let keys = zip(try self.keys.evaluate(batch), self.layout.keys).map { $0.asKey(of: $1.type) }
        let states = try self.states.evaluateNarrow(batch).columns
        guard !self.sets.isEmpty else { return [ColumnBatch(keys + states + [slices], count: batch.count)] }
        let distinct = self.columns(ofSet: 0, count: batch.count).dropLast(states.count)
        var results = [ColumnBatch(keys + distinct + states + [slices], count: batch.count)]
        var first = 1
        for (index, set) in self.sets.enumerated() {
            let expressions = self.layout.sets[index].values
            defer { first += expressions.count }
            let rows = try set.filter?.select(batch) ?? Selection(range: 0..<batch.count)
            guard rows.count > 0 else { continue }
            var columns = self.columns(ofSet: index + 1, count: rows.count)
            for (offset, value) in try set.values.evaluate(batch.keeping(rows)).enumerated() {
                columns[first + offset] = value.asKey(of: expressions[offset].type)
            }
            var result = ColumnBatch(keys + [slices], count: batch.count).keeping(rows)
            result.columns.insert(contentsOf: columns, at: keys.count)
            results.append(result)
        }
        return results
    }

    private func columns(ofSet number: Int, count: Int) -> [Column] {
        [.generated(count: count) { _ in Int64(number) }] + self.blanks.dropFirst().map { $0[0..<count] }
    }
}

/// A hash table that merges partial states by key, ignoring their time slices.
///
/// The ``WindowLayout`` must be mergeable.
final class StateMerger {
    /// The approximate memory overhead of an empty table, in bytes.
    private static let emptyBytes = 1 << 10

    private let groupColumns: Range<Int>
    private let stateColumns: Range<Int>
    private let table: any GroupTable
    private let states: GroupStates
    private var outputCount = 0
    private(set) var rowCount = 0

    init(_ layout: WindowLayout, _ context: OperatorContext) {
        self.groupColumns = 0..<layout.groupWidth
        self.stateColumns = layout.stateColumns
        self.table = makeGroupTable(Array(layout.storages.prefix(layout.groupWidth)))
        self.states = GroupStates(layout.plain, context: context)
    }

    var groupCount: Int { self.table.count }
    var byteCount: Int { Self.emptyBytes + self.table.byteCount + self.states.byteCount }

    func add(_ rows: ColumnBatch) throws(QueryError) {
        let groups = self.table.groups(of: rows.selecting(self.groupColumns))
        try self.states.merge(Array(rows.columns[self.stateColumns]), into: groups, groupCount: self.table.count)
        self.rowCount += rows.count
    }

    /// Returns the next batch of merged rows, or nil if none is left.
    ///
    /// Call it only after the last `add`.
    func next(slice: Int64) -> ColumnBatch? {
        let groups = self.outputCount..<min(self.outputCount + ColumnBatch.rowLimit, self.table.count)
        guard !groups.isEmpty else { return nil }
        self.outputCount = groups.upperBound
        let slices = Column.generated(count: groups.count) { _ in slice }
        return self.table.keys[groups].adding(self.states.states(of: groups) + [slices])
    }
}
