package import FluentSyntax

/// The sources, stages and edges that the engine runs for a stream.
///
/// Every stream form is lowered to a graph. Stages are in topological order. A source has exactly one edge, so that its
/// records are decoded, timestamped and mapped in one pass.
package struct StreamGraph: Sendable {
    /// A group of connectors that share a format, an event time function and a watermark.
    package struct Source: Sendable {
        package let name: String

        /// The indices of this source's connectors in ``StreamDefinition/sources``.
        package let parts: Range<Int>
        package let settings: StreamDefinition.Settings
        package internal(set) var decode: DecodeStep

        /// The map function on the source's outgoing edge.
        ///
        /// It takes individual fields as arguments if ``decode`` projects them.
        package internal(set) var map: MapFunction
        package internal(set) var time: TimeFunction?
        /// Whether the stream's extension decodes the records, in which case ``decode`` and ``map`` are not used.
        package internal(set) var isExternal = false
        /// Whether record order must be preserved, in which case a single subtask reads all splits, one file at a time.
        package internal(set) var isOrdered = false
    }

    /// An operator that processes one record at a time.
    package struct Keyed: Sendable {
        package internal(set) var operation: StreamStage.Operation

        /// Whether records are partitioned by key.
        ///
        /// Otherwise they stay in the subtask that produced them.
        package let isKeyed: Bool
        package let shape: String
        package let nilKeys: NilKeyPolicy
    }

    /// An operator that aggregates records per key and window.
    package struct Window: Sendable {
        package let specification: WindowSpecification
        package internal(set) var reduce: WindowReduce
        package let grouping: String
        package var allowedLateness: Int64 = 0
        /// Whether the program has set the allowed lateness, even to 0.
        package var hasAllowedLateness: Bool = false
        package var trigger = TriggerSpecification()

        /// The side output for late records, or nil if they go to the stream's `:late` sink.
        package var lateSide: Int?
    }

    /// An operator that is implemented outside the engine, by the stream's extension.
    package struct External: Sendable {
        /// A description of the state's layout, or nil if the operator stores no state in checkpoints.
        package let shape: String?
        /// Whether input edges that apply a function partition their records by key.
        ///
        /// An external edge does its own routing of rows to subtasks.
        package let isKeyed: Bool

        package init(shape: String?, isKeyed: Bool = false) {
            self.shape = shape
            self.isKeyed = isKeyed
        }
    }

    package struct Stage: Sendable {
        package enum Kind: Sendable {
            case keyed(Keyed)
            case window(Window)
            case external(External)
        }

        /// A name that is unique within the stream.
        ///
        /// It identifies the stage's state in checkpoints.
        package let name: String
        package internal(set) var kind: Kind
        package let range: SourceRange
    }

    package enum Producer: Hashable, Sendable {
        case source(Int)
        case stage(Int)
    }

    package enum Consumer: Hashable, Sendable {
        case stage(Int)
        /// The side output with the given index, or the main output if the index is nil.
        case sink(side: Int?)
    }

    /// A connection between two operators, which applies the per-record steps that lie between them.
    ///
    /// Each incoming edge of a stage is one of that stage's input ports.
    package struct Edge: Sendable {
        package let producer: Producer
        package let consumer: Consumer

        /// The function that takes a record and emits a key and ``columnCount`` values.
        package internal(set) var map: Closure
        package let columnCount: Int
        package let hasSteps: Bool
        package internal(set) var probe: StepProbe?
        var trace: StepTrace?
        /// Whether the upstream operator is external and applies the edge's steps itself, in which case ``map`` is not
        /// used.
        ///
        /// Such an edge carries opaque batches to an external stage, or formatted records to a sink.
        package internal(set) var isExternal = false

        /// The parts of source messages that the edge carries, or the options of the sink to which it leads.
        package internal(set) var messages = MessageOptions()

        /// The union whose records the edge carries together with other edges, if any.
        package internal(set) var union: Union?

        /// The function of the steps that precede ``union``.
        var ownMap: Closure?
    }

    /// The identity of the edges that carry the inputs of a union to one step.
    package struct Union: Hashable, Sendable {
        let flow: String
        let reader: SourceRange
    }

    package internal(set) var sources: [Source] = []
    package internal(set) var stages: [Stage] = []
    package internal(set) var edges: [Edge] = []

    /// The maximum number of stages.
    ///
    /// Each stage needs one channel per input port for every pair of subtasks.
    package static let stageLimit = 256

    /// The maximum number of edges.
    ///
    /// Without a limit, nested unions could multiply the number of edges.
    package static let edgeLimit = 1_024

    /// Returns the indices of the edges into a stage or sink, in port order.
    package func inputs(of consumer: Consumer) -> [Int] {
        self.edges.indices.filter { self.edges[$0].consumer == consumer }
    }

    /// Returns the indices of the outgoing edges of a source or stage.
    package func outputs(of producer: Producer) -> [Int] {
        self.edges.indices.filter { self.edges[$0].producer == producer }
    }

    package func name(of producer: Producer) -> String {
        switch producer {
        case .source(let source): self.sources[source].name
        case .stage(let stage): self.stages[stage].name
        }
    }

    /// Returns the sources that are upstream of the given operator's output.
    package func origins(of producer: Producer) -> Set<Int> {
        let reached: Set<Producer> = self.upstream(of: [producer])
        return Set(self.sources.indices.filter { reached.contains(.source($0)) })
    }

    /// Returns the given operators and all that are upstream of them.
    package func upstream(of producers: [Producer]) -> Set<Producer> {
        var reached = Set(producers)
        // A stage's incoming edges always precede its outgoing edges in the list.
        for edge in self.edges.reversed() {
            if case .stage(let stage) = edge.consumer, reached.contains(.stage(stage)) { reached.insert(edge.producer) }
        }
        return reached
    }

    /// Returns the producers whose records reach a stage that satisfies a predicate.
    package func producers(before predicate: (Stage) -> Bool) -> Set<Producer> {
        var reached: Set<Producer> = []
        for edge in self.edges.reversed() {
            guard case .stage(let stage) = edge.consumer else { continue }
            if predicate(self.stages[stage]) || reached.contains(.stage(stage)) { reached.insert(edge.producer) }
        }
        return reached
    }

    /// Returns the index of a window stage's outgoing edge, if it has only one and that edge leads directly to a sink.
    ///
    /// In that case, the window stage formats its results itself.
    package func directOutput(of stage: Int) -> Int? {
        let outputs = self.outputs(of: .stage(stage))
        guard self.stages[stage].window != nil, outputs.count == 1, !self.edges[outputs[0]].hasSteps,
            case .sink = self.edges[outputs[0]].consumer
        else { return nil }
        return outputs[0]
    }

    /// The window operators among the stages.
    package var windows: [Window] { self.stages.compactMap(\.window) }
}

