internal import ConnectorKit
internal import Columns
internal import Expressions
internal import FluentSyntax
internal import JobPlan
internal import StreamFormats
internal import StreamPlanning
internal import StreamQuery

/// A streaming query lowered to a `StreamGraph` in which each source has exactly one outgoing edge.
///
/// Sources and stages have the same indices in ``query`` and in ``graph``.
struct LoweredQuery: Sendable {
    private(set) var query: StreamQuery
    private(set) var graph = StreamGraph.empty
    let tables: [StreamInputTable]
    /// The dead-letter sink for records that cannot be processed, if any table declares one.
    let deadLetters: ConnectorSettings?

    /// Wraps the stages of a dataflow, which has its own graph, sources and sinks.
    init(stagesOf query: StreamQuery) { (self.query, self.tables, self.deadLetters) = (query, [], nil) }

    init(_ query: StreamQuery) throws(QueryError) {
        self.query = query
        self.tables = try query.sources.map { source throws(QueryError) in
            guard let table = source.table as? StreamInputTable else {
                throw QueryError("unsupported", "cannot read '\(source.table.summary)' as a stream")
            }
            return table
        }
        let sinks = self.tables.compactMap { if case .deadLetter(let sink) = $0.onError { sink } else { nil } }
        self.deadLetters = sinks.first
        guard Set(sinks).count <= 1 else {
            let message = "the tables of the stream write their dead letters to different destinations"
            throw QueryError(
                "unsupported",
                message,
                help: "use the same dead_letter_path for all tables; each dead letter names the file or topic that it "
                    + "came from"
            )
        }
        guard !query.sources.isEmpty else {
            let help = "remove the tables that the query does not use, or run it with --mode batch"
            throw QueryError(
                "unsupported",
                "cannot run the query as a stream: it does not read rows from any streaming source",
                help: help
            )
        }
        self.shareSources()
        for (index, stage) in self.query.stages.enumerated() {
            guard case .normalise(_, true) = stage.operation, let source = self.source(of: .stage(index)) else {
                continue
            }
            self.query.stages[index].unchanged = self.tables[source].unchangedValues(in: query.sources[source].fields)
        }
        let edgeCount = self.query.stages.reduce(0) { $0 + $1.edges.count }
        guard self.query.stages.count <= StreamGraph.stageLimit, edgeCount <= StreamGraph.edgeLimit else {
            let message =
                "the stream has more than \(StreamGraph.stageLimit) stages or \(StreamGraph.edgeLimit) connections"
            throw QueryError(
                "too-complex",
                message,
                help: "split the statements into several files, and run each file as a separate job"
            )
        }
        self.buildGraph()
    }

    /// Inserts a pass-through stage after each source that does not have exactly one reader.
    ///
    /// A reader that calls `current_watermark` also needs one, because only a stage combines all subtasks' watermarks.
    private mutating func shareSources() {
        let edges = self.query.stages.flatMap(\.edges)
        let shared = self.query.sources.indices.filter { source in
            let readers = edges.filter { $0.producer == .source(source) }
            return readers.count != 1
                || readers[0].steps.flatMap(\.expressions).contains { $0.contains(where: \.isWatermark) }
        }
        for stage in self.query.stages.indices {
            for index in self.query.stages[stage].edges.indices {
                let producer = self.query.stages[stage].edges[index].producer
                self.query.stages[stage].edges[index].producer =
                    switch producer {
                    case .source(let source): shared.firstIndex(of: source).map { .stage($0) } ?? producer
                    case .stage(let stage): .stage(stage + shared.count)
                    }
            }
        }
        let passes = shared.map { index in
            let (source, table) = (self.query.sources[index], self.tables[index])
            let types = source.fields.map { table.fields[$0].type }
            var edge = StreamQuery.Edge(from: .source(index))
            edge.updates = table.streaming.changes != .appends
            return StreamQuery.Stage(
                name: "\(source.name)/branch",
                .pass,
                edges: [edge],
                inputTypes: [types],
                types: types
            )
        }
        self.query.stages.insert(contentsOf: passes, at: 0)
    }

