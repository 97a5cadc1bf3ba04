package import Engine
internal import JobPlan

/// The relation between the order of a stream's input and that of its output.
extension CompiledStream {
    /// Returns whether all records of a sink derive from windows, which fire when the watermark passes them.
    ///
    /// `side` is the index of a side output, or nil for the main output.
    package func followsWatermark(side: Int?) -> Bool {
        var windowed: Set<Int> = []
        func areWindowed(_ edges: [Int]) -> Bool {
            !edges.isEmpty
                && edges.allSatisfy { edge in
                    if case .stage(let stage) = self.graph.edges[edge].producer {
                        windowed.contains(stage)
                    } else {
                        false
                    }
                }
        }
        for (index, stage) in self.graph.stages.enumerated() {
            let isWindow = stage.window != nil || self.external?.isWindow(stageNamed: stage.name) == true
            if isWindow || areWindowed(self.graph.inputs(of: .stage(index))) { windowed.insert(index) }
        }
        return areWindowed(self.graph.inputs(of: .sink(side: side)))
    }

    /// Whether a sink receives records in the order in which they are read, so that a backlog must be read in order.
    var passesOnRecords: Bool {
        self.graph.edges.contains { edge in
            guard case .sink(let side) = edge.consumer, !self.followsWatermark(side: side) else { return false }
            return side.map { self.external?.appendsRows(toSide: $0) ?? true } ?? true
        }
    }
}
