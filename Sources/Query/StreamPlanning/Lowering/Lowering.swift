internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// The pass that turns analysed operators into stages and edges, and prunes unused columns.
final class Lowering {
    /// A stage under construction, whose references to source fields are not yet resolved.
    struct Draft {
        var stage: StreamQuery.Stage
        var branches: [Flow.Branch]
    }

    /// A source under construction, with the fields needed so far and the stage that normalises its changelog.
    struct SourceDraft {
        let name: String
        let table: any StreamTable
        var fields: Set<Int>
        var stage: Int?

        /// The corresponding stage for temporal joins.
        var versionStage: Int?
    }

    let analyser: Analyser
    let options: StreamPlanner.Options
    var drafts: [Draft] = []
    var sources: [SourceDraft] = []
    var sourceIndexes: [AnyHashable: Int] = [:]
    var lookups: [LogicalPlan] = []
    var windowColumns: [Int: (stage: String, shift: Int64)] = [:]
    var sharedFlows: [Int: Flow] = [:]

    /// The columns that are read after a window, and that may therefore order the rows within it.
    var windowedColumns: Set<Int> = []
    private var names: [String: Int] = [:]
    private var signatures: [[AnyHashable]: Int] = [:]
    private(set) var error: QueryError?

    /// The maximum number of stages, and the maximum number of edges into one stage.
    static let stageLimit = 2_048

    /// The maximum length of a name in bytes.
    ///
    /// Longer names are truncated and end with a digest.
    private static let nameLimit = 96

    init(_ analyser: Analyser, options: StreamPlanner.Options) {
        self.analyser = analyser
        self.options = options
    }

    var identifiers: PlanIdentifiers { self.analyser.identifiers }
    var lineage: Lineage { self.analyser.lineage }

    func fail(_ error: QueryError) { self.error = self.error ?? error }

    // MARK: Stages

    /// Returns a name that no other source or stage has.
    func uniqueName(_ written: String) -> String {
        let name = Lineage.shortened(written, to: Self.nameLimit)
        self.names[name, default: 0] += 1
        return self.names[name] == 1 ? name : self.uniqueName("\(name)#\(self.names[name, default: 0])")
    }

    /// The operator-specific properties of a stage.
    struct Outline {
        let kind: String
        let operation: StreamOperation
        var label: String
        var shape = ""
        var growth: String?
        var historyCost: String?
        var calls: [AggregateCall] = []

        /// The parts of a window's shape, whose calls may change.
        var window: (frame: String, calls: [String])?

        /// The key expressions, which become part of the stage's name.
        var keys: [Expression] = []

        /// The operator's parameters, used to merge identical stages that have the same input, or nil if it cannot be
        /// merged.
        var signature: [AnyHashable]?

        init(_ kind: String, _ operation: StreamOperation, label: String) {
            self.kind = kind
            self.operation = operation
            self.label = label
        }
    }

