import FluentSyntax

extension DataflowLowering {
    /// A named input of a query, whose `branches` is nil if the input is a lookup table.
    typealias QueryInput = (name: String, branches: [Branch]?)

    /// Returns the inputs of a join or a query.
    mutating func inputs(of flow: DataflowDefinition.Flow) -> [QueryInput] {
        let names = flow.head.inputs
        if let first = names.first, names.allSatisfy(self.lookups.contains) {
            _ = self.branches(of: first, at: flow.range)
        }
        self.refuseUpdates(names.flatMap { self.flows[$0] ?? [] }, in: "another flow", at: flow.range)
        return names.map { ($0, self.flows[$0]) }
    }

    mutating func refuseUpdates(_ branches: [Branch], in reader: String, at range: SourceRange) {
        guard let (cause, help) = branches.compactMap(\.updates).first else { return }
        self.refuse(
            "\(reader) cannot read a result that updates because of \(cause); only a sink can",
            help: "\(help), or write both operations in one (sql …)",
            at: range
        )
    }

    mutating func requireTime(_ branches: [Branch], for subject: String, at range: SourceRange) {
        guard let flow = branches.compactMap(\.timeLoss).first else { return }
        self.refuse(
            "\(subject) needs an event time, but the records of \(flow) have none",
            help:
                "in a join, add :to; in a query, select window_end or an \(DataflowForm.eventTimeType) column "
                + "that still has its watermark",
            at: range
        )
    }

    mutating func add(_ written: DataflowDefinition.Join, of flow: DataflowDefinition.Flow) -> [Branch] {
        var join = written
        let inputs = self.inputs(of: flow)
        let streams = inputs.flatMap { $0.branches ?? [] }
        let lookup = inputs.first { $0.branches == nil }?.name
        if join.interval != nil {
            if let lookup { _ = self.branches(of: lookup, at: join.range) }
            self.requireTime(streams, for: "a join with :to", at: join.range)
        } else if lookup == nil, streams.allSatisfy(\.keepsWindowEnd),
            zip(join.leftKey.keys, join.rightKey.keys).contains(where: { keys in
                keys.0.function.kind == .field("window-end") && keys.1.function.kind == .field("window-end")
            })
        {
            // The results of windows with the same end have the same event time.
            join.interval = 0...0
        }
        var output = self.add(.join(join), of: flow.name, reading: inputs, at: join.range)
        guard !output.isEmpty else { return [] }
        // A joined pair takes the later event time of its two records, which may belong to different windows.
        if output[0].timeLoss != nil || (join.interval ?? 0...0) != 0...0 { output[0].hasWindowTime = false }
        if join.kind != .semi, join.kind != .anti {
            output[0].steps = [.function(.flatMap, RecordFunction(.closure(join.combining), range: join.range))]
        }
        return output
    }

