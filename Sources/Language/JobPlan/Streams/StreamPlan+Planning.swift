import FluentSyntax

extension StreamPlan {
    /// Plans a stream.
    ///
    /// The result depends only on the arguments.
    package init(_ definition: StreamDefinition, options: PlanOptions) {
        if let dataflow = definition.dataflow {
            self.init(definition, dataflow: dataflow, options: options)
            return
        }
        let inlining = StreamInlining(definition, parameters: options.parameters)
        let (wholeMap, keyRewrite) = MapPlan.withoutUnusedKey(WholeMap(inlining.map))
        let reducePlan = StreamReducePlan(definition, inlining, map: wholeMap)
        let projection = StreamProjection(
            map: reducePlan.map,
            time: inlining.time,
            format: definition.settings.format
        )
        var rewrites = inlining.rewrites + [keyRewrite] + reducePlan.rewrites + [projection.rewrite]
        if let slide = Self.slideRewrite(definition) { rewrites.append(slide) }
        self.init(
            definition: definition,
            decode: DecodeStep(
                format: definition.settings.format.requiringFields(of: reducePlan.map),
                fields: projection.fields
            ),
            map: (projection.map, reducePlan.columnCount),
            time: projection.time,
            stages: inlining.stages,
            reduce: reducePlan.reduce,
            rewrites: rewrites
        )
        let maps = [wholeMap] + inlining.stages.map { WholeMap($0.map) }
        self.probes = maps.enumerated().map { index, map in
            StepProbe(
                map,
                time: index == 0 ? definition.settings.time : nil,
                trace: definition.traces.dropFirst(index).first,
                parameters: options.parameters
            )
        }
        self.setFingerprints(parameters: options.parameters)
    }

    private static func slideRewrite(_ definition: StreamDefinition) -> Rewrite? {
        guard definition.settings.hasStandardSlide, case .sliding(_, let slide) = definition.window else { return nil }
        let text = "no slide is specified, so a window starts every \(TimeSpan.text(of: slide)), a tenth of the size"
        return Rewrite(.slide, isApplied: true, text)
    }
}

/// The functions of a stream after inlining everything that is known at planning time.
struct StreamInlining {
    let map: Closure
    let time: Closure?
    let stages: [StreamStage]
    let reduce: WindowReduce?

    /// The context in which the map function was inlined.
    ///
    /// Code that is later added to the map function is inlined in the same context.
    let mapContext: Inliner.Context
    let rewrites: [Rewrite]

    init(_ definition: StreamDefinition, parameters: [String: String]?) {
        var rewrites: [Rewrite] = []
        let inlined: (Closure, String, Inliner.Context) -> Closure = { closure, role, context in
            let result = Inliner.inlined(closure, role: role, in: context)
            rewrites += result.rewrites
            return result.closure
        }
        var mapContext = Inliner.Context(parameters: parameters, isValueUsed: false)
        if definition.settings.format == .text, let record = definition.map.lambda.parameters.last {
            mapContext.types = [record: .string]
        }
        self.mapContext = mapContext
        self.map = inlined(definition.map, "map", mapContext)
        self.time = definition.settings.time.map { inlined($0, "time", Inliner.Context(parameters: parameters)) }
        self.stages = definition.stages.map { stage in
            let context = Inliner.Context(parameters: parameters, isValueUsed: false)
            let map = Inliner.inlined(stage.map, role: "map", in: context).closure
            return stage.with(stage.operation.inlined(parameters: parameters, rewrites: &rewrites), map: map)
        }
        self.reduce = definition.reduce?.inlined(parameters: parameters, rewrites: &rewrites)
        self.rewrites = rewrites
    }
}

extension StreamStage.Operation {
    func inlined(parameters: [String: String]?, rewrites: inout [Rewrite]) -> StreamStage.Operation {
        func inlined(_ closure: Closure, _ role: String, _ context: Inliner.Context) -> Closure {
            let result = Inliner.inlined(closure, role: role, in: context)
            rewrites += result.rewrites
            return result.closure
        }
        switch self {
        case .pass, .deduplicate: return self
        case .process(let functions):
            let context = Inliner.Context(parameters: parameters, isValueUsed: false)
            let onEvent = inlined(functions.onEvent, "on-event", context)
            let onTimer = functions.onTimer.map { inlined($0, "on-timer", context) }
            let (ttl, isOrdered) = (functions.timeToLive, functions.isOrdered)
            return .process(ProcessFunctions(onEvent: onEvent, onTimer: onTimer, timeToLive: ttl, isOrdered: isOrdered))
        case .pattern(var pattern):
            for (index, clause) in pattern.clauses.enumerated() {
                let context = Inliner.Context(parameters: parameters)
                pattern.clauses[index].condition = inlined(clause.condition, "a condition", context)
            }
            return .pattern(pattern)
        case .join(let join):
            let function = inlined(join.function, "join", Inliner.Context(parameters: parameters))
            return .join(StreamJoin(from: join.from, to: join.to, function: function, range: join.range))
        }
    }
}

extension WindowReduce {
    func inlined(parameters: [String: String]?, rewrites: inout [Rewrite]) -> WindowReduce {
        var context = Inliner.Context(parameters: parameters, isValueUsed: false)
        switch self {
        case .general(let reduce):
            context.sequences = [reduce.lambda.parameters[1]]
            let result = Inliner.inlined(reduce, role: "reduce", in: context)
            rewrites += result.rewrites
            return .general(result.closure)
        case .aggregates(let aggregates, let result):
            // The planner generated this function, so its rewrites are not reported.
            return .aggregates(
                aggregates.map { $0.inlined(parameters: parameters) },
                result: Inliner.inlined(result, role: "reduce", in: context).closure
            )
        }
    }
}

/// The field projection of a stream, which applies if its map and time functions read only named fields.
struct StreamProjection {
    /// The fields that the map function reads, followed by those that the time function reads, or nil for whole
    /// records.
    let fields: [ProjectedField]?
    let map: MapFunction
    let time: TimeFunction?
    let rewrite: Rewrite

    init(map: WholeMap, time: Closure?, format: RecordFormat) {
        let ofMap = FieldProjection(map, format: format)
        let ofTime = time.map { FieldProjection(WholeMap(closure: $0, takesKey: false), format: format) }
        guard let mapFields = ofMap.function.fields, ofTime == nil || ofTime?.function.fields != nil else {
            let reads = ofMap.function.fields == nil ? ofMap.rewrite : ofTime?.rewrite
            self.fields = nil
            self.map = MapFunction(whole: map)
            self.time = time.map { TimeFunction(overFields: nil, fieldCount: 0, whole: $0) }
            self.rewrite = reads ?? ofMap.rewrite
            return
        }
        let timeFields = ofTime?.function.fields ?? []
        self.fields = mapFields + timeFields
        self.map = ofMap.function
        self.time = time.map { whole in
            TimeFunction(overFields: ofTime?.function.closure, fieldCount: timeFields.count, whole: whole)
        }
        var names: [String] = []
        for field in mapFields + timeFields where !names.contains(field.name) { names.append(field.name) }
        let list = names.joined(separator: ", ")
        let reason = names.isEmpty ? "no field is read" : "only these fields are decoded: \(list)"
        self.rewrite = Rewrite(.projection, isApplied: true, reason)
    }
}
