internal import Columns
internal import Expressions

/// The planning of sorts and windows, which several subtasks can share if their rows are divided into ranges.
///
/// Source: docs/decisions/0179-batch-stages-adapt-to-summaries.md
extension StagePlanner {
    /// The largest `LIMIT` for which each subtask computes a local top-N before the final sort.
    private static let topRowLimit = 100_000

    /// The row count below which a sample costs more than one subtask needs for the whole sort.
    private static let rangeRowMinimum = 50_000.0
    private static let rangeLimit = 256

    func window(_ plan: LogicalPlan, _ specification: WindowSpecification, needed: Set<Int>) -> Fragment {
        var input = self.fragment(plan.input, needed: needed)
        let isRanged = specification.canRunInRanges && self.suitsRanges(input)
        let keys = self.project(&input, keeping: needed, adding: specification.partition)
        var bound = specification.mapExpressions(self.binding(to: input.layout))
        bound.partition = keys.map { .column($0, input.layout[$0].type) }
        let count = self.partitionCount(rows: input.estimatedRows, layout: input.layout)
        let running = bound.calls.filter { AggregateFunctions.isAggregate($0.call.function) }
        let edge =
            isRanged
            ? self.close(input, of: plan.input, inRangesOf: specification.order, running: running)
            : self.close(input, keys: keys, partitionCount: count)
        var result = Fragment(
            .window(edge, bound),
            "window \(self.text(plan.addedColumns.map(\.expression)))",
            layout: input.layout + plan.addedColumns,
            parallelism: self.parallelism(of: edge),
            rows: input.estimatedRows
        )
        guard isRanged else { return result }
        result.ranges = specification.order
        if bound.calls.contains(where: { $0.call.function == "dense_rank" }) {
            let rows = self.read(edge, as: input.layout, rows: input.estimatedRows)
            result.stages[0].observedStages = self.close(rows, .peerCount(keys: bound.order)).stages
        }
        return result
    }

    func sort(_ plan: LogicalPlan, _ keys: [SortKey], limit: Int?, needed: Set<Int>, isAtRoot: Bool = false) -> Fragment
    {
        var input = self.fragment(plan.input, needed: needed.union(plan.readColumnIDs))
        if isAtRoot, input.ranges?.starts(with: keys) == true { return input }
        let positions = self.project(&input, keeping: needed, adding: keys.map(\.expression))
        let bound = zip(keys, positions).map { key, position in key.mapExpression { .column(position, $0.type) } }
        let order = keys.map { self.identifiers.text($0.expression) + ($0.isDescending ? " DESC" : "") }.joined(
            separator: ", "
        )
        let rows = min(input.estimatedRows, limit.map(Double.init) ?? .infinity)
        if let limit, limit > 0, limit <= Self.topRowLimit {
            input.append(.top(keys: bound, count: limit), "top \(limit) by \(order)", rows: rows)
        }
        // The operators above a sort that is not the last step may depend on reading all rows in order.
        let isRanged = isAtRoot && self.suitsRanges(input)
        let columns = zip(keys, positions).map { key, position in
            key.mapExpression { _ in input.layout[position].expression }
        }
        let edge =
            isRanged
            ? self.close(input, of: plan.input, inRangesOf: columns, sampling: keys)
            : self.close(input, .spread(partitionCount: 1))
        var result = Fragment(
            .sort(edge, keys: bound, limit: limit),
            "sort by \(order)",
            layout: input.layout,
            parallelism: edge.partitionCount,
            rows: rows
        )
        if isRanged { result.ranges = keys }
        return result
    }

    private func suitsRanges(_ input: Fragment) -> Bool {
        self.options.adapts && self.options.parallelism > 1 && self.loop == nil && !input.isSingle
            && input.estimatedRows >= Self.rangeRowMinimum && input.stages.allSatisfy(\.canBeSampled)
    }

    /// Closes a fragment with one range for each subtask, after a stage that samples it.
    ///
    /// `keys` are expressions over the fragment's columns, and `original` are the same keys over those of its plan.
    private func close(
        _ fragment: Fragment,
        of plan: LogicalPlan,
        inRangesOf keys: [SortKey],
        sampling original: [SortKey]? = nil,
        running: [WindowCall] = []
    ) -> Edge {
        var fragment = fragment
        // One partition of ranges is no sample of the others, and neither is one with a few partitions of a window.
        if fragment.isInRanges
            || fragment.stages.contains(where: { if case .window = $0.source { true } else { false } })
        {
            fragment = self.read(self.spread(fragment), as: fragment.layout, rows: fragment.estimatedRows)
        }
        var (sample, sampleKeys) = (fragment, keys)
        if fragment.isPlainScan {
            // A second plan of a scan reads only the keys.
            sampleKeys = original ?? keys
            sample = self.fragment(plan, needed: sampleKeys.reduce(into: []) { $1.expression.addColumnIDs(to: &$0) })
        }
        for index in sample.stages.indices where !sample.stages[index].partitionedInputs.isEmpty {
            sample.stages[index].parallelism = 1
        }
        let bind = { (keys: [SortKey], layout: [PlanColumn]) in keys.map { $0.mapExpression(self.binding(to: layout)) }
        }
        let observed = self.close(sample, .sample(keys: bind(sampleKeys, sample.layout))).stages
        for index in fragment.stages.indices { fragment.stages[index].observedStages += observed }
        var step = RangeStep(
            keys: bind(keys, fragment.layout),
            partitionCount: min(self.options.parallelism, Self.rangeLimit)
        )
        step.running = running
        return self.close(fragment, .ranges(step))
    }
}

extension LogicalPlan {
    /// Whether the operator handles one row at a time, and keeps the order of its input.
    var keepsOrder: Bool {
        switch self.operation {
        case .project, .extend, .filter, .transform: true
        default: false
        }
    }
}

extension QueryStage {
    /// Whether a part of the stage can run a second time without visible effects or a large cost.
    fileprivate var canBeSampled: Bool {
        if case .recursion = self.source { return false }
        return self.operators.allSatisfy { if case .transform(let code, _) = $0 { code.isRepeatable } else { true } }
    }
}

extension WindowSpecification {
    private static let rankingFunctions: Set<String> = [
        "row_number", "rank", "dense_rank", "percent_rank", "cume_dist", "ntile",
    ]
    private static let runningFunctions: Set<String> = [
        "count", "count_if", "sum", "avg", "min", "max", "bool_and", "bool_or",
    ]

    /// Whether each range of the window's order needs only the totals of the ranges before it.
    fileprivate var canRunInRanges: Bool {
        guard self.partition.isEmpty, !self.order.isEmpty, !self.expressions.contains(where: \.isVolatile) else {
            return false
        }
        return self.calls.allSatisfy { window in
            let call = window.call
            guard call.order.isEmpty, !call.isDistinct else { return false }
            return Self.rankingFunctions.contains(call.function)
                || Self.runningFunctions.contains(call.function) && window.start == .unbounded
                    && window.end == .currentRow
                    && call.type.storage != .bytes
        }
    }
}
