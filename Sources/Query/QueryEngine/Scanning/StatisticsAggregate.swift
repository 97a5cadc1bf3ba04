internal import Columns
internal import Expressions
internal import QueryPlan

/// A replacement for a partial aggregation, which takes the states of a whole row group from its statistics.
struct StatisticsAggregate {
    private let keys: [RangeEvaluator]
    private let states: [(kind: AggregateState.Kind, argument: RangeEvaluator, filter: RangeEvaluator)]
    private let types: [SQLType]

    /// The links that the rows bypass, and the link after the partial aggregation.
    private let bypassed: ArraySlice<OperatorLink>
    private let next: OperatorLink

    init(_ aggregate: ScanShortcuts.Aggregate, links: [OperatorLink]) {
        self.keys = aggregate.keys.map(RangeEvaluator.init)
        self.states = aggregate.states.map {
            ($0.kind, RangeEvaluator($0.arguments.first ?? .always), RangeEvaluator($0.filter ?? .always))
        }
        self.types = aggregate.keys.map(\.type) + aggregate.states.flatMap(\.types)
        self.bypassed = links[...aggregate.operatorIndex]
        self.next = links[aggregate.operatorIndex + 1]
    }

    /// Emits the states of a row group, or returns false if its statistics do not determine them.
    func emit(rowCount: Int, _ ranges: (Int) -> ValueRange) throws(QueryError) -> Bool {
        var values = self.keys.compactMap { $0.range(ranges).constant }
        for state in self.states {
            let filter = state.filter.range(ranges)
            guard filter.isAlwaysTrue || !filter.mayBeTrue else { return false }
            let range = filter.mayBeTrue ? state.argument.range(ranges) : ValueRange(constant: .null)
            guard let value = Self.value(of: state.kind, range, rowCount: rowCount) else { return false }
            values.append(value)
        }
        guard values.count == self.types.count else { return false }
        for link in self.bypassed { link.rowCount += rowCount }
        try self.next.consume(ColumnBatch(zip(self.types, values).map { Column($0.storage, [$1]) }, count: 1))
        return true
    }

    private static func value(of kind: AggregateState.Kind, _ range: ValueRange, rowCount: Int) -> Scalar? {
        guard range.mayHaveValues else { return kind == .count ? .int64(0) : .null }
        guard kind != .count else { return range.nullCount.map { .int64(Int64(rowCount - $0)) } }
        return !range.isExact ? nil : kind == .value(.less) ? range.lower : range.upperWithNaN
    }
}
