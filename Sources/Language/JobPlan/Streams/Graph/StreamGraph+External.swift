package import FluentSyntax

/// Functions that add the sources, stages and edges that are implemented outside the engine.
extension StreamGraph {
    /// An empty graph, to which sources, stages and edges can be added.
    package static var empty: StreamGraph { StreamGraph() }

    /// Adds an external source with one connector.
    ///
    /// `settings` provides the source's watermark and error policy.
    package mutating func addExternalSource(
        named name: String,
        settings: StreamDefinition.Settings,
        isOrdered: Bool,
        at range: SourceRange
    ) {
        let first = self.sources.last?.parts.upperBound ?? 0
        self.sources.append(
            Source(
                name: name,
                parts: first..<first + 1,
                settings: settings,
                decode: DecodeStep(format: settings.format),
                map: MapFunction(whole: WholeMap(Self.unusedMap(at: range))),
                isExternal: true,
                isOrdered: isOrdered
            )
        )
    }

    /// Adds an external stage.
    ///
    /// Its incoming edges must already have been added.
    package mutating func addStage(_ external: External, named name: String, at range: SourceRange) {
        self.stages.append(Stage(name: name, kind: .external(external), range: range))
    }

    /// Adds an edge whose steps are run by the upstream operator itself.
    ///
    /// The upstream operator must be external. The downstream operator must be external or a sink.
    package mutating func addExternalEdge(from producer: Producer, to consumer: Consumer, at range: SourceRange) {
        let map = Self.unusedMap(at: range)
        self.edges.append(
            Edge(producer: producer, consumer: consumer, map: map, columnCount: 1, hasSteps: true, isExternal: true)
        )
    }

    private static func unusedMap(at range: SourceRange) -> Closure {
        RecordMapping(steps: [], group: .none, sides: nil, columns: nil, range: range).map
    }
}

extension StreamDefinition {
    /// Creates the definition of a stream whose sources, stages and sinks are all external.
    ///
    /// The caller opens the connectors, so the definition records only their names. `sinks` lists the names of the side
    /// outputs.
    package init(external graph: StreamGraph, name: String, sinks: [String], at range: SourceRange) {
        let connector = ConnectorCall(name: "external", arguments: [], options: [], range: range)
        let sources = graph.sources.map { ConnectorOption(name: $0.name, value: .connector(connector)) }
        var settings = Settings()
        settings.sides = sinks.map { SideOutput(name: $0, sink: connector, format: .json) }
        settings.driftLimit = graph.sources.compactMap(\.settings.driftLimit).min()
        for source in graph.sources {
            if case .deadLetter = source.settings.onError { settings.onError = source.settings.onError }
        }
        self.init(
            name: name,
            kind: .streamProcessor,
            endpoints: (
                ConnectorCall(name: StreamSourceCall.union, arguments: [], options: sources, range: range), nil
            ),
            map: (graph.sources[0].map.whole.closure, 1),
            reduce: nil,
            window: nil,
            grouping: "",
            settings: settings,
            dataflow: graph,
            range: range
        )
    }
}