    /// Adds a stage whose inputs are hash-partitioned by the given keys, or forwarded if the keys are nil.
    func addStage(
        _ outline: Outline,
        _ inputs: [(flow: Flow, keys: [Int]?)],
        layout: [PlanColumn],
        _ node: Node
    ) -> Flow {
        var branches: [Flow.Branch] = []
        for (index, (flow, keys)) in inputs.enumerated() {
            for var branch in flow.branches {
                (branch.edge.input, branch.edge.routing) = (index, keys.map { .hash($0) } ?? .forward)
                branches.append(branch)
            }
        }
        let keys = outline.keys.isEmpty ? "" : "(\(outline.keys.map(self.lineage.exact).joined(separator: ", ")))"
        let name = "\(node.place.scope)/\(outline.kind)\(keys)"
        let edges = branches.compactMap { branch in
            branch.edge.signature.map { $0 + [branch.selection?.source ?? -1, branch.selection?.fields ?? []] }
        }
        let signature = edges.count == branches.count ? outline.signature.map { [name, edges] + $0 } : nil
        if let index = signature.flatMap({ self.signatures[$0] }) {
            return Flow(stage: index, layout: layout, updates: node.facts.updates)
        }
        if let signature { self.signatures[signature] = self.drafts.count }
        var stage = StreamQuery.Stage(
            name: self.uniqueName(name),
            outline.operation,
            edges: [],
            inputTypes: inputs.map(\.flow.types),
            types: layout.map(\.type)
        )
        (stage.label, stage.range) = (outline.label, node.place.range)
        stage.columnNames = layout.map { self.identifiers.text($0.expression) }
        stage.shape = outline.shape.isEmpty ? "" : self.shape(outline.shape, branches, node)
        let computed = inputs.flatMap(\.flow.layout).map { self.lineage.exact($0.expression) }
        let origins = Set(computed + branches.flatMap(\.appendHistory)).sorted()
        stage.fingerprint = stage.shape.isEmpty ? nil : Lineage.digest(origins.joined(separator: ", "))
        stage.valuesFingerprint = stage.shape.isEmpty ? nil : Lineage.digest(computed.sorted().joined(separator: ", "))
        stage.windowSignature = outline.window.map { frame, calls in
            let filters = Set(branches.flatMap(\.appendHistory)).sorted().joined(separator: ", ")
            return (self.shape(frame, branches, node), calls, Lineage.digest(filters))
        }
        stage.growth = node.facts.isUnbounded ? outline.growth : nil
        stage.historyCost = node.facts.isUnbounded ? outline.historyCost : nil
        if outline.growth != nil, outline.kind != "session" { stage.timeToLive = self.options.stateTimeToLive }
        let calls = outline.calls.map { self.lineage.text($0, isExact: true) }.sorted()
        stage.callsFingerprint = calls.isEmpty ? nil : Lineage.digest(calls.joined(separator: ", "))
        stage.originFingerprints = self.originFingerprints(of: outline, reading: inputs.flatMap(\.flow.layout))
        if !calls.isEmpty { self.markAggregated(before: branches) }
        stage.followsWindow = outline.kind == "window" && branches.allSatisfy { self.isWindow($0.edge.producer) }
        if self.drafts.count >= Self.stageLimit { self.fail(.tooComplex) }
        self.drafts.append(Draft(stage: stage, branches: branches))
        return Flow(stage: self.drafts.count - 1, layout: layout, updates: node.facts.updates)
    }

    private func originFingerprints(of outline: Outline, reading columns: [PlanColumn]) -> [String: UInt64] {
        var origins: [String: [String]] = [:]
        for call in outline.calls where !call.expressions.isEmpty {
            let name: String = "the origin of \(self.lineage.text(call, isExact: true))"
            origins[name, default: []].append(call.expressions.map(self.lineage.located).joined(separator: ", "))
        }
        for value in outline.keys + columns.map(\.expression) where value.literalValue == nil {
            let (name, located) = ("the origin of \(self.lineage.exact(value))", self.lineage.located(value))
            if origins[name]?.contains(located) != true { origins[name, default: []].append(located) }
        }
        return origins.mapValues { Lineage.digest($0.joined(separator: "\n")) }
    }

    private func isWindow(_ producer: StreamQuery.Producer) -> Bool {
        guard case .stage(let index) = producer else { return false }
        switch self.drafts[index].stage.operation {
        case .session, .windowAggregate: return true
        default: return false
        }
    }

    /// Prevents the windows that feed an aggregate from gaining one.
    ///
    /// The later aggregate would skip their nulls and return a partial result. A `DISTINCT` call has this form too.
    private func markAggregated(before branches: [Flow.Branch]) {
        var reached: Set<StreamQuery.Producer> = Set(branches.map(\.edge.producer))
        for index in self.drafts.indices.reversed() where reached.contains(.stage(index)) {
            self.drafts[index].stage.feedsAggregate = true
            reached.formUnion(self.drafts[index].branches.map(\.edge.producer))
        }
    }

    private func shape(_ description: String, _ branches: [Flow.Branch], _ node: Node) -> String {
        var parts = ["generation \(self.options.generation)", description]
        if !node.facts.tables.isEmpty {
            parts.append("from " + node.facts.tables.sorted().joined(separator: ", ").lowercased())
        }
        // A retraction must match the stored row, so include the steps of an updating edge in the state signature.
        for branch in branches where branch.edge.updates {
            let steps = branch.history.isEmpty ? "" : " " + Lineage.shortened(branch.history.joined(separator: ", "))
            parts.append("input \(branch.edge.input + 1) updates\(steps)")
        }
        return parts.joined(separator: "; ")
    }

