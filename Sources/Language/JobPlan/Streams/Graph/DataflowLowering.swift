import FluentSyntax

extension StreamDefinition {
    /// Lowers a `define-dataflow` to a stream definition, turning its sources into a union and its sinks into side
    /// outputs.
    ///
    /// `planner` provides the external stages for joins, queries and other steps that run on query operators.
    ///
    /// - Throws: An error that names each step that is not supported in a stream.
    package init(
        _ dataflow: DataflowDefinition,
        planner: @escaping (DataflowQuery) throws(JobDefinitionError) -> DataflowQuery.Plan
    ) throws(JobDefinitionError) {
        var lowering = DataflowLowering(dataflow, planner: planner)
        lowering.run()
        guard lowering.problems.isEmpty, let first = lowering.graph.outputs(of: .source(0)).first else {
            throw JobDefinitionError(problems: lowering.problems)
        }
        var settings = dataflow.settings
        settings.sides = lowering.sinks
        let sources = dataflow.sources.filter { !lowering.lookups.contains($0.name) }
        settings.driftLimit = sources.compactMap(\.settings.driftLimit).min()
        let edge = lowering.graph.edges[first]
        self.init(
            name: dataflow.name,
            kind: .streamProcessor,
            endpoints: (DataflowLowering.union(of: sources[...], at: dataflow.range), nil),
            map: (edge.map, edge.columnCount),
            reduce: nil,
            window: nil,
            grouping: "",
            settings: settings,
            dataflow: lowering.graph,
            range: dataflow.range
        )
        self.optionValues = dataflow.optionValues
        self.stateInputs = lowering.stateInputs
    }
}

/// A builder that creates the ``StreamGraph`` for a `define-dataflow`.
struct DataflowLowering {
    /// The output of one source or stage, together with the pending steps that have not yet been assigned to an edge.
    struct Branch {
        let producer: StreamGraph.Producer
        var steps: [ProcessingStep] = []

        /// What computed and selected the records of the producer.
        var inputs = StateInputs()

        /// Whether the event time of each record is the last millisecond of its window.
        var hasWindowTime = false

        /// Whether the producer emits window results that no function has transformed.
        var hasWindowFields = false

        /// Whether `:window-end` is known to equal the event time plus 1 ms, even after the pending steps.
        var keepsWindowEnd: Bool { self.hasWindowTime && self.hasWindowFields && self.steps.transformations.isEmpty }

        /// Whether an upstream window can write several results for one key and window.
        var hasRevisions = false

        /// The name of the flow in which the records lost their event time, if any.
        var timeLoss: String?

        /// The reason why the result is updating, or nil; an updating result has one branch per sink.
        var updates: DataflowQuery.Updates?

        /// The last flow that united the branch with others, and the number of ``steps`` before the first such flow.
        var union: (flow: String, stepCount: Int)?
    }

    let dataflow: DataflowDefinition
    var graph = StreamGraph()
    private(set) var sinks: [SideOutput] = []
    var stateInputs: [String: StateInputs] = [:]
    var problems: [Diagnostic] = []
    private(set) var flows: [String: [Branch]] = [:]
    let lookups: Set<String>
    let lookupParts: [String: Set<StateInputs.Part>]
    let planner: (DataflowQuery) throws(JobDefinitionError) -> DataflowQuery.Plan

    init(
        _ dataflow: DataflowDefinition,
        planner: @escaping (DataflowQuery) throws(JobDefinitionError) -> DataflowQuery.Plan
    ) {
        self.dataflow = dataflow
        self.lookups = dataflow.lookups
        self.lookupParts = dataflow.lookupParts
        self.planner = planner
    }

    static func union(of sources: ArraySlice<DataflowDefinition.Source>, at range: SourceRange) -> ConnectorCall {
        let options = sources.map { ConnectorOption(name: $0.name, value: .connector($0.call)) }
        return ConnectorCall(name: StreamSourceCall.union, arguments: [], options: options, range: range)
    }

