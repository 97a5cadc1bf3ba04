internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

extension Lowering {
    /// The maximum size of a view, in edges and steps, that is duplicated for each consumer instead of being shared.
    private static let repeatedStepLimit = 16

    // MARK: Sources

    func read(_ table: any StreamTable, _ columns: [(PlanColumn, Int)], _ node: Node, isVersioned: Bool) -> Flow {
        let (identity, properties) = (self.identifiers.identity(of: table), table.streaming)
        let index = self.sourceIndexes[identity] ?? self.sources.count
        if index == self.sources.count {
            self.sourceIndexes[identity] = index
            let source = SourceDraft(
                name: self.uniqueName(properties.name.lowercased()),
                table: table,
                fields: Set(properties.watermark?.fields ?? [])
            )
            self.sources.append(source)
        }
        let slot = isVersioned && !properties.isView ? \SourceDraft.versionStage : \SourceDraft.stage
        if properties.isView, isVersioned, properties.changes != .appends {
            let message = "a temporal join cannot read the view '\(properties.name)', which keeps no earlier versions"
            self.fail(QueryError("unsupported", message, help: "join the view's table", at: node.place.range))
        }
        if properties.changes != .appends || properties.isView, self.sources[index][keyPath: slot] == nil {
            self.sources[index].fields.formUnion(properties.primaryKey)
            self.sources[index][keyPath: slot] = self.drafts.count
            // The columns of this stage are filled in when all readers of the table are known.
            let kind = properties.isView ? "differences" : isVersioned ? "versions" : "normalise"
            let name = self.uniqueName("\(self.sources[index].name)/\(kind)")
            var stage = StreamQuery.Stage(name: name, .pass, edges: [], inputTypes: [], types: [])
            (stage.range, stage.isVersioned) = (node.place.range, isVersioned && !properties.isView)
            self.drafts.append(Draft(stage: stage, branches: []))
        }
        self.sources[index].fields.formUnion(columns.map(\.1))
        var edge = StreamQuery.Edge(from: self.sources[index][keyPath: slot].map { .stage($0) } ?? .source(index))
        edge.updates = node.facts.updates
        return Flow(branches: [Flow.Branch(edge: edge, selection: (index, columns.map(\.1)))], layout: columns.map(\.0))
    }

    /// Plans `VALUES` or a table that cannot be read as a stream.
    ///
    /// A global aggregate over an empty input emits a single row, exactly once in the job's lifetime, and a lookup join
    /// attaches the constant rows to it.
    func constant(_ node: Node, needed: Set<Int>) -> Flow {
        var nothing = Flow(branches: [Flow.Branch(edge: StreamQuery.Edge(from: .source(0)))], layout: [])
        nothing.append(.filter([.never], output: []), "filter false", layout: [])
        let count = self.identifiers.makeColumn("rows", .bigint)
        let operation = StreamOperation.aggregate(keys: [], calls: [AggregateCall("count", [], type: .bigint)])
        var outline = Outline("constant", operation, label: "produce one row")
        outline.shape = "rows of " + node.plan.columns.map { self.lineage.exact($0.expression) }.joined(separator: ", ")
        if case .values(let rows) = node.plan.operation {
            outline.shape +=
                " "
                + Lineage.shortened(
                    rows.map { "(\($0.map(self.lineage.exact).joined(separator: ", ")))" }.joined(separator: ", ")
                )
        }
        var flow = self.addStage(outline, [(nothing, [])], layout: [count], node)
        var method = JoinMethod(.inner, .always, left: [], right: [])
        method.lookup = node.plan
        self.lookUp(node.plan, method, in: &flow, needed: needed)
        return flow
    }

