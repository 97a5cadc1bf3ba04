internal import Columns

extension QueryGraph {
    /// The graph without the join key filters that are not worthwhile in a multi-process job.
    ///
    /// A filter is free if the scan's stage already receives the build rows for a broadcast join. Otherwise they must
    /// be sent to every subtask, so the filter is kept only if it saves more than that costs.
    package var keepingKeyFiltersForWorkers: QueryGraph {
        var graph = self
        // For each stage, whether it produces the same rows if it or any upstream stage is recomputed.
        var isStable: [Bool] = []
        for (index, stage) in self.stages.enumerated() {
            let producers = (stage.partitionedInputs + stage.broadcastInputs).flatMap(\.stages)
            isStable.append(stage.isDeterministic && producers.allSatisfy { isStable[$0] })
            guard case .scan(var scan) = stage.source else { continue }
            scan.keyFilters.removeAll { filter in
                guard !stage.broadcastInputs.contains(filter.edge) else { return false }
                // If recomputation after a failure changed the filter's keys, the scan's stored output could be missing
                // rows that now match.
                guard !self.isRepeatable || filter.edge.stages.allSatisfy({ isStable[$0] }) else { return true }
                let keyCount = filter.edge.stages.reduce(0) { $0 + (self.stages[$1].estimates.last ?? .infinity) }
                let sentCount = keyCount * Double(stage.parallelism)
                let outputValues = (stage.estimates.last ?? 0) * Double(stage.types.count)
                if self.weighsKeyFilters, 2 * sentCount * Double(filter.edge.types.count) < outputValues {
                    return false
                }
                return sentCount > stage.estimates.first ?? 0
            }
            graph.stages[index].source = .scan(scan)
        }
        return graph
    }
}