    mutating func run() {
        for source in self.dataflow.sources where !self.lookups.contains(source.name) { self.add(source) }
        for flow in self.dataflow.flows where self.problems.isEmpty && !self.lookups.contains(flow.name) {
            var branches = self.input(of: flow)
            for step in flow.steps where self.problems.isEmpty {
                self.refuseUpdates(branches, in: "a step", at: step.range)
                if self.problems.isEmpty { self.add(step, of: flow.name, to: &branches) }
            }
            self.define(flow.name, as: branches, at: flow.range)
        }
        var counts: [String: Int] = [:]
        for sink in self.dataflow.sinks where self.problems.isEmpty {
            counts[sink.input, default: 0] += 1
            let number = counts[sink.input] ?? 1
            var (branches, format) = (self.branches(of: sink.input, at: sink.range), sink.format)
            if branches.first?.updates != nil {
                branches = [branches[number - 1]]
                // The text format also writes records as JSON, but writes a deletion as a tombstone, not `null`.
                if sink.call.hasMessages { format = .text }
            }
            let side = self.addSink(sink.input, number: number, sink.call, format)
            self.write(branches, to: side, of: sink.input, at: sink.range)
        }
    }

    /// Returns the records of a source or flow that is read as a stream.
    mutating func branches(of name: String, at range: SourceRange) -> [Branch] {
        if self.lookups.contains(name) {
            self.refuse(
                "\(name) is a lookup table, because it reads no source with an event time; it can be used only in a "
                    + "join with a stream, without :to",
                help: "to read files as a stream, add :time :field to their source",
                at: range
            )
        }
        return self.flows[name] ?? []
    }

    mutating func refuse(_ message: String, help: String, at range: SourceRange) {
        self.problems.append(Diagnostic(.error, "stream-step", message, help: help, at: range))
    }

    private mutating func add(_ source: DataflowDefinition.Source) {
        let first = self.graph.sources.last?.parts.upperBound ?? 0
        let map = RecordMapping(steps: [], group: .none, sides: nil, columns: nil, range: source.range).map
        self.graph.sources.append(
            StreamGraph.Source(
                name: source.name,
                parts: first..<first + StreamSourceCall.parts(of: source.call).count,
                settings: source.settings,
                decode: DecodeStep(format: source.settings.format),
                map: MapFunction(whole: WholeMap(map))
            )
        )
        var branch = Branch(producer: .source(self.graph.sources.count - 1))
        branch.inputs.add(source: source.call, named: source.name, source.settings)
        self.define(source.name, as: [branch], at: source.range)
    }

    private mutating func input(of flow: DataflowDefinition.Flow) -> [Branch] {
        switch flow.head {
        case .name, .union:
            var branches: [Branch] = []
            for name in flow.head.inputs {
                for var branch in self.branches(of: name, at: flow.range) {
                    if flow.head.inputs.count > 1 {
                        let functions: [Closure] = branch.inputs.adding(branch.steps).functions
                        branch.inputs.add(unionBranch: name, functions, in: self.dataflow)
                    }
                    branches.append(branch)
                }
            }
            for (index, branch) in branches.enumerated() where flow.head.inputs.count > 1 {
                branches[index].union = (flow.name, branch.union?.stepCount ?? branch.steps.count)
                branches[index].inputs.selection.insert(.init("union \(flow.head.inputs.sorted())"))
            }
            self.refuseUpdates(branches, in: "another flow", at: flow.range)
            guard branches.count > StreamGraph.edgeLimit else { return branches }
            self.refuseSize(at: flow.range)
        case .join(let join): return self.add(join, of: flow)
        case .sql(let query):
            return self.add(.sql(query), of: flow.name, reading: self.inputs(of: flow), at: query.range)
        }
        return []
    }

