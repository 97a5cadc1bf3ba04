internal import Columns
internal import Expressions

/// The planner that divides optimised logical plans into stages, and prunes unused columns.
final class StagePlanner {
    /// A runtime join filter: a row is needed only if the given column matches a join key in an earlier stage's output.
    struct KeyHint {
        var column: Int
        let edge: Edge
        let key: Int
        let buildRows: Double
        var comparison = Expression.Comparison.equal
    }

    private(set) var stages: [QueryStage] = []

    /// The first error encountered, which is thrown at the end of planning.
    private(set) var error: QueryError?
    let identifiers: PlanIdentifiers
    let estimator: Estimator
    let options: PlannerOptions
    let shared: SharedPlans
    private let usedPositions: [Int: [Int]]
    private var sharedEdges: [Int: Edge] = [:]

    /// The enclosing loop, if this planner plans a recursive term.
    var loop: Loop?

    /// Whether the plan that is being divided determines the order of a destination's rows.
    private var isAtRoot = false

    /// The row count below which the overhead of parallel execution outweighs its benefit.
    static let smallRowLimit = 4_000.0

    init(_ roots: [LogicalPlan], shared: SharedPlans, estimator: Estimator, options: PlannerOptions) {
        self.identifiers = shared.identifiers
        self.estimator = estimator
        self.options = options
        self.shared = shared
        self.usedPositions = shared.usedPositions(below: roots)
    }

    init(_ loop: Loop) {
        self.identifiers = loop.outer.identifiers
        self.estimator = loop.outer.estimator
        self.options = loop.outer.options
        self.shared = loop.outer.shared
        self.usedPositions = loop.outer.usedPositions
        self.loop = loop
    }

    func addRoot(_ plan: LogicalPlan, sink: Int, isSingleOutput: Bool) {
        self.isAtRoot = true
        var fragment = self.fragment(plan, needed: plan.columnIDs)
        if isSingleOutput, fragment.isPlainScan, self.keepsMostRows(fragment) {
            // The single writer is the bottleneck, so let the same subtask read the rows too, which avoids buffering
            // them.
            fragment.stages[0].parallelism = 1
        } else if isSingleOutput || fragment.isInRanges && !self.options.orderedSinks.contains(sink) {
            fragment = self.gathered(fragment)
        } else if fragment.stages.count > 1 {
            fragment = self.read(self.spread(fragment), as: fragment.layout, rows: fragment.estimatedRows)
        }
        self.close(fragment, .sink(sink))
    }

    private func keepsMostRows(_ fragment: Fragment) -> Bool {
        guard case .scan(let scan) = fragment.stages[0].source else { return false }
        return scan.filters.isEmpty && fragment.stages[0].operators.count <= 1
    }

    // MARK: Edges

    func rows(of plan: LogicalPlan) -> Double { plan.estimatedRows * self.options.estimateScale }

    /// Returns a partition count that is high enough for each partition to fit in an operator's memory.
    func partitionCount(rows: Double, layout: [PlanColumn]) -> Int {
        guard rows >= Self.smallRowLimit, self.loop == nil else { return 1 }
        let bytes = rows * self.estimator.byteCount(ofRow: layout)
        let wanted = max(bytes > 4e6 && self.options.memoryBytes >= 128 << 20 ? 64 : 16, 2 * self.options.parallelism)
        return min(wanted, Self.partitionLimit)
    }

    private static let partitionLimit = 256

    func parallelism(of edge: Edge) -> Int { min(self.options.parallelism, edge.partitionCount) }

    /// Adds the stages of a fragment to the graph.
    @discardableResult
    func close(_ fragment: Fragment, _ output: QueryStage.Output, types: [SQLType]? = nil) -> Edge {
        let first = self.stages.count
        for var stage in fragment.stages {
            (stage.output, stage.types) = (output, types ?? fragment.types)
            self.stages.append(self.addingScanShortcuts(to: stage))
        }
        let count = self.stages[first...].first?.partitionCount ?? 1
        return Edge(stages: Array(first..<self.stages.count), types: types ?? fragment.types, partitionCount: count)
    }

    func close(_ fragment: Fragment, keys: [Int], partitionCount: Int, types: [SQLType]? = nil) -> Edge {
        // Equal intervals, such as 1 month and 30 days, may have different hashes.
        let keys = keys.filter { (types ?? fragment.types)[$0] != .interval }
        let isHashed = partitionCount > 1 && !keys.isEmpty
        return self.close(
            fragment,
            isHashed ? .hash(keys: keys, partitionCount: partitionCount) : .spread(partitionCount: 1),
            types: types
        )
    }