    /// Returns a description of the stored columns.
    ///
    /// Constants are masked, except in keys and in rows that can be retracted.
    func describe(_ flow: Flow, keys: [Int]) -> String {
        let exact = flow.layout.map { self.lineage.exact($0.expression) }
        var texts = Lineage.distinguished(masked: flow.layout.map { self.lineage.masked($0.expression) }, exact: exact)
        for key in flow.branches.contains(where: \.edge.updates) ? Array(texts.indices) : keys {
            texts[key] = exact[key]
        }
        return "[" + zip(texts, flow.layout).map { "\($0) \(Signature.text($1.type))" }.joined(separator: ", ") + "]"
    }

    // MARK: Expressions

    /// Returns a function that rewrites an expression's column IDs to column positions in the given layout.
    func binding(to layout: [PlanColumn]) -> (Expression) -> Expression {
        let positions = Dictionary(zip(layout.map(\.id), 0...)) { first, _ in first }
        return { expression in
            expression.replacingColumns { id, type in
                if let position = positions[id] { return .column(position, type) }
                let message = "the planner cannot find the column \(self.identifiers.names[id])"
                self.fail(QueryError("internal", message, help: "report this query as a bug"))
                return .column(0, type)
            }
        }
    }

    /// Throws if an expression is non-deterministic in a way that could make a retraction differ from the original row.
    func checkRepeatable(_ values: [Expression], over node: Node) {
        guard let cause = node.facts.cause, var value = values.first(where: \.isVolatile) else { return }
        while let inner = value.arguments.first(where: \.isVolatile) { value = inner }
        self.fail(
            self.analyser.notRepeatable(value, cause, inView: self.options.recomputesWindows, at: node.place.range)
        )
    }

    /// Appends a projection so that the stream outputs exactly the given columns.
    func project(_ flow: inout Flow, _ outputs: [(column: PlanColumn, value: Expression)]) {
        let (layout, values) = (outputs.map(\.column), outputs.map(\.value))
        guard values != flow.layout.map(\.expression) else { return flow.layout = layout }
        let computed = values.filter { $0.columnID == nil }
        var label =
            computed.isEmpty ? "select \(self.analyser.text(values))" : "compute \(self.analyser.text(computed))"
        if values.isEmpty { label = "select no columns" }
        flow.append(.project(values.map(self.binding(to: flow.layout))), label, layout: layout)
    }

    /// Appends a projection of the given values followed by the needed columns, and returns the positions of the
    /// values.
    func project(_ flow: inout Flow, values: [Expression], keeping needed: Set<Int>) -> [Int] {
        var (outputs, known) = ([(column: PlanColumn, value: Expression)](), [Expression: Int]())
        let columns = Dictionary(flow.layout.map { ($0.id, $0) }) { first, _ in first }
        let positions = (values + flow.layout.filter { needed.contains($0.id) }.map(\.expression)).map { value in
            if let position = known[value] { return position }
            let column = value.columnID.flatMap { columns[$0] } ?? self.identifiers.makeColumn(for: value)
            if value.columnID == nil { self.lineage.record(column, as: [value]) }
            known[value] = outputs.count
            outputs.append((column, value))
            return outputs.count - 1
        }
        self.project(&flow, outputs)
        return Array(positions.prefix(values.count))
    }

    func filter(_ flow: inout Flow, by conditions: [Expression], keeping needed: Set<Int>) {
        guard !conditions.isEmpty else { return }
        let kept = flow.positions(of: needed)
        flow.append(
            .filter(conditions.map(self.binding(to: flow.layout)), output: kept),
            "filter \(self.analyser.text(conditions, separator: " AND "))",
            layout: kept.map { flow.layout[$0] },
            history: "where " + self.lineage.exact(.all(conditions))
        )
    }

    // MARK: Operators

