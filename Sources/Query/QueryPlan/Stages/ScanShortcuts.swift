package import Columns
package import Expressions

/// The ways in which a scan may avoid reading rows.
///
/// The columns of all expressions are indexes into the scan request.
package struct ScanShortcuts: Sendable {
    /// A `top` operator, whose threshold the scan applies.
    package struct Top: Sendable {
        package let operatorIndex: Int
        package let count: Int

        /// The leading sort keys that the scan can compute, and their positions in the operator's input.
        package let keys: [SortKey]
        package let positions: [Int]
        package let hasAllKeys: Bool

        /// Whether the operator receives exactly one row for each row that the scan outputs.
        var receivesAllRows = false
    }

    /// A partial aggregation whose states are counts, minimums and maximums, which statistics may supply.
    package struct Aggregate: Sendable {
        package let operatorIndex: Int
        package let keys: [Expression]
        package let states: [AggregateState]
    }

    package var usesStatistics = false
    package var usesDictionaries = false
    package var top: Top?
    package var aggregate: Aggregate?
}

extension QueryStage {
    /// The `top` operator whose threshold the stage's scan applies, if any.
    @inline(never) package var scanTop: ScanShortcuts.Top? {
        if case .scan(let step) = self.source { step.shortcuts.top } else { nil }
    }
}

extension ScanStep {
    /// The rows that the stage's `top` operator can keep, if only the filters of the scan remove rows before it.
    private var page: PageRequest? {
        guard let top = self.shortcuts.top, top.receivesAllRows, self.keyFilters.isEmpty else { return nil }
        func overFields(_ expression: Expression) -> Expression {
            expression.replacingColumns { position, type in .column(self.request.columns[position], type) }
        }
        let order = top.keys.map { $0.mapExpression(overFields) }
        return PageRequest(where: overFields(.all(self.filters)), order: order, count: top.count)
    }

    /// Lists the splits that may have matching rows in the best order for reading, with their positions in row order.
    package func orderedSplits() throws(QueryError) -> [(position: Int, split: TableSplit)] {
        if let table = self.table as? any KeyedTable, let page = self.page {
            return try table.splits(for: self.request, page: page).enumerated().map { ($0, $1) }
        }
        var request = self.request
        let condition = Expression.all(self.shortcuts.usesStatistics ? self.filters : [])
        let key = self.shortcuts.top?.keys.first
        request.describedFields = condition.columnIDs.union(key?.expression.columnIDs ?? []).map { request.columns[$0] }
        func range(_ evaluator: RangeEvaluator, _ split: TableSplit) -> ValueRange {
            evaluator.range { split.ranges[request.columns[$0]] ?? ValueRange() }
        }
        let filter = RangeEvaluator(condition)
        if case let files = try self.table.partitions(for: request), !files.isEmpty {
            request.resources = Set(files.filter { range(filter, $0).mayBeTrue }.map(\.resource))
        }
        let splits = try self.table.splits(for: request).filter { $0.ranges.isEmpty || range(filter, $0).mayBeTrue }
        guard let key else { return splits.indices.map { ($0, splits[$0]) } }
        let evaluator = RangeEvaluator(key.expression)
        let best = splits.map { key.isDescending ? range(evaluator, $0).upper : range(evaluator, $0).lower }
        let known = splits.indices.filter { best[$0] != nil }.sorted {
            key.isDescending ? Scalar.isLess(best[$1], best[$0]) : Scalar.isLess(best[$0], best[$1])
        }
        guard !known.isEmpty else { return splits.indices.map { ($0, splits[$0]) } }
        // The scheduler assigns the heaviest splits first, and keeps the order of those with equal weights.
        let weight = splits.reduce(0) { $0 + $1.weightBytes } / Int64(splits.count)
        return (known + splits.indices.filter { best[$0] == nil }).map { position in
            let split = splits[position]
            let (start, end, version) = (split.start, split.end, split.version)
            let even = TableSplit(
                resource: split.resource,
                start: start,
                end: end,
                weightBytes: weight,
                version: version
            )
            return (position, even)
        }
    }
}

extension StagePlanner {
    /// The maximum number of sort keys in a threshold; rows that tie in all of them are kept.
    private static let thresholdKeyLimit = 4