    private mutating func buildGraph() {
        let nowhere = SourceRange(start: 0, end: 0)
        for (index, (source, table)) in zip(self.query.sources, self.tables).enumerated() {
            // The splits of a file would otherwise arrive in an order that depends on the threads.
            let needsOrder =
                table.isOfFiles
                && self.stages(after: index).contains(where: \.usesArrivalOrder)
            var settings = StreamDefinition.Settings()
            settings.onError =
                switch table.onError {
                case .fail: .fail
                case .skip: .skip
                case .deadLetter(let sink):
                    .deadLetter(ConnectorCall(name: sink.name, arguments: [], options: [], range: nowhere))
                }
            (settings.idleAfter, settings.hasIdleAfter) = (
                table.idleAfter ?? settings.idleAfter, table.idleAfter != nil
            )
            settings.futureLimit = table.futureLimit
            settings.advancesWhenIdle = table.advancesWhenIdle
            self.graph.addExternalSource(
                named: source.name,
                settings: settings,
                isOrdered: table.isOrdered || needsOrder,
                at: nowhere
            )
        }
        for (index, stage) in self.query.stages.enumerated() {
            let range = stage.range.map { SourceRange(start: $0.lowerBound, end: $0.upperBound) } ?? nowhere
            for edge in stage.edges {
                self.graph.addExternalEdge(from: edge.producer.lowered, to: .stage(index), at: range)
            }
            self.graph.addStage(StreamGraph.External(shape: stage.storedShape), named: stage.name, at: range)
            guard case .sink(let side, _) = stage.operation else { continue }
            self.graph.addExternalEdge(from: .stage(index), to: .sink(side: side), at: range)
        }
    }

    /// Returns all stages that depend on a source.
    func stages(after source: Int) -> [StreamQuery.Stage] {
        var reached: Set = [StreamQuery.Producer.source(source)]
        return self.query.stages.enumerated().filter { index, stage in
            stage.edges.contains { reached.contains($0.producer) } && reached.insert(.stage(index)).inserted
        }.map(\.element)
    }

    /// Returns a producer's outgoing edges and their target stages, in graph order.
    func edges(from producer: StreamQuery.Producer) -> [(edge: StreamQuery.Edge, stage: StreamQuery.Stage)] {
        self.query.stages.flatMap { stage in stage.edges.filter { $0.producer == producer }.map { ($0, stage) } }
    }

    /// Returns a condition that cannot fail, and without which every edge of a stage drops a row before it uses it.
    func leadingCondition(after stage: Int) -> Expressions.Expression? {
        let conditions: [Expressions.Expression] = self.edges(from: .stage(stage)).map { edge, _ in
            guard case .filter(let tests, _)? = edge.steps.first else { return .always }
            return .all(Array(tests.prefix { !$0.canFail && !$0.isVolatile }))
        }
        return conditions.isEmpty || conditions.contains(.always) ? nil : .any(conditions)
    }

    /// Returns whether rows that cause an expression error on one of the producer's edges are skipped.
    ///
    /// Only source rows can be skipped, because skipping an operator's result would not undo the change to its state.
    func skipsErrors(after producer: StreamQuery.Producer) -> Bool {
        self.source(of: producer).map { self.tables[$0].onError != .fail } ?? false
    }

    /// Returns the source whose rows a producer emits with all their columns, if there is one.
    func source(of producer: StreamQuery.Producer) -> Int? {
        switch producer {
        case .source(let source): return source
        case .stage(let index):
            let edges = self.query.stages[index].edges
            switch self.query.stages[index].operation {
            case .differences(let source): return self.tables.isEmpty ? nil : source
            case .pass, .normalise:
                return edges.count == 1 && edges[0].steps.isEmpty ? self.source(of: edges[0].producer) : nil
            default: return nil
            }
        }
    }
}

extension StreamQuery.Producer {
    fileprivate var lowered: StreamGraph.Producer {
        switch self {
        case .source(let source): .source(source)
        case .stage(let stage): .stage(stage)
        }
    }
}

extension StreamQuery.Stage {
    fileprivate var usesArrivalOrder: Bool {
        switch self.operation {
        case .clock(let isDistinct, _): isDistinct
        case .firstRow(let keys, nil): keys.count < self.types.count
        default: false
        }
    }

    /// The state signature that is recorded in checkpoints, or nil if the stage does not depend on stored rows.
    var storedShape: String? { self.shape.isEmpty ? nil : self.shape }
}
