internal import CatalogCore
internal import Columns
internal import Engine
internal import Expressions
internal import FluentSyntax
internal import JobPlan
internal import QueryExecution
internal import QueryPlan
internal import StreamPlanning
internal import StreamQuery

/// A planner for a stream dataflow's queries, which numbers their stages to match the dataflow's graph.
final class DataflowPlanner {
    let lowering: StreamQueryLowering
    let options: StreamPlanner.Options

    /// The dataflow's stages, with an unconnected placeholder for each stage that is not part of a query.
    private(set) var query = StreamQuery()
    private(set) var inputs: [Int: RecordColumns] = [:]
    private(set) var results: [Int: RecordResult] = [:]
    private(set) var labels: StreamExplanation.Labels = [:]
    private(set) var warnings: [Diagnostic] = []

    /// The materialized view that each of some stages reads, by the stage's name.
    private(set) var viewInputs: [String: (source: ViewSource, fields: [Field])] = [:]
    private let dataflow: DataflowDefinition
    private let environment: DataflowEnvironment

    private init(
        _ lowering: StreamQueryLowering,
        of dataflow: DataflowDefinition,
        in environment: DataflowEnvironment,
        generation: Int?
    ) {
        (self.lowering, self.dataflow, self.environment) = (lowering, dataflow, environment)
        lowering.identifiers.storedGeneration = generation
        self.options = StreamPlanner.Options(generation: generation)
    }

    /// Lowers a dataflow, and loads its lookups if `resources` is given.
    static func plan(
        _ dataflow: DataflowDefinition,
        in environment: DataflowEnvironment,
        resources: StreamResources?,
        generation: Int?
    ) throws(JobDefinitionError) -> (StreamDefinition, DataflowPlanner) {
        try StreamQueryLowering.run(dataflow, in: environment, resources: resources) { lowering in
            let planner = DataflowPlanner(lowering, of: dataflow, in: environment, generation: generation)
            return Result { () throws(JobDefinitionError) in
                (try StreamDefinition(dataflow, planner: planner.plan), planner)
            }
        }
    }

    private func plan(_ query: DataflowQuery) throws(JobDefinitionError) -> DataflowQuery.Plan {
        do { return try self.addStages(of: query) } catch {
            var error = error
            if error.code == "missing-watermark", error.help.contains("WATERMARK") {
                error.help =
                    "add the event time with (columns :ts '\(DataflowForm.eventTimeType) …), and use that column"
            }
            throw JobDefinitionError(problems: [self.lowering.places(at: query.range).diagnostic(error)])
        }
    }

    /// Adds the stages that convert the records of each input to rows.
    private func addInputs(_ draft: StreamQueryLowering.Draft, of query: DataflowQuery) -> DataflowQuery.Plan {
        var plan = DataflowQuery.Plan()
        let unused = StreamQuery.Stage(name: "", .pass, edges: [], inputTypes: [], types: [])
        self.query.stages += repeatElement(unused, count: query.firstStage - self.query.stages.count)
        for (position, table) in draft.inputs {
            let name =
                table.pythonLabel != nil
                ? "python"
                : draft.plan == nil ? "columns" : query.inputs.count == 1 ? "rows" : position == 0 ? "left" : "right"
            let types = table.fields.map(\.type)
            let stage = StreamQuery.Stage(
                name: "\(query.flow)/\(name)",
                .pass,
                edges: [],
                inputTypes: [types],
                types: types
            )
            self.inputs[self.query.stages.count] = table
            self.labels[self.query.stages.count] = (
                table.pythonLabel ?? "make rows of " + table.fields.map(\.name).joined(separator: ", "), []
            )
            self.query.stages.append(stage)
            plan.stages.append(
                .init(name: stage.name, shape: nil, feed: .records(input: position, values: table.values))
            )
        }
        return plan
    }

