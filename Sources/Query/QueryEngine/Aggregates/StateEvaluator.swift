package import Columns
package import Expressions

/// An evaluator that computes the initial aggregate states of each input row for a list of aggregate calls.
package final class StateEvaluator {
    /// The states that share a filter, whose arguments are evaluated only for the rows that pass it.
    private struct FilteredStates {
        let filter: RowFilter?
        let states: [Int]
        let expressions: [Expression]
        let columnIDs: Set<Int>
        let evaluator: Evaluator

        /// For each state, the indexes in `expressions` of its arguments and then its sort keys.
        let inputs: [[Int]]
    }

    private let layout: AggregateLayout
    private var sets: [FilteredStates] = []
    private let ones = Column(.int64, repeating: .int64(1), count: ColumnBatch.rowLimit)
    private let truths = Column(.byte, repeating: .boolean(true), count: ColumnBatch.rowLimit)
    private let jsonNull = Column(.bytes, [.text("null")])

    package init(_ layout: AggregateLayout) throws(QueryError) {
        self.layout = layout
        for (call, inputs) in zip(layout.calls, layout.inputs) where inputs.isEmpty || call.isDistinct {
            throw QueryError(
                "unsupported",
                "\(call.function)\(call.isDistinct ? "(DISTINCT …)" : "") is not supported as an aggregate here",
                at: call.arguments.first?.range
            )
        }
        var seen: Set<Expression?> = []
        for filter in layout.states.map(\.filter) where seen.insert(filter).inserted {
            let states = layout.states.indices.filter { layout.states[$0].filter == filter }
            var expressions: [Expression] = []
            let inputs = states.map { index in
                (layout.states[index].arguments + layout.states[index].order.map(\.expression)).map { expression in
                    if let known = expressions.firstIndex(of: expression) { return known }
                    expressions.append(expression)
                    return expressions.count - 1
                }
            }
            self.sets.append(
                FilteredStates(
                    filter: try filter.map { condition throws(QueryError) in try RowFilter(condition.conjuncts) },
                    states: states,
                    expressions: expressions,
                    columnIDs: Set(expressions.flatMap(\.columnIDs)),
                    evaluator: try Evaluator(expressions),
                    inputs: inputs
                )
            )
        }
    }

    /// Computes the state columns for a batch.
    ///
    /// Exact sums may be returned in 64-bit storage.
    package func evaluateNarrow(_ batch: ColumnBatch) throws(QueryError) -> ColumnBatch {
        var states = [[Column]](repeating: [], count: self.layout.states.count)
        for set in self.sets {
            let selection = try set.filter?.select(batch)
            var (input, places) = (batch, Selection?.none)
            if let selection, selection.count < batch.count {
                let placeholder = self.truths[0..<selection.count]
                let columns = batch.columns.enumerated().map {
                    set.columnIDs.contains($0.offset) ? $0.element.gathered(selection) : placeholder
                }
                input = ColumnBatch(columns, count: selection.count)
                places = Self.inverse(of: selection, count: batch.count)
            }
            let values =
                input.count > 0
                ? try set.evaluator.evaluateNarrow(input) : set.expressions.map { Column($0.type.storage, count: 0) }
            for (index, inputs) in zip(set.states, set.inputs) {
                let state = self.layout.states[index]
                let arguments = inputs.map {
                    state.kind == .exactSum || state.kind == .count
                        ? values[$0] : values[$0].extended(to: set.expressions[$0].type.storage)
                }
                states[index] = try self.columns(of: state, arguments, count: input.count)
                if let places { states[index] = states[index].map { $0.gatheredOrNull(places) } }
            }
        }
        return ColumnBatch(Array(states.joined()), count: batch.count)
    }

    /// Computes the state columns for a batch, each in the standard storage for its type.
    package func evaluate(_ batch: ColumnBatch) throws(QueryError) -> ColumnBatch {
        let columns = zip(try self.evaluateNarrow(batch).columns, self.layout.types).map { $0.extended(to: $1.storage) }
        return ColumnBatch(columns, count: batch.count)
    }

    /// Inverts a selection, mapping each row to its position in the selection or to `noRow` if it is not selected.
    private static func inverse(of selection: Selection, count: Int) -> Selection {
        var result = Selection(capacity: count)
        let (rows, places) = (selection.rows, result.rows)
        for row in 0..<count { places[row] = Selection.noRow }
        for index in 0..<selection.count { places[Int(rows[index])] = UInt32(truncatingIfNeeded: index) }
        result.count = count
        return result
    }

    private func columns(of state: AggregateState, _ inputs: [Column], count: Int) throws(QueryError) -> [Column] {
        defer { extendLifetime(inputs) }
        let arguments = Array(inputs.prefix(state.arguments.count))
        let keys = zip(inputs.suffix(state.order.count), state.order).map { $0.asKey(of: $1.expression.type) }
        let order = keys.isEmpty ? [] : [KeyEncoding.encode(keys, state.order.map(\.keyOrder), count: count)]
        switch state.kind {
        case .count:
            guard let nulls = arguments.first?.nullFlags else { return [self.ones[0..<count]] }
            return [.computed(.int64, count: count) { Int64(nulls[$0] ^ 1) }]
        case .exactSum, .doubleSum, .bitUnion(isInverted: false), .bitParity, .value, .sortedValues: return arguments
        case .intervalSum(let field): return [Self.field(field, of: arguments[0])]
        case .bitUnion:
            let values = arguments[0].int64s
            return [.computed(.int64, count: count, nulls: arguments[0].nulls) { ~values[$0] }]
        case .moments, .comoments:
            guard state.hasOrigins else { return Self.moments(of: arguments) }
            let parts = zip(arguments, state.arguments).map { Self.split($0, scale: $1.type.scale) }
            return Self.moments(of: parts.map(\.rest)) + parts.map(\.origin)
        case .row(_, let skipsNulls):
            var key = order.first ?? Column.computed(.byte, count: count) { _ in UInt8(1) }
            if skipsNulls { key.setNulls(Column.nulls(inAnyOf: arguments)) }
            return [key, arguments[0]]
        case .sketch: return [SketchAccumulator.sketches(of: arguments[0].asKey(of: state.arguments[0].type))]
        case .pieces(isJSON: false): return arguments + order
        case .pieces:
            let json = try TextConversion.json(arguments[0], state.arguments[0].type)
            let (texts, nulls, null) = (json.texts, json.nullFlags, self.jsonNull.texts[0])
            var values = Column.computed(.bytes, count: count) { nulls?[$0] == 1 ? null : texts[$0] }
            values.owners = json.owners
            return [values] + order
        }
    }

    private static func field(_ field: AggregateState.IntervalField, of intervals: Column) -> Column {
        let values = intervals.int128s
        return .computed(.int64, count: intervals.count, nulls: intervals.nulls) { row -> Int64 in
            let interval = Interval(packed: values[row])
            return field == .months
                ? Int64(interval.months) : field == .days ? Int64(interval.days) : interval.microseconds
        }
    }

    /// The step between origins, which leaves a mean about nine digits after the decimal point.
    private static let originStep: Int64 = 1 << 24

    /// Splits numbers into a whole origin that a double represents exactly, and the rest.
    private static func split(_ numbers: Column, scale: Int) -> (origin: Column, rest: Column) {
        let (count, step): (Int, Int64) = (numbers.count, self.originStep)
        if numbers.storage == .double { return (.computed(.double, count: count) { _ in 0.0 }, numbers) }
        if numbers.storage == .int64, scale == 0 {
            let values = numbers.int64s
            return (
                .computed(.double, count: count) { Double(values[$0] / step * step) },
                .computed(.double, count: count, nulls: numbers.nulls) { Double(values[$0] % step) }
            )
        }
        let wide: Column = numbers.extended(to: .int128)
        let (values, unit) = (wide.int128s, (0..<scale).reduce(Int128(1)) { power, _ in power * 10 })
        // The cells of NULLs may have any value, so the arithmetic must not trap.
        let size = Int128(step)
        let origin = Column.computed(.double, count: count) { Double(values[$0] / unit / size) }
        let steps = origin.doubles
        let rest = Column.computed(.double, count: count, nulls: numbers.nulls) { row -> Double in
            Double(values[row] &- Int128(steps[row]) &* size &* unit) / Double(unit)
        }
        defer { extendLifetime((wide, origin)) }
        return (.computed(.double, count: count) { steps[$0] * Double(size) }, rest)
    }

    /// Returns the fields of ``MomentsFold`` for one argument, or those of ``ComomentsFold`` for two.
    private static func moments(of arguments: [Column]) -> [Column] {
        let (count, nulls) = (arguments[0].count, Column.nulls(inAnyOf: arguments))
        var columns = [Column.computed(.double, count: count, nulls: nulls) { _ in 1.0 }]
        for argument in arguments {
            // The deviation of a single value is zero, or NaN if the value is not finite.
            let values = argument.doubles
            columns += [argument, .computed(.double, count: count) { values[$0] - values[$0] }]
        }
        guard arguments.count > 1 else { return columns }
        let (first, second) = (columns[2].doubles, columns[4].doubles)
        let products = Column.computed(.double, count: count) { first[$0] * second[$0] }
        return columns + [products]
    }
}