    /// Divides the partitions of an edge into shards, so that the join that reads it can be balanced.
    func addingShards(to edge: Edge) -> Edge {
        guard self.options.adapts, self.parallelism(of: edge) > 1, edge.partitionCount > 1 else { return edge }
        var edge = edge
        edge.shardCount = min(self.options.parallelism, Self.shardLimit)
        for stage in edge.stages { self.stages[stage].shardCount = edge.shardCount }
        return edge
    }

    private static let shardLimit = 32

    /// Closes a fragment and partitions its output for parallel reading, preserving row order if it has a single
    /// subtask.
    ///
    /// Rows are partitioned by hash, so that a recomputed stage puts each row into the same partition.
    func spread(_ fragment: Fragment) -> Edge {
        let count = fragment.isSingle ? 1 : self.partitionCount(rows: fragment.estimatedRows, layout: fragment.layout)
        return self.close(
            fragment,
            keys: Array(fragment.layout.indices.prefix(2)),
            partitionCount: min(count, 4 * self.options.parallelism)
        )
    }

    func read(_ edge: Edge, as layout: [PlanColumn], rows: Double) -> Fragment {
        Fragment(.rows(edge), "read", layout: layout, parallelism: self.parallelism(of: edge), rows: rows)
    }

    private func gathered(_ fragment: Fragment) -> Fragment {
        guard !fragment.isSingle else { return fragment }
        return self.read(
            self.close(fragment, .spread(partitionCount: 1)),
            as: fragment.layout,
            rows: fragment.estimatedRows
        )
    }

    // MARK: Expressions

    /// Returns a function that rewrites an expression's column IDs to column positions in the given layout.
    func binding(to layout: [PlanColumn]) -> (Expression) -> Expression {
        let positions = ColumnPositions(layout)
        return { expression in
            expression.replacingColumns { id, type in
                if let position = positions.position(of: id) { return .column(position, type) }
                self.fail(
                    QueryError(
                        "internal",
                        "the planner cannot find the column \(self.identifiers.names[id])",
                        help: "report this query as a bug"
                    )
                )
                return .literal(.null, type)
            }
        }
    }

    func fail(_ error: QueryError) { self.error = self.error ?? error }

    func text(_ expressions: [Expression], separator: String = ", ") -> String {
        let shown = expressions.prefix(Self.listedLimit).map { expression in
            let text = self.identifiers.text(expression)
            return expression.kind == .or && expressions.count > 1 ? "(\(text))" : text
        }
        return (shown + (expressions.count > shown.count ? ["…"] : [])).joined(separator: separator)
    }

    private static let listedLimit = 12

    /// Appends a projection so that the fragment outputs exactly the given columns.
    func project(_ fragment: inout Fragment, _ outputs: [(column: PlanColumn, value: Expression)]) {
        let layout = outputs.map(\.column)
        guard outputs.map(\.value) != fragment.layout.map(\.expression) else { return fragment.relabel(layout) }
        if let row = self.literalRow(outputs.map(\.value), over: fragment) {
            fragment = self.values([row], as: layout)
            return
        }
        let computed = outputs.map(\.value).filter { $0.columnID == nil }
        let label = computed.isEmpty ? "select \(self.text(outputs.map(\.value)))" : "compute \(self.text(computed))"
        fragment.append(.project(outputs.map(\.value).map(self.binding(to: fragment.layout))), label, layout: layout)
    }

    /// Appends a projection that keeps the needed columns and computes the given values, and returns the positions of
    /// the computed columns.
    func project(_ fragment: inout Fragment, keeping needed: Set<Int>, adding values: [Expression]) -> [Int] {
        let wanted = needed.union(values.compactMap(\.columnID))
        var outputs = fragment.layout.filter { wanted.contains($0.id) }.map { (column: $0, value: $0.expression) }
        let positions = values.map { value in
            if let position = outputs.firstIndex(where: { $0.value == value }) { return position }
            outputs.append((self.identifiers.makeColumn(for: value), value))
            return outputs.count - 1
        }
        self.project(&fragment, outputs)
        return positions
    }

    // MARK: Operators