    private func addStages(of query: DataflowQuery) throws(QueryError) -> DataflowQuery.Plan {
        let draft = try self.lowering.draft(query)
        var plan = self.addInputs(draft, of: query)
        if case .columns = query.operation, let stages = try self.addDifferences(after: query) {
            (plan.stages, plan.hasTime) = (plan.stages + stages, false)
            return plan
        }
        guard let logical = draft.plan else {
            self.results[query.firstStage] = draft.result
            plan.hasTime = query.inputs[0].hasTime
            return plan
        }
        let root = StreamRoot(plan: logical, name: query.flow, destination: .anything)
        let (planned, properties) = try StreamPlanner.planWithProperties(
            [root],
            identifiers: self.lowering.identifiers,
            options: self.options
        )
        var stages = planned.stages.map { self.placed($0, of: planned, in: query.flow) }
        var result = draft.result
        // Even in a full join, at least one side of each pair has an event time. A query's row may have none.
        let isJoin = if case .join = query.operation { true } else { false }
        plan.hasTime = properties[0].updates == nil && properties[0].times.contains { isJoin || !$0.isNullable }
        if plan.hasTime { result.times = properties[0].times.map(\.time) }
        var sinks = [stages.removeLast()]
        // Each sink of the flow gets a copy of this stage, and the copies must not share a name in checkpoints.
        sinks[0].shape = ""
        if let updates = properties[0].updates {
            let described = try Self.described(updates, in: query)
            plan.updates = described
            let changes = sinks[0]
            if !query.sinks.isEmpty {
                sinks = try query.sinks.map { sink throws(QueryError) in
                    try Self.adapted(changes, of: result, to: sink, described)
                }
            }
        }
        for (index, stage) in (stages + sinks).enumerated() {
            if case .sink(_, let mode) = stage.operation {
                let call = query.sinks.dropFirst(index - stages.count).first?.call
                (result.mode, result.topic) = (mode, call?.hasMessages == true ? call?.layoutName : nil)
                result.writesChanges = mode != .append && call?.takesChanges == true
                self.results[self.query.stages.count] = result
            }
            plan.stages.append(self.add(stage, of: query))
        }
        self.query.lookups += planned.lookups
        self.warnings += planned.costWarnings.map { self.lowering.places(at: query.range).diagnostic($0, .warning) }
        if planned.hasAvoidableProduct { self.query.hasAvoidableProduct = true }
        if planned.hasImprovableAggregate { self.query.hasImprovableAggregate = true }
        return plan
    }

    /// Adds the stages that emit the changes of a materialized view, if the input of a step announces its checkpoints.
    private func addDifferences(after query: DataflowQuery) throws(QueryError) -> [DataflowQuery.Stage]? {
        let views = self.environment.views ?? ProgramViews(of: self.environment.program, feeds: nil)
        let input = self.dataflow.flows.first { $0.name == query.flow }?.head.inputs.first
        guard
            case .connector(let map)? = self.dataflow.sources.first(where: { $0.name == input })?.call.arguments.first,
            let (source, fields) = try views.input(named: map.arguments.first?.optionText ?? "")
        else { return nil }
        var edge = StreamQuery.Edge(from: .stage(query.firstStage))
        edge.routing = .hash([])
        var stage = StreamQuery.Stage(
            name: "\(query.flow)/differences",
            .differences(source: 0),
            edges: [edge],
            inputTypes: [self.query.stages[query.firstStage].types],
            types: fields.map(\.type)
        )
        stage.label = "subtract the previous checkpoint of \(source.summary)"
        stage.shape =
            "the last rows of \(source.summary): "
            + fields.map { "\($0.name) \($0.type.storage.rawValue)" }.sorted().joined(separator: ", ")
        let key = (source.traits.key ?? []).compactMap(fields.map(\.name).firstIndex)
        self.viewInputs[stage.name] = (source, fields)
        let values = try fields.enumerated().map { index, field throws(QueryError) in
            try Expression.makeCast(.column(index, field.type), to: Self.recordType(of: field.type))
        }
        edge = StreamQuery.Edge(from: .stage(self.query.stages.count))
        (edge.steps, edge.updates) = ([.project(values)], true)
        let types = values.map(\.type)
        var changes = StreamQuery.Stage(
            name: "\(query.flow)/changes",
            .pass,
            edges: [edge],
            inputTypes: [types],
            types: types
        )
        changes.label = "make records of the changes"
        let converted = zip(fields, types).map { Field($0.name, $1) }
        self.results[self.query.stages.count + 1] = RecordResult(changesOf: converted, key: key, in: self.environment)
        return [self.add(stage, of: query), self.add(changes, of: query)]
    }

    /// Returns the type in which a record keeps all digits and bytes of a value.
    private static func recordType(of type: SQLType) -> SQLType {
        let exact: [SQLType] = [.date, .time, .timestamp, .timestamptz, .interval, .bytea]
        return type.isNested ? .json : type.scale > 0 || exact.contains(type) ? .text : type
    }

    /// Returns a copy of a stage whose edges use the stage and lookup indexes of the whole dataflow.
    private func placed(_ original: StreamQuery.Stage, of planned: StreamQuery, in flow: String) -> StreamQuery.Stage {
        var stage = original
        // The stages of a common table expression carry its name, so they still need the flow's name as a prefix.
        if !stage.name.hasPrefix("\(flow)/") { stage.name = "\(flow)/\(stage.name)" }
        stage.edges = original.edges.map { edge in
            var edge = edge
            edge.steps = edge.steps.map { step in
                if case .lookup(let index, let join) = step {
                    .lookup(self.query.lookups.count + index, join)
                } else {
                    step
                }
            }
            switch edge.producer {
            case .stage(let index): edge.producer = .stage(self.query.stages.count + index)
            case .source(let index):
                let source = planned.sources[index]
                guard let (position, table) = self.inputs.first(where: { $0.value === source.table }) else {
                    preconditionFailure("every stream of a query has a stage")
                }
                edge.producer = .stage(position)
                edge.steps.insert(.project(source.fields.map { .column($0, table.fields[$0].type) }), at: 0)
            }
            return edge
        }
        return stage
    }