    func reference(_ node: Node, to id: Int) -> Flow {
        let positions = self.analyser.rewritten.usedPositions[id, default: []]
        if self.sharedFlows[id] == nil, let definition = self.analyser.definitions[id] {
            let columns = positions.map { definition.plan.columns[$0] }
            var flow = self.flow(definition, needed: Set(columns.map(\.id)))
            self.project(&flow, columns.map { ($0, $0.expression) })
            let steps = flow.branches.flatMap(\.edge.steps)
            if !steps.allSatisfy(\.isRepeatable) || steps.count + flow.branches.count > Self.repeatedStepLimit {
                let (history, appended) = (flow.branches.flatMap(\.history), flow.branches.flatMap(\.appendHistory))
                flow = self.addStage(
                    Outline("share", .pass, label: "share"),
                    [(flow, nil)],
                    layout: flow.layout,
                    definition
                )
                flow.branches[0].history = history.isEmpty ? [] : [Lineage.shortened(history.joined(separator: ", "))]
                flow.branches[0].appendHistory = [Lineage.shortened(appended.joined(separator: ", "))]
            }
            self.sharedFlows[id] = flow
        }
        return Flow(branches: self.sharedFlows[id]?.branches ?? [], layout: positions.map { node.plan.columns[$0] })
    }

    // MARK: Sinks

    func addSink(_ index: Int, _ root: StreamRoot, _ node: Node) throws(QueryError) {
        let columns = node.plan.columns
        let (mode, keys) = try self.mode(of: root, node)
        var flow = self.flow(node, needed: node.plan.columnIDs)
        self.project(&flow, columns.map { ($0, $0.expression) })
        let listed = keys.map { " by " + self.analyser.text($0.map { columns[$0].expression }) } ?? ""
        let label =
            switch mode {
            case .append: "append" + listed
            case .upsert: "upsert" + (keys?.isEmpty == true ? "" : listed)
            case .changes(let keys): "write changes" + (keys?.isEmpty == false ? listed : "")
            }
        let sink = Node(node.plan, [], Place(scope: root.name, range: node.place.range), .plain, node.facts)
        var outline = Outline("sink", .sink(index, mode), label: label)
        // Treat the written rows as state, because later changes must be able to replace or retract them.
        if node.facts.updates { outline.shape = "written rows " + self.describe(flow, keys: []) }
        _ = self.addStage(outline, [(flow, keys)], layout: columns, sink)
        if let error { throw error }
    }

    /// Returns the sink mode for a query result, and the columns by which its rows are partitioned.
    private func mode(of root: StreamRoot, _ node: Node) throws(QueryError) -> (SinkMode, [Int]?) {
        let columns = node.plan.columns
        func isUnique(_ positions: [Int]) -> Bool { node.facts.isUnique(Set(positions.map { columns[$0].id })) }
        func names(_ positions: [Int]) -> String { self.analyser.text(positions.map { columns[$0].expression }) }
        let declared: [Int]? =
            switch root.destination {
            case .upserts(let keys), .changes(let keys?): keys
            default: nil
            }
        guard let cause = node.facts.cause else { return (.append, declared) }
        var found: [Int]? = isUnique(Array(columns.indices)) ? Array(columns.indices) : nil
        for position in columns.indices.reversed() {
            if let fewer = found?.filter({ $0 != position }), isUnique(fewer) { found = fewer }
        }
        let key = found.flatMap { $0.isEmpty ? nil : "PRIMARY KEY (\(names($0)))" }
        guard root.destination != .appends else {
            throw QueryError(
                "updating-result",
                "'\(root.name)' is append-only, but the result contains updates because of \(cause.subject)",
                help:
                    "write to a table with \(key.map { "\($0) or " } ?? "")format = 'debezium-json', or \(cause.help)",
                at: cause.range
            )
        }
        guard let declared else { return (.changes(keys: found), found ?? Array(columns.indices)) }
        guard isUnique(declared) else {
            if root.plan.isUnion {
                throw QueryError(
                    "unproved-key",
                    "the primary key (\(names(declared))) of '\(root.name)' is not known to be unique, because several "
                        + "statements or the branches of UNION ALL write the table",
                    help: "combine them in one query that groups by the key, or add a key column with a different "
                        + "constant in each",
                    at: node.place.range
                )
            }
            throw QueryError(
                "unproved-key",
                "the primary key (\(names(declared))) of '\(root.name)' is not known to be unique after \(cause.subject)",
                help: (key.map { "declare \($0), or " } ?? "")
                    + "group by the key, or keep one row for each key with QUALIFY row_number() OVER (PARTITION BY … ORDER BY …) = 1",
                at: cause.range
            )
        }
        if case .upserts = root.destination { return (.upsert(keys: declared), declared) }
        return (.changes(keys: declared), declared)
    }