    /// Returns stages that produce at least the needed columns of a plan.
    func fragment(_ plan: LogicalPlan, needed: Set<Int>, hints: [KeyHint] = []) -> Fragment {
        let isAtRoot = exchange(&self.isAtRoot, with: false)
        if let input = self.loopInput(plan, needed: needed) { return input }
        self.isAtRoot = isAtRoot && plan.keepsOrder
        // A join filter may drop only part of a group, so do not push it below expressions that are volatile or can
        // fail.
        let hints = !hints.isEmpty && plan.expressions.contains(where: \.needsGuard) ? [] : hints
        let plan = plan.droppingWindowCalls(except: needed)
        let below = plan.neededInputColumns(for: needed)
        switch plan.operation {
        case .scan: return self.scan(plan, filters: [], needed: needed, hints: hints, rows: self.rows(of: plan))
        case .values(let rows): return self.values(rows, as: plan.columns)
        case .filter(let condition): return self.filter(plan, condition.conjuncts, needed: needed, hints: hints)
        case .project, .extend: return self.computed(plan, needed: needed, below: below[0], hints: hints)
        case .expand(let rows): return self.expand(plan, rows, self.fragment(plan.input, needed: below[0]), needed)
        case .transform(let code, let values):
            var fragment = self.fragment(plan.input, needed: below[0])
            let step = QueryStage.Operator.transform(code, values.map(self.binding(to: fragment.layout)))
            fragment.append(step, code.label, layout: plan.columns, rows: self.rows(of: plan))
            return fragment
        case .join(let kind, let condition): return self.join(plan, kind, condition, needed: needed, hints: hints)
        case .aggregate(let keys, let calls):
            let keyHints = hints.filter { hint in plan.columns.prefix(keys.count).contains { $0.id == hint.column } }
            let input = self.fragment(
                plan.input,
                needed: below[0],
                hints: Self.renaming(keyHints, by: Array(zip(plan.columns, keys)))
            )
            return self.aggregate(
                plan,
                keys,
                zip(plan.columns.suffix(calls.count), calls).filter { needed.contains($0.0.id) },
                input
            )
        case .window(let specification): return self.window(plan, specification, needed: below[0])
        case .unnest(let array, let keeps): return self.unnest(plan, array, keepsEmpty: keeps, needed: needed)
        case .timeWindow: preconditionFailure("time windows must have been replaced before a batch query is planned")
        case .sort(let keys): return self.sort(plan, keys, limit: nil, needed: needed, isAtRoot: isAtRoot)
        case .limit(let count, let offset): return self.limit(plan, count: count, offset: offset, needed: needed)
        case .recursion(let recursion): return self.recursion(plan, recursion)
        case .workingTable: preconditionFailure("a working table must be inside its recursion")
        case .unionAll:
            let branches = zip(plan.inputs, below).flatMap { input, ids in
                let renamed = Self.renaming(hints, by: Array(zip(plan.columns, input.columns.map(\.expression))))
                return self.fragment(input, needed: ids, hints: renamed).stages
            }
            return Fragment(
                stages: Self.mergingValues(branches),
                layout: plan.columns.filter { needed.contains($0.id) },
                rows: self.rows(of: plan)
            )
        case .shared(let reference):
            let layout = self.usedPositions[reference.id, default: []].map { plan.columns[$0] }
            var fragment = self.read(self.edge(of: reference), as: layout, rows: self.rows(of: plan))
            fragment.stages[0].labels = ["read \(reference.name)"]
            return fragment
        }
    }

    private func computed(_ plan: LogicalPlan, needed: Set<Int>, below: Set<Int>, hints: [KeyHint]) -> Fragment {
        let values = plan.expressions
        let defined = zip(plan.columns.suffix(values.count), values).filter { needed.contains($0.0.id) }
        var fragment = self.fragment(plan.input, needed: below, hints: Self.renaming(hints, by: defined))
        if case .project = plan.operation {
            self.project(&fragment, defined)
        } else if !defined.isEmpty {
            self.project(
                &fragment,
                fragment.layout.filter { needed.contains($0.id) }.map { ($0, $0.expression) } + defined
            )
        }
        return fragment
    }

    private func expand(_ plan: LogicalPlan, _ rows: [[Expression]], _ input: Fragment, _ needed: Set<Int>) -> Fragment
    {
        var fragment = input
        let kept = plan.columns.indices.filter { needed.contains(plan.columns[$0].id) }
        let bind = self.binding(to: fragment.layout)
        fragment.append(
            .expand(rows.map { row in kept.map { bind(row[$0]) } }),
            "repeat each row \(rows.count) times",
            layout: kept.map { plan.columns[$0] },
            rows: self.rows(of: plan)
        )
        return fragment
    }

