internal import Columns

extension QueryGraph {
    /// The graph with only those key filters that pay off in a job with several processes.
    ///
    /// A filter is free if the scan's stage receives its edge anyway, for a join table. Otherwise each subtask must be
    /// sent the edge, which has to cost less than the rows that the filter can drop.
    package var keepingKeyFiltersForWorkers: QueryGraph {
        var graph = self
        // Whether each stage produces the same rows if it, or any stage before it, is recomputed.
        var isStable: [Bool] = []
        for (index, stage) in self.stages.enumerated() {
            let producers = (stage.partitionedInputs + stage.broadcastInputs).flatMap(\.stages)
            isStable.append(stage.isDeterministic && producers.allSatisfy { isStable[$0] })
            guard case .scan(var scan) = stage.source else { continue }
            scan.keyFilters.removeAll { filter in
                guard !stage.broadcastInputs.contains(filter.edge) else { return false }
                // If the keys changed after a failure, the stored output of the scan could lack rows that now match.
                guard !self.isRepeatable || filter.edge.stages.allSatisfy({ isStable[$0] }) else { return true }
                let keyCount = filter.edge.stages.reduce(0) { $0 + (self.stages[$1].estimates.last ?? .infinity) }
                return keyCount * Double(stage.parallelism) > stage.estimates.first ?? 0
            }
            graph.stages[index].source = .scan(scan)
        }
        return graph
    }
}
