import FluentSyntax

extension DataflowLowering {
    /// Applies one step of a flow to each of the flow's branches.
    mutating func add(_ step: DataflowDefinition.Step, of flow: String, to branches: inout [Branch]) {
        let operation: DataflowQuery.Operation
        switch step.operation {
        case .records(let segment): return self.add(segment, of: flow, to: &branches, at: step.range)
        case .top(let top): return self.add(top, of: flow, to: &branches, at: step.range)
        case .group(let segment): operation = .group(segment)
        case .distinct(let key):
            if key != nil { self.requireTime(branches, for: "distinct with a key", at: step.range) }
            operation = .distinct(key)
        case .columns(let columns):
            if columns.contains(where: \.isEventTime) {
                self.requireTime(branches, for: "the type \(DataflowForm.eventTimeType)", at: step.range)
            }
            operation = .columns(columns)
        case .python(let call): operation = .python(call)
        case .sort, .limit:
            let name = if case .sort = step.operation { "sort" } else { "limit" }
            return self.refuse(
                "\(name) is not supported in a streaming dataflow",
                help: "write (top N :by KEY), with :per :window-end after a window",
                at: step.range
            )
        }
        branches = self.add(operation, of: flow, reading: [(flow, branches)], at: step.range)
    }

    private mutating func add(
        _ segment: DataflowDefinition.Segment,
        of flow: String,
        to branches: inout [Branch],
        at range: SourceRange
    ) {
        let processing = segment.processing
        for position in 0...processing.steps.count {
            for stage in processing.stages where stage.stepCount == position {
                branches = [self.add(stage, of: flow, reading: branches)]
            }
            guard position < processing.steps.count else { break }
            guard case .side(let name, let predicate, let place) = processing.steps[position] else {
                for index in branches.indices { branches[index].steps.append(processing.steps[position]) }
                continue
            }
            guard let side = segment.settings.sides.first(where: { $0.name == name }) else { continue }
            branches = self.shared(branches, in: flow, at: place)
            var copies = branches
            for index in copies.indices { copies[index].steps = predicate.map { [.function(.filter, $0)] } ?? [] }
            self.write(copies, to: self.addSink(name, side.sink, side.format), of: flow, at: place)
        }
        guard let specification = segment.window else { return }
        let columns = processing.columns
        var window = StreamGraph.Window(
            specification: specification,
            reduce: .aggregates(processing.windowAggregates(over: columns), result: processing.result),
            grouping: processing.group.text
        )
        (window.allowedLateness, window.trigger) = (segment.settings.allowedLateness, segment.settings.trigger)
        window.hasAllowedLateness = segment.settings.hasAllowedLateness
        if let late = segment.settings.late {
            let name = "\(flow)-late"
            let number = 1 + self.sinks.count { $0.name == name || $0.name.hasPrefix("\(name).") }
            window.lateSide = self.addSink(name, number: number, late, .json)
        }
        let name = "\(flow)/window(\(processing.group.keys.map(\.name).joined(separator: " ")))"
        let emission = Emission(group: processing.group, columns: columns)
        var output = self.addStage(.window(window), named: name, reading: branches, emission, at: range)
        (output.hasWindowTime, output.hasWindowFields) = (true, true)
        for (field, aggregate) in zip(processing.aggregates, processing.windowAggregates(over: columns)) {
            let functions: [Closure?] = aggregate.accumulator?.functions ?? [nil]
            output.inputs.definitions["the field :\(field.name) of \(name)"] = Set(
                functions.map { StateInputs.Part(aggregate.identity, $0) }
            )
        }
        output.hasRevisions = window.allowedLateness > 0 || window.trigger != TriggerSpecification()
        branches = [output]
    }

    private mutating func add(_ stage: StreamProcessing.Stage, of flow: String, reading branches: [Branch]) -> Branch {
        if stage.sides != nil {
            let help = "use the join clause of a define-stream-processor"
            self.refuse("join is not supported in a streaming dataflow", help: help, at: stage.range)
        }
        let keyed = StreamGraph.Keyed(
            operation: stage.operation,
            isKeyed: !stage.group.keys.isEmpty || stage.group.isList,
            shape: stage.shape,
            nilKeys: stage.nilKeys
        )
        let name = stage.operatorID ?? "key-by(\(stage.group.keys.map(\.name).joined(separator: " ")))"
        let emission = Emission(group: stage.group)
        return self.addStage(.keyed(keyed), named: "\(flow)/\(name)", reading: branches, emission, at: stage.range)
    }

    /// Adds a `top` step.
    ///
    /// All results of one window have the same event time, so a one-millisecond window collects exactly those results.
    /// Any other ranking runs as a query with an updating result.
    private mutating func add(
        _ top: DataflowDefinition.Top,
        of flow: String,
        to branches: inout [Branch],
        at range: SourceRange
    ) {
        guard (1...Int(AggregateName.topLimit)).contains(top.count) else {
            let help = "use a number from 1 to \(AggregateName.topLimit)"
            return self.refuse("top in a stream cannot keep \(top.count) records", help: help, at: range)
        }
        guard let group = top.per?.group, group.keys.contains(where: { $0.function.kind == .field("window-end") }),
            branches.allSatisfy(\.hasWindowTime)
        else {
            branches = self.add(.top(top), of: flow, reading: [(flow, branches)], at: range)
            return
        }
        let aggregate = WindowAggregate(
            .leading(top.count, descending: top.order.map(\.isDescending)),
            column: 0,
            input: top.order.map(\.function.text).joined(separator: " "),
            skipsNil: false,
            range: range
        )
        let window = StreamGraph.Window(
            specification: .tumbling(size: 1, offset: 0),
            reduce: .aggregates([aggregate], result: Self.emittingEach(at: range)),
            grouping: group.text
        )
        let name = "\(flow)/top(\(group.keys.map(\.name).joined(separator: " ")))"
        let emission = Emission(group: group, sortKeys: top.order.map(\.function))
        branches = [self.addStage(.window(window), named: name, reading: branches, emission, at: range)]
    }

    /// Returns a function that takes a group and a list of records, and emits each record.
    private static func emittingEach(at range: SourceRange) -> Closure {
        let group = Variable(id: 0, name: "group")
        let records = Variable(id: 1, name: "records")
        let record = Variable(id: 2, name: "record")
        let use = { (variable: Variable) in Expression(.variable(variable), range: range) }
        let emission = Expression(.builtin(.emit, arguments: [use(group), use(record)]), range: range)
        let loop = Expression(.forEach(record, sequence: use(records), body: emission, isNested: false), range: range)
        let lambda = Lambda(name: "", parameters: [group, records], body: loop, captured: [], range: range)
        return Closure(lambda: lambda, captured: [], globals: [:])
    }
}
