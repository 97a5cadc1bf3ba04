extension StreamPlan {
    /// Whether the program specifies what happens to late records.
    package var expectsLateRecords: Bool {
        let settings = self.definition.settings
        return settings.allowedLateness > 0 || settings.late != nil
            || self.graph.windows.contains { $0.allowedLateness > 0 || $0.lateSide != nil }
    }

    /// Returns whether the program has chosen a watermark or a policy, so that a stage drops and counts late records.
    package func dropsLateRecords(in stage: Int, of graph: StreamGraph) -> Bool {
        self.expectsLateRecords || self.definition.settings.hasAllowedLateness
            || graph.stages[stage].window?.hasAllowedLateness == true
            || graph.origins(of: .stage(stage)).contains {
                graph.sources[$0].isExternal || graph.sources[$0].settings.outOfOrdernessBound != nil
            }
    }

    /// Returns the edges on which the stored input is merged by event time.
    ///
    /// They lead from sources with event times, through keyed stages only, to a stage whose result depends on the order.
    package func mergedEdges(of graph: StreamGraph) -> Set<Int> {
        let calls: [StreamSourceCall] = self.definition.sources
        var timed: Set<StreamGraph.Producer> = []
        for (index, source) in graph.sources.enumerated() where !source.isExternal {
            if source.time != nil || calls[source.parts].allSatisfy(\.call.hasMessages) { timed.insert(.source(index)) }
        }
        var counting: Set<Int> = []
        for (index, stage) in graph.stages.enumerated() {
            let inputs: [Int] = graph.inputs(of: .stage(index))
            guard inputs.allSatisfy({ timed.contains(graph.edges[$0].producer) }) else { continue }
            if stage.keyed != nil { timed.insert(.stage(index)) }
            if case .count = stage.window?.specification { counting.formUnion(inputs) }
        }
        var edges: Set<Int> = counting
        for (index, stage) in graph.stages.enumerated().reversed() where timed.contains(.stage(index)) {
            let dependsOnOrder: Bool =
                switch stage.keyed?.operation {
                case .deduplicate, .process, .pattern: true
                case .pass, .join, nil: !edges.isDisjoint(with: graph.outputs(of: .stage(index)))
                }
            if dependsOnOrder { edges.formUnion(graph.inputs(of: .stage(index))) }
        }
        return edges
    }
}

extension StreamGraph {
    /// Whether a stage has timers, which observe every advance of the watermark.
    package var hasTimers: Bool {
        self.stages.contains { stage in
            switch stage.keyed?.operation {
            case .process(let functions): functions.onTimer != nil
            case .pattern(let pattern): pattern.clauses.last?.name == nil
            case .pass, .deduplicate, .join, nil: false
            }
        }
    }

    /// Whether every record must have an event time.
    package var needsTime: Bool { self.dependsOnTime || !self.windows.isEmpty }

    /// Whether the results depend on the progress of event time, and not only on the records.
    package var dependsOnTime: Bool {
        self.stages.contains { stage in
            if case .process(let functions) = stage.keyed?.operation,
                functions.onTimer != nil || functions.timeToLive != nil
            {
                return true
            }
            return stage.external != nil || stage.dependsOnLateness
        }
    }
}

extension StreamGraph.Stage {
    /// Whether a window or a keyed stage needs state that it has already removed to process a late record.
    package var dependsOnLateness: Bool {
        switch self.kind {
        case .window(let window):
            switch window.specification {
            case .tumbling, .clock, .sliding, .session: true
            case .count, .global: false
            }
        case .external: false
        case .keyed(let keyed):
            switch keyed.operation {
            case .deduplicate, .join: true
            case .pass, .process, .pattern: keyed.operation.isOrdered
            }
        }
    }
}