    /// Returns edges that produce at least the needed columns of a node.
    func flow(_ node: Node, needed: Set<Int>) -> Flow {
        let needed = needed.intersection(node.plan.columnIDs)
        switch node.method {
        case .source(let table, let fields, let isVersioned):
            return self.read(
                table,
                zip(node.plan.columns, fields).filter { needed.contains($0.0.id) },
                node,
                isVersioned: isVersioned
            )
        case .constant: return self.constant(node, needed: needed)
        case .shared(let id): return self.reference(node, to: id)
        case .distinct: return self.distinct(node)
        case .windowAggregate(let key):
            let (flow, id) = (self.windowAggregate(node, key: key, needed: needed), node.plan.columns[key].id)
            if case .stage(let stage)? = flow.branches.first?.edge.producer, let time = node.facts.times[id] {
                self.windowColumns[id] = (self.drafts[stage].stage.name, time.shift)
            }
            return flow
        case .join(let method): return self.join(node, method, needed: needed)
        case .rank(let method): return self.rank(node, method, needed: needed)
        case .recomputedWindow(let window): return self.recomputedWindow(node, window, needed: needed)
        case .temporalJoin(let method): return self.temporalJoin(node, method, needed: needed)
        case .clock(let method): return self.clock(node, method, needed: needed)
        case .lifespan(let method): return self.lifespan(node, method, needed: needed)
        case .plain: break
        }
        switch node.plan.operation {
        case .aggregate: return self.aggregate(node, needed: needed)
        case .window(let specification): return self.over(node, specification, needed: needed)
        case .timeWindow(let windowing): return self.assignWindows(node, windowing, needed: needed)
        case .sort(let order): return self.sort(node, by: order, needed: needed)
        case .unionAll: return self.union(node, needed: needed)
        default: return self.stateless(node, needed: needed)
        }
    }

    private func union(_ node: Node, needed: Set<Int>) -> Flow {
        let kept = node.plan.columns.indices.filter { needed.contains(node.plan.columns[$0].id) }
        var result = Flow(branches: [], layout: kept.map { node.plan.columns[$0] })
        for input in node.inputs {
            let columns = kept.map { input.plan.columns[$0] }
            var flow = self.flow(input, needed: Set(columns.map(\.id)))
            self.project(&flow, columns.map { ($0, $0.expression) })
            result.branches += flow.branches
        }
        if result.branches.count > Self.stageLimit { self.fail(.tooComplex) }
        return result
    }

    private func stateless(_ node: Node, needed: Set<Int>) -> Flow {
        let plan = node.plan
        var flow = self.flow(node.input, needed: plan.neededInputColumns(for: needed)[0])
        let (bind, passed) = (self.binding(to: flow.layout), flow.positions(of: needed))
        var evaluated = plan.expressions
        switch plan.operation {
        case .filter(let condition): self.filter(&flow, by: condition.conjuncts, keeping: needed)
        case .project(let values), .extend(let values):
            let defined = zip(plan.columns.suffix(values.count), values).filter { needed.contains($0.0.id) }
            let own = Set(defined.map(\.0.id))
            evaluated = defined.map(\.1)
            self.project(
                &flow,
                passed.map { flow.layout[$0] }.filter { !own.contains($0.id) }.map { ($0, $0.expression) } + defined
            )
        case .expand(let rows):
            let kept = plan.columns.indices.filter { needed.contains(plan.columns[$0].id) }
            let step = StreamQuery.Step.expand(rows.map { row in kept.map { bind(row[$0]) } })
            flow.append(
                step,
                "repeat each row \(rows.count) times",
                layout: kept.map { plan.columns[$0] },
                history: "\(rows.count) copies"
            )
        case .unnest(let array, let keepsEmpty):
            flow.append(
                .unnest(bind(array), keepsEmpty: keepsEmpty, output: passed),
                "unnest \(self.identifiers.text(array))",
                layout: passed.map { flow.layout[$0] } + plan.addedColumns,
                history: "\(keepsEmpty ? "outer " : "")unnest \(self.lineage.exact(array))"
            )
        case .transform(let code, let values):
            flow.append(.transform(code, values.map(bind)), code.label, layout: plan.columns)
        default:
            self.fail(
                QueryError(
                    "internal",
                    "the planner has no streaming implementation of this operator",
                    help: "report this query as a bug"
                )
            )
        }
        self.checkRepeatable(evaluated, over: node.input)
        return flow
    }
}
