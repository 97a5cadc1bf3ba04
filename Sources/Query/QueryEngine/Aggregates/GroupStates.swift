package import Columns
package import Expressions

/// The aggregate states for all groups in a hash table.
package final class GroupStates {
    private let layout: AggregateLayout

    /// The accumulator for each state, with nil for holistic states, which use a collector instead.
    private let accumulators: [(any Accumulator)?]
    private var collectors: [Int: ValueCollector] = [:]

    package init(_ layout: AggregateLayout, context: OperatorContext) {
        self.layout = layout
        self.accumulators = layout.states.map { $0.makeAccumulator() }
        let holistic = layout.states.indices.filter { layout.states[$0].isHolistic }
        for index in holistic {
            let allowanceBytes = context.memory.operatorBytes / (2 * holistic.count)
            self.collectors[index] = ValueCollector(layout.states[index], allowanceBytes: allowanceBytes, context)
        }
    }

    /// The size in bytes of the per-group memory.
    package var byteCount: Int {
        self.accumulators.reduce(0) { $0 + ($1?.byteCount ?? 0) }
            + self.collectors.values.reduce(0) { $0 + $1.byteCount }
    }

    /// Merges each row of states into its group, as ``Accumulator/merge(_:into:groupCount:)`` does.
    package func merge(_ states: [Column], into groups: Selection?, groupCount: Int) throws(QueryError) {
        for (index, accumulator) in self.accumulators.enumerated() {
            let columns = Array(states[self.layout.columns[index]])
            if let accumulator {
                try accumulator.merge(columns, into: groups, groupCount: groupCount)
            } else {
                try self.collectors[index]?.add(columns, to: groups, groupCount: groupCount)
            }
        }
    }

    /// Returns the merged states for a range of groups.
    ///
    /// The layout must have no holistic states.
    package func states(of groups: Range<Int>) -> [Column] {
        self.accumulators.flatMap { $0?.states(of: groups) ?? [] }
    }

    /// Finishes the input and returns the aggregate results, in group order.
    package func results(groupCount: Int) throws(QueryError) -> BatchSequence {
        var readers: [Int: HolisticReader] = [:]
        for (index, call) in self.layout.calls.enumerated() {
            readers[index] = try self.collectors[self.layout.inputs[index][0]]?.makeReader(for: call)
        }
        var start = 0
        return { () throws(QueryError) in
            guard start < groupCount else { return nil }
            let longest = start..<min(start + ColumnBatch.rowLimit, groupCount)
            let groups = self.collectors.values.reduce(longest) { $1.fittingPrefix(of: $0) }
            start = groups.upperBound
            let states = self.accumulators.map { $0?.states(of: groups) ?? [] }
            var columns: [Column] = []
            for (index, call) in self.layout.calls.enumerated() {
                if let reader = readers[index] {
                    columns.append(try reader.results(of: groups))
                } else {
                    let inputs = self.layout.inputs[index].flatMap { states[$0] }
                    columns.append(try call.result(from: inputs).droppingUnusedNulls)
                }
            }
            return ColumnBatch(columns, count: groups.count)
        }
    }
}
