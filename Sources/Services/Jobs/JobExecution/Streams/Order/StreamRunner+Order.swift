internal import Engine
internal import JobPlan
internal import JobsCore
internal import Synchronization
internal import WorkerService

/// The order of exactly-once output across checkpoints.
extension StreamRunner {
    mutating func observeBacklog(_ now: Int64) {
        var output = CheckpointPostponement.Output()
        for pending in self.deliveries.orders.compactMap(\.pending) { output.add(pending) }
        self.postponement.observe(output, unreadTime: self.worker.unreadTime, now: now)
    }

    /// Returns whether the checkpoint that is due must wait until the sources have read their backlog.
    mutating func postponesCheckpoint(isStopping: Bool, _ now: Int64) -> Bool {
        let decision = self.postponement.decide(isStopping: isStopping, now: now)
        if decision == .startOutOfOrder {
            self.job.options.warn(
                "\(self.job.stream.name) cannot postpone its checkpoint until all splits have caught up, so its output "
                    + "may be out of order, and a job that reads it may drop records as late"
            )
        }
        self.job.state.withLock { $0.isPostponing = decision == .postpone }
        return decision == .postpone
    }
}

extension CompiledStream {
    /// Returns whether all records of a sink derive from windows, which fire when the watermark passes them.
    func followsWatermark(_ sink: WrittenOutput.Sink, sides: [String]) -> Bool {
        let side = sides.firstIndex { sink == .side($0) }
        guard side != nil || sink == .output else { return false }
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
}