    // MARK: Completion

    /// Finishes the plan, and adds a projection to each source edge so that it receives only the fields that it needs.
    func finish() throws(QueryError) -> StreamQuery {
        guard !self.sources.isEmpty else {
            let help = "read a table that is declared WITH (connector = '…'), or run the query as a batch job"
            throw QueryError("unsupported", "a streaming query must read at least one streaming source", help: help)
        }
        var query = StreamQuery()
        query.lookups = self.lookups
        query.sources = self.sources.map {
            StreamQuery.Source(name: $0.name, table: $0.table, fields: $0.fields.sorted())
        }
        query.stages = self.drafts.map { draft in
            var stage = draft.stage
            stage.edges = draft.branches.map { self.edge(of: $0, query.sources) }
            return stage
        }
        for (index, source) in self.sources.enumerated() {
            for case let stage? in [source.stage, source.versionStage] {
                let complete = source.table.streaming.isView ? self.subtract : self.normalise
                complete(query.sources[index], index, &query.stages[stage])
            }
        }
        return query
    }

    private func edge(of branch: Flow.Branch, _ sources: [StreamQuery.Source]) -> StreamQuery.Edge {
        guard let (index, fields) = branch.selection, fields != sources[index].fields else { return branch.edge }
        var edge = branch.edge
        let (declared, positions) = (
            sources[index].table.fields, Dictionary(uniqueKeysWithValues: zip(sources[index].fields, 0...))
        )
        let values = fields.map { Expression.column(positions[$0] ?? 0, declared[$0].type) }
        (edge.steps, edge.labels) = ([], [])
        edge.append(
            .project(values),
            fields.isEmpty ? "select no columns" : "select " + fields.map { declared[$0].name }.joined(separator: ", ")
        )
        for (step, label) in zip(branch.edge.steps, branch.edge.labels) { edge.append(step, label) }
        return edge
    }

    private func normalise(_ source: StreamQuery.Source, index: Int, in stage: inout StreamQuery.Stage) {
        let (properties, declared) = (source.table.streaming, source.table.fields)
        let fields = source.fields.map { declared[$0] }
        let replaces = !properties.primaryKey.isEmpty
        let keys = replaces ? properties.primaryKey.compactMap(source.fields.firstIndex) : Array(fields.indices)
        var edge = StreamQuery.Edge(from: .source(index))
        (edge.updates, edge.routing) = (true, .hash(keys))
        (stage.operation, stage.edges) = (.normalise(keys: keys, replaces: replaces), [edge])
        (stage.inputTypes, stage.types) = ([fields.map(\.type)], fields.map(\.type))
        let names = keys.map { fields[$0].name }.joined(separator: ", ")
        stage.label = replaces ? "keep the last row by \(names)" : "count equal rows"
        let method = replaces ? "keep the last row by \(names.lowercased())" : "count equal rows"
        let stored = fields.map { "\($0.name.lowercased()) \(Signature.text($0.type))" }.joined(separator: ", ")
        stage.shape = "generation \(self.options.generation); \(method) [\(stored)]"
        stage.growth = properties.isBounded ? nil : "it keeps every current row of \(properties.name)"
        stage.timeToLive = self.options.stateTimeToLive
    }
}

extension LogicalPlan {
    /// Whether the plan is a `UNION ALL`, ignoring any projections above it.
    fileprivate var isUnion: Bool {
        switch self.operation {
        case .project, .extend: self.input.isUnion
        case .unionAll: true
        default: false
        }
    }
}