    /// Adds the stages of a query and returns its output branches, or an empty array after an error.
    mutating func add(
        _ operation: DataflowQuery.Operation,
        of flow: String,
        reading inputs: [QueryInput],
        at range: SourceRange
    ) -> [Branch] {
        guard self.problems.isEmpty else { return [] }
        let query = self.query(operation, of: flow, reading: inputs, at: range)
        let plan: DataflowQuery.Plan
        do { plan = try self.planner(query) } catch {
            self.problems += error.problems
            return []
        }
        let branches = inputs.flatMap { $0.branches ?? [] }
        var result = Branch(stage: query.firstStage + plan.stages.count - 1, after: branches)
        if case .sql(let text) = operation { result.inputs.functions.append(text.asClosure) }
        for input in inputs where input.branches == nil {
            result.inputs.add(lookup: self.lookupParts[input.name] ?? [], as: "the lookup table \(input.name)")
        }
        // A query's state also depends on the functions that compute its rows, but the planner's layouts omit them.
        var values: [RecordFunction] = []
        for stage in plan.stages {
            switch stage.feed {
            case .records(let input, let read):
                let emission = Emission(columns: read.map(\.function), isPacked: true)
                let kind = StreamGraph.Stage.Kind.external(.init(shape: nil))
                _ = self.addStage(kind, named: stage.name, reading: inputs[input].branches ?? [], emission, at: range)
                values += read.map(\.function).filter { $0.kind != RecordValue.whole(at: range).function.kind }
            case .rows(let producers):
                for producer in producers {
                    self.graph.addExternalEdge(from: .stage(producer), to: .stage(self.graph.stages.count), at: range)
                    if self.graph.edges.count == StreamGraph.edgeLimit + 1 { self.refuseSize(at: range) }
                }
                let shape = stage.shape.map {
                    values.isEmpty ? $0 : "\($0); of \(values.map(\.text).joined(separator: " "))"
                }
                let added = self.append(.external(.init(shape: shape)), named: stage.name, at: range)
                guard let id = added.operatorID else { continue }
                self.refuseRevisions(branches, in: id, at: range)
                self.stateInputs[id] = result.inputs
                self.stateInputs[id]?.functions += values.map(\.asClosure)
            }
        }
        result.inputs.functions += values.map(\.asClosure)
        if case .join(let join) = operation { result.inputs.definitions["the join of \(flow)"] = Set(join.parts) }
        if case .columns(let columns) = operation {
            for column in columns {
                result.inputs.definitions["the column :\(column.name) of \(flow)"] = [.init(column.type.lowercased())]
            }
        }
        if case .python(let call) = operation { result.inputs.add(lookup: Set(call.parts), as: "a Python function") }
        if case .sql = operation { result.hasWindowTime = false }
        result.timeLoss = plan.hasTime ? nil : result.timeLoss ?? flow
        guard plan.updates != nil else { return [result] }
        return self.graph.stages.indices.suffix(max(query.sinks.count, 1)).map {
            Branch(producer: .stage($0), updates: plan.updates)
        }
    }

    private func query(
        _ operation: DataflowQuery.Operation,
        of flow: String,
        reading inputs: [QueryInput],
        at range: SourceRange
    ) -> DataflowQuery {
        let described = inputs.map { name, branches in
            let origins = Set((branches ?? []).flatMap { self.graph.origins(of: $0.producer) })
            let names = origins.map { self.graph.sources[$0].name }
            let parts = self.dataflow.sources.filter { names.contains($0.name) }.flatMap {
                StreamSourceCall.parts(of: $0.call)
            }
            return DataflowQuery.Input(
                name: name,
                isLookup: branches == nil,
                hasTime: branches?.allSatisfy { $0.timeLoss == nil } ?? false,
                isBounded: !parts.contains {
                    $0.call.traits.contains(.unbounded)
                }
            )
        }
        let last = self.dataflow.flows.first { $0.name == flow }?.steps.last
        return DataflowQuery(
            flow: flow,
            operation: operation,
            inputs: described,
            sinks: last == nil || last?.range == range ? self.dataflow.sinks.filter { $0.input == flow } : [],
            firstStage: self.graph.stages.count,
            range: range
        )
    }
}

extension DataflowDefinition.Join {
    /// A function that takes `[left right]` and returns `[joined]`, or an empty list if the joined record is nil.
    fileprivate var combining: Closure {
        let function = self.function ?? self.merging
        // Closures are identified by source range, and the default join function already uses the join's range.
        let place = SourceRange(start: self.range.start, end: self.range.start + 1)
        let first = function.largestVariableID + 1
        let (callee, pair) = (Variable(id: first, name: "combine"), Variable(id: first + 1, name: "pair"))
        let result = Variable(id: first + 2, name: "joined")
        let make = { (kind: Expression.Kind) in Expression(kind, range: self.range) }
        let sides = [0, 1].map {
            make(.builtin(.nth, arguments: [make(.variable(pair)), make(.constant(.integer($0)))]))
        }
        let isNil = make(.builtin(.equal, arguments: [make(.variable(result)), make(.constant(.nil))]))
        let kept = make(.if(condition: isNil, then: make(.list([])), else: make(.list([make(.variable(result))]))))
        let body = make(
            .let([Binding(result, make(.call(function: make(.variable(callee)), arguments: sides)))], body: kept)
        )
        let lambda = Lambda(name: "", parameters: [pair], body: body, captured: [callee], range: place)
        return Closure(lambda: lambda, captured: [.function(function)], globals: [:])
    }
}