extension StreamGraph.Stage {
    package var keyed: StreamGraph.Keyed? {
        guard case .keyed(let keyed) = self.kind else { return nil }
        return keyed
    }

    package var window: StreamGraph.Window? {
        guard case .window(let window) = self.kind else { return nil }
        return window
    }

    package var external: StreamGraph.External? {
        guard case .external(let external) = self.kind else { return nil }
        return external
    }

    /// The name of the stage in checkpoints, or nil if it has no state.
    package var operatorID: String? {
        if case .pass = self.keyed?.operation { return nil }
        if let external = self.external, external.shape == nil { return nil }
        return self.name
    }
}

extension StreamPlan {
    /// The optimised graph.
    ///
    /// For any form other than `define-dataflow`, the graph is a linear chain.
    package var graph: StreamGraph { self.dataflow ?? StreamGraph(chain: self) }
}

extension StreamGraph {
    /// Lowers a streaming job or a stream processor to a linear graph.
    ///
    /// Edge `i` leads to stage `i`, and the last edge leads to the output.
    fileprivate init(chain plan: StreamPlan) {
        let definition = plan.definition
        let parts = 0..<definition.sources.count
        let settings = definition.settings
        self.sources = [
            Source(name: "read", parts: parts, settings: settings, decode: plan.decode, map: plan.map, time: plan.time)
        ]
        var maps = [(plan.map.whole.closure, plan.columnCount)]
        for (index, stage) in plan.stages.enumerated() {
            let keyed = Keyed(
                operation: stage.operation,
                isKeyed: stage.isKeyed,
                shape: stage.shape,
                nilKeys: stage.nilKeys
            )
            let name = stage.operatorID ?? "stage-\(index + 1)"
            self.stages.append(Stage(name: name, kind: .keyed(keyed), range: stage.range))
            maps.append((stage.map, stage.columnCount))
        }
        if let specification = definition.window, let reduce = plan.reduce {
            var window = Window(specification: specification, reduce: reduce, grouping: definition.grouping)
            (window.allowedLateness, window.trigger) = (settings.allowedLateness, settings.trigger)
            let name = StreamDefinition.windowOperatorID
            self.stages.append(Stage(name: name, kind: .window(window), range: definition.range))
            maps.append(
                (RecordMapping(steps: [], group: .none, sides: nil, columns: nil, range: definition.range).map, 1)
            )
        }
        let stageCount = self.stages.count
        self.edges = maps.enumerated().map { index, map in
            Edge(
                producer: index == 0 ? .source(0) : .stage(index - 1),
                consumer: index < stageCount ? .stage(index) : .sink(side: nil),
                map: map.0,
                columnCount: map.1,
                hasSteps: index <= plan.stages.count,
                probe: plan.probes.dropFirst(index).first,
                trace: definition.traces.dropFirst(index).first
            )
        }
        self.routeMessages(of: definition)
    }
}