    /// Records in a stage's scan how the operators of the stage use its rows.
    func addingScanShortcuts(to stage: QueryStage) -> QueryStage {
        guard case .scan(var scan) = stage.source else { return stage }
        scan.shortcuts.usesStatistics = self.options.uses(.statistics)
        scan.shortcuts.usesDictionaries = self.options.uses(.dictionaries)
        let fields = scan.table.fields
        let types = scan.request.columns.map { fields[$0].type }
        var lineage = ScanLineage(columns: scan.output.map { Expression.column($0, types[$0]) })
        for filter in scan.filters { lineage.noteCalls(in: filter) }
        for (index, step) in stage.operators.enumerated() {
            if case .top(let keys, let count) = step, self.options.uses(.topThreshold), self.loop == nil,
                scan.filters.allSatisfy(\.isPure)
            {
                scan.shortcuts.top = Self.top(keys, count: count, at: index, lineage)
                scan.shortcuts.top?.receivesAllRows = lineage.keepsRows
            } else if case .partialAggregate(let aggregate) = step, self.options.uses(.statistics) {
                scan.shortcuts.aggregate = Self.aggregate(aggregate, at: index, lineage)
            }
            guard lineage.follow(step) else { break }
        }
        // Codes are gathered with their rows, so numbers carry them only if an operator profits.
        let coded = types.indices.filter { types[$0].storage == .bytes || lineage.coded.contains($0) }
        if scan.shortcuts.usesDictionaries { scan.request.codedFields = Set(coded.map { scan.request.columns[$0] }) }
        var stage = stage
        stage.source = .scan(scan)
        return stage
    }

    private static func top(_ keys: [SortKey], count: Int, at index: Int, _ lineage: ScanLineage) -> ScanShortcuts.Top?
    {
        var (known, positions): ([SortKey], [Int]) = ([], [])
        for key in keys.prefix(self.thresholdKeyLimit) {
            guard let position = key.expression.columnID, let value = lineage.overScan(key.expression),
                value.type.hasScalarOrder, lineage.keepsRows || !value.canFail
            else { break }
            known.append(key.mapExpression { _ in value })
            positions.append(position)
        }
        guard !known.isEmpty, lineage.isPure else { return nil }
        let hasAllKeys = known.count == keys.count
        return .init(operatorIndex: index, count: count, keys: known, positions: positions, hasAllKeys: hasAllKeys)
    }

    private static func aggregate(
        _ step: AggregateStep,
        at index: Int,
        _ lineage: ScanLineage
    ) -> ScanShortcuts.Aggregate? {
        // Grouping normalises doubles and the types without a scalar order.
        let keys = step.keys.compactMap(lineage.overScan).filter { $0.type.hasScalarOrder && $0.type != .double }
        guard lineage.keepsRows, lineage.isPure, keys.count == step.keys.count else { return nil }
        var states = step.layout.states
        for (position, state) in states.enumerated() {
            let arguments = state.arguments.compactMap(lineage.overScan).filter(\.type.hasScalarOrder)
            guard [.count, .value(.less), .value(.greater)].contains(state.kind), state.order.isEmpty,
                arguments.count == state.arguments.count, let filter = lineage.overScan(state.filter ?? .always)
            else { return nil }
            (states[position].arguments, states[position].filter) = (arguments, filter)
        }
        return .init(operatorIndex: index, keys: keys, states: states)
    }
}

/// The relation between the input of an operator and the scan of its stage.
private struct ScanLineage {
    /// The number of nodes above which an expression is not traced, because substitution can grow exponentially.
    private static let nodeLimit = 256

    /// Each input column as an expression over the scan, if it is one.
    var columns: [Expression?]

    /// Whether the input has exactly one row for each row that the scan outputs.
    var keepsRows = true
    var isPure = true

    /// The scanned columns that are grouping keys, or the only input of a function.
    var coded: Set<Int> = []

    func overScan(_ expression: Expression) -> Expression? {
        guard expression.columnIDs.allSatisfy({ self.columns[$0] != nil }) else { return nil }
        let result = expression.replacingColumns { position, _ in self.columns[position] }
        var count = 0
        let isLarge = result.contains { _ in
            count += 1
            return count > Self.nodeLimit
        }
        return isLarge ? nil : result
    }

    mutating func noteCalls(in expression: Expression) {
        guard !expression.arguments.isEmpty else { return }
        let isCall =
            switch expression.kind {
            case .call, .external: true
            default: expression.type == .text
            }
        if isCall, case let ids = expression.columnIDs, ids.count == 1 { return self.coded.formUnion(ids) }
        for argument in expression.arguments { self.noteCalls(in: argument) }
    }

    /// Advances to the output of an operator, or returns false if its rows cannot be traced to the scan.
    mutating func follow(_ step: QueryStage.Operator) -> Bool {
        switch step {
        case .project(let values):
            self.note(values)
            self.columns = values.map(self.overScan)
        case .filter(let conditions, let output):
            self.note(conditions)
            (self.columns, self.keepsRows) = (output.map { self.columns[$0] }, self.keepsRows && conditions.isEmpty)
        case .probe(_, let join):
            self.columns = join.output.map { $0 < self.columns.count ? self.columns[$0] : nil }
            (self.keepsRows, self.isPure) = (false, self.isPure && join.residual?.isPure != false)
        case .partialAggregate(let aggregate):
            self.note(aggregate.keys + aggregate.calls.flatMap(\.expressions))
            self.coded.formUnion(aggregate.keys.compactMap { self.overScan($0)?.columnID })
            return false
        default: return false
        }
        return true
    }

    private mutating func note(_ expressions: [Expression]) {
        self.isPure = self.isPure && expressions.allSatisfy(\.isPure)
        for expression in expressions.compactMap(self.overScan) { self.noteCalls(in: expression) }
    }
}