    /// Pushes runtime join filters through a projection, by mapping its output columns to the input columns that they
    /// copy.
    private static func renaming(_ hints: [KeyHint], by definitions: [(PlanColumn, Expression)]) -> [KeyHint] {
        hints.compactMap { hint in
            guard let value = definitions.first(where: { $0.0.id == hint.column })?.1 else { return hint }
            guard let column = value.columnID else { return nil }
            var hint = hint
            hint.column = column
            return hint
        }
    }

    private func edge(of reference: SharedPlan) -> Edge {
        if let edge = self.sharedEdges[reference.id] { return edge }
        let definition = self.shared.definitions[reference.id] ?? reference.plan
        let needed = Set(self.usedPositions[reference.id, default: []].map { definition.columns[$0].id })
        let edge = self.spread(self.fragment(definition, needed: needed))
        self.sharedEdges[reference.id] = edge
        return edge
    }

    private func filter(_ plan: LogicalPlan, _ conditions: [Expression], needed: Set<Int>, hints: [KeyHint]) -> Fragment
    {
        if case .scan = plan.input.operation {
            return self.scan(plan.input, filters: conditions, needed: needed, hints: hints, rows: self.rows(of: plan))
        }
        var fragment = self.fragment(plan.input, needed: needed.union(plan.readColumnIDs), hints: hints)
        let kept = fragment.layout.indices.filter { needed.contains(fragment.layout[$0].id) }
        fragment.append(
            .filter(conditions.map(self.binding(to: fragment.layout)), output: kept),
            "filter \(self.text(conditions, separator: " AND "))",
            layout: kept.map { fragment.layout[$0] },
            rows: self.rows(of: plan)
        )
        return fragment
    }

    private func aggregate(
        _ plan: LogicalPlan,
        _ keys: [Expression],
        _ calls: [(PlanColumn, AggregateCall)],
        _ input: Fragment
    ) -> Fragment {
        var input = input
        let bind = self.binding(to: input.layout)
        let step = AggregateStep(keys: keys.map(bind), calls: calls.map { $0.1.mapExpressions(bind) })
        let layout = Array(plan.columns.prefix(keys.count)) + calls.map(\.0)
        let rows = self.rows(of: plan)
        guard !layout.isEmpty else { return self.values([[]], as: []) }
        let label = [self.text(calls.map(\.0.expression)), keys.isEmpty ? "" : "by \(self.text(keys))"].filter {
            !$0.isEmpty
        }.joined(separator: " ")
        // A holistic aggregate shuffles all rows, however few groups there are.
        let shuffledRows = step.layout.states.contains(where: \.isHolistic) ? input.estimatedRows : rows
        input.append(.partialAggregate(step), "partial aggregate \(label)", rows: rows)
        let count = self.partitionCount(rows: shuffledRows, layout: layout)
        let edge = self.close(input, keys: Array(keys.indices), partitionCount: count, types: step.partialTypes)
        return Fragment(
            .aggregate(edge, step),
            "aggregate \(label)",
            layout: layout,
            parallelism: self.parallelism(of: edge),
            rows: rows
        )
    }

    private func limit(_ plan: LogicalPlan, count: Int?, offset: Int, needed: Set<Int>) -> Fragment {
        guard count != 0 else { return self.values([], as: plan.columns.filter { needed.contains($0.id) }) }
        let end = count.flatMap { $0 <= .max - offset ? $0 + offset : nil }
        var fragment: Fragment
        if case .sort(let keys) = plan.input.operation {
            fragment = self.sort(plan.input, keys, limit: end, needed: needed)
        } else {
            fragment = self.fragment(plan.input, needed: needed)
        }
        if let end, self.options.optimises { fragment.limitScan(to: end) }
        if let end, fragment.isPlainScan, fragment.estimatedRows >= 10 * Double(end) || self.keepsMostRows(fragment) {
            // One subtask reads the first rows of the input, and stops early.
            fragment.stages[0].parallelism = 1
        } else if let end, !fragment.isSingle {
            fragment.append(
                .limit(count: end, offset: 0),
                "limit \(end)",
                rows: min(fragment.estimatedRows, Double(end))
            )
        }
        fragment = self.gathered(fragment)
        let label = [count.map { "limit \($0)" }, offset > 0 ? "offset \(offset)" : nil].compactMap(\.self).joined(
            separator: " "
        )
        fragment.append(.limit(count: count, offset: offset), label, rows: self.rows(of: plan))
        return fragment
    }
}
