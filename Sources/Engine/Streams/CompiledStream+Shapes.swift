internal import JobPlan
package import Pieces

/// The signatures by which a checkpoint and a program are compared.
extension CompiledStream {
    /// A description of each stateful operator's state.
    ///
    /// Two states are compatible if their descriptions are equal, or differ only in ``aggregateShapes``.
    package var operatorShapes: [String: String] {
        var shapes: [String: String] = [:]
        for (stage, compiled) in zip(self.graph.stages, self.stages) {
            guard let id = stage.operatorID else { continue }
            let window = compiled.window?.windows.shape(grouping: stage.window?.grouping ?? "")
            shapes[id] = stage.keyed?.shape ?? stage.external?.shape ?? window
        }
        return shapes
    }

    /// The windows that can gain or lose an aggregate, by their operator IDs.
    ///
    /// A `:reduce` function is not among them, because it would compute its result from a null.
    package var aggregateShapes: [String: AggregateShape] {
        var shapes: [String: AggregateShape] = self.external?.aggregateShapes ?? [:]
        let graph: StreamGraph = self.graph
        let aggregated: Set<StreamGraph.Producer> = graph.producers { $0.keyed == nil }
        for (index, stage) in graph.stages.enumerated() {
            guard let id = stage.operatorID, self.plan.definition.stateInputs[id]?.grouping != nil,
                let windows = self.stages[index].window?.windows
            else { continue }
            let aggregates = windows.layout.results.map { result in
                let place: Int = StateConversion.Encoding(result.storage).rawValue
                return AggregateShape.Aggregate(result.aggregate.identity, places: [place])
            }
            let frame: String = windows.frame(grouping: stage.window?.grouping ?? "")
            shapes[id] = AggregateShape(frame: frame, places: [], aggregates: aggregates)
            shapes[id]?.feedsAggregate = aggregated.contains(.stage(index))
            let fields = Set(graph.outputs(of: .stage(index)).flatMap { graph.edges[$0].probe?.uses.filtered ?? [] })
            let tested = windows.layout.results.map(\.aggregate).filter { $0.field.map(fields.contains) == true }
            shapes[id]?.filtered = Set(tested.map(\.identity))
        }
        return shapes
    }
}

extension StreamWindows {
    fileprivate func frame(grouping: String) -> String {
        let kind: String =
            switch self.kind {
            case .sliced where self.layout.span != nil: "global"
            case .sliced(let grid): grid.shape
            case .session(let gap): "session \(gap)"
            case .count(let count, let slide): "count \(count) every \(slide)"
            case .global: "global"
            }
        return "by \(grouping), \(kind)"
    }

    fileprivate func shape(grouping: String) -> String {
        let aggregates: [String] = self.layout.results.map(\.aggregate).map { aggregate in
            aggregate.name + (aggregate.input == nil ? aggregate.column.map { " of value \($0)" } ?? "" : "")
        }
        return ([self.frame(grouping: grouping)] + aggregates).joined(separator: ", ")
    }
}