    private mutating func define(_ name: String, as branches: [Branch], at range: SourceRange) {
        let readers = self.dataflow.flows.flatMap(\.head.inputs) + self.dataflow.sinks.map(\.input)
        self.flows[name] = readers.count { $0 == name } > 1 ? self.shared(branches, in: name, at: range) : branches
    }

    /// Returns branches that several consumers can share, so that no record is decoded twice and no step is applied
    /// twice.
    mutating func shared(_ branches: [Branch], in flow: String, at range: SourceRange) -> [Branch] {
        guard branches.contains(where: { !$0.steps.isEmpty || $0.isSource }) else { return branches }
        return [self.passed(branches, named: "\(flow)/branch", at: range)]
    }

    private mutating func passed(_ branches: [Branch], named name: String, at range: SourceRange) -> Branch {
        let keyed = StreamGraph.Keyed(operation: .pass, isKeyed: false, shape: "", nilKeys: .match)
        return self.addStage(.keyed(keyed), named: name, reading: branches, Emission(), at: range)
    }

    // MARK: Stages and edges

    /// The key and values that a stage's input edges emit.
    struct Emission {
        var group = RecordGroup.none
        var columns: [RecordFunction]?
        var sortKeys: [RecordFunction] = []

        /// Whether several columns are sent as one list.
        var isPacked = false
    }

    /// Adds a stage with one input port per branch, and returns the stage's output.
    mutating func addStage(
        _ kind: StreamGraph.Stage.Kind,
        named name: String,
        reading branches: [Branch],
        _ emission: Emission,
        at range: SourceRange
    ) -> Branch {
        var output = Branch(stage: self.graph.stages.count, after: branches)
        for branch in branches { self.connect(branch, to: .stage(self.graph.stages.count), emission, at: range) }
        let stage = self.append(kind, named: name, at: range)
        guard let id = stage.operatorID else { return output }
        self.refuseRevisions(branches, in: name, at: range)
        self.requireTime(branches, for: name, at: range)
        let inputs = (emission.group.keys.map(\.function) + (emission.columns ?? []) + emission.sortKeys).map(
            \.asClosure
        )
        if let functions = stage.keyed?.operation.emittingFunctions, !functions.isEmpty {
            output.inputs.functions += functions
            output.hasWindowTime = false
        }
        var state: StateInputs = output.inputs
        state.functions += inputs
        if stage.window != nil, let columns = emission.columns, emission.sortKeys.isEmpty {
            state.grouping = state.functions.dropLast(columns.count)
        }
        self.stateInputs[id] = state
        if stage.window != nil { output.inputs.functions += inputs }
        return output
    }

    /// Adds a stage whose incoming edges have been added, appending a number to its name if that is already taken.
    mutating func append(_ kind: StreamGraph.Stage.Kind, named name: String, at range: SourceRange) -> StreamGraph.Stage
    {
        let twinCount = self.graph.stages.count { $0.name == name || $0.name.hasPrefix("\(name)/") }
        let stage = StreamGraph.Stage(
            name: twinCount == 0 ? name : "\(name)/\(twinCount + 1)",
            kind: kind,
            range: range
        )
        self.graph.stages.append(stage)
        if self.graph.stages.count == StreamGraph.stageLimit + 1 { self.refuseSize(at: range) }
        return stage
    }

    mutating func refuseRevisions(_ branches: [Branch], in name: String, at range: SourceRange) {
        guard branches.contains(where: \.hasRevisions) else { return }
        self.refuse(
            "\(name) cannot follow a window with :trigger or :allowed-lateness, because such a window writes "
                + "several results for one key, and each would be treated as a new record",
            help: "remove the option from that window; to wait longer for late records, use :watermark on the source",
            at: range
        )
    }