    private func add(_ stage: StreamQuery.Stage, of query: DataflowQuery) -> DataflowQuery.Stage {
        let edges = stage.edges.map { edge in
            let side = stage.inputTypes.count == 1 ? "" : edge.input == 0 ? "left, " : "right, "
            return (["(\(side)\(edge.updates ? "updates" : "appends"))"] + edge.labels).joined(separator: "; ")
        }
        let notes = [
            stage.growth.map { "unbounded state: \($0)" }, stage.historyCost.map { "cost grows with the state: \($0)" },
        ]
        self.labels[self.query.stages.count] = (
            ([stage.label] + notes.compactMap(\.self)).joined(separator: "; "), edges
        )
        if let growth = stage.growth {
            let help =
                switch stage.operation {
                case .session: "choose a gap short enough that every session eventually ends"
                case .join: "bound the join by event time, for example with :to"
                case .firstRow: "use (deduplicate KEY :within SPAN) if old keys can be allowed to expire"
                default: "use a window if the number of keys is unbounded"
                }
            let message = "the state of \(stage.name) can grow without bound: \(growth)"
            let warning = QueryError("unbounded-state", message, help: help, at: stage.range)
            self.warnings.append(self.lowering.places(at: query.range).diagnostic(warning, .warning))
        }
        self.query.stages.append(stage)
        let producers = stage.edges.compactMap { if case .stage(let index) = $0.producer { index } else { nil } }
        return DataflowQuery.Stage(name: stage.name, shape: stage.storedShape, feed: .rows(producers))
    }

    // MARK: Results that update

    /// Describes why a result updates, in terms of the dataflow step that the program uses.
    private static func described(
        _ updates: DataflowQuery.Updates,
        in query: DataflowQuery
    ) throws(QueryError) -> DataflowQuery.Updates {
        switch query.operation {
        case .group: return ("group-by without a window", "write (window (tumbling-window \"1 h\") (group-by …))")
        case .top: return ("top over more than one window", "write top with :per :window-end after a window")
        case .join(let join):
            let (kind, help) =
                query.inputs.contains(where: \.isLookup)
                ? ("with a lookup whose unmatched records are kept", "keep only the unmatched records of the stream")
                : ("without :to", "bound the join by event time, as in :to \"1 h\"")
            throw QueryError(
                "updating-result",
                "\(join.kind.rawValue) \(kind) would update its result, because a later record can match one that was "
                    + "written as unmatched",
                help: "\(help), or write the join in (sql …), which can emit updates"
            )
        default: return updates
        }
    }

    /// Returns the stage that writes a result's changes in the format that the given sink accepts.
    private static func adapted(
        _ changes: StreamQuery.Stage,
        of result: RecordResult,
        to sink: DataflowDefinition.Sink,
        _ updates: DataflowQuery.Updates
    ) throws(QueryError) -> StreamQuery.Stage {
        let range = sink.range.start..<sink.range.end
        if sink.call.traits.contains(.console) {
            guard result.hasChangeField else { return changes }
            let message = "\(sink.input) has a field named op, but stdout uses that name to mark each change"
            throw QueryError("duplicate-name", message, help: "rename the field", at: range)
        }
        if sink.call.hasMessages, sink.format != .json, sink.format != .text {
            let message = "\(sink.input) updates because of \(updates.cause), so its messages can only be JSON"
            throw QueryError("updating-result", message, help: "write :format 'json", at: range)
        }
        if sink.call.hasMessages, sink.call.options.contains(where: { $0.name == "partition-by" }) {
            let message: String =
                "\(sink.input) updates because of \(updates.cause), so a row that moves to another partition would "
                + "remain in the old one"
            throw QueryError("updating-result", message, help: "remove :partition-by, or \(updates.help)", at: range)
        }
        guard sink.call.traits.contains(.upserts) else {
            throw QueryError(
                "updating-result",
                "\(sink.call.name) only accepts new records, but \(sink.input) updates because of \(updates.cause)",
                help: "write it to a kafka-topic, a distributed-map or (stdout), or \(updates.help)",
                at: range
            )
        }
        if sink.call.traits.contains(.jsonRecords), !sink.call.takesChanges {
            let message = "\(sink.input) updates because of \(updates.cause), so its sink must also delete rows"
            throw QueryError("updating-result", message, help: "add :changes true to \(sink.call.name)", at: range)
        }
        guard case .sink(let side, .changes(let keys?)) = changes.operation else {
            throw QueryError(
                "unproved-key",
                "\(sink.call.name) needs a unique key, but \(sink.input) has no columns that are known to be unique "
                    + "after \(updates.cause)",
                help: "select the GROUP BY keys, or a row_number together with its PARTITION BY keys",
                at: range
            )
        }
        var stage = changes
        stage.operation = .sink(side, .upsert(keys: keys))
        stage.label = "upsert" + changes.label.dropFirst("write changes".count)
        return stage
    }
}

extension ConnectorCall {
    /// Whether the sink applies records that describe changes.
    fileprivate var takesChanges: Bool { self.options.contains { $0.name == "changes" && $0.value == .boolean(true) } }
}
