import FluentSyntax

extension StreamPlan {
    /// Plans a `define-dataflow` by inlining all of its functions and projecting the fields of each source.
    init(_ definition: StreamDefinition, dataflow: StreamGraph, options: PlanOptions) {
        var graph = dataflow
        var rewrites: [Rewrite] = []
        for index in graph.edges.indices {
            let edge = graph.edges[index]
            guard !edge.isExternal else { continue }
            var context = Inliner.Context(parameters: options.parameters, isValueUsed: false)
            if case .source(let source) = edge.producer, graph.sources[source].settings.format == .text,
                let record = edge.map.lambda.parameters.last
            {
                context.types = [record: .string]
            }
            let map = Inliner.inlined(edge.map, role: "map", in: context).closure
            graph.edges[index].map = map
            let time: Closure? =
                if case .source(let source) = edge.producer { graph.sources[source].settings.time } else { nil }
            graph.edges[index].probe = StepProbe(
                WholeMap(map),
                time: time,
                trace: edge.trace,
                parameters: options.parameters
            )
            if let own = edge.ownMap {
                graph.edges[index].probe?.joinUnion(
                    after: WholeMap(Inliner.inlined(own, role: "map", in: context).closure)
                )
            }
            guard case .source(let source) = edge.producer else { continue }
            rewrites.append(graph.sources[source].project(for: map, parameters: options.parameters))
        }
        for index in graph.stages.indices {
            switch graph.stages[index].kind {
            case .keyed(var keyed):
                keyed.operation = keyed.operation.inlined(parameters: options.parameters, rewrites: &rewrites)
                graph.stages[index].kind = .keyed(keyed)
            case .window(var window):
                window.reduce = window.reduce.inlined(parameters: options.parameters, rewrites: &rewrites)
                graph.stages[index].kind = .window(window)
            case .external: break
            }
        }
        graph.routeMessages(of: definition)
        let first = graph.sources[0]
        self.init(
            definition: definition,
            decode: first.decode,
            map: (first.map, definition.columnCount),
            time: first.time,
            reduce: nil,
            rewrites: rewrites
        )
        self.dataflow = graph
        self.setFingerprints(parameters: options.parameters)
    }
}

extension StreamGraph.Source {
    /// Restricts decoding to the fields that the map and time functions read, if that is possible.
    fileprivate mutating func project(for map: Closure, parameters: [String: String]?) -> Rewrite {
        let context = Inliner.Context(parameters: parameters)
        let time = self.settings.time.map { Inliner.inlined($0, role: "time", in: context).closure }
        let projection = StreamProjection(map: WholeMap(map), time: time, format: self.settings.format)
        self.decode = DecodeStep(
            format: self.settings.format.requiringFields(of: WholeMap(map)),
            fields: projection.fields
        )
        (self.map, self.time) = (projection.map, projection.time)
        return projection.rewrite
    }
}