    private mutating func connect(
        _ branch: Branch,
        to consumer: StreamGraph.Consumer,
        _ emission: Emission,
        at range: SourceRange
    ) {
        let steps = branch.steps[...]
        var mapping = RecordMapping(
            steps: steps,
            group: emission.group,
            sides: nil,
            columns: emission.columns,
            range: range
        )
        mapping.sortKeys = emission.sortKeys
        let map = mapping.map
        if map.uses({ $0 == .emitTo }, []) {
            let help = "write the records with a side step, or with another flow and sink"
            self.refuse("emit-to cannot be used in a dataflow", help: help, at: range)
        } else if !branch.isSource, map.uses({ $0.isAboutRecord && $0 != .lookup }, []) {
            self.refuse(
                "a step accesses the message, file or source of its record, which is no longer available after "
                    + self.graph.name(of: branch.producer),
                help: "copy the value into the record with a map step, in a flow that is the only reader of the source",
                at: range
            )
        }
        var edge = StreamGraph.Edge(
            producer: branch.producer,
            consumer: consumer,
            map: map,
            columnCount: emission.isPacked ? 1 : emission.columns?.count ?? 1,
            hasSteps: !steps.isEmpty,
            trace: StepTrace(steps, range: range)
        )
        if let (flow, stepCount) = branch.union {
            edge.union = StreamGraph.Union(flow: flow, reader: range)
            edge.ownMap =
                RecordMapping(steps: steps.prefix(stepCount), group: .none, sides: nil, columns: nil, range: range).map
        }
        self.graph.edges.append(edge)
        if self.graph.edges.count == StreamGraph.edgeLimit + 1 { self.refuseSize(at: range) }
    }

    mutating func refuseSize(at range: SourceRange) {
        self.refuse(
            "the stream has more than \(StreamGraph.stageLimit) stages or \(StreamGraph.edgeLimit) connections",
            help: "split it into several dataflows",
            at: range
        )
    }

    // MARK: Sinks

    /// Adds a sink, and returns its index.
    ///
    /// `number` distinguishes multiple sinks of the same flow.
    mutating func addSink(_ name: String, number: Int = 1, _ call: ConnectorCall, _ format: RecordFormat) -> Int {
        let unique = number == 1 ? name : "\(name).\(number)"
        if !SideOutput.isName(name) {
            let message = "\(name) cannot be used as the name of a sink in checkpoints"
            self.refuse(message, help: "use a flow name of at most 100 letters, digits, - and _", at: call.range)
        } else if self.sinks.contains(where: { $0.name == unique }) {
            self.refuse("two sinks are named \(unique)", help: "rename the flow or the side output", at: call.range)
        } else if MessageOptions(call, isRekeyed: true).usesSource {
            let help = "remove the option; use :headers to set headers from constants or record fields"
            self.refuse("the sinks of a dataflow do not take :keep-key or :keep-headers", help: help, at: call.range)
        }
        self.sinks.append(SideOutput(name: unique, sink: call, format: format))
        return self.sinks.count - 1
    }

    mutating func write(_ branches: [Branch], to side: Int, of flow: String, at range: SourceRange) {
        var written = branches.filter { !$0.isSource }
        // Only a stage can write to a sink.
        if written.count < branches.count {
            written.append(self.passed(branches.filter(\.isSource), named: "\(flow)/write", at: range))
        }
        for branch in written { self.connect(branch, to: .sink(side: side), Emission(), at: range) }
    }
}

extension DataflowLowering.Branch {
    /// Creates the output of a stage that reads the given branches.
    init(stage: Int, after branches: [Self]) {
        self.init(producer: .stage(stage))
        for branch in branches { self.inputs.merge(branch.inputs.adding(branch.steps)) }
        self.hasWindowTime = branches.allSatisfy(\.hasWindowTime)
        self.hasWindowFields = branches.allSatisfy(\.keepsWindowEnd)
        self.hasRevisions = branches.contains(where: \.hasRevisions)
        self.timeLoss = branches.compactMap(\.timeLoss).first
    }

    fileprivate var isSource: Bool { if case .source = self.producer { true } else { false } }
}
